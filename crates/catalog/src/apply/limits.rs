//! Limits on mutations, which protect the log and the tables. Gateways check stricter limits before they send a
//! mutation, but other clients might not.

use cairn_types::cluster::is_node_name;
use cairn_types::encryption::{
    AES_256_GCM, Encryption, EncryptionMode, KmsParameters, PACKAGE_PLAIN_LEN, encrypted_len,
};
use cairn_types::etag::ETag;
use cairn_types::namespace::feed::{ChangeKind, ChangeOrigin};
use cairn_types::namespace::{ENCRYPTION_VERSION, Refusal};
use cairn_types::object::{Content, Extent, NewObject, NewPart, NewUpload, ObjectHeaders};
use cairn_types::tag::Tags;

/// Maximum length of an object or part that is stored inline in its row, in bytes before encryption.
const MAX_INLINE_LEN: u64 = 64 * 1024;

/// Maximum number of blobs in one version or part. The limit keeps a row below 512 KiB. With blobs of 1 GiB,
/// even the largest part needs only 5.
const MAX_EXTENTS: usize = 1_024;

const MAX_BLOB_LEN: u64 = 1 << 30;

/// Maximum length of a non-multipart object, in bytes.
const MAX_OBJECT_LEN: u64 = 5 << 40;

const MAX_PART_LEN: u64 = 5 << 30;

/// Minimum length of every part except the last, in bytes.
pub(super) const MIN_PART_LEN: u64 = 5 << 20;

/// Maximum number of parts of an upload, which is also the highest part number.
pub(super) const MAX_PARTS: u16 = 10_000;

/// Maximum total length of an object's headers, including the names of user headers, in bytes.
const MAX_HEADERS_LEN: usize = 16 * 1024;

const MAX_USER_HEADERS: usize = 1_000;

/// Maximum total length of the texts of an origin, in bytes. Each entry of a request repeats them.
const MAX_ORIGIN_LEN: usize = 4 * 1024;

/// Maximum number of keys, blobs or other items in one mutation.
pub(super) const MAX_ITEMS: usize = 1_000;

/// Form that the stored bytes of an object or part must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BodyForm {
    Plain,
    Encrypted,
    /// Like `Plain`, but blobs may name any cipher, as apply versions 1 to 5 permit.
    AnyCipher,
}

impl BodyForm {
    pub(super) fn new(is_encrypted: bool, apply_version: u32) -> Self {
        if is_encrypted {
            Self::Encrypted
        } else if apply_version >= ENCRYPTION_VERSION {
            Self::Plain
        } else {
            Self::AnyCipher
        }
    }

    /// Returns the form for the bodies of the version or upload with these headers.
    pub(super) fn of(headers: &ObjectHeaders, apply_version: u32) -> Self {
        Self::new(headers.encryption.is_some(), apply_version)
    }
}

pub(super) fn malformed(reason: &str) -> Refusal {
    Refusal::Malformed {
        reason: reason.to_owned(),
    }
}

pub(super) fn require(is_valid: bool, reason: &str) -> Result<(), Refusal> {
    if is_valid {
        Ok(())
    } else {
        Err(malformed(reason))
    }
}

/// Returns the maximum length of a multipart object in bytes: 5 TiB under apply version 1, and 48.8 TiB under
/// later versions.
pub(super) fn max_multipart_len(apply_version: u32) -> u64 {
    match apply_version {
        1 => MAX_OBJECT_LEN,
        _ => u64::from(MAX_PARTS) * MAX_PART_LEN,
    }
}

pub(super) fn check_object(object: &NewObject, apply_version: u32) -> Result<(), Refusal> {
    if object.len > MAX_OBJECT_LEN {
        return Err(Refusal::ObjectTooLarge);
    }
    check_headers(&object.headers)?;
    check_tags(&object.settings.tags)?;
    let form = BodyForm::of(&object.headers, apply_version);
    check_content(object.len, &object.content, form)
}

pub(super) fn check_part(part: &NewPart, form: BodyForm) -> Result<(), Refusal> {
    check_part_attributes(part.len, &part.etag)?;
    check_content(part.len, &part.content, form)
}

pub(super) fn check_part_attributes(len: u64, etag: &ETag) -> Result<(), Refusal> {
    if len > MAX_PART_LEN {
        return Err(Refusal::ObjectTooLarge);
    }
    require(etag.part_count() == 0, "ETag of a part must be an MD5")
}

pub(super) fn check_part_number(number: u16) -> Result<(), Refusal> {
    let is_valid = (1..=MAX_PARTS).contains(&number);
    require(is_valid, "part number must be from 1 to 10000")
}

pub(super) fn check_upload(upload: &NewUpload) -> Result<(), Refusal> {
    check_headers(&upload.headers)?;
    check_tags(&upload.settings.tags)?;
    require(
        upload
            .checksum
            .is_none_or(|(algorithm, kind)| algorithm.supports(kind)),
        "the checksum algorithm does not support the checksum type",
    )
}

/// Refuses a count of 0 or above `MAX_ITEMS`.
pub(super) fn check_item_count(count: usize) -> Result<(), Refusal> {
    let is_valid = (1..=MAX_ITEMS).contains(&count);
    require(is_valid, "a request must name 1 to 1000 items")
}

pub(super) fn check_origin(origin: Option<&ChangeOrigin>) -> Result<(), Refusal> {
    let Some(origin) = origin else {
        return Ok(());
    };
    let len = origin.principal.len() + origin.request_id.len() + origin.host_id.len();
    require(len <= MAX_ORIGIN_LEN, "an origin can have at most 4 KiB")?;
    require(
        matches!(
            origin.created_by,
            None | Some(ChangeKind::Put | ChangeKind::Post | ChangeKind::Copy)
        ),
        "an origin can only name a way to create an object",
    )
}

