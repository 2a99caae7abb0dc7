//! Creation of a cluster from nodes that are reached over the network: one node identifies the others,
//! invites them, and then creates the cluster (`Meta::genesis_with_registration`).

use std::time::Duration;

use cairn_rpc::channel::Channel;
use cairn_rpc::proto::meta;
use cairn_rpc::proto::meta::meta_client::MetaClient;
use cairn_types::id::{ClusterId, NodeId};
use futures::future::BoxFuture;
use tonic::{Request, Status};

use crate::label::ClusterIdentity;

/// Timeout for a response to `identify` or `invite`.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Identity of a metadata node, as reported by the node itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// Node id, fixed for the lifetime of the node's directory.
    pub node: NodeId,
    /// Name that operators gave the node; may be empty.
    pub name: String,
    /// Cluster that the node has joined, if any.
    pub cluster: Option<ClusterIdentity>,
    /// Whether the node has a Raft log. If so, its cluster already exists and must not be created again.
    pub is_initialized: bool,
    /// Members of the root group with their addresses, according to the node's log.
    pub members: Vec<(NodeId, String)>,
    /// Newest version of the apply rules that the node supports.
    pub apply_version: u32,
    /// Time of the last restore that the node's metadata has had, in milliseconds since 1970; 0 if none.
    pub restored_ms: u64,
}

/// Requests the identity of a metadata node. Nodes respond to every caller that can connect.
///
/// # Errors
/// When the node does not respond within ten seconds, or its response is malformed.
pub fn identify(channel: Channel) -> BoxFuture<'static, Result<Identity, Status>> {
    Box::pin(async move {
        let mut request = Request::new(meta::IdentifyRequest {});
        request.set_timeout(RESPONSE_TIMEOUT);
        let response = MetaClient::new(channel).identify(request).await?;
        let response = response.into_inner();
        let cluster = if response.cluster.is_empty() {
            None
        } else {
            let id = cairn_rpc::bytes::to_u128("cluster", &response.cluster)?;
            let data_groups = u16::try_from(response.data_group_count)
                .map_err(|_| Status::invalid_argument("data_group_count is out of range"))?;
            Some(ClusterIdentity {
                id: ClusterId::new(id),
                data_groups,
            })
        };
        let members = response.members.into_iter();
        Ok(Identity {
            node: NodeId::new(response.node),
            name: response.name,
            cluster,
            is_initialized: response.is_initialized,
            restored_ms: response.restored_ms,
            apply_version: response.apply_version,
            members: members
                .map(|member| (NodeId::new(member.node), member.address))
                .collect(),
        })
    })
}

/// Invites a metadata node to join `cluster`, which the node stores durably. Only the node with the id `node`
/// accepts the invitation. Repeating an invitation does nothing.
///
/// # Errors
/// `FAILED_PRECONDITION` if another node responds, or if the node belongs to another cluster. After other
/// errors the node may have joined.
pub fn invite(
    channel: Channel,
    cluster: ClusterIdentity,
    node: NodeId,
) -> BoxFuture<'static, Result<(), Status>> {
    Box::pin(async move {
        let mut request = Request::new(meta::InviteRequest {
            cluster: cairn_rpc::bytes::from_u128(cluster.id.get()),
            node: node.get(),
            data_group_count: u32::from(cluster.data_groups),
        });
        request.set_timeout(RESPONSE_TIMEOUT);
        MetaClient::new(channel).invite(request).await.map(drop)
    })
}
