//! Keys of the tables of data groups.

use std::ops::Range;

use cairn_types::digest::Digest;
use cairn_types::id::{BlobId, BucketId, Order, PlacementGroupId, UploadId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::UploadKey;
use cairn_types::settings::DocumentKind;
use cairn_types::time::Timestamp;

use super::{IndexRow, KeyReader, RowKey, text};
use crate::record::blob::{BlobRow, CollectionRow, DegradedRow};
use crate::record::bucket::{BucketHorizonRow, BucketRow, RangeRow};
use crate::record::import::{AdoptionRow, ForeignIdRow};
use crate::record::object::{CurrentObjectRow, ObjectKeyRow, VersionRow};
use crate::record::settings::{BucketAclRow, BucketDocumentRow, BucketPolicyRow};
use crate::record::upload::{PartRow, UploadEntryRow, UploadRow};
use crate::store::StoreError;

const BUCKETS: u8 = 0x10;
const RANGES: u8 = 0x11;
const CURRENT_OBJECTS: u8 = 0x12;
const KEYS: u8 = 0x13;
const VERSIONS: u8 = 0x14;
const UPLOADS: u8 = 0x15;
const UPLOAD_ENTRIES: u8 = 0x16;
const PARTS: u8 = 0x17;
const UPLOAD_CLEANUPS: u8 = 0x18;
const BUCKET_HORIZON: u8 = 0x19;
const DRAINED_BUCKETS: u8 = 0x1a;
const BUCKET_ACLS: u8 = 0x1b;
const BUCKET_POLICIES: u8 = 0x1c;
const BUCKET_DOCUMENTS: u8 = 0x1d;
const FOREIGN_IDS: u8 = 0x1e;
const ADOPTIONS: u8 = 0x1f;
const COLLECTION: u8 = 0x20;
const BLOBS: u8 = 0x21;
const FREED: u8 = 0x22;
const CONDEMNED: u8 = 0x23;
const DEGRADED: u8 = 0x24;
const DIGESTS: u8 = 0x25;
const FREED_IDS: u8 = 0x26;

/// Byte before the sequence number in the key of an upload entry. No time starts with this byte, so the uploads
/// of a key that have a sequence number follow those that have none.
const HAS_SEQUENCE: u8 = 0xff;

pub(super) fn bucket_prefix(table: u8, bucket: BucketId) -> Vec<u8> {
    // Most keys are shorter than this, so the buffer rarely has to grow.
    let mut bytes = Vec::with_capacity(96);
    bytes.push(table);
    bytes.extend(bucket.get().to_be_bytes());
    bytes
}

pub(super) fn object_prefix(table: u8, bucket: BucketId, key: &str) -> Vec<u8> {
    let mut bytes = bucket_prefix(table, bucket);
    text::push(&mut bytes, key);
    bytes
}

/// Returns the keys of all rows that are in the table and the bucket of `key`, if listings read that table.
pub fn listed_range(key: &[u8]) -> Option<Range<Vec<u8>>> {
    let prefix @ [table, ..] = key.first_chunk::<9>()?;
    let is_listed = matches!(*table, CURRENT_OBJECTS | VERSIONS | UPLOAD_ENTRIES);
    is_listed.then(|| prefix.to_vec()..super::after_prefix(prefix.to_vec()))
}

fn upload_prefix(table: u8, upload: &UploadKey) -> Vec<u8> {
    let mut bytes = object_prefix(table, upload.bucket, upload.key.as_str());
    bytes.extend(upload.upload.get().to_be_bytes());
    bytes
}

pub(crate) fn bucket(bucket: BucketId) -> RowKey<BucketRow> {
    RowKey::new(bucket_prefix(BUCKETS, bucket))
}

pub(crate) fn bucket_horizon() -> RowKey<BucketHorizonRow> {
    RowKey::new(vec![BUCKET_HORIZON])
}

pub(crate) fn drained_bucket(bucket: BucketId) -> RowKey<IndexRow> {
    RowKey::new(bucket_prefix(DRAINED_BUCKETS, bucket))
}

/// Prefix of the keys of all drained buckets.
pub(crate) fn drained_buckets() -> Vec<u8> {
    vec![DRAINED_BUCKETS]
}

/// Parses a key of the table of drained buckets. Returns `None` for a key of another table, which ends a
/// scan.
pub(crate) fn parse_drained_bucket(key: &[u8]) -> Result<Option<BucketId>, StoreError> {
    let Some(mut reader) = KeyReader::new(DRAINED_BUCKETS, key) else {
        return Ok(None);
    };
    let bucket = read_bucket(&mut reader)?;
    reader.finish()?;
    Ok(Some(bucket))
}

pub(crate) fn bucket_acl(bucket: BucketId) -> RowKey<BucketAclRow> {
    RowKey::new(bucket_prefix(BUCKET_ACLS, bucket))
}

pub(crate) fn bucket_policy(bucket: BucketId) -> RowKey<BucketPolicyRow> {
    RowKey::new(bucket_prefix(BUCKET_POLICIES, bucket))
}

pub(crate) fn bucket_document(bucket: BucketId, kind: DocumentKind) -> RowKey<BucketDocumentRow> {
    let mut bytes = bucket_documents(bucket);
    let number = u8::try_from(cairn_schema::document_kind_number(kind));
    bytes.push(number.expect("document kind numbers are below 256"));
    RowKey::new(bytes)
}

/// Prefix of the keys of all documents of a bucket.
pub(crate) fn bucket_documents(bucket: BucketId) -> Vec<u8> {
    bucket_prefix(BUCKET_DOCUMENTS, bucket)
}

/// Parses the document kind from the part of a key that follows the [`bucket_documents`] prefix.
pub(crate) fn parse_document_kind(suffix: &[u8]) -> Result<DocumentKind, StoreError> {
    let mut reader = KeyReader {
        table: BUCKET_DOCUMENTS,
        rest: suffix,
    };
    let kind = read_document_kind(&mut reader)?;
    reader.finish()?;
    Ok(kind)
}

/// Key of the bucket's key range that starts at `start`.
pub(crate) fn range(bucket: BucketId, start: &str) -> RowKey<RangeRow> {
    RowKey::new(object_prefix(RANGES, bucket, start))
}

pub(crate) fn current_object(bucket: BucketId, key: &str) -> RowKey<CurrentObjectRow> {
    RowKey::new(object_prefix(CURRENT_OBJECTS, bucket, key))
}

/// Prefix of the keys of all current objects whose object key starts with `prefix`.
pub(crate) fn current_prefix(bucket: BucketId, prefix: &str) -> Vec<u8> {
    let mut bytes = bucket_prefix(CURRENT_OBJECTS, bucket);
    text::push_prefix(&mut bytes, prefix);
    bytes
}

/// Extracts the object key from the key of a current-object row.
pub(crate) fn parse_current(key: &[u8]) -> Result<String, StoreError> {
    let mut reader = KeyReader::new(CURRENT_OBJECTS, key).ok_or(StoreError::Key {
        table: CURRENT_OBJECTS,
    })?;
    reader.read::<8>()?;
    let text = reader.read_text()?;
    reader.finish()?;
    Ok(text)
}

pub(crate) fn object_key(bucket: BucketId, key: &ObjectKey) -> RowKey<ObjectKeyRow> {
    RowKey::new(object_prefix(KEYS, bucket, key.as_str()))
}

/// Returns the prefix shared by a bucket's `ObjectKeyRow`s.
pub(crate) fn object_keys(bucket: BucketId) -> Vec<u8> {
    bucket_prefix(KEYS, bucket)
}

pub(crate) fn parse_object_key(key: &[u8]) -> Result<ObjectKey, StoreError> {
    let mut reader = KeyReader::new(KEYS, key).ok_or(StoreError::Key { table: KEYS })?;
    read_bucket(&mut reader)?;
    let key = read_object_key(&mut reader)?;
    reader.finish()?;
    Ok(key)
}

pub(crate) fn version(bucket: BucketId, key: &ObjectKey, order: Order) -> RowKey<VersionRow> {
    let mut bytes = object_prefix(VERSIONS, bucket, key.as_str());
    bytes.extend((!order.get()).to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all versions of one object key.
pub(crate) fn versions_of(bucket: BucketId, key: &str) -> Vec<u8> {
    object_prefix(VERSIONS, bucket, key)
}

/// Prefix of the keys of all versions whose object key starts with `prefix`.
pub(crate) fn version_prefix(bucket: BucketId, prefix: &str) -> Vec<u8> {
    let mut bytes = bucket_prefix(VERSIONS, bucket);
    text::push_prefix(&mut bytes, prefix);
    bytes
}

/// Prefix of the keys of the versions of all buckets.
pub(crate) fn all_versions() -> Vec<u8> {
    vec![VERSIONS]
}

pub(crate) fn parse_bucket_of_version(key: &[u8]) -> Result<BucketId, StoreError> {
    let mut reader = KeyReader::new(VERSIONS, key).ok_or(StoreError::Key { table: VERSIONS })?;
    read_bucket(&mut reader)
}

pub(crate) fn parse_version(key: &[u8]) -> Result<(ObjectKey, Order), StoreError> {
    let mut reader = KeyReader::new(VERSIONS, key).ok_or(StoreError::Key { table: VERSIONS })?;
    read_bucket(&mut reader)?;
    let key = read_object_key(&mut reader)?;
    let order = Order::new(!u64::from_be_bytes(reader.read()?));
    reader.finish()?;
    Ok((key, order))
}

pub(crate) fn foreign_id(bucket: BucketId, key: &ObjectKey, id: &str) -> RowKey<ForeignIdRow> {
    let mut bytes = object_prefix(FOREIGN_IDS, bucket, key.as_str());
    bytes.extend(id.as_bytes());
    RowKey::new(bytes)
}

pub(crate) fn adoption(bucket: BucketId, key: &str) -> RowKey<AdoptionRow> {
    RowKey::new(object_prefix(ADOPTIONS, bucket, key))
}

/// Prefix of the keys of all adoptions whose object key starts with `prefix`.
pub(crate) fn adoption_prefix(bucket: BucketId, prefix: &str) -> Vec<u8> {
    let mut bytes = bucket_prefix(ADOPTIONS, bucket);
    text::push_prefix(&mut bytes, prefix);
    bytes
}

/// Key of an adoption, from the bytes that follow the bucket.
pub(crate) fn scanned_adoption(bucket: BucketId, suffix: &[u8]) -> RowKey<AdoptionRow> {
    RowKey::new([&bucket_prefix(ADOPTIONS, bucket), suffix].concat())
}

pub(crate) fn upload(upload: &UploadKey) -> RowKey<UploadRow> {
    RowKey::new(upload_prefix(UPLOADS, upload))
}

pub(crate) fn upload_entry(
    upload: &UploadKey,
    sequence: Option<u64>,
    initiated: Timestamp,
) -> RowKey<UploadEntryRow> {
    let mut bytes = object_prefix(UPLOAD_ENTRIES, upload.bucket, upload.key.as_str());
    if let Some(sequence) = sequence {
        bytes.push(HAS_SEQUENCE);
        bytes.extend(sequence.to_be_bytes());
    }
    bytes.extend(initiated.as_millis().to_be_bytes());
    bytes.extend(upload.upload.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all upload entries of one object key.
pub(crate) fn upload_entries_of(bucket: BucketId, key: &str) -> Vec<u8> {
    object_prefix(UPLOAD_ENTRIES, bucket, key)
}

/// Prefix of the keys of all upload entries whose object key starts with `prefix`.
pub(crate) fn upload_entry_prefix(bucket: BucketId, prefix: &str) -> Vec<u8> {
    let mut bytes = bucket_prefix(UPLOAD_ENTRIES, bucket);
    text::push_prefix(&mut bytes, prefix);
    bytes
}

/// Extracts the upload and its creation time from the key of an upload entry.
pub(crate) fn parse_upload_entry(key: &[u8]) -> Result<(UploadKey, Timestamp), StoreError> {
    let mut reader = KeyReader::new(UPLOAD_ENTRIES, key).ok_or(StoreError::Key {
        table: UPLOAD_ENTRIES,
    })?;
    let bucket = read_bucket(&mut reader)?;
    let key = read_object_key(&mut reader)?;
    if let Some(rest) = reader.rest.strip_prefix(&[HAS_SEQUENCE]) {
        reader.rest = rest;
        reader.read::<8>()?;
    }
    let initiated = read_time(&mut reader)?;
    let upload = UploadId::new(u128::from_be_bytes(reader.read()?));
    reader.finish()?;
    let upload = UploadKey {
        bucket,
        key,
        upload,
    };
    Ok((upload, initiated))
}

pub(crate) fn part(upload: &UploadKey, number: u16) -> RowKey<PartRow> {
    let mut bytes = parts_of(upload);
    bytes.extend(number.to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all parts of an upload.
pub(crate) fn parts_of(upload: &UploadKey) -> Vec<u8> {
    upload_prefix(PARTS, upload)
}

/// Parses the part number from the bytes of a key that follow the [`parts_of`] prefix.
pub(crate) fn parse_part_number(suffix: &[u8]) -> Result<u16, StoreError> {
    let number = suffix
        .try_into()
        .map_err(|_| StoreError::Key { table: PARTS })?;
    Ok(u16::from_be_bytes(number))
}

pub(crate) fn upload_cleanup(upload: &UploadKey) -> RowKey<IndexRow> {
    RowKey::new(upload_prefix(UPLOAD_CLEANUPS, upload))
}

/// Prefix of the keys of all upload cleanups.
pub(crate) fn upload_cleanups() -> Vec<u8> {
    vec![UPLOAD_CLEANUPS]
}

/// Parses a key of the table of upload cleanups. Returns `None` for a key of another table, which ends a
/// scan.
pub(crate) fn parse_upload_cleanup(key: &[u8]) -> Result<Option<UploadKey>, StoreError> {
    let Some(mut reader) = KeyReader::new(UPLOAD_CLEANUPS, key) else {
        return Ok(None);
    };
    let upload = read_upload(&mut reader)?;
    reader.finish()?;
    Ok(Some(upload))
}

pub(crate) fn collection() -> RowKey<CollectionRow> {
    RowKey::new(vec![COLLECTION])
}

pub(crate) fn blob(blob: BlobId) -> RowKey<BlobRow> {
    let mut bytes = vec![BLOBS];
    bytes.extend(blob.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Parses a key of the table of blobs. Returns `None` for a key of another table, which ends a scan.
pub(crate) fn parse_blob(key: &[u8]) -> Result<Option<BlobId>, StoreError> {
    parse_blob_in(BLOBS, key)
}

fn parse_blob_in(table: u8, key: &[u8]) -> Result<Option<BlobId>, StoreError> {
    let Some(mut reader) = KeyReader::new(table, key) else {
        return Ok(None);
    };
    let blob = read_blob(&mut reader)?;
    reader.finish()?;
    Ok(Some(blob))
}

pub(crate) fn freed(freed: Timestamp, blob: BlobId) -> RowKey<IndexRow> {
    RowKey::new(blob_by_time(FREED, freed, blob))
}

/// Prefix of the keys of all freed blobs.
pub(crate) fn freed_blobs() -> Vec<u8> {
    vec![FREED]
}

/// Parses a key of the table of freed blobs. Returns `None` for a key of another table, which ends a scan.
pub(crate) fn parse_freed(key: &[u8]) -> Result<Option<(Timestamp, BlobId)>, StoreError> {
    parse_blob_by_time(FREED, key)
}

/// Key of a condemned blob. Condemned blobs are ordered by creation time, which the blob id contains.
pub(crate) fn condemned(blob: BlobId) -> RowKey<IndexRow> {
    let created = Timestamp::from_millis(blob.time_ms());
    RowKey::new(blob_by_time(CONDEMNED, created, blob))
}

/// Prefix of the keys of all condemned blobs.
pub(crate) fn condemned_blobs() -> Vec<u8> {
    vec![CONDEMNED]
}

/// Parses a key of the table of condemned blobs. Returns `None` for a key of another table, which ends a
/// scan.
pub(crate) fn parse_condemned(key: &[u8]) -> Result<Option<(Timestamp, BlobId)>, StoreError> {
    parse_blob_by_time(CONDEMNED, key)
}

pub(crate) fn degraded(blob: BlobId) -> RowKey<DegradedRow> {
    let mut bytes = vec![DEGRADED];
    bytes.extend(blob.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Parses a key of the table of degraded blobs. Returns `None` for a key of another table, which ends a scan.
pub(crate) fn parse_degraded(key: &[u8]) -> Result<Option<BlobId>, StoreError> {
    parse_blob_in(DEGRADED, key)
}

pub(crate) fn digest(group: PlacementGroupId) -> RowKey<Digest> {
    let mut bytes = vec![DIGESTS];
    bytes.extend(group.get().to_be_bytes());
    RowKey::new(bytes)
}

pub(crate) fn freed_id(blob: BlobId) -> RowKey<IndexRow> {
    let mut bytes = vec![FREED_IDS];
    bytes.extend(blob.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Parses a key of the table of freed ids. Returns `None` for a key of another table, which ends a scan.
pub(crate) fn parse_freed_id(key: &[u8]) -> Result<Option<BlobId>, StoreError> {
    parse_blob_in(FREED_IDS, key)
}

/// Returns the bucket in the key of a range; `None` for a key of another table, which ends a scan.
pub(crate) fn parse_range_bucket(key: &[u8]) -> Result<Option<BucketId>, StoreError> {
    let mut reader = KeyReader::new(RANGES, key);
    reader.as_mut().map(read_bucket).transpose()
}

/// Key of a row of a data group, parsed.
#[cfg(feature = "audit")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DataKey {
    Bucket(BucketId),
    Range(BucketId, String),
    CurrentObject(BucketId, ObjectKey),
    ObjectKey(BucketId, ObjectKey),
    Version(BucketId, ObjectKey, Order),
    ForeignId(BucketId, ObjectKey, String),
    Adoption(BucketId, ObjectKey),
    Upload(UploadKey),
    UploadEntry(UploadKey, Timestamp),
    Part(UploadKey, u16),
    UploadCleanup(UploadKey),
    BucketHorizon,
    DrainedBucket(BucketId),
    BucketAcl(BucketId),
    BucketPolicy(BucketId),
    BucketDocument(BucketId, DocumentKind),
    Collection,
    Blob(BlobId),
    Freed(Timestamp, BlobId),
    Condemned(Timestamp, BlobId),
    Degraded(BlobId),
    Digest(PlacementGroupId),
    FreedId(BlobId),
}

#[cfg(feature = "audit")]
impl DataKey {
    /// Parses a key of a data group's table. Returns `None` for a key of any other table.
    pub(crate) fn parse(key: &[u8]) -> Result<Option<Self>, StoreError> {
        let Some((&table, rest)) = key.split_first() else {
            return Ok(None);
        };
        let mut reader = KeyReader { table, rest };
        let parsed = match table {
            BUCKETS => Self::Bucket(read_bucket(&mut reader)?),
            RANGES => Self::Range(read_bucket(&mut reader)?, reader.read_text()?),
            CURRENT_OBJECTS => {
                Self::CurrentObject(read_bucket(&mut reader)?, read_object_key(&mut reader)?)
            }
            KEYS => Self::ObjectKey(read_bucket(&mut reader)?, read_object_key(&mut reader)?),
            VERSIONS => {
                let bucket = read_bucket(&mut reader)?;
                let key = read_object_key(&mut reader)?;
                let order = Order::new(!u64::from_be_bytes(reader.read()?));
                Self::Version(bucket, key, order)
            }
            FOREIGN_IDS => {
                let bucket = read_bucket(&mut reader)?;
                let key = read_object_key(&mut reader)?;
                return Ok(Some(Self::ForeignId(bucket, key, reader.read_rest()?)));
            }
            ADOPTIONS => Self::Adoption(read_bucket(&mut reader)?, read_object_key(&mut reader)?),
            UPLOADS => Self::Upload(read_upload(&mut reader)?),
            UPLOAD_ENTRIES => {
                let (upload, initiated) = parse_upload_entry(key)?;
                return Ok(Some(Self::UploadEntry(upload, initiated)));
            }
            PARTS => {
                let upload = read_upload(&mut reader)?;
                Self::Part(upload, u16::from_be_bytes(reader.read()?))
            }
            UPLOAD_CLEANUPS => Self::UploadCleanup(read_upload(&mut reader)?),
            BUCKET_HORIZON => Self::BucketHorizon,
            DRAINED_BUCKETS => Self::DrainedBucket(read_bucket(&mut reader)?),
            BUCKET_ACLS => Self::BucketAcl(read_bucket(&mut reader)?),
            BUCKET_POLICIES => Self::BucketPolicy(read_bucket(&mut reader)?),
            BUCKET_DOCUMENTS => {
                let bucket = read_bucket(&mut reader)?;
                Self::BucketDocument(bucket, read_document_kind(&mut reader)?)
            }
            COLLECTION => Self::Collection,
            BLOBS => Self::Blob(read_blob(&mut reader)?),
            FREED => Self::Freed(read_time(&mut reader)?, read_blob(&mut reader)?),
            CONDEMNED => Self::Condemned(read_time(&mut reader)?, read_blob(&mut reader)?),
            DEGRADED => Self::Degraded(read_blob(&mut reader)?),
            DIGESTS => Self::Digest(PlacementGroupId::new(u32::from_be_bytes(reader.read()?))),
            FREED_IDS => Self::FreedId(read_blob(&mut reader)?),
            _ => return Ok(None),
        };
        reader.finish()?;
        Ok(Some(parsed))
    }
}

fn blob_by_time(table: u8, time: Timestamp, blob: BlobId) -> Vec<u8> {
    let mut bytes = vec![table];
    bytes.extend(time.as_millis().to_be_bytes());
    bytes.extend(blob.get().to_be_bytes());
    bytes
}

fn parse_blob_by_time(table: u8, key: &[u8]) -> Result<Option<(Timestamp, BlobId)>, StoreError> {
    let Some(mut reader) = KeyReader::new(table, key) else {
        return Ok(None);
    };
    let time = read_time(&mut reader)?;
    let blob = read_blob(&mut reader)?;
    reader.finish()?;
    Ok(Some((time, blob)))
}

pub(super) fn read_bucket(reader: &mut KeyReader<'_>) -> Result<BucketId, StoreError> {
    reader.read().map(u64::from_be_bytes).map(BucketId::new)
}

fn read_document_kind(reader: &mut KeyReader<'_>) -> Result<DocumentKind, StoreError> {
    let [number] = reader.read()?;
    let mut kinds = DocumentKind::ALL.into_iter();
    kinds
        .find(|kind| cairn_schema::document_kind_number(*kind) == i32::from(number))
        .ok_or_else(|| reader.error())
}

pub(super) fn read_time(reader: &mut KeyReader<'_>) -> Result<Timestamp, StoreError> {
    let millis = reader.read().map(u64::from_be_bytes)?;
    Ok(Timestamp::from_millis(millis))
}

fn read_blob(reader: &mut KeyReader<'_>) -> Result<BlobId, StoreError> {
    reader
        .read()
        .map(u128::from_be_bytes)
        .map(BlobId::from_bits)
}

fn read_upload(reader: &mut KeyReader<'_>) -> Result<UploadKey, StoreError> {
    Ok(UploadKey {
        bucket: read_bucket(reader)?,
        key: read_object_key(reader)?,
        upload: reader.read().map(u128::from_be_bytes).map(UploadId::new)?,
    })
}

pub(super) fn read_object_key(reader: &mut KeyReader<'_>) -> Result<ObjectKey, StoreError> {
    let text = reader.read_text()?;
    ObjectKey::parse(&text).map_err(|_| reader.error())
}

#[cfg(test)]
mod tests {
    use std::cmp::Reverse;

    use proptest::{option, proptest};

    use super::*;

    proptest! {
        #[test]
        fn versions_sort_by_bucket_and_key_newest_first(
            left in (0_u64..3, "[\\x00\\x01a\u{10ffff}]{1,4}", 0_u64..3),
            right in (0_u64..3, "[\\x00\\x01a\u{10ffff}]{1,4}", 0_u64..3),
        ) {
            let encode = |(bucket, key, order): &(u64, String, u64)| {
                let key = ObjectKey::parse(key).unwrap();
                version(BucketId::new(*bucket), &key, Order::new(*order)).into_bytes()
            };
            let meaning = |(bucket, key, order): &(u64, String, u64)| {
                (*bucket, key.clone().into_bytes(), Reverse(*order))
            };
            assert_eq!(encode(&left).cmp(&encode(&right)), meaning(&left).cmp(&meaning(&right)));
        }

        #[test]
        fn upload_entries_round_trip_and_sort_by_key_sequence_and_time(
            left in ("[\\x00\\x01a\u{10ffff}]{1,4}", option::of(0_u64..3), 0_u64..3, 0_u128..3),
            right in ("[\\x00\\x01a\u{10ffff}]{1,4}", option::of(0_u64..3), 0_u64..3, 0_u128..3),
        ) {
            let encode = |(key, sequence, initiated, id): &(String, Option<u64>, u64, u128)| {
                let key = UploadKey {
                    bucket: BucketId::new(1),
                    key: ObjectKey::parse(key).unwrap(),
                    upload: UploadId::new(*id),
                };
                let initiated = Timestamp::from_millis(*initiated);
                let bytes = upload_entry(&key, *sequence, initiated).into_bytes();
                assert_eq!(parse_upload_entry(&bytes).unwrap(), (key, initiated));
                bytes
            };
            assert_eq!(encode(&left).cmp(&encode(&right)), left.cmp(&right));
        }
    }
}
