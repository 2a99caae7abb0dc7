//! gRPC service for mutations and queries from gateways, workers and operators.

mod changes;
mod feeds;
mod identities;
mod permissions;
mod queries;
mod rehearsal;

use std::sync::Arc;
use std::time::Duration;

use cairn_catalog::StoreError;
use cairn_rpc::batch::{self, BatchResponses};
use cairn_rpc::identity::{META_CALLERS, Role, holder};
use cairn_rpc::proto::meta;
use cairn_rpc::proto::meta::meta_server::Meta;
use cairn_rpc::status::{misdirected, not_leader, refused, unknown};
use cairn_types::cluster::Topology;
use cairn_types::id::{ClusterId, GroupId, NodeId};
use cairn_types::namespace::{
    MutationRequest, Query, Refusal, Reply, RootQuery, RootView, SettingsGuard, View,
};
use cairn_types::outcome::Outcome;
use prost::Message;
use tonic::{Request, Response, Status};

use self::queries::IndexedResult;
use super::rates::TokenBuckets;
use super::{admit, check_query_release, members};
use crate::group::{Group, ProposeError, ReadError};
use crate::label::ClusterIdentity;
use crate::meta::GenesisError;
use crate::node::Node;
use crate::restore::restored_ms;
use crate::space;
use cairn_runtime::error_chain;

/// Timeout for committing a mutation, and for confirming that a read is current. If a request has an earlier
/// deadline, tonic enforces it.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Longest time for which a call waits for an event. It is below the timeout of a client's first attempt.
const WAIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of groups in a request for votes. No cluster has more.
const VOTES_MAX: usize = 1_024;

/// Metadata service of a node. May run on any runtime.
#[derive(Clone)]
pub struct MetadataService {
    node: Arc<Node>,
    rates: Arc<TokenBuckets>,
}

impl MetadataService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self {
            node,
            rates: Arc::default(),
        }
    }

    fn group(&self, group: u32) -> Result<Arc<Group>, Status> {
        let group = u16::try_from(group).ok();
        group
            .and_then(|group| self.node.group(group))
            .ok_or_else(|| Status::unavailable("no such group runs on this node"))
    }

    /// Returns the topology without its placement groups, if this node leads the root group; `None` before
    /// genesis. All errors are marked as `Refused`.
    async fn topology(&self) -> Result<Option<Topology>, Status> {
        let root = self.group(GroupId::ROOT.get().into()).map_err(refused)?;
        let query = Query::Root(RootQuery::TOPOLOGY_WITHOUT_GROUPS);
        let (_, result) = self.read(&root, query).await.map_err(refused)?;
        Ok(match result {
            Ok(View::Root(RootView::Topology(topology))) => topology,
            _ => None,
        })
    }

    /// Reads the active apply version at the leader of the root group. This node's replica may lag behind an
    /// activation that a client has already seen, and `UpgradeIncomplete` would then fail a valid write. An
    /// error rejects only the current attempt, so the client retries.
    async fn refresh_apply_version(&self) -> Result<(), Status> {
        let root = self.group(GroupId::ROOT.get().into()).map_err(refused)?;
        let query = Query::Root(RootQuery::Cluster);
        let view = match root.leader() {
            Some(leader) if leader != self.node.id() => {
                let connection = self.node.peers().connection(root.id().get(), leader.get());
                members::request_view(connection, root.id(), &query).await
            }
            _ => self.read(&root, query).await.map(|(_, view)| view.ok()),
        };
        let view = view.map_err(|status| {
            let reason = format!("read the active metadata format: {}", status.message());
            refused(Status::unavailable(reason))
        })?;
        if let Some(View::Root(RootView::Cluster(Some(info)))) = view {
            self.node.record_activation(info.apply_version);
        }
        Ok(())
    }

    /// Runs a linearizable query.
    async fn read(&self, group: &Arc<Group>, query: Query) -> Result<IndexedResult, Status> {
        confirmed(group.prepare_query(false)).await?;
        let read = queries::run(&self.node, group, None, query, None).await;
        read.map_err(|error| self.unreadable(group, &error))
    }

    fn unreadable(&self, group: &Group, error: &StoreError) -> Status {
        let cause = error_chain(error);
        self.node.report_unreadable(group, &cause);
        Status::data_loss(cause)
    }
}

