//! Queries for buckets.

use cairn_types::id::BucketId;
use cairn_types::namespace::{DataView, Refusal};

use crate::error::Error;
use crate::record::bucket::RangeRow;
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Number of buckets in a page of counters.
const COUNTERS_PAGE_LEN: usize = 1_000;

/// Returns a page of the counters of all buckets. Each bucket has one key range.
pub(super) fn all_counters(store: &dyn Store, from: BucketId) -> Result<DataView, Error> {
    let mut buckets = Vec::new();
    let mut next = None;
    let mut cursor = record::table_cursor_at(store, key::data::range(from, "").as_bytes())?;
    while let Some((row_key, value)) = cursor.current()
        && let Some(bucket) = key::data::parse_range_bucket(row_key)?
    {
        if buckets.len() == COUNTERS_PAGE_LEN {
            next = Some(bucket);
            break;
        }
        let range: RangeRow = record::decode(bytes::Bytes::copy_from_slice(value))?;
        buckets.push((bucket, range.counters));
        cursor.next()?;
    }
    Ok(DataView::AllCounters { buckets, next })
}

pub(super) fn counters(store: &dyn Store, bucket: BucketId) -> Result<DataView, Error> {
    check_exists(store, bucket)?;
    let range = record::get(store, &key::data::range(bucket, ""))?;
    let range = range.ok_or(StoreError::Inconsistent {
        reason: "a bucket has no key range",
    })?;
    Ok(DataView::Counters(range.counters))
}

pub(super) fn versioning(store: &dyn Store, bucket: BucketId) -> Result<DataView, Error> {
    match record::get(store, &key::data::bucket(bucket))? {
        Some(row) => Ok(DataView::Versioning(row.versioning)),
        None => Err(Refusal::NoSuchBucket.into()),
    }
}

/// Refuses the query if this group does not have the bucket. A fenced bucket can be read until it is drained.
pub(super) fn check_exists(store: &dyn Store, bucket: BucketId) -> Result<(), Error> {
    match record::get(store, &key::data::bucket(bucket))? {
        Some(_) => Ok(()),
        None => Err(Refusal::NoSuchBucket.into()),
    }
}
