//! Connections to other metadata nodes: one channel per node for the messages of all groups, and another one
//! for snapshots.
//!
//! Snapshots need their own channel because all streams of a connection share its flow control. On a shared
//! channel, a node that receives a snapshot slowly would delay heartbeats, and unrelated groups would lose
//! their leaders.

mod commits;
mod pacing;
mod pipeline;
mod snapshots;

use std::collections::{BTreeSet, HashMap};
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use cairn_rpc::channel::Channel;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::proto::raft::raft_client::RaftClient;
use cairn_rpc::proto::raft::{HeartbeatRequest, HoldProposalsRequest};
use cairn_rpc::server::MAX_MESSAGE_LEN;
use cairn_runtime::RwLock;
use cairn_runtime::metrics::Counter;
use cairn_types::id::{ClusterId, GroupId, NodeId};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use openraft::error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{BasicNode, OptionalSend, RaftNetworkFactory};
use tonic::service::interceptor::InterceptedService;
use tonic::{Code, Request, Response, Status};

use super::bootstrap::{self, Identity};
use super::heartbeats::HeartbeatBatches;
use super::messages::{self, MessageError, SnapshotHeader};
use crate::assumed_voters::AssumedVoters;
use crate::config::Dial;
use crate::consensus::{LogId, LogProgress, Snapshot, TypeConfig, Vote, wait_for_log};
use crate::group::IdlePosition;
use crate::health::Health;
use crate::skew::ClockSkew;
use crate::space::PeerRooms;
use crate::state::SnapshotData;
use commits::{AppendRequest, AppendRequests};
use pipeline::{AppendWindow, CallResult, Follower};
use snapshots::SnapshotTransfers;

pub(crate) use pacing::Pacing;

/// Timeout for appending entries on a peer, as a multiple of openraft's heartbeat timeout. By default this is
/// about two seconds. Appends get longer than heartbeats because the peer syncs the entries before it
/// responds.
const APPEND_TIMEOUT_FACTOR: u32 = 7;

/// Part of the heartbeat timeout that an append may take before fewer bytes are kept in flight.
const APPEND_LATENCY_DIVISOR: u32 = 4;

/// Timeout for a peer to report its identity.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(1);

/// Minimum age of a broken channel before it is replaced.
const REDIAL_INTERVAL: Duration = Duration::from_secs(1);

type Client = RaftClient<InterceptedService<Channel, CallerIdentity>>;
type RpcError = RPCError<TypeConfig>;
type AppendResults<'a> = BoxStream<'a, Result<AppendResult<TypeConfig>, RpcError>>;

/// Connections to all other nodes. Clones share them.
#[derive(Clone)]
pub(crate) struct Peers {
    shared: Arc<SharedPeers>,
}

struct SharedPeers {
    dial: Dial,
    skew: Arc<ClockSkew>,
    health: Arc<Health>,
    rooms: PeerRooms,
    caller: OnceLock<CallerIdentity>,
    channels: RwLock<Channels>,
    heartbeats: HeartbeatBatches,
    transfers: SnapshotTransfers,
    assumed_voters: AssumedVoters,
}

/// Addresses and open channels. Each group uses the addresses from its own membership, so the groups may
/// briefly disagree about the address of a node that has moved.
#[derive(Default)]
struct Channels {
    /// Addresses by group and node.
    addresses: HashMap<(u16, u64), String>,
    /// Open channels by node, address and purpose.
    open: HashMap<(u64, String, Purpose), OpenChannel>,
}

/// Purpose of a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Purpose {
    /// Short request-response calls, that is, everything except snapshots.
    Messages,
    Snapshots,
}

struct OpenChannel {
    channel: Channel,
    opened_at: Duration,
    is_broken: bool,
}

impl Peers {
    /// Creates an empty set of connections. `dial` opens them on demand. At most `snapshots` snapshots are sent at once.
    pub(crate) fn new(
        dial: Dial,
        skew: Arc<ClockSkew>,
        health: Arc<Health>,
        assumed_voters: AssumedVoters,
        snapshots: usize,
    ) -> Self {
        Self {
            shared: Arc::new(SharedPeers {
                dial,
                skew,
                health,
                rooms: PeerRooms::default(),
                caller: OnceLock::new(),
                channels: RwLock::default(),
                heartbeats: HeartbeatBatches::default(),
                transfers: SnapshotTransfers::new(snapshots),
                assumed_voters,
            }),
        }
    }

