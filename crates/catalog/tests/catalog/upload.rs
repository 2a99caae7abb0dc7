//! Multipart uploads: limits, and the removal of uploads with many parts.

use cairn_catalog::has_pending_cleanup;
use cairn_types::etag::ETag;
use cairn_types::id::{Epoch, UploadId};
use cairn_types::namespace::data::{
    CompletedPart, Counters, ListUploads, RequestedBytes, UploadKey, WriteCondition,
};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Refusal};
use cairn_types::object::{Content, NewPart, NewUpload, ObjectHeaders};

use crate::group::{BUCKET, Group, MutationResult, REMOVED, extent, inline, malformed, object_key};

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

pub(crate) fn create(group: &mut Group, key: &str) -> UploadKey {
    create_with(group, key, ObjectHeaders::default())
}

pub(crate) fn create_with(group: &mut Group, key: &str, headers: ObjectHeaders) -> UploadKey {
    let upload = NewUpload {
        headers,
        ..NewUpload::default()
    };
    create_from(group, key, upload)
}

pub(crate) fn create_from(group: &mut Group, key: &str, upload: NewUpload) -> UploadKey {
    let created = group.mutate(DataMutation::CreateUpload {
        bucket: BUCKET,
        key: object_key(key),
        upload,
    });
    let Ok(DataReply::UploadCreated { upload, .. }) = created else {
        panic!("{created:?}");
    };
    UploadKey {
        bucket: BUCKET,
        key: object_key(key),
        upload,
    }
}

pub(crate) fn etag() -> ETag {
    ETag::from_md5([8; 16])
}

pub(crate) fn put_part(
    group: &mut Group,
    upload: &UploadKey,
    number: u16,
    len: u64,
) -> MutationResult {
    let mut extents = Vec::new();
    let mut rest = len;
    while rest > 0 {
        let len = rest.min(GIB);
        extents.push(extent(group.blob(), len));
        rest -= len;
    }
    group.mutate(DataMutation::PutPart {
        upload: upload.clone(),
        number,
        part: NewPart {
            len,
            etag: etag(),
            checksum: None,
            content: Content::Extents(extents),
            default_checksum: None,
            key_fingerprint: None,
            replaces_slice: None,
        },
    })
}

pub(crate) fn complete(
    group: &mut Group,
    upload: &UploadKey,
    numbers: impl Iterator<Item = u16>,
) -> MutationResult {
    let parts = numbers.map(|number| CompletedPart {
        number,
        etag: etag(),
        checksum: None,
    });
    group.mutate(DataMutation::CompleteUpload {
        upload: upload.clone(),
        parts: parts.collect(),
        condition: WriteCondition::Always,
        checksum: None,
        declared_len: None,
        slices: Vec::new(),
        announced_id: None,
    })
}

/// Creates a multipart object with one blob per part.
pub(crate) fn complete_object(group: &mut Group, key: &str, part_count: u16) -> UploadKey {
    let upload = create(group, key);
    for number in 1..=part_count {
        assert!(put_part(group, &upload, number, 5 * MIB).is_ok());
    }
    assert!(complete(group, &upload, 1..=part_count).is_ok());
    upload
}

fn contents(upload: &UploadKey) -> DataQuery {
    DataQuery::PartContents {
        upload: upload.clone(),
        from: 1,
        limit: 1_000,
    }
}

/// Returns the numbers of the parts that come with the version of a key.
fn first_parts(group: &Group, key: &str, requested: RequestedBytes) -> Vec<u16> {
    let view = group.query(DataQuery::ObjectWithParts {
        bucket: BUCKET,
        key: object_key(key),
        version: None,
        requested,
    });
    let Ok(DataView::Object(version)) = view else {
        panic!("{view:?}");
    };
    version.first_parts.iter().map(|part| part.number).collect()
}

