//! Search for the buckets that a caller may use. No index leads from a caller to the bucket policies that name it,
//! so the search reads the rules of a limited number of buckets.

use std::time::Duration;

use cairn_policy::authorization::may_browse;
use cairn_runtime::timer_now;
use cairn_s3::code::Code;
use cairn_s3::input::ListBucketsInput;
use cairn_types::namespace::root::BucketEntry;
use futures::{StreamExt, stream};
use tokio::task::yield_now;
use tokio::time::{Instant, timeout_at};

use crate::api_error::ApiError;
use crate::local_call::is_local;
use crate::ops::OperationContext;

/// Maximum number of names that are considered.
const NAMES_MAX: u32 = 10_000;

/// Number of buckets whose rules are read in any case. A later one must be in the caller's account, and be allowed
/// by the caller's own policies.
pub(super) const BLIND_READS_MAX: usize = 1_000;

const CONCURRENT_READS: usize = 32;

/// Time after which the console's list leaves out a bucket, so that one data group cannot hold up the page.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Time after which the console's list leaves out all remaining buckets.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(6);

/// Result of a search.
#[derive(Default)]
pub(crate) struct UsableBuckets {
    /// Sorted by name. Has one entry beyond the requested limit if there are that many.
    pub(crate) entries: Vec<BucketEntry>,
    /// Whether some buckets were not decided.
    pub(crate) is_partial: bool,
}

impl UsableBuckets {
    /// Searches the buckets that `input` selects. With `skips_own`, leaves out those of the caller's account.
    ///
    /// # Errors
    /// The metadata is unavailable.
    pub(crate) async fn find(
        context: OperationContext<'_>,
        input: &ListBucketsInput,
        skips_own: bool,
    ) -> Result<Self, ApiError> {
        let signer = context.signer()?;
        let engine = context.engine();
        let conditions = context.authorized.caller.all_conditions();
        let listing = engine
            .buckets()
            .list(&input.after, &input.prefix, NAMES_MAX);
        let page = listing.await?.value;
        let mut candidates = Vec::new();
        let mut is_partial = page.truncated;
        for entry in page.entries {
            let is_own = entry.owner == signer.id.as_str();
            if is_own && skips_own {
                continue;
            }
            if candidates.len() < BLIND_READS_MAX
                || (is_own && may_browse(signer, &entry.name, None, conditions))
            {
                candidates.push(entry);
            } else {
                is_partial = true;
            }
            tokio::task::consume_budget().await;
        }
        let deadline = is_local(context.parts).then(|| timer_now() + SEARCH_TIMEOUT);
        let mut decisions = stream::iter(candidates)
            .map(|entry| async move { (decide_until(context, &entry, deadline).await, entry) })
            .buffered(CONCURRENT_READS)
            .boxed();
        let mut entries = Vec::new();
        while entries.len() <= input.limit as usize
            && let Some((decision, entry)) = decisions.next().await
        {
            match decision? {
                Some(is_usable) => entries.extend(is_usable.then_some(entry)),
                None => is_partial = true,
            }
            yield_now().await;
        }
        Ok(Self {
            entries,
            is_partial,
        })
    }
}

/// Like `decide`. With a deadline, returns `None` in place of an error or a late result.
async fn decide_until(
    context: OperationContext<'_>,
    entry: &BucketEntry,
    deadline: Option<Instant>,
) -> Result<Option<bool>, ApiError> {
    let deciding = Box::pin(decide(context, entry));
    let now = timer_now();
    match deadline {
        None => deciding.await.map(Some),
        Some(end) if end <= now => Ok(None),
        Some(end) => {
            let decided = timeout_at(end.min(now + READ_TIMEOUT), deciding).await;
            Ok(decided.ok().and_then(Result::ok))
        }
    }
}

/// Decides with the current rules of a bucket.
async fn decide(context: OperationContext<'_>, entry: &BucketEntry) -> Result<bool, ApiError> {
    let authorizer = &context.gateway.authorizer;
    match authorizer.fetch_rules(&entry.name, context.engine()).await {
        Ok((_, rules)) => Ok(may_browse(
            context.signer()?,
            &entry.name,
            Some(rules.as_iam_bucket()),
            context.authorized.caller.all_conditions(),
        )),
        Err(error) if error.code() == Code::NoSuchBucket => Ok(false),
        Err(error) => Err(error),
    }
}
