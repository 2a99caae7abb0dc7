//! gRPC services of a metadata node: metadata for gateways and operators, and Raft between metadata nodes.

pub(crate) mod members;
pub(crate) mod messages;
pub(crate) mod peers;
pub(crate) mod processes;

pub mod bootstrap;

mod heartbeats;
mod hosted;
mod metadata;
mod rates;
mod recoding;
mod replication;
mod reports;
mod slow_appends;

use std::sync::Arc;

use cairn_rpc::identity::{CallerCheck, Role, claimed_node, claimed_role};
use cairn_rpc::proto::meta::QueryRequest;
use cairn_rpc::proto::meta::meta_server::MetaServer;
use cairn_rpc::proto::meta::reports_server::ReportsServer;
use cairn_rpc::proto::raft::raft_server::RaftServer;
use cairn_rpc::server::BoxedService;
use cairn_rpc::server::MAX_MESSAGE_LEN;
use cairn_rpc::status::refused;
use cairn_types::id::NodeId;
use cairn_types::namespace::OlderPeer;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

use crate::node::Node;

/// Protobuf message with the status of one group on this node.
pub use cairn_rpc::proto::meta::GroupStatus;
/// Protobuf messages with this node's view of the backup and the progress of its scrub.
pub(crate) use cairn_rpc::proto::meta::{BackupStatus, ScrubStatus};
/// Protobuf messages with the status of this node's disk.
pub(crate) use cairn_rpc::proto::meta::{DiskStatus, RowSpace};
/// Protobuf messages about ill nodes.
pub(crate) use cairn_rpc::proto::meta::{IllNode, Illness};
/// Protobuf messages with a leader's term and voters.
pub(crate) use cairn_rpc::proto::meta::{Leadership, VoterSet};
/// Protobuf message with a node's report to a peer.
pub(crate) use cairn_rpc::proto::raft::NodeHealth;
/// Protobuf messages in the files of a backup.
pub(crate) use cairn_rpc::proto::raft::{
    BackupEntries, BackupRows, BackupSegment, BackupSnapshot, BackupTables,
};
pub use hosted::HostedService;
pub(crate) use hosted::HostedServices;
pub use metadata::MetadataService;
pub use recoding::RecodeHandler;
pub use replication::RaftService;
pub use reports::ReportService;

/// Metadata service, ready to be added to a server.
pub type MetadataServer = BoxedService<MetaServer<MetadataService>>;

/// Raft service between metadata nodes, ready to be added to a server.
pub type ReplicationServer = BoxedService<RaftServer<RaftService>>;

/// Service for the reports of processes, ready to be added to a server.
pub type ReportServer = BoxedService<ReportsServer<ReportService>>;

/// Creates the metadata and Raft services of a node.
pub(crate) fn servers(node: &Arc<Node>) -> (MetadataServer, ReplicationServer) {
    let metadata = MetaServer::new(MetadataService::new(Arc::clone(node)))
        .max_decoding_message_size(MAX_MESSAGE_LEN)
        .max_encoding_message_size(MAX_MESSAGE_LEN);
    let replication = RaftServer::new(RaftService::new(Arc::clone(node)))
        .max_decoding_message_size(MAX_MESSAGE_LEN)
        .max_encoding_message_size(MAX_MESSAGE_LEN);
    (BoxedService::new(metadata), BoxedService::new(replication))
}

/// Creates the service that receives the reports of processes.
pub(crate) fn report_server(node: &Arc<Node>) -> ReportServer {
    BoxedService::new(ReportsServer::new(ReportService::new(Arc::clone(node))))
}

/// Checks the caller of a request, records it as a running process, and splits the request into metadata and
/// message.
fn admit<T>(
    node: &Node,
    callers: &'static [Role],
    request: Request<T>,
) -> Result<(MetadataMap, T), Status> {
    let (metadata, _, message) = request.into_parts();
    check_caller(node, callers, &metadata)?;
    if let Some(caller) = caller(&metadata) {
        let now = node.clock().monotonic();
        let mut processes = node.processes();
        processes.record(now, caller, None);
        // The reports of a refused process are still accepted, so that the status names the process.
        let checked = processes.check_release(caller);
        checked.map_err(|older| refusal_of(&older))?;
    }
    Ok((metadata, message))
}

/// Refuses a gateway or storage node that is too old to report its format. Such a process cannot start or read
/// without queries, and those of all supported releases have `resume`.
fn check_query_release(metadata: &MetadataMap, query: &QueryRequest) -> Result<(), Status> {
    match caller(metadata) {
        Some((role @ (Role::Gateway | Role::Storage), node)) if query.resume.is_none() => {
            let name = format!("node-{}", node.get());
            OlderPeer::check(role.name(), &name, 0).map_err(|older| refusal_of(&older))
        }
        _ => Ok(()),
    }
}

fn refusal_of(older: &OlderPeer) -> Status {
    refused(Status::unavailable(older.to_string()))
}

/// Checks that a call comes from this cluster and from a permitted role.
fn check_caller(
    node: &Node,
    callers: &'static [Role],
    metadata: &MetadataMap,
) -> Result<(), Status> {
    let cluster = node.cluster();
    let cluster = cluster
        .ok_or_else(|| refused(Status::unavailable("this node has not joined a cluster")))?;
    CallerCheck::new(cluster, node.id(), callers).check(metadata)
}

/// Returns the role and the node id that a call names.
fn caller(metadata: &MetadataMap) -> Option<(Role, NodeId)> {
    Some((claimed_role(metadata)?, claimed_node(metadata)?))
}

#[cfg(test)]
mod activation_tests;