#[test]
fn version_comes_with_the_parts_that_have_the_requested_bytes() {
    let mut group = Group::with_bucket();
    let upload = create(&mut group, "a");
    for number in [2, 4, 9] {
        assert!(put_part(&mut group, &upload, number, 5 * MIB).is_ok());
    }
    assert!(complete(&mut group, &upload, [2, 4, 9].into_iter()).is_ok());
    for (requested, numbers) in [
        (RequestedBytes::ALL, [2, 4, 9].as_slice()),
        (RequestedBytes::Range(0, 5 * MIB - 1), &[2]),
        (RequestedBytes::Range(5 * MIB, 10 * MIB), &[4, 9]),
        (RequestedBytes::Range(15 * MIB, u64::MAX), &[]),
        (RequestedBytes::Suffix(1), &[9]),
        (RequestedBytes::Suffix(0), &[]),
        (RequestedBytes::Suffix(u64::MAX), &[2, 4, 9]),
        (RequestedBytes::Part(2), &[4]),
        (RequestedBytes::Part(3), &[9]),
        (RequestedBytes::Part(9), &[]),
        (RequestedBytes::Part(5), &[]),
    ] {
        assert_eq!(
            first_parts(&group, "a", requested),
            numbers,
            "{requested:?}"
        );
    }
    assert!(group.put("a", inline(b"x")).is_ok());
    assert!(first_parts(&group, "a", RequestedBytes::ALL).is_empty());
}

#[test]
fn parts_that_come_with_a_version_are_limited_in_number_and_size() {
    let mut group = Group::with_bucket();
    complete_object(&mut group, "many", 1_001);
    assert_eq!(
        first_parts(&group, "many", RequestedBytes::ALL).len(),
        1_000
    );
    let upload = create(&mut group, "large");
    for number in 1..=500 {
        assert!(put_part(&mut group, &upload, number, 5 * GIB).is_ok());
    }
    assert!(complete(&mut group, &upload, 1..=500).is_ok());
    assert_eq!(first_parts(&group, "large", RequestedBytes::ALL).len(), 409);
}

#[test]
fn parts_of_large_removed_object_are_removed_in_batches() {
    let mut group = Group::with_bucket();
    let upload = complete_object(&mut group, "a", 1_500);
    group.audit();
    assert!(group.put("a", inline(b"x")).is_ok());

    // The upload disappears immediately ...
    assert_eq!(group.query(contents(&upload)), Err(Refusal::NoSuchUpload));
    assert_eq!(group.counters().version_bytes, 1);
    assert!(has_pending_cleanup(&group.store, group.now).unwrap());
    // ... and later commands remove its parts.
    for step in 1..12 {
        assert_eq!(group.status().freed_blobs, 128 * step);
        group.audit();
        assert!(group.put("b", inline(b"x")).is_ok());
    }
    assert_eq!(group.status().freed_blobs, 1_500);
    assert!(!has_pending_cleanup(&group.store, group.now).unwrap());
    group.audit();
}

#[test]
fn one_command_removes_limited_number_of_parts() {
    let mut group = Group::with_bucket();
    for key in ["a", "b", "c"] {
        complete_object(&mut group, key, 600);
    }
    let deleted = group.delete(&["a", "b", "c"]);
    assert_eq!(deleted, Ok(DataReply::Deleted(vec![REMOVED; 3])));
    assert_eq!(group.status().freed_blobs, 600 + 128);
    assert_eq!(group.counters().versions, 0);
    group.audit();
    assert!(group.mutate(DataMutation::RunCleanup).is_ok());
    assert_eq!(group.status().freed_blobs, 1_728);
    assert!(group.mutate(DataMutation::RunCleanup).is_ok());
    assert_eq!(group.status().freed_blobs, 1_800);
    group.audit();
}

