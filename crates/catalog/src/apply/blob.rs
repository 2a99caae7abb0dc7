//! Tracks the state of blobs. One row per blob holds its state (referenced, freed or condemned), so a blob is
//! never in two states. A blob has no row before it is committed or condemned, and none after garbage
//! collection has deleted the row.

use std::collections::BTreeSet;

use cairn_types::digest::Digest;
use cairn_types::id::BlobId;
use cairn_types::namespace::{DataReply, REPLACED_BYTES_VERSION, Refusal};
use cairn_types::object::Extent;
use cairn_types::time::Timestamp;

use super::context::{CommandContext, subtract};
use super::{digest, limits};
use crate::error::Error;
use crate::record::blob::{BlobReferrer, BlobRow, DegradedRow};
use crate::store::StoreError;
use crate::{key, record};

/// Checks that new blobs may be committed: they belong to this group and nothing refers to them yet.
///
/// Blobs that are freed, condemned or older than the collection horizon are refused, because their shards may
/// already be removed.
pub(super) fn check_new(context: &mut CommandContext<'_>, extents: &[Extent]) -> Result<(), Error> {
    if extents.is_empty() {
        return Ok(());
    }
    let horizon = context.collection()?.horizon;
    let mut seen = BTreeSet::new();
    for extent in extents {
        let blob = extent.blob;
        if blob.group() != context.group() {
            return Err(limits::malformed("the blob belongs to another group").into());
        }
        if !seen.insert(blob) {
            return Err(limits::malformed("the blob is listed twice").into());
        }
        if is_before_horizon(blob, horizon) {
            return Err(Refusal::BlobCondemned { blob }.into());
        }
        match context.get(&key::data::blob(blob))? {
            None => {}
            Some(BlobRow::Referenced(_)) => {
                return Err(limits::malformed("the blob is already committed").into());
            }
            Some(BlobRow::Freed { .. } | BlobRow::Condemned { .. }) => {
                return Err(Refusal::BlobCondemned { blob }.into());
            }
        }
    }
    Ok(())
}

/// Records that `referrer` refers to the blobs of `extents`. Also records any missing shards of these blobs.
/// The blobs must have passed `check_new`.
pub(super) fn add_references(
    context: &mut CommandContext<'_>,
    referrer: &BlobReferrer,
    extents: &[Extent],
) -> Result<(), StoreError> {
    for extent in extents {
        let row = BlobRow::Referenced(referrer.clone().into());
        context.put(key::data::blob(extent.blob), &row);
        digest::add(context, extent.blob, Digest::of(extent))?;
        if !extent.missing_shards.is_empty() {
            let row = DegradedRow {
                missing_shards: extent.missing_shards.clone(),
            };
            context.put(key::data::degraded(extent.blob), &row);
            context.collection()?.degraded += 1;
        }
    }
    Ok(())
}

/// Adds a referrer to referenced blobs. Refuses if a blob would then have more than `limit` referrers.
pub(super) fn share(
    context: &mut CommandContext<'_>,
    referrer: &BlobReferrer,
    extents: &[Extent],
    limit: usize,
) -> Result<(), Error> {
    for extent in extents {
        let row_key = key::data::blob(extent.blob);
        match context.get(&row_key)? {
            Some(BlobRow::Referenced(mut referrers)) if referrers.all().count() < limit => {
                referrers.others.push(referrer.clone());
                context.put(row_key, &BlobRow::Referenced(referrers));
            }
            _ => return Err(Refusal::NotShareable.into()),
        }
    }
    Ok(())
}

/// Removes the references of a version or part that is removed, and frees the blobs that have no others.
pub(super) fn free(
    context: &mut CommandContext<'_>,
    referrer: &BlobReferrer,
    extents: &[Extent],
) -> Result<(), StoreError> {
    extents
        .iter()
        .try_for_each(|extent| release(context, referrer, extent, false))
}

/// Marks blobs as freed that are in no digest, such as new ones that turn out not to be needed.
pub(super) fn free_unreferenced(
    context: &mut CommandContext<'_>,
    extents: &[Extent],
) -> Result<(), StoreError> {
    extents
        .iter()
        .try_for_each(|extent| mark_freed(context, extent, 0))
}