    /// Returns the free space that the other nodes reported.
    pub(crate) fn rooms(&self) -> &PeerRooms {
        &self.shared.rooms
    }

    /// Returns the health of this node, with the reports of the other nodes.
    pub(crate) fn health(&self) -> &Arc<Health> {
        &self.shared.health
    }

    /// Sets the identity that all requests carry. No request can be sent until this has been called.
    pub(crate) fn caller(&self, cluster: ClusterId, node: NodeId) {
        let caller = || CallerIdentity::new(cluster, node, Role::Meta);
        self.shared.caller.get_or_init(caller);
    }

    /// Records a node's address as it appears in a group's membership. Closes channels to addresses that no
    /// group uses any more.
    pub(crate) fn set_address(&self, group: u16, node: u64, address: &str) {
        let shared = &self.shared;
        let is_known = shared
            .channels()
            .addresses
            .get(&(group, node))
            .is_some_and(|known| known == address);
        if is_known {
            return;
        }
        let mut channels = shared.channels_mut();
        channels.addresses.insert((group, node), address.to_owned());
        let Channels { addresses, open } = &mut *channels;
        open.retain(|(node, address, _), _| {
            let mut used = addresses.iter();
            used.any(|((_, known), place)| known == node && place == address)
        });
    }

    /// Returns a channel to a node, and the identity to send over the channel. The node's address comes from
    /// the group's membership.
    ///
    /// # Errors
    /// Reason why the node cannot be reached.
    pub(crate) fn connection(
        &self,
        group: u16,
        node: u64,
    ) -> Result<(Channel, CallerIdentity), &'static str> {
        self.connection_for(Purpose::Messages, group, node)
    }

    /// Requests the identity of a member of a group. Returns `None` if the member does not respond in time, or
    /// if another node responds at its address.
    pub(crate) async fn identify(&self, group: GroupId, node: NodeId) -> Option<Identity> {
        let (channel, _) = self.connection(group.get(), node.get()).ok()?;
        let response = tokio::time::timeout(IDENTIFY_TIMEOUT, bootstrap::identify(channel)).await;
        let identity = response.ok()?.ok().filter(|identity| identity.node == node);
        if identity.is_none() {
            self.shared.mark_broken(group.get(), node.get());
        }
        identity
    }

    /// Makes a member of a group delay its new proposals, until the future is dropped or the hold expires. Has no
    /// effect if the member cannot be reached, and has no timeout of its own.
    pub(crate) async fn hold_proposals(&self, group: GroupId, node: NodeId) {
        if let Ok(mut client) = self.client(Purpose::Messages, group.get(), node.get())
            && let Err(status) = client.hold_proposals(HoldProposalsRequest {}).await
        {
            tracing::debug!(%node, %status, "failed to delay the proposals of a node");
        }
    }

    /// Exchanges reports of health with a node, and offers it the positions of idle groups. Returns the groups that it
    /// accepted; `None` if the node does not respond in time, or is an assumed voter.
    pub(crate) async fn send_node_heartbeat(
        &self,
        node: u64,
        positions: &[(u16, IdlePosition)],
    ) -> Option<BTreeSet<u32>> {
        let group = positions
            .first()
            .map_or(GroupId::ROOT.get(), |(group, _)| *group);
        if self.shared.assumed_voters.contains(group, node) {
            return None;
        }
        let health = self.health();
        health.record_call(node);
        let request = HeartbeatRequest {
            beats: Vec::new(),
            idle_groups: positions.iter().map(messages::idle_group).collect(),
            health: Some(health.report_to(node)),
        };
        let mut client = self.client(Purpose::Messages, group, node).ok()?;
        let call = client.heartbeat(self.shared.request(request));
        let timeout = health.call_timeout();
        let started = self.shared.skew.monotonic();
        let response = self
            .shared
            .response((group, node), timeout, call)
            .await
            .ok()?;
        health.record_latency(node, self.shared.skew.monotonic().saturating_sub(started));
        if let Some(report) = response.health {
            health.record_report(node, report);
        }
        Some(response.accepted_groups.into_iter().collect())
    }

    fn member(&self, group: u16, target: u64) -> MemberNetwork {
        MemberNetwork {
            peers: self.clone(),
            group,
            target,
            appends: Arc::default(),
        }
    }

    fn connection_for(
        &self,
        purpose: Purpose,
        group: u16,
        node: u64,
    ) -> Result<(Channel, CallerIdentity), &'static str> {
        let caller = self.shared.caller.get();
        let caller = caller.ok_or("this node has not joined a cluster")?;
        let channel = self.shared.channel(purpose, group, node);
        let channel = channel.ok_or("the peer has no usable address")?;
        Ok((channel, caller.to(NodeId::new(node))))
    }

    /// Sends a heartbeat, in one batch with the heartbeats of other groups to the same node.
    async fn send_heartbeat(
        &self,
        target: (u16, u64),
        request: &AppendEntriesRequest<TypeConfig>,
        timeout: Duration,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        let (group, node) = target;
        let address = self.shared.channels().addresses.get(&target).cloned();
        let place = (node, address.unwrap_or_default());
        let heartbeat = messages::append_request(group, request);
        let response = self
            .shared
            .heartbeats
            .send(place, heartbeat, async |request| {
                let mut client = self.client(Purpose::Messages, group, node)?;
                let call = client.heartbeat(self.shared.request(request));
                self.shared.response(target, timeout, call).await
            })
            .await?;
        messages::read_append_response(response, request).map_err(|error| malformed(&error))
    }

    fn client(&self, purpose: Purpose, group: u16, node: u64) -> Result<Client, RpcError> {
        let connection = self.connection_for(purpose, group, node);
        let (channel, caller) = connection.map_err(unreachable)?;
        Ok(client(channel, caller))
    }
}

