//! Client for the feeds of data groups, and for their consumers.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_types::id::{BucketId, GroupId};
use cairn_types::namespace::feed::{
    Batch, ConsumerId, ConsumerPage, FeedId, FeedMutation, FeedPage, FeedQuery, FeedView, Payload,
    Progress,
};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Refusal};
use futures::future::BoxFuture;

use crate::buckets::Buckets;
use crate::meta::{MetaClient, MutateError, QueryError};

/// Client for feeds. Clones share everything.
#[derive(Debug, Clone)]
pub struct Feeds {
    meta: MetaClient,
}

/// Known value of a number that [`Feeds::wait`] watches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Awaited {
    /// [`ConsumerPage::stamp`] of the group.
    Stamp(u64),
    /// Sequence number of a feed's newest entry.
    Entry(FeedId, u64),
}

impl Buckets {
    /// Returns a client for feeds with the settings guard of this client.
    pub fn feeds(&self) -> Feeds {
        Feeds::new(self.guarded_meta())
    }
}

impl Feeds {
    /// Creates a client that sends its requests through `meta`.
    pub const fn new(meta: MetaClient) -> Self {
        Self { meta }
    }

    /// Returns up to `limit` entries with a sequence number above `after`.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn entries(
        &self,
        group: GroupId,
        feed: FeedId,
        after: u64,
        limit: u32,
    ) -> Result<FeedPage, QueryError> {
        let query = FeedQuery::Entries { feed, after, limit };
        match self.query(group, query).await? {
            FeedView::Entries(page) => Ok(page),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns all pages of [`FeedQuery::Consumers`] as one. Stamp and lease are those of the first page, so a
    /// wait for the stamp misses no change.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn consumers(
        &self,
        group: GroupId,
        bucket: Option<BucketId>,
        only_pending: bool,
    ) -> Result<ConsumerPage, QueryError> {
        let page_after = |after| async move {
            let query = FeedQuery::Consumers {
                bucket,
                only_pending,
                after,
            };
            match self.query(group, query).await? {
                FeedView::Consumers(page) => Ok(page),
                _ => Err(QueryError::unexpected_view()),
            }
        };
        let mut all = page_after(None).await?;
        while all.next.is_some() {
            let page = page_after(all.next).await?;
            all.consumers.extend(page.consumers);
            all.next = page.next;
        }
        Ok(all)
    }

    /// Updates `known`, which has all consumers of the group or is the default. While the group's stamp is
    /// unchanged, reads only the consumers with work, so the `tail` of the others may be outdated.
    ///
    /// # Errors
    /// When no node replies. `known` is then unchanged.
    pub fn refresh<'a>(
        &'a self,
        group: GroupId,
        known: &'a mut ConsumerPage,
    ) -> BoxFuture<'a, Result<(), QueryError>> {
        Box::pin(async move {
            let page = self.consumers(group, None, true).await?;
            if page.stamp == known.stamp {
                // The removal of entries changes a backlog, but not the stamp.
                let mut pending = BTreeMap::new();
                for consumer in page.consumers {
                    pending.insert(consumer.id.clone(), consumer);
                }
                for consumer in &mut known.consumers {
                    if let Some(current) = pending.remove(&consumer.id) {
                        *consumer = current;
                    }
                }
                known.lease = page.lease;
            } else {
                *known = self.consumers(group, None, false).await?;
            }
            Ok(())
        })
    }

    /// Returns a consumer with up to `limit` of its next entries; `None` if it does not exist.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn batch(
        &self,
        group: GroupId,
        id: &ConsumerId,
        limit: u32,
    ) -> Result<Option<Batch>, QueryError> {
        let id = id.clone();
        match self.query(group, FeedQuery::Batch { id, limit }).await? {
            FeedView::Batch(batch) => Ok(batch.map(|batch| *batch)),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Appends entries: see [`FeedMutation::Append`].
    ///
    /// # Errors
    /// See `MutateError`. A repetition after `Unknown` may append the entries twice.
    pub async fn append(
        &self,
        group: GroupId,
        feed: FeedId,
        payloads: Vec<Payload>,
    ) -> Result<(), MutateError> {
        let append = FeedMutation::Append { feed, payloads };
        self.mutate(group, append).await.map(drop)
    }

    /// Replaces the progress of a consumer, and returns its new revision. Returns `None` if the consumer has
    /// another revision or does not exist.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn save(
        &self,
        group: GroupId,
        id: &ConsumerId,
        revision: u64,
        progress: Progress,
    ) -> Result<Option<u64>, MutateError> {
        let save = FeedMutation::Save {
            id: id.clone(),
            revision,
            progress,
        };
        match self.mutate(group, save).await {
            Ok(DataReply::Saved { revision }) => Ok(Some(revision)),
            Ok(_) => Err(MutateError::unexpected_reply(group)),
            Err(MutateError::Refused(Refusal::PreconditionFailed)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Takes or renews the lease on a group's consumers. Returns `false` if another process has it.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn lease(&self, group: GroupId, holder: u64) -> Result<bool, MutateError> {
        match self.mutate(group, FeedMutation::Lease { holder }).await {
            Err(MutateError::Refused(Refusal::PreconditionFailed)) => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Ends the lease, if `holder` has it.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn release(&self, group: GroupId, holder: u64) -> Result<(), MutateError> {
        let release = FeedMutation::Release { holder };
        self.mutate(group, release).await.map(drop)
    }

    /// Waits until a number exceeds its known value, for `max` at most.
    /// The return is only a hint to query again: it also follows a failure, after a pause. Cancel safe.
    pub fn wait(&self, group: GroupId, awaited: Awaited, max: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let watching = Box::pin(self.meta.watch_feeds(group, awaited));
            let _ = tokio::time::timeout(max, watching).await;
        })
    }

    async fn query(&self, group: GroupId, query: FeedQuery) -> Result<FeedView, QueryError> {
        let view = Box::pin(self.meta.query_data(group, DataQuery::Feed(query))).await?;
        match view.value {
            DataView::Feed(view) => Ok(view),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    async fn mutate(
        &self,
        group: GroupId,
        mutation: FeedMutation,
    ) -> Result<DataReply, MutateError> {
        let reply = Box::pin(self.meta.mutate_data(group, DataMutation::Feed(mutation))).await?;
        Ok(reply.value)
    }
}
