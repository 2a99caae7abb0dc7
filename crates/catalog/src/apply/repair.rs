//! Records the results of repair and re-encoding: blobs that are whole again, and blobs that replace others.

use cairn_types::encryption::AES_256_GCM;
use cairn_types::id::BlobId;
use cairn_types::namespace::data::Sharers;
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::object::{Content, Extent};
use cairn_types::storage_class::StorageClass;

use super::context::CommandContext;
use super::limits::BodyForm;
use super::{blob, limits};
use crate::error::Error;
use crate::key;
use crate::record::blob::{BlobReferrer, BlobRow};
use crate::record::object::VersionRow;
use crate::record::upload::UploadRow;
use crate::store::StoreError;

/// Removes blobs from the table of degraded blobs. The extents keep the list of shards that were missing at
/// the commit, so that no version has to be rewritten.
pub(super) fn mark_repaired(
    context: &mut CommandContext<'_>,
    blobs: &[BlobId],
) -> Result<DataReply, Error> {
    limits::check_item_count(blobs.len())?;
    for &repaired in blobs {
        blob::forget_degraded(context, repaired)?;
    }
    Ok(DataReply::Done)
}

/// Replaces a blob by `new` in the selected versions or parts, and frees the blob if no others refer to it. Without
/// a selection, the blob must not be shared. Lengths stay the same, so no counter changes.
pub(super) fn replace(
    context: &mut CommandContext<'_>,
    old: BlobId,
    new: &[Extent],
    sharers: Option<Sharers>,
) -> Result<DataReply, Error> {
    limits::check_item_count(new.len())?;
    if new.iter().any(|extent| !extent.missing_shards.is_empty()) {
        return Err(limits::malformed("a replacement must not have missing shards").into());
    }
    let mut selected = Vec::new();
    for referrer in referrers_of(context, old)? {
        match sharers {
            None if !selected.is_empty() => return Err(Refusal::InvalidObjectState.into()),
            Some(sharers) if !is_selected(context, &referrer, sharers)? => {}
            _ => selected.push(referrer),
        }
    }
    let Some((first, others)) = selected.split_first() else {
        for extent in new {
            if referrers_of(context, extent.blob)?.is_empty() {
                return Err(Refusal::NoSuchVersion.into());
            }
        }
        return Ok(DataReply::Done);
    };
    blob::check_new(context, new)?;
    for referrer in &selected {
        rewrite(context, referrer, old, new)?;
    }
    blob::add_references(context, first, new)?;
    for referrer in others {
        blob::share(context, referrer, new, selected.len())?;
    }
    Ok(DataReply::Done)
}

/// Puts `new` into the row of one version or part, and removes its reference to `old`.
fn rewrite(
    context: &mut CommandContext<'_>,
    referrer: &BlobReferrer,
    old: BlobId,
    new: &[Extent],
) -> Result<(), Error> {
    let replaced = match referrer {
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
    Ok(blob::free_replaced(context, referrer, &replaced)?)
}

fn referrers_of(
    context: &CommandContext<'_>,
    blob: BlobId,
) -> Result<Vec<BlobReferrer>, StoreError> {
    Ok(match context.get(&key::data::blob(blob))? {
        Some(BlobRow::Referenced(referrers)) => referrers.all().cloned().collect(),
        Some(BlobRow::Freed { .. } | BlobRow::Condemned { .. }) | None => Vec::new(),
    })
}

/// Whether a referrer is among `sharers`. A part that awaits its cleanup counts as `STANDARD`, as in a `BlobEntry`.
fn is_selected(
    context: &CommandContext<'_>,
    referrer: &BlobReferrer,
    sharers: Sharers,
) -> Result<bool, StoreError> {
    if sharers == Sharers::All {
        return Ok(true);
    }
    let (bucket, key, order) = match referrer {
        BlobReferrer::Version { bucket, key, order } => (*bucket, key, *order),
        BlobReferrer::Part { upload, .. } => match context.get(&key::data::upload(upload))? {
            Some(UploadRow::Completed { order }) => (upload.bucket, &upload.key, order),
            Some(UploadRow::Open(info)) => {
                return Ok(sharers == Sharers::Class(info.headers.storage_class));
            }
            None => return Ok(sharers == Sharers::Class(StorageClass::Standard)),
        },
    };
    let row = context.get(&key::data::version(bucket, key, order))?;
    let object = row.and_then(VersionRow::into_object);
    let object = object.ok_or_else(BlobReferrer::dangling)?;
    Ok(sharers == Sharers::Class(object.headers.storage_class)
        || sharers == Sharers::Version(object.id(order)))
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
