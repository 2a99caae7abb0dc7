//! Garbage collection: freed and condemned blobs.

use cairn_catalog::has_pending_cleanup;
use cairn_types::digest::{BlobDigest, Digest};
use cairn_types::id::{BlobId, BucketId, GroupId, PlacementGroupId};
use cairn_types::namespace::data::{Deleted, FreedBlob};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Refusal};
use cairn_types::object::Content;
use cairn_types::time::Timestamp;

use crate::group::{
    BUCKET, GROUP, Group, MutationResult, REMOVED, extent, inline, malformed, object,
};

fn put_blob(group: &mut Group, key: &str, blob: BlobId) -> MutationResult {
    group.put(key, object(7, Content::Extents(vec![extent(blob, 7)])))
}

fn open(bucket: BucketId) -> DataMutation {
    DataMutation::OpenBucket {
        bucket,
        name: cairn_types::name::BucketName::parse("a-bucket").unwrap(),
        epoch: cairn_types::id::Epoch::new(1),
        initial: cairn_types::settings::InitialSettings::default(),
    }
}

fn condemn(group: &mut Group, blobs: &[BlobId]) -> MutationResult {
    group.mutate(DataMutation::CondemnBlobs {
        blobs: blobs.to_vec(),
    })
}

fn forget(group: &mut Group, blobs: &[BlobId]) -> MutationResult {
    group.mutate(DataMutation::ForgetBlobs {
        blobs: blobs.to_vec(),
    })
}

fn raise_horizon(group: &mut Group, horizon: Timestamp) -> MutationResult {
    group.mutate(DataMutation::RaiseHorizon { horizon })
}

#[test]
fn overwritten_and_deleted_objects_free_their_blobs_once() {
    let mut group = Group::with_bucket();
    let first = group.blob();
    let second = group.blob();
    assert!(put_blob(&mut group, "a", first).is_ok());
    group.now = group.now.plus_millis(10);
    assert!(put_blob(&mut group, "a", second).is_ok());
    let overwritten = group.now;
    group.now = group.now.plus_millis(10);
    assert_eq!(
        group.delete(&["a", "a"]),
        Ok(DataReply::Deleted(vec![REMOVED, Deleted::Missing]))
    );

    let freed = vec![
        FreedBlob {
            blob: first,
            freed: overwritten,
            replaced_at: 0,
        },
        FreedBlob {
            blob: second,
            freed: group.now,
            replaced_at: 0,
        },
    ];
    let page = |limit| DataQuery::FreedBlobs { after: None, limit };
    assert_eq!(
        group.query(page(1)),
        Ok(DataView::FreedBlobs(freed[..1].to_vec()))
    );
    assert_eq!(
        group.query(page(1_000)),
        Ok(DataView::FreedBlobs(freed.clone()))
    );
    let behind = |after: &FreedBlob| DataQuery::FreedBlobs {
        after: Some(after.clone()),
        limit: 1_000,
    };
    let rest = |from: usize| Ok(DataView::FreedBlobs(freed[from..].to_vec()));
    assert_eq!(group.query(behind(&freed[0])), rest(1));
    assert_eq!(group.query(behind(&freed[1])), rest(2));
    assert_eq!(group.status().freed_blobs, 2);
    group.audit();

    assert_eq!(forget(&mut group, &[first]), Ok(DataReply::Done));
    // A page can start after a blob even if that blob no longer exists.
    assert_eq!(group.query(behind(&freed[0])), rest(1));
    assert_eq!(forget(&mut group, &[first, second]), Ok(DataReply::Done));
    assert_eq!(group.status().freed_blobs, 0);
    assert_eq!(
        group.query(page(1_000)),
        Ok(DataView::FreedBlobs(Vec::new()))
    );
    group.audit();
}

#[test]
fn referenced_blobs_of_one_placement_group_are_counted_in_pages() {
    let mut group = Group::with_bucket();
    let time = group.blob().time_ms();
    let blob =
        |placement, number| BlobId::new(PlacementGroupId::new(placement), GROUP, time, number);
    for (placement, count) in [(1, 1), (2, 1_002), (3, 1)] {
        for number in 0..count {
            let key = format!("{placement}/{number}");
            assert!(put_blob(&mut group, &key, blob(placement, number)).is_ok());
        }
    }
    assert!(group.delete(&["2/7"]).is_ok());
    for (from, referenced, next) in [
        (blob(2, 0), 999, Some(blob(2, 1_000))),
        (blob(2, 1_000), 2, None),
        (blob(3, 0), 1, None),
        (BlobId::first_in(PlacementGroupId::new(2)), 1_001, None),
        (blob(4, 0), 0, None),
    ] {
        let counted = group.query(DataQuery::CountBlobs { from });
        assert_eq!(counted, Ok(DataView::BlobCount { referenced, next }));
    }
}

