//! Replaces the sealed data keys of versions and open uploads.

use cairn_types::namespace::DataReply;
use cairn_types::namespace::data::{DataKeyHolder, HolderId, ResealedDataKey, UploadKey};
use cairn_types::object::ObjectHeaders;

use super::context::CommandContext;
use super::{limits, upload};
use crate::error::Error;
use crate::key;
use crate::record::object::VersionRow;
use crate::record::upload::UploadRow;

/// Replaces each sealed key that is still stored in its old form.
pub(super) fn reseal(
    context: &mut CommandContext<'_>,
    keys: &[ResealedDataKey],
) -> Result<DataReply, Error> {
    limits::check_item_count(keys.len())?;
    for resealed in keys {
        limits::check_sealed_key(&resealed.new)?;
        let DataKeyHolder { bucket, key, id } = &resealed.holder;
        match *id {
            HolderId::Version(id) => {
                if let Some(VersionRow::Object(mut object)) = context.version(*bucket, key, id)?
                    && replace_key(&mut object.headers, resealed)
                {
                    let row_key = key::data::version(*bucket, key, id.order());
                    context.put(row_key, &VersionRow::Object(object));
                }
            }
            HolderId::Upload(upload) => {
                let upload = UploadKey {
                    bucket: *bucket,
                    key: key.clone(),
                    upload,
                };
                if let Some(mut info) = upload::find_open(context, &upload)?
                    && replace_key(&mut info.headers, resealed)
                {
                    context.put(key::data::upload(&upload), &UploadRow::Open(info));
                }
            }
        }
    }
    Ok(DataReply::Done)
}

/// Stores the new sealed key if `headers` contain the old one. Returns whether they did.
fn replace_key(headers: &mut ObjectHeaders, resealed: &ResealedDataKey) -> bool {
    match &mut headers.encryption {
        Some(encryption) if encryption.sealed_key == resealed.old => {
            encryption.sealed_key = resealed.new.clone();
            true
        }
        Some(_) | None => false,
    }
}
