//! `GetObject` and `HeadObject`.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_client::Indexed;
use cairn_crypto::DataKey;
use cairn_engine::{Download, Engine, ReadError};
use cairn_runtime::error_chain;
use cairn_s3::encryption::CustomerKeyUse;
use cairn_s3::input::{ByteRange, ReadObjectInput, ReadPlan, ResponseOverrides};
use cairn_s3::operations::Operation;
use cairn_s3::output::{
    describes_parts, object_head, set_legal_hold, set_part_checksum, set_retention,
    set_tagging_count, set_version,
};
use cairn_s3::replication::STATUS_HEADER;
use cairn_s3::website::redirect;
use cairn_types::checksum::ObjectChecksum;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, ObjectVersion};
use cairn_types::version::NamedVersion;
use futures::TryStreamExt;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};

use super::{OperationContext, OperationResult, bucket_notification};
use crate::api_error::ApiError;
use crate::authorize::BucketAccess;
use crate::cold_tier::check_readable;
use crate::listen::ListenerKind;
use crate::request_log::note;
use crate::response_body::{ResponseBody, StreamError};

/// Returns an object, or only its headers for `HeadObject`.
pub(crate) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = ReadObjectInput::parse(&context.request())?;
    // MinIO sends any text in UTF-8.
    if !context.gateway.config.is_drop_in() {
        ResponseOverrides::check_characters(&context.request())?;
    }
    for _ in context.request_engine.read_attempts() {
        match Box::pin(read(context, &input)).await {
            Err(ReadFailure::Replaced) => {}
            Err(ReadFailure::Error(error)) => return Err(error),
            Ok(response) => return Ok(response),
        }
    }
    Err(ReadError::Superseded.into())
}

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
    let key = &input.key;
    let action = context.action();
    let mut object = match input.part_number {
        Some(_) => {
            access
                .stored_version(key, input.version, action, with_content)
                .await?
        }
        None => {
            access
                .authorized_version(key, input.version, action, with_content)
                .await?
        }
    };
    note::object_len(object.value.len);
    let gateway = context.gateway;
    if let Some(location) = &object.value.headers.website_redirect
        && context.parts.extensions.get() == Some(&ListenerKind::Website)
    {
        // The location is all that a visitor gets of the object, so it has the protection of the content.
        gateway.authorize_source_key(access, &object.value)?;
        gateway
            .check_customer_key(&object.value.headers, None, CustomerKeyUse::Version)
            .await?;
        return Ok(redirect(StatusCode::MOVED_PERMANENTLY, location, "").map(ResponseBody::full));
    }
    if with_content {
        check_readable(&object.value)?;
    } else if input.includes_checksum
        && gateway
            .authorize_checksums(access, &object.value.headers)
            .is_err()
    {
        object.value.checksum = None;
    }
    let stored = &object.value.headers;
    let plan = input.plan(&object.value, gateway.clock.now())?;
    let customer = input.customer_key.as_ref();
    let usage = CustomerKeyUse::Version;
    let key = if with_content && plan != ReadPlan::NotModified {
        gateway
            .open_data_key(access, stored, customer, usage)
            .await?
    } else {
        gateway.check_customer_key(stored, customer, usage).await?;
        None
    };
    let part_checksum = if describes_parts(&object.value, gateway.config.dialect) {
        part_checksum(access, input, &plan, &object.value).await?
    } else {
        None
    };
    let mut head = response_head(access, input, &plan, &object, part_checksum.as_ref());
    gateway.report_encryption(head.headers_mut(), stored.encryption.as_deref(), customer);
    gateway.report_restore(head.headers_mut(), &object.value);
    report_replication(context, access, head.headers_mut(), &object.value).await;
    let respond = |body: ResponseBody| {
        if plan != ReadPlan::NotModified {
            bucket_notification::report_read(context, access, &object.value);
        }
        head.map(|()| body)
    };
    let range = plan.range(object.value.len).filter(|_| with_content);
    let Some(ByteRange { start, len }) = range else {
        return Ok(respond(ResponseBody::empty()));
    };
    Ok(respond(
        body(context, &object.value, start..start + len, key.as_ref()).await?,
    ))
}

/// Starts to read a range from the record, from the disks, or from the source of an import.
async fn body(
    context: OperationContext<'_>,
    object: &ObjectVersion,
    range: Range<u64>,
    key: Option<&DataKey>,
) -> Result<ResponseBody, ReadFailure> {
    let access = context.bucket_access()?;
    let len = range.end - range.start;
    if let Some(bytes) = inline_bytes(object, range.start, len) {
        return Ok(ResponseBody::full(bytes));
    }
    if cairn_import::is_at_source(object) {
        let link = access.import().await?.ok_or(ReadFailure::Replaced)?;
        let stream = BucketAccess::await_source(link.read(object, range))
            .await?
            .value;
        return Ok(ResponseBody::sized(
            stream.map_err(|error| StreamError(Box::new(error))),
            len,
        ));
    }
    match context
        .engine()
        .get(&access.entry(), object, range, key)
        .await
    {
        Ok(download) => Ok(ResponseBody::sized(
            futures::stream::unfold(Some(download), next_chunk),
            len,
        )),
        Err(ReadError::Superseded) => Err(ReadFailure::Replaced),
        Err(error) => Err(error.into()),
    }
}

