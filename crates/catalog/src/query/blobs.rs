//! Queries for the garbage collection and the status of a group.

use bytes::Bytes;
use cairn_types::id::BlobId;
use cairn_types::namespace::DataView;
use cairn_types::namespace::data::{FreedBlob, GroupStatus};

use super::{check_limit, malformed};
use crate::error::Error;
use crate::record::blob::BlobRow;
use crate::store::{Store, StoreError};
use crate::{hash, key, record};

/// Maximum number of blobs per query.
const MAX_BLOBS: usize = 1_000;

/// Returns a page of freed blobs, oldest first.
pub(super) fn freed(
    store: &dyn Store,
    after: Option<&FreedBlob>,
    limit: u32,
) -> Result<DataView, Error> {
    let limit = check_limit(limit, 1, 1_000)?;
    let mut blobs = Vec::new();
    let mut cursor = store.cursor_before(&key::after_prefix(key::data::freed_blobs()));
    match after {
        None => cursor.seek(&key::data::freed_blobs())?,
        Some(after) => {
            let last = key::data::freed(after.freed, after.blob);
            cursor.seek(last.as_bytes())?;
            if cursor
                .current()
                .is_some_and(|(found, _)| found == last.as_bytes())
            {
                cursor.next()?;
            }
        }
    }
    while blobs.len() < limit {
        let Some((row_key, _)) = cursor.current() else {
            break;
        };
        let Some((freed, blob)) = key::data::parse_freed(row_key)? else {
            break;
        };
        let Some(BlobRow::Freed { replaced_at, .. }) = record::get(store, &key::data::blob(blob))?
        else {
            let reason = "a blob in the freed index is not in state freed";
            return Err(StoreError::Inconsistent { reason }.into());
        };
        blobs.push(FreedBlob {
            blob,
            freed,
            replaced_at,
        });
        cursor.next()?;
    }
    Ok(DataView::FreedBlobs(blobs))
}

/// Returns the blobs in `blobs` that no version or part refers to.
pub(super) fn unreferenced(store: &dyn Store, blobs: &[BlobId]) -> Result<DataView, Error> {
    if blobs.is_empty() || blobs.len() > MAX_BLOBS {
        return Err(malformed("a query must name 1 to 1000 blobs").into());
    }
    let mut unreferenced = Vec::new();
    for &blob in blobs {
        match record::get(store, &key::data::blob(blob))? {
            Some(BlobRow::Referenced(_)) => {}
            Some(BlobRow::Freed { .. } | BlobRow::Condemned { .. }) | None => {
                unreferenced.push(blob);
            }
        }
    }
    Ok(DataView::UnreferencedBlobs(unreferenced))
}

/// Scans at most `MAX_BLOBS` blobs of one placement group, starting at `from`, and counts the referenced ones.
/// The rows of a placement group's blobs are adjacent, because a blob id begins with the placement group id.
///
/// A count from `BlobId::first_in` is taken from the digest, as one page. Only rows prove that a group is empty.
pub(super) fn count(store: &dyn Store, from: BlobId) -> Result<DataView, Error> {
    if from == BlobId::first_in(from.placement_group())
        && let Some(digest) = super::digest::stored(store, from.placement_group())?
        && digest.blobs > 0
    {
        let referenced = digest.blobs;
        let next = None;
        return Ok(DataView::BlobCount { referenced, next });
    }
    let mut visited = 0;
    let mut referenced = 0;
    let mut next = None;
    let mut cursor = record::table_cursor_at(store, key::data::blob(from).as_bytes())?;
    while let Some((row_key, value)) = cursor.current()
        && let Some(blob) = key::data::parse_blob(row_key)?
        && blob.placement_group() == from.placement_group()
    {
        if visited == MAX_BLOBS {
            next = Some(blob);
            break;
        }
        let row: BlobRow = record::decode(Bytes::copy_from_slice(value))?;
        referenced += u64::from(matches!(row, BlobRow::Referenced(_)));
        visited += 1;
        cursor.next()?;
    }
    Ok(DataView::BlobCount { referenced, next })
}

/// Returns the clock, the collection horizon, the blob counts and the state hash of the group.
pub(super) fn status(store: &dyn Store) -> Result<DataView, Error> {
    let collection = record::get(store, &key::data::collection())?.unwrap_or_default();
    let row = record::get(store, &key::group())?.unwrap_or_default();
    let corrected = row.corrections().last().map(|last| last.to);
    Ok(DataView::Status(GroupStatus {
        clock: row.clock,
        step: row.step(),
        corrected: corrected.unwrap_or_default(),
        horizon: collection.horizon,
        freed_blobs: collection.freed,
        condemned_blobs: collection.condemned,
        degraded_blobs: collection.degraded,
        state_hash: hash::state_hash(store)?,
    }))
}
