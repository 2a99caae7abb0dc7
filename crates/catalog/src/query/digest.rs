//! Query for the digest of a placement group, with the blobs on which metadata and disks may differ for now.

use bytes::Bytes;
use cairn_types::digest::{BlobDigest, Digest, MAX_LISTED_BLOBS};
use cairn_types::id::{BlobId, PlacementGroupId};

use crate::record::blob::{BlobReferrer, BlobRow};
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Maximum number of degraded blobs. Each costs two random reads.
const MAX_DEGRADED: usize = 1_000;

/// Length of a table's tag and the placement group with which a blob id begins.
const GROUP_PREFIX_LEN: usize = 5;

/// Returns the digest of all referenced blobs of a placement group; `None` if it is not built yet.
pub(super) fn stored(
    store: &dyn Store,
    group: PlacementGroupId,
) -> Result<Option<Digest>, StoreError> {
    let row = record::get(store, &key::group())?.unwrap_or_default();
    if !row.digested.contains(BlobId::last_in(group)) {
        return Ok(None);
    }
    let digest = record::get(store, &key::data::digest(group))?;
    Ok(Some(digest.unwrap_or_default()))
}

/// Answers `DataQuery::BlobDigest`. Cost: up to three seeks, and the rows of the listed blobs.
pub(super) fn with_lists(
    store: &dyn Store,
    recent_from: BlobId,
) -> Result<Option<BlobDigest>, StoreError> {
    let group = recent_from.placement_group();
    let Some(digest) = stored(store, group)? else {
        return Ok(None);
    };
    let mut view = BlobDigest {
        digest,
        ..BlobDigest::default()
    };
    let counts = record::get(store, &key::data::collection())?.unwrap_or_default();
    // The counts spare seeks through tables that have only deleted rows.
    if counts.freed > 0 {
        let from = key::data::freed_id(BlobId::first_in(group));
        for (row_key, _) in rows(store, from.as_bytes(), MAX_LISTED_BLOBS)? {
            view.freed.extend(key::data::parse_freed_id(&row_key)?);
        }
    }
    if counts.degraded > 0 {
        let from = key::data::degraded(BlobId::first_in(group));
        for (row_key, _) in rows(store, from.as_bytes(), MAX_DEGRADED)? {
            view.degraded.extend(key::data::parse_degraded(&row_key)?);
        }
    }
    let from = key::data::blob(recent_from);
    let recent = rows(store, from.as_bytes(), MAX_LISTED_BLOBS)?;
    let listed = recent.len() + view.freed.len() + view.degraded.len();
    if listed > MAX_LISTED_BLOBS || view.degraded.len() > MAX_DEGRADED {
        return Ok(None);
    }
    for (row_key, value) in recent {
        if let BlobRow::Referenced(_) = record::decode(value)? {
            let blob = key::data::parse_blob(&row_key)?;
            view.recent
                .extend(blob.filter(|blob| view.degraded.binary_search(blob).is_err()));
        }
    }
    for &blob in &view.degraded {
        let Some(BlobRow::Referenced(referrers)) = record::get(store, &key::data::blob(blob))?
        else {
            return Err(BlobReferrer::dangling());
        };
        view.digest
            .add(referrers.first.digest(store, blob)?.negated());
    }
    Ok(Some(view))
}

/// Returns the rows from the key `from` to the end of its placement group. Stops once there are more than `limit`.
fn rows(store: &dyn Store, from: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
    let (prefix, _) = from.split_at(GROUP_PREFIX_LEN);
    let mut cursor = record::cursor_at(store, prefix, from)?;
    let mut rows = Vec::new();
    while let Some((row_key, value)) = cursor.current()
        && row_key.starts_with(prefix)
        && rows.len() <= limit
    {
        rows.push((row_key.to_vec(), Bytes::copy_from_slice(value)));
        cursor.next()?;
    }
    Ok(rows)
}
