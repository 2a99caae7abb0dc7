//! gRPC service of a fake metadata node. The service converts the protobuf messages, and the test supplies
//! the replies.

use cairn_rpc::batch::{self, BatchResponses};
use cairn_rpc::channel::Channel;
use cairn_rpc::in_process::{Services, in_process};
use cairn_rpc::proto::meta::meta_server::{Meta, MetaServer};
use cairn_rpc::proto::meta::{
    BackupStatus, BatchRequest, ChangeMembersRequest, ChangeMembersResponse, GroupStatus,
    GroupVote, HostedRequest, HostedResponse, IdentifyRequest, IdentifyResponse,
    IdentityBarrierRequest, IdentityBarrierResponse, IdentityLease, InviteRequest, InviteResponse,
    LeaseIdentitiesResponse, MutateRequest, MutateResponse, QueryRequest, QueryResponse,
    RecodeRequest, RecodeResponse, RequestBackupRequest, RequestBackupResponse, StatusRequest,
    StatusResponse, TakeTokensRequest, TakeTokensResponse, TransferLeaderRequest,
    TransferLeaderResponse, VotesRequest, VotesResponse, WatchFeedsRequest, WatchFeedsResponse,
    WatchIdentitiesRequest, WatchIdentitiesResponse, WatchLogRequest, WatchLogResponse,
    mutate_response, query_response,
};
use cairn_runtime::{Metrics, Tasks};
use cairn_types::id::{Epoch, GroupId};
use cairn_types::namespace::identity::IdentityVersion;
use cairn_types::namespace::{MutationRequest, Query, Refusal, Reply, View};
use tonic::{Request, Response, Status};

/// Behaviour of a fake metadata node.
#[tonic::async_trait]
pub trait MetadataNode: Send + Sync + 'static {
    /// Returns the reply to a mutation, or the status that the call fails with.
    async fn mutate(
        &self,
        group: GroupId,
        request: MutationRequest,
    ) -> Result<NodeReply<Reply>, Status>;

    /// Returns the reply to a query, or the status that the call fails with.
    async fn query(&self, group: GroupId, query: Query) -> Result<NodeReply<View>, Status>;

    /// Returns the node that serves the items of a batch. Unless overridden, batches fail as unimplemented.
    fn for_batch(&self) -> Option<Self>
    where
        Self: Sized,
    {
        None
    }

    /// Returns the node's vote in all groups. Unless overridden, calls for votes fail as unimplemented.
    fn vote(&self) -> Option<GroupVote> {
        None
    }

    /// Returns the status of all groups. Unless overridden, the call fails as unimplemented.
    async fn status(&self) -> Result<Vec<GroupStatus>, Status> {
        Err(unimplemented())
    }

    /// Returns the state of the backup for the status. Unless overridden, no backup is configured.
    fn backup(&self) -> Option<BackupStatus> {
        None
    }

    /// Transfers the leadership of a group. Unless overridden, the call fails as unimplemented.
    async fn transfer_leader(&self) -> Result<(), Status> {
        Err(unimplemented())
    }
}

/// Reply of a group's state machine with its log index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeReply<T> {
    /// Reply, or the refusal of the request.
    pub result: Result<T, Refusal>,
    /// Log index that the reply reflects.
    pub index: u64,
}

/// Adapter that lets `MetaServer` serve a fake node. It grants leases on identities at once. Other RPCs
/// without a corresponding method in `MetadataNode` fail as unimplemented.
#[derive(Debug)]
pub struct MetadataService<N>(pub N);

#[tonic::async_trait]
impl<N: MetadataNode> Meta for MetadataService<N> {
    type BatchStream = BatchResponses;

    async fn mutate(
        &self,
        request: Request<MutateRequest>,
    ) -> Result<Response<MutateResponse>, Status> {
        let message = request.into_inner();
        let request = message.request.ok_or_else(|| malformed(&"no request"))?;
        let request = MutationRequest::try_from(request).map_err(|error| malformed(&error))?;
        let reply = self.0.mutate(group(message.group)?, request).await?;
        Ok(Response::new(MutateResponse {
            index: reply.index,
            is_crowded: None,
            result: Some(match reply.result {
                Ok(reply) => mutate_response::Result::Reply((&reply).into()),
                Err(refusal) => mutate_response::Result::Refusal((&refusal).into()),
            }),
        }))
    }

