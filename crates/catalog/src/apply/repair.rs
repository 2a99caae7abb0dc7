//! Records the results of repair and re-encoding: blobs that are whole again, and blobs that replace others.

use cairn_types::encryption::AES_256_GCM;
use cairn_types::id::BlobId;
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::object::{Content, Extent};

use super::context::CommandContext;
use super::limits::BodyForm;
use super::{blob, limits};
use crate::error::Error;
use crate::key;
use crate::record::blob::{BlobReferrer, BlobRow};
use crate::record::object::VersionRow;
use crate::store::{Store, StoreError};

/// Removes blobs from the table of degraded blobs. The extents keep the list of shards that were missing at
/// the commit, so that no version has to be rewritten.
pub(super) fn mark_repaired<S: Store>(
    context: &mut CommandContext<'_, S>,
    blobs: &[BlobId],
) -> Result<DataReply, Error> {
    limits::check_item_count(blobs.len())?;
    for &repaired in blobs {
        blob::forget_degraded(context, repaired)?;
    }
    Ok(DataReply::Done)
}

/// Replaces a blob by `new` in the version or part that refers to it, and frees the blob. Lengths stay the
/// same, so no counter changes.
pub(super) fn replace<S: Store>(
    context: &mut CommandContext<'_, S>,
    old: BlobId,
    new: &[Extent],
) -> Result<DataReply, Error> {
    limits::check_item_count(new.len())?;
    if new.iter().any(|extent| !extent.missing_shards.is_empty()) {
        return Err(limits::malformed("a replacement must not have missing shards").into());
    }
    let Some(referrer) = referrer_of(context, old)? else {
        for extent in new {
            if referrer_of(context, extent.blob)?.is_none() {
                return Err(Refusal::NoSuchVersion.into());
            }
        }
        return Ok(DataReply::Done);
    };
    blob::check_new(context, new)?;
    let replaced = match &referrer {
        BlobReferrer::Version { bucket, key, order } => {
            let row_key = key::data::version(*bucket, key, *order);
            let row = context.get(&row_key)?.and_then(VersionRow::into_object);
            let mut object = row.ok_or_else(BlobReferrer::dangling)?;
            let replaced = splice(&mut object.content, old, new)?;
            let form = BodyForm::of(&object.headers, context.apply_version());
            limits::check_content(object.len, &object.content, form)?;
            context.put(row_key, &VersionRow::Object(object));
            replaced
        }
        BlobReferrer::Part { upload, number } => {
            let row_key = key::data::part(upload, *number);
            let mut part = context.get(&row_key)?.ok_or_else(BlobReferrer::dangling)?;
            let replaced = splice(&mut part.content, old, new)?;
            // The headers are not available for a part that awaits its cleanup.
            let is_encrypted = replaced.iter().any(|extent| extent.cipher == AES_256_GCM);
            let form = BodyForm::new(is_encrypted, context.apply_version());
            limits::check_content(part.len, &part.content, form)?;
            context.put(row_key, &part);
            replaced
        }
    };
    blob::free_replaced(context, &replaced)?;
    blob::add_references(context, &referrer, new)?;
    Ok(DataReply::Done)
}

fn referrer_of<S: Store>(
    context: &CommandContext<'_, S>,
    blob: BlobId,
) -> Result<Option<BlobReferrer>, StoreError> {
    Ok(match context.get(&key::data::blob(blob))? {
        Some(BlobRow::Referenced(referrer)) => Some(referrer),
        Some(BlobRow::Freed { .. } | BlobRow::Condemned { .. }) | None => None,
    })
}

/// Puts `new` in the place of the extent of `old`, and returns that extent as a list of one.
fn splice(content: &mut Content, old: BlobId, new: &[Extent]) -> Result<Vec<Extent>, StoreError> {
    let Content::Extents(extents) = content else {
        return Err(BlobReferrer::dangling());
    };
    let at = extents.iter().position(|extent| extent.blob == old);
    let at = at.ok_or_else(BlobReferrer::dangling)?;
    Ok(extents.splice(at..=at, new.iter().cloned()).collect())
}
