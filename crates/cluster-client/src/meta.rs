//! Client for the metadata groups: sends each request to the group's leader, and retries until it is answered
//! or times out.

mod attempts;
mod changes;
mod error;
mod hosted;
mod leases;
mod nodes;
mod repeated;
mod tokens;
mod typed;
mod votes;
mod watch;
mod watched;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use cairn_rpc::batch::BatchingClient;
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::proto::meta::meta_client::MetaClient as Stub;
use cairn_rpc::proto::meta::{MutateRequest, QueryRequest, mutate_response, query_response};
use cairn_rpc::server::MAX_MESSAGE_LEN;
use cairn_rpc::socket::{AddressError, Dialer};
use cairn_rpc::status;
use cairn_rpc::tls::NodeName;
use cairn_runtime::phases::{self, Phase};
use cairn_runtime::{Mutex, SharedClock, disk_sleep, random};
use cairn_types::cluster::Topology;
use cairn_types::id::{GroupId, NodeId, RequestId};
use cairn_types::namespace::feed::ChangeOrigin;
use cairn_types::namespace::{
    DataMutation, Mutation, MutationRequest, Query, Refusal, Reply, SettingsGuard, View,
};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use tonic::service::interceptor::InterceptedService;
use tonic::{Response, Status};

use attempts::Attempts;
/// Kind of a service that runs beside the root group's leader.
pub use cairn_rpc::proto::meta::HostedKind;
pub use changes::Changes;
use changes::LogWatches;
pub use error::{MutateError, QueryError};
pub(crate) use leases::RegisteredLease;
pub use nodes::{
    MetaBackup, MetaDisk, MetaIllness, MetaNodeStatus, MetaScrubStatus, NodeError, ReplicaStatus,
};
pub use repeated::RepeatedQueries;
use repeated::Round;
use votes::VoteReader;
pub use watched::{AllGroups, RootGroup};

type NodeStub = Stub<InterceptedService<Channel, CallerIdentity>>;

/// Metadata node with its connection.
#[derive(Clone)]
struct Node {
    id: NodeId,
    /// Address as `host:port`; `None` if the node is in this process.
    address: Option<String>,
    channel: Channel,
    /// Identity for calls to this node.
    caller: CallerIdentity,
    stub: NodeStub,
    batching: Arc<BatchingClient>,
    votes: Arc<VoteReader>,
    /// Time until which attempts soon look for a successor of this node, in milliseconds of the monotonic clock.
    suspected_until_ms: Arc<AtomicU64>,
}

/// Default time limit of a request, for all its attempts together.
pub const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Result of a metadata request, together with the index in the Raft log that it corresponds to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Indexed<T> {
    /// The result.
    pub value: T,
    /// Raft log index. For a mutation, this is the index of its entry. For a query, the result reflects the
    /// log up to this index.
    pub index: u64,
}

impl<T> Indexed<T> {
    /// Converts the value and keeps the index.
    pub(crate) fn try_map<U, E>(self, f: impl FnOnce(T) -> Result<U, E>) -> Result<Indexed<U>, E> {
        Ok(Indexed {
            value: f(self.value)?,
            index: self.index,
        })
    }
}

/// Client for the metadata nodes of a cluster. Clones share the connections and the known leaders.
#[derive(Clone)]
pub struct MetaClient {
    shared: Arc<SharedMetaClient>,
    guard: Option<SettingsGuard>,
    origin: Option<Arc<ChangeOrigin>>,
    /// Deadline on the monotonic clock. `None`: only the request timeout applies.
    deadline: Option<Duration>,
    /// Set in the clients of [`RepeatedQueries`].
    round: Option<Arc<Round>>,
}