    async fn query(
        &self,
        request: Request<QueryRequest>,
    ) -> Result<Response<QueryResponse>, Status> {
        let message = request.into_inner();
        let query = message.query.ok_or_else(|| malformed(&"no query"))?;
        let query = Query::try_from(query).map_err(|error| malformed(&error))?;
        let reply = self.0.query(group(message.group)?, query).await?;
        Ok(Response::new(QueryResponse {
            unconfirmed: None,
            index: reply.index,
            result: Some(match reply.result {
                Ok(view) => query_response::Result::View((&view).into()),
                Err(refusal) => query_response::Result::Refusal((&refusal).into()),
            }),
        }))
    }

    async fn votes(
        &self,
        request: Request<VotesRequest>,
    ) -> Result<Response<VotesResponse>, Status> {
        let vote = self.0.vote().ok_or_else(unimplemented)?;
        let groups = request.into_inner().groups.into_iter();
        let votes = groups.map(|group| (group, vote)).collect();
        Ok(Response::new(VotesResponse { votes }))
    }

    async fn batch(
        &self,
        request: Request<BatchRequest>,
    ) -> Result<Response<BatchResponses>, Status> {
        let node = self.0.for_batch().ok_or_else(unimplemented)?;
        batch::serve(Self(node), request).await
    }

    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<StatusResponse>, Status> {
        Ok(Response::new(StatusResponse {
            groups: self.0.status().await?,
            backup: self.0.backup(),
            ..StatusResponse::default()
        }))
    }

    async fn lease_identities(
        &self,
        _: Request<IdentityLease>,
    ) -> Result<Response<LeaseIdentitiesResponse>, Status> {
        // No follower has this version, so each renewal reads the changes.
        let version = IdentityVersion {
            accounts: Epoch::new(u64::MAX),
            ..IdentityVersion::default()
        };
        Ok(Response::new(LeaseIdentitiesResponse {
            version: Some((&version).into()),
        }))
    }

    async fn watch_identities(
        &self,
        _: Request<WatchIdentitiesRequest>,
    ) -> Result<Response<WatchIdentitiesResponse>, Status> {
        Err(unimplemented())
    }

    async fn identity_barrier(
        &self,
        _: Request<IdentityBarrierRequest>,
    ) -> Result<Response<IdentityBarrierResponse>, Status> {
        Ok(Response::new(IdentityBarrierResponse { is_reached: true }))
    }

    async fn watch_feeds(
        &self,
        _: Request<WatchFeedsRequest>,
    ) -> Result<Response<WatchFeedsResponse>, Status> {
        Err(unimplemented())
    }

    async fn watch_log(
        &self,
        _: Request<WatchLogRequest>,
    ) -> Result<Response<WatchLogResponse>, Status> {
        Err(unimplemented())
    }

    async fn take_tokens(
        &self,
        _: Request<TakeTokensRequest>,
    ) -> Result<Response<TakeTokensResponse>, Status> {
        Err(unimplemented())
    }

    async fn identify(
        &self,
        _: Request<IdentifyRequest>,
    ) -> Result<Response<IdentifyResponse>, Status> {
        Err(unimplemented())
    }

    async fn invite(&self, _: Request<InviteRequest>) -> Result<Response<InviteResponse>, Status> {
        Err(unimplemented())
    }

    async fn call_hosted(
        &self,
        _: Request<HostedRequest>,
    ) -> Result<Response<HostedResponse>, Status> {
        Err(unimplemented())
    }

    async fn recode(&self, _: Request<RecodeRequest>) -> Result<Response<RecodeResponse>, Status> {
        Err(unimplemented())
    }

    async fn request_backup(
        &self,
        _: Request<RequestBackupRequest>,
    ) -> Result<Response<RequestBackupResponse>, Status> {
        Err(unimplemented())
    }

    async fn change_members(
        &self,
        _: Request<ChangeMembersRequest>,
    ) -> Result<Response<ChangeMembersResponse>, Status> {
        Err(unimplemented())
    }

    async fn transfer_leader(
        &self,
        _: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderResponse>, Status> {
        self.0.transfer_leader().await?;
        Ok(Response::new(TransferLeaderResponse {}))
    }
}

/// Serves a node in the test's process until `tasks` is stopped, and returns a channel to it.
pub fn serve(node: impl MetadataNode, tasks: &Tasks) -> Channel {
    let (connection, incoming) = in_process();
    let service = MetaServer::new(MetadataService(node));
    let services = Services::new(&Metrics::new()).add_service(service);
    tasks.spawn("metadata", services.serve(incoming));
    connection.channel()
}

fn group(id: u32) -> Result<GroupId, Status> {
    let id = u16::try_from(id).map_err(|error| malformed(&error))?;
    Ok(GroupId::new(id))
}

fn malformed(reason: &impl std::fmt::Display) -> Status {
    Status::invalid_argument(reason.to_string())
}

fn unimplemented() -> Status {
    Status::unimplemented("the fake metadata node does not support this call")
}