#[test]
fn referenced_blobs_are_not_condemned_and_condemned_blobs_not_committed() {
    let mut group = Group::with_bucket();
    let used = group.blob();
    let freed = group.blob();
    let late = group.blob();
    assert!(put_blob(&mut group, "a", used).is_ok());
    assert!(put_blob(&mut group, "b", freed).is_ok());
    assert!(group.delete(&["b"]).is_ok());

    let query = DataQuery::UnreferencedBlobs {
        blobs: vec![used, late, freed],
    };
    let unreferenced = Ok(DataView::UnreferencedBlobs(vec![late, freed]));
    assert_eq!(group.query(query.clone()), unreferenced);
    let answer = Ok(DataReply::Condemned(vec![freed, late]));
    assert_eq!(condemn(&mut group, &[used, freed, late]), answer);
    assert_eq!(condemn(&mut group, &[used, freed, late]), answer);
    assert_eq!(group.status().condemned_blobs, 1);
    assert_eq!(group.query(query), unreferenced);
    for blob in [freed, late] {
        assert_eq!(
            put_blob(&mut group, "c", blob),
            Err(Refusal::BlobCondemned { blob })
        );
    }
    assert_eq!(put_blob(&mut group, "c", used), Err(malformed()));
    group.audit();
}

#[test]
fn condemned_blob_is_remembered_until_older_than_horizon() {
    let mut group = Group::with_bucket();
    let blob = group.blob();
    assert!(condemn(&mut group, &[blob]).is_ok());
    // The shards are removed, but a delayed request may still try to commit the blob.
    assert_eq!(forget(&mut group, &[blob]), Ok(DataReply::Done));
    let refused = Err(Refusal::BlobCondemned { blob });
    assert_eq!(put_blob(&mut group, "a", blob), refused);

    group.now = group.now.plus_millis(1);
    let horizon = group.now;
    assert_eq!(raise_horizon(&mut group, horizon), Ok(DataReply::Done));
    assert_eq!(group.status().condemned_blobs, 0);
    assert_eq!(put_blob(&mut group, "a", blob), refused);
    // No row is written for a blob older than the horizon, because it cannot be committed anyway.
    assert_eq!(
        condemn(&mut group, &[blob]),
        Ok(DataReply::Condemned(vec![blob]))
    );
    assert_eq!(group.status().condemned_blobs, 0);
    group.audit();
}

#[test]
fn horizon_never_goes_back_or_ahead_of_clock() {
    let mut group = Group::with_bucket();
    let now = group.now;
    assert_eq!(raise_horizon(&mut group, now), Ok(DataReply::Done));
    assert_eq!(
        raise_horizon(&mut group, Timestamp::from_millis(5)),
        Ok(DataReply::Done)
    );
    assert_eq!(
        raise_horizon(&mut group, now.plus_millis(1)),
        Err(malformed())
    );
    assert_eq!(group.status().horizon, now);
}

#[test]
fn condemned_blobs_before_horizon_are_forgotten_in_batches() {
    let mut group = Group::with_bucket();
    let blobs: Vec<BlobId> = (0..600).map(|_| group.blob()).collect();
    assert!(condemn(&mut group, &blobs).is_ok());
    let late = {
        group.now = group.now.plus_millis(1);
        group.blob()
    };
    assert!(condemn(&mut group, &[late]).is_ok());
    assert_eq!(group.status().condemned_blobs, 601);
    let horizon = group.now;
    assert!(!has_pending_cleanup(&group.store, group.now).unwrap());
    assert!(raise_horizon(&mut group, horizon).is_ok());
    // Every command continues the cleanup.
    for left in [473, 345] {
        assert_eq!(group.status().condemned_blobs, left);
        group.audit();
        assert!(has_pending_cleanup(&group.store, group.now).unwrap());
        assert!(group.put("a", inline(b"x")).is_ok());
    }
    assert!(group.mutate(DataMutation::RunCleanup).is_ok());
    assert_eq!(group.status().condemned_blobs, 1);
    assert!(!has_pending_cleanup(&group.store, group.now).unwrap());
    group.audit();
}

#[test]
fn refused_commit_leaves_no_writes() {
    let mut group = Group::with_bucket();
    let good = group.blob();
    let condemned = group.blob();
    assert!(condemn(&mut group, &[condemned]).is_ok());
    let extents = vec![extent(good, 1), extent(condemned, 1)];
    let refused = group.put("a", object(2, Content::Extents(extents)));
    assert_eq!(refused, Err(Refusal::BlobCondemned { blob: condemned }));
    assert_eq!(
        condemn(&mut group, &[good]),
        Ok(DataReply::Condemned(vec![good]))
    );
    group.audit();
}

