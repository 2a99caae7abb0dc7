//! MinIO's stream of a bucket's events, which `mc watch` reads. It is a form of `ListBucketChanges`.
//!
//! The stream ends whenever it cannot go on as it was authorized. Clients then connect again.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use cairn_cluster_client::Awaited;
use cairn_events::stream_line;
use cairn_policy::Action;
use cairn_runtime::slots::{Claimant, Slot, Slots};
use cairn_runtime::timer_now;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::notification::Rule;
use cairn_s3::operations::Operation;
use cairn_types::namespace::feed::{FeedLimits, Payload};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::SettingChange;
use http::{HeaderValue, Response};
use tokio::time::Instant;

use super::change_feed::{POLL_INTERVAL, SKIP_INTERVAL, feed_of, read};
use super::{OperationContext, OperationResult, bucket_settings};
use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, PermissionCheck};
use crate::recheck::Recheck;
use crate::response_body::ResponseBody;

/// Maximum number of open streams of a gateway.
const STREAMS_MAX: usize = 256;

/// Maximum number of these streams of one user.
const STREAMS_PER_USER_MAX: u32 = 64;

/// Retention of a feed that a stream has turned on.
const RETENTION_SECONDS: u32 = 600;

/// Number of entries that are read at once.
const PAGE_LEN: u32 = 200;

/// MinIO's action for the stream. Only its denial counts.
pub(super) const LISTEN: Action = Action::new("s3:ListenBucketNotification");

const KEEP_ALIVE: &[u8] = b"{\"Records\":null}\n";

struct EventStream {
    access: Arc<BucketAccess>,
    bucket: Arc<BucketEntry>,
    rule: Rule,
    /// Sequence number of the last entry that was read.
    after: u64,
    /// Whether records name the writer and its address, which the right to list does not reveal.
    shows_origins: bool,
    recheck: Recheck,
    claimant: Claimant,
    ping_interval: Duration,
    draining_since: Arc<ArcSwapOption<Instant>>,
    feed_watches: Arc<Slots>,
    _slot: Slot,
}

/// Creates the slots for open streams.
pub(crate) fn slots() -> Slots {
    Slots::new(STREAMS_MAX, STREAMS_PER_USER_MAX)
}

/// Streams the changes from now on. Turns the bucket's feed on if the caller may do that.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    let gateway = context.gateway;
    let access = context.bucket_access()?;
    let query = &context.route.query;
    if access.denies(LISTEN) {
        return Err(Code::AccessDenied.into());
    }
    let rule = Rule::of_stream(query)?;
    let ping_seconds = query.get("ping").and_then(|text| text.parse().ok());
    let configuring = PermissionCheck::on_bucket(Operation::PutBucketChangeFeed.row().action);
    let may_configure = match access.authorize(configuring).await {
        Err(error) if error.code() != Code::AccessDenied => return Err(error),
        decision => decision.is_ok(),
    };
    let page = match read(access, 0, 0).await {
        Err(error) if error.code() == Code::NoSuchChangeFeed => {
            if !may_configure {
                let message = "The bucket's change feed is off. Turning it on needs s3:PutBucketNotification.";
                return Err(S3Error::with_message(Code::AccessDenied, message).into());
            }
            turn_feed_on(context).await?;
            read(access, 0, 0).await?
        }
        page => page?,
    };
    let claimant = access.caller().claimant();
    let slot = gateway.event_streams.try_take(&claimant);
    let stream = EventStream {
        access: Arc::clone(access),
        bucket: access.entry(),
        rule,
        after: page.head.sequence,
        shows_origins: may_configure,
        recheck: context.recheck().ending_at_expiry(),
        claimant,
        ping_interval: Duration::from_secs(ping_seconds.unwrap_or(1_u64).clamp(1, 20)),
        draining_since: Arc::clone(&gateway.draining_since),
        feed_watches: Arc::clone(&gateway.feed_watches),
        _slot: slot.ok_or_else(ApiError::slow_down)?,
    };
    let lines = futures::stream::unfold(stream, |mut stream| async move {
        Some((Ok(stream.next_lines().await?), stream))
    });
    let mut response = Response::new(ResponseBody::of_unknown_len(lines));
    for (name, value) in [
        ("content-type", "text/event-stream"),
        ("cache-control", "no-cache"),
        ("x-accel-buffering", "no"),
    ] {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    Ok(response)
}

async fn turn_feed_on(context: OperationContext<'_>) -> Result<u64, ApiError> {
    let limits = FeedLimits {
        retention_seconds: RETENTION_SECONDS,
        ..FeedLimits::default()
    };
    bucket_settings::change(context, |rules| {
        Ok(SettingChange::Feed(rules.settings.feed.or(Some(limits))))
    })
    .await
}

impl EventStream {
    /// Waits for events, or for the time of a keep-alive. Returns `None` at the end of the stream.
    async fn next_lines(&mut self) -> Option<Bytes> {
        let ping_at = timer_now() + self.ping_interval;
        while self.draining_since.load().is_none() {
            let page = read(&self.access, self.after, PAGE_LEN).await.ok()?;
            let is_continuous = self.access.entry().bucket == self.bucket.bucket
                && (page.tail.sequence..=page.head.sequence).contains(&self.after);
            if page.entries.is_empty() {
                self.recheck.confirm_if_due().await.ok()?;
            } else {
                self.recheck.confirm().await.ok()?;
            }
            if !is_continuous || self.access.denies(LISTEN) {
                return None;
            }
            let has_entries = !page.entries.is_empty();
            let mut lines = Vec::new();
            for mut entry in page.entries {
                self.after = entry.position.sequence;
                if let Payload::Change(change) = &mut entry.payload {
                    change.origin.take_if(|_| !self.shows_origins);
                }
                let region = self.access.caller().region();
                lines.extend(
                    stream_line(&self.bucket, region, &self.rule, &entry).unwrap_or_default(),
                );
                tokio::task::consume_budget().await;
            }
            if !lines.is_empty() {
                return Some(lines.into());
            }
            if timer_now() >= ping_at {
                return Some(Bytes::from_static(KEEP_ALIVE));
            }
            if !has_entries {
                self.wait().await;
            } else if self.after >= page.head.sequence {
                tokio::time::sleep(SKIP_INTERVAL).await;
            }
        }
        None
    }

    async fn wait(&mut self) {
        let Some(_slot) = self.feed_watches.try_take(&self.claimant) else {
            return tokio::time::sleep(POLL_INTERVAL).await;
        };
        let awaited = Awaited::Entry(feed_of(&self.bucket), self.after);
        let feeds = self.access.engine().buckets().feeds();
        feeds
            .wait(self.bucket.group_of(""), awaited, POLL_INTERVAL)
            .await;
    }
}