fn client(channel: Channel, caller: CallerIdentity) -> Client {
    RaftClient::with_interceptor(channel, caller)
        .max_decoding_message_size(MAX_MESSAGE_LEN)
        .max_encoding_message_size(MAX_MESSAGE_LEN)
}

fn unreachable(reason: &str) -> RpcError {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

impl SharedPeers {
    fn channels(&self) -> RwLockReadGuard<'_, Channels> {
        self.channels.read()
    }

    fn channels_mut(&self) -> RwLockWriteGuard<'_, Channels> {
        self.channels.write()
    }

    /// Returns the channel to a node. Opens it if there is none yet, or if the existing one is broken.
    fn channel(&self, purpose: Purpose, group: u16, node: u64) -> Option<Channel> {
        let now = self.skew.monotonic();
        let key = {
            let channels = self.channels();
            let address = channels.addresses.get(&(group, node))?.clone();
            let key = (node, address, purpose);
            if let Some(open) = channels.open.get(&key)
                && !(open.is_broken && now.saturating_sub(open.opened_at) >= REDIAL_INTERVAL)
            {
                return Some(open.channel.clone());
            }
            key
        };
        match (self.dial)(NodeId::new(node), &key.1) {
            Ok(channel) => {
                let open = OpenChannel {
                    channel: channel.clone(),
                    opened_at: now,
                    is_broken: false,
                };
                self.channels_mut().open.insert(key, open);
                Some(channel)
            }
            Err(error) => {
                tracing::warn!(node, error = %error, "failed to open a channel to a metadata node");
                None
            }
        }
    }

    /// Marks the channels to a node as broken, so that they are opened again, perhaps to a newer address.
    fn mark_broken(&self, group: u16, node: u64) {
        let mut channels = self.channels_mut();
        let Channels { addresses, open } = &mut *channels;
        let Some(address) = addresses.get(&(group, node)) else {
            return;
        };
        for purpose in [Purpose::Messages, Purpose::Snapshots] {
            if let Some(open) = open.get_mut(&(node, address.clone(), purpose)) {
                open.is_broken = true;
            }
        }
    }

    /// Wraps a message in a request that carries this node's current time, for detecting clock skew.
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        self.skew.attach(request.metadata_mut());
        request
    }

    /// Waits at most `timeout` for a response, and records the time that the responding node reported.
    async fn response<T>(
        &self,
        (group, node): (u16, u64),
        timeout: Duration,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, RpcError> {
        let started = self.skew.monotonic();
        match tokio::time::timeout(timeout, call).await {
            Ok(Ok(response)) => {
                let elapsed = self.skew.monotonic().saturating_sub(started);
                self.health.record_response(node);
                self.skew.observe(node, response.metadata(), elapsed);
                self.rooms
                    .observe(node, response.metadata(), started + elapsed);
                Ok(response.into_inner())
            }
            Ok(Err(status)) => {
                let error = failed(&status);
                if matches!(error, RPCError::Unreachable(_)) {
                    self.mark_broken(group, node);
                }
                Err(error)
            }
            Err(_) => Err(RPCError::Network(NetworkError::from_string(format!(
                "no response within {timeout:?}"
            )))),
        }
    }
}

