//! `ListBuckets`.

use cairn_s3::input::{ListBucketsInput, requests_usage};
use cairn_s3::output::{ListBucketsOutput, Owner, account_usage};

use super::{OperationContext, OperationResult, with_index};
use crate::response_body::ResponseBody;

/// Returns a page of the caller's buckets, sorted by name.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    if requests_usage(&context.request()) {
        let quota = context.gateway.limits.quota_of(&context.signer()?.id);
        return Ok(account_usage(quota).map(ResponseBody::full));
    }
    let input = ListBucketsInput::parse(&context.request())?;
    let region = &context.gateway.config.region;
    let Ok(signer) = context.signer() else {
        // Anonymous callers are authorized only in a dialect that returns an empty list to them.
        let output = ListBucketsOutput {
            input: &input,
            dialect: context.gateway.config.dialect,
            owner: Owner::anonymous(),
            entries: &[],
            truncated: false,
            region,
        };
        return Ok(output.to_response().map(ResponseBody::full));
    };
    let (owner, engine) = (signer.id.as_str(), context.engine());
    let buckets = engine.buckets();
    let (after, prefix) = (&input.after, &input.prefix);
    let mut page = if signer.is_root && context.gateway.config.root_lists_all_buckets {
        buckets.list(after, prefix, input.limit).await?
    } else {
        buckets
            .list_owned(owner, after, prefix, input.limit)
            .await?
    };
    // All buckets are in one region; other regions have none.
    if input
        .region
        .as_ref()
        .is_some_and(|requested| requested != region)
    {
        page.value.entries.clear();
        page.value.truncated = false;
    }
    let output = ListBucketsOutput {
        input: &input,
        dialect: context.gateway.config.dialect,
        owner: Owner::from(signer),
        entries: &page.value.entries,
        truncated: page.value.truncated,
        region,
    };
    Ok(with_index(page.index, output.to_response()))
}
