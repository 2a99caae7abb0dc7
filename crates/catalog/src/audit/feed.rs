//! Consistency rules of feeds and their consumers.

use cairn_types::id::BucketId;
use cairn_types::namespace::feed::{ConsumerId, Entry, FeedId, Payload, Stream};

use super::Row;
use crate::key;
use crate::key::feed::{CONSUMERS, ENTRIES, FEED_GROUP, FEEDS, PENDING_FEEDS};
use crate::query::feed::{consumer_rows, feed_row, feed_stamp};
use crate::record::bucket::BucketRow;
use crate::record::feed::{ConsumerRow, ConsumerSummary, FeedGroupRow, FeedRow, PeriodsRow};
use crate::store::StoreError;

/// Checks a row of one of the tables in `key::feed`.
pub(super) fn check(row: &mut Row<'_, '_>, table: u8) -> Result<(), StoreError> {
    if table == FEED_GROUP {
        return row.decode::<FeedGroupRow>().map(drop);
    }
    if let Some((due, id)) = key::feed::parse_due(row.key)? {
        let is_due = feed_row(row.audit.store, id)?.due == Some(due);
        row.require(is_due, "a feed is not due at its time in the index");
        let first = row
            .get(&key::group())?
            .and_then(|group| group.first_due_feed);
        let is_found = first.is_some_and(|first| first <= due);
        row.require(is_found, "the cleanup starts after a due feed");
        return Ok(());
    }
    let (id, suffix) = key::feed::parse_feed(table, row.key)?;
    let feed = feed_row(row.audit.store, id)?;
    match table {
        FEEDS => check_feed(row, id, &feed)?,
        ENTRIES => {
            let index = suffix.try_into().map_err(|_| StoreError::Key { table })?;
            let first = feed.index_of(feed.tail.sequence) - feed.dropped + 1;
            let indexes = first..=feed.index_of(feed.head.sequence);
            let is_inside = indexes.contains(&u64::from_be_bytes(index));
            row.require(is_inside, "an entry is outside its feed");
            let is_change = matches!(row.decode::<Entry>()?.payload, Payload::Change(_));
            let problem = "an entry is in another kind of feed";
            row.require(is_change == (id.stream == Stream::Changes), problem);
        }
        PENDING_FEEDS => row.require(feed.is_pending(), "a pending feed has no work"),
        CONSUMERS => check_consumer(row, &key::feed::parse_consumer(id, suffix)?, &feed)?,
        _ => {
            let PeriodsRow(periods) = row.decode()?;
            let is_valid = periods.is_sorted_by(|left, right| left.after < right.after)
                && periods.last().is_some_and(|last| last.rules.is_some());
            row.require(is_valid, "periods are out of order, or end without rules");
            let consumer = key::feed::consumer(&key::feed::parse_consumer(id, suffix)?);
            row.require_row(&consumer, "periods belong to a missing consumer")?;
        }
    }
    Ok(())
}

/// Checks that a bucket's row agrees with its change feed.
pub(super) fn check_bucket(
    row: &mut Row<'_, '_>,
    bucket: BucketId,
    stored: &BucketRow,
) -> Result<(), StoreError> {
    let stream = Stream::Changes;
    let feed = feed_row(row.audit.store, FeedId { bucket, stream })?;
    let is_wanted = stored.feed_limits.is_some() || feed.consumers.cursor.is_some();
    let limits = is_wanted.then(|| stored.feed_limits.unwrap_or_default());
    let is_same = stored.has_feed == is_wanted && feed.limits == limits;
    row.require(
        is_same,
        "a bucket and its change feed disagree on the limits",
    );
    Ok(())
}

fn check_feed(row: &mut Row<'_, '_>, id: FeedId, feed: &FeedRow) -> Result<(), StoreError> {
    let store = row.audit.store;
    let is_same = feed.consumers == ConsumerSummary::of(&consumer_rows(store, id)?);
    row.require(is_same, "the summary of a feed differs from its consumers");
    let mut stored_bytes = 0;
    for sequence in feed.tail.sequence + 1..=feed.head.sequence {
        let entry = key::feed::entry(id, feed.index_of(sequence)).into_bytes();
        let Some(value) = store.get(&entry)? else {
            row.require(false, "an entry of a feed is missing");
            return Ok(());
        };
        stored_bytes += (entry.len() + value.len()) as u64;
    }
    let problem = "the stored size of a feed differs from its entries";
    row.require(feed.stored_bytes == stored_bytes, problem);
    if let Some(due) = feed.due {
        row.require_row(&key::feed::due(due, id), "a due feed is not in the index")?;
    } else {
        let is_needed = feed.dropped == 0 && feed.consumed() <= feed.tail.sequence;
        let problem = "a feed has rows to remove, but is never due";
        row.require(is_needed && feed.consumers.deadline.is_none(), problem);
    }
    if feed.is_pending() {
        row.require_row(&key::feed::pending(id), "a feed with work is not pending")?;
    }
    if feed.consumers.cursor.is_none() && feed.dropped == 0 {
        let problem = "a finished feed has outlived its bucket";
        row.require_row(&key::data::bucket(id.bucket), problem)?;
    }
    Ok(())
}

fn check_consumer(
    row: &mut Row<'_, '_>,
    id: &ConsumerId,
    feed: &FeedRow,
) -> Result<(), StoreError> {
    let consumer: ConsumerRow = row.decode()?;
    let cursor = consumer.progress.cursor.sequence;
    let head = feed.head.sequence;
    let problem = "a consumer's feed is off, or ends before its cursor";
    row.require(feed.limits.is_some() && cursor <= head, problem);
    let is_counted = consumer.revision <= feed_stamp(row.audit.store)?;
    row.require(is_counted, "a consumer's revision is ahead of its group");
    if let Some(drain) = consumer.drain {
        let has_work = (cursor + 1..=head).contains(&drain.end.sequence);
        row.require(has_work, "a draining consumer has no entries left");
    } else {
        let problem = "a consumer of a missing bucket is not draining";
        row.require_row(&key::data::bucket(id.bucket), problem)?;
    }
    row.require_row(&key::feed::periods(id), "a consumer has no periods")
}
