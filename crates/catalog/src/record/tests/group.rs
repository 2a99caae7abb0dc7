//! Golden rows of a group's clock, remembered requests and digests.

use cairn_types::digest::{Digest, shard_hash};
use cairn_types::id::{BlobId, RequestId, VersionId};
use cairn_types::namespace::data::Deleted;
use cairn_types::namespace::{DataReply, Refusal, Reply, Uptime};
use cairn_types::time::Timestamp;

use super::{Golden, ORDER, TIME};
use crate::key;
use crate::record::group::{ClockWatch, Correction, Digested, GroupRow, RequestRow, StateHashRow};

pub(super) fn rows(golden: &mut Golden) {
    let group = GroupRow {
        clock: TIME,
        watch: None,
        digested: Digested::Nothing,
        requests_expired_before: Timestamp::from_millis(5),
        next_request_expiry: Timestamp::from_millis(6),
        pending_upload_cleanups: 7,
        has_condemned_to_forget: true,
        last_stamp: 0,
        feed_stamp: 0,
        first_due_feed: None,
    };
    golden.row("group", &key::group(), &group);
    let from = Timestamp::from_millis(4);
    let to = TIME;
    let watch = Some(ClockWatch {
        system_time: TIME,
        uptime: Uptime {
            started: from,
            elapsed_ms: 1,
        },
        downtime_ms: 2,
        waited_ms: 3,
        corrections: vec![Correction { from, to }],
    });
    digest_rows(golden);
    let watched = GroupRow { watch, ..group };
    golden.row("group-with-clock-watch", &key::group(), &watched);
    let hash = StateHashRow {
        hash: 0x0123 << 112,
    };
    golden.row("state-hash", &key::state_hash(), &hash);
    let request = RequestId::new(0xabcd);
    let row = |result| RequestRow {
        applied: TIME,
        remembered_until: TIME.plus_millis(600_000),
        result,
    };
    let deleted = |deleted| row(Ok(Reply::Data(DataReply::Deleted(deleted))));
    let removed = Deleted::Removed { is_marker: false };
    let applied = deleted(vec![removed, Deleted::Missing]);
    golden.row("request-applied", &key::request(request), &applied);
    let version = VersionId::new(ORDER, 0x0708);
    let applied = deleted(vec![
        removed,
        Deleted::Missing,
        Deleted::Removed { is_marker: true },
        Deleted::Marked {
            version,
            is_null: true,
        },
    ]);
    golden.row("request-deleted-versions", &key::request(request), &applied);
    let refused = row(Err(Refusal::PartTooSmall { number: 3, len: 9 }));
    golden.row("request-refused", &key::request(request), &refused);
    golden.index_row("request-expiry", &key::request_expiry(TIME, request));
}

fn digest_rows(golden: &mut Golden) {
    let blob = BlobId::from_bits(0x0102 << 96 | 3);
    for (name, digested) in [
        ("group-half-digested", Digested::Before(blob)),
        ("group-digested", Digested::All),
    ] {
        golden.row(
            name,
            &key::group(),
            &GroupRow {
                digested,
                ..GroupRow::default()
            },
        );
    }
    let digest = Digest {
        blobs: 1,
        shard_bytes: 2,
        sum: shard_hash(blob, 4, [5; 16]),
    };
    golden.row(
        "digest",
        &key::data::digest(blob.placement_group()),
        &digest,
    );
    golden.index_row("freed-id", &key::data::freed_id(blob));
}