struct SharedMetaClient {
    caller: CallerIdentity,
    /// Opens TCP channels to the nodes; `None` if all nodes are in this process.
    dialer: Option<Dialer>,
    /// Known metadata nodes. The list is never empty.
    nodes: ArcSwap<Vec<Node>>,
    clock: SharedClock,
    request_timeout: Duration,
    /// Node that last replied for each group.
    leaders: Mutex<HashMap<GroupId, NodeId>>,
    /// Clock of a group minus this process's clock in milliseconds, for the groups that have refused a timestamp.
    clock_offsets: Mutex<HashMap<GroupId, i64>>,
    /// Time of the first failed attempt at each group since the last reply, on the monotonic clock.
    unanswered_since: Mutex<HashMap<GroupId, Duration>>,
    /// Apply version that the root group has last reported; 0 before the first report.
    known_format: Mutex<u32>,
    /// Last advice of any leader: see `MetaClient::is_crowded`.
    is_crowded: AtomicBool,
    /// Time until which queries do not check votes, in milliseconds of the monotonic clock.
    votes_paused_until_ms: AtomicU64,
    watches: LogWatches,
}

impl MetaClient {
    /// Creates a client for metadata nodes that run in this process. `caller` is the identity that is sent
    /// with each call. Each request times out after `request_timeout`.
    ///
    /// # Panics
    /// If `nodes` is empty.
    pub fn new(
        caller: CallerIdentity,
        nodes: Vec<(NodeId, Channel)>,
        clock: SharedClock,
        request_timeout: Duration,
    ) -> Self {
        let nodes = nodes.into_iter();
        let nodes = nodes.map(|(id, channel)| node(&caller, id, None, channel));
        Self::with_nodes(nodes.collect(), caller, None, clock, request_timeout)
    }

    /// Creates a client for the metadata nodes at these addresses (`host:port`), without waiting for
    /// connections. `caller` is the identity that is sent with each call. Each request times out after
    /// `request_timeout`.
    ///
    /// # Errors
    /// If an address is invalid.
    ///
    /// # Panics
    /// If `nodes` is empty.
    pub fn dial(
        caller: CallerIdentity,
        dialer: Dialer,
        nodes: &[(NodeId, String)],
        clock: SharedClock,
        request_timeout: Duration,
    ) -> Result<Self, AddressError> {
        let nodes = nodes.iter().map(|(id, address)| {
            let channel = dialer.connect_node(Role::Meta, *id, address)?;
            Ok(node(&caller, *id, Some(address.clone()), channel))
        });
        let nodes = nodes.collect::<Result<_, AddressError>>()?;
        Ok(Self::with_nodes(
            nodes,
            caller,
            Some(dialer),
            clock,
            request_timeout,
        ))
    }

    fn with_nodes(
        nodes: Vec<Node>,
        caller: CallerIdentity,
        dialer: Option<Dialer>,
        clock: SharedClock,
        request_timeout: Duration,
    ) -> Self {
        assert!(
            !nodes.is_empty(),
            "a cluster has at least one metadata node"
        );
        Self {
            guard: None,
            origin: None,
            deadline: None,
            round: None,
            shared: Arc::new(SharedMetaClient {
                caller,
                dialer,
                nodes: ArcSwap::from_pointee(nodes),
                clock,
                request_timeout,
                leaders: Mutex::default(),
                clock_offsets: Mutex::default(),
                unanswered_since: Mutex::default(),
                known_format: Mutex::default(),
                is_crowded: AtomicBool::new(false),
                votes_paused_until_ms: AtomicU64::new(0),
                watches: LogWatches::default(),
            }),
        }
    }

    /// Returns this client with a settings guard, which it sends with each request to a data group. If the
    /// bucket's settings are newer than the guard, the group refuses the request with `SettingsChanged`.
    /// Everything else is shared with this client.
    #[must_use]
    pub fn guarded(&self, guard: Option<SettingsGuard>) -> Self {
        Self {
            guard,
            ..self.clone()
        }
    }