/// Converts a gRPC status to an error for openraft. After `Unreachable`, openraft waits before the next attempt.
fn failed(status: &Status) -> RpcError {
    match status.code() {
        Code::Unavailable | Code::FailedPrecondition | Code::Unauthenticated | Code::NotFound => {
            RPCError::Unreachable(Unreachable::new(status))
        }
        _ => RPCError::Network(NetworkError::new(status)),
    }
}

fn malformed(error: &MessageError) -> RpcError {
    RPCError::Network(NetworkError::new(error))
}

/// Connection of one group to one of its members.
pub(crate) struct MemberNetwork {
    peers: Peers,
    group: u16,
    target: u64,
    appends: Arc<GroupAppends>,
}

/// Settings and state for the appends of one group to all its members.
#[derive(Default)]
pub(crate) struct GroupAppends {
    /// Set if all replicas run in this process.
    pub(crate) pacing: Option<Arc<Pacing>>,
    /// Limit on the bytes in flight to one member.
    pub(crate) window_len: usize,
    /// Whether the node is ill and leaves the group to others, so that it sends neither entries nor heartbeats.
    pub(crate) abstains: Arc<AtomicBool>,
    /// The leader's own log; set once the group runs.
    pub(crate) log: OnceLock<LogProgress>,
    /// Appends that were sent while an earlier one was in flight.
    pub(crate) pipelined: Counter,
}

/// Connection to a member, with the timeouts of one stream of appends.
struct TimedMember<'a> {
    network: &'a MemberNetwork,
    option: RPCOption,
}

impl<'a> Follower<'a> for TimedMember<'a> {
    fn append(&self, request: AppendRequest, is_pipelined: bool) -> BoxFuture<'a, CallResult> {
        Box::pin(
            self.network
                .append(request, is_pipelined, self.option.clone()),
        )
    }

    fn wait_for_entry_after(&self, sent: Option<LogId>) -> BoxFuture<'a, ()> {
        match self.network.appends.log.get() {
            Some(log) => Box::pin(wait_for_log(log.clone(), move |last| last > sent)),
            None => Box::pin(std::future::pending()),
        }
    }
}

impl MemberNetwork {
    async fn append(
        &self,
        request: AppendRequest,
        is_pipelined: bool,
        option: RPCOption,
    ) -> CallResult {
        let peers = &self.peers;
        let group = self.group;
        let target = self.target;
        if self.appends.abstains.load(Ordering::Relaxed) {
            return Err(unreachable(
                "this node is ill, and leaves the group to others",
            ));
        }
        if peers.shared.assumed_voters.contains(group, target) {
            return Ok(Ok(request.last_log_id()));
        }
        if is_pipelined {
            self.appends.pipelined.inc();
        } else if request.entries.is_empty() {
            return peers
                .send_heartbeat((group, target), &request, option.soft_ttl())
                .await;
        }
        let mut message = messages::append_request(group, &request);
        message.is_pipelined = is_pipelined;
        let message = peers.shared.request(message);
        let (channel, caller) = peers.connection(group, target).map_err(unreachable)?;
        let call = async {
            match channel.direct_metadata() {
                Some(direct) => direct.append_entries(&caller, message).await,
                None => client(channel, caller).append_entries(message).await,
            }
        };
        let timeout = option.hard_ttl() * APPEND_TIMEOUT_FACTOR;
        let response = peers
            .shared
            .response((group, target), timeout, call)
            .await?;
        messages::read_append_response(response, &request).map_err(|error| malformed(&error))
    }
}

