//! Queries for feeds and their consumers.

use bytes::Bytes;
use cairn_types::id::BucketId;
use cairn_types::namespace::feed::{
    Batch, Consumer, ConsumerId, ConsumerPage, Entry, FeedId, FeedPage, FeedQuery, FeedView,
};

use super::check_limit;
use super::listing::MAX_PAGE_LEN;
use crate::error::Error;
use crate::key::feed::{CONSUMERS, FEEDS, PENDING_FEEDS};
use crate::record::feed::{ConsumerRow, FeedRow};
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Length after which a page of entries or consumers ends, in bytes.
const MAX_PAGE_BYTES: usize = 1 << 20;

/// Bytes that each consumer is counted with for its name, its failure and its positions.
const CONSUMER_OVERHEAD: usize = 2 * 1024;

pub(crate) const MISSING_ENTRY: StoreError = StoreError::Inconsistent {
    reason: "an entry between the ends of a feed is missing",
};

/// Returns a number that increases with every entry of a feed and every change of a consumer in the group.
/// Cost: one point read.
///
/// # Errors
/// The row cannot be read.
pub fn feed_stamp(store: &dyn Store) -> Result<u64, StoreError> {
    Ok(record::get(store, &key::group())?.map_or(0, |row| row.feed_stamp))
}

/// Returns the sequence number of a feed's newest entry; 0 for a feed that was never on. Cost: one point read.
///
/// # Errors
/// The row cannot be read.
pub fn feed_head(store: &dyn Store, id: FeedId) -> Result<u64, StoreError> {
    Ok(feed_row(store, id)?.head.sequence)
}

/// Returns the stored size of each feed of a data group. Cost: one row per feed.
///
/// # Errors
/// The rows cannot be read.
pub fn feed_sizes(store: &dyn Store) -> Result<Vec<(FeedId, u64)>, StoreError> {
    let prefix = [FEEDS];
    let mut sizes = Vec::new();
    let mut cursor = record::cursor_at(store, &prefix, &prefix)?;
    while let Some((row_key, value)) = cursor.current()
        && row_key.starts_with(&prefix)
    {
        let row: FeedRow = record::decode(Bytes::copy_from_slice(value))?;
        sizes.push((key::feed::parse_feed(FEEDS, row_key)?.0, row.stored_bytes));
        cursor.next()?;
    }
    Ok(sizes)
}

pub(super) fn view(store: &dyn Store, query: &FeedQuery) -> Result<FeedView, Error> {
    Ok(match query {
        FeedQuery::Entries { feed, after, limit } => {
            check_limit(*limit, 0, MAX_PAGE_LEN)?;
            let row = feed_row(store, *feed)?;
            FeedView::Entries(FeedPage {
                entries: entries(store, *feed, &row, *after, row.head.sequence, *limit)?,
                tail: row.tail,
                head: row.head,
                stored_bytes: row.stored_bytes,
            })
        }
        FeedQuery::Consumers {
            bucket,
            only_pending,
            after,
        } => FeedView::Consumers(consumer_page(
            store,
            *bucket,
            *only_pending,
            after.as_ref(),
        )?),
        FeedQuery::Batch { id, limit } => {
            check_limit(*limit, 0, MAX_PAGE_LEN)?;
            FeedView::Batch(batch(store, id, *limit)?.map(Box::new))
        }
    })
}

/// Returns the row of a feed, or the default for a feed that was never on.
pub(crate) fn feed_row(store: &dyn Store, id: FeedId) -> Result<FeedRow, StoreError> {
    Ok(record::get(store, &key::feed::feed(id))?.unwrap_or_default())
}

/// Returns all consumers of a feed, in order of their ids. Cost: one seek.
pub(crate) fn consumer_rows(
    store: &dyn Store,
    feed: FeedId,
) -> Result<Vec<(ConsumerId, ConsumerRow)>, StoreError> {
    let prefix = key::feed::feed_prefix(CONSUMERS, feed);
    let rows = record::scan(store, &prefix, &prefix, usize::MAX)?.into_iter();
    rows.map(|(suffix, row)| Ok((key::feed::parse_consumer(feed, &suffix)?, row)))
        .collect()
}

