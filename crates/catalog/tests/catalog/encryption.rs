//! Encrypted bodies, and the listing and resealing of data keys.

use bytes::Bytes;
use cairn_types::encryption::{
    AES_256_GCM, Encryption, EncryptionMode, KmsParameters, PACKAGE_PLAIN_LEN, encrypted_len,
};
use cairn_types::namespace::data::{HolderId, ListedDataKey, ResealedDataKey, UploadKey};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Refusal};
use cairn_types::object::{Content, Extent, NewObject, NewPart, ObjectHeaders};

use crate::archive::begin_restoring;
use crate::group::{BUCKET, Group, MutationResult, extent, inline, malformed, object};
use crate::repair::replace;
use crate::upload::{complete, create, create_with, etag};

const PACKAGE: u64 = PACKAGE_PLAIN_LEN as u64;

pub(crate) fn encrypted_headers(sealed_key: &[u8]) -> ObjectHeaders {
    let encryption = Encryption {
        mode: EncryptionMode::S3,
        sealed_key: Bytes::copy_from_slice(sealed_key),
    };
    ObjectHeaders {
        encryption: Some(Box::new(encryption)),
        ..ObjectHeaders::default()
    }
}

fn encrypted_object(len: u64, content: Content) -> NewObject {
    NewObject {
        headers: encrypted_headers(b"old"),
        ..object(len, content)
    }
}

fn encrypted_extents(group: &mut Group, lens: &[u64]) -> Vec<Extent> {
    let encrypted = |&len| Extent {
        stored_len: encrypted_len(len),
        cipher: AES_256_GCM,
        ..extent(group.blob(), len)
    };
    lens.iter().map(encrypted).collect()
}

fn zeros(len: usize) -> Content {
    Content::Inline(vec![0; len].into())
}

fn put_part(group: &mut Group, upload: &UploadKey, len: u64, content: Content) -> MutationResult {
    let part = NewPart {
        len,
        etag: etag(),
        checksum: None,
        content,
        default_checksum: None,
        key_fingerprint: None,
        replaces_slice: None,
    };
    group.mutate(DataMutation::PutPart {
        upload: upload.clone(),
        number: 1,
        part,
    })
}

fn data_keys(group: &Group, from: Bytes) -> (Vec<ListedDataKey>, Option<Bytes>) {
    let bucket = BUCKET;
    match group.query(DataQuery::DataKeys { bucket, from }) {
        Ok(DataView::DataKeys { entries, next }) => (entries, next),
        other => panic!("{other:?}"),
    }
}

fn reseal(group: &mut Group, listed: &[ListedDataKey], new: &'static [u8]) -> MutationResult {
    let keys = listed.iter().map(|listed| ResealedDataKey {
        holder: listed.holder.clone(),
        old: listed.encryption.sealed_key.clone(),
        new: Bytes::from_static(new),
    });
    group.mutate(DataMutation::ResealDataKeys(keys.collect()))
}

#[test]
fn body_must_match_the_encryption_of_its_version_or_upload() {
    let mut blobs = Group::new();
    let mut encrypted = |lens: &[u64]| encrypted_extents(&mut blobs, lens);
    let mut unknown_cipher = encrypted(&[7]);
    let mut without_tag = encrypted(&[7]);
    unknown_cipher[0].cipher = 2;
    without_tag[0].stored_len = 7;
    // Plain length, content, and whether the content is valid without and with encryption.
    let bodies = [
        (0, zeros(0), [true, true]),
        (7, zeros(7), [true, false]),
        (7, zeros(39), [false, true]),
        (65_536, zeros(65_600), [false, true]),
        (65_537, zeros(65_601), [false, false]),
        (
            PACKAGE + 1,
            Content::Extents(encrypted(&[PACKAGE, 1])),
            [false, true],
        ),
        (
            PACKAGE + 1,
            Content::Extents(encrypted(&[1, PACKAGE])),
            [false, false],
        ),
        (7, Content::Extents(unknown_cipher), [false, false]),
        (7, Content::Extents(without_tag), [false, false]),
        (7, blobs.new_body(7), [true, false]),
        (7, Content::Archived, [false, false]),
    ];
    for (index, (len, content, validity)) in bodies.into_iter().enumerate() {
        let forms = [ObjectHeaders::default(), encrypted_headers(b"key")];
        for (headers, is_valid) in forms.into_iter().zip(validity) {
            let refusal = (!is_valid).then(malformed);
            let mut group = Group::with_bucket();
            let upload = create_with(&mut group, "a", headers.clone());
            let result = put_part(&mut group, &upload, len, content.clone());
            assert_eq!(result.err(), refusal, "part {index}");
            group.audit();

            let mut group = Group::with_bucket();
            let object = NewObject {
                headers,
                ..object(len, content.clone())
            };
            assert_eq!(group.put("a", object).err(), refusal, "object {index}");
            assert_eq!(group.counters().bytes, if is_valid { len } else { 0 });
            group.audit();
        }
    }
}

#[test]
fn encrypted_part_is_accepted_under_any_version_until_its_upload_ends() {
    let mut group = Group::with_bucket();
    let upload = create_with(&mut group, "a", encrypted_headers(b"key"));
    group.apply_version = 5;
    put_part(&mut group, &upload, 7, zeros(39)).unwrap();
    complete(&mut group, &upload, 1..=1).unwrap();
    assert_eq!(group.newest("a").headers, encrypted_headers(b"key"));
    group.apply_version = 6;
    let late = put_part(&mut group, &upload, 7, zeros(39));
    assert_eq!(late, Err(Refusal::NoSuchUpload));
}

