//! Golden rows of buckets and their key ranges.

use bytes::Bytes;
use cairn_types::acl::{Acl, Grant};
use cairn_types::id::Epoch;
use cairn_types::lock::BucketLock;
use cairn_types::namespace::data::Counters;
use cairn_types::settings::{BucketPolicy, Document, DocumentKind, Quota};
use cairn_types::version::Versioning;

use super::{BUCKET, Golden, ORDER, account, bucket_name};
use crate::key;
use crate::record::bucket::{BucketHorizonRow, BucketRow, RangeRow, Scheduling};
use crate::record::settings::{BucketAclRow, BucketDocumentRow, BucketPolicyRow};

pub(super) fn rows(golden: &mut Golden) {
    bucket_rows(golden);
    range_row(golden);
}

fn bucket_rows(golden: &mut Golden) {
    let bucket = BucketRow {
        name: bucket_name(),
        is_fenced: true,
        is_purging: false,
        epoch: Epoch::new(3),
        versioning: None,
        settings_epoch: Epoch::new(7),
        lock: None,
        quota: Quota::default(),
        scheduling: Scheduling::Unused,
        feed_limits: None,
        has_feed: false,
        is_importing: false,
    };
    golden.row("bucket", &key::data::bucket(BUCKET), &bucket);
    let purging = BucketRow {
        is_purging: true,
        quota: Quota {
            bytes: Some(1 << 40),
            objects: Some(0),
            requests_per_second: None,
            bytes_per_second: None,
        },
        ..bucket.clone()
    };
    golden.row(
        "bucket-purging-with-quota",
        &key::data::bucket(BUCKET),
        &purging,
    );
    for (name, versioning) in [
        ("bucket-enabled", Versioning::Enabled),
        ("bucket-suspended", Versioning::Suspended),
    ] {
        let bucket = BucketRow {
            versioning: Some(versioning),
            ..bucket.clone()
        };
        golden.row(name, &key::data::bucket(BUCKET), &bucket);
    }
    let locked = BucketRow {
        versioning: Some(Versioning::Enabled),
        lock: Some(BucketLock { default: None }),
        ..bucket.clone()
    };
    golden.row("bucket-locked", &key::data::bucket(BUCKET), &locked);
    let acl = BucketAclRow(Acl::new(vec![Grant::full_control(&account())]).unwrap());
    golden.row("bucket-acl", &key::data::bucket_acl(BUCKET), &acl);
    let text = Document::new(Bytes::from_static(b"{}")).unwrap();
    let policy = BucketPolicyRow(BucketPolicy {
        text: text.clone(),
        is_owner_locked_out: true,
    });
    golden.row("bucket-policy", &key::data::bucket_policy(BUCKET), &policy);
    let document = key::data::bucket_document(BUCKET, DocumentKind::Replication);
    golden.row("bucket-document", &document, &BucketDocumentRow(text));
    let opened = BucketHorizonRow { horizon: BUCKET };
    golden.row("opened", &key::data::bucket_horizon(), &opened);
    golden.index_row("gone-bucket", &key::data::drained_bucket(BUCKET));
}

fn range_row(golden: &mut Golden) {
    let range = RangeRow {
        order: ORDER,
        counters: Counters {
            objects: 1,
            bytes: 2,
            versions: 3,
            version_bytes: 4,
            uploads: 5,
            parts: 6,
            part_bytes: 7,
        },
        quota_owner: None,
        order_tag: None,
        upload_sequence: 0,
    };
    golden.row("range", &key::data::range(BUCKET, "m\0n"), &range);
    let range = RangeRow {
        upload_sequence: 0x0809,
        ..range
    };
    golden.row(
        "range-with-upload-sequence",
        &key::data::range(BUCKET, ""),
        &range,
    );
}
