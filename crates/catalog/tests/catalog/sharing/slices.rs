//! Held sources, their slices, and the completions that use them.

use cairn_types::checksum::{Checksum, ChecksumAlgorithm};
use cairn_types::namespace::data::{
    CompletedPart, MAX_SHARERS, Sharers, SharingMutation, Slice, SourceHold, UploadKey,
    WriteCondition,
};
use cairn_types::namespace::{DataMutation, DataQuery, DataView, Mutation, Refusal};
use cairn_types::object::{Content, NewPart, NewUpload, ObjectVersion, PartSpan};
use cairn_types::replication::{ReplicationState, RestoredAs, VersionOrigin};
use cairn_types::settings::{Quota, SettingChange};

use super::parts::{share, sharing};
use super::{change, copy, entries, holders, replace};
use crate::apply_versions::adapted;
use crate::group::{Dice, Group, MutationResult, extent, malformed, object};
use crate::upload::{complete, complete_object, create, create_from, etag, put_part};

const MIB: u64 = 1 << 20;

/// Length of each source, which is that of `complete_object` with two parts.
const LEN: u64 = 10 * MIB;

fn holding(source: &ObjectVersion, upload: &UploadKey) -> SharingMutation {
    SharingMutation::HoldSource(Box::new(SourceHold {
        upload: upload.clone(),
        from: source.key.clone(),
        source: source.version,
        key: None,
    }))
}

fn slicing(upload: &UploadKey, number: u16, start: u64, len: u64) -> SharingMutation {
    SharingMutation::PutSlice(Box::new(Slice {
        upload: upload.clone(),
        number,
        start,
        len,
        etag: etag(),
        checksum: Checksum::new(ChecksumAlgorithm::DEFAULT, &[1; 8]).unwrap(),
    }))
}

fn writing(
    group: &mut Group,
    upload: &UploadKey,
    number: u16,
    start: u64,
    len: u64,
) -> DataMutation {
    DataMutation::PutPart {
        upload: upload.clone(),
        number,
        part: NewPart {
            len,
            etag: etag(),
            checksum: None,
            content: Content::Extents(vec![extent(group.blob(), len)]),
            default_checksum: None,
            key_fingerprint: None,
            replaces_slice: Some(start),
        },
    }
}

fn write(
    group: &mut Group,
    upload: &UploadKey,
    number: u16,
    start: u64,
    len: u64,
) -> MutationResult {
    let mutation = writing(group, upload, number, start, len);
    group.mutate(mutation)
}

fn put_whole(group: &mut Group, key: &str) {
    let content = Content::Extents(vec![extent(group.blob(), LEN)]);
    group.put(key, object(LEN, content)).unwrap();
}

/// Returns an upload to `b` that holds the object `a`, with two slices that cover it.
fn sliced_upload(group: &mut Group) -> UploadKey {
    let source = group.newest("a");
    let upload = create(group, "b");
    for (number, start, len) in [(2, 6 * MIB, 4 * MIB), (1, 0, 6 * MIB)] {
        change(group, holding(&source, &upload)).unwrap();
        change(group, slicing(&upload, number, start, len)).unwrap();
    }
    upload
}

fn spans(spans: &[(u16, u64)]) -> Vec<PartSpan> {
    spans
        .iter()
        .map(|&(number, len)| PartSpan { number, len })
        .collect()
}

fn restoring(upload: &UploadKey, numbers: &[u16], slices: &[(u16, u64)]) -> DataMutation {
    let parts = numbers.iter().map(|&number| CompletedPart {
        number,
        etag: etag(),
        checksum: None,
    });
    DataMutation::CompleteUpload {
        upload: upload.clone(),
        parts: parts.collect(),
        condition: WriteCondition::Always,
        checksum: None,
        declared_len: None,
        slices: spans(slices),
        announced_id: None,
    }
}

fn create_restore(group: &mut Group) -> UploadKey {
    let mut new = NewUpload::default();
    let origin = VersionOrigin::Restored(RestoredAs::NewVersion { etag: etag() });
    new.settings.replication = Some(Box::new(ReplicationState::new(origin)));
    create_from(group, "b", new)
}

