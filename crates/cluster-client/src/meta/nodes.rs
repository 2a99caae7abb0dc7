//! Requests to one specific metadata node: querying the status of its replicas, and transferring leadership.
//! These requests are not retried.

use std::time::Duration;

use bytes::Bytes;
use cairn_rpc::proto::meta::{self, StatusRequest, TransferLeaderRequest};
use cairn_types::cluster::ReplicaState;
use cairn_types::id::{GroupId, NodeId};
use cairn_types::word::Extensible;
use futures::future::BoxFuture;
use tonic::{Request, Response, Status};

use super::{MetaClient, NodeStub};

/// Timeout of a status request. It can be short, because the node answers without contacting other nodes.
const STATUS_TIMEOUT: Duration = Duration::from_millis(1500);

/// Timeout of a leadership transfer. The leader itself waits two seconds for the transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(4);

/// Status of a metadata node, as reported by the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetaNodeStatus {
    /// Status of the node's replicas, one for each group; none while its disk hangs.
    pub replicas: Vec<ReplicaStatus>,
    /// Status of the file system that holds the node's metadata.
    pub disk: Option<MetaDisk>,
    /// The node's view of the backup; `None` if the node has no backup configured.
    pub backup: Option<MetaBackup>,
    /// The node's view of the backup of everything, as `cairn_admin_api` encodes it; empty if the node has none.
    pub full_backup: Bytes,
    /// The node's view of the alerts, as `cairn_admin_api` encodes it; empty while the node starts.
    pub alerts: Bytes,
    /// The node's view of the store-wide settings, as `cairn_settings` encodes it.
    pub settings: Bytes,
    /// Progress of the node's scrub; `None` if the node does not scrub.
    pub scrub: Option<MetaScrubStatus>,
    /// The node and its peers, as far as they are ill.
    pub ill_nodes: Vec<(NodeId, MetaIllness)>,
}

/// Reason why a running node cannot do its work; `Unspecified` for a reason of a later release.
pub type MetaIllness = meta::Illness;

/// One node's view of the backup of the metadata.
pub type MetaBackup = meta::BackupStatus;

/// Progress of a node in verifying its files.
pub type MetaScrubStatus = meta::ScrubStatus;

/// Status of the file system that holds a node's metadata.
pub type MetaDisk = meta::DiskStatus;

/// Status of one replica of a group, as reported by its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// Group of the replica.
    pub group: GroupId,
    /// Role in the node's own view.
    pub state: Extensible<ReplicaState>,
    /// Leader of the group, if one is known to the node.
    pub leader: Option<NodeId>,
    /// Raft term.
    pub term: u64,
    /// Index of the last log entry; 0 for an empty log.
    pub last_log_index: u64,
    /// Index of the last entry applied to the tables.
    pub applied_index: u64,
    /// Index of the last entry in the newest snapshot.
    pub snapshot_index: u64,
    /// Index of the last entry purged from the log.
    pub purged_index: u64,
    /// Voters; while the membership changes, the voters of both configurations.
    pub voters: Vec<NodeId>,
    /// Replicas without a vote.
    pub learners: Vec<NodeId>,
    /// Running hash of all entries applied up to `applied_index`.
    pub state_hash: u128,
}

/// Failure of a request to a single node. A leadership transfer that reports a failure may still take effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// The node is not in the client's list.
    #[error("unknown metadata node")]
    Unknown,
    /// The node has no status, because its disk hangs.
    #[error("the disk of {directory} hangs")]
    DiskHangs {
        /// Directory of the node.
        directory: String,
    },
    /// The node was not reached, did not reply in time, or refused the request.
    #[error("{reason}")]
    Failed {
        /// Cause of the failure.
        reason: String,
    },
}

impl MetaClient {
    /// Returns the known metadata nodes, in no particular order.
    pub fn nodes(&self) -> Vec<NodeId> {
        let nodes = self.shared.nodes.load();
        nodes.iter().map(|node| node.id).collect()
    }

