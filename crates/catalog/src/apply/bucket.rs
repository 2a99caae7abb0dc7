//! Creates and deletes buckets in a data group. The steps are:
//!
//! - *open* creates the bucket.
//! - *fence* blocks writes of objects before a deletion.
//! - *purge* takes the place of *fence* if the bucket is to be deleted together with its versions.
//! - *unfence* allows writes again if the deletion is reverted.
//! - *drain* removes the versions of a purged bucket and the remaining uploads, and then the bucket. The
//!   consumers of its feeds may still finish their entries, except after a purge.

use std::cmp::Ordering;

use cairn_types::id::{BucketId, Epoch, Order};
use cairn_types::name::BucketName;
use cairn_types::namespace::data::{Counters, UploadInfo, UploadKey};
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::settings::{BucketSettings, InitialSettings};

use super::context::CommandContext;
use super::feed::consumers;
use super::lifecycle::scan;
use super::lifecycle::schedule::{self, KeyChange};
use super::{bucket_settings, import, key_versions, limits, upload};
use crate::error::Error;
use crate::record::bucket::{BucketHorizonRow, BucketRow, RangeRow, Scheduling};
use crate::record::upload::UploadRow;
use crate::store::StoreError;
use crate::{key, record};

/// Maximum number of rows that one command deletes from the index of drained buckets.
const MAX_DRAINED_REMOVALS: usize = 1_000;

/// Creates a bucket with its initial settings and a single range that contains all keys. Repeating the
/// request has no effect. Refused if the bucket's epoch has advanced beyond `epoch`, or if the bucket was
/// already drained.
pub(super) fn open(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    name: &BucketName,
    epoch: Epoch,
    initial: &InitialSettings,
) -> Result<DataReply, Error> {
    let row_key = key::data::bucket(bucket);
    if let Some(row) = context.get(&row_key)? {
        return if row.epoch > epoch {
            Err(stale_step(bucket))
        } else {
            Ok(DataReply::Done)
        };
    }
    if was_drained(context, bucket)? {
        return Err(Refusal::NoSuchBucket.into());
    }
    let settings = BucketSettings::from(initial.clone());
    let row = BucketRow {
        name: name.clone(),
        is_fenced: false,
        is_purging: false,
        epoch,
        versioning: settings.versioning,
        settings_epoch: settings.epoch,
        lock: settings.lock,
        quota: settings.quota,
        scheduling: Scheduling::Unused,
        feed_limits: None,
        has_feed: false,
        is_importing: false,
    };
    let range = RangeRow {
        order: Order::new(0),
        order_tag: None,
        upload_sequence: 0,
        counters: Counters::default(),
        quota_owner: initial.quota_owner.clone(),
    };
    context.put(row_key, &row);
    context.put_range(bucket, &range);
    bucket_settings::put_initial(context, bucket, settings);
    Ok(DataReply::Done)
}

/// Blocks further writes of objects. Refused if the bucket has versions; open uploads do not count.
/// The bucket of a cancelled import is purged instead.
pub(super) fn fence(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
) -> Result<DataReply, Error> {
    if let Some(row) = row_before_step(context, bucket, epoch, true)? {
        let is_purging = import::is_cancelled(context, bucket, &row)?;
        if !is_purging && context.range(bucket)?.counters.versions > 0 {
            return Err(Refusal::BucketNotEmpty.into());
        }
        let row = BucketRow {
            is_fenced: true,
            is_purging,
            epoch,
            ..row
        };
        context.put(key::data::bucket(bucket), &row);
    }
    Ok(DataReply::Done)
}

/// Blocks further writes of objects, even if the bucket has versions, and allows `drain` to remove them.
///
/// A later request to fence the bucket at the same epoch succeeds as a repetition. Any client that finishes
/// an interrupted deletion therefore also finishes an interrupted purge.
pub(super) fn purge(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
) -> Result<DataReply, Error> {
    if let Some(row) = row_before_step(context, bucket, epoch, true)? {
        let row = BucketRow {
            is_fenced: true,
            is_purging: true,
            epoch,
            ..row
        };
        context.put(key::data::bucket(bucket), &row);
    }
    Ok(DataReply::Done)
}

/// Allows writes of objects again. Stores the new epoch even if the bucket is not fenced, so that a delayed
/// request to fence the bucket is refused.
pub(super) fn unfence(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
) -> Result<DataReply, Error> {
    if let Some(row) = row_before_step(context, bucket, epoch, false)? {
        let row = BucketRow {
            is_fenced: false,
            is_purging: false,
            epoch,
            ..row
        };
        context.put(key::data::bucket(bucket), &row);
    }
    Ok(DataReply::Done)
}