pub(super) fn check_tags(tags: &Tags) -> Result<(), Refusal> {
    require(
        tags.len() <= Tags::MAX_PER_OBJECT,
        "an object can have at most 10 tags",
    )
}

pub(super) fn check_sealed_key(sealed: &[u8]) -> Result<(), Refusal> {
    let is_valid = (1..=Encryption::SEALED_KEY_LEN_MAX).contains(&sealed.len());
    require(is_valid, "a sealed data key must have 1 to 2048 bytes")
}

pub(super) fn check_tier_name(name: &str) -> Result<(), Refusal> {
    require(
        is_node_name(name),
        "tier name must have 1 to 63 characters of a-z, 0-9, '.' and '-'",
    )
}

fn check_encryption(encryption: &Encryption) -> Result<(), Refusal> {
    if let EncryptionMode::Kms(kms) = &encryption.mode {
        let is_valid = kms.key_id.len() <= KmsParameters::KEY_ID_LEN_MAX;
        require(is_valid, "a key id can have at most 2048 bytes")?;
        let is_valid = kms.context.len() <= KmsParameters::CONTEXT_LEN_MAX;
        require(is_valid, "an encryption context can have at most 8 KiB")?;
    }
    check_sealed_key(&encryption.sealed_key)
}

pub(super) fn check_headers(headers: &ObjectHeaders) -> Result<(), Refusal> {
    if let Some(encryption) = &headers.encryption {
        check_encryption(encryption)?;
    }
    let single = [
        &headers.content_type,
        &headers.content_encoding,
        &headers.content_language,
        &headers.content_disposition,
        &headers.cache_control,
        &headers.expires,
        &headers.website_redirect,
    ];
    let single_len: usize = single.into_iter().flatten().map(String::len).sum();
    let user = headers.user.iter();
    let user_len: usize = user.map(|(name, value)| name.len() + value.len()).sum();
    require(
        headers.user.len() <= MAX_USER_HEADERS && single_len + user_len <= MAX_HEADERS_LEN,
        "an object can have at most 1000 user headers and 16 KiB of headers in total",
    )
}

pub(super) fn check_content(len: u64, content: &Content, form: BodyForm) -> Result<(), Refusal> {
    match content {
        Content::Inline(bytes) => {
            require(
                len <= MAX_INLINE_LEN,
                "inline content must not exceed 64 KiB",
            )?;
            let stored_len = match form {
                BodyForm::Encrypted => encrypted_len(len),
                BodyForm::Plain | BodyForm::AnyCipher => len,
            };
            require(
                u64::try_from(bytes.len()) == Ok(stored_len),
                "length does not match the content",
            )
        }
        Content::Extents(extents) => {
            let is_valid = extents.len() <= MAX_EXTENTS;
            require(is_valid, "an object or part can have at most 1024 blobs")?;
            for extent in extents {
                check_extent(extent)?;
            }
            check_ciphers(extents, form)?;
            let lens = extents.iter().map(|extent| extent.plain_len);
            let sum = lens.into_iter().try_fold(0, u64::checked_add);
            require(sum == Some(len), "length does not match the content")
        }
        Content::Parts { .. } => Err(malformed("only a completed upload can consist of parts")),
        Content::Archived => Err(malformed("new content cannot be archived")),
    }
}

/// Checks that either all blobs of a body are encrypted or none is, and that no package spans two blobs.
fn check_ciphers(extents: &[Extent], form: BodyForm) -> Result<(), Refusal> {
    match form {
        BodyForm::AnyCipher => Ok(()),
        BodyForm::Plain => require(
            extents.iter().all(|extent| extent.cipher == 0),
            "a version or upload without a data key cannot have encrypted blobs",
        ),
        BodyForm::Encrypted => {
            let is_encrypted = |extent: &Extent| {
                extent.cipher == AES_256_GCM && extent.stored_len == encrypted_len(extent.plain_len)
            };
            require(
                extents.iter().all(is_encrypted),
                "the blobs of an encrypted version or upload must consist of packages",
            )?;
            let mut all_but_last = extents.iter().rev().skip(1);
            require(
                all_but_last.all(|extent| extent.plain_len % PACKAGE_PLAIN_LEN as u64 == 0),
                "only the last package of a body can be short",
            )
        }
    }
}

/// Checks that a blob's lengths are valid, that every shard has a root hash, and that enough shards are
/// durable.
fn check_extent(extent: &Extent) -> Result<(), Refusal> {
    let width = extent.profile.width();
    require(extent.plain_len > 0, "a blob must not be empty")?;
    require(
        (1..=MAX_BLOB_LEN).contains(&extent.stored_len),
        "a blob must have 1 byte to 1 GiB",
    )?;
    let is_plain = extent.codec == 0 && extent.cipher == 0;
    require(
        !is_plain || extent.stored_len == extent.plain_len,
        "stored length of a plain blob must equal its plain length",
    )?;
    require(extent.cell_len > 0, "cell length must not be 0")?;
    require(
        extent.roots.len() == width,
        "every shard must have a root hash",
    )?;
    require(
        extent.pool_profile().is_some(),
        "every shard must have a member of its own",
    )?;
    let missing = &extent.missing_shards;
    require(
        missing.is_sorted_by(|left, right| left < right)
            && missing.iter().all(|shard| extent.cell_of(*shard).is_some()),
        "missing shards must be shard numbers in ascending order",
    )?;
    require(
        width - missing.len() >= extent.profile.write_quorum(),
        "too few shards are durable",
    )
}
