//! `PutObject`.

use cairn_s3::input::PutObjectInput;
use cairn_s3::output::object_stored;
use cairn_types::checksum::ChecksumAlgorithm;

use super::commit::{NewObject, commit};
use super::{OperationContext, OperationResult, quota, with_index};
use crate::request_body::RequestBody;

/// Stores an object. As in S3, an object without a declared checksum gets a CRC-64/NVME.
pub(super) async fn serve(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let input = PutObjectInput::parse(&context.request())?;
    let len = input.body.len();
    let access = context.bucket_access()?;
    let target = context.target(&input.key)?;
    let settings = context.resolve_settings(input.settings).await?;
    // Rejects an invalid ACL before the body is read. The commit determines the final settings.
    access.new_object_settings(&settings).await?;
    quota::check_len(access, len).await?;
    let source = context.verified_body(body, input.body, Some(ChecksumAlgorithm::DEFAULT));
    let staged = context.request_engine.stage(&target, len, source);
    let staged = staged.await?;
    let object = NewObject {
        key: input.key,
        headers: input.headers,
        settings,
        condition: input.condition,
    };
    let stored = commit(access, &object, staged).await?;
    Ok(with_index(stored.index, object_stored(&stored.value)))
}
