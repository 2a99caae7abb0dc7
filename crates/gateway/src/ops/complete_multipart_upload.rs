//! `CompleteMultipartUpload`.

mod slices;

use std::sync::Arc;

use cairn_cluster_client::uploads::Completion;
use cairn_cluster_client::{Indexed, MutateError};
use cairn_engine::Engine;
use cairn_s3::code::Code;
use cairn_s3::encryption::CustomerKeyUse;
use cairn_s3::error::S3Error;
use cairn_s3::input::{CompleteUploadInput, IMPOSSIBLE_ETAG};
use cairn_s3::output::{CompleteUploadOutput, set_committed_version};
use cairn_s3::xml::complete_upload::parse_complete;
use cairn_types::checksum::ChecksumAlgorithm;
use cairn_types::encryption::EncryptionMode;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{Committed, UploadInfo, WriteCondition};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::version::NamedVersion;
use futures::FutureExt;
use http::HeaderMap;

use super::announcement::Announcement;
use super::{OperationContext, OperationResult};
use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, completed_version, upload_key};
use crate::delayed_response::{CompletedWork, SlowOperation};
use crate::encryption::check_upload_not_blocked;
use crate::request_body::RequestBody;
use crate::request_log::note;
use crate::request_url::request_url;
use slices::ListedSlices;

/// Completes an upload: one commit turns its parts into an object. No data is copied, except for slices that are
/// not the whole of their source.
pub(super) async fn serve(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let parts = context.read_document(body, parse_complete).await?;
    let input = CompleteUploadInput::parse(&context.request(), parts)?;
    let access = context.bucket_access()?;
    let info = match context.upload_info(&input.target).await {
        Ok(info) => {
            check(context, &input, &info).await?;
            Some(info)
        }
        // The upload may be missing because an earlier attempt of this request completed it. Continue,
        // because the commit detects that case.
        Err(error) if error.code() == Code::NoSuchUpload => None,
        Err(error) => return Err(error),
    };
    let announcement = Announcement::of_completion(input.target.upload);
    let Some(committed) = commit(access, &input, info.as_ref(), &announcement).await? else {
        let info = info.ok_or(Refusal::UnwrittenSlices)?;
        return complete_with_writes(context, input, info, announcement)
            .boxed()
            .await;
    };
    let headers = describe_version(context, &input, info.as_ref(), &committed.value).await?;
    let completed = completed(&request_url(context.parts), &input, &committed);
    Ok(completed.into_response(headers))
}

/// Writes the listed slices and then completes the upload, in a response that may begin early.
async fn complete_with_writes(
    context: OperationContext<'_>,
    input: CompleteUploadInput,
    info: UploadInfo,
    announcement: Announcement,
) -> OperationResult {
    let access = Arc::clone(context.bucket_access()?);
    let keys = context.gateway.keys.clone();
    let mut recheck = context.recheck();
    let location = request_url(context.parts);
    let mut headers = HeaderMap::new();
    let encryption = info.headers.encryption.as_deref();
    context
        .gateway
        .report_encryption(&mut headers, encryption, None);
    let listed = ListedSlices::look_up(&access, &input).await;
    let early_headers = {
        let announcement = announcement.clone();
        let access = Arc::clone(&access);
        let clock = Arc::clone(&context.gateway.clock);
        let key = input.target.key.clone();
        let len = listed.as_ref().ok().map(|listed| listed.object_len);
        let tags = info.settings.tags.clone();
        async move {
            let mut headers = announcement.publish(&access).await;
            if let Some(len) = len {
                let rules = access.rules();
                rules.report_expiration(&mut headers, &key, len, &tags, clock.now());
            }
            headers
        }
    };
    let work = async move {
        let written = match listed {
            Ok(listed) => listed.write(&keys, &access, &mut recheck).await,
            Err(error) => Err(error),
        };
        if written.is_err() {
            recheck.confirm().await?;
        }
        // A failed write does not matter if a repetition of this request has done the work meanwhile.
        let Some(committed) = commit(&access, &input, Some(&info), &announcement).await? else {
            return Err(written
                .err()
                .unwrap_or_else(|| Refusal::UnwrittenSlices.into()));
        };
        let mut completed = completed(&location, &input, &committed);
        let Committed {
            len, last_modified, ..
        } = committed.value;
        let key = &input.target.key;
        let tags = &info.settings.tags;
        access
            .rules()
            .report_expiration(&mut completed.headers, key, len, tags, last_modified);
        Ok(completed)
    };
    let operation = SlowOperation {
        work: work.boxed(),
        headers,
        early_headers: early_headers.boxed(),
    };
    context.respond_delayed(operation).await
}

/// Commits the completion. Returns `None` if listed slices have to be written first.
async fn commit(
    access: &BucketAccess,
    input: &CompleteUploadInput,
    info: Option<&UploadInfo>,
    announcement: &Announcement,
) -> Result<Option<Indexed<Committed>>, ApiError> {
    let complete = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let upload = upload_key(&bucket, &input.target);
        let attempt = announcement.attempt(&access.rules()).await?;
        let completion = Completion {
            parts: input.parts.clone(),
            condition: input.condition.clone(),
            checksum: input.checksum.clone(),
            declared_len: input.declared_len,
            slices: Vec::new(),
            announced_id: attempt.announced_id(),
        };
        let result = engine
            .uploads()
            .complete(&bucket, &upload, completion)
            .await;
        match (result, info) {
            (Err(MutateError::Refused(Refusal::UnwrittenSlices)), _) => Ok(None),
            (Err(MutateError::Refused(refusal)), Some(info)) => Err(explain(&refusal, input, info)),
            (result, _) => {
                let committed = result?;
                attempt.confirm(&committed.value)?;
                Ok(Some(committed))
            }
        }
    };
    let Some(mut committed) = access.retry_on_settings_change(complete).await? else {
        return Ok(None);
    };
    if info.is_some_and(omits_checksum) {
        committed.value.checksum = None;
    }
    note::object_len(committed.value.len);
    Ok(Some(committed))
}