#[test]
fn parts_of_large_aborted_upload_are_removed_in_batches() {
    let mut group = Group::with_bucket();
    let begin = |group: &mut Group, part_count| {
        let upload = create(group, "a");
        for number in 1..=part_count {
            assert!(put_part(group, &upload, number, 5 * MIB).is_ok());
        }
        upload
    };
    let few = begin(&mut group, 1_000);
    let abort = |upload: &UploadKey| DataMutation::AbortUpload {
        upload: upload.clone(),
    };
    assert_eq!(group.mutate(abort(&few)), Ok(DataReply::Done));
    assert_eq!(group.status().freed_blobs, 1_000);
    assert!(!has_pending_cleanup(&group.store, group.now).unwrap());

    let many = begin(&mut group, 1_001);
    assert_eq!(group.mutate(abort(&many)), Ok(DataReply::Done));
    assert_eq!(group.status().freed_blobs, 1_000 + 128);
    // The upload immediately stops being visible and counted.
    assert_eq!(group.counters(), Counters::default());
    assert_eq!(group.mutate(abort(&many)), Err(Refusal::NoSuchUpload));
    assert_eq!(
        put_part(&mut group, &many, 1, MIB),
        Err(Refusal::NoSuchUpload)
    );
    group.audit();
    assert!(has_pending_cleanup(&group.store, group.now).unwrap());
    assert!(group.mutate(DataMutation::RunCleanup).is_ok());
    assert_eq!(group.status().freed_blobs, 2_001);
    assert!(!has_pending_cleanup(&group.store, group.now).unwrap());
    group.audit();
}

#[test]
fn completed_object_may_exceed_5_tib() {
    let mut group = Group::with_bucket();
    let upload = create(&mut group, "a");
    for number in 1..=10_000 {
        assert!(put_part(&mut group, &upload, number, 5 * GIB).is_ok());
    }
    assert!(complete(&mut group, &upload, 1..=10_000).is_ok());
    assert_eq!(group.counters().bytes, 50_000 * GIB);
}

#[test]
fn completed_object_has_at_most_5_tib_under_apply_version_1() {
    let mut group = Group::with_bucket();
    group.apply_version = 1;
    let upload = create(&mut group, "a");
    for number in 1..=1_024 {
        assert!(put_part(&mut group, &upload, number, 5 * GIB).is_ok());
    }
    assert_eq!(
        put_part(&mut group, &upload, 1, 5 * GIB + 1),
        Err(Refusal::ObjectTooLarge)
    );
    assert!(put_part(&mut group, &upload, 1_025, 1).is_ok());
    assert_eq!(
        complete(&mut group, &upload, 1..=1_025),
        Err(Refusal::ObjectTooLarge)
    );
    let Ok(DataReply::Committed(committed)) = complete(&mut group, &upload, 1..=1_024) else {
        panic!("not completed");
    };
    assert_eq!(committed.len, 5 << 40);
    assert_eq!(committed.etag.part_count(), 1_024);
    assert_eq!(group.status().freed_blobs, 1);
    group.audit();
}

#[test]
fn invalid_part_numbers_and_counts_are_refused() {
    let mut group = Group::with_bucket();
    let upload = create(&mut group, "a");
    for number in [0, 10_001] {
        assert_eq!(put_part(&mut group, &upload, number, 1), Err(malformed()));
        let one = std::iter::once(number);
        assert_eq!(complete(&mut group, &upload, one), Err(malformed()));
    }
    assert!(put_part(&mut group, &upload, 10_000, 1).is_ok());
    let none = std::iter::empty();
    assert_eq!(complete(&mut group, &upload, none), Err(malformed()));
    assert_eq!(
        complete(&mut group, &upload, [3, 3].into_iter()),
        Err(Refusal::InvalidPartOrder)
    );
    assert!(complete(&mut group, &upload, [10_000].into_iter()).is_ok());
}

