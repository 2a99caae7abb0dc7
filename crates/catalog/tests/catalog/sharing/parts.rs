//! Copies of parts by reference, and the data key that their upload adopts.

use bytes::Bytes;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm};
use cairn_types::encryption::KeyFingerprint;
use cairn_types::namespace::data::{
    KeyAction, MAX_SHARERS, SharedKey, SharedPart, Sharers, SharingMutation, UploadKey,
};
use cairn_types::namespace::{DataMutation, DataQuery, DataView, Mutation, Refusal};
use cairn_types::object::{Content, NewPart, ObjectVersion};
use cairn_types::settings::{Quota, SettingChange};
use cairn_types::storage_class::StorageClass;

use super::{change, entries, holders, replace};
use crate::apply_versions::adapted;
use crate::encryption::encrypted_headers;
use crate::group::{Dice, Group, MutationResult};
use crate::upload::{complete, complete_object, create, create_with, etag, put_part};

const PART_LEN: u64 = 5 << 20;

pub(super) fn sharing(source: &ObjectVersion, upload: &UploadKey, number: u16) -> SharedPart {
    SharedPart {
        upload: upload.clone(),
        number,
        from: source.key.clone(),
        source: source.version,
        checksum: Some(Checksum::new(ChecksumAlgorithm::DEFAULT, &[1; 8]).unwrap()),
        key: None,
    }
}

pub(super) fn share(group: &mut Group, part: SharedPart) -> MutationResult {
    change(group, SharingMutation::CopyPart(Box::new(part)))
}

/// Returns a group with the object `a` of two parts, its version, and an open upload to `b`.
fn with_upload() -> (Group, ObjectVersion, UploadKey) {
    let mut group = Group::with_rules();
    complete_object(&mut group, "a", 2);
    let source = group.newest("a");
    let upload = create(&mut group, "b");
    (group, source, upload)
}

/// Returns the commit of an inline part that is encrypted with the key of this fingerprint.
fn encrypted_part(upload: &UploadKey, number: u16, key: Option<u64>) -> DataMutation {
    DataMutation::PutPart {
        upload: upload.clone(),
        number,
        part: NewPart {
            len: 7,
            etag: etag(),
            checksum: None,
            content: Content::Inline(vec![0; 39].into()),
            default_checksum: None,
            key_fingerprint: key.map(KeyFingerprint::new),
            replaces_slice: None,
        },
    }
}

#[test]
fn shared_parts_outlive_their_source_and_give_its_etag() {
    let (mut group, source, upload) = with_upload();
    for number in [2, 1, 2] {
        share(&mut group, sharing(&source, &upload, number)).unwrap();
    }
    assert_eq!(holders(&group), ["ab", "ab"]);
    assert_eq!(group.counters().part_bytes, 2 * PART_LEN);

    group.delete(&["a"]).unwrap();
    let late = share(&mut group, sharing(&source, &upload, 1));
    assert_eq!(late, Err(Refusal::NotShareable));
    complete(&mut group, &upload, 1..=2).unwrap();

    group.audit();
    assert_eq!(group.newest("b").etag, source.etag);
    assert_eq!(group.status().freed_blobs, 0);
    group.delete(&["b"]).unwrap();
    assert_eq!(group.status().freed_blobs, 2);
}

#[test]
fn part_is_not_shared_without_its_row_its_checksum_or_the_same_class_and_form() {
    let (mut group, source, upload) = with_upload();
    let encrypted = create_with(&mut group, "c", encrypted_headers(b"key"));
    let without_checksum = SharedPart {
        checksum: None,
        ..sharing(&source, &upload, 1)
    };
    for part in [
        sharing(&source, &upload, 3),
        sharing(&source, &encrypted, 1),
        without_checksum,
    ] {
        assert_eq!(share(&mut group, part), Err(Refusal::NotShareable));
    }
    let version = source.version;
    let class = StorageClass::StandardIa;
    assert!(group.act("a", KeyAction::SetClass { version, class }));
    let result = share(&mut group, sharing(&source, &upload, 1));
    assert_eq!(result, Err(Refusal::NotShareable));
}

#[test]
fn shared_part_counts_toward_the_quota() {
    let (mut group, source, upload) = with_upload();
    group.set(SettingChange::Quota(Quota {
        bytes: Some(3 * PART_LEN),
        ..Quota::default()
    }));
    share(&mut group, sharing(&source, &upload, 1)).unwrap();
    let result = share(&mut group, sharing(&source, &upload, 2));
    assert_eq!(result, Err(Refusal::QuotaExceeded));
}

