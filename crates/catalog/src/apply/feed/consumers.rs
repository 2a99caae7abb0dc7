//! Creates, advances and removes consumers, and switches their feeds on and off.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_types::id::BucketId;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::feed::{
    ConsumerId, ConsumerKind, DRAIN_LIMIT, FeedId, FeedLimits, Progress, Stream, Subscription,
};
use cairn_types::settings::DocumentKind;

use super::entries::Feed;
use super::{later_by, next_stamp, periods};
use crate::apply::context::CommandContext;
use crate::apply::limits;
use crate::error::Error;
use crate::key;
use crate::query::feed::{consumer_rows, feed_row};
use crate::record::bucket::BucketRow;
use crate::record::feed::{ConsumerRow, ConsumerSummary, Drain, PeriodsRow};
use crate::store::StoreError;

/// Maximum number of consumers of a feed, including draining ones. Saving a cursor reads them all.
const MAX_CONSUMERS: usize = 256;

const MAX_NAME_LEN: usize = 512;
const MAX_RULES_LEN: usize = 1 << 20;
const MAX_STATE_LEN: usize = 64 * 1024;
const MAX_FAILURE_LEN: usize = 1024;

/// Replaces the consumers that belong to a kind of document.
pub(in crate::apply) fn subscribe(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    document: DocumentKind,
    subscriptions: &[Subscription],
) -> Result<(), Error> {
    let too_many = "a bucket can have at most 256 destinations, including removed ones with undelivered entries";
    limits::require(subscriptions.len() <= MAX_CONSUMERS, too_many)?;
    let mut wanted = BTreeSet::new();
    for subscription in subscriptions {
        check_subscription(subscription, document)?;
        let id = ConsumerId {
            bucket,
            kind: subscription.kind,
            name: subscription.name.clone(),
        };
        configure(context, &id, &subscription.rules)?;
        limits::require(wanted.insert(id), "a consumer is named twice")?;
    }
    for feed in feeds_of(context, bucket)? {
        for (id, row) in consumer_rows(context.rows(), feed)? {
            if document_of(id.kind) == document && !wanted.contains(&id) {
                start_draining(context, &id, row)?;
            }
        }
        let count = consumer_rows(context.rows(), feed)?.len();
        limits::require(count <= MAX_CONSUMERS, too_many)?;
        settle(context, feed)?;
    }
    Ok(())
}

/// Lets the consumers of a bucket that was just deleted finish their entries.
pub(in crate::apply) fn drain_all(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
) -> Result<(), StoreError> {
    for feed in feeds_of(context, bucket)? {
        for (id, row) in consumer_rows(context.rows(), feed)? {
            start_draining(context, &id, row)?;
        }
        settle(context, feed)?;
    }
    Ok(())
}

/// Removes the consumers of a bucket that is being purged, whatever their backlog.
pub(in crate::apply) fn remove_all(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
) -> Result<(), StoreError> {
    let mut feeds = feeds_of(context, bucket)?.into_iter();
    feeds.try_for_each(|feed| remove_if(context, feed, |_| true))
}

/// Removes the draining consumers whose deadline has passed, and settles the feed.
pub(super) fn remove_overdue(
    context: &mut CommandContext<'_>,
    feed: FeedId,
) -> Result<(), StoreError> {
    let now = context.clock();
    remove_if(context, feed, |row| {
        row.drain.is_some_and(|drain| drain.deadline <= now)
    })
}

/// Replaces the progress of a consumer that still has `revision`, and returns the new revision.
pub(super) fn save(
    context: &mut CommandContext<'_>,
    id: &ConsumerId,
    revision: u64,
    progress: &Progress,
) -> Result<u64, Error> {
    let row = context.get(&key::feed::consumer(id))?;
    let row = row.filter(|row| row.revision == revision);
    let mut row = row.ok_or(Refusal::PreconditionFailed)?;
    let head = feed_row(context.rows(), id.feed())?.head;
    let reason = "a cursor must not be beyond the head of its feed";
    limits::require(progress.cursor.sequence <= head.sequence, reason)?;
    let reason = "the state of a consumer can have at most 64 KiB";
    limits::require(progress.state.len() <= MAX_STATE_LEN, reason)?;
    let failure_len = progress.failure.as_ref().map_or(0, |one| one.message.len());
    let reason = "the error of a consumer can have at most 1 KiB";
    limits::require(failure_len <= MAX_FAILURE_LEN, reason)?;
    row.progress = progress.clone();
    let revision = write(context, id, row);
    settle(context, id.feed())?;
    Ok(revision)
}