/// Like [`free`] for a version or part that lives on with another copy of the bytes. Restored metadata may refer
/// to the blobs, so they are counted in `ReplacedBytes` when they are freed.
pub(super) fn free_replaced(
    context: &mut CommandContext<'_>,
    referrer: &BlobReferrer,
    extents: &[Extent],
) -> Result<(), StoreError> {
    let is_counted = context.apply_version() >= REPLACED_BYTES_VERSION;
    extents
        .iter()
        .try_for_each(|extent| release(context, referrer, extent, is_counted))
}

/// Removes one reference, and frees the blob if that was the last one.
fn release(
    context: &mut CommandContext<'_>,
    referrer: &BlobReferrer,
    extent: &Extent,
    mut is_replaced: bool,
) -> Result<(), StoreError> {
    let row_key = key::data::blob(extent.blob);
    if let Some(BlobRow::Referenced(mut left)) = context.get(&row_key)? {
        is_replaced |= left.was_replaced;
        if !left.others.is_empty() {
            if left.first == *referrer {
                left.first = left.others.remove(0);
            }
            left.others.retain(|other| other != referrer);
            left.was_replaced = is_replaced;
            context.put(row_key, &BlobRow::Referenced(left));
            return Ok(());
        }
    }
    digest::add(context, extent.blob, Digest::of(extent).negated())?;
    if !is_replaced {
        return mark_freed(context, extent, 0);
    }
    let shard_len = extent.stored_len.div_ceil(extent.profile.k() as u64).max(1);
    let replaced = &mut context.collection()?.replaced;
    let replaced_at = replaced
        .total
        .saturating_add(shard_len.saturating_mul(extent.profile.width() as u64));
    replaced.total = replaced_at;
    mark_freed(context, extent, replaced_at)
}

fn mark_freed(
    context: &mut CommandContext<'_>,
    extent: &Extent,
    replaced_at: u64,
) -> Result<(), StoreError> {
    let freed = context.date();
    context.put(
        key::data::blob(extent.blob),
        &BlobRow::Freed { freed, replaced_at },
    );
    context.put_index_row(key::data::freed(freed, extent.blob));
    if context.group_row().digested.contains(extent.blob) {
        context.put_index_row(key::data::freed_id(extent.blob));
    }
    context.collection()?.freed += 1;
    // Only blobs that were committed with missing shards can have a row in the table of degraded blobs.
    if !extent.missing_shards.is_empty() {
        forget_degraded(context, extent.blob)?;
    }
    Ok(())
}

/// Removes a blob from the table of degraded blobs, if it is there.
pub(super) fn forget_degraded(
    context: &mut CommandContext<'_>,
    blob: BlobId,
) -> Result<(), StoreError> {
    if context.get(&key::data::degraded(blob))?.is_none() {
        return Ok(());
    }
    context.delete(key::data::degraded(blob));
    let degraded = &mut context.collection()?.degraded;
    subtract(degraded, 1, "the degraded blob count is too low")
}

/// Condemns blobs so that they can no longer be committed. Skips referenced and replaced blobs, and returns all
/// others.
///
/// Some blobs cannot be committed anyway: those that are freed, already condemned or older than the
/// collection horizon. They are returned too, but nothing is written for them.
pub(super) fn condemn(
    context: &mut CommandContext<'_>,
    blobs: &[BlobId],
) -> Result<DataReply, Error> {
    limits::check_item_count(blobs.len())?;
    let condemned = context.clock();
    let horizon = context.collection()?.horizon;
    let mut unreferenced = Vec::new();
    for &blob in blobs {
        if blob.group() != context.group() {
            return Err(limits::malformed("the blob belongs to another group").into());
        }
        match context.get(&key::data::blob(blob))? {
            Some(
                BlobRow::Referenced(_)
                | BlobRow::Freed {
                    replaced_at: 1.., ..
                },
            ) => continue,
            Some(BlobRow::Freed { .. } | BlobRow::Condemned { .. }) => {}
            None if is_before_horizon(blob, horizon) => {}
            None => {
                context.put(key::data::blob(blob), &BlobRow::Condemned { condemned });
                context.put_index_row(key::data::condemned(blob));
                context.collection()?.condemned += 1;
            }
        }
        unreferenced.push(blob);
    }
    Ok(DataReply::Condemned(unreferenced))
}