impl RaftNetworkV2<TypeConfig> for MemberNetwork {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        self.append(request, false, option).await
    }

    fn stream_append<S>(
        &mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'_, Result<AppendResults<'_>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        // Followers act on their own tables of the root group, so its entries and commits are sent at once.
        let is_root = self.group == GroupId::ROOT.get();
        let filter: fn(AppendRequests) -> AppendRequests = if is_root {
            std::convert::identity
        } else {
            commits::batch_commits
        };
        // Within a process there is no distance to hide, and a follower syncs one batch at a time anyway.
        if let Some(pacing) = self.appends.pacing.clone() {
            let mut requests = filter(input.boxed());
            if !is_root {
                requests = pacing.pace(self.target, requests);
            }
            return stream_append_sequential::<TypeConfig, _, _>(self, requests, option);
        }
        let latency_max = option.hard_ttl() / APPEND_LATENCY_DIVISOR;
        let window = AppendWindow::new(self.appends.window_len, latency_max);
        let member = TimedMember {
            network: self,
            option,
        };
        let results = pipeline::send(member, input.boxed(), filter, window);
        Box::pin(std::future::ready(Ok(results)))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let peers = &self.peers;
        let group = self.group;
        let target = self.target;
        if peers.shared.assumed_voters.contains(group, target) {
            return Ok(VoteResponse::new(request.vote, None, true));
        }
        let mut client = peers.client(Purpose::Messages, group, target)?;
        let request = peers
            .shared
            .request(messages::vote_request(group, &request));
        let timeout = option.hard_ttl();
        let call = client.vote(request);
        let response = peers
            .shared
            .response((group, target), timeout, call)
            .await?;
        messages::read_vote_response(response).map_err(|error| malformed(&error))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let peers = &self.peers;
        let group = self.group;
        let target = self.target;
        if peers.shared.assumed_voters.contains(group, target) {
            return Ok(VoteResponse::new(request.vote, None, true));
        }
        let mut client = peers.client(Purpose::Messages, group, target)?;
        let request = peers
            .shared
            .request(messages::vote_request(group, &request));
        let timeout = option.hard_ttl();
        let call = client.pre_vote(request);
        let response = peers
            .shared
            .response((group, target), timeout, call)
            .await?;
        messages::read_vote_response(response).map_err(|error| malformed(&error))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let peers = &self.peers;
        let group = self.group;
        let target = self.target;
        if peers.shared.assumed_voters.contains(group, target) {
            return Ok(SnapshotResponse::new(vote));
        }
        let SnapshotData::Local(rows) = snapshot.snapshot else {
            let reason = NetworkError::from_string("only a snapshot of this node can be sent");
            return Err(StreamingError::Network(reason));
        };
        let header = SnapshotHeader {
            group,
            vote,
            meta: snapshot.meta,
            state_hash: rows.state_hash,
        };
        let sending = peers.transfer_snapshot(target, &header, rows);
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sending => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let peers = &self.peers;
        let group = self.group;
        let target = self.target;
        let mut client = peers.client(Purpose::Messages, group, target)?;
        let request = peers
            .shared
            .request(messages::transfer_request(group, &request));
        let timeout = option.hard_ttl();
        let call = client.transfer_leader(request);
        peers
            .shared
            .response((group, target), timeout, call)
            .await?;
        Ok(Ok(()))
    }
}

/// Creates the connections of one group for openraft.
pub(crate) struct GroupNetwork {
    pub(crate) peers: Peers,
    pub(crate) group: u16,
    pub(crate) appends: Arc<GroupAppends>,
}

impl RaftNetworkFactory<TypeConfig> for GroupNetwork {
    type Network = MemberNetwork;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Self::Network {
        self.peers.set_address(self.group, target, &node.addr);
        MemberNetwork {
            appends: Arc::clone(&self.appends),
            ..self.peers.member(self.group, target)
        }
    }
}

#[cfg(test)]
mod tests;
