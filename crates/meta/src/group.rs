//! A Raft group that runs on this node.

mod abstention;
mod dormancy;
mod idle;
mod members;
mod proposals;
mod quorum_loss;
mod reads;
mod rounds;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use cairn_runtime::SharedClock;
use cairn_schema::encode_command;
use cairn_types::cluster::ReplicaState;
use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::{Command, Refusal, Reply};
use cairn_types::outcome::Outcome;
use futures::FutureExt;
use openraft::async_runtime::WatchReceiver;
use openraft::error::{ClientWriteError, ForwardToLeader, LinearizableReadError, RaftError};
use openraft::{BasicNode, Instant, LogIdOptionExt, ReadPolicy, ServerState};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::task::coop::unconstrained;

use self::abstention::Abstention;
use self::dormancy::Dormancy;
use self::quorum_loss::QuorumLoss;
use self::reads::ReadRounds;
use crate::consensus::{Answer, Entry, GroupRaft, Proposal, RaftInstant, TypeConfig, Vote};
use crate::health::{Health, WellPeers};
use crate::log::{GroupLog, LogSizes};
use crate::service::GroupStatus;
use crate::state::{self, IncomingSnapshot, Tables};

pub(crate) use dormancy::{IdlePosition, NODE_HEARTBEAT_INTERVAL};
pub(crate) use members::{ChangeError, TransferError};
pub(crate) use proposals::Proposals;

/// Maximum length of an encoded command, in bytes. A log entry must fit into one message to a follower,
/// together with other entries.
const MAX_COMMAND_LEN: usize = 2 * 1024 * 1024;

/// Interval between two checks while waiting for a leader.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Running Raft group, which accepts proposals and reads. Its storage is released when the last reference is
/// dropped.
pub(crate) struct Group {
    id: GroupId,
    raft: GroupRaft,
    proposals: Proposals,
    tables: Arc<Tables>,
    log: GroupLog,
    clock: SharedClock,
    election_max: Duration,
    /// Time of the last message from a leader, in milliseconds of the monotonic clock. One is added, so that
    /// 0 can mean that no message has arrived.
    last_leader_message: AtomicU64,
    quorum_loss: QuorumLoss,
    health: Arc<Health>,
    abstention: cairn_runtime::Mutex<Abstention>,
    /// Last decision of `abstention`, which the group's connections share.
    abstains: Arc<AtomicBool>,
    reads: ReadRounds,
    started: RaftInstant,
    /// Locked after the metrics of `raft`.
    dormancy: cairn_runtime::Mutex<Dormancy>,
    /// Held during a change of members.
    changing: Mutex<()>,
    /// Held while a snapshot is received.
    incoming: Arc<Mutex<IncomingSnapshot>>,
}

/// Components of a group.
pub(crate) struct GroupParts {
    pub(crate) id: GroupId,
    pub(crate) raft: GroupRaft,
    pub(crate) proposals: Proposals,
    pub(crate) tables: Arc<Tables>,
    pub(crate) log: GroupLog,
    pub(crate) clock: SharedClock,
    /// Longest time without a leader after which a node stands for election.
    pub(crate) election_max: Duration,
    pub(crate) health: Arc<Health>,
    /// See `GroupAppends::abstains`.
    pub(crate) abstains: Arc<AtomicBool>,
}

/// Failure of a proposal.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProposeError {
    /// This node does not lead the group; nothing was proposed.
    #[error("this node does not lead the group")]
    NotLeader(Option<NodeId>),
    /// The command exceeds `MAX_COMMAND_LEN` and was not proposed.
    #[error("the command is too long: {0} bytes")]
    TooLong(usize),
    /// The leader changed before the command was committed; the next leader may or may not commit it.
    #[error("the leader changed before the command was committed")]
    Discarded,
    /// The group has stopped; the command may be in the log.
    #[error("the group has stopped: {0}")]
    Stopped(String),
}

impl ProposeError {
    /// Returns `Refused` if the command certainly had no effect, otherwise `Unknown`.
    pub(crate) fn outcome(&self) -> Outcome {
        match self {
            Self::NotLeader(_) | Self::TooLong(_) => Outcome::Refused,
            Self::Discarded | Self::Stopped(_) => Outcome::Unknown,
        }
    }
}

