//! Renumbers the feeds of a data group for a restore.
//!
//! Readers and targets may have seen sequence numbers of the lost history. So all entries get numbers above
//! that history, and the cursors move with them: consumers keep their backlog, while every position that a
//! reader holds is before the tail and causes an error.

use cairn_types::namespace::feed::FeedId;
use cairn_types::time::Timestamp;

use super::{all, put, raised_to_micros};
use crate::key::feed::FEEDS;
use crate::query::feed::consumer_rows;
use crate::record::feed::{ConsumerSummary, FeedRow};
use crate::store::{StoreError, Txn};
use crate::{key, record};

/// Moves the sequence numbers and revisions of a data group beyond the lost history, and ends its lease.
///
/// # Errors
/// The rows cannot be read.
pub fn restore_feeds(data: &mut dyn Txn, now: Timestamp) -> Result<(), StoreError> {
    let mut shared = record::get(data, &key::feed::group())?.unwrap_or_default();
    shared.lease = None;
    shared.start = raised_to_micros(shared.start, now);
    put(data, key::feed::group(), &shared);
    let mut group = record::get(data, &key::group())?.unwrap_or_default();
    // A group that has never had a feed may get replicas of an older release, which would drop the stamp.
    if group.feed_stamp > 0 {
        group.feed_stamp = raised_to_micros(group.feed_stamp, now);
        put(data, key::group(), &group);
    }
    for (suffix, row) in all(data, &[FEEDS])? {
        let (id, _) = key::feed::parse_feed(FEEDS, &[vec![FEEDS], suffix].concat())?;
        renumber(data, id, row, now)?;
    }
    Ok(())
}

fn renumber(
    data: &mut dyn Txn,
    id: FeedId,
    mut feed: FeedRow,
    now: Timestamp,
) -> Result<(), StoreError> {
    let distance = raised_to_micros(feed.head.sequence, now) - feed.tail.sequence;
    feed.skip(distance);
    let mut consumers = consumer_rows(data, id)?;
    for (id, row) in &mut consumers {
        row.progress.cursor.sequence += distance;
        if let Some(drain) = &mut row.drain {
            drain.end.sequence += distance;
        }
        put(data, key::feed::consumer(id), row);
        let mut periods = record::get(data, &key::feed::periods(id))?.unwrap_or_default();
        for period in &mut periods.0 {
            period.after += distance;
        }
        put(data, key::feed::periods(id), &periods);
    }
    feed.consumers = ConsumerSummary::of(&consumers);
    put(data, key::feed::feed(id), &feed);
    Ok(())
}