#[test]
fn blobs_of_other_groups_and_too_many_blobs_are_refused() {
    let mut group = Group::with_bucket();
    let foreign = BlobId::new(
        PlacementGroupId::new(1),
        GroupId::new(GROUP.get() + 1),
        group.now.as_millis(),
        1,
    );
    assert_eq!(condemn(&mut group, &[foreign]), Err(malformed()));
    assert_eq!(condemn(&mut group, &[]), Err(malformed()));
    let many: Vec<BlobId> = (0..1_001).map(|_| group.blob()).collect();
    assert_eq!(condemn(&mut group, &many), Err(malformed()));
    assert_eq!(forget(&mut group, &many), Err(malformed()));
    for blobs in [vec![], many] {
        let query = DataQuery::UnreferencedBlobs { blobs };
        assert_eq!(group.query(query), Err(malformed()));
    }
    for limit in [0, 1_001] {
        let page = DataQuery::FreedBlobs { after: None, limit };
        assert_eq!(group.query(page), Err(malformed()));
    }
}

#[test]
fn degraded_blob_is_counted_until_freed() {
    let mut group = Group::with_bucket();
    let mut degraded = extent(group.blob(), 7);
    degraded.missing_shards = vec![];
    degraded.profile = cairn_types::cluster::Profile::new(2, 2).unwrap();
    degraded.roots = vec![[1; 16]; 4];
    degraded.missing_shards = vec![1];
    let content = Content::Extents(vec![degraded]);
    assert!(group.put("a", object(7, content)).is_ok());
    assert_eq!(group.status().degraded_blobs, 1);
    group.audit();
    assert!(group.put("a", inline(b"x")).is_ok());
    assert_eq!(group.status().degraded_blobs, 0);
    group.audit();
}

#[test]
fn writes_to_unknown_bucket_are_refused() {
    let mut group = Group::with_bucket();
    let unknown = BucketId::new(BUCKET.get() + 1);
    let refused = group.mutate(DataMutation::DeleteObjects {
        bucket: unknown,
        targets: vec![crate::group::object_key("a").into()],
    });
    assert_eq!(refused, Err(Refusal::NoSuchBucket));
}

#[test]
fn older_store_gets_its_digests_in_steps_while_it_changes() {
    let mut group = Group::new();
    group.mutate(open(BUCKET)).unwrap();
    let time = group.blob().time_ms();
    let blob = |number| BlobId::new(PlacementGroupId::new(1), GROUP, time, number);
    for number in 0..1_100 {
        put_blob(&mut group, &number.to_string(), blob(number)).unwrap();
    }
    group.delete(&["0"]).unwrap();
    let recent_from = blob(1_097);
    let query = |group: &Group| group.query(DataQuery::BlobDigest { recent_from });

    for (version, keys) in [(9, ["1", "1099"]), (8, ["2", "1098"])] {
        group.apply_version = version;
        group.delete(&keys).unwrap();
        group.audit();
        assert_eq!(query(&group), Ok(DataView::BlobDigest(None)));
        assert!(has_pending_cleanup(&group.store, group.now).unwrap());
        group.apply_version = 9;
        group.mutate(DataMutation::RunCleanup).unwrap();
    }
    let mut degraded = extent(blob(2_000), 7);
    degraded.profile = cairn_types::cluster::Profile::new(4, 2).unwrap();
    degraded.roots = vec![[1; 16]; 6];
    degraded.missing_shards = vec![1];
    group
        .put("short", object(7, Content::Extents(vec![degraded])))
        .unwrap();
    forget(&mut group, &[blob(1)]).unwrap();

    group.audit();
    let mut expected = BlobDigest {
        digest: Digest::default(),
        recent: vec![blob(1_097)],
        freed: [0, 2, 1_098, 1_099].map(blob).into(),
        degraded: vec![blob(2_000)],
    };
    for number in 3..1_098 {
        expected.digest.add(Digest::of(&extent(blob(number), 7)));
    }
    assert_eq!(query(&group), Ok(DataView::BlobDigest(Some(expected))));
}

#[test]
fn counters_of_all_buckets_come_in_pages_of_a_thousand() {
    let mut group = Group::new();
    for id in 1..=1_002 {
        group.mutate(open(BucketId::new(id))).unwrap();
    }
    for (from, len, after) in [(0, 1_000, Some(1_001)), (1_001, 2, None)] {
        let from = BucketId::new(from);
        let Ok(DataView::AllCounters { buckets, next }) =
            group.query(DataQuery::AllCounters { from })
        else {
            panic!("the view is no page of counters");
        };
        assert_eq!((buckets.len(), next), (len, after.map(BucketId::new)));
    }
}