#[test]
fn restore_brings_back_the_stored_parts_and_the_slices() {
    let slices = [(1, 6 * MIB), (2, 4 * MIB)];
    for stored in [&[(0, LEN)][..], &[(1, 5 * MIB), (2, 5 * MIB)]] {
        let mut group = Group::with_bucket();
        let upload = create_restore(&mut group);
        for &(number, len) in stored {
            put_part(&mut group, &upload, number, len).unwrap();
        }
        group.audit();
        let numbers: Vec<_> = stored.iter().map(|&(number, _)| number).collect();
        let completion = restoring(&upload, &numbers, &slices);

        let committed = group.mutate(completion.clone()).unwrap();

        group.audit();
        let expected = Content::Parts {
            upload: upload.upload,
            parts: spans(stored),
            slices: spans(&slices),
        };
        assert_eq!(group.newest("b").content, expected);
        assert_eq!(group.mutate(completion), Ok(committed));
        group.delete(&["b"]).unwrap();
        assert_eq!(entries(&group), []);
    }
}

#[test]
fn part_0_and_named_slices_need_a_restore_that_they_cover() {
    let mut group = Group::with_bucket();
    let plain = create(&mut group, "a");
    assert!(put_part(&mut group, &plain, 0, LEN).is_err());
    put_part(&mut group, &plain, 1, LEN).unwrap();
    let restore = create_restore(&mut group);
    for number in [0, 1] {
        put_part(&mut group, &restore, number, LEN).unwrap();
    }

    for wrong in [
        restoring(&plain, &[1], &[(1, LEN)]),
        restoring(&restore, &[0], &[]),
        restoring(&restore, &[0, 1], &[(1, LEN), (2, LEN)]),
        restoring(&restore, &[0], &[(0, LEN)]),
        restoring(&restore, &[0], &[(1, LEN - 1)]),
        restoring(&restore, &[0], &[(1, u64::MAX), (2, LEN + 1)]),
        restoring(&restore, &[0], &[(2, 5 * MIB), (1, 5 * MIB)]),
    ] {
        assert!(group.mutate(wrong.clone()).is_err(), "{wrong:?}");
    }

    group
        .mutate(DataMutation::AbortUpload { upload: restore })
        .unwrap();
    group.audit();
    assert_eq!(group.counters().part_bytes, LEN);
}

#[test]
fn slices_that_cover_their_source_take_over_its_stored_parts() {
    for stored in [&[(0, LEN)][..], &[(1, 5 * MIB), (2, 5 * MIB)]] {
        let mut group = Group::with_bucket();
        if stored.len() == 1 {
            put_whole(&mut group, "a");
        } else {
            complete_object(&mut group, "a", 2);
        }
        let upload = sliced_upload(&mut group);
        put_part(&mut group, &upload, 3, 7).unwrap();
        assert_eq!(group.counters().part_bytes, LEN + 7);
        group.delete(&["a"]).unwrap();

        let committed = complete(&mut group, &upload, 1..=2).unwrap();

        group.audit();
        let content = group.newest("b").content;
        let expected = Content::Parts {
            upload: upload.upload,
            parts: spans(stored),
            slices: spans(&[(1, 6 * MIB), (2, 4 * MIB)]),
        };
        assert_eq!(content, expected);
        assert_eq!(content.stored_range(stored[0].0), Some(0..stored[0].1));
        assert_eq!(content.stored_range(2), stored.get(1).map(|_| 5 * MIB..LEN));
        assert_eq!(complete(&mut group, &upload, 1..=2), Ok(committed));
        assert_eq!(holders(&group), vec!["b"; stored.len()]);
        group.delete(&["b"]).unwrap();
        assert_eq!(entries(&group), []);
    }
}

/// Returns an upload to `b` that covers a new object `a` with a shared part and two slices.
pub(crate) fn mixed_upload(group: &mut Group) -> UploadKey {
    complete_object(group, "a", 3);
    let source = group.newest("a");
    let upload = create(group, "b");
    share(group, sharing(&source, &upload, 1)).unwrap();
    change(group, holding(&source, &upload)).unwrap();
    change(group, slicing(&upload, 2, 5 * MIB, 6 * MIB)).unwrap();
    change(group, slicing(&upload, 3, 11 * MIB, 4 * MIB)).unwrap();
    upload
}