/// Failure to confirm leadership before a linearizable read.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum ReadError {
    /// This node does not lead the group.
    #[error("this node does not lead the group")]
    NotLeader(Option<NodeId>),
    /// Too few voters responded.
    #[error("could not confirm this node's leadership with a majority")]
    NoQuorum,
    /// The group has stopped.
    #[error("the group has stopped: {0}")]
    Stopped(String),
}

impl Group {
    pub(crate) fn new(parts: GroupParts) -> Self {
        Self {
            id: parts.id,
            raft: parts.raft,
            proposals: parts.proposals,
            tables: parts.tables,
            log: parts.log,
            clock: parts.clock,
            election_max: parts.election_max,
            last_leader_message: AtomicU64::new(0),
            quorum_loss: QuorumLoss::default(),
            health: parts.health,
            abstention: cairn_runtime::Mutex::new(Abstention::new(parts.id, parts.election_max)),
            abstains: parts.abstains,
            reads: ReadRounds::new(),
            started: RaftInstant::now(),
            dormancy: cairn_runtime::Mutex::new(Dormancy::new(parts.election_max)),
            changing: Mutex::default(),
            incoming: Arc::default(),
        }
    }

    pub(crate) fn id(&self) -> GroupId {
        self.id
    }

    pub(crate) fn raft(&self) -> &GroupRaft {
        &self.raft
    }

    pub(crate) fn tables(&self) -> &Arc<Tables> {
        &self.tables
    }

    /// Returns the longest election timeout, which is also the duration of a leader's lease.
    pub(crate) fn election_max(&self) -> Duration {
        self.election_max
    }

    /// Returns the size of the log in bytes, by index range.
    pub(crate) fn log_sizes(&self) -> LogSizes {
        self.log.sizes()
    }

    /// Reads about `len` bytes of the entries in `start..end`, skipping purged ones. Blocks.
    pub(crate) fn read_log(&self, start: u64, end: u64, len: usize) -> io::Result<Vec<Entry>> {
        self.log.read(start, end, Some(len))
    }

    /// Returns this node's vote.
    pub(crate) fn vote(&self) -> Vote {
        self.raft.metrics().borrow_watched().vote
    }

