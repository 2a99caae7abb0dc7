//! Pages of referenced blobs, and the replacement of blobs. The model test covers the ordinary cases.

use cairn_types::id::{BlobId, PlacementGroupId};
use cairn_types::namespace::data::{BlobEntry, BlobHolder};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Refusal};
use cairn_types::object::{Content, Extent};

use crate::group::{GROUP, Group, MutationResult, extent, malformed, object};
use crate::upload::{complete_object, create, put_part};

const FIRST: BlobId = BlobId::new(PlacementGroupId::new(1), GROUP, 0, 0);

fn page(group: &Group, query: DataQuery) -> (Vec<BlobEntry>, Option<BlobId>) {
    match group.query(query) {
        Ok(DataView::Blobs { entries, next }) => (entries, next),
        other => panic!("{other:?}"),
    }
}

fn page_from(group: &Group, from: BlobId) -> (Vec<BlobEntry>, Option<BlobId>) {
    page(group, DataQuery::Blobs { from, limit: 1_000 })
}

/// Stores an object with `count` blobs of 7 bytes, and returns the blobs.
fn put_blobs(group: &mut Group, key: &str, count: u64) -> Vec<BlobId> {
    let blobs: Vec<BlobId> = (0..count).map(|_| group.blob()).collect();
    let extents = blobs.iter().map(|&blob| extent(blob, 7)).collect();
    group
        .put(key, object(7 * count, Content::Extents(extents)))
        .unwrap();
    blobs
}

pub(crate) fn replace(group: &mut Group, old: BlobId, new: &[Extent]) -> MutationResult {
    let new = new.to_vec();
    let result = group.mutate(DataMutation::ReplaceBlob { old, new });
    group.audit();
    result
}

#[test]
fn version_with_many_blobs_is_read_once_per_page() {
    let mut group = Group::with_bucket();
    let blobs = put_blobs(&mut group, "key", 1_024);
    group.store.reset_read_counts();
    let (entries, next) = page_from(&group, FIRST);
    assert_eq!((entries.len(), next), (1_000, Some(blobs[1_000])));
    assert_eq!(group.store.reset_read_counts().gets, 1);
}

#[test]
fn pages_end_early_when_the_versions_are_large() {
    let mut group = Group::with_bucket();
    let blobs: Vec<BlobId> = (0..200).map(|_| group.blob()).collect();
    for blob in &blobs {
        let mut object = object(7, Content::Extents(vec![extent(*blob, 7)]));
        object.headers.cache_control = Some("x".repeat(16_000));
        group.put(&blob.to_string(), object).unwrap();
    }
    let (first, next) = page_from(&group, FIRST);
    assert!((100..150).contains(&first.len()), "{}", first.len());
    assert_eq!(next, Some(blobs[first.len()]));
    let (second, end) = page_from(&group, next.unwrap());
    assert_eq!((first.len() + second.len(), end), (200, None));
    assert_eq!(page(&group, DataQuery::BlobsById { blobs }), (first, next));
}

#[test]
fn page_visits_a_bounded_number_of_freed_blobs() {
    let mut group = Group::with_bucket();
    for _ in 0..10 {
        put_blobs(&mut group, "key", 1_001);
    }
    let live = put_blobs(&mut group, "key", 1);
    let (entries, next) = page_from(&group, FIRST);
    assert_eq!(entries, []);
    let (entries, next) = page_from(&group, next.unwrap());
    assert_eq!((entries[0].extent.blob, next), (live[0], None));
}

#[test]
fn queries_with_limits_out_of_range_are_refused() {
    let group = Group::with_bucket();
    for limit in [0, 1_001] {
        let blobs = vec![FIRST; limit as usize];
        for query in [
            DataQuery::Blobs { from: FIRST, limit },
            DataQuery::DegradedBlobs { after: None, limit },
            DataQuery::BlobsById { blobs },
        ] {
            assert_eq!(group.query(query), Err(malformed()));
        }
    }
}

#[test]
fn blobs_of_open_and_completed_uploads_are_listed_and_replaced() {
    let mut group = Group::with_bucket();
    let completed = complete_object(&mut group, "completed", 1);
    let open = create(&mut group, "open");
    put_part(&mut group, &open, 1, 9).unwrap();
    let counters = group.counters();
    for (at, (upload, is_completed)) in [(completed, true), (open, false)].into_iter().enumerate() {
        let old = page_from(&group, FIRST).0.remove(0);
        let holder = BlobHolder::Part {
            upload: upload.upload,
            number: 1,
            is_completed,
        };
        assert_eq!(old.holder, holder);
        let new = extent(group.blob(), old.extent.plain_len);
        let replaced = replace(&mut group, old.extent.blob, std::slice::from_ref(&new));
        assert_eq!(replaced, Ok(DataReply::Done));
        let expected = BlobEntry { extent: new, ..old };
        assert_eq!(page_from(&group, FIRST).0.last(), Some(&expected));
        assert_eq!(group.status().freed_blobs, at as u64 + 1);
    }
    assert_eq!(group.counters(), counters);
}

#[test]
fn replacement_can_be_repeated_and_loses_against_a_deletion() {
    let mut group = Group::with_bucket();
    let old = put_blobs(&mut group, "key", 2);
    let first = [extent(group.blob(), 7)];
    let second = [extent(group.blob(), 7)];
    for _ in 0..2 {
        assert_eq!(replace(&mut group, old[0], &first), Ok(DataReply::Done));
    }
    let gone = Err(Refusal::NoSuchVersion);
    assert_eq!(replace(&mut group, old[0], &second), gone);
    group.delete(&["key"]).unwrap();
    assert_eq!(replace(&mut group, old[1], &second), gone);
    assert_eq!(page_from(&group, FIRST), (Vec::new(), None));
}

#[test]
fn replacement_must_be_whole_of_equal_length_and_within_the_limit_of_blobs() {
    let mut group = Group::with_bucket();
    let old = put_blobs(&mut group, "key", 1_024)[0];
    let profile = cairn_types::cluster::Profile::new(2, 2).unwrap();
    let short = Extent {
        profile,
        roots: vec![[7; 16]; 4],
        missing_shards: vec![1],
        ..extent(group.blob(), 7)
    };
    let split = vec![extent(group.blob(), 3), extent(group.blob(), 4)];
    for new in [vec![], vec![short], vec![extent(group.blob(), 8)], split] {
        assert_eq!(replace(&mut group, old, &new), Err(malformed()));
    }
    assert_eq!(group.status().freed_blobs, 0);
}