#[tonic::async_trait]
impl Meta for MetadataService {
    type BatchStream = BatchResponses;

    async fn mutate(
        &self,
        request: Request<meta::MutateRequest>,
    ) -> Result<Response<meta::MutateResponse>, Status> {
        let holder = holder(&request);
        let (_, message) = admit(&self.node, META_CALLERS, request)?;
        let group = self.group(message.group).map_err(refused)?;
        let len = message.encoded_len();
        let request = message
            .request
            .ok_or_else(|| refused(Status::invalid_argument("request is missing")))?;
        let request = MutationRequest::try_from(request)
            .map_err(|error| refused(Status::invalid_argument(error.to_string())))?;
        if let Some(holder) = holder {
            permissions::check_mutation(&holder, &request.mutation, || Box::pin(self.topology()))
                .await?;
        }
        if request.mutation.min_apply_version() > self.node.apply_version() && group.is_leader() {
            Box::pin(self.refresh_apply_version()).await?;
        }
        if rehearsal::is_needed(&request.mutation) {
            Box::pin(rehearsal::run(&self.node, &group, request.clone())).await;
        }
        let Some(_admission) = space::admit(&self.node, &group, &request.mutation, len) else {
            return no_room(&group, message.is_unapplied).map(Response::new);
        };
        let proposing = self.node.propose(&group, request);
        let proposed = tokio::time::timeout(DEFAULT_TIMEOUT, proposing).await;
        let proposed =
            proposed.map_err(|_| unknown(Status::deadline_exceeded("not committed in time")))?;
        let (index, result) = proposed.map_err(|error| not_proposed(&error))?;
        Ok(Response::new(meta::MutateResponse {
            index,
            result: Some(mutate_result(&result)),
            is_crowded: Some(self.node.space().is_any_crowded()),
        }))
    }

    async fn query(
        &self,
        request: Request<meta::QueryRequest>,
    ) -> Result<Response<meta::QueryResponse>, Status> {
        let holder = holder(&request);
        let (metadata, message) = admit(&self.node, META_CALLERS, request)?;
        check_query_release(&metadata, &message)?;
        let group = self.group(message.group)?;
        let query = message
            .query
            .ok_or_else(|| Status::invalid_argument("query is missing"))?;
        let query =
            Query::try_from(query).map_err(|error| Status::invalid_argument(error.to_string()))?;
        if let Some(holder) = holder {
            permissions::check_query(&holder, &query)?;
        }
        let guard = message.guard.map(SettingsGuard::from);
        let unconfirmed = confirmed(group.prepare_query(message.checks_votes)).await?;
        let read = queries::run(&self.node, &group, guard, query, message.resume).await;
        let (index, result) = match read {
            Ok((index, result)) => (index, query_result(&result)),
            Err(StoreError::OverBudget { position }) => {
                (0, meta::query_response::Result::Resume(position.into()))
            }
            Err(error) => return Err(self.unreadable(&group, &error)),
        };
        Ok(Response::new(meta::QueryResponse {
            index,
            result: Some(result),
            unconfirmed,
        }))
    }

    async fn votes(
        &self,
        request: Request<meta::VotesRequest>,
    ) -> Result<Response<meta::VotesResponse>, Status> {
        let (_, message) = admit(&self.node, META_CALLERS, request)?;
        if message.groups.len() > VOTES_MAX {
            let reason = format!("a request for votes names at most {VOTES_MAX} groups");
            return Err(Status::invalid_argument(reason));
        }
        let votes = message.groups.into_iter().filter_map(|group| {
            let leader = self.group(group).ok()?.durable_vote()?.leader_id;
            let vote = meta::GroupVote {
                term: leader.term,
                node: leader.node_id,
            };
            Some((group, vote))
        });
        let votes = votes.collect();
        Ok(Response::new(meta::VotesResponse { votes }))
    }