    /// Returns this client with the origin that it sends with each mutation.
    pub(crate) fn with_origin(self, origin: Option<Arc<ChangeOrigin>>) -> Self {
        Self { origin, ..self }
    }

    /// Returns this client with a deadline for its mutations and queries, on the monotonic clock of
    /// `clock()`. It replaces an earlier deadline. Everything else is shared with this client.
    ///
    /// At the deadline, a request fails in the same way as at its request timeout. A mutation returns
    /// `Unknown` if any attempt was not answered, otherwise `Unavailable`.
    ///
    /// A deadline never extends the request timeout. So a group still remembers each request id for longer
    /// than any client retries it.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> Self {
        Self {
            deadline: Some(deadline),
            ..self.clone()
        }
    }

    /// Replaces the list of metadata nodes. Nodes at unchanged addresses keep their connections. A request in
    /// flight switches to the new list after its next pause between attempts.
    ///
    /// Nodes with an invalid address are skipped. Has no effect if no address is valid, or if the nodes are
    /// in this process.
    pub fn set_nodes(&self, nodes: &[(NodeId, String)]) {
        let Some(dialer) = &self.shared.dialer else {
            return;
        };
        let known = self.shared.nodes.load();
        let is_same = known.len() == nodes.len()
            && nodes
                .iter()
                .all(|(id, address)| known.iter().any(|node| node.is_at(*id, address)));
        if is_same {
            return;
        }
        let nodes: Vec<Node> = nodes
            .iter()
            .filter_map(|(id, address)| {
                if let Some(known) = known.iter().find(|node| node.is_at(*id, address)) {
                    return Some(known.clone());
                }
                match dialer.connect_node(Role::Meta, *id, address) {
                    Ok(channel) => {
                        let caller = &self.shared.caller;
                        Some(node(caller, *id, Some(address.clone()), channel))
                    }
                    Err(error) => {
                        tracing::warn!(node = %id, %error, "skipped metadata node with invalid address");
                        None
                    }
                }
            })
            .collect();
        if !nodes.is_empty() {
            tracing::info!(nodes = ?nodes, "metadata node list changed");
            self.shared.nodes.store(Arc::new(nodes));
        }
    }

    /// Like `set_nodes`, for nodes that run in this process. Has no effect if `nodes` is empty.
    pub fn set_channels(&self, nodes: Vec<(NodeId, Channel)>) {
        let nodes = nodes.into_iter();
        let nodes: Vec<_> = nodes
            .map(|(id, channel)| node(&self.shared.caller, id, None, channel))
            .collect();
        if !nodes.is_empty() {
            self.shared.nodes.store(Arc::new(nodes));
        }
    }

    /// Records the names of all registered nodes, with which this process compares certificates.
    pub(crate) fn learn_names(&self, topology: &Topology) {
        let Some(dialer) = &self.shared.dialer else {
            return;
        };
        let named = |role, id, name: &str| {
            let name = name.to_owned();
            (id, NodeName { role, name })
        };
        let meta = topology.meta_nodes.iter();
        let meta = meta.map(|node| named(Role::Meta, node.id, &node.name));
        let storage = topology.nodes.iter();
        let storage = storage.map(|node| named(Role::Storage, node.id, &node.name));
        dialer.learn_names(&meta.chain(storage).collect::<Vec<_>>());
    }

    /// Returns each known node with its channel, and the identity for calls to that node.
    pub(crate) fn channels(&self) -> Vec<(NodeId, Channel, CallerIdentity)> {
        let nodes = self.shared.nodes.load();
        let channel = |node: &Node| (node.id, node.channel.clone(), node.caller.clone());
        nodes.iter().map(channel).collect()
    }

    /// Updates the addresses of some metadata nodes. Nodes that are not in `found` keep their address.
    /// Otherwise like `set_nodes`.
    pub fn update_addresses(&self, found: &[(NodeId, String)]) {
        let known = self.shared.nodes.load();
        let others = known.iter().filter_map(|node| {
            let is_found = found.iter().any(|(id, _)| *id == node.id);
            let address = node.address.clone()?;
            (!is_found).then_some((node.id, address))
        });
        let nodes: Vec<_> = found.iter().cloned().chain(others).collect();
        self.set_nodes(&nodes);
    }

    /// Returns how long requests have gone unanswered, measured from the first failed attempt after the last
    /// reply. Returns zero if no attempt has failed since that reply. The silence of the root group ends only
    /// with its own reply, because no other group reports new addresses.
    pub fn unanswered_for(&self) -> Duration {
        let since = self.shared.unanswered_since.lock().values().min().copied();
        let now = self.shared.clock.monotonic();
        since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// Returns whether a metadata disk is so crowded that small objects should be stored as blobs. Each reply to a
    /// mutation updates this, so a writer that was idle may be one write behind. Does not wait.
    pub fn is_crowded(&self) -> bool {
        self.shared.is_crowded.load(Ordering::Relaxed)
    }

    /// Returns the clock that timeouts and deadlines are measured on.
    pub fn clock(&self) -> &SharedClock {
        &self.shared.clock
    }

    /// Applies a mutation at most once, however many attempts it takes. All attempts carry the same request
    /// id, and the group remembers it for longer than any client retries.
    ///
    /// The group refuses a request whose timestamp is far from the group's own clock. If the refused request
    /// certainly had no effect, the client sends it once more, with a new id and the group's time.
    ///
    /// # Errors
    /// `Refused` and `Unavailable` certainly had no effect. After `Unknown`, the mutation may already be
    /// applied, or may still be applied later.
    pub fn mutate(
        &self,
        group: GroupId,
        mutation: Mutation,
    ) -> BoxFuture<'_, Result<Indexed<Reply>, MutateError>> {
        Box::pin(async move {
            let _waiting = phases::wait(Phase::Metadata);
            // The write probe is a check, and must not keep the disks awake.
            if !matches!(mutation, Mutation::Data(DataMutation::ProbeCommit(_))) {
                disk_sleep::wake().await;
            }
            // An id starts with its time, so that the rows of recent requests lie together. Random places would
            // spread millions of short-lived rows over all compactions. 80 random bits remain.
            let new_id =
                |millis: u64| RequestId::new(u128::from(millis) << 80 | random::u128() >> 48);
            let id_created_at = self.shared.group_time(group);
            let mut request = MutationRequest {
                request: new_id(id_created_at.as_millis()),
                id_created_at,
                guard: self.guard.filter(|_| group != GroupId::ROOT),
                origin: self.origin.as_deref().cloned().map(Box::new),
                mutation,
            };
            let message = |request: &MutationRequest, is_unapplied| MutateRequest {
                is_unapplied,
                group: group.get().into(),
                request: Some(request.into()),
            };
            let mut has_new_id = false;
            let mut may_be_applied = false;
            let mut attempts = Attempts::new(&self.shared, group, self.deadline);
            while let Some(attempt) = attempts.next().await {
                match attempt.mutate(message(&request, !may_be_applied)).await {
                    Ok(response) => {
                        attempts.record_reply();
                        if let Some(is_crowded) = response.get_ref().is_crowded {
                            self.shared.is_crowded.store(is_crowded, Ordering::Relaxed);
                        }
                        match mutation_result(response, may_be_applied, group) {
                            Err(MutateError::Refused(
                                Refusal::RequestTooOld { clock } | Refusal::RequestTooNew { clock },
                            )) if !has_new_id => {
                                has_new_id = true;
                                request.request = new_id(clock.as_millis());
                                request.id_created_at = clock;
                                self.shared.record_group_time(group, clock);
                            }
                            result => return result,
                        }
                    }
                    Err(status) => {
                        may_be_applied |= !is_certainly_refused(&status);
                        attempts.record_failure(status);
                    }
                }
            }
            let reason = attempts.reason();
            Err(if may_be_applied {
                MutateError::Unknown { group, reason }
            } else {
                MutateError::Unavailable { group, reason }
            })
        })
    }

    /// Runs a linearizable query. A listing that finds only deleted rows within its budget continues with further
    /// calls, each with its own request timeout, until it has an entry or reaches its end.
    ///
    /// # Errors
    /// `Refused` is a definite result, for example that the requested item does not exist.
    pub fn query<'a>(
        &'a self,
        group: GroupId,
        query: &'a Query,
    ) -> BoxFuture<'a, Result<Indexed<View>, QueryError>> {
        let Some(round) = &self.round else {
            return self.send_query(group, query);
        };
        Box::pin(async move {
            let result = match round.find(group, query) {
                Some(result) => result,
                None => self.send_query(group, query).await?,
            };
            round.keep(group, query, &result);
            Ok(result)
        })
    }

    fn send_query<'a>(
        &'a self,
        group: GroupId,
        query: &'a Query,
    ) -> BoxFuture<'a, Result<Indexed<View>, QueryError>> {
        Box::pin(async move {
            let _waiting = phases::wait(Phase::Metadata);
            let message = |resume: &Bytes| QueryRequest {
                checks_votes: false,
                resume: Some(resume.clone()),
                group: group.get().into(),
                query: Some(query.into()),
                guard: self
                    .guard
                    .filter(|_| group != GroupId::ROOT)
                    .as_ref()
                    .map(Into::into),
            };
            let mut resume = Bytes::new();
            let mut attempts = Attempts::new(&self.shared, group, self.deadline);
            while let Some(attempt) = attempts.next().await {
                match attempt.query(|| message(&resume)).await {
                    Ok(response) => {
                        attempts.record_reply();
                        match &response.get_ref().result {
                            Some(query_response::Result::Resume(next)) if *next > resume => {
                                resume = next.clone();
                            }
                            _ => return query_result(response),
                        }
                        attempts = Attempts::new(&self.shared, group, self.deadline);
                    }
                    Err(status) => attempts.record_failure(status),
                }
            }
            Err(attempts.query_error())
        })
    }
}

