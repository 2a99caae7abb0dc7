//! `CreateMultipartUpload`.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_s3::input::{CreateUploadInput, UploadInput};
use cairn_s3::output::upload_created;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::NewUpload;

use super::{OperationContext, OperationResult, with_index};
use crate::encryption::ChosenEncryption;

/// Creates a multipart upload, with the data key for all its parts.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = context.parse_write(CreateUploadInput::parse).await?;
    let access = context.bucket_access()?;
    let settings = &context.resolve_settings(input.settings).await?;
    let key = &input.key;
    let requested = &input.upload;
    let gateway = context.gateway;
    let requested_encryption = &input.encryption;
    let create = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let mut upload = NewUpload {
            settings: access.new_object_settings(settings).await?,
            initiator: (access.caller().writer(&access.rules()))
                .filter(|account| account.as_str() != bucket.owner)
                .cloned(),
            ..requested.clone()
        };
        let encryption = ChosenEncryption::choose(gateway, access, requested_encryption, Some(0));
        let encryption = encryption.await?;
        upload.headers.encryption = encryption.stored();
        let created = engine.uploads().create(&bucket, key, &upload).await?;
        Ok((created, encryption))
    };
    let (created, mut encryption) = access.retry_on_settings_change(create).await?;
    let target = UploadInput {
        bucket: input.bucket,
        key: input.key,
        upload: created.value.upload,
    };
    let mut response = upload_created(&target, input.upload.checksum);
    let headers = response.headers_mut();
    let rules = access.rules();
    encryption.report(gateway, headers);
    rules.report_abort(headers, &target.key, created.value.initiated);
    Ok(with_index(created.index, response))
}