#[test]
fn part_with_etag_that_is_no_md5_is_refused() {
    let mut group = Group::with_bucket();
    let upload = create(&mut group, "a");
    let refused = group.mutate(DataMutation::PutPart {
        upload,
        number: 1,
        part: NewPart {
            len: 0,
            etag: ETag::from_parts([0; 16], 1),
            checksum: None,
            content: Content::Extents(Vec::new()),
            default_checksum: None,
            key_fingerprint: None,
            replaces_slice: None,
        },
    });
    assert_eq!(refused, Err(malformed()));
}

#[test]
fn upload_is_found_only_by_its_own_key_and_id() {
    let mut group = Group::with_bucket();
    let upload = create(&mut group, "a");
    assert!(put_part(&mut group, &upload, 1, 1).is_ok());
    let others = [
        UploadKey {
            key: object_key("b"),
            ..upload.clone()
        },
        UploadKey {
            upload: UploadId::new(upload.upload.get() + 1),
            ..upload.clone()
        },
    ];
    for other in others {
        let refused = Err(Refusal::NoSuchUpload);
        assert_eq!(complete(&mut group, &other, 1..=1), refused);
        assert_eq!(put_part(&mut group, &other, 1, 1), refused);
        let abort = DataMutation::AbortUpload { upload: other };
        assert_eq!(group.mutate(abort), refused);
    }
    // The location of the parts' bytes can be queried only after completion.
    assert_eq!(group.query(contents(&upload)), Err(Refusal::NoSuchUpload));
    assert!(complete(&mut group, &upload, 1..=1).is_ok());
    assert!(group.query(contents(&upload)).is_ok());
}

#[test]
fn draining_reads_each_upload_once() {
    let mut group = Group::with_bucket();
    for _ in 0..400 {
        create(&mut group, "key");
    }
    let epoch = Epoch::new(3);
    let bucket = BUCKET;
    let fenced = group.mutate(DataMutation::FenceBucket { bucket, epoch });
    assert_eq!(fenced, Ok(DataReply::Done));
    group.store.reset_read_counts();
    for more in [true, false] {
        let drained = group.mutate(DataMutation::DrainBucket {
            bucket,
            epoch,
            opened_below: bucket,
            limit: 200,
        });
        assert_eq!(drained, Ok(DataReply::Drained { more }));
        let steps = group.store.reset_read_counts().nexts;
        assert!(steps <= 1_000, "{steps} steps for 200 uploads");
    }
    group.audit();
}

/// Lists the ids of all uploads in pages of two.
fn listed_ids(group: &Group) -> Vec<UploadId> {
    let mut ids = Vec::new();
    let mut position = Some((String::new(), None));
    while let Some((after_key, after_upload)) = position {
        let page = group.query(DataQuery::Uploads(ListUploads {
            bucket: BUCKET,
            prefix: String::new(),
            delimiter: String::new(),
            after_key,
            after_upload,
            limit: 2,
            hides_imports: false,
        }));
        let Ok(DataView::Uploads { uploads, next, .. }) = page else {
            panic!("{page:?}");
        };
        ids.extend(uploads.iter().map(|listed| listed.upload));
        position = next;
    }
    ids
}

#[test]
fn uploads_of_one_millisecond_are_listed_in_order_after_those_of_earlier_formats() {
    let mut group = Group::with_bucket();
    let mut ids = Vec::new();
    for (apply_version, serial) in [(8, 900), (9, 700), (9, 800), (9, 500), (9, 600), (9, 400)] {
        group.apply_version = apply_version;
        group.serial = serial;
        ids.push(create(&mut group, "key").upload);
    }
    assert_eq!(listed_ids(&group), ids);

    // A command of either format removes an upload of the other.
    for (apply_version, at) in [(8, 3), (9, 0)] {
        group.apply_version = apply_version;
        let upload = UploadKey {
            bucket: BUCKET,
            key: object_key("key"),
            upload: ids.remove(at),
        };
        assert_eq!(
            group.mutate(DataMutation::AbortUpload { upload }),
            Ok(DataReply::Done)
        );
        assert_eq!(listed_ids(&group), ids);
    }
}