#[test]
fn shared_parts_and_slices_cover_a_source_together_from_version_11() {
    let mut group = Group::with_bucket();
    let upload = mixed_upload(&mut group);
    group.delete(&["a"]).unwrap();
    group.apply_version = 10;
    let early = complete(&mut group, &upload, 1..=3);
    assert_eq!(early, Err(Refusal::UnwrittenSlices));
    group.apply_version = 11;

    complete(&mut group, &upload, 1..=3).unwrap();

    group.audit();
    let expected = Content::Parts {
        upload: upload.upload,
        parts: spans(&[(1, 5 * MIB), (2, 5 * MIB), (3, 5 * MIB)]),
        slices: spans(&[(1, 5 * MIB), (2, 6 * MIB), (3, 4 * MIB)]),
    };
    assert_eq!(group.newest("b").content, expected);
    assert_eq!(holders(&group), ["b"; 3]);
    group.delete(&["b"]).unwrap();
    assert_eq!(entries(&group), []);
}

#[test]
fn part_with_other_bytes_or_at_another_offset_does_not_cover_the_source() {
    let mut group = Group::with_bucket();
    let upload = mixed_upload(&mut group);
    let source = group.newest("a");
    put_part(&mut group, &upload, 1, 5 * MIB).unwrap();
    let with_other_bytes = complete(&mut group, &upload, 1..=3);
    assert_eq!(with_other_bytes, Err(Refusal::UnwrittenSlices));

    share(&mut group, sharing(&source, &upload, 2)).unwrap();
    change(&mut group, slicing(&upload, 3, 5 * MIB, 10 * MIB)).unwrap();
    let at_other_offset = complete(&mut group, &upload, 2..=3);
    assert_eq!(at_other_offset, Err(Refusal::UnwrittenSlices));
}

#[test]
fn other_completions_need_their_slices_written_and_release_the_source() {
    let mut group = Group::with_bucket();
    put_whole(&mut group, "a");
    let upload = sliced_upload(&mut group);
    for numbers in [1..=1, 2..=2] {
        assert_eq!(
            complete(&mut group, &upload, numbers),
            Err(Refusal::UnwrittenSlices)
        );
    }

    assert_eq!(
        write(&mut group, &upload, 1, 1, 6 * MIB),
        Err(Refusal::NotShareable)
    );
    write(&mut group, &upload, 1, 0, 6 * MIB).unwrap();
    assert_eq!(
        write(&mut group, &upload, 1, 0, 6 * MIB),
        Err(Refusal::NotShareable)
    );
    assert_eq!(
        complete(&mut group, &upload, 1..=2),
        Err(Refusal::UnwrittenSlices)
    );
    complete(&mut group, &upload, 1..=1).unwrap();

    group.audit();
    assert!(!group.newest("b").content.is_sliced());
    assert_eq!(holders(&group), ["a", "b"]);
}

#[test]
fn listing_shows_the_slices_and_not_the_held_source() {
    let mut group = Group::with_bucket();
    complete_object(&mut group, "a", 2);
    let upload = sliced_upload(&mut group);
    let query = DataQuery::Parts {
        upload,
        after: 0,
        limit: 2,
    };
    let Ok(DataView::Parts {
        parts, truncated, ..
    }) = group.query(query)
    else {
        panic!("the upload is open");
    };
    let starts: Vec<_> = parts.iter().map(|part| part.slice_start).collect();
    assert_eq!((starts, truncated), (vec![Some(0), Some(6 * MIB)], false));
}

#[test]
fn slice_needs_a_held_source_a_range_within_it_and_quota() {
    let mut group = Group::with_bucket();
    put_whole(&mut group, "a");
    put_whole(&mut group, "other");
    let empty = create(&mut group, "c");
    assert_eq!(
        change(&mut group, slicing(&empty, 1, 0, 1)),
        Err(Refusal::NotShareable)
    );
    let upload = sliced_upload(&mut group);
    let other = holding(&group.newest("other"), &upload);
    assert_eq!(change(&mut group, other), Err(Refusal::NotShareable));
    for (number, start, len) in [(3, 1, LEN), (3, u64::MAX, 2), (20_000, 0, 1)] {
        assert_eq!(
            change(&mut group, slicing(&upload, number, start, len)),
            Err(malformed())
        );
    }
    group.set(SettingChange::Quota(Quota {
        bytes: Some(3 * LEN),
        ..Quota::default()
    }));
    assert_eq!(
        change(&mut group, slicing(&upload, 3, 0, 1)),
        Err(Refusal::QuotaExceeded)
    );
}