#[test]
fn source_with_a_new_blob_has_room_for_further_sharers() {
    let (mut group, source, last) = with_upload();
    for _ in 1..MAX_SHARERS {
        let upload = create(&mut group, "c");
        share(&mut group, sharing(&source, &upload, 1)).unwrap();
    }
    let result = share(&mut group, sharing(&source, &last, 1));
    assert_eq!(result, Err(Refusal::NotShareable));

    let full = entries(&group).remove(0).extent;
    replace(&mut group, &full, Sharers::Version(source.version)).unwrap();
    share(&mut group, sharing(&source, &last, 1)).unwrap();

    let earlier = "c".repeat(MAX_SHARERS - 1);
    assert_eq!(holders(&group), [earlier.as_str(), "a", "ab"]);
}

#[test]
fn only_an_upload_without_parts_adopts_a_key_and_then_refuses_all_others() {
    let mut group = Group::with_bucket();
    let [original, empty, begun] =
        ["a", "b", "c"].map(|key| create_with(&mut group, key, encrypted_headers(b"own")));
    for upload in [&original, &begun] {
        group.mutate(encrypted_part(upload, 1, None)).unwrap();
    }
    complete(&mut group, &original, 1..=1).unwrap();
    let source = group.newest("a");
    let with_key = |upload, key| SharedPart {
        key: Some(SharedKey {
            fingerprint: KeyFingerprint::new(key),
            sealed: Bytes::from_static(b"adopted"),
        }),
        ..sharing(&source, upload, 1)
    };

    for (upload, key, is_accepted) in [
        (&begun, 1, false),
        (&empty, 1, true),
        (&empty, 1, true),
        (&empty, 2, false),
    ] {
        let refusal = share(&mut group, with_key(upload, key)).err();
        assert_eq!(refusal, (!is_accepted).then_some(Refusal::NotShareable));
    }

    for key in [None, Some(2)] {
        let result = group.mutate(encrypted_part(&empty, 2, key));
        assert_eq!(result, Err(Refusal::DataKeyChanged));
    }
    group.mutate(encrypted_part(&empty, 2, Some(1))).unwrap();
    let upload = empty.clone();
    let Ok(DataView::Upload(info)) = group.query(DataQuery::Upload { upload }) else {
        panic!("the upload is open");
    };
    assert_eq!(info.headers, encrypted_headers(b"adopted"));
}

#[test]
fn random_sharing_of_parts_leaves_no_dangling_reference_and_no_leak() {
    const KEYS: [&str; 2] = ["a", "b"];
    for seed in 0..10 {
        let mut group = Group::with_bucket();
        let mut dice = Dice(seed);
        let mut uploads = KEYS.map(|key| {
            complete_object(&mut group, key, 2);
            create(&mut group, key)
        });
        for _ in 0..40 {
            let source = group.newest(KEYS[dice.below(2)]);
            let at = dice.below(2);
            let upload = uploads[at].clone();
            let number = [1, 2][dice.below(2)];
            match dice.below(8) {
                0 => {
                    put_part(&mut group, &upload, number, PART_LEN).unwrap();
                }
                1 | 2 => {
                    if complete(&mut group, &upload, 1..=2).is_err() {
                        group.mutate(DataMutation::AbortUpload { upload }).unwrap();
                    }
                    uploads[at] = create(&mut group, KEYS[at]);
                }
                3 => {
                    let mut all = entries(&group);
                    let old = all.remove(dice.below(all.len())).extent;
                    let sharers = [Sharers::All, Sharers::Version(source.version)][dice.below(2)];
                    let result = replace(&mut group, &old, sharers);
                    let is_expected = matches!(result, Ok(_) | Err(Refusal::NoSuchVersion));
                    assert!(is_expected, "seed {seed}");
                }
                _ => {
                    share(&mut group, sharing(&source, &upload, number)).unwrap();
                }
            }
        }
        group.delete(&KEYS).unwrap();
        for upload in uploads {
            group.mutate(DataMutation::AbortUpload { upload }).unwrap();
        }
        group.audit();
        assert_eq!(entries(&group), [], "seed {seed}");
    }
}

#[test]
fn shared_parts_and_fingerprints_stay_out_of_the_log_before_version_10() {
    let (_, source, upload) = with_upload();
    let part = SharingMutation::CopyPart(Box::new(sharing(&source, &upload, 1)));
    let mutation = Mutation::Data(DataMutation::Sharing(part));
    assert_eq!(adapted(&mutation, 9), Err(Refusal::UpgradeIncomplete));
    assert_eq!(adapted(&mutation, 10), Ok(mutation));

    let put = |key| Mutation::Data(encrypted_part(&upload, 1, key));
    assert_eq!(adapted(&put(Some(1)), 9), Ok(put(None)));
    assert_eq!(adapted(&put(Some(1)), 10), Ok(put(Some(1))));
}
