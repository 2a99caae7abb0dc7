//! Queries for the bucket directory and the locations of key ranges.

use bytes::Bytes;
use cairn_types::id::BucketId;
use cairn_types::name::BucketName;
use cairn_types::namespace::root::{BucketEntry, BucketState, KeyRange};
use cairn_types::namespace::{Refusal, RootView};

use super::check_limit;
use crate::error::Error;
use crate::record::directory::{DirectoryRow, RangeLocationRow};
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Maximum number of buckets per page.
const MAX_PAGE_LEN: u32 = 10_000;

/// Requested page of a listing of buckets.
pub(super) struct Page<'a> {
    pub(super) after: &'a str,
    pub(super) prefix: &'a str,
    pub(super) limit: u32,
}

pub(super) fn bucket_by_name(store: &dyn Store, name: &BucketName) -> Result<RootView, Error> {
    let row = record::get(store, &key::root::directory(name.as_str()))?;
    let row = row.ok_or(Refusal::NoSuchBucket)?;
    Ok(RootView::Bucket(with_ranges(store, name.clone(), row)?))
}

pub(super) fn bucket_by_id(store: &dyn Store, bucket: BucketId) -> Result<RootView, Error> {
    let entry = entry_by_id(store, bucket)?.ok_or(Refusal::NoSuchBucket)?;
    Ok(RootView::Bucket(entry))
}

/// Returns a page of existing buckets, ordered by name. Includes buckets whose deletion may still fail.
///
/// Cost: one seek, and one more per bucket for its key ranges.
pub(super) fn buckets(store: &dyn Store, page: &Page<'_>) -> Result<RootView, Error> {
    let limit = check_limit(page.limit, 1, MAX_PAGE_LEN)?;
    let table = key::root::directory_prefix(page.prefix);
    // Names contain no zero byte, so this is the smallest key after `after`.
    let mut start = key::root::directory_prefix(page.after);
    if !page.after.is_empty() {
        start.push(0);
    }
    let mut entries = Vec::new();
    let mut truncated = false;
    let mut cursor = store.cursor();
    cursor.seek(start.as_slice().max(&table))?;
    while let Some((row_key, value)) = cursor.current().filter(|(key, _)| key.starts_with(&table)) {
        let row: DirectoryRow = record::decode(Bytes::copy_from_slice(value))?;
        if matches!(row.state, BucketState::Active | BucketState::Deleting) {
            if entries.len() == limit {
                truncated = true;
                break;
            }
            let name = key::root::parse_directory(row_key)?;
            let name = BucketName::parse(&name).map_err(|_| StoreError::Inconsistent {
                reason: "the directory has an invalid bucket name",
            })?;
            entries.push(with_ranges(store, name, row)?);
        }
        cursor.next()?;
    }
    Ok(RootView::Buckets { entries, truncated })
}

/// Whether `owner` owns any bucket, whatever its state. Scans the directory until it finds one.
pub(crate) fn owns_any(store: &dyn Store, owner: &str) -> Result<bool, StoreError> {
    let table = key::root::directory_prefix("");
    let mut cursor = store.cursor();
    cursor.seek(&table)?;
    while let Some((_, value)) = cursor.current().filter(|(key, _)| key.starts_with(&table)) {
        let row: DirectoryRow = record::decode(Bytes::copy_from_slice(value))?;
        if row.owner == owner {
            return Ok(true);
        }
        cursor.next()?;
    }
    Ok(false)
}

/// Returns a page of existing buckets of one owner, like [`buckets`].
///
/// Cost: one seek, and per bucket one point read and one seek.
pub(super) fn owned_buckets(
    store: &dyn Store,
    owner: &str,
    page: &Page<'_>,
) -> Result<RootView, Error> {
    let limit = check_limit(page.limit, 1, MAX_PAGE_LEN)?;
    let table = key::root::owned_buckets(owner, page.prefix);
    let mut start = key::root::owned_buckets(owner, page.after);
    if !page.after.is_empty() {
        start.push(0);
    }
    let mut entries = Vec::new();
    let mut truncated = false;
    let mut cursor = store.cursor();
    cursor.seek(start.as_slice().max(&table))?;
    while let Some((row_key, _)) = cursor.current().filter(|(key, _)| key.starts_with(&table)) {
        let name = key::root::parse_owned_bucket(row_key)?;
        let row = record::get(store, &key::root::directory(&name))?;
        let (Some(row), Ok(name)) = (row, BucketName::parse(&name)) else {
            return Err(StoreError::Inconsistent {
                reason: "a bucket listed for an owner is not in the directory",
            }
            .into());
        };
        if matches!(row.state, BucketState::Active | BucketState::Deleting) {
            if entries.len() == limit {
                truncated = true;
                break;
            }
            entries.push(with_ranges(store, name, row)?);
        }
        cursor.next()?;
    }
    Ok(RootView::Buckets { entries, truncated })
}

/// Returns the directory entry of a bucket, including its key ranges.
pub(crate) fn entry_by_id(
    store: &dyn Store,
    bucket: BucketId,
) -> Result<Option<BucketEntry>, StoreError> {
    let Some(name) = record::get(store, &key::root::bucket_name(bucket))? else {
        return Ok(None);
    };
    let row = record::get(store, &key::root::directory(name.name.as_str()))?;
    match row {
        Some(row) if row.bucket == bucket => with_ranges(store, name.name, row).map(Some),
        _ => Err(StoreError::Inconsistent {
            reason: "a directory entry does not refer to its bucket",
        }),
    }
}

/// Builds the directory entry that is returned to clients.
pub(crate) fn entry(name: BucketName, row: DirectoryRow, ranges: Vec<KeyRange>) -> BucketEntry {
    BucketEntry {
        bucket: row.bucket,
        name,
        owner: row.owner,
        created: row.created,
        state: row.state,
        epoch: row.epoch,
        initial: row.initial,
        ranges,
    }
}

fn with_ranges(
    store: &dyn Store,
    name: BucketName,
    row: DirectoryRow,
) -> Result<BucketEntry, StoreError> {
    let prefix = key::root::range_locations_of(row.bucket);
    let mut ranges = Vec::new();
    let mut cursor = store.cursor();
    cursor.seek(&prefix)?;
    while let Some((row_key, value)) = cursor.current().filter(|(key, _)| key.starts_with(&prefix))
    {
        let shard: RangeLocationRow = record::decode(Bytes::copy_from_slice(value))?;
        ranges.push(KeyRange {
            start: key::root::parse_range_location(row_key)?,
            group: shard.group,
            epoch: shard.epoch,
        });
        cursor.next()?;
    }
    if ranges.is_empty() {
        return Err(StoreError::Inconsistent {
            reason: "a bucket has no key range",
        });
    }
    Ok(entry(name, row, ranges))
}
