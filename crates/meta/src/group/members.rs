//! Changes of a group's members and of its leader.
//!
//! A change of members takes up to three steps, and the group works after each of them:
//! 1. The addresses are updated, and the new members are added as learners.
//! 2. Once all new voters are up to date and respond, the voters are changed together.
//! 3. Members that are not in the target are removed.
//!
//! A leader that is not among the new voters hands over its leadership as early as it can, and its successor
//! continues the change.
//!
//! The group never depends on a new voter that is unavailable. It also never has too few voters: during a
//! change from 3 to 5 voters, or from 5 to 3, there are always at least 3.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_types::id::NodeId;
use openraft::async_runtime::WatchReceiver;
use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{BasicNode, ChangeMembers, Instant, LogIdOptionExt, ServerState};

use super::{Group, leader_of};
use crate::consensus::{Membership, TypeConfig};

/// Interval at which the progress of new voters is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Time without a response after which the log is no longer kept for a member.
const FOLLOWER_GRACE: Duration = Duration::from_secs(5);

/// Failure to change the members of a group. Some steps of the change may have succeeded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangeError {
    /// This node does not lead the group; nothing was changed.
    #[error("this node does not lead the group")]
    NotLeader(Option<NodeId>),
    /// The new members include no voter.
    #[error("a group needs at least one voter")]
    NoVoters,
    /// A new voter lacks log entries or does not respond. The voters are unchanged.
    #[error("node {0} is not up to date yet")]
    Behind(NodeId),
    /// Another change of members is in progress.
    #[error("another change of members is in progress")]
    InProgress,
    /// Too few members responded in time. The change may still be committed later.
    #[error("the change was not committed within {0:?}")]
    Timeout(Duration),
    /// The change may or may not have been committed.
    #[error("{0}")]
    Failed(String),
}

/// Failure to hand over the leadership of a group.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TransferError {
    /// This node does not lead the group.
    #[error("this node does not lead the group")]
    NotLeader(Option<NodeId>),
    /// The new leader is not a voter.
    #[error("node {0} is not a voter of the group")]
    NotVoter(NodeId),
    /// The new leader lacks log entries or does not respond. The transfer was not started.
    #[error("node {0} is not up to date yet")]
    Behind(NodeId),
    /// The new leader is ill, and would give up the lead at once. The transfer was not started.
    #[error("node {0} is ill: see `cairn admin status`")]
    Ill(NodeId),
    /// The new leader did not take over in time.
    #[error("node {0} did not become the leader within {1:?}")]
    Timeout(NodeId, Duration),
}

/// Reason why nodes are not ready to vote or to lead.
#[derive(Debug)]
enum NotReady {
    /// This node does not lead, so the progress of the others is unknown.
    NotLeader(Option<NodeId>),
    /// The node lacks log entries or does not respond.
    Behind(NodeId),
}

impl From<NotReady> for ChangeError {
    fn from(error: NotReady) -> Self {
        match error {
            NotReady::NotLeader(leader) => Self::NotLeader(leader),
            NotReady::Behind(node) => Self::Behind(node),
        }
    }
}

impl From<NotReady> for TransferError {
    fn from(error: NotReady) -> Self {
        match error {
            NotReady::NotLeader(leader) => Self::NotLeader(leader),
            NotReady::Behind(node) => Self::Behind(node),
        }
    }
}

impl Group {
    /// Returns the members of the group, according to this node's log.
    pub(crate) fn membership(&self) -> Membership {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().clone()
    }

