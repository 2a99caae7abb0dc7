//! `ListParts`.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_s3::encryption::CustomerKeyUse;
use cairn_s3::input::ListPartsInput;
use cairn_s3::output::ListPartsOutput;
use cairn_types::namespace::root::BucketEntry;

use super::{OperationContext, OperationResult, with_index};
use crate::authorize::upload_key;

/// Returns a page of an upload's parts.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let input = ListPartsInput::parse(&context.request())?;
    let access = context.bucket_access()?;
    let requested = &input;
    access
        .authorize_upload(&input.target, context.action())
        .await?;
    // A client can request 0 parts, and then only gets the upload's properties. The metadata query needs a
    // limit of at least 1, so one part is fetched and then discarded.
    let list = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let upload = upload_key(&bucket, &requested.target);
        let after = requested.after;
        let limit = requested.limit.max(1);
        let page = engine.uploads().parts(&bucket, &upload, after, limit);
        Ok(page.await?)
    };
    let mut page = access.retry_on_settings_change(list).await?;
    if input.limit == 0 {
        // As in other listings, an empty page is never marked as truncated, because it has no marker to
        // continue from.
        page.value.truncated = false;
        page.value.parts.clear();
    }
    let info = &page.value.info;
    let gateway = context.gateway;
    let customer = input.customer_key.as_ref();
    gateway.authorize_checksums(access, &info.headers)?;
    // The checksums of parts reveal something about their content, so they need the SSE-C key.
    if info.checksum.is_some() || customer.is_some() {
        let checked = gateway.check_customer_key(&info.headers, customer, CustomerKeyUse::Upload);
        checked.await?;
    }
    let output = ListPartsOutput {
        input: &input,
        info,
        dialect: context.dialect(),
        initiator: context.owner(info.initiator.as_ref())?,
        owner: context.owner(info.settings.owner.as_ref())?,
        parts: &page.value.parts,
        truncated: page.value.truncated,
    };
    let mut response = output.to_response();
    let rules = access.rules();
    rules.report_abort(response.headers_mut(), &input.target.key, info.initiated);
    Ok(with_index(page.index, response))
}