#[test]
fn replacements_and_restored_bodies_stay_encrypted() {
    let len = 2 * PACKAGE;
    for part in [0, 1] {
        let mut group = Group::with_rules();
        let extents = encrypted_extents(&mut group, &[len]);
        let old = extents[0].blob;
        let content = Content::Extents(extents);
        if part == 0 {
            group.put("a", encrypted_object(len, content)).unwrap();
        } else {
            let upload = create_with(&mut group, "a", encrypted_headers(b"key"));
            put_part(&mut group, &upload, len, content).unwrap();
            complete(&mut group, &upload, 1..=1).unwrap();
        }
        let candidates = |group: &mut Group| {
            [
                (vec![extent(group.blob(), len)], Err(malformed())),
                (encrypted_extents(group, &[1, len - 1]), Err(malformed())),
                (encrypted_extents(group, &[PACKAGE; 2]), Ok(DataReply::Done)),
            ]
        };
        for (new, expected) in candidates(&mut group) {
            assert_eq!(replace(&mut group, old, &new), expected);
        }
        let version = begin_restoring(&mut group);
        for (new, expected) in candidates(&mut group) {
            let body = Content::Extents(new);
            assert_eq!(group.restore_body("a", version, 1, part, &body), expected);
        }
    }
}

#[test]
fn sealed_key_and_its_parameters_have_limits() {
    let mut group = Group::with_bucket();
    for (sealed_len, id_len, context_len, is_valid) in [
        (2_048, 2_048, 8_192, true),
        (0, 1, 1, false),
        (2_049, 1, 1, false),
        (1, 2_049, 1, false),
        (1, 1, 8_193, false),
    ] {
        let mut object = inline(b"");
        object.headers = encrypted_headers(&vec![1; sealed_len]);
        object.headers.encryption.as_mut().unwrap().mode = EncryptionMode::Kms(KmsParameters {
            key_id: "k".repeat(id_len),
            context: "c".repeat(context_len),
            is_bucket_key_enabled: false,
        });
        assert_eq!(group.put("a", object).err(), (!is_valid).then(malformed));
    }
}

#[test]
fn resealing_changes_only_a_key_that_is_still_stored() {
    let mut group = Group::with_rules();
    for key in ["kept", "replaced", "deleted"] {
        group.put(key, encrypted_object(0, zeros(0))).unwrap();
    }
    let (listed, _) = data_keys(&group, Bytes::new());
    group
        .put("replaced", encrypted_object(0, zeros(0)))
        .unwrap();
    group.delete(&["deleted"]).unwrap();
    let mut expected = group.newest("kept");
    let history = group.history("kept");
    assert_eq!(reseal(&mut group, &listed, b""), Err(malformed()));
    reseal(&mut group, &listed, b"new").unwrap();
    reseal(&mut group, &listed, b"late").unwrap();
    expected.headers = encrypted_headers(b"new");
    assert_eq!(
        (group.newest("kept"), group.history("kept")),
        (expected, history)
    );
    assert_eq!(group.newest("replaced").headers, encrypted_headers(b"old"));
    group.audit();
}

#[test]
fn upload_that_is_completed_during_a_rotation_is_not_missed() {
    let mut group = Group::with_bucket();
    create(&mut group, "plain");
    let [early, late] = ["early", "late"].map(|key| {
        let upload = create_with(&mut group, key, encrypted_headers(b"old"));
        put_part(&mut group, &upload, 0, zeros(0)).unwrap();
        upload
    });
    let (uploads, next) = data_keys(&group, Bytes::new());
    let ids: Vec<_> = uploads.iter().map(|one| one.holder.id).collect();
    assert_eq!(ids, [early.upload, late.upload].map(HolderId::Upload));
    complete(&mut group, &early, 1..=1).unwrap();
    reseal(&mut group, &uploads, b"new").unwrap();
    let (versions, next) = data_keys(&group, next.unwrap());
    assert_eq!(next, None);
    reseal(&mut group, &versions, b"new").unwrap();
    complete(&mut group, &late, 1..=1).unwrap();
    for key in ["early", "late"] {
        assert_eq!(group.newest(key).headers, encrypted_headers(b"new"));
    }
}

#[test]
fn page_of_data_keys_is_limited_by_visited_rows_and_their_length() {
    let mut group = Group::with_bucket();
    for number in 0..1_000 {
        group.put(&format!("a{number}"), inline(b"")).unwrap();
    }
    for number in 0..40 {
        let long = encrypted_object(65_536, zeros(65_600));
        group.put(&format!("b{number}"), long).unwrap();
    }
    let mut lens = Vec::new();
    let mut position = Some(Bytes::new());
    while let Some(from) = position {
        let (entries, next) = data_keys(&group, from);
        lens.push(entries.len());
        position = next;
    }
    assert_eq!(lens, [0, 32, 8]);
    let bucket = BUCKET;
    let from = Bytes::from_static(b"other");
    assert_eq!(
        group.query(DataQuery::DataKeys { bucket, from }),
        Err(malformed())
    );
}