    async fn batch(
        &self,
        request: Request<meta::BatchRequest>,
    ) -> Result<Response<BatchResponses>, Status> {
        batch::serve(self.clone(), request).await
    }

    async fn lease_identities(
        &self,
        request: Request<meta::IdentityLease>,
    ) -> Result<Response<meta::LeaseIdentitiesResponse>, Status> {
        let version = self.renew_lease(self.admit_serving_role(request)?).await?;
        let version = Some((&version).into());
        Ok(Response::new(meta::LeaseIdentitiesResponse { version }))
    }

    async fn watch_identities(
        &self,
        request: Request<meta::WatchIdentitiesRequest>,
    ) -> Result<Response<meta::WatchIdentitiesResponse>, Status> {
        let is_outdated = self.watch_lease(self.admit_serving_role(request)?).await?;
        Ok(Response::new(meta::WatchIdentitiesResponse { is_outdated }))
    }

    async fn identity_barrier(
        &self,
        request: Request<meta::IdentityBarrierRequest>,
    ) -> Result<Response<meta::IdentityBarrierResponse>, Status> {
        self.admit_serving_role(request)?;
        let is_reached = self.wait_for_holders().await?;
        Ok(Response::new(meta::IdentityBarrierResponse { is_reached }))
    }

    async fn watch_feeds(
        &self,
        request: Request<meta::WatchFeedsRequest>,
    ) -> Result<Response<meta::WatchFeedsResponse>, Status> {
        let message = self.admit_serving_role(request)?;
        let is_exceeded = self.wait_for_feeds(message).await?;
        Ok(Response::new(meta::WatchFeedsResponse { is_exceeded }))
    }

    async fn watch_log(
        &self,
        request: Request<meta::WatchLogRequest>,
    ) -> Result<Response<meta::WatchLogResponse>, Status> {
        let (_, message) = admit(&self.node, META_CALLERS, request)?;
        let group = self.group(message.group)?;
        let applied_index = changes::wait_for_change(&self.node, &group, message.known).await?;
        Ok(Response::new(meta::WatchLogResponse { applied_index }))
    }

    async fn take_tokens(
        &self,
        request: Request<meta::TakeTokensRequest>,
    ) -> Result<Response<meta::TakeTokensResponse>, Status> {
        let message = self.admit_serving_role(request)?;
        // A deposed leader must not hand out tokens beside its successor.
        let root = self.group(GroupId::ROOT.get().into())?;
        confirmed(root.read_barrier()).await?;
        let now = self.node.clock().monotonic();
        self.rates.take(message, now).map(Response::new)
    }

    async fn status(
        &self,
        request: Request<meta::StatusRequest>,
    ) -> Result<Response<meta::StatusResponse>, Status> {
        admit(&self.node, META_CALLERS, request)?;
        let node = &self.node;
        // Most parts are read from the disk, and callers would take a missing backup for one that is turned off.
        if node.health().is_disk_late() {
            return Err(Status::aborted(node.dir().to_string_lossy()));
        }
        let groups = node.groups();
        let statuses = groups.iter().map(|group| group.status());
        let statuses = statuses
            .collect::<Result<_, _>>()
            .map_err(|error| Status::internal(error.to_string()))?;
        let cluster = node.cluster();
        let backup = node.backup().map(|backup| backup.status(node));
        Ok(Response::new(meta::StatusResponse {
            node: node.id().get(),
            cluster: cluster.map_or_default(|cluster| cairn_rpc::bytes::from_u128(cluster.get())),
            groups: statuses,
            disk: Some(node.space().status()),
            backup: backup
                .transpose()
                .map_err(|error| Status::internal(error.to_string()))?,
            scrub: node.scrub_status(),
            full_backup: node.hosted_view(meta::HostedKind::FullBackup),
            alerts: node.hosted_view(meta::HostedKind::Alerts),
            settings: node.hosted_view(meta::HostedKind::Settings),
            ill_nodes: node.health().ill_nodes(node.id().get()),
        }))
    }