/// Adds `x-amz-replication-status` if the version is a replica, or if a rule selects it.
async fn report_replication(
    context: OperationContext<'_>,
    access: &BucketAccess,
    headers: &mut HeaderMap,
    version: &ObjectVersion,
) {
    let rules = access.rules();
    let bucket = access.entry();
    let buckets = context.gateway.engine.buckets();
    if let Some(status) = rules.replication.status(buckets, &bucket, version).await {
        headers.insert(STATUS_HEADER, HeaderValue::from_static(status));
    }
}

/// Returns a range of an unencrypted inline object, which needs no download.
fn inline_bytes(object: &ObjectVersion, start: u64, len: u64) -> Option<Bytes> {
    let (Content::Inline(bytes), None) = (&object.content, &object.headers.encryption) else {
        return None;
    };
    let range = usize::try_from(start).ok()?..usize::try_from(start + len).ok()?;
    (bytes.len() as u64 == object.len).then(|| bytes.slice(range))
}

/// Returns the checksum of the requested part. Returns `None` unless the request specifies both a part number
/// and checksum mode, and the part has a checksum with the same algorithm as the object.
async fn part_checksum(
    access: &BucketAccess,
    input: &ReadObjectInput,
    plan: &ReadPlan,
    object: &ObjectVersion,
) -> Result<Option<ObjectChecksum>, ReadFailure> {
    let (ReadPlan::Part { .. }, Content::Parts { upload, .. }) = (plan, &object.content) else {
        return Ok(None);
    };
    let Some(number) = input.part_number.filter(|_| input.includes_checksum) else {
        return Ok(None);
    };
    let Some(whole) = &object.checksum else {
        return Ok(None);
    };
    let look_up = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let uploads = engine.uploads();
        let parts = uploads.part_contents(&bucket, &object.key, *upload, number, 1);
        Ok(parts.await?)
    };
    let parts = access.retry_on_settings_change(look_up).await?;
    let part = parts.into_iter().find(|part| part.number == number);
    let checksum = part.ok_or(ReadFailure::Replaced)?.checksum;
    Ok(checksum.filter(|sum| sum.checksum.algorithm() == whole.checksum.algorithm()))
}

fn response_head(
    access: &BucketAccess,
    input: &ReadObjectInput,
    plan: &ReadPlan,
    object: &Indexed<ObjectVersion>,
    part_checksum: Option<&ObjectChecksum>,
) -> Response<()> {
    let mut head = object_head(input, plan, &object.value);
    let headers = head.headers_mut();
    headers.insert("x-cairn-index", HeaderValue::from(object.index));
    // These headers need the permission of the operation that reads the same setting.
    let may =
        |operation: Operation| access.allows(operation.row().action, &object.value, input.version);
    let tags = &object.value.settings.tags;
    let lock = &object.value.settings.lock;
    if !tags.is_empty() && may(Operation::GetObjectTagging) {
        set_tagging_count(headers, tags.len());
    }
    if lock.retention.is_some() && may(Operation::GetObjectRetention) {
        set_retention(headers, lock);
    }
    if lock.legal_hold.is_some() && may(Operation::GetObjectLegalHold) {
        set_legal_hold(headers, lock);
    }
    if let Some(checksum) = part_checksum {
        set_part_checksum(headers, checksum, &object.value);
    }
    let rules = access.rules();
    let version = &object.value;
    if input.version.is_none() {
        let created = version.last_modified;
        rules.report_expiration(headers, &input.key, version.len, tags, created);
    }
    // As in S3, the version id `null` is reported only if versioning has been enabled or suspended on the
    // bucket.
    if version.is_null && rules.settings.versioning.is_some() {
        set_version(headers, NamedVersion::Null);
    }
    head
}

/// Returns the next chunk of a download for `futures::stream::unfold`. The stream ends after an error.
async fn next_chunk(
    download: Option<Download>,
) -> Option<(Result<Bytes, StreamError>, Option<Download>)> {
    let mut download = download?;
    match download.next().await {
        Ok(Some(bytes)) => Some((Ok(bytes), Some(download))),
        Ok(None) => None,
        Err(error) => {
            let cause = error_chain(&error);
            tracing::warn!(cause, "failed to read an object to its end");
            Some((Err(StreamError(Box::new(error))), None))
        }
    }
}
