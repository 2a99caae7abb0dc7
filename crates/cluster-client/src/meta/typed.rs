//! Typed requests: separate functions for the root group and for data groups, each with its own types of
//! mutations, queries and results.

use std::time::Duration;

use cairn_types::id::GroupId;
use cairn_types::namespace::{
    DataMutation, DataQuery, DataReply, DataView, Mutation, Query, Refusal, Reply, RootMutation,
    RootQuery, RootReply, RootView, View,
};

use super::{Indexed, MetaClient, MutateError, QueryError};

/// Pause between two attempts of a mutation that needs an apply version which is not active yet.
const UPGRADE_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum number of such pauses, which together take ten seconds.
const UPGRADE_PAUSES: u32 = 200;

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

    /// Like `mutate_data`, but retries for ten seconds while the mutation is refused with
    /// `UpgradeIncomplete`. A cluster that has just started on the data of an older release needs a moment
    /// to activate the newest apply version.
    pub(crate) async fn mutate_data_after_upgrade(
        &self,
        group: GroupId,
        mutation: DataMutation,
    ) -> Result<Indexed<DataReply>, MutateError> {
        for _ in 0..UPGRADE_PAUSES {
            match self.mutate_data(group, mutation.clone()).await {
                Err(MutateError::Refused(Refusal::UpgradeIncomplete)) => {
                    tokio::time::sleep(UPGRADE_INTERVAL).await;
                }
                result => return result,
            }
        }
        self.mutate_data(group, mutation).await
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
