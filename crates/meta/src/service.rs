//! gRPC services of a metadata node: metadata for gateways and operators, and Raft between metadata nodes.

pub(crate) mod members;
pub(crate) mod messages;
pub(crate) mod peers;

pub mod bootstrap;

mod heartbeats;
mod metadata;
mod replication;
mod slow_appends;

use std::sync::Arc;

use cairn_rpc::identity::{CallerCheck, Role};
use cairn_rpc::proto::meta::meta_server::MetaServer;
use cairn_rpc::proto::raft::raft_server::RaftServer;
use cairn_rpc::server::MAX_MESSAGE_LEN;
use cairn_rpc::status::refused;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

use crate::node::Node;

/// Protobuf message with the status of this node's disk.
pub(crate) use cairn_rpc::proto::meta::DiskStatus;
/// Protobuf message with the status of one group on this node.
pub use cairn_rpc::proto::meta::GroupStatus;
pub use metadata::MetadataService;
pub use replication::RaftService;

/// Metadata service, ready to be added to a server.
pub type MetadataServer = MetaServer<MetadataService>;

/// Raft service between metadata nodes, ready to be added to a server.
pub type ReplicationServer = RaftServer<RaftService>;

/// Creates the services of a node.
pub(crate) fn servers(node: &Arc<Node>) -> (MetadataServer, ReplicationServer) {
    let metadata = MetaServer::new(MetadataService::new(Arc::clone(node)))
        .max_decoding_message_size(MAX_MESSAGE_LEN)
        .max_encoding_message_size(MAX_MESSAGE_LEN);
    let replication = RaftServer::new(RaftService::new(Arc::clone(node)))
        .max_decoding_message_size(MAX_MESSAGE_LEN)
        .max_encoding_message_size(MAX_MESSAGE_LEN);
    (metadata, replication)
}

/// Checks that a request comes from this cluster and from a permitted role, and splits it into metadata and
/// message.
fn admit<T>(
    node: &Node,
    callers: &'static [Role],
    request: Request<T>,
) -> Result<(MetadataMap, T), Status> {
    let cluster = node.cluster();
    let cluster = cluster
        .ok_or_else(|| refused(Status::unavailable("this node has not joined a cluster")))?;
    let (metadata, _, message) = request.into_parts();
    CallerCheck::new(cluster, node.id(), callers).check(&metadata)?;
    Ok((metadata, message))
}