/// Removes at most `limit` versions, open uploads and parts of open uploads from a fenced bucket, and the
/// bucket itself once none are left. The parts of a removed multipart version do not count toward `limit`:
/// see `upload::remove_completed_upload`. For `opened_below`, see `record_drained`.
///
/// Cost: one seek to find the uploads, and one per upload to find its parts. The first seek may have to
/// skip many deleted rows.
pub(super) fn drain(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
    opened_below: BucketId,
    limit: u32,
) -> Result<DataReply, Error> {
    let mut left = usize::try_from(limit).map_err(|_| limits::malformed("limit is too large"))?;
    limits::check_item_count(left)?;
    let row_key = key::data::bucket(bucket);
    let Some(row) = context.get(&row_key)? else {
        return Ok(DataReply::Drained { more: false });
    };
    // The bucket is always fenced here, because the root group starts draining only after every data group has
    // fenced it. The check is a safeguard, because draining cannot be undone.
    if row.epoch > epoch || !row.is_fenced {
        return Err(stale_step(bucket));
    }
    let row = BucketRow { epoch, ..row };
    context.put(row_key, &row);
    if row.is_purging {
        consumers::remove_all(context, bucket)?;
        left -= key_versions::purge(context, bucket, &row, left)?;
        if context.range(bucket)?.counters.versions > 0 {
            return Ok(DataReply::Drained { more: true });
        }
    }
    // Reading one upload more than the limit shows whether any remain.
    for (upload, info) in first_uploads(context, bucket, left + 1)? {
        left -= upload::remove_open_parts(context, &upload, left)?;
        if left == 0 {
            return Ok(DataReply::Drained { more: true });
        }
        upload::remove_open_upload(context, &upload, &info)?;
        schedule::record_change(context, bucket, &row, &upload.key, KeyChange::Compatible)?;
        left -= 1;
    }
    if import::forget_adoptions(context, bucket)? {
        return Ok(DataReply::Drained { more: true });
    }
    context.delete(key::data::range(bucket, ""));
    context.delete(key::data::bucket(bucket));
    bucket_settings::remove(context, bucket)?;
    scan::cancel(context, bucket)?;
    consumers::drain_all(context, bucket)?;
    record_drained(context, bucket, opened_below)?;
    Ok(DataReply::Drained { more: false })
}

/// Validates a request to fence or unfence a bucket; `is_fenced` is the requested state. Returns the bucket's
/// row, or `None` if the request was already applied. Refuses a request with an outdated epoch.
fn row_before_step(
    context: &CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
    is_fenced: bool,
) -> Result<Option<BucketRow>, Error> {
    let row = context.bucket(bucket)?;
    match row.epoch.cmp(&epoch) {
        Ordering::Less => Ok(Some(row)),
        Ordering::Equal if row.is_fenced == is_fenced => Ok(None),
        Ordering::Equal | Ordering::Greater => Err(stale_step(bucket)),
    }
}

/// Returns the refusal for a request whose bucket epoch is outdated.
pub(super) fn stale_step(bucket: BucketId) -> Error {
    Refusal::BucketInTransition { bucket }.into()
}

/// Whether the bucket was drained. Call this only for a bucket that has no row, because the result is `true`
/// for every id below the bucket horizon, even if that bucket still exists.
fn was_drained(context: &CommandContext<'_>, bucket: BucketId) -> Result<bool, StoreError> {
    let horizon = context.get(&key::data::bucket_horizon())?;
    if horizon.is_some_and(|row| bucket < row.horizon) {
        return Ok(true);
    }
    context.has_index_row(&key::data::drained_bucket(bucket))
}

/// Records permanently that a bucket was drained, so that a delayed request cannot open the bucket again.
///
/// All buckets with ids below `opened_below` were opened at some time. If one of them does not exist, it was
/// drained. The highest `opened_below` so far is therefore stored as the bucket horizon, and only drained
/// buckets with ids at or above the horizon need an index row.
fn record_drained(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    opened_below: BucketId,
) -> Result<(), StoreError> {
    let stored = context.get(&key::data::bucket_horizon())?;
    let before = stored.map_or(BucketId::new(0), |row| row.horizon);
    let horizon = before.max(opened_below);
    if bucket >= horizon {
        context.put_index_row(key::data::drained_bucket(bucket));
    }
    if horizon == before {
        return Ok(());
    }
    context.put(key::data::bucket_horizon(), &BucketHorizonRow { horizon });
    let mut covered = Vec::new();
    let mut cursor = record::table_cursor_at(context.rows(), &key::data::drained_buckets())?;
    while let Some((row_key, _)) = cursor.current()
        && covered.len() < MAX_DRAINED_REMOVALS
    {
        match key::data::parse_drained_bucket(row_key)? {
            Some(drained) if drained < horizon => covered.push(drained),
            _ => break,
        }
        cursor.next()?;
    }
    drop(cursor);
    for drained in covered {
        context.delete(key::data::drained_bucket(drained));
    }
    Ok(())
}

/// Returns at most `limit` open uploads of a bucket, in listing order.
fn first_uploads(
    context: &CommandContext<'_>,
    bucket: BucketId,
    limit: usize,
) -> Result<Vec<(UploadKey, UploadInfo)>, StoreError> {
    let prefix = key::data::upload_entry_prefix(bucket, "");
    let mut uploads = Vec::new();
    let mut cursor = record::cursor_at(context.rows(), &prefix, &prefix)?;
    while uploads.len() < limit {
        let Some((row_key, _)) = cursor.current().filter(|(key, _)| key.starts_with(&prefix))
        else {
            break;
        };
        let (upload, _) = key::data::parse_upload_entry(row_key)?;
        match context.get(&key::data::upload(&upload))? {
            Some(UploadRow::Open(info)) => uploads.push((upload, info)),
            Some(UploadRow::Completed { .. }) | None => {
                return Err(StoreError::Inconsistent {
                    reason: "a listed upload is not open",
                });
            }
        }
        cursor.next()?;
    }
    Ok(uploads)
}