/// Returns a page of the entries after `after`, up to `last`. The seek starts at an existing row, so it steps
/// over no deleted ones.
fn entries(
    store: &dyn Store,
    id: FeedId,
    row: &FeedRow,
    after: u64,
    last: u64,
    limit: u32,
) -> Result<Vec<Entry>, StoreError> {
    let after = after.max(row.tail.sequence);
    let last = last.min(after.saturating_add(limit.into()));
    let mut entries = Vec::new();
    let mut len = 0;
    if after >= last {
        return Ok(entries);
    }
    let row_key = |sequence| key::feed::entry(id, row.index_of(sequence)).into_bytes();
    let mut cursor = store.cursor_before(&row_key(last + 1));
    cursor.seek(&row_key(after + 1))?;
    for sequence in after + 1..=last {
        let found = cursor
            .current()
            .filter(|(key, _)| *key == row_key(sequence));
        let (_, value) = found.ok_or(MISSING_ENTRY)?;
        let mut entry: Entry = record::decode(Bytes::copy_from_slice(value))?;
        entry.position.sequence = sequence;
        entries.push(entry);
        len += value.len();
        if len >= MAX_PAGE_BYTES {
            break;
        }
        cursor.next()?;
    }
    Ok(entries)
}

fn batch(store: &dyn Store, id: &ConsumerId, limit: u32) -> Result<Option<Batch>, StoreError> {
    let Some(row) = record::get(store, &key::feed::consumer(id))? else {
        return Ok(None);
    };
    let feed = feed_row(store, id.feed())?;
    let consumer = with_backlog(store, &feed, id.clone(), row)?;
    let periods = record::get(store, &key::feed::periods(id))?.ok_or(StoreError::Inconsistent {
        reason: "a consumer has no periods",
    })?;
    let after = consumer.progress.cursor.sequence;
    let last = consumer.head.sequence;
    Ok(Some(Batch {
        consumer,
        periods: periods.0,
        entries: entries(store, id.feed(), &feed, after, last, limit)?,
    }))
}

/// Returns a page of consumers. With `only_pending`, feeds whose consumers have no work are not read.
fn consumer_page(
    store: &dyn Store,
    bucket: Option<BucketId>,
    only_pending: bool,
    after: Option<&ConsumerId>,
) -> Result<ConsumerPage, StoreError> {
    let mut page = ConsumerPage {
        lease: record::get(store, &key::feed::group())?.and_then(|row| row.lease),
        stamp: feed_stamp(store)?,
        ..ConsumerPage::default()
    };
    let table = if only_pending { PENDING_FEEDS } else { FEEDS };
    let prefix = bucket.map_or_else(|| vec![table], |id| key::feed::of_bucket(table, id));
    let from = after.map(|after| key::feed::feed_prefix(table, after.feed()));
    let from = from.unwrap_or_default().max(prefix.clone());
    let mut cursor = record::cursor_at(store, &prefix, &from)?;
    let mut len = 0;
    while let Some((row_key, _)) = cursor.current()
        && row_key.starts_with(&prefix)
    {
        let (feed_id, _) = key::feed::parse_feed(table, row_key)?;
        let feed = feed_row(store, feed_id)?;
        for (id, row) in consumer_rows(store, feed_id)? {
            let has_work =
                row.progress.is_busy || row.progress.cursor.sequence < feed.head.sequence;
            if Some(&id) <= after || only_pending && !has_work {
                continue;
            }
            if len >= MAX_PAGE_BYTES {
                page.next = page.consumers.last().map(|last| last.id.clone());
                return Ok(page);
            }
            len += CONSUMER_OVERHEAD + row.progress.state.len();
            page.consumers.push(with_backlog(store, &feed, id, row)?);
        }
        cursor.next()?;
    }
    Ok(page)
}

fn with_backlog(
    store: &dyn Store,
    feed: &FeedRow,
    id: ConsumerId,
    row: ConsumerRow,
) -> Result<Consumer, StoreError> {
    let head = row.drain.map_or(feed.head, |drain| drain.end);
    let after = row.progress.cursor.sequence.max(feed.tail.sequence);
    let oldest_pending = if after < head.sequence {
        let row_key = key::feed::entry(id.feed(), feed.index_of(after + 1));
        Some(record::get(store, &row_key)?.ok_or(MISSING_ENTRY)?.time)
    } else {
        None
    };
    Ok(Consumer {
        id,
        bucket_name: row.bucket_name,
        revision: row.revision,
        progress: row.progress,
        head,
        tail: feed.tail,
        oldest_pending,
        is_draining: row.drain.is_some(),
    })
}
