//! Keys of feeds and their consumers.

use cairn_types::id::BucketId;
use cairn_types::namespace::feed::{ConsumerId, ConsumerKind, Entry, FeedId, Stream};
use cairn_types::time::Timestamp;

use super::data::{bucket_prefix, read_bucket, read_time};
use super::{IndexRow, KeyReader, RowKey, text};
use crate::record::feed::{ConsumerRow, FeedGroupRow, FeedRow, PeriodsRow};
use crate::store::StoreError;

pub(crate) const FEED_GROUP: u8 = 0x34;
pub(crate) const FEEDS: u8 = 0x35;
pub(crate) const ENTRIES: u8 = 0x36;
pub(crate) const DUE_FEEDS: u8 = 0x37;
pub(crate) const PENDING_FEEDS: u8 = 0x38;
pub(crate) const CONSUMERS: u8 = 0x39;
pub(crate) const PERIODS: u8 = 0x3a;

pub(crate) fn group() -> RowKey<FeedGroupRow> {
    RowKey::new(vec![FEED_GROUP])
}

pub(crate) fn feed(id: FeedId) -> RowKey<FeedRow> {
    RowKey::new(feed_prefix(FEEDS, id))
}

/// Key of an entry. For `index`, see [`FeedRow::index_of`].
pub(crate) fn entry(id: FeedId, index: u64) -> RowKey<Entry> {
    let mut bytes = feed_prefix(ENTRIES, id);
    bytes.extend(index.to_be_bytes());
    RowKey::new(bytes)
}

pub(crate) fn due(due: Timestamp, id: FeedId) -> RowKey<IndexRow> {
    let mut bytes = due_at(due);
    bytes.extend(id.bucket.get().to_be_bytes());
    bytes.push(stream_number(id.stream));
    RowKey::new(bytes)
}

/// Prefix of the keys of all feeds that become due at exactly this time.
pub(crate) fn due_at(due: Timestamp) -> Vec<u8> {
    let mut bytes = vec![DUE_FEEDS];
    bytes.extend(due.as_millis().to_be_bytes());
    bytes
}

/// Parses a key of the table of due feeds. Returns `None` for a key of another table.
pub(crate) fn parse_due(key: &[u8]) -> Result<Option<(Timestamp, FeedId)>, StoreError> {
    let Some(mut reader) = KeyReader::new(DUE_FEEDS, key) else {
        return Ok(None);
    };
    let due = (read_time(&mut reader)?, read_feed(&mut reader)?);
    reader.finish()?;
    Ok(Some(due))
}

pub(crate) fn pending(id: FeedId) -> RowKey<IndexRow> {
    RowKey::new(feed_prefix(PENDING_FEEDS, id))
}

/// Prefix of the keys of a bucket's rows in any of the tables that are ordered by feed.
pub(crate) fn of_bucket(table: u8, bucket: BucketId) -> Vec<u8> {
    bucket_prefix(table, bucket)
}

/// Prefix of the keys of a feed's rows in any of the tables that are ordered by feed.
pub(crate) fn feed_prefix(table: u8, id: FeedId) -> Vec<u8> {
    let mut bytes = bucket_prefix(table, id.bucket);
    bytes.push(stream_number(id.stream));
    bytes
}

/// Splits a key that starts with a [`feed_prefix`] into the feed and the remaining bytes.
pub(crate) fn parse_feed(table: u8, key: &[u8]) -> Result<(FeedId, &[u8]), StoreError> {
    let mut reader = KeyReader::new(table, key).ok_or(StoreError::Key { table })?;
    Ok((read_feed(&mut reader)?, reader.rest))
}

pub(crate) fn consumer(id: &ConsumerId) -> RowKey<ConsumerRow> {
    RowKey::new(consumer_in(CONSUMERS, id))
}

pub(crate) fn periods(id: &ConsumerId) -> RowKey<PeriodsRow> {
    RowKey::new(consumer_in(PERIODS, id))
}

/// Parses a consumer from the bytes of a key that follow the [`feed_prefix`].
pub(crate) fn parse_consumer(feed: FeedId, suffix: &[u8]) -> Result<ConsumerId, StoreError> {
    let mut reader = KeyReader {
        table: CONSUMERS,
        rest: suffix,
    };
    let id = ConsumerId {
        bucket: feed.bucket,
        kind: match reader.read()? {
            [1] => ConsumerKind::Notification,
            [2] => ConsumerKind::Replication,
            [3] => ConsumerKind::Journal,
            [4] => ConsumerKind::AccessLog,
            [5] => ConsumerKind::Import,
            _ => return Err(reader.error()),
        },
        name: reader.read_text()?,
    };
    reader.finish()?;
    Ok(id)
}

fn consumer_in(table: u8, id: &ConsumerId) -> Vec<u8> {
    let mut bytes = feed_prefix(table, id.feed());
    bytes.push(match id.kind {
        ConsumerKind::Notification => 1,
        ConsumerKind::Replication => 2,
        ConsumerKind::Journal => 3,
        ConsumerKind::AccessLog => 4,
        ConsumerKind::Import => 5,
    });
    text::push(&mut bytes, &id.name);
    bytes
}

fn stream_number(stream: Stream) -> u8 {
    match stream {
        Stream::Changes => 1,
        Stream::Requests => 2,
    }
}

fn read_feed(reader: &mut KeyReader<'_>) -> Result<FeedId, StoreError> {
    Ok(FeedId {
        bucket: read_bucket(reader)?,
        stream: match reader.read()? {
            [1] => Stream::Changes,
            [2] => Stream::Requests,
            _ => return Err(reader.error()),
        },
    })
}