impl std::fmt::Debug for MetaClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MetaClient").finish_non_exhaustive()
    }
}

impl SharedMetaClient {
    /// Estimates the clock of a group, which may differ from the system clock for days after a step.
    fn group_time(&self, group: GroupId) -> Timestamp {
        let offset = self.clock_offsets.lock().get(&group).copied();
        let now = self.clock.now().as_millis();
        Timestamp::from_millis(now.saturating_add_signed(offset.unwrap_or(0)))
    }

    fn record_group_time(&self, group: GroupId, time: Timestamp) {
        let offset = time
            .as_millis()
            .checked_signed_diff(self.clock.now().as_millis());
        self.clock_offsets.lock().insert(group, offset.unwrap_or(0));
    }

    fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.leaders.lock().get(&group).copied()
    }

    /// Remembers `node` as the group's leader after a reply from it, because only leaders reply successfully.
    fn record_leader(&self, group: GroupId, node: NodeId) {
        self.unanswered_since
            .lock()
            .retain(|silent, _| *silent == GroupId::ROOT && group != GroupId::ROOT);
        let former = self.leaders.lock().insert(group, node);
        if former != Some(node) {
            self.watches.interrupt(group);
        }
    }

    /// Records a failed attempt at `node`. If the error named another node as `leader`, remembers that node.
    /// Otherwise forgets the group's leader if it was `node`.
    fn record_failure(&self, group: GroupId, node: NodeId, leader: Option<NodeId>) {
        let now = self.clock.monotonic();
        self.unanswered_since.lock().entry(group).or_insert(now);
        self.watches.interrupt(group);
        let mut leaders = self.leaders.lock();
        match leader.filter(|leader| *leader != node) {
            Some(leader) => {
                leaders.insert(group, leader);
            }
            None if leaders.get(&group) == Some(&node) => {
                leaders.remove(&group);
            }
            None => {}
        }
    }
}

