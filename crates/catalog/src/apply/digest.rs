//! Keeps the digest of the referenced blobs of each placement group, and builds it for older stores.

use bytes::Bytes;
use cairn_types::digest::Digest;
use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::DIGEST_VERSION;

use super::context::CommandContext;
use crate::record::blob::BlobRow;
use crate::record::group::Digested;
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Number of blob rows per step of the build. Each costs a random read, for which other commands wait.
const BUILD_STEP_LEN: usize = 500;

/// Adds `change` to the digest that covers `blob`, unless the build has yet to reach the blob.
pub(super) fn add(
    context: &mut CommandContext<'_>,
    blob: BlobId,
    change: Digest,
) -> Result<(), StoreError> {
    if !context.group_row().digested.contains(blob) {
        return Ok(());
    }
    let row_key = key::data::digest(blob.placement_group());
    let mut digest = context.get(&row_key)?.unwrap_or_default();
    digest.add(change);
    if digest == Digest::default() {
        context.delete(row_key);
    } else {
        context.put(row_key, &digest);
    }
    Ok(())
}

/// Makes a step of the build: the first one as soon as the apply version allows, and further ones if `is_requested`.
pub(super) fn build(
    context: &mut CommandContext<'_>,
    is_requested: bool,
) -> Result<(), StoreError> {
    if context.apply_version() < DIGEST_VERSION || context.group() == GroupId::ROOT {
        return Ok(());
    }
    let from = match context.group_row().digested {
        Digested::Nothing => BlobId::from_bits(0),
        Digested::Before(end) if is_requested => end,
        Digested::Before(_) | Digested::All => return Ok(()),
    };
    let (rows, digested) = read_step(context.rows(), from)?;
    context.group_row().digested = digested;
    for (blob, row) in rows {
        match row {
            BlobRow::Referenced(referrers) => {
                let digest = referrers.first.digest(context.rows(), blob)?;
                add(context, blob, digest)?;
            }
            BlobRow::Freed { .. } => context.put_index_row(key::data::freed_id(blob)),
            BlobRow::Condemned { .. } => {}
        }
    }
    Ok(())
}

/// Returns the rows of one step, and the state after it.
fn read_step(
    store: &dyn Store,
    from: BlobId,
) -> Result<(Vec<(BlobId, BlobRow)>, Digested), StoreError> {
    let mut rows = Vec::new();
    let mut cursor = record::table_cursor_at(store, key::data::blob(from).as_bytes())?;
    while let Some((row_key, value)) = cursor.current()
        && let Some(blob) = key::data::parse_blob(row_key)?
    {
        if rows.len() == BUILD_STEP_LEN {
            return Ok((rows, Digested::Before(blob)));
        }
        rows.push((blob, record::decode(Bytes::copy_from_slice(value))?));
        cursor.next()?;
    }
    Ok((rows, Digested::All))
}