/// Deletes the rows of freed and condemned blobs after the caller has removed their shards. Skips other
/// blobs.
///
/// A delayed request may still try to commit a condemned blob. The blob's row is therefore kept until the
/// blob is older than the collection horizon.
pub(super) fn forget(
    context: &mut CommandContext<'_>,
    blobs: &[BlobId],
) -> Result<DataReply, Error> {
    limits::check_item_count(blobs.len())?;
    let horizon = context.collection()?.horizon;
    for &blob in blobs {
        match context.get(&key::data::blob(blob))? {
            Some(BlobRow::Freed { freed, replaced_at }) => {
                context.delete(key::data::blob(blob));
                context.delete(key::data::freed(freed, blob));
                if context.group_row().digested.contains(blob) {
                    context.delete(key::data::freed_id(blob));
                }
                let collection = context.collection()?;
                collection.replaced.released = collection.replaced.released.max(replaced_at);
                subtract(&mut collection.freed, 1, "the freed blob count is too low")?;
            }
            Some(BlobRow::Condemned { .. }) if is_before_horizon(blob, horizon) => {
                forget_condemned(context, blob)?;
            }
            Some(BlobRow::Condemned { .. } | BlobRow::Referenced(_)) | None => {}
        }
    }
    Ok(DataReply::Done)
}

/// Raises the collection horizon; a lower value has no effect. Condemned blobs older than the new horizon no
/// longer need their rows. The cleanup after this and later commands deletes those rows.
pub(super) fn raise_horizon(
    context: &mut CommandContext<'_>,
    horizon: Timestamp,
) -> Result<DataReply, Error> {
    // If the horizon were ahead of the clock, blobs that are being written now could not be committed.
    if horizon > context.clock() {
        return Err(limits::malformed("the horizon is later than the group's clock").into());
    }
    let collection = context.collection()?;
    let is_raised = horizon > collection.horizon;
    collection.horizon = collection.horizon.max(horizon);
    context.group_row().has_condemned_to_forget |= is_raised;
    Ok(DataReply::Done)
}

/// Deletes the rows of at most `limit` condemned blobs that are older than the collection horizon.
pub(super) fn forget_condemned_before_horizon(
    context: &mut CommandContext<'_>,
    limit: usize,
) -> Result<(), StoreError> {
    if !context.group_row().has_condemned_to_forget {
        return Ok(());
    }
    let horizon = context.collection()?.horizon;
    let blobs = condemned_before_horizon(context, horizon, limit)?;
    context.group_row().has_condemned_to_forget = blobs.len() == limit;
    for blob in blobs {
        forget_condemned(context, blob)?;
    }
    Ok(())
}

fn is_before_horizon(blob: BlobId, horizon: Timestamp) -> bool {
    blob.time_ms() < horizon.as_millis()
}

/// Returns at most `limit` condemned blobs that are older than the horizon, oldest first.
fn condemned_before_horizon(
    context: &CommandContext<'_>,
    horizon: Timestamp,
    limit: usize,
) -> Result<Vec<BlobId>, StoreError> {
    let mut blobs = Vec::new();
    let mut cursor = record::table_cursor_at(context.rows(), &key::data::condemned_blobs())?;
    while let Some((row_key, _)) = cursor.current() {
        match key::data::parse_condemned(row_key)? {
            Some((created, blob)) if created < horizon && blobs.len() < limit => {
                blobs.push(blob);
            }
            _ => break,
        }
        cursor.next()?;
    }
    Ok(blobs)
}

fn forget_condemned(context: &mut CommandContext<'_>, blob: BlobId) -> Result<(), StoreError> {
    context.delete(key::data::blob(blob));
    context.delete(key::data::condemned(blob));
    let count = &mut context.collection()?.condemned;
    subtract(count, 1, "the condemned blob count is too low")
}