    async fn identify(
        &self,
        _request: Request<meta::IdentifyRequest>,
    ) -> Result<Response<meta::IdentifyResponse>, Status> {
        let mut is_initialized = false;
        for group in self.node.groups() {
            let has_log = group.raft().is_initialized().await;
            is_initialized |= has_log.map_err(|error| Status::internal(error.to_string()))?;
        }
        let cluster = self.node.cluster_identity();
        let restored = self.node.root().map(|root| restored_ms(root.tables()));
        Ok(Response::new(meta::IdentifyResponse {
            node: self.node.id().get(),
            cluster: cluster
                .map_or_default(|cluster| cairn_rpc::bytes::from_u128(cluster.id.get())),
            is_initialized,
            restored_ms: restored.and_then(Result::ok).unwrap_or(0),
            apply_version: cairn_catalog::APPLY_VERSION,
            data_group_count: cluster.map_or(0, |cluster| u32::from(cluster.data_groups)),
            name: self.node.name().to_owned(),
            members: self
                .node
                .members()
                .into_iter()
                .map(|(node, address)| meta::Member {
                    node: node.get(),
                    address,
                })
                .collect(),
        }))
    }

    async fn invite(
        &self,
        request: Request<meta::InviteRequest>,
    ) -> Result<Response<meta::InviteResponse>, Status> {
        if let Some(holder) = holder(&request) {
            permissions::check_role(&holder, &[Role::Meta], "invite metadata nodes")?;
        }
        let message = request.into_inner();
        let cluster = cairn_rpc::bytes::to_u128("cluster", &message.cluster)?;
        let data_groups = u16::try_from(message.data_group_count)
            .map_err(|_| Status::invalid_argument("data_group_count is out of range"))?;
        let own = self.node.id().get();
        if message.node != own {
            let reason = format!("the invitation is for node {}, this is {own}", message.node);
            return Err(misdirected(Status::failed_precondition(reason)));
        }
        let cluster = ClusterIdentity {
            id: ClusterId::new(cluster),
            data_groups,
        };
        self.node.join(cluster).await.map_err(|error| {
            let text = error_chain(&error);
            match error {
                GenesisError::Conflict { .. } => Status::failed_precondition(text),
                _ => Status::internal(text),
            }
        })?;
        Ok(Response::new(meta::InviteResponse {}))
    }

    async fn request_backup(
        &self,
        request: Request<meta::RequestBackupRequest>,
    ) -> Result<Response<meta::RequestBackupResponse>, Status> {
        if let Some(holder) = holder(&request) {
            permissions::check_role(&holder, permissions::SERVING_ROLES, "request a backup")?;
        }
        let (_, message) = admit(&self.node, META_CALLERS, request)?;
        let now_ms = self.node.clock().now().as_millis();
        let backup = self.node.backup();
        let backup = backup.filter(|backup| backup.is_writer());
        let backup =
            backup.ok_or_else(|| Status::unavailable("this node does not write the backup"))?;
        let requested_ms = backup.request(message.is_verify_only, now_ms);
        Ok(Response::new(meta::RequestBackupResponse { requested_ms }))
    }

    async fn call_hosted(
        &self,
        request: Request<meta::HostedRequest>,
    ) -> Result<Response<meta::HostedResponse>, Status> {
        if let Some(holder) = holder(&request) {
            permissions::check_role(
                &holder,
                permissions::SERVING_ROLES,
                "use the backup, the alerts or the settings",
            )?;
        }
        let message = self.admit_serving_role(request)?;
        let root = self.group(GroupId::ROOT.get().into()).map_err(refused)?;
        confirmed(root.read_barrier()).await.map_err(refused)?;
        let service = self.node.hosted(message.kind());
        let service = service.ok_or_else(|| Status::unimplemented("the node lacks the service"))?;
        let content = service.call(message.content).await;
        Ok(Response::new(meta::HostedResponse { content }))
    }

