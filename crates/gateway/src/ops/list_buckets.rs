//! `ListBuckets`.

use cairn_policy::Resource;
use cairn_policy::authorization::Decision;
use cairn_policy::context::Context;
use cairn_s3::input::{ListBucketsInput, requests_usage};
use cairn_s3::output::{ListBucketsOutput, Owner, account_usage};
use http::HeaderValue;

use super::{OperationContext, OperationResult, with_index};
use crate::api_error::ApiError;
use crate::authorize::UsableBuckets;
use crate::local_call::is_local;
use crate::response_body::ResponseBody;

/// Returns a page of the caller's buckets, sorted by name.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let config = &context.gateway.config;
    if requests_usage(&context.request()) {
        let quota = context.gateway.limits.quota_of(&context.signer()?.id);
        require_permission(context)?;
        return Ok(account_usage(quota).map(ResponseBody::full));
    }
    let input = ListBucketsInput::parse(&context.request())?;
    let mut output = ListBucketsOutput {
        input: &input,
        dialect: context.dialect(),
        owner: Owner::anonymous(),
        entries: &[],
        truncated: false,
        region: &config.region,
    };
    let Ok(signer) = context.signer() else {
        // Anonymous callers are authorized only in a dialect that returns an empty list to them.
        return Ok(output.to_response().map(ResponseBody::full));
    };
    let decision = context
        .authorized
        .caller
        .decide_on_service(context.action());
    let is_denied = matches!(&decision, Decision::Deny(reason) if reason.is_final());
    let lists_usable = config.lists_usable_buckets || is_local(context.parts);
    let searches = !signer.is_root && !is_denied && lists_usable;
    let usable = if searches {
        UsableBuckets::find(context, &input, decision.is_allowed()).await?
    } else {
        UsableBuckets::default()
    };
    let after = &input.after;
    let prefix = &input.prefix;
    // As on MinIO, a client that may use no bucket at all is denied.
    let has_none = usable.entries.is_empty() && after.is_empty() && prefix.is_empty();
    if !searches || (has_none && !is_local(context.parts)) {
        require_permission(context)?;
    }
    let owner = signer.id.as_str();
    let engine = context.engine();
    let buckets = engine.buckets();
    let own = if signer.is_root && config.root_lists_all_buckets {
        buckets.list(after, prefix, input.limit).await?
    } else {
        buckets
            .list_owned(owner, after, prefix, input.limit)
            .await?
    };
    let mut entries = usable.entries;
    if decision.is_allowed() {
        entries.extend(own.value.entries);
        entries.sort_by(|left, right| left.name.cmp(&right.name));
        output.truncated = own.value.truncated;
    }
    output.truncated |= entries.len() > input.limit as usize;
    entries.truncate(input.limit as usize);
    output.owner = Owner::from(signer);
    // All buckets are in one region; other regions have none.
    if input
        .region
        .as_ref()
        .is_none_or(|region| *region == config.region)
    {
        output.entries = &entries;
    }
    let mut response = with_index(own.index, output.to_response());
    if usable.is_partial {
        let value = HeaderValue::from_static("true");
        response.headers_mut().insert("x-cairn-partial", value);
    }
    Ok(response)
}

/// Fails unless the caller may list all buckets of its account.
fn require_permission(context: OperationContext<'_>) -> Result<(), ApiError> {
    let caller = &context.authorized.caller;
    caller.authorize(context.action(), Resource::Service, &Context::new())
}
