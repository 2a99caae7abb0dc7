//! `ListBucketChanges`, `GetBucketChangeFeed`, `PutBucketChangeFeed` and `DeleteBucketChangeFeed`.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::Awaited;
use cairn_engine::Engine;
use cairn_policy::Action;
use cairn_runtime::phases::{self, Phase};
use cairn_runtime::slots::Slots;
use cairn_s3::change_feed::{ChangesStart, ListChangesInput, feed_status, parse_feed_limits};
use cairn_s3::code::Code;
use cairn_s3::operations::Operation;
use cairn_s3::output::{bucket_configured, setting_removed};
use cairn_types::namespace::feed::{FeedId, FeedLimits, FeedPage, Stream};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::{DocumentKind, SettingChange};

use super::event_stream::LISTEN;
use super::{OperationContext, OperationResult, bucket_settings, with_index};
use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, PermissionCheck};
use crate::request_body::RequestBody;
use crate::response_body::ResponseBody;

/// Maximum number of long polls that wait at a metadata node. Each occupies a stream of a connection that all
/// requests share. Further ones wait for `POLL_INTERVAL` instead.
const WATCHES_MAX: usize = 128;

/// Maximum number of these long polls of one user.
const WATCHES_PER_USER_MAX: u32 = 64;

/// Time after which a long poll notices a drain of the gateway, or a change of the bucket's settings.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum time between the reads of a long poll whose prefix matches none of the new changes.
pub(super) const SKIP_INTERVAL: Duration = Duration::from_millis(50);

/// Number of entries that are read at once when a prefix selects among them.
const SCAN_LEN: u32 = 1000;

/// Action that only `NotAction` and wide wildcards cover.
const UNKNOWN_ACTION: Action = Action::new("s3:UnknownAction");

/// Creates the slots for long polls that wait at a metadata node.
pub(crate) fn watch_slots() -> Slots {
    Slots::new(WATCHES_MAX, WATCHES_PER_USER_MAX)
}

/// Returns the next changes. If there are none, waits for the requested time. A request without the parameter
/// `changes` is for MinIO's stream of events.
pub(super) async fn list(context: OperationContext<'_>) -> OperationResult {
    if !context.route.query.contains("changes") {
        return Box::pin(super::event_stream::serve(context)).await;
    }
    let mut input = ListChangesInput::parse(&context.route.query)?;
    let gateway = context.gateway;
    let access = context.bucket_access()?;
    let deadline = gateway.clock.monotonic() + input.wait;
    let page_len = if input.prefix.is_empty() {
        input.limit
    } else {
        SCAN_LEN
    };
    let claimant = access.caller().claimant();
    let mut recheck = context.recheck();
    loop {
        let (after, limit) = match input.start {
            ChangesStart::Oldest => (0, page_len),
            ChangesStart::Now => (0, 0),
            ChangesStart::After(position) => (position.sequence, page_len),
        };
        let page = read(access, after, limit).await?;
        recheck.confirm_if_due().await?;
        // A denial of all actions but some is not aimed at events, and need not except MinIO's action.
        if access.denies(LISTEN) && !access.denies(UNKNOWN_ACTION) {
            return Err(Code::AccessDenied.into());
        }
        let bucket = access.entry();
        let has_skipped = !page.entries.is_empty();
        let list = input.select(&bucket, &page)?;
        drop(page);
        let left = deadline.saturating_sub(gateway.clock.monotonic());
        if !list.is_empty() || list.is_truncated || left.is_zero() || gateway.is_draining() {
            return Ok(list.into_response().map(ResponseBody::full));
        }
        input.start = ChangesStart::After(list.next);
        let pause = left.min(if has_skipped {
            SKIP_INTERVAL
        } else {
            POLL_INTERVAL
        });
        let _idle = phases::wait(Phase::Idle);
        if !has_skipped && let Some(_slot) = gateway.feed_watches.try_take(&claimant) {
            let awaited = Awaited::Entry(feed_of(&bucket), list.next.sequence);
            let feeds = gateway.engine.buckets().feeds();
            feeds.wait(bucket.group_of(""), awaited, pause).await;
        } else {
            tokio::time::sleep(pause).await;
        }
    }
}

/// Returns the feed's limits and extent.
pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let access = context.bucket_access()?;
    let page = read(access, 0, 0).await?;
    let response = feed_status(&access.entry(), access.rules().settings.feed, &page);
    Ok(response.map(ResponseBody::full))
}

/// Sets the limits, which keep the feed on even without consumers.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let document = context
        .read_document(body, |document| Ok(document.to_vec()))
        .await?;
    let access = context.bucket_access()?;
    let current = access
        .fresh_rules()
        .await?
        .settings
        .feed
        .unwrap_or_default();
    authorize_limits(access, parse_feed_limits(&document, current)?).await?;
    let index = bucket_settings::change(context, |rules| {
        let limits = parse_feed_limits(&document, rules.settings.feed.unwrap_or_default())?;
        Ok(SettingChange::Feed(Some(limits)))
    });
    Ok(with_index(index.await?, bucket_configured()))
}

/// Removes the limits. The feed stays on while it has consumers.
pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    authorize_limits(context.bucket_access()?, FeedLimits::default()).await?;
    let index = bucket_settings::change(context, |_| Ok(SettingChange::Feed(None)));
    Ok(with_index(index.await?, setting_removed()))
}

/// A smaller feed drops changes that the journal or the replication has not handled, so it needs the permissions
/// to turn these off.
async fn authorize_limits(access: &BucketAccess, new: FeedLimits) -> Result<(), ApiError> {
    let rules = access.fresh_rules().await?;
    if new.max_bytes >= rules.settings.feed.unwrap_or_default().max_bytes {
        return Ok(());
    }
    for (kind, operation) in [
        (DocumentKind::Logging, Operation::PutBucketLogging),
        (DocumentKind::Replication, Operation::PutBucketReplication),
    ] {
        if rules.settings.documents.contains_key(&kind) {
            let check = PermissionCheck::on_bucket(operation.row().action);
            access.authorize(check).await?;
        }
    }
    Ok(())
}

/// Reads entries under the settings guard. Fails with `NoSuchChangeFeed` unless changes are recorded, because
/// an empty page would claim that nothing has changed.
pub(super) async fn read(
    access: &BucketAccess,
    after: u64,
    limit: u32,
) -> Result<FeedPage, ApiError> {
    let read = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        let buckets = engine.buckets();
        let feed = feed_of(&bucket);
        let group = bucket.group_of("");
        // A feed can outlive its bucket, so only this query shows that the bucket exists.
        let settings = buckets.settings(&bucket).await?.value.settings;
        let feeds = buckets.feeds();
        let mut is_on = settings.feed.is_some();
        if !is_on && settings.has_change_feed() {
            let page = feeds.consumers(group, Some(feed.bucket), false).await?;
            is_on = page
                .consumers
                .iter()
                .any(|consumer| consumer.id.feed() == feed && !consumer.is_draining);
        }
        if !is_on {
            return Err(Code::NoSuchChangeFeed.into());
        }
        Ok(feeds.entries(group, feed, after, limit).await?)
    };
    access.retry_on_settings_change(read).await
}

pub(super) const fn feed_of(bucket: &BucketEntry) -> FeedId {
    FeedId {
        bucket: bucket.bucket,
        stream: Stream::Changes,
    }
}
