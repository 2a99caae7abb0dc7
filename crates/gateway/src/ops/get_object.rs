//! `GetObject` and `HeadObject`.

mod body;
mod head;

use cairn_cluster_client::Indexed;
use cairn_crypto::DataKey;
use cairn_engine::{READ_ATTEMPTS_MAX, ReadError};
use cairn_s3::encryption::CustomerKeyUse;
use cairn_s3::error::S3Error;
use cairn_s3::input::{ReadObjectInput, ReadPlan, ResponseOverrides};
use cairn_types::object::ObjectVersion;
use http::{Method, Response};

use super::{OperationContext, OperationResult, bucket_notification};
use crate::api_error::ApiError;
use crate::cold_tier::check_readable;
use crate::request_log::note;
use crate::response_body::ResponseBody;
use crate::website;

/// Returns an object, or only its headers for `HeadObject`.
pub(crate) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = ReadObjectInput::parse(&context.request())?;
    if check_overrides(context, &input).is_err() {
        // Outdated rules must not cause a rejection.
        Box::pin(context.bucket_access()?.fresh_rules()).await?;
        check_overrides(context, &input)?;
    }
    for _ in 0..READ_ATTEMPTS_MAX {
        match Box::pin(read(context, &input)).await {
            Err(ReadFailure::Replaced) => {}
            Err(ReadFailure::Error(error)) => return Err(error),
            Ok(response) => return Ok(response),
        }
    }
    Err(ReadError::Superseded.into())
}

/// Rejects the parameters such as `response-content-type` that the caller may not send to this bucket.
fn check_overrides(context: OperationContext<'_>, input: &ReadObjectInput) -> Result<(), S3Error> {
    let request = context.request();
    input.overrides.check_signed(&request)?;
    ResponseOverrides::check_characters(&request)
}

/// Reason why one attempt to read has failed.
enum ReadFailure {
    /// The version was replaced before the read began: the new version can be read instead.
    Replaced,
    Error(ApiError),
}

impl<E: Into<ApiError>> From<E> for ReadFailure {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

/// Looks up the object and starts reading the requested range. Returns when the first bytes have been read.
async fn read(
    context: OperationContext<'_>,
    input: &ReadObjectInput,
) -> Result<Response<ResponseBody>, ReadFailure> {
    let access = context.bucket_access()?;
    let with_content = context.parts.method != Method::HEAD;
    let mut object = look_up(context, input, with_content).await?;
    // The look-up has replaced outdated rules, and with them perhaps the bucket's origin.
    check_overrides(context, input)?;
    note::object_len(object.value.len);
    if let Some(redirect) = website::redirect_of_object(context, &object.value).await? {
        return Ok(redirect);
    }
    if with_content {
        check_readable(&object.value)?;
    } else if input.includes_checksum {
        head::hide_forbidden_checksum(context.gateway, access, &mut object.value);
    }
    let version = &object.value;
    let plan = input.plan(version, context.gateway.clock.now())?;
    let is_modified = plan != ReadPlan::NotModified;
    let key = unlock(context, input, version, with_content && is_modified).await?;
    let head = head::describe(context, input, &plan, &object).await?;
    let body = match plan.range(version.len).filter(|_| with_content) {
        Some(range) => body::start(context, version, range, key.as_ref()).await?,
        None => ResponseBody::empty(),
    };
    if is_modified && access.caller().read_of_copy.is_none() {
        bucket_notification::report_read(context, access, version);
    }
    Ok(head.map(|()| body))
}

/// Returns the requested version, if the caller may read it.
async fn look_up(
    context: OperationContext<'_>,
    input: &ReadObjectInput,
    with_content: bool,
) -> Result<Indexed<ObjectVersion>, ApiError> {
    let access = context.bucket_access()?;
    let action = context.action();
    if let Some(requested) = input.requested_bytes() {
        access.expect_read(requested);
    }
    if input.part_number.is_some() {
        access
            .stored_version(&input.key, input.version, action, with_content)
            .await
    } else {
        access
            .authorized_version(&input.key, input.version, action, with_content)
            .await
    }
}

/// Checks the customer's key. Returns the data key of an encrypted version, if its bytes are sent.
async fn unlock(
    context: OperationContext<'_>,
    input: &ReadObjectInput,
    version: &ObjectVersion,
    sends_bytes: bool,
) -> Result<Option<DataKey>, ApiError> {
    let gateway = context.gateway;
    let stored = &version.headers;
    let customer = input.customer_key.as_ref();
    let usage = CustomerKeyUse::Version;
    if sends_bytes {
        let access = context.bucket_access()?;
        gateway.open_data_key(access, stored, customer, usage).await
    } else {
        gateway.check_customer_key(stored, customer, usage).await?;
        Ok(None)
    }
}