impl Node {
    fn is_at(&self, id: NodeId, address: &str) -> bool {
        self.id == id && self.address.as_deref() == Some(address)
    }
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let address = self.address.as_deref().unwrap_or("this process");
        write!(f, "{} at {address}", self.id)
    }
}

/// Creates the entry of a metadata node. Each call carries the id of the node it is meant for: if another
/// node has taken over the address, that node rejects the call.
fn node(caller: &CallerIdentity, id: NodeId, address: Option<String>, channel: Channel) -> Node {
    let stub = Stub::with_interceptor(channel.clone(), caller.to(id))
        .max_decoding_message_size(MAX_MESSAGE_LEN)
        .max_encoding_message_size(MAX_MESSAGE_LEN);
    let batching = Arc::new(BatchingClient::new(stub.clone(), channel.is_in_process()));
    Node {
        id,
        address,
        channel,
        caller: caller.to(id),
        votes: Arc::new(VoteReader::new(id, stub.clone())),
        suspected_until_ms: Arc::default(),
        stub,
        batching,
    }
}

/// Decodes the reply to a mutation. `may_be_applied` is true if an earlier attempt of the same request went
/// unanswered, and so may have taken effect.
fn mutation_result(
    response: Response<cairn_rpc::proto::meta::MutateResponse>,
    may_be_applied: bool,
    group: GroupId,
) -> Result<Indexed<Reply>, MutateError> {
    let response = response.into_inner();
    let unknown = |reason: String| MutateError::Unknown { group, reason };
    match response.result {
        Some(mutate_response::Result::Reply(reply)) => Ok(Indexed {
            value: Reply::try_from(reply).map_err(|error| unknown(error.to_string()))?,
            index: response.index,
        }),
        Some(mutate_response::Result::Refusal(refusal)) => {
            let refusal = Refusal::try_from(refusal).map_err(|error| unknown(error.to_string()))?;
            match refusal {
                // The request id is too old for the group to remember, or too new for it to accept. Neither
                // refusal reveals whether the earlier attempt was applied.
                Refusal::RequestTooOld { .. } | Refusal::RequestTooNew { .. } if may_be_applied => {
                    Err(unknown(refusal.to_string()))
                }
                refusal => Err(MutateError::Refused(refusal)),
            }
        }
        None => Err(unknown("the reply has no result".to_owned())),
    }
}

