//! Strategies for versions, uploads and parts, with their headers, checksums and contents.

use bytes::Bytes;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::cluster::Profile;
use cairn_types::encryption::KeyFingerprint;
use cairn_types::etag::ETag;
use cairn_types::id::{Order, VersionId};
use cairn_types::object::{
    Content, Extent, NewObject, NewPart, NewUpload, ObjectHeaders, ObjectVersion, PartSpan,
};
use cairn_types::storage_class::StorageClass;
use cairn_types::version::{NamedVersion, Versioning};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{Just, Strategy, any, prop_oneof};
use proptest::sample::{select, subsequence};

use super::{
    archive, blob_id, canonical_id, encryption, object_key, object_settings, profile, text,
    timestamp, upload_id, write_condition,
};

/// Maximum length of a blob, in bytes.
const MAX_BLOB_LEN: u64 = 1 << 30;

const MAX_PART_NUMBER: u16 = 10_000;

/// Generates version ids whose order number and random bits are both arbitrary.
pub fn version_id() -> impl Strategy<Value = VersionId> {
    (any::<u64>(), any::<u64>())
        .prop_map(|(order, random)| VersionId::new(Order::new(order), random))
}

/// Generates references to the null version or to a version id.
pub fn named_version() -> impl Strategy<Value = NamedVersion> {
    prop_oneof![
        Just(NamedVersion::Null),
        version_id().prop_map(NamedVersion::Id),
    ]
}

/// Generates enabled and suspended versioning.
pub fn versioning() -> impl Strategy<Value = Versioning> {
    select([Versioning::Enabled, Versioning::Suspended].as_slice())
}

/// Generates ETags of single and multipart objects.
pub fn etag() -> impl Strategy<Value = ETag> {
    (any::<[u8; 16]>(), any::<u16>()).prop_map(|(md5, part_count)| match part_count % 2 {
        0 => ETag::from_md5(md5),
        _ => ETag::from_parts(md5, part_count),
    })
}

/// Generates checksums of all algorithms.
pub fn checksum() -> impl Strategy<Value = Checksum> {
    (algorithm(), any::<[u8; 64]>()).prop_map(|(algorithm, value)| {
        let value = value
            .get(..algorithm.value_len())
            .expect("no checksum is longer than 64 bytes");
        Checksum::new(algorithm, value).expect("the length matches the algorithm")
    })
}

/// Generates full-object and composite checksums.
pub fn object_checksum() -> impl Strategy<Value = ObjectChecksum> {
    (checksum(), checksum_kind()).prop_map(|(checksum, kind)| ObjectChecksum { checksum, kind })
}

/// Generates checksum algorithms with the kind of the checksum.
pub fn checksum_spec() -> impl Strategy<Value = (ChecksumAlgorithm, ChecksumKind)> {
    (algorithm(), checksum_kind())
}

/// Generates storage classes, mostly `Standard`.
pub fn storage_class() -> impl Strategy<Value = StorageClass> {
    prop_oneof![3 => Just(StorageClass::Standard), 1 => select(StorageClass::ALL.as_slice())]
}

/// Generates object headers, most of them not set.
pub fn object_headers() -> impl Strategy<Value = ObjectHeaders> {
    let header = || option::weighted(0.2, text());
    let user = vec(("[a-z-]{1,8}", text()), 0..3);
    (
        header(),
        header(),
        header(),
        header(),
        header(),
        [header(), header()],
        user,
        storage_class(),
        option::weighted(0.2, encryption().prop_map(Box::new)),
    )
        .prop_map(
            |(
                content_type,
                content_encoding,
                content_language,
                content_disposition,
                cache_control,
                [expires, website_redirect],
                user,
                storage_class,
                encryption,
            )| ObjectHeaders {
                content_type,
                content_encoding,
                content_language,
                content_disposition,
                cache_control,
                expires,
                website_redirect,
                user,
                storage_class,
                encryption,
            },
        )
}

/// Generates extents with one root hash per shard, and no more missing shards than a write permits.
pub fn extent() -> impl Strategy<Value = Extent> {
    let shards = (profile(), any::<bool>()).prop_flat_map(|(pool, is_small)| {
        let profile = if is_small { pool.narrow() } else { pool };
        let count = if profile == pool { 0 } else { profile.width() };
        (
            Just(profile),
            subsequence(all_shards(pool), count).prop_shuffle(),
        )
    });
    let shape = shards.prop_flat_map(|(profile, narrow_shards)| {
        let roots = vec(any::<[u8; 16]>(), profile.width());
        let missing = missing_shards(profile, &narrow_shards);
        (Just(profile), Just(narrow_shards), roots, missing)
    });
    let len = || 1..=MAX_BLOB_LEN;
    let methods = any::<[u8; 3]>();
    (blob_id(), len(), len(), any::<u32>(), methods, shape).prop_map(
        |(blob, plain_len, stored_len, cell_len, methods, shape)| {
            let (profile, narrow_shards, roots, missing_shards) = shape;
            let [erasure_code, codec, cipher] = methods;
            Extent {
                blob,
                plain_len,
                stored_len,
                profile,
                cell_len,
                erasure_code,
                codec,
                cipher,
                narrow_shards,
                roots,
                missing_shards,
            }
        },
    )
}

