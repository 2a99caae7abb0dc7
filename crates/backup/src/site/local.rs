//! Metadata nodes in the process of the schedule, whose leadership decides whether it works.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use cairn_cluster_client::QueryError;
use cairn_meta::{FrozenMetadata, Meta};
use cairn_types::id::GroupId;

use crate::error::Error;

/// Term of a single server, which has no other process to take over.
const ONLY_TERM: u64 = 0;

/// Metadata nodes that run in the process of the schedule.
pub enum LocalMetadata {
    /// One node of a cluster.
    Node(LocalNode),
    /// Function that returns all replicas of a single server, which change as directories come and go.
    Server(Box<dyn Fn() -> Vec<LocalNode> + Send + Sync>),
}

/// Running metadata node.
#[derive(Clone)]
pub struct LocalNode {
    /// Groups of the node.
    pub meta: Arc<Meta>,
    /// Directory of the node, which also takes the temporary files of backups.
    pub directory: PathBuf,
}

impl LocalMetadata {
    pub(crate) fn nodes(&self) -> Vec<LocalNode> {
        match self {
            Self::Node(node) => vec![node.clone()],
            Self::Server(replicas) => replicas(),
        }
    }

    /// Returns the term in which this process leads the root group, in its own view; `None` if it does not lead.
    pub(crate) fn term(&self) -> Option<u64> {
        match self {
            Self::Node(node) => node.meta.root_term(),
            Self::Server(_) => Some(ONLY_TERM),
        }
    }

    /// Like `term`, once a majority has confirmed it.
    pub(crate) async fn confirm_term(&self) -> Option<u64> {
        match self {
            Self::Node(node) => node.meta.confirm_root_term().await,
            Self::Server(_) => Some(ONLY_TERM),
        }
    }

    /// Returns the node that leads the root group. Fails during an election.
    pub(crate) fn root_leader(&self) -> Result<LocalNode> {
        let mut nodes = self.nodes().into_iter();
        let leader = nodes.find(|node| node.meta.leads(GroupId::ROOT));
        leader.context("the metadata has no leader")
    }

    /// Returns all groups at one instant.
    pub(crate) async fn freeze(&self) -> Result<FrozenMetadata, Error> {
        let leader = self
            .root_leader()
            .map_err(|error| QueryError::Unavailable {
                group: GroupId::ROOT,
                reason: error.to_string(),
            })?;
        Ok(leader.meta.freeze().await?)
    }
}
