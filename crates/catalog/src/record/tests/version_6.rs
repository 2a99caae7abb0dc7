//! Golden rows of apply version 6.

use bytes::Bytes;
use cairn_types::archive::{Archive, RemoteCopy, RestoreState};
use cairn_types::encryption::{ClusterKey, Encryption, EncryptionMode, KeyVersion, KmsParameters};
use cairn_types::etag::ETag;
use cairn_types::id::{ClusterId, Epoch, PlacementGroupId, PoolId};
use cairn_types::namespace::data::UnreferencedCopy;
use cairn_types::namespace::root::ClusterInfo;
use cairn_types::object::{Content, ObjectHeaders};
use cairn_types::settings::{ObjectSettings, Quota};
use cairn_types::storage_class::{ClassTarget, StorageClass};

use super::{BUCKET, Golden, ORDER, TIME, bucket_name, object_key};
use crate::key;
use crate::record::bucket::{BucketRow, Scheduling};
use crate::record::cluster::{ClusterKeyRow, ClusterRow};
use crate::record::group::GroupRow;
use crate::record::lifecycle::{CopyRow, ScanRow, ScheduleRow, ScheduleStartRow};
use crate::record::object::{ObjectRow, VersionRow};

pub(super) fn rows(golden: &mut Golden) {
    schedule_rows(golden);
    encrypted_rows(golden);
    archive_rows(golden);
    root_rows(golden);
}

fn schedule_rows(golden: &mut Golden) {
    let key = object_key();
    let group = GroupRow {
        last_stamp: 9,
        ..GroupRow::default()
    };
    golden.row("group-with-stamp", &key::group(), &group);
    for (name, scheduling) in [
        ("bucket-with-scheduled-keys", Scheduling::ScheduledKeys),
        ("bucket-with-lifecycle", Scheduling::AllKeys),
    ] {
        let bucket = BucketRow {
            name: bucket_name(),
            is_fenced: false,
            is_purging: false,
            epoch: Epoch::new(3),
            versioning: None,
            settings_epoch: Epoch::new(7),
            lock: None,
            quota: Quota::default(),
            scheduling,
            feed_limits: None,
            has_feed: false,
            is_importing: false,
        };
        golden.row(name, &key::data::bucket(BUCKET), &bucket);
    }
    let row = ScheduleRow {
        due: TIME,
        stamp: 9,
        oldest_valid_stamp: 8,
    };
    golden.row("scheduled", &key::lifecycle::scheduled(BUCKET, &key), &row);
    golden.index_row("due", &key::lifecycle::due(TIME, BUCKET, &key));
    let start = ScheduleStartRow(key::lifecycle::due_at(TIME));
    golden.row("schedule-start", &key::lifecycle::schedule_start(), &start);
    for (name, after, last) in [
        ("scan", Some(key.clone()), None),
        ("scan-wrapped", None, Some(key)),
    ] {
        golden.row(
            name,
            &key::lifecycle::scan(BUCKET),
            &ScanRow { after, last },
        );
    }
}

fn encrypted_rows(golden: &mut Golden) {
    let kms = KmsParameters {
        key_id: "alias/a".to_owned(),
        context: "e30=".to_owned(),
        is_bucket_key_enabled: true,
    };
    for (name, mode) in [
        ("version-encrypted", EncryptionMode::ClusterDefault),
        ("version-sse-s3", EncryptionMode::S3),
        ("version-sse-kms", EncryptionMode::Kms(kms)),
        ("version-sse-c", EncryptionMode::Customer),
    ] {
        let sealed_key = Bytes::from_static(b"sealed");
        let mut object = empty_object();
        object.headers.encryption = Some(Box::new(Encryption { mode, sealed_key }));
        let at = key::data::version(BUCKET, &object_key(), ORDER);
        golden.row(name, &at, &VersionRow::Object(object));
    }
}

fn archive_rows(golden: &mut Golden) {
    let copy = RemoteCopy {
        id: 0xc0,
        tier: "cold".to_owned(),
    };
    let ongoing = RestoreState::Ongoing { days: 3 };
    let restored = RestoreState::Restored { until: TIME };
    for (name, restore, restore_attempt) in [
        ("version-archived", RestoreState::NotRequested, 0),
        ("version-restoring", ongoing, 0xa7),
        ("version-restored", restored, 0),
    ] {
        let archive = Archive {
            copy: copy.clone(),
            digest: [0xd1; 32],
            restore,
        };
        let mut object = ObjectRow {
            archive: Some(Box::new(archive)),
            restore_attempt,
            ..empty_object()
        };
        if restore != restored {
            object.content = Content::Archived;
        }
        let at = key::data::version(BUCKET, &object_key(), ORDER);
        golden.row(name, &at, &VersionRow::Object(object));
    }
    golden.index_row("copy-referenced", &key::lifecycle::referenced_copy(copy.id));
    for (name, is_freed) in [("copy-reserved", false), ("copy-freed", true)] {
        let row = CopyRow(UnreferencedCopy {
            copy: copy.clone(),
            is_freed,
            since: TIME,
        });
        golden.row(name, &key::lifecycle::unreferenced_copy(copy.id), &row);
    }
}

fn root_rows(golden: &mut Golden) {
    let targets = [
        (StorageClass::StandardIa, ClassTarget::Pool(PoolId::new(2))),
        (StorageClass::Glacier, ClassTarget::Tier("cold".to_owned())),
    ];
    let cluster = ClusterRow {
        info: ClusterInfo {
            cluster: ClusterId::new(0xc1),
            data_group_count: 8,
            region: "eu-north-1".to_owned(),
            created: TIME,
            apply_version: 6,
        },
        topology_epoch: Epoch::new(4),
        last_placement_group: PlacementGroupId::new(5),
        last_bucket: BUCKET,
        write_pool: PoolId::new(1),
        storage_classes: targets.into(),
        cluster_key_count: 3,
        founding: None,
        bucket_counts: Vec::new(),
    };
    golden.row("cluster-with-classes", &key::root::cluster(), &cluster);
    let row = ClusterKeyRow(ClusterKey {
        name: "a".to_owned(),
        revision: 2,
        is_enabled: true,
        versions: vec![KeyVersion {
            created: TIME,
            sealed: Bytes::from_static(b"sealed"),
        }],
    });
    golden.row("cluster-key", &key::root::cluster_key("a"), &row);
}

fn empty_object() -> ObjectRow {
    ObjectRow {
        random: 7,
        is_null: false,
        last_modified: TIME,
        len: 0,
        etag: ETag::from_md5([0xe7; 16]),
        checksum: None,
        headers: ObjectHeaders::default(),
        settings: ObjectSettings::default(),
        content: Content::Inline(Bytes::new()),
        archive: None,
        restore_attempt: 0,
        announced_id: None,
    }
}
