//! Conversion of the mutations and queries of feeds, and of their results.

mod consumer;
mod entry;

use cairn_types::id::BucketId;
use cairn_types::namespace::feed::{
    Batch, ConsumerPage, FeedId, FeedLimits, FeedMutation, FeedPage, FeedQuery, FeedView, Stream,
};
use cairn_types::time::Timestamp;

use crate::field::{DecodeError, Field, decode_all, encode_all};
use crate::proto::{self, Empty, FeedStream, feed_mutation, feed_query, feed_view};

impl From<&FeedId> for proto::FeedId {
    fn from(feed: &FeedId) -> Self {
        let stream = match feed.stream {
            Stream::Changes => FeedStream::Changes,
            Stream::Requests => FeedStream::Requests,
        };
        Self {
            bucket: feed.bucket.get(),
            stream: stream.into(),
        }
    }
}

impl TryFrom<proto::FeedId> for FeedId {
    type Error = DecodeError;

    fn try_from(message: proto::FeedId) -> Result<Self, DecodeError> {
        let at = Field::new("FeedId", "stream");
        Ok(Self {
            bucket: BucketId::new(message.bucket),
            stream: match at.value(message.stream)? {
                FeedStream::Unspecified => return Err(at.unknown_value(message.stream)),
                FeedStream::Changes => Stream::Changes,
                FeedStream::Requests => Stream::Requests,
            },
        })
    }
}

impl From<&FeedLimits> for proto::FeedLimits {
    fn from(limits: &FeedLimits) -> Self {
        Self {
            retention_seconds: limits.retention_seconds,
            max_bytes: limits.max_bytes,
        }
    }
}

impl From<proto::FeedLimits> for FeedLimits {
    fn from(message: proto::FeedLimits) -> Self {
        Self {
            retention_seconds: message.retention_seconds,
            max_bytes: message.max_bytes,
        }
    }
}

impl From<&FeedMutation> for proto::FeedMutation {
    fn from(mutation: &FeedMutation) -> Self {
        use feed_mutation::{Append, Kind, Save, Shorten};
        let kind = match mutation {
            FeedMutation::Append { feed, payloads } => Kind::Append(Append {
                feed: Some(feed.into()),
                payloads: encode_all(payloads),
            }),
            FeedMutation::Save {
                id,
                revision,
                progress,
            } => Kind::Save(Save {
                id: Some(id.into()),
                revision: *revision,
                progress: Some(progress.into()),
            }),
            FeedMutation::Shorten { feed, max_bytes } => Kind::Shorten(Shorten {
                feed: Some(feed.into()),
                max_bytes: *max_bytes,
            }),
            FeedMutation::Lease { holder } => Kind::LeaseHolder(*holder),
            FeedMutation::Release { holder } => Kind::ReleaseHolder(*holder),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::FeedMutation> for FeedMutation {
    type Error = DecodeError;

    fn try_from(message: proto::FeedMutation) -> Result<Self, DecodeError> {
        use feed_mutation::Kind;
        let at = |name| Field::new("FeedMutation", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::Append(append) => Self::Append {
                feed: at("feed").decode(append.feed)?,
                payloads: decode_all(append.payloads)?,
            },
            Kind::Save(save) => Self::Save {
                id: at("id").decode(save.id)?,
                revision: save.revision,
                progress: at("progress").required(save.progress)?.into(),
            },
            Kind::Shorten(shorten) => Self::Shorten {
                feed: at("feed").decode(shorten.feed)?,
                max_bytes: shorten.max_bytes,
            },
            Kind::LeaseHolder(holder) => Self::Lease { holder },
            Kind::ReleaseHolder(holder) => Self::Release { holder },
        })
    }
}

impl From<&FeedQuery> for proto::FeedQuery {
    fn from(query: &FeedQuery) -> Self {
        use feed_query::{Consumers, Entries, Kind};
        let kind = match query {
            FeedQuery::Entries { feed, after, limit } => Kind::Entries(Entries {
                feed: Some(feed.into()),
                after: *after,
                limit: *limit,
            }),
            FeedQuery::Consumers {
                bucket,
                only_pending,
                after,
            } => Kind::Consumers(Consumers {
                bucket: bucket.map(BucketId::get),
                only_pending: *only_pending,
                after: after.as_ref().map(Into::into),
            }),
            FeedQuery::Batch { id, limit } => Kind::Batch(feed_query::Batch {
                id: Some(id.into()),
                limit: *limit,
            }),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::FeedQuery> for FeedQuery {
    type Error = DecodeError;

    fn try_from(message: proto::FeedQuery) -> Result<Self, DecodeError> {
        use feed_query::Kind;
        let at = |name| Field::new("FeedQuery", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::Entries(query) => Self::Entries {
                feed: at("feed").decode(query.feed)?,
                after: query.after,
                limit: query.limit,
            },
            Kind::Consumers(query) => Self::Consumers {
                bucket: query.bucket.map(BucketId::new),
                only_pending: query.only_pending,
                after: query.after.map(TryInto::try_into).transpose()?,
            },
            Kind::Batch(query) => Self::Batch {
                id: at("id").decode(query.id)?,
                limit: query.limit,
            },
        })
    }
}

impl From<&FeedView> for proto::FeedView {
    fn from(view: &FeedView) -> Self {
        use feed_view::{Consumers, Entries, Kind, Lease};
        let kind = match view {
            FeedView::Entries(page) => Kind::Entries(Entries {
                entries: encode_all(&page.entries),
                tail: Some((&page.tail).into()),
                head: Some((&page.head).into()),
                stored_bytes: page.stored_bytes,
            }),
            FeedView::Consumers(page) => Kind::Consumers(Consumers {
                consumers: encode_all(&page.consumers),
                next: page.next.as_ref().map(Into::into),
                lease: page.lease.map(|(holder, end)| Lease {
                    holder,
                    end_ms: end.as_millis(),
                }),
                stamp: page.stamp,
            }),
            FeedView::Batch(Some(batch)) => Kind::Batch(feed_view::Batch {
                consumer: Some((&batch.consumer).into()),
                periods: encode_all(&batch.periods),
                entries: encode_all(&batch.entries),
            }),
            FeedView::Batch(None) => Kind::NoConsumer(Empty {}),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::FeedView> for FeedView {
    type Error = DecodeError;

    fn try_from(message: proto::FeedView) -> Result<Self, DecodeError> {
        use feed_view::Kind;
        let at = |name| Field::new("FeedView", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::Entries(page) => Self::Entries(FeedPage {
                entries: decode_all(page.entries)?,
                tail: at("tail").required(page.tail)?.into(),
                head: at("head").required(page.head)?.into(),
                stored_bytes: page.stored_bytes,
            }),
            Kind::Consumers(page) => Self::Consumers(ConsumerPage {
                consumers: decode_all(page.consumers)?,
                next: page.next.map(TryInto::try_into).transpose()?,
                lease: page
                    .lease
                    .map(|lease| (lease.holder, Timestamp::from_millis(lease.end_ms))),
                stamp: page.stamp,
            }),
            Kind::Batch(batch) => Self::Batch(Some(Box::new(Batch {
                consumer: at("consumer").decode(batch.consumer)?,
                periods: batch.periods.into_iter().map(Into::into).collect(),
                entries: decode_all(batch.entries)?,
            }))),
            Kind::NoConsumer(Empty {}) => Self::Batch(None),
        })
    }
}