pub(super) fn part_span() -> impl Strategy<Value = PartSpan> {
    (1..=MAX_PART_NUMBER, any::<u64>()).prop_map(|(number, len)| PartSpan { number, len })
}

/// Generates inline bytes, extents, lists of parts and archived content.
pub fn content() -> impl Strategy<Value = Content> {
    let parts = (upload_id(), vec(part_span(), 1..5), vec(part_span(), 0..2)).prop_map(
        |(upload, parts, slices)| Content::Parts {
            upload,
            parts,
            slices,
        },
    );
    prop_oneof![2 => new_content(), 1 => parts, 1 => Just(Content::Archived)]
}

/// Generates versions whose length is independent of their content.
pub fn object_version() -> impl Strategy<Value = ObjectVersion> {
    (
        object_key(),
        version_id(),
        any::<bool>(),
        timestamp(),
        any::<u64>(),
        etag(),
        option::of(object_checksum()),
        (object_headers(), object_settings()),
        (content(), vec(super::data::part_content(), 0..2)),
        option::weighted(0.2, archive().prop_map(Box::new)),
    )
        .prop_map(
            |(
                key,
                version,
                is_null,
                last_modified,
                len,
                etag,
                checksum,
                (headers, settings),
                (content, first_parts),
                archive,
            )| {
                ObjectVersion {
                    key,
                    version,
                    is_null,
                    last_modified,
                    len,
                    etag,
                    checksum,
                    headers,
                    settings,
                    content,
                    archive,
                    first_parts,
                }
            },
        )
}

/// Generates new objects whose length matches their content.
pub fn new_object() -> impl Strategy<Value = NewObject> {
    (
        etag(),
        option::of(object_checksum()),
        object_headers(),
        object_settings(),
        new_content(),
    )
        .prop_map(|(etag, checksum, headers, settings, content)| NewObject {
            len: plain_len(&content),
            etag,
            checksum,
            headers,
            settings,
            content,
            announced_id: None,
        })
}

/// Generates the parameters of new uploads.
pub fn new_upload() -> impl Strategy<Value = NewUpload> {
    (
        object_headers(),
        option::of(checksum_spec()),
        object_settings(),
        option::of(canonical_id()),
        write_condition(),
    )
        .prop_map(
            |(headers, checksum, settings, initiator, condition)| NewUpload {
                headers,
                checksum,
                settings,
                initiator,
                condition,
            },
        )
}

/// Generates new parts whose length matches their content.
pub fn new_part() -> impl Strategy<Value = NewPart> {
    let etag = any::<[u8; 16]>().prop_map(ETag::from_md5);
    (
        etag,
        option::of(object_checksum()),
        new_content(),
        option::of(checksum()),
        option::of(any::<u64>().prop_map(KeyFingerprint::new)),
    )
        .prop_map(|(etag, checksum, content, default_checksum, key)| NewPart {
            len: plain_len(&content),
            etag,
            checksum,
            content,
            default_checksum,
            key_fingerprint: key,
            replaces_slice: None,
        })
}

/// Generates contents of new objects and new parts: inline bytes or extents.
pub(super) fn new_content() -> impl Strategy<Value = Content> {
    prop_oneof![
        vec(any::<u8>(), 0..64).prop_map(|bytes| Content::Inline(Bytes::from(bytes))),
        vec(extent(), 0..3).prop_map(Content::Extents),
    ]
}

/// Generates part numbers, half of them from 1 to 4.
pub(super) fn part_number() -> impl Strategy<Value = u16> {
    prop_oneof![1..=4_u16, 1..=MAX_PART_NUMBER]
}

fn plain_len(content: &Content) -> u64 {
    match content {
        Content::Inline(bytes) => u64::try_from(bytes.len()).expect("a length fits in 64 bits"),
        Content::Extents(extents) => extents.iter().map(|extent| extent.plain_len).sum(),
        Content::Parts { parts, .. } => parts.iter().map(|part| part.len).sum(),
        Content::Archived => 0,
    }
}

fn all_shards(profile: Profile) -> Vec<u8> {
    (0..=u8::MAX).take(profile.width()).collect()
}

fn missing_shards(
    profile: Profile,
    narrow_shards: &[u8],
) -> impl Strategy<Value = Vec<u8>> + use<> {
    let mut shards = match narrow_shards {
        [] => all_shards(profile),
        shards => shards.to_vec(),
    };
    shards.sort_unstable();
    subsequence(shards, 0..=profile.width() - profile.write_quorum())
}

fn algorithm() -> impl Strategy<Value = ChecksumAlgorithm> {
    select(ChecksumAlgorithm::ALL.as_slice())
}

fn checksum_kind() -> impl Strategy<Value = ChecksumKind> {
    select([ChecksumKind::FullObject, ChecksumKind::Composite].as_slice())
}