    async fn recode(
        &self,
        request: Request<meta::RecodeRequest>,
    ) -> Result<Response<meta::RecodeResponse>, Status> {
        if let Some(holder) = holder(&request) {
            permissions::check_role(&holder, &[Role::Meta], "have blobs re-encoded")?;
        }
        let (_, message) = admit(&self.node, &[Role::Meta], request)?;
        super::recoding::serve(&self.node, message)
            .await
            .map(Response::new)
    }

    async fn change_members(
        &self,
        request: Request<meta::ChangeMembersRequest>,
    ) -> Result<Response<meta::ChangeMembersResponse>, Status> {
        if let Some(holder) = holder(&request) {
            permissions::check_role(&holder, &[Role::Meta], "change the members of a group")?;
        }
        let (_, message) = admit(&self.node, META_CALLERS, request)?;
        let group = self.group(message.group)?;
        members::change(&group, &members::from_proto(message)).await?;
        Ok(Response::new(meta::ChangeMembersResponse {}))
    }

    async fn transfer_leader(
        &self,
        request: Request<meta::TransferLeaderRequest>,
    ) -> Result<Response<meta::TransferLeaderResponse>, Status> {
        if let Some(holder) = holder(&request) {
            permissions::check_role(&holder, permissions::SERVING_ROLES, "move a leader")?;
        }
        let (_, message) = admit(&self.node, META_CALLERS, request)?;
        let group = self.group(message.group)?;
        members::transfer(&group, NodeId::new(message.to)).await?;
        Ok(Response::new(meta::TransferLeaderResponse {}))
    }
}

/// Responds to a mutation that was not admitted because a disk is full.
///
/// A `Refusal` promises that no attempt of the request had an effect. Earlier attempts are detected only when
/// a command is applied, and this attempt never gets that far. A `Refusal` is therefore returned only if the
/// client has ruled out earlier effects (`is_unapplied`). Otherwise the result is an `UNAVAILABLE` status,
/// which rejects only this attempt.
fn no_room(group: &Group, is_unapplied: bool) -> Result<meta::MutateResponse, Status> {
    let refusal = Refusal::MetadataDiskFull;
    if !group.is_leader() {
        return Err(not_leader(group.leader()));
    }
    if !is_unapplied {
        return Err(refused(Status::unavailable(refusal.to_string())));
    }
    Ok(meta::MutateResponse {
        index: group.tables().applied_index(),
        result: Some(mutate_result(&Err(refusal))),
        is_crowded: None,
    })
}

fn not_proposed(error: &ProposeError) -> Status {
    if let ProposeError::NotLeader(leader) = error {
        return not_leader(*leader);
    }
    if let ProposeError::TooLong(_) = error {
        return refused(Status::invalid_argument(error.to_string()));
    }
    let status = Status::unavailable(error.to_string());
    match error.outcome() {
        Outcome::Refused => refused(status),
        Outcome::Unknown => unknown(status),
    }
}

/// Waits for the confirmation that a read is current.
async fn confirmed<T>(confirming: impl Future<Output = Result<T, ReadError>>) -> Result<T, Status> {
    tokio::time::timeout(DEFAULT_TIMEOUT, confirming)
        .await
        .map_err(|_| Status::deadline_exceeded("the read was not confirmed in time"))?
        .map_err(|error| not_read(&error))
}

fn not_read(error: &ReadError) -> Status {
    match error {
        ReadError::NotLeader(leader) => not_leader(*leader),
        ReadError::NoQuorum | ReadError::Stopped(_) => Status::unavailable(error.to_string()),
    }
}

fn mutate_result(result: &Result<Reply, Refusal>) -> meta::mutate_response::Result {
    match result {
        Ok(reply) => meta::mutate_response::Result::Reply(reply.into()),
        Err(refusal) => meta::mutate_response::Result::Refusal(refusal.into()),
    }
}

fn query_result(result: &Result<View, Refusal>) -> meta::query_response::Result {
    match result {
        Ok(view) => meta::query_response::Result::View(view.into()),
        Err(refusal) => meta::query_response::Result::Refusal(refusal.into()),
    }
}
