//! Feeds and replication.

use bytes::Bytes;
use cairn_schema::proto;
use cairn_testkit::arbitrary::PLAIN_CHANGE_KINDS;
use cairn_types::etag::ETag;
use cairn_types::id::{Epoch, Order, VersionId};
use cairn_types::lock::{LegalHold, ObjectLock, Retention, RetentionMode};
use cairn_types::namespace::data::WriteCondition;
use cairn_types::namespace::feed::{
    Change, ChangeKind, ChangeOrigin, ConsumerId, ConsumerKind, Failure, FeedId, FeedLimits,
    FeedMutation, Payload, Position, Progress, Stream, Subscription,
};
use cairn_types::namespace::{DataMutation, FEED_VERSION, Mutation};
use cairn_types::object::{Content, NewObject, NewUpload, ObjectHeaders};
use cairn_types::replication::{
    CopyState, RecordedCopy, Replica, ReplicatedChange, ReplicationMutation, ReplicationState,
};
use cairn_types::settings::{DocumentKind, ObjectSettings, SettingChange};
use cairn_types::storage_class::StorageClass;
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;

use super::{BUCKET, account, document, key};

const VERSION: VersionId = VersionId::new(Order::new(0x3179), 0xabcd);
const TIME: Timestamp = Timestamp::from_millis(1_700_000_000_321);
const ETAG: ETag = ETag::from_md5([0xe7; 16]);

#[test]
fn earlier_releases_cannot_decode_the_mutations() {
    for (name, mutation) in fixtures() {
        assert_eq!(mutation.min_apply_version(), FEED_VERSION, "{name}");
        let kind = proto::Mutation::from(&mutation).kind;
        assert!(
            matches!(kind, Some(proto::mutation::Kind::DataV8(_))),
            "{name}"
        );
    }
}

pub(super) fn fixtures() -> impl Iterator<Item = (&'static str, Mutation)> {
    let feeds = feed_fixtures().map(|(name, change)| (name, DataMutation::Feed(change)));
    let replication =
        replication_fixtures().map(|(name, change)| (name, DataMutation::Replication(change)));
    let all = feeds
        .into_iter()
        .chain(replication)
        .chain(settings_fixtures())
        .chain(replica_fixtures());
    all.map(|(name, mutation)| (name, Mutation::Data(mutation)))
}

pub(super) fn origin() -> ChangeOrigin {
    ChangeOrigin {
        principal: "alice".to_owned(),
        source_ip: Some([192, 0, 2, 1].into()),
        request_id: "request".to_owned(),
        host_id: "host".to_owned(),
        created_by: Some(ChangeKind::Copy),
    }
}

