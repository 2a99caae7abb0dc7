//! Purge of a bucket: object lock, reverted purges, and the cost of a large bucket.

use cairn_types::id::{BucketId, Epoch};
use cairn_types::lock::{BucketLock, LegalHold};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, Refusal};
use cairn_types::object::Content;
use cairn_types::settings::SettingChange;
use cairn_types::version::Versioning;

use crate::group::{BUCKET, Group, MutationResult, extent, inline, object};

pub(crate) fn purge(group: &mut Group, epoch: u64) -> MutationResult {
    let bucket = BUCKET;
    let epoch = Epoch::new(epoch);
    group.mutate(DataMutation::PurgeBucket { bucket, epoch })
}

pub(crate) fn fence(group: &mut Group, epoch: u64) -> MutationResult {
    let bucket = BUCKET;
    let epoch = Epoch::new(epoch);
    group.mutate(DataMutation::FenceBucket { bucket, epoch })
}

pub(crate) fn drain(group: &mut Group, epoch: u64) -> MutationResult {
    group.mutate(DataMutation::DrainBucket {
        bucket: BUCKET,
        epoch: Epoch::new(epoch),
        opened_below: BucketId::new(2),
        limit: 1_000,
    })
}

#[test]
fn thousand_locked_versions_and_their_bucket_are_removed_by_one_command() {
    let mut group = Group::with_bucket();
    for change in [
        SettingChange::Versioning(Versioning::Enabled),
        SettingChange::Lock(BucketLock::default()),
    ] {
        let bucket = BUCKET;
        let epoch = Epoch::new(1);
        let mutation = DataMutation::ChangeSettings {
            bucket,
            epoch,
            change,
        };
        group.mutate(mutation).unwrap();
    }
    for number in 0..1_000 {
        let mut held = object(1, Content::Extents(vec![extent(group.blob(), 1)]));
        held.settings.lock.legal_hold = Some(LegalHold::On);
        group.put(&format!("key-{}", number / 2), held).unwrap();
    }
    purge(&mut group, 2).unwrap();
    assert_eq!(group.put("late", inline(b"")), Err(Refusal::NoSuchBucket));

    group.store.reset_read_counts();
    assert_eq!(drain(&mut group, 3), Ok(DataReply::Drained { more: false }));
    assert!(group.store.reset_read_counts().seeks < 10);
    let counters = group.query(DataQuery::Counters { bucket: BUCKET });
    assert_eq!(counters, Err(Refusal::NoSuchBucket));
    assert_eq!(group.status().freed_blobs, 1_000);
    group.audit();
}

#[test]
fn reverted_purge_does_not_let_a_later_deletion_remove_versions() {
    let stale = Err(Refusal::BucketInTransition { bucket: BUCKET });
    let mut group = Group::with_bucket();
    group.put("a", inline(b"1")).unwrap();
    purge(&mut group, 2).unwrap();
    assert_eq!(fence(&mut group, 2), Ok(DataReply::Done));
    // The directory has reverted the purge, but the fence is still in place.
    assert_eq!(fence(&mut group, 4), Err(Refusal::BucketNotEmpty));

    let bucket = BUCKET;
    let epoch = Epoch::new(5);
    let unfence = DataMutation::UnfenceBucket { bucket, epoch };
    group.mutate(unfence).unwrap();
    assert_eq!(purge(&mut group, 2), stale);
    assert_eq!(drain(&mut group, 6), stale);
    assert_eq!(group.counters().versions, 1);
    group.audit();
}