    /// Returns the last known leader, which may have become unavailable since.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        let leader = self.raft.metrics().borrow_watched().current_leader;
        let leader = leader.filter(|leader| leader != self.raft.node_id() || !self.abstains());
        leader.map(NodeId::new)
    }

    /// Whether this node believes that it leads. Another node may have replaced it already: only a successful
    /// `propose` or `confirm_leadership` proves that it leads. Cheap.
    pub(crate) fn is_leader(&self) -> bool {
        self.raft.is_leader() && !self.abstains()
    }

    /// Whether this node is ill, and leaves the group to the other voters. openraft may still take it for the leader.
    pub(crate) fn abstains(&self) -> bool {
        self.abstains.load(Ordering::Relaxed)
    }

    /// Decides whether this node abstains. `successors` is `None` while it is well. `check_dormancy` must follow,
    /// because it stops and resumes the elections.
    pub(crate) fn check_abstention(&self, successors: Option<&WellPeers>) {
        let abstains = if let Some(well) = successors {
            let voter_sets = self.voter_sets();
            let now = self.clock.monotonic();
            self.abstention.lock().decide(well, &voter_sets, now)
        } else {
            self.abstention.lock().reset();
            false
        };
        self.abstains.store(abstains, Ordering::Relaxed);
        if abstains && self.raft.is_leader() {
            self.wake();
        }
    }

    /// Returns the set of voters, or several sets while the voters change.
    pub(crate) fn voter_sets(&self) -> Vec<BTreeSet<u64>> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        membership.get_joint_config().clone()
    }

    /// Sends a heartbeat to the other members if this node is the leader, unless `quorum_loss` has paused
    /// heartbeats. Does not wait for the responses.
    pub(crate) fn send_heartbeat(&self) {
        let is_leader = self.is_leader();
        // Groups with up to three voters never need to pause heartbeats. There, a leader without a majority
        // reaches no other voter, so its heartbeats cannot block an election.
        let is_lost =
            is_leader && !self.has_live_leader() && self.membership().voter_ids().count() > 3;
        self.quorum_loss
            .record(is_lost, self.clock.monotonic(), self.election_max);
        if is_leader && !self.quorum_loss.is_paused() {
            // Fails if the group has stopped. Does not wait if Raft's queue is full, as it is while the disk hangs.
            let _ = unconstrained(self.raft.trigger().heartbeat()).now_or_never();
        }
    }

    /// Records that the leader sent a message.
    pub(crate) fn record_leader_message(&self) {
        let now = u64::try_from(self.clock.monotonic().as_millis()).unwrap_or(u64::MAX - 1);
        self.last_leader_message.store(now + 1, Ordering::SeqCst);
    }

    /// Whether the group had an active leader recently, that is, within twice the longest election timeout.
    /// If this node leads, a majority must have acknowledged it in that time. Otherwise, this node must have
    /// received a message from the leader. Node heartbeats count, too.
    pub(crate) fn has_live_leader(&self) -> bool {
        let limit = self.election_max * 2;
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        match metrics.state {
            ServerState::Leader => {
                let membership = metrics.membership_config.membership();
                membership.voter_ids().eq([metrics.id])
                    || metrics
                        .last_quorum_acked
                        .is_some_and(|acked| acked.elapsed() < limit)
                    || self.has_dormant_majority(&metrics)
            }
            ServerState::Follower | ServerState::Learner => {
                let last = self.last_leader_message.load(Ordering::SeqCst);
                metrics.current_leader.is_some()
                    && last.checked_sub(1).is_some_and(|last| {
                        let now = self.clock.monotonic();
                        now.saturating_sub(Duration::from_millis(last)) < limit
                    })
            }
            ServerState::Candidate | ServerState::Shutdown => false,
        }
    }

    /// Locks the incoming snapshot; `None` while a stream is being received.
    pub(crate) fn incoming_snapshot(&self) -> Option<OwnedMutexGuard<IncomingSnapshot>> {
        Arc::clone(&self.incoming).try_lock_owned().ok()
    }

    /// Commits a command durably on a majority and applies it. Returns its log index and its result.
    ///
    /// Not cancel safe: a dropped proposal may still be committed.
    pub(crate) async fn propose(
        &self,
        command: &Command,
    ) -> Result<(u64, Result<Reply, Refusal>), ProposeError> {
        let encoded = encode_command(command);
        if encoded.len() > MAX_COMMAND_LEN {
            return Err(ProposeError::TooLong(encoded.len()));
        }
        // A leader that is cut off gets no results, so its caller would wait in vain.
        if !self.proposals.has_room(encoded.len()) && !self.has_live_leader() {
            return Err(ProposeError::NotLeader(None));
        }
        self.wake_for_write().await;
        let written = self.proposals.write(Proposal(encoded)).await;
        let written = written.map_err(|fatal| ProposeError::Stopped(fatal.to_string()))?;
        let response = written.map_err(not_written)?;
        match response.response {
            Answer::Applied(result) => Ok((response.log_id.index, result)),
            Answer::Nothing => Err(ProposeError::Stopped("a command had no result".to_owned())),
        }
    }

    /// Waits until the tables on this node have everything that was acknowledged before this call. Concurrent
    /// reads share one round trip to the other nodes; replicas in one process rarely need any (see `frontier`).
    pub(crate) async fn read_barrier(&self) -> Result<(), ReadError> {
        let Some(frontier) = self.tables.frontier() else {
            return self.confirm_leadership().await.map(drop);
        };
        if !self.has_reached_frontier() {
            Box::pin(self.confirm_leadership()).await?;
            frontier.confirm(self.tables.applied_index());
        }
        Ok(())
    }

    /// Whether all replicas run in this process, this one leads, and no other is ahead of it.
    fn has_reached_frontier(&self) -> bool {
        self.tables.frontier().is_some_and(|frontier| {
            self.is_leader() && frontier.is_reached_by(self.tables.applied_index())
        })
    }

    /// Lets a majority confirm that this node leads, and waits until it has applied all committed entries.
    /// Returns the confirmed term.
    pub(crate) async fn confirm_leadership(&self) -> Result<u64, ReadError> {
        if self.abstains() {
            return Err(ReadError::NotLeader(self.leader()));
        }
        if self.quorum_loss.is_paused() {
            return Err(ReadError::NoQuorum);
        }
        let confirmed = tokio::select! {
            biased;
            confirmed = self.raft.ensure_linearizable(ReadPolicy::ReadIndex) => confirmed,
            never = self.repeat_heartbeats_while_dormant() => match never {},
        };
        let term = confirmed.map(|read| read.committed_leader_id().term);
        term.map_err(|error| match error {
            RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
                ReadError::NotLeader(leader_of(&forward))
            }
            RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => ReadError::NoQuorum,
            RaftError::Fatal(fatal) => ReadError::Stopped(fatal.to_string()),
        })
    }

    /// Returns the group's status. The applied index and the state hash come from one read of the tables, so
    /// they are consistent.
    pub(crate) fn status(&self) -> io::Result<GroupStatus> {
        let (applied, state_hash) = state::applied_hash(&self.tables)?;
        let metrics = self.raft.metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let state = match metrics.state {
            ServerState::Leader if !self.abstains() => ReplicaState::Leader,
            ServerState::Leader | ServerState::Follower => ReplicaState::Follower,
            ServerState::Candidate => ReplicaState::Candidate,
            ServerState::Learner => ReplicaState::Learner,
            ServerState::Shutdown => ReplicaState::Stopped,
        };
        Ok(GroupStatus {
            group: u32::from(self.id.get()),
            state: state.to_string(),
            leader: self.leader().map_or(0, NodeId::get),
            term: metrics.current_term,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            applied_index: applied.index().unwrap_or(0),
            snapshot_index: metrics.snapshot.index().unwrap_or(0),
            purged_index: metrics.purged.index().unwrap_or(0),
            voters: membership.voter_ids().collect(),
            learners: membership.non_write_voter_ids().collect(),
            state_hash: cairn_rpc::bytes::from_u128(state_hash),
        })
    }

    /// Initializes the group with these members, unless it has a log already. A single member becomes the
    /// leader at once.
    pub(crate) async fn initialize(
        &self,
        members: &BTreeMap<NodeId, String>,
    ) -> Result<(), ProposeError> {
        let stopped = |reason: String| ProposeError::Stopped(reason);
        let is_initialized = self.raft.is_initialized().await;
        if is_initialized.map_err(|fatal| stopped(fatal.to_string()))? {
            return Ok(());
        }
        let members: BTreeMap<u64, BasicNode> = members
            .iter()
            .map(|(node, address)| (node.get(), BasicNode::new(address)))
            .collect();
        match self.raft.initialize(members).await {
            // `NotAllowed`: another member initialized the group first, and its log has reached this node.
            Ok(()) | Err(RaftError::APIError(openraft::error::InitializeError::NotAllowed(_))) => {
                Ok(())
            }
            Err(error) => Err(stopped(error.to_string())),
        }
    }

    /// Stands for election at once if this node is the only voter.
    pub(crate) async fn elect_if_alone(&self) -> Result<(), ProposeError> {
        let stopped =
            |fatal: openraft::error::Fatal<TypeConfig>| ProposeError::Stopped(fatal.to_string());
        let voters: Vec<u64> = self
            .raft
            .with_raft_state(|state| state.membership_state.effective().voter_ids().collect())
            .await
            .map_err(stopped)?;
        if voters == [*self.raft.node_id()] {
            self.raft.trigger().elect(false).await.map_err(stopped)?;
        }
        Ok(())
    }

    /// Waits until the group has a leader, for `timeout` at most. Returns whether it has one.
    pub(crate) async fn wait_for_leader(&self, timeout: Duration) -> bool {
        let waiting = async {
            while !self.has_live_leader() {
                tokio::time::sleep(LEADER_POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(timeout, waiting).await.is_ok()
    }

    /// If this node is the leader, transfers leadership to the most up-to-date of the responsive voters.
    /// Waits at most `timeout`.
    pub(crate) async fn hand_over(&self, timeout: Duration) {
        let Some(successor) = self.successor(|_| true) else {
            return;
        };
        if let Err(error) = self.transfer_leader(successor, timeout).await {
            tracing::warn!(group = self.id.get(), %error, "failed to hand over a group's leadership");
        }
    }

    /// Like `hand_over`, but only to a voter that responds. Returns `false` if that voter did not take over.
    pub(crate) async fn resign(&self, timeout: Duration) -> bool {
        let successor = self.successor(|_| true);
        match successor.filter(|successor| self.responded_recently(*successor)) {
            Some(successor) => self.transfer_leader(successor, timeout).await.is_ok(),
            None => true,
        }
    }
}

fn not_written(error: ClientWriteError<TypeConfig>) -> ProposeError {
    match error {
        ClientWriteError::ForwardToLeader(forward) => ProposeError::NotLeader(leader_of(&forward)),
        ClientWriteError::LogEntryDiscarded(_) => ProposeError::Discarded,
        error => ProposeError::Stopped(error.to_string()),
    }
}

fn leader_of(forward: &ForwardToLeader<TypeConfig>) -> Option<NodeId> {
    forward.leader_id.map(NodeId::new)
}
