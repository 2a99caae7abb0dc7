//! Changes of nodes and leaders, and the steps that all changes of a cluster share: reading the topology, changing
//! the root group, and waiting for groups.

pub(crate) mod find;
mod hosted;
pub(crate) mod nodes;
pub(crate) mod outlook;
pub(crate) mod removal;
mod removal_claim;

use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::status::ServerStatus;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{MetaClient, MutateError, QueryError, ShardClient, TopologyCache};
use cairn_status::inspect::metadata::query::{all_groups, query_meta_nodes};
use cairn_status::inspect::metadata::report::GroupView;
use cairn_types::id::GroupId;
use cairn_types::namespace::{Control, MaintenanceMutation, Refusal, RootMutation};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// Timeout for a response of the root group.
const ROOT_TIMEOUT: Duration = Duration::from_secs(3);

/// Timeout for the description of a storage node.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout for changing the members of all groups.
const MEMBERS_TIMEOUT: Duration = Duration::from_mins(1);

/// Interval between two queries while waiting for a change.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Result of a change, in the format of `cairn admin … --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeResult {
    /// Name of the node that was added or removed, or that leads the group.
    pub node: String,
    /// Number of the group whose leadership was transferred; `None` if a node was added or removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<u16>,
    /// One line that describes the result for humans.
    pub done: String,
}

/// Changes nodes and leaders of a cluster.
#[derive(Clone)]
pub struct ClusterManager {
    /// Client of the metadata nodes.
    pub meta: MetaClient,
    /// Nodes, disks and pools.
    pub topology: TopologyCache,
    /// Client of the storage nodes.
    pub shards: ShardClient,
    /// Directories of this process, if it is a single server.
    pub server: Option<watch::Sender<ServerStatus>>,
}

impl ClusterManager {
    /// Returns the monotonic time.
    fn now(&self) -> Duration {
        self.meta.clock().monotonic()
    }

    pub(crate) fn server(&self) -> Option<ServerStatus> {
        self.server.as_ref().map(|server| server.borrow().clone())
    }

    /// Returns the newest topology.
    pub(crate) async fn layout(&self) -> Result<Arc<Layout>, ChangeError> {
        let refreshed = timeout(ROOT_TIMEOUT, self.topology.refresh()).await;
        let unavailable =
            |reason: String| ChangeError::Unavailable(format!("nothing was changed: {reason}"));
        match refreshed {
            Ok(layout) => layout.map_err(|error: QueryError| unavailable(error.to_string())),
            Err(_) => Err(unavailable(
                "the root group has no reachable leader".to_owned(),
            )),
        }
    }

    /// Applies a change of disk states, moves or controls.
    pub(crate) async fn maintain(&self, mutation: MaintenanceMutation) -> Result<(), ChangeError> {
        self.change(RootMutation::Maintenance(mutation)).await
    }

    /// Sets a switch or a limit of the background work.
    pub(crate) async fn set_control(&self, control: Control) -> Result<(), ChangeError> {
        self.maintain(MaintenanceMutation::SetControl(control))
            .await
    }

    pub(crate) async fn change(&self, mutation: RootMutation) -> Result<(), ChangeError> {
        match self.meta.mutate_root(mutation).await {
            Ok(_) => Ok(()),
            Err(MutateError::Refused(Refusal::TopologyConflict { reason }))
                if !reason.is_empty() =>
            {
                Err(ChangeError::Refused(reason))
            }
            Err(error @ MutateError::Refused(_)) => Err(ChangeError::Refused(error.to_string())),
            Err(error) => Err(error.into()),
        }
    }

    /// Waits until `holds` is true for every group, as reported by the group's leader. After the timeout,
    /// returns the groups for which it is still false.
    pub(crate) async fn wait_for_all_groups(
        &self,
        holds: impl Fn(GroupId, &GroupView<'_>) -> bool,
    ) -> Result<(), String> {
        let deadline = self.now() + MEMBERS_TIMEOUT;
        loop {
            // Refreshing the topology also updates the client's list of nodes.
            let refreshed = timeout(ROOT_TIMEOUT, self.topology.refresh()).await;
            let fresh = refreshed.ok().and_then(Result::ok);
            let layout = fresh.unwrap_or_else(|| self.topology.current());
            let metadata = query_meta_nodes(&self.meta, &layout).await;
            let pending: Vec<String> = all_groups(&layout)
                .filter(|group| {
                    let view = metadata.group(*group);
                    !view.is_some_and(|view| view.leader.is_some() && holds(*group, &view))
                })
                .map(|group| group.to_string())
                .collect();
            if pending.is_empty() {
                return Ok(());
            }
            if self.now() >= deadline {
                return Err(format!("groups {}", pending.join(", ")));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

pub(crate) fn timed_out(what: &str) -> ChangeError {
    ChangeError::Incomplete(format!(
        "{what} after {} s; the change continues in the background: check with `cairn admin metadata-group list`",
        MEMBERS_TIMEOUT.as_secs()
    ))
}