fn query_result(
    response: Response<cairn_rpc::proto::meta::QueryResponse>,
) -> Result<Indexed<View>, QueryError> {
    let response = response.into_inner();
    match response.result {
        Some(query_response::Result::View(view)) => Ok(Indexed {
            value: View::try_from(view).map_err(|error| QueryError::malformed(&error))?,
            index: response.index,
        }),
        Some(query_response::Result::Refusal(refusal)) => Err(QueryError::Refused(
            Refusal::try_from(refusal).map_err(|error| QueryError::malformed(&error))?,
        )),
        Some(query_response::Result::Resume(_)) => {
            Err(QueryError::malformed(&"the listing makes no progress"))
        }
        None => Err(QueryError::malformed(&"the reply has no result")),
    }
}

/// Returns whether this attempt certainly had no effect: the node reports that, or no connection to it was
/// made.
fn is_certainly_refused(status: &Status) -> bool {
    status::outcome(status) == cairn_types::outcome::Outcome::Refused || is_connect_error(status)
}

/// Returns whether no connection was made, so that nothing was sent.
pub(crate) fn is_connect_error(status: &Status) -> bool {
    let mut cause = std::error::Error::source(status);
    while let Some(error) = cause {
        if error.is::<tonic::ConnectError>() {
            return true;
        }
        cause = error.source();
    }
    false
}
