//! Keys of the schedule, of scans and of remote copies.

use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::ScheduledKey;
use cairn_types::time::Timestamp;

use super::data::{bucket_prefix, object_prefix, read_bucket, read_object_key, read_time};
use super::{IndexRow, KeyReader, RowKey, text};
use crate::record::lifecycle::{CopyRow, ScanRow, ScheduleRow, ScheduleStartRow};
use crate::store::StoreError;

const SCHEDULED_KEYS: u8 = 0x28;
const DUE_KEYS: u8 = 0x29;
const SCHEDULE_START: u8 = 0x2a;
const SCANS: u8 = 0x2b;
const UNREFERENCED_COPIES: u8 = 0x2c;
const REFERENCED_COPIES: u8 = 0x2d;

pub(crate) fn scheduled(bucket: BucketId, key: &ObjectKey) -> RowKey<ScheduleRow> {
    RowKey::new(object_prefix(SCHEDULED_KEYS, bucket, key.as_str()))
}

pub(crate) fn due(due: Timestamp, bucket: BucketId, key: &ObjectKey) -> RowKey<IndexRow> {
    let mut bytes = due_at(due);
    bytes.extend(bucket.get().to_be_bytes());
    text::push(&mut bytes, key.as_str());
    RowKey::new(bytes)
}

/// Prefix of the row keys of all object keys that become due at exactly this time.
pub(crate) fn due_at(due: Timestamp) -> Vec<u8> {
    let mut bytes = vec![DUE_KEYS];
    bytes.extend(due.as_millis().to_be_bytes());
    bytes
}

pub(crate) fn parse_due(key: &[u8]) -> Result<ScheduledKey, StoreError> {
    let mut reader = KeyReader::new(DUE_KEYS, key).ok_or(StoreError::Key { table: DUE_KEYS })?;
    let entry = ScheduledKey {
        due: read_time(&mut reader)?,
        bucket: read_bucket(&mut reader)?,
        key: read_object_key(&mut reader)?,
    };
    reader.finish()?;
    Ok(entry)
}

pub(crate) fn schedule_start() -> RowKey<ScheduleStartRow> {
    RowKey::new(vec![SCHEDULE_START])
}

pub(crate) fn scan(bucket: BucketId) -> RowKey<ScanRow> {
    RowKey::new(bucket_prefix(SCANS, bucket))
}

/// Prefix of the keys of all scans.
pub(crate) fn scans() -> Vec<u8> {
    vec![SCANS]
}

/// Parses the bucket from the bytes of a key that follow the [`scans`] prefix.
pub(crate) fn parse_scan(suffix: &[u8]) -> Result<BucketId, StoreError> {
    let id = suffix.try_into().map(u64::from_be_bytes);
    id.map(BucketId::new)
        .map_err(|_| StoreError::Key { table: SCANS })
}

pub(crate) fn unreferenced_copy(id: u128) -> RowKey<CopyRow> {
    let mut bytes = unreferenced_copies();
    bytes.extend(id.to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all reserved and freed copies.
pub(crate) fn unreferenced_copies() -> Vec<u8> {
    vec![UNREFERENCED_COPIES]
}

pub(crate) fn referenced_copy(id: u128) -> RowKey<IndexRow> {
    let mut bytes = referenced_copies();
    bytes.extend(id.to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all referenced copies.
pub(crate) fn referenced_copies() -> Vec<u8> {
    vec![REFERENCED_COPIES]
}

/// Key of a row of the schedule, of a scan or of a remote copy, parsed.
#[cfg(feature = "audit")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LifecycleKey {
    Scheduled(BucketId, ObjectKey),
    Due(ScheduledKey),
    ScheduleStart,
    Scan(BucketId),
    UnreferencedCopy(u128),
    ReferencedCopy(u128),
}

#[cfg(feature = "audit")]
impl LifecycleKey {
    /// Parses a key of one of this module's tables. Returns `None` for a key of any other table.
    pub(crate) fn parse(key: &[u8]) -> Result<Option<Self>, StoreError> {
        let Some((&table, rest)) = key.split_first() else {
            return Ok(None);
        };
        let mut reader = KeyReader { table, rest };
        let parsed = match table {
            SCHEDULED_KEYS => {
                Self::Scheduled(read_bucket(&mut reader)?, read_object_key(&mut reader)?)
            }
            DUE_KEYS => return Ok(Some(Self::Due(parse_due(key)?))),
            SCHEDULE_START => Self::ScheduleStart,
            SCANS => Self::Scan(read_bucket(&mut reader)?),
            UNREFERENCED_COPIES => Self::UnreferencedCopy(u128::from_be_bytes(reader.read()?)),
            REFERENCED_COPIES => Self::ReferencedCopy(u128::from_be_bytes(reader.read()?)),
            _ => return Ok(None),
        };
        reader.finish()?;
        Ok(Some(parsed))
    }
}
