//! Checks of the data of a version, and the replacement of lost data: see `cairn_replication::refill`.

use cairn_crypto::DataKey;
use cairn_engine::{DataCheck, LostBody, Refill, RefillError};
use cairn_replication::refill::{RefillRequest, write_result};
use cairn_s3::code::Code;
use cairn_s3::encryption::CustomerKeyUse;
use cairn_s3::input::ReadObjectInput;
use cairn_s3::operations::Operation;
use cairn_s3::replication::{SealedHeaders, is_sealed_request};
use cairn_types::checksum::Checksum;
use cairn_types::encryption::encrypted_len;
use cairn_types::namespace::data::PartContent;
use cairn_types::object::{Content, ObjectVersion};
use cairn_types::version::NamedVersion;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::Response;

use super::{check_sender, invalid};
use crate::api_error::{ApiError, UnavailableReason};
use crate::ops::{OperationContext, OperationResult};
use crate::request_body::RequestBody;
use crate::response_body::ResponseBody;

const UNPROVEN: &str = "The data of the version is lost, but the new bytes are not provably the same. Delete the version here, and resync again.";

/// Serves a request that has a `RefillRequest`.
pub(in crate::ops) fn serve(
    context: OperationContext<'_>,
    body: RequestBody,
) -> BoxFuture<'_, OperationResult> {
    match (
        RefillRequest::parse(&context.parts.headers),
        context.route.operation,
    ) {
        (Some(RefillRequest::Check(position)), Operation::HeadObject) => {
            check(context, position).boxed()
        }
        (Some(RefillRequest::Replace { lost, etag_key }), Operation::PutObject) => {
            replace(context, body, lost, etag_key).boxed()
        }
        _ => async { Err(invalid("The request for a refill is malformed.")) }.boxed(),
    }
}

async fn check(context: OperationContext<'_>, position: u64) -> OperationResult {
    check_sender(context).await?;
    let access = context.bucket_access()?;
    let input = ReadObjectInput::parse(&context.request())?;
    let version = access
        .stored_version(&input.key, input.version, context.action(), true)
        .await?
        .value;
    let result = context
        .gateway
        .engine
        .check_data(&access.entry(), &version, position)
        .await?;
    let mut response = Response::new(ResponseBody::empty());
    write_result(response.headers_mut(), result);
    Ok(response)
}

async fn replace(
    context: OperationContext<'_>,
    body: RequestBody,
    lost: LostBody,
    etag_key: Option<DataKey>,
) -> OperationResult {
    let gateway = context.gateway;
    let access = context.bucket_access()?;
    let (version, stored) = find_lost(context, lost).boxed().await?;
    let (key, len) = if is_sealed_request(&context.parts.headers) {
        let sent = SealedHeaders::take(&mut context.parts.headers.clone())?;
        let encryption = version.headers.encryption.as_ref();
        if encryption.is_none_or(|stored| stored.sealed_key != sent.key) {
            return Err(invalid(UNPROVEN));
        }
        (None, encrypted_len(stored.len))
    } else {
        let opening =
            gateway.open_data_key(access, &version.headers, None, CustomerKeyUse::Version);
        (opening.await?, stored.len)
    };
    let declared = context.body_declaration()?;
    if declared.len() != Some(len) {
        return Err(invalid(UNPROVEN));
    }
    let refill = Refill {
        body: &stored,
        class: version.headers.storage_class,
        key: key.as_ref(),
        etag_key: etag_key.as_ref(),
    };
    let source = context.verified_body(
        body,
        declared,
        refill.strong_checksum().map(Checksum::algorithm),
    );
    gateway.engine.refill(refill, source).boxed().await.map_err(|error| match error {
        RefillError::Stage(error) => error.into(),
        RefillError::Commit(error) => error.into(),
        RefillError::Unproven => invalid(UNPROVEN),
        RefillError::Degraded => ApiError::unavailable(UnavailableReason::NoWriteQuorum, &error)
            .replace_message("Lost data can be replaced only while new objects get all their shards. Replace the failed disks."),
    })?;
    let bucket = access.entry();
    let key = version.key.as_str();
    tracing::info!(
        bucket = bucket.name.as_str(),
        key,
        part = lost.part,
        "replaced the lost data of a version"
    );
    Ok(Response::new(ResponseBody::empty()))
}

/// Returns the version that the request describes, and the record of its body, if that body is really unreadable.
async fn find_lost(
    context: OperationContext<'_>,
    lost: LostBody,
) -> Result<(ObjectVersion, PartContent), ApiError> {
    let sent = super::headers(context).await?;
    let sent = sent.ok_or_else(|| invalid("Only a replica can replace lost data."))?;
    let access = context.bucket_access()?;
    // No commit with a settings guard follows that could reveal outdated permissions.
    access.fresh_rules().await?;
    let engine = &context.gateway.engine;
    let bucket = access.entry();
    let key = context.route.target.key().ok_or(Code::InvalidRequest)?;
    let named = NamedVersion::Id(sent.replica.version.with_foreign(None));
    let version = engine.objects().get(&bucket, key, Some(named)).await?.value;
    let found = engine.check_data(&bucket, &version, lost.position).await?;
    if !matches!(found, DataCheck::Lost(found) if found.part == lost.part) {
        return Err(invalid(
            "The data of the version is readable, so it is not replaced.",
        ));
    }
    let stored = if let Content::Parts { upload, .. } = version.content {
        let mut rows = engine
            .uploads()
            .part_contents(&bucket, key, upload, lost.part, 1)
            .await?;
        rows.pop().ok_or(Code::NoSuchVersion)?
    } else {
        PartContent {
            number: 0,
            len: version.len,
            etag: version.etag.clone(),
            checksum: version.checksum.clone(),
            content: version.content.clone(),
        }
    };
    Ok((version, stored))
}