    /// Returns the node that last replied to this client for a group.
    pub fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.shared.leader(group)
    }

    /// Returns the status of all replicas on a node: the node's own view, without consensus. Takes 1.5
    /// seconds at most.
    ///
    /// # Errors
    /// When the node does not reply.
    pub fn node_status(&self, node: NodeId) -> BoxFuture<'_, Result<MetaNodeStatus, NodeError>> {
        Box::pin(async move {
            let mut stub = self.stub_of(node)?;
            let call = stub.status(with_timeout(StatusRequest {}, STATUS_TIMEOUT));
            let status = match tokio::time::timeout(STATUS_TIMEOUT, call).await {
                Ok(Err(status)) if status.code() == tonic::Code::Aborted => {
                    let directory = status.message().to_owned();
                    return Err(NodeError::DiskHangs { directory });
                }
                result => unwrap_reply(result)?.into_inner(),
            };
            let replicas = status.groups.into_iter().map(replica_status);
            let ill_nodes = status.ill_nodes.iter();
            let ill_nodes = ill_nodes.map(|ill| (NodeId::new(ill.node), ill.illness()));
            Ok(MetaNodeStatus {
                ill_nodes: ill_nodes.collect(),
                replicas: replicas.collect::<Result<_, _>>()?,
                disk: status.disk,
                backup: status.backup,
                full_backup: status.full_backup,
                alerts: status.alerts,
                settings: status.settings,
                scrub: status.scrub,
            })
        })
    }

    /// Requests a new snapshot from the node that writes the backup, or only a trial restore. Returns the
    /// time of the request by that node's clock, without waiting for the work.
    ///
    /// # Errors
    /// When the node does not write the backup, or does not reply.
    pub fn request_backup(
        &self,
        node: NodeId,
        is_verify_only: bool,
    ) -> BoxFuture<'_, Result<u64, NodeError>> {
        Box::pin(async move {
            let mut stub = self.stub_of(node)?;
            let request = meta::RequestBackupRequest { is_verify_only };
            let call = stub.request_backup(with_timeout(request, STATUS_TIMEOUT));
            Ok(reply(call, STATUS_TIMEOUT).await?.into_inner().requested_ms)
        })
    }

    /// Requests that `from`, the leader of `group`, transfer its leadership to the voter `to`. Returns once
    /// another node has become leader, usually `to`. Takes 4 seconds at most.
    ///
    /// # Errors
    /// When `from` is not the leader or does not reply, or when no other node took over in time.
    pub fn transfer_leader(
        &self,
        group: GroupId,
        from: NodeId,
        to: NodeId,
    ) -> BoxFuture<'_, Result<(), NodeError>> {
        Box::pin(async move {
            let mut stub = self.stub_of(from)?;
            let request = TransferLeaderRequest {
                group: group.get().into(),
                to: to.get(),
            };
            let call = stub.transfer_leader(with_timeout(request, TRANSFER_TIMEOUT));
            reply(call, TRANSFER_TIMEOUT).await.map(drop)
        })
    }

    pub(super) fn stub_of(&self, node: NodeId) -> Result<NodeStub, NodeError> {
        let nodes = self.shared.nodes.load();
        let known = nodes.iter().find(|known| known.id == node);
        known
            .map(|known| known.stub.clone())
            .ok_or(NodeError::Unknown)
    }
}

pub(super) fn with_timeout<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request
}

/// Waits for the reply until the timeout, which also covers the time to connect.
async fn reply<T>(
    call: impl Future<Output = Result<Response<T>, Status>>,
    timeout: Duration,
) -> Result<Response<T>, NodeError> {
    unwrap_reply(tokio::time::timeout(timeout, call).await)
}

fn unwrap_reply<T>(
    result: Result<Result<T, Status>, tokio::time::error::Elapsed>,
) -> Result<T, NodeError> {
    let failed = |reason: String| NodeError::Failed { reason };
    match result {
        Err(_) => Err(failed("no reply in time".to_owned())),
        Ok(Ok(response)) => Ok(response),
        Ok(Err(status)) => Err(failed(status.message().to_owned())),
    }
}

fn replica_status(status: meta::GroupStatus) -> Result<ReplicaStatus, NodeError> {
    let malformed = |reason: &str| NodeError::Failed {
        reason: format!("malformed reply: {reason}"),
    };
    let group = u16::try_from(status.group).map_err(|_| malformed("group"))?;
    let state_hash = cairn_rpc::bytes::to_u128("state_hash", &status.state_hash)
        .map_err(|error| malformed(error.message()))?;
    let ids = |ids: Vec<u64>| ids.into_iter().map(NodeId::new).collect();
    Ok(ReplicaStatus {
        group: GroupId::new(group),
        state: Extensible::from_word(&status.state),
        leader: (status.leader != 0).then(|| NodeId::new(status.leader)),
        term: status.term,
        last_log_index: status.last_log_index,
        applied_index: status.applied_index,
        snapshot_index: status.snapshot_index,
        purged_index: status.purged_index,
        voters: ids(status.voters),
        learners: ids(status.learners),
        state_hash,
    })
}
