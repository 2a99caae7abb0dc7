//! Versions and delete markers: creation, visibility, removal and listing.

use cairn_types::id::{BucketId, Epoch, VersionId};
use cairn_types::namespace::data::{
    Committed, CompletedPart, DeleteTarget, Deleted, ListVersions, ListedVersion, UploadKey,
    WriteCondition,
};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Refusal};
use cairn_types::object::{Content, NewPart, NewUpload, ObjectHeaders};
use cairn_types::settings::SettingChange;
use cairn_types::version::{NamedVersion, Versioning};

use crate::group::{BUCKET, Group, MutationResult, extent, inline, object, object_key};

const NULL: Option<NamedVersion> = Some(NamedVersion::Null);

fn set(group: &mut Group, versioning: Versioning) -> MutationResult {
    group.mutate(DataMutation::ChangeSettings {
        bucket: BUCKET,
        epoch: Epoch::new(2),
        change: SettingChange::Versioning(versioning),
    })
}

pub(crate) fn with_versions() -> Group {
    let mut group = Group::with_bucket();
    assert!(set(&mut group, Versioning::Enabled).is_ok());
    group
}

fn put(group: &mut Group, key: &str, bytes: &'static [u8]) -> Committed {
    match group.put(key, inline(bytes)) {
        Ok(DataReply::Committed(committed)) => committed,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn delete(group: &mut Group, key: &str, version: Option<NamedVersion>) -> Deleted {
    let key = object_key(key);
    let deleted = group.mutate(DataMutation::DeleteObjects {
        bucket: BUCKET,
        targets: vec![DeleteTarget {
            version,
            ..DeleteTarget::from(key)
        }],
    });
    match deleted {
        Ok(DataReply::Deleted(deleted)) => deleted[0],
        other => panic!("{other:?}"),
    }
}

pub(crate) fn add_delete_marker(group: &mut Group, key: &str) -> (VersionId, bool) {
    match delete(group, key, None) {
        Deleted::Marked { version, is_null } => (version, is_null),
        other => panic!("{other:?}"),
    }
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "used like NULL, as an optional version"
)]
fn id(version: VersionId) -> Option<NamedVersion> {
    Some(NamedVersion::Id(version))
}

/// Reads the bytes of a version.
fn get(group: &Group, key: &str, version: Option<NamedVersion>) -> Result<Vec<u8>, Refusal> {
    let answer = group.query(DataQuery::Object {
        bucket: BUCKET,
        key: object_key(key),
        version,
    });
    match answer? {
        DataView::Object(version) => match version.content {
            Content::Inline(bytes) => Ok(bytes.to_vec()),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

fn listing_after(after_key: &str, after_version: Option<NamedVersion>, limit: u32) -> ListVersions {
    ListVersions {
        bucket: BUCKET,
        prefix: String::new(),
        delimiter: String::new(),
        after_key: after_key.to_owned(),
        after_version,
        limit,
    }
}

type Next = Option<(String, Option<NamedVersion>)>;

fn list(group: &Group, query: ListVersions) -> (Vec<ListedVersion>, Vec<String>, Next) {
    match group.query(DataQuery::ListVersions(query)) {
        Ok(DataView::Versions {
            versions,
            common_prefixes,
            next,
        }) => (versions, common_prefixes, next),
        other => panic!("{other:?}"),
    }
}

/// Returns the number of current objects.
fn current_count(group: &Group) -> u64 {
    group.counters().objects
}

#[test]
fn bucket_keeps_no_versions_until_versioning_is_enabled() {
    let mut group = Group::with_bucket();
    let query = DataQuery::Versioning { bucket: BUCKET };
    assert_eq!(group.query(query.clone()), Ok(DataView::Versioning(None)));
    assert!(put(&mut group, "a", b"1").is_null);
    assert!(put(&mut group, "a", b"2").is_null);
    assert_eq!(group.counters().versions, 1);
    for versioning in [
        Versioning::Enabled,
        Versioning::Suspended,
        Versioning::Enabled,
    ] {
        assert!(set(&mut group, versioning).is_ok());
        let answer = group.query(query.clone());
        assert_eq!(answer, Ok(DataView::Versioning(Some(versioning))));
    }
    // The existing version stays the null version.
    assert!(!put(&mut group, "a", b"3").is_null);
    assert_eq!(get(&group, "a", NULL), Ok(b"2".to_vec()));
    assert_eq!(get(&group, "a", None), Ok(b"3".to_vec()));
    group.audit();
}

#[test]
fn last_commit_is_current_regardless_of_clock() {
    let mut group = with_versions();
    let start = group.now;
    let first = put(&mut group, "a", b"first");
    // The proposer's clock may go back. The group's clock does not, and the order of versions is independent
    // of both.
    group.now = cairn_types::time::Timestamp::from_millis(start.as_millis() - 60_000);
    let second = put(&mut group, "a", b"second");
    assert_eq!(first.last_modified, second.last_modified);
    assert!(first.version < second.version);
    assert_eq!(get(&group, "a", None), Ok(b"second".to_vec()));
    assert_eq!(get(&group, "a", id(first.version)), Ok(b"first".to_vec()));
    assert_eq!(get(&group, "a", NULL), Err(Refusal::NoSuchVersion));

    let counters = group.counters();
    assert_eq!((counters.objects, counters.bytes), (1, 6));
    assert_eq!((counters.versions, counters.version_bytes), (2, 11));
    group.audit();
}

#[test]
fn delete_marker_hides_key_until_removed() {
    let mut group = with_versions();
    let put = put(&mut group, "a", b"bytes");
    let (marker, is_null) = add_delete_marker(&mut group, "a");
    assert!(!is_null);
    assert!(put.version < marker);
    let marker_refusal = Refusal::DeleteMarker {
        version: marker,
        is_null: false,
        last_modified: group.now,
    };
    assert_eq!(get(&group, "a", None), Err(marker_refusal.clone()));
    assert_eq!(get(&group, "a", id(marker)), Err(marker_refusal));
    assert_eq!(get(&group, "a", id(put.version)), Ok(b"bytes".to_vec()));
    let counters = group.counters();
    assert_eq!((counters.objects, counters.bytes), (0, 0));
    assert_eq!((counters.versions, counters.version_bytes), (2, 5));

    // Delete markers can be added to a deleted key and to a key that never existed.
    let (second, _) = add_delete_marker(&mut group, "a");
    add_delete_marker(&mut group, "b");
    assert_eq!(group.counters().versions, 4);
    group.audit();

    let removed = Deleted::Removed { is_marker: true };
    assert_eq!(delete(&mut group, "a", id(second)), removed);
    assert_eq!(current_count(&group), 0);
    assert_eq!(delete(&mut group, "a", id(second)), Deleted::Missing);
    assert_eq!(delete(&mut group, "a", id(marker)), removed);
    assert_eq!(get(&group, "a", None), Ok(b"bytes".to_vec()));
    assert_eq!(current_count(&group), 1);
    group.audit();
}

#[test]
fn write_conditions_ignore_objects_below_delete_marker() {
    let mut group = with_versions();
    let first = put(&mut group, "a", b"bytes");
    let mut conditional = |condition| {
        group.mutate(DataMutation::PutObject {
            bucket: BUCKET,
            key: object_key("a"),
            object: inline(b"new"),
            condition,
        })
    };
    let if_match = || WriteCondition::IfMatch(first.etag.clone());
    let exists = conditional(WriteCondition::IfAbsent);
    assert_eq!(exists, Err(Refusal::PreconditionFailed));
    assert!(conditional(if_match()).is_ok());
    add_delete_marker(&mut group, "a");
    let mut conditional = |condition| {
        group.mutate(DataMutation::PutObject {
            bucket: BUCKET,
            key: object_key("a"),
            object: inline(b"new"),
            condition,
        })
    };
    assert_eq!(conditional(if_match()), Err(Refusal::NoSuchKey));
    assert!(conditional(WriteCondition::IfAbsent).is_ok());
    group.audit();
}

#[test]
fn suspended_versioning_replaces_only_null_version() {
    let mut group = Group::with_bucket();
    put(&mut group, "a", b"before");
    set(&mut group, Versioning::Enabled).unwrap();
    let kept = put(&mut group, "a", b"kept");
    set(&mut group, Versioning::Suspended).unwrap();

    let null = put(&mut group, "a", b"null");
    assert!(null.is_null);
    assert_eq!(get(&group, "a", NULL), Ok(b"null".to_vec()));
    assert_eq!(get(&group, "a", None), Ok(b"null".to_vec()));
    assert_eq!(group.counters().versions, 2);
    assert!(put(&mut group, "a", b"again").is_null);
    assert_eq!(group.counters().versions, 2);
    group.audit();

    // Deleting the key replaces the null version with a null delete marker.
    let (_, is_null) = add_delete_marker(&mut group, "a");
    assert!(is_null);
    assert_eq!(group.counters().versions, 2);
    assert!(matches!(
        get(&group, "a", NULL),
        Err(Refusal::DeleteMarker { is_null: true, .. })
    ));
    assert_eq!(get(&group, "a", id(kept.version)), Ok(b"kept".to_vec()));
    add_delete_marker(&mut group, "a");
    assert_eq!(group.counters().versions, 2);
    group.audit();

    let removed = Deleted::Removed { is_marker: true };
    assert_eq!(delete(&mut group, "a", NULL), removed);
    assert_eq!(delete(&mut group, "a", NULL), Deleted::Missing);
    assert_eq!(get(&group, "a", None), Ok(b"kept".to_vec()));
    group.audit();
}

#[test]
fn null_version_between_others_is_replaced_and_listed() {
    let mut group = Group::with_bucket();
    put(&mut group, "a", b"null");
    set(&mut group, Versioning::Enabled).unwrap();
    let middle = put(&mut group, "a", b"middle");
    set(&mut group, Versioning::Suspended).unwrap();
    put(&mut group, "a", b"null again");
    set(&mut group, Versioning::Enabled).unwrap();
    let top = put(&mut group, "a", b"top");
    let (rows, _, _) = list(&group, listing_after("", None, 10));
    let names: Vec<_> = rows
        .iter()
        .map(|row| Some(NamedVersion::of(row.version, row.is_null)))
        .collect();
    assert_eq!(names, [id(top.version), NULL, id(middle.version)]);
    let latest: Vec<_> = rows.iter().map(|row| row.is_latest).collect();
    assert_eq!(latest, [true, false, false]);
    let removed = Deleted::Removed { is_marker: false };
    assert_eq!(delete(&mut group, "a", NULL), removed);
    assert_eq!(get(&group, "a", None), Ok(b"top".to_vec()));
    group.audit();
}

#[test]
fn removing_newest_version_makes_next_older_current() {
    let mut group = with_versions();
    let versions = [b"1", b"2", b"3"].map(|bytes| put(&mut group, "a", bytes));
    put(&mut group, "a\0", b"next key");
    let removed = Deleted::Removed { is_marker: false };
    for (version, below) in versions.iter().rev().zip([Some(b"2"), Some(b"1"), None]) {
        assert_eq!(delete(&mut group, "a", id(version.version)), removed);
        let now = below.map(|bytes| bytes.to_vec()).ok_or(Refusal::NoSuchKey);
        assert_eq!(get(&group, "a", None), now);
        group.audit();
    }
    assert_eq!(group.counters().versions, 1);
    assert_eq!(current_count(&group), 1);
}

#[test]
fn version_id_must_match_exactly() {
    let mut group = with_versions();
    let version = put(&mut group, "a", b"bytes").version;
    let forged = VersionId::new(version.order(), !version.random());
    assert_eq!(get(&group, "a", id(forged)), Err(Refusal::NoSuchVersion));
    assert_eq!(get(&group, "b", id(version)), Err(Refusal::NoSuchVersion));
    assert_eq!(delete(&mut group, "a", id(forged)), Deleted::Missing);
    assert_eq!(delete(&mut group, "b", id(version)), Deleted::Missing);
    assert_eq!(group.counters().versions, 1);
}

#[test]
fn delete_markers_of_one_command_have_different_ids() {
    let mut group = with_versions();
    let Ok(DataReply::Deleted(deleted)) = group.delete(&["a", "b", "a"]) else {
        panic!("not deleted");
    };
    let mut randoms: Vec<_> = deleted
        .iter()
        .map(|deleted| match deleted {
            Deleted::Marked { version, .. } => version.random(),
            other => panic!("{other:?}"),
        })
        .collect();
    randoms.sort_unstable();
    randoms.dedup();
    assert_eq!(randoms.len(), 3);
    assert_eq!(group.counters().versions, 3);
    group.audit();
}

#[test]
fn blobs_of_version_are_freed_once_when_version_is_removed() {
    let mut group = with_versions();
    let mut versions = Vec::new();
    for _ in 0..3 {
        let blob = group.blob();
        let content = Content::Extents(vec![extent(blob, 10)]);
        match group.put("a", object(10, content)) {
            Ok(DataReply::Committed(committed)) => versions.push(committed.version),
            other => panic!("{other:?}"),
        }
    }
    add_delete_marker(&mut group, "a");
    assert_eq!(group.status().freed_blobs, 0);
    for (count, version) in (1..).zip(&versions) {
        delete(&mut group, "a", id(*version));
        delete(&mut group, "a", id(*version));
        assert_eq!(group.status().freed_blobs, count);
        group.audit();
    }
}

#[test]
fn completion_can_be_repeated_while_version_exists() {
    let mut group = with_versions();
    let created = group.mutate(DataMutation::CreateUpload {
        bucket: BUCKET,
        key: object_key("a"),
        upload: NewUpload {
            settings: cairn_types::settings::ObjectSettings::default(),
            initiator: None,
            headers: ObjectHeaders::default(),
            checksum: None,
            ..NewUpload::default()
        },
    });
    let Ok(DataReply::UploadCreated { upload, .. }) = created else {
        panic!("{created:?}");
    };
    let upload = UploadKey {
        bucket: BUCKET,
        key: object_key("a"),
        upload,
    };
    let etag = cairn_types::etag::ETag::from_md5([8; 16]);
    let blob = group.blob();
    let put_part = DataMutation::PutPart {
        upload: upload.clone(),
        number: 1,
        part: NewPart {
            len: 10,
            etag: etag.clone(),
            checksum: None,
            content: Content::Extents(vec![extent(blob, 10)]),
            default_checksum: None,
            key_fingerprint: None,
            replaces_slice: None,
        },
    };
    assert!(group.mutate(put_part).is_ok());
    let complete = DataMutation::CompleteUpload {
        upload: upload.clone(),
        parts: vec![CompletedPart {
            number: 1,
            etag,
            checksum: None,
        }],
        condition: WriteCondition::Always,
        checksum: None,
        declared_len: None,
        slices: Vec::new(),
        announced_id: None,
    };
    let first = group.mutate(complete.clone());
    let Ok(DataReply::Committed(committed)) = &first else {
        panic!("{first:?}");
    };
    assert!(!committed.is_null);
    put(&mut group, "a", b"newer");
    assert_eq!(group.mutate(complete.clone()), first);
    let removed = Deleted::Removed { is_marker: false };
    assert_eq!(delete(&mut group, "a", id(committed.version)), removed);
    assert_eq!(group.mutate(complete), Err(Refusal::NoSuchUpload));
    assert_eq!(group.status().freed_blobs, 1);
    group.audit();
}

#[test]
fn delete_marker_prevents_fence_and_fence_prevents_delete_markers() {
    let mut group = with_versions();
    let fence = |epoch| DataMutation::FenceBucket {
        bucket: BUCKET,
        epoch: Epoch::new(epoch),
    };
    let (marker, _) = add_delete_marker(&mut group, "a");
    assert_eq!(group.mutate(fence(3)), Err(Refusal::BucketNotEmpty));
    delete(&mut group, "a", id(marker));
    assert_eq!(group.mutate(fence(3)), Ok(DataReply::Done));
    assert_eq!(group.delete(&["a"]), Err(Refusal::NoSuchBucket));
    assert_eq!(delete(&mut group, "a", id(marker)), Deleted::Missing);
    let refused = set(&mut group, Versioning::Suspended);
    assert_eq!(refused, Err(Refusal::NoSuchBucket));
    group.audit();
}

#[test]
fn settings_change_with_stale_epoch_is_refused() {
    let mut group = Group::with_bucket();
    let step = |group: &mut Group, fences, epoch| {
        let bucket = BUCKET;
        let epoch = Epoch::new(epoch);
        let done = group.mutate(if fences {
            DataMutation::FenceBucket { bucket, epoch }
        } else {
            DataMutation::UnfenceBucket { bucket, epoch }
        });
        assert_eq!(done, Ok(DataReply::Done));
    };
    step(&mut group, true, 3);
    step(&mut group, false, 4);
    let refused = set(&mut group, Versioning::Enabled);
    assert_eq!(refused, Err(Refusal::BucketInTransition { bucket: BUCKET }));
    let set = |bucket| DataMutation::ChangeSettings {
        bucket,
        epoch: Epoch::new(4),
        change: SettingChange::Versioning(Versioning::Enabled),
    };
    let epoch = Epoch::new(2);
    assert_eq!(group.mutate(set(BUCKET)), Ok(DataReply::Settings { epoch }));
    // Changing a setting increments only the settings epoch, so the last unfence request can still be
    // repeated.
    step(&mut group, false, 4);
    let unknown = group.mutate(set(BucketId::new(77)));
    assert_eq!(unknown, Err(Refusal::NoSuchBucket));
    group.audit();
}

#[test]
fn version_listing_resumes_after_version_and_seeks_past_keys() {
    let mut group = with_versions();
    for key in ["a", "b/1", "b/2", "c"] {
        for _ in 0..100 {
            put(&mut group, key, b"x");
        }
    }
    let all = list(&group, listing_after("", None, 1_000)).0;
    assert_eq!(all.len(), 400);
    let mut paged = Vec::new();
    let mut query = listing_after("", None, 7);
    loop {
        group.store.reset_read_counts();
        let (rows, _, next) = list(&group, query.clone());
        let counts = group.store.reset_read_counts();
        assert_eq!((counts.seeks, counts.nexts), (1, rows.len() as u64));
        paged.extend(rows);
        let Some((key, version)) = next else { break };
        query.after_key = key;
        query.after_version = version;
    }
    assert_eq!(paged, all);

    // `after_key` without a version skips all versions of the key, and a common prefix skips all of its keys.
    group.store.reset_read_counts();
    let (rows, prefixes, _) = list(
        &group,
        ListVersions {
            delimiter: "/".to_owned(),
            ..listing_after("a", None, 3)
        },
    );
    let counts = group.store.reset_read_counts();
    assert_eq!((rows.len(), prefixes), (2, vec!["b/".to_owned()]));
    assert_eq!((counts.seeks, counts.nexts), (2, 2));
    let objects = DataQuery::ListObjects(cairn_types::namespace::data::ListObjects {
        bucket: BUCKET,
        prefix: String::new(),
        delimiter: String::new(),
        after: String::new(),
        limit: 1_000,
    });
    group.store.reset_read_counts();
    assert!(group.query(objects).is_ok());
    let counts = group.store.reset_read_counts();
    assert_eq!((counts.seeks, counts.nexts), (1, 4));
}

#[test]
fn page_after_removed_newest_version_marks_new_latest() {
    let mut group = with_versions();
    let versions = [b"1", b"2", b"3"].map(|bytes| put(&mut group, "a", bytes).version);
    let (_, _, next) = list(&group, listing_after("", None, 1));
    assert_eq!(next, Some(("a".to_owned(), id(versions[2]))));
    delete(&mut group, "a", id(versions[2]));
    let (rows, _, next) = list(&group, listing_after("a", id(versions[2]), 10));
    let listed: Vec<_> = rows
        .iter()
        .map(|row| (row.version, row.is_latest))
        .collect();
    assert_eq!(listed, [(versions[1], true), (versions[0], false)]);
    assert_eq!(next, None);
}