fn feed_fixtures() -> [(&'static str, FeedMutation); 5] {
    let bucket = BUCKET;
    let append = |stream, payloads| FeedMutation::Append {
        feed: FeedId { bucket, stream },
        payloads,
    };
    let class = StorageClass::Glacier;
    let expires = TIME;
    let kinds = PLAIN_CHANGE_KINDS.into_iter().chain([
        ChangeKind::Transition(class),
        ChangeKind::RestoreCompleted { class, expires },
    ]);
    let changes = kinds.map(change).collect();
    let lines = vec![Payload::Lines(Bytes::from_static(b"line\n"))];
    let save = FeedMutation::Save {
        id: ConsumerId {
            bucket,
            kind: ConsumerKind::Journal,
            name: "logs".to_owned(),
        },
        revision: 4,
        progress: Progress {
            cursor: Position {
                sequence: 5,
                bytes: 6,
            },
            missed: 7,
            failure: Some(Failure {
                since: TIME,
                message: "refused".to_owned(),
            }),
            state: Bytes::from_static(b"state"),
            is_busy: true,
        },
    };
    [
        ("append_changes", append(Stream::Changes, changes)),
        ("append_lines", append(Stream::Requests, lines)),
        ("save_progress", save),
        ("lease_consumers", FeedMutation::Lease { holder: 8 }),
        ("release_consumers", FeedMutation::Release { holder: 9 }),
    ]
}

fn change(kind: ChangeKind) -> Payload {
    let is_full = kind == ChangeKind::Delete;
    Payload::Change(Box::new(Change {
        kind,
        key: key(),
        version: VERSION,
        is_null: kind == ChangeKind::Put,
        len: 3,
        etag: is_full.then_some(ETAG),
        is_replicated: is_full,
        origin: is_full.then(origin),
        copies: is_full.then(copy).into_iter().collect(),
    }))
}

fn settings_fixtures() -> [(&'static str, DataMutation); 2] {
    use ConsumerKind::{AccessLog, Journal, Notification, Replication};
    let set = |change| DataMutation::ChangeSettings {
        bucket: BUCKET,
        epoch: Epoch::new(3),
        change,
    };
    let limits = FeedLimits {
        retention_seconds: 60,
        max_bytes: 1 << 20,
    };
    let subscriptions = [Notification, Replication, Journal, AccessLog].map(|kind| Subscription {
        kind,
        name: "target".to_owned(),
        rules: Bytes::from_static(b"rules"),
    });
    let subscribe = SettingChange::Subscribed {
        kind: DocumentKind::Notification,
        document: Some(document()),
        subscriptions: subscriptions.into(),
    };
    [
        ("set_feed_limits", set(SettingChange::Feed(Some(limits)))),
        ("subscribe", set(subscribe)),
    ]
}

fn replica_fixtures() -> [(&'static str, DataMutation); 2] {
    let replica = Replica {
        version: VERSION,
        last_modified: TIME,
        etag: Some(ETAG),
    };
    let settings = ObjectSettings {
        replication: Some(Box::new(ReplicationState {
            change: 2,
            copies: vec![copy()],
            ..ReplicationState::of_replica(replica, TIME.plus_millis(1))
        })),
        ..ObjectSettings::default()
    };
    let put = DataMutation::PutObject {
        bucket: BUCKET,
        key: key(),
        object: NewObject {
            len: 0,
            etag: ETAG,
            checksum: None,
            headers: ObjectHeaders::default(),
            settings: settings.clone(),
            content: Content::Inline(Bytes::new()),
            announced_id: None,
        },
        condition: WriteCondition::Always,
    };
    let create = DataMutation::CreateUpload {
        bucket: BUCKET,
        key: key(),
        upload: NewUpload {
            settings,
            ..NewUpload::default()
        },
    };
    [("put_replica", put), ("create_replica_upload", create)]
}

fn replication_fixtures() -> [(&'static str, ReplicationMutation); 4] {
    let bucket = BUCKET;
    let version = VERSION;
    let bypass_governance = true;
    let apply = |change| ReplicationMutation::Apply {
        bucket,
        key: key(),
        version,
        change,
    };
    let marker = ReplicatedChange::Marker {
        last_modified: TIME,
        owner: Some(account()),
    };
    let delete = ReplicatedChange::Delete { bypass_governance };
    let settings = ReplicatedChange::Settings {
        changed: TIME,
        tags: Tags::of_object(vec![("a".to_owned(), "b".to_owned())]).expect("a valid tag"),
        lock: Some(ObjectLock {
            retention: Some(Retention {
                mode: RetentionMode::Compliance,
                until: TIME.plus_millis(9),
            }),
            legal_hold: Some(LegalHold::On),
        }),
        bypass_governance,
    };
    let copies = vec![RecordedCopy {
        key: key(),
        version,
        state: copy(),
    }];
    let record = ReplicationMutation::RecordCopies { bucket, copies };
    [
        ("replicate_marker", apply(marker)),
        ("replicate_deletion", apply(delete)),
        ("replicate_settings", apply(settings)),
        ("record_copies", record),
    ]
}

fn copy() -> CopyState {
    CopyState {
        destination: "arn:aws:s3:::far/copy".to_owned(),
        change: 11,
        foreign_version: Some("v1".to_owned()),
        failure: Some("AccessDenied".to_owned()),
    }
}
