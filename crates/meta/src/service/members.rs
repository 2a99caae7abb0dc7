//! Changes of a group's members and leader. The leader of the group makes the change itself; other nodes send
//! a request to the leader. Both ways return the same errors.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_rpc::channel::Channel;
use cairn_rpc::identity::CallerIdentity;
use cairn_rpc::proto::meta;
use cairn_rpc::proto::meta::meta_client::MetaClient;
use cairn_rpc::status::{not_leader, refused, unknown};
use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::{DataQuery, Query, RootQuery, View};
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};

use crate::group::{ChangeError, Group, TransferError};

/// Timeout for new voters to catch up, and for committing each step of a change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for a transfer of leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout for the leader to confirm a read.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout for the leader's response. It is long enough for a failed leadership transfer, the three steps of
/// a membership change, and the wait for new voters to catch up.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Members of a group, with their addresses.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Members {
    pub(crate) voters: BTreeMap<NodeId, String>,
    pub(crate) learners: BTreeMap<NodeId, String>,
}

/// Channel to a node, with the identity to send over it.
type Connection = Result<(Channel, CallerIdentity), &'static str>;

/// Changes the members of a group that this node leads.
pub(crate) async fn change(group: &Group, members: &Members) -> Result<(), Status> {
    let Members { voters, learners } = members;
    let changed = group.change_members(voters, learners, CHANGE_TIMEOUT).await;
    changed.map_err(|error| match error {
        ChangeError::NotLeader(leader) => not_leader(leader),
        ChangeError::NoVoters => refused(Status::invalid_argument(error.to_string())),
        ChangeError::Behind(_) | ChangeError::InProgress => Status::aborted(error.to_string()),
        ChangeError::Timeout(_) | ChangeError::Failed(_) => {
            unknown(Status::unavailable(error.to_string()))
        }
    })
}

/// Transfers the leadership of a group that this node leads to `successor`.
pub(crate) async fn transfer(group: &Group, successor: NodeId) -> Result<(), Status> {
    let transferred = group.transfer_leader(successor, TRANSFER_TIMEOUT).await;
    transferred.map_err(|error| match error {
        TransferError::NotLeader(leader) => not_leader(leader),
        TransferError::NotVoter(_)
        | TransferError::Behind(_)
        | TransferError::Ill(_)
        | TransferError::Timeout(..) => Status::aborted(error.to_string()),
    })
}

/// Requests a change of members from the leader of a group.
pub(crate) async fn request_change(
    connection: Connection,
    group: GroupId,
    members: &Members,
) -> Result<(), Status> {
    let request = meta::ChangeMembersRequest {
        group: u32::from(group.get()),
        voters: to_proto(&members.voters),
        learners: to_proto(&members.learners),
    };
    client(connection)?
        .change_members(with_timeout(request))
        .await
        .map(drop)
}

/// Requests that the leader of a group transfer its leadership to `successor`.
pub(crate) async fn request_transfer(
    connection: Connection,
    group: GroupId,
    successor: NodeId,
) -> Result<(), Status> {
    let request = meta::TransferLeaderRequest {
        group: u32::from(group.get()),
        to: successor.get(),
    };
    client(connection)?
        .transfer_leader(with_timeout(request))
        .await
        .map(drop)
}

/// Requests from the leader of a group an index up to which its log has every acknowledged change.
pub(crate) async fn request_read_index(
    connection: Connection,
    group: GroupId,
) -> Result<u64, Status> {
    let query = if group == GroupId::ROOT {
        Query::Root(RootQuery::Cluster)
    } else {
        Query::Data(DataQuery::Status)
    };
    Ok(send_query(connection, group, &query).await?.index)
}

/// Requests a node's own view of its groups, its disk and the backup.
pub(crate) async fn request_status(connection: Connection) -> Result<meta::StatusResponse, Status> {
    let mut request = Request::new(meta::StatusRequest::default());
    request.set_timeout(READ_TIMEOUT);
    Ok(client(connection)?.status(request).await?.into_inner())
}

/// Runs a query at the leader of a group. Returns `None` if the group refuses it.
pub(super) async fn request_view(
    connection: Connection,
    group: GroupId,
    query: &Query,
) -> Result<Option<View>, Status> {
    let result = send_query(connection, group, query).await?.result;
    let Some(meta::query_response::Result::View(view)) = result else {
        return Ok(None);
    };
    let view = View::try_from(view).map_err(|error| Status::internal(error.to_string()))?;
    Ok(Some(view))
}

async fn send_query(
    connection: Connection,
    group: GroupId,
    query: &Query,
) -> Result<meta::QueryResponse, Status> {
    let request = meta::QueryRequest {
        group: u32::from(group.get()),
        query: Some(query.into()),
        guard: None,
        resume: None,
        checks_votes: false,
    };
    let mut request = Request::new(request);
    request.set_timeout(READ_TIMEOUT);
    Ok(client(connection)?.query(request).await?.into_inner())
}

/// Converts the members in a request from protobuf.
pub(super) fn from_proto(request: meta::ChangeMembersRequest) -> Members {
    let read = |members: Vec<meta::Member>| {
        let members = members.into_iter();
        members
            .map(|member| (NodeId::new(member.node), member.address))
            .collect()
    };
    Members {
        voters: read(request.voters),
        learners: read(request.learners),
    }
}

fn to_proto(members: &BTreeMap<NodeId, String>) -> Vec<meta::Member> {
    let members = members.iter();
    members
        .map(|(node, address)| meta::Member {
            node: node.get(),
            address: address.clone(),
        })
        .collect()
}

pub(super) fn client(
    connection: Connection,
) -> Result<MetaClient<InterceptedService<Channel, CallerIdentity>>, Status> {
    let (channel, caller) = connection.map_err(Status::unavailable)?;
    Ok(MetaClient::with_interceptor(channel, caller))
}

fn with_timeout<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(RESPONSE_TIMEOUT);
    request
}
