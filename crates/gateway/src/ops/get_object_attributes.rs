//! `GetObjectAttributes`.

use std::sync::Arc;

use cairn_engine::{Engine, READ_ATTEMPTS_MAX, ReadError};
use cairn_s3::encryption::CustomerKeyUse;
use cairn_s3::input::{ObjectAttribute, ObjectAttributesInput};
use cairn_s3::operations::Operation;
use cairn_s3::output::{ObjectAttributesOutput, PartAttributes, describes_parts};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, ObjectVersion, PartSpan};

use super::{OperationContext, OperationResult, with_index};
use crate::api_error::ApiError;
use crate::authorize::BucketAccess;

/// Returns the requested attributes of an object.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = ObjectAttributesInput::parse(&context.request())?;
    let access = context.bucket_access()?;
    for _ in 0..READ_ATTEMPTS_MAX {
        let object = access.stored_version(&input.key, input.version, context.action(), false);
        let object = object.await?;
        let read = Operation::GetObject.row().action;
        access
            .authorize(access.check_on(read, &object.value, input.version))
            .await?;
        context
            .gateway
            .authorize_checksums(access, &object.value.headers)?;
        let stored = &object.value.headers;
        let customer = input.customer_key.as_ref();
        context
            .gateway
            .check_customer_key(stored, customer, CustomerKeyUse::Version)
            .await?;
        let Some(parts) = parts(access, &input, &object.value).await? else {
            // The version was replaced before its parts were looked up: look up the new one.
            continue;
        };
        let output = ObjectAttributesOutput {
            input: &input,
            object: &object.value,
            parts: &parts,
        };
        return Ok(with_index(object.index, output.to_response()));
    }
    Err(ReadError::Superseded.into())
}

/// Returns the requested parts under their positions, by which `GetObject` reads them. Returns `None` if
/// the version was replaced meanwhile.
async fn parts(
    access: &BucketAccess,
    input: &ObjectAttributesInput,
    object: &ObjectVersion,
) -> Result<Option<Vec<PartAttributes>>, ApiError> {
    let (Content::Parts { upload, .. }, Some(parts)) =
        (&object.content, object.content.shown_parts())
    else {
        return Ok(Some(Vec::new()));
    };
    let limit = usize::try_from(input.limit).unwrap_or(usize::MAX);
    let following = parts.iter().zip(1..).skip(input.after.into());
    let page: Vec<(&PartSpan, u16)> = following.take(limit).collect();
    let includes =
        input.includes(ObjectAttribute::ObjectParts) && describes_parts(object, input.dialect);
    let Some((first, _)) = page.first().filter(|_| includes) else {
        return Ok(Some(Vec::new()));
    };
    if object.content.is_sliced() {
        let slices = page.iter().map(|&(slice, position)| PartAttributes {
            number: position,
            len: slice.len,
            checksum: None,
        });
        return Ok(Some(slices.collect()));
    }
    let look_up = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let uploads = engine.uploads();
        let from = first.number;
        let found = uploads.part_contents(&bucket, &object.key, *upload, from, input.limit);
        Ok(found.await?)
    };
    let found = access.retry_on_settings_change(look_up).await?;
    if found.len() < page.len() {
        return Ok(None);
    }
    let rows = found.into_iter().zip(page);
    let parts = rows.map(|(part, (_, position))| PartAttributes {
        number: position,
        len: part.len,
        checksum: part.checksum,
    });
    Ok(Some(parts.collect()))
}