#[test]
fn upload_counts_at_least_as_much_as_its_held_source() {
    let mut group = Group::with_bucket();
    put_whole(&mut group, "a");
    let source = group.newest("a");
    group.set(SettingChange::Quota(Quota {
        bytes: Some(2 * LEN),
        ..Quota::default()
    }));
    let [upload, second] = ["b", "c"].map(|key| create(&mut group, key));
    put_part(&mut group, &upload, 2, 7).unwrap();
    change(&mut group, holding(&source, &upload)).unwrap();
    assert_eq!(
        change(&mut group, holding(&source, &second)),
        Err(Refusal::QuotaExceeded)
    );
    group.delete(&["a"]).unwrap();

    for (len, counted) in [(1, LEN), (LEN, LEN + 7), (1, LEN)] {
        change(&mut group, slicing(&upload, 1, 0, len)).unwrap();
        assert_eq!(group.counters().part_bytes, counted);
    }
    group.mutate(DataMutation::AbortUpload { upload }).unwrap();
    assert_eq!(group.counters().part_bytes, 0);
}

#[test]
fn held_source_counts_as_one_sharer_also_at_the_limit() {
    let mut group = Group::with_bucket();
    put_whole(&mut group, "a");
    let source = group.newest("a");
    let upload = sliced_upload(&mut group);
    for number in 2..MAX_SHARERS {
        copy(&mut group, &source, &number.to_string()).unwrap();
    }
    let late = create(&mut group, "c");
    assert_eq!(
        change(&mut group, holding(&source, &late)),
        Err(Refusal::NotShareable)
    );

    complete(&mut group, &upload, 1..=2).unwrap();

    group.audit();
    assert_eq!(entries(&group)[0].holders().count(), MAX_SHARERS);
}

#[test]
fn random_slicing_leaves_no_dangling_reference_and_no_leak() {
    const KEYS: [&str; 2] = ["a", "b"];
    const SLICES: [(u16, u64, u64); 2] = [(1, 0, 6 * MIB), (2, 6 * MIB, 4 * MIB)];
    let mut sliced_versions = 0;
    for seed in 0..20 {
        let mut group = Group::with_bucket();
        let mut dice = Dice(seed);
        put_whole(&mut group, "a");
        complete_object(&mut group, "b", 2);
        let mut uploads = KEYS.map(|key| create(&mut group, key));
        for _ in 0..60 {
            let source = group.newest(KEYS[dice.below(2)]);
            let at = dice.below(2);
            let upload = uploads[at].clone();
            let (number, start, len) = SLICES[dice.below(2)];
            let result = match dice.below(10) {
                0 => write(&mut group, &upload, number, start, len),
                1 | 2 => {
                    let completed = complete(&mut group, &upload, 1..=2);
                    uploads[at] = create(&mut group, KEYS[at]);
                    completed.or_else(|_| group.mutate(DataMutation::AbortUpload { upload }))
                }
                3 => {
                    let mut all = entries(&group);
                    let old = all.remove(dice.below(all.len())).extent;
                    let sharers = [Sharers::All, Sharers::Version(source.version)][dice.below(2)];
                    replace(&mut group, &old, sharers)
                }
                _ => change(&mut group, holding(&source, &upload))
                    .and(change(&mut group, slicing(&upload, number, start, len))),
            };
            let is_expected = matches!(
                result,
                Ok(_) | Err(Refusal::NoSuchVersion | Refusal::NotShareable)
            );
            assert!(is_expected, "seed {seed}: {result:?}");
            sliced_versions += usize::from(source.content.is_sliced());
        }
        group.delete(&KEYS).unwrap();
        for upload in uploads {
            group.mutate(DataMutation::AbortUpload { upload }).unwrap();
        }
        group.audit();
        assert_eq!(entries(&group), [], "seed {seed}");
    }
    assert!(sliced_versions > 0);
}

#[test]
fn slices_stay_out_of_the_log_before_version_10() {
    let mut group = Group::with_bucket();
    put_whole(&mut group, "a");
    let upload = create(&mut group, "b");
    for mutation in [
        DataMutation::Sharing(holding(&group.newest("a"), &upload)),
        DataMutation::Sharing(slicing(&upload, 1, 0, 1)),
        writing(&mut group, &upload, 1, 0, 1),
        restoring(&upload, &[1], &[(1, LEN)]),
    ] {
        let mutation = Mutation::Data(mutation);
        assert_eq!(adapted(&mutation, 9), Err(Refusal::UpgradeIncomplete));
        assert_eq!(adapted(&mutation, 10), Ok(mutation));
    }
}
