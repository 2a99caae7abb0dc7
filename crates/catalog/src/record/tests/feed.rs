//! Golden rows of feeds and replication. `golden/log-v8-data.txt` covers the new fields of other rows.

use cairn_types::etag::ETag;
use cairn_types::id::VersionId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::feed::{
    Change, ChangeKind, ChangeOrigin, ConsumerId, ConsumerKind, ConsumerPeriod, Entry, Failure,
    FeedId, FeedLimits, Payload, Position, Progress, Stream,
};
use cairn_types::replication::CopyState;

use super::{BUCKET, Golden, ORDER, TIME, bucket_name};
use crate::key;
use crate::record::feed::{ConsumerRow, ConsumerSummary, Drain, FeedGroupRow, FeedRow, PeriodsRow};

const FEED: FeedId = FeedId {
    bucket: BUCKET,
    stream: Stream::Changes,
};

fn at(sequence: u64, bytes: u64) -> Position {
    Position { sequence, bytes }
}

pub(super) fn rows(golden: &mut Golden) {
    let group = FeedGroupRow {
        lease: Some((7, TIME)),
        start: 2,
    };
    golden.row("feed-group", &key::feed::group(), &group);
    let feed = FeedRow {
        limits: Some(FeedLimits::default()),
        head: at(9, 90),
        tail: at(5, 50),
        skipped: 2,
        dropped: 1,
        stored_bytes: 400,
        oldest: TIME,
        due: Some(TIME.plus_millis(1)),
        consumers: ConsumerSummary {
            cursor: Some(6),
            has_replication: true,
            is_busy: true,
            deadline: Some(TIME.plus_millis(2)),
        },
    };
    golden.row("feed", &key::feed::feed(FEED), &feed);
    golden.index_row("due-feed", &key::feed::due(TIME, FEED));
    golden.index_row("pending-feed", &key::feed::pending(FEED));
    entries(golden);
    consumers(golden);
}

fn entries(golden: &mut Golden) {
    let change = Change {
        kind: ChangeKind::Delete,
        key: ObjectKey::parse("a").unwrap(),
        version: VersionId::new(ORDER, 8),
        is_null: true,
        len: 10,
        etag: Some(ETag::from_md5([5; 16])),
        is_replicated: true,
        origin: Some(ChangeOrigin {
            principal: "alice".to_owned(),
            source_ip: Some([192, 0, 2, 1].into()),
            request_id: "request".to_owned(),
            host_id: "host".to_owned(),
            created_by: None,
        }),
        copies: vec![CopyState {
            destination: "site".to_owned(),
            change: 3,
            foreign_version: Some("v".to_owned()),
            failure: Some("denied".to_owned()),
        }],
    };
    for (name, stream, payload) in [
        ("change", Stream::Changes, Payload::Change(Box::new(change))),
        ("lines", Stream::Requests, Payload::Lines("line\n".into())),
    ] {
        let entry = Entry {
            position: at(0, 60),
            time: TIME,
            payload,
        };
        golden.row(
            name,
            &key::feed::entry(FeedId { stream, ..FEED }, 4),
            &entry,
        );
    }
}

fn consumers(golden: &mut Golden) {
    let id = |kind| ConsumerId {
        bucket: BUCKET,
        kind,
        name: "name".to_owned(),
    };
    let consumer = ConsumerRow {
        bucket_name: bucket_name(),
        revision: 11,
        progress: Progress {
            cursor: at(6, 60),
            missed: 3,
            failure: Some(Failure {
                since: TIME,
                message: "refused".to_owned(),
            }),
            state: "state".into(),
            is_busy: true,
        },
        drain: Some(Drain {
            end: at(8, 80),
            deadline: TIME.plus_millis(2),
        }),
    };
    golden.row(
        "consumer",
        &key::feed::consumer(&id(ConsumerKind::Notification)),
        &consumer,
    );
    let periods = [(4, None), (7, Some("rules".into()))];
    let periods = PeriodsRow(
        periods
            .map(|(after, rules)| ConsumerPeriod { after, rules })
            .into(),
    );
    for (name, kind) in [
        ("replication-periods", ConsumerKind::Replication),
        ("journal-periods", ConsumerKind::Journal),
        ("access-log-periods", ConsumerKind::AccessLog),
    ] {
        golden.row(name, &key::feed::periods(&id(kind)), &periods);
    }
}