    /// Returns the ids of the voters and learners, without this node.
    pub(crate) fn other_members(&self) -> BTreeSet<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership().nodes();
        let members = members.map(|(member, _)| *member);
        members.filter(|member| *member != metrics.id).collect()
    }

    /// Whether a member has recently responded to this node's heartbeats. Meaningful only on the leader.
    pub(crate) fn responded_recently(&self, node: NodeId) -> bool {
        self.has_responded(&self.raft.metrics().borrow_watched(), node.get())
    }

    /// Returns the index of the first entry that a member lacks which has responded within `FOLLOWER_GRACE`;
    /// `None` unless this node leads.
    pub(crate) fn first_unreplicated(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let responses = metrics.heartbeat.as_ref()?;
        let running = metrics.replication.as_ref()?.iter().filter(|(node, _)| {
            let last = responses.get(node).copied().flatten();
            last.is_some_and(|at| at.elapsed() < FOLLOWER_GRACE)
        });
        running.map(|(_, matched)| matched.next_index()).min()
    }

    /// Changes the members to `voters` and `learners`. `timeout` applies separately to each step and to the
    /// wait for new voters to catch up. Repeating the call after a failure resumes the change; repeating it
    /// after a success does nothing. Concurrent changes are refused.
    pub(crate) async fn change_members(
        &self,
        voters: &BTreeMap<NodeId, String>,
        learners: &BTreeMap<NodeId, String>,
        timeout: Duration,
    ) -> Result<(), ChangeError> {
        if voters.is_empty() {
            return Err(ChangeError::NoVoters);
        }
        if !self.is_leader() {
            return Err(ChangeError::NotLeader(self.leader()));
        }
        let _changing = self
            .changing
            .try_lock()
            .map_err(|_| ChangeError::InProgress)?;
        let target: BTreeMap<u64, BasicNode> = learners
            .iter()
            .chain(voters)
            .map(|(node, address)| (node.get(), BasicNode::new(address)))
            .collect();
        let voters: BTreeSet<u64> = voters.keys().map(|node| node.get()).collect();
        // A leader that is not among the new voters transfers its leadership first. openraft would let it
        // keep leading as a learner, but clients stop calling a node once it is removed from the cluster.
        if !voters.contains(self.raft.node_id())
            && let Some(successor) = self.successor(|node| voters.contains(&node))
            && self.transfer_leader(successor, timeout).await.is_ok()
        {
            return Err(ChangeError::NotLeader(self.leader()));
        }
        let current = self.membership();
        let mut places = target.clone();
        places.retain(|node, place| current.get_node(node) != Some(place));
        if !places.is_empty() {
            self.commit(ChangeMembers::SetNodes(places), timeout)
                .await?;
        }
        let has_voters = |current: &Membership| current.get_joint_config().iter().eq([&voters]);
        if !has_voters(&self.membership()) {
            let current: BTreeSet<u64> = self.membership().voter_ids().collect();
            let new = voters.difference(&current).copied().collect();
            self.wait_until_ready(&new, timeout).await?;
            let change = ChangeMembers::ReplaceAllVoters(voters.clone());
            self.commit(change, timeout).await?;
        }
        let current = self.membership();
        // The leader does not remove itself; the next leader removes it.
        let me = *self.raft.node_id();
        let unwanted: BTreeSet<u64> = current
            .non_write_voter_ids()
            .filter(|node| *node != me && !target.contains_key(node))
            .collect();
        if !unwanted.is_empty() {
            self.commit(ChangeMembers::RemoveNodes(unwanted), timeout)
                .await?;
        }
        Ok(())
    }

    /// Waits until the other voters among `nodes` have synced the log, if this node leads. Returns one that is
    /// still behind after `timeout`.
    pub(crate) async fn wait_for_followers(
        &self,
        nodes: &BTreeSet<NodeId>,
        timeout: Duration,
    ) -> Option<NodeId> {
        let mut followers: BTreeSet<u64> = self.membership().voter_ids().collect();
        followers.retain(|node| node != self.raft.node_id() && nodes.contains(&NodeId::new(*node)));
        match self.wait_until_ready(&followers, timeout).await {
            Err(NotReady::Behind(node)) => Some(node),
            Ok(()) | Err(NotReady::NotLeader(_)) => None,
        }
    }

    /// Waits until each of `nodes` responds and has caught up with the log as it was at the time of the call.
    async fn wait_until_ready(
        &self,
        nodes: &BTreeSet<u64>,
        timeout: Duration,
    ) -> Result<(), NotReady> {
        let goal = self.raft.metrics().borrow_watched().last_log_index;
        // The metrics may be older than the last reply.
        let goal = goal.max(Some(self.tables.applied_index()));
        let waiting = async {
            while self.laggard(nodes, goal)?.is_some() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Ok(())
        };
        match tokio::time::timeout(timeout, waiting).await {
            Ok(ready) => ready,
            Err(_) => match self.laggard(nodes, goal)? {
                Some(node) => Err(NotReady::Behind(NodeId::new(node))),
                None => Ok(()),
            },
        }
    }

    /// Returns a node from `nodes` that does not respond or whose log has not reached the index `goal`.
    /// Returns `None` if all are up to date.
    fn laggard(&self, nodes: &BTreeSet<u64>, goal: Option<u64>) -> Result<Option<u64>, NotReady> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        if metrics.state != ServerState::Leader {
            let leader = metrics.current_leader.map(NodeId::new);
            return Err(NotReady::NotLeader(leader));
        }
        let is_ready = |node: &u64| {
            let matched = metrics.replication.as_ref();
            let matched = matched.and_then(|matched| matched.get(node).copied().flatten());
            matched.index() >= goal && self.responded_recently(NodeId::new(*node))
        };
        Ok(nodes.iter().find(|node| !is_ready(node)).copied())
    }

    async fn commit(
        &self,
        change: ChangeMembers<u64, BasicNode>,
        timeout: Duration,
    ) -> Result<(), ChangeError> {
        // Passing `true` keeps replaced voters as learners. The last step of the change removes them if
        // necessary.
        let changing = async {
            self.wake_for_write().await;
            self.raft.change_membership(change, true).await
        };
        let changed = tokio::time::timeout(timeout, changing).await;
        let changed = changed.map_err(|_| ChangeError::Timeout(timeout))?;
        changed.map(drop).map_err(not_changed)
    }

    /// Picks the best successor among the other voters that are not ill, and for which `is_eligible` is true.
    /// Responsive voters are preferred, and among them the one with the most up-to-date log. Returns `None` if this
    /// node is not the leader.
    pub(crate) fn successor(&self, is_eligible: impl Fn(u64) -> bool) -> Option<NodeId> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        if metrics.state != ServerState::Leader || self.abstains() {
            return None;
        }
        let matched = |node: NodeId| metrics.replication.as_ref()?.get(&node.get()).copied()?;
        let voters = metrics.membership_config.membership().voter_ids();
        voters
            .filter(|node| *node != metrics.id && is_eligible(*node))
            .filter(|node| !self.health.is_peer_ill(*node))
            .map(NodeId::new)
            .max_by_key(|node| (self.responded_recently(*node), matched(*node)))
    }

    /// Transfers leadership to `successor`. Waits for `timeout` at most.
    ///
    /// A leader accepts no commands during a transfer, so the transfer starts only when `successor` is up to
    /// date. Otherwise, commands could be blocked while gigabytes of log are sent.
    pub(crate) async fn transfer_leader(
        &self,
        successor: NodeId,
        timeout: Duration,
    ) -> Result<(), TransferError> {
        if !self.is_leader() {
            return Err(TransferError::NotLeader(self.leader()));
        }
        if successor.get() == *self.raft.node_id() {
            return Ok(());
        }
        let mut voters = self.voter_sets().into_iter();
        if !voters.all(|voters| voters.contains(&successor.get())) {
            return Err(TransferError::NotVoter(successor));
        }
        if self.health.is_peer_ill(successor.get()) {
            return Err(TransferError::Ill(successor));
        }
        let started = self.clock.monotonic();
        let successors = BTreeSet::from([successor.get()]);
        self.wait_until_ready(&successors, timeout / 2).await?;
        let elapsed = self.clock.monotonic().saturating_sub(started);
        let timed_out = || TransferError::Timeout(successor, timeout);
        self.wake();
        let triggered = self.raft.trigger().transfer_leader(successor.get()).await;
        triggered.map_err(|_| timed_out())?;
        let me = *self.raft.node_id();
        let has_moved = |leader: Option<u64>| leader.is_some_and(|leader| leader != me);
        let waiting = self.raft.wait(Some(timeout.saturating_sub(elapsed)));
        let waiting = waiting.metrics(|metrics| has_moved(metrics.current_leader), "a new leader");
        waiting.await.map(drop).map_err(|_| timed_out())
    }
}

fn not_changed(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ChangeError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            ChangeError::NotLeader(leader_of(&forward))
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
        )) => ChangeError::InProgress,
        RaftError::APIError(error) => ChangeError::Failed(error.to_string()),
        RaftError::Fatal(fatal) => ChangeError::Failed(fatal.to_string()),
    }
}
