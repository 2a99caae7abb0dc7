//! Typed requests: separate functions for the root group and for data groups, each with its own types of
//! mutations, queries and results.

use std::time::Duration;

use cairn_runtime::Backoff;
use cairn_types::id::GroupId;
use cairn_types::namespace::{
    DataMutation, DataQuery, DataReply, DataView, Mutation, PREVIOUS_RELEASE_VERSION, Query, Reply,
    RootMutation, RootQuery, RootReply, RootView, View,
};
use futures::future::BoxFuture;

use super::{Indexed, MetaClient, MutateError, QueryError};

/// Pauses between two queries of a metadata format that is too old.
const FORMAT_BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(200));

impl MetaClient {
    /// Applies a mutation to the root group: see `mutate`.
    ///
    /// # Errors
    /// See `mutate`.
    pub async fn mutate_root(&self, mutation: RootMutation) -> Result<RootReply, MutateError> {
        let group = GroupId::ROOT;
        match self.mutate(group, Mutation::Root(mutation)).await?.value {
            Reply::Root(reply) => Ok(reply),
            Reply::Data(_) => Err(MutateError::unexpected_reply(group)),
        }
    }

    /// Applies a mutation to a data group: see `mutate`.
    ///
    /// # Errors
    /// See `mutate`.
    pub async fn mutate_data(
        &self,
        group: GroupId,
        mutation: DataMutation,
    ) -> Result<Indexed<DataReply>, MutateError> {
        let reply = self.mutate(group, Mutation::Data(mutation)).await?;
        reply.try_map(|reply| match reply {
            Reply::Data(reply) => Ok(reply),
            Reply::Root(_) => Err(MutateError::unexpected_reply(group)),
        })
    }

    /// Queries the root group: see `query`.
    ///
    /// # Errors
    /// See `query`.
    pub async fn query_root(&self, query: RootQuery) -> Result<Indexed<RootView>, QueryError> {
        let view = self.query(GroupId::ROOT, &Query::Root(query)).await?;
        view.try_map(|view| match view {
            View::Root(view) => Ok(view),
            View::Data(_) => Err(QueryError::unexpected_view()),
        })
    }

    /// Whether an apply version is active. Versions only rise, so a positive result needs one query at most.
    ///
    /// # Errors
    /// See `query`.
    pub async fn has_format(&self, format: u32) -> Result<bool, QueryError> {
        let mut active = *self.shared.known_format.lock();
        if active < format {
            active = self.apply_version().await?;
            *self.shared.known_format.lock() = active;
        }
        Ok(active >= format)
    }

    /// Waits until the store has the metadata format of the previous release, or a newer one. Waits indefinitely, also
    /// for the root group. Cancel safe.
    ///
    /// Every process calls this before it serves requests or starts background work, so that no other code has to
    /// allow for older formats.
    pub fn wait_for_format(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut backoff = FORMAT_BACKOFF;
            while !matches!(self.has_format(PREVIOUS_RELEASE_VERSION).await, Ok(true)) {
                tokio::time::sleep(backoff.next_delay()).await;
            }
        })
    }

    /// Returns the apply version that is active in the cluster.
    ///
    /// # Errors
    /// See `query`.
    pub async fn apply_version(&self) -> Result<u32, QueryError> {
        match self.query_root(RootQuery::Cluster).await?.value {
            RootView::Cluster(Some(info)) => Ok(info.apply_version),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Queries a data group: see `query`.
    ///
    /// # Errors
    /// See `query`.
    pub async fn query_data(
        &self,
        group: GroupId,
        query: DataQuery,
    ) -> Result<Indexed<DataView>, QueryError> {
        let view = self.query(group, &Query::Data(query)).await?;
        view.try_map(|view| match view {
            View::Data(view) => Ok(view),
            View::Root(_) => Err(QueryError::unexpected_view()),
        })
    }
}