/// Returns the end of the response for a new version. `location` is the URL of the object.
pub(super) fn completed(
    location: &str,
    input: &CompleteUploadInput,
    committed: &Indexed<Committed>,
) -> CompletedWork {
    let output = CompleteUploadOutput {
        location,
        bucket: &input.target.bucket,
        key: &input.target.key,
        committed: &committed.value,
    };
    let mut headers = HeaderMap::new();
    set_committed_version(&mut headers, &committed.value);
    CompletedWork {
        index: committed.index,
        element: output.to_element(),
        headers,
    }
}

/// Whether the response omits the checksum: nobody has requested one, and it describes content that needs a key.
fn omits_checksum(upload: &UploadInfo) -> bool {
    let mode = upload
        .headers
        .encryption
        .as_ref()
        .map(|encryption| &encryption.mode);
    upload.checksum.is_none()
        && matches!(
            mode,
            Some(EncryptionMode::Customer | EncryptionMode::Kms(_))
        )
}

/// Checks that the open upload may go on, and that the request's checksums and SSE-C key fit it.
async fn check(
    context: OperationContext<'_>,
    input: &CompleteUploadInput,
    upload: &UploadInfo,
) -> Result<(), ApiError> {
    let gateway = context.gateway;
    let customer = input.customer_key.as_ref();
    let dialect = context.dialect();
    check_upload_not_blocked(context.bucket_access()?, &upload.headers).await?;
    input.check_against(upload, dialect)?;
    let needs_key = upload.checksum.is_some() || dialect.requires_customer_key_to_complete();
    if needs_key || customer.is_some() {
        let checked = gateway.check_customer_key(&upload.headers, customer, CustomerKeyUse::Upload);
        checked.await?;
    }
    Ok(())
}

/// Returns the headers for the encryption and the expiration of the new version. `upload` is `None` if an
/// earlier request has completed the upload; only then can this function fail.
async fn describe_version(
    context: OperationContext<'_>,
    input: &CompleteUploadInput,
    upload: Option<&UploadInfo>,
    committed: &Committed,
) -> Result<HeaderMap, ApiError> {
    let gateway = context.gateway;
    let access = context.bucket_access()?;
    let target = &input.target;
    let customer = input.customer_key.as_ref();
    let mut headers = HeaderMap::new();
    let (stored, tags) = if let Some(upload) = upload {
        (upload.headers.clone(), upload.settings.tags.clone())
    } else {
        let id = Some(NamedVersion::of(committed.version, committed.is_null));
        let version = completed_version(context.engine(), &access.entry(), target, id).await?;
        let Some(version) = version else {
            return Ok(headers);
        };
        if customer.is_some() {
            gateway
                .check_customer_key(&version.headers, customer, CustomerKeyUse::Upload)
                .await?;
        }
        (version.headers, version.settings.tags)
    };
    gateway.report_encryption(&mut headers, stored.encryption.as_deref(), customer);
    let rules = access.rules();
    let created = committed.last_modified;
    rules.report_expiration(&mut headers, &target.key, committed.len, &tags, created);
    Ok(headers)
}

/// Builds the error for a refused `CompleteMultipartUpload`. Like S3, adds details such as the part number or
/// the failed condition.
fn explain(refusal: &Refusal, input: &CompleteUploadInput, upload: &UploadInfo) -> ApiError {
    let with_etag =
        |error: S3Error, number: u16| match input.parts.iter().find(|part| part.number == number) {
            Some(part) if part.etag != IMPOSSIBLE_ETAG => {
                error.detail("ETag", part.etag.to_string())
            }
            _ => error,
        };
    let condition = condition_header(&input.condition)
        .or(condition_header(&upload.condition))
        .unwrap_or_default();
    let error = ApiError::from(refusal.clone());
    let plain = error.s3_error;
    let s3_error = match (refusal, upload.checksum) {
        (Refusal::InvalidPart { number }, _) => {
            let named = plain
                .detail("UploadId", input.target.upload.to_string())
                .detail("PartNumber", number.to_string());
            with_etag(named, *number)
        }
        (Refusal::PartTooSmall { number, .. }, _) => with_etag(plain, *number),
        (Refusal::PreconditionFailed, _) => plain.detail("Condition", condition),
        (Refusal::ChangedDuringUpload, _) => plain
            .detail("Condition", condition)
            .detail("Key", input.target.key.as_str()),
        (Refusal::ChecksumMismatch | Refusal::ChecksumKindMismatch, Some((algorithm, _))) => {
            wrong_checksum(algorithm)
        }
        (Refusal::ChecksumMismatch, None) => wrong_checksum(ChecksumAlgorithm::DEFAULT),
        _ => plain,
    };
    ApiError { s3_error, ..error }
}

const fn condition_header(condition: &WriteCondition) -> Option<&'static str> {
    match condition {
        WriteCondition::Always => None,
        WriteCondition::IfPresent | WriteCondition::IfMatch(_) => Some("If-Match"),
        WriteCondition::IfAbsent | WriteCondition::IfNoneMatch(_) => Some("If-None-Match"),
    }
}

fn wrong_checksum(algorithm: ChecksumAlgorithm) -> S3Error {
    let name = algorithm.name().to_ascii_lowercase();
    let message = format!("The {name} you specified did not match the calculated checksum.");
    S3Error::with_message(Code::BadDigest, message)
}