/// Updates the rows of a feed and of its bucket after a change of the consumers, the limits or the bucket's
/// existence. Writes nothing for a feed that was never on and stays off.
pub(in crate::apply) fn settle(
    context: &mut CommandContext<'_>,
    id: FeedId,
) -> Result<(), StoreError> {
    let bucket = context.get(&key::data::bucket(id.bucket))?;
    let mut feed = Feed::read(context, id)?;
    let consumers = ConsumerSummary::of(&consumer_rows(context.rows(), id)?);
    let limits = match (&bucket, id.stream) {
        (Some(bucket), Stream::Changes) => {
            let implied = consumers.cursor.map(|_| FeedLimits::default());
            bucket.feed_limits.or(implied)
        }
        // Only consumers can read these entries.
        (None, _) | (_, Stream::Requests) => consumers.cursor.map(|_| FeedLimits {
            retention_seconds: 0,
            ..feed.row.limits.unwrap_or_default()
        }),
    };
    feed.row.consumers = consumers;
    feed.set_limits(context, limits)?;
    let is_finished = bucket.is_none() && limits.is_none() && feed.row.dropped == 0;
    if is_finished && context.get(&key::feed::feed(id))?.is_some() {
        feed.delete(context);
    } else {
        feed.write(context);
    }
    if let Some(before) = bucket.filter(|_| id.stream == Stream::Changes) {
        let after = BucketRow {
            has_feed: limits.is_some(),
            ..before.clone()
        };
        if after != before {
            context.put(key::data::bucket(id.bucket), &after);
        }
    }
    Ok(())
}

/// Creates a consumer at the head of its feed, or gives it new rules from there on.
fn configure(
    context: &mut CommandContext<'_>,
    id: &ConsumerId,
    rules: &Bytes,
) -> Result<(), Error> {
    // Switching the feed on may move its head. `settle` sets the final limits.
    let mut feed = Feed::read(context, id.feed())?;
    feed.set_limits(context, Some(feed.row.limits.unwrap_or_default()))?;
    let head = feed.row.head;
    let tail = feed.row.tail;
    feed.write(context);

    let mut row = match context.get(&key::feed::consumer(id))? {
        Some(row) => row,
        None => ConsumerRow {
            bucket_name: context.bucket(id.bucket)?.name,
            revision: 0,
            progress: Progress {
                cursor: head,
                ..Progress::default()
            },
            drain: None,
        },
    };
    let PeriodsRow(mut list) = context.get(&key::feed::periods(id))?.unwrap_or_default();
    if let Some(drain) = row.drain.take() {
        periods::begin(&mut list, drain.end.sequence, None);
    } else if list.last().and_then(|last| last.rules.as_ref()) == Some(rules) {
        return Ok(());
    }
    if id.kind.has_only_newest_rules() {
        list.clear();
        row.progress.is_busy = true;
    }
    periods::begin(&mut list, head.sequence, Some(rules));
    periods::prune(&mut list, tail.sequence, row.progress.cursor.sequence)?;
    context.put(key::feed::periods(id), &PeriodsRow(list));
    write(context, id, row);
    Ok(())
}

fn start_draining(
    context: &mut CommandContext<'_>,
    id: &ConsumerId,
    mut row: ConsumerRow,
) -> Result<(), StoreError> {
    if id.kind.has_only_newest_rules() {
        remove(context, id);
    } else if row.drain.is_none() {
        row.drain = Some(Drain {
            end: feed_row(context.rows(), id.feed())?.head,
            deadline: later_by(context.clock(), DRAIN_LIMIT),
        });
        write(context, id, row);
    }
    Ok(())
}

/// Stores a consumer with a new revision, which it returns. Removes a consumer that has finished draining.
fn write(context: &mut CommandContext<'_>, id: &ConsumerId, mut row: ConsumerRow) -> u64 {
    row.revision = next_stamp(context);
    match row.drain {
        Some(drain) if row.progress.cursor.sequence >= drain.end.sequence => remove(context, id),
        Some(_) | None => context.put(key::feed::consumer(id), &row),
    }
    row.revision
}

fn remove_if(
    context: &mut CommandContext<'_>,
    feed: FeedId,
    is_selected: impl Fn(&ConsumerRow) -> bool,
) -> Result<(), StoreError> {
    for (id, row) in consumer_rows(context.rows(), feed)? {
        if is_selected(&row) {
            remove(context, &id);
        }
    }
    settle(context, feed)
}

fn remove(context: &mut CommandContext<'_>, id: &ConsumerId) {
    context.delete(key::feed::consumer(id));
    context.delete(key::feed::periods(id));
    next_stamp(context);
}

fn check_subscription(subscription: &Subscription, document: DocumentKind) -> Result<(), Refusal> {
    let reason = "the consumer belongs to another kind of document";
    limits::require(document_of(subscription.kind) == document, reason)?;
    let reason = "the name of a destination can have at most 512 bytes";
    limits::require(subscription.name.len() <= MAX_NAME_LEN, reason)?;
    let reason = "the rules for a destination can have at most 1 MiB";
    limits::require(subscription.rules.len() <= MAX_RULES_LEN, reason)
}

fn document_of(kind: ConsumerKind) -> DocumentKind {
    match kind {
        ConsumerKind::Notification => DocumentKind::Notification,
        ConsumerKind::Import => DocumentKind::Import,
        ConsumerKind::Replication => DocumentKind::Replication,
        ConsumerKind::Journal | ConsumerKind::AccessLog => DocumentKind::Logging,
    }
}

/// Returns the feeds of a bucket that have ever been on.
fn feeds_of(context: &CommandContext<'_>, bucket: BucketId) -> Result<Vec<FeedId>, StoreError> {
    let mut feeds = Vec::new();
    for stream in [Stream::Changes, Stream::Requests] {
        let id = FeedId { bucket, stream };
        feeds.extend(context.get(&key::feed::feed(id))?.map(|_| id));
    }
    Ok(feeds)
}
