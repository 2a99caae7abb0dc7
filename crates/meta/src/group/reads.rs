//! Steps that make a query linearizable. Concurrent queries share them, so Raft's task has no work per query.
//!
//! A leader's tables are current if it has applied all that was committed when the read began, and a majority had
//! accepted no successor by then. Either the leader checks the second condition with a round of heartbeats, or the
//! caller does, with the votes that it has requested at the same time as the query.

use std::sync::Arc;

use openraft::{RaftState, ServerState};

use super::rounds::Rounds;
use super::{Group, ReadError};
use crate::consensus::{TypeConfig, Vote};
use crate::service::{Leadership, VoterSet};

/// Rounds that the queries of a group share.
pub(super) struct ReadRounds {
    barriers: Rounds<Result<(), ReadError>>,
    catch_ups: Rounds<Option<Leadership>>,
}

impl ReadRounds {
    pub(super) fn new() -> Self {
        Self {
            barriers: Rounds::new(),
            catch_ups: Rounds::new(),
        }
    }
}

impl Group {
    /// Like `read_barrier`. If the caller `checks_votes`, this may return a leadership that the caller must still
    /// confirm. Cancel safe.
    pub(crate) async fn prepare_query(
        self: &Arc<Self>,
        checks_votes: bool,
    ) -> Result<Option<Leadership>, ReadError> {
        // An earlier round may wait for the disk, and this query would wait behind it.
        if self.abstains() {
            return Err(ReadError::NotLeader(self.leader()));
        }
        if self.has_reached_frontier() {
            return Ok(None);
        }
        if checks_votes && self.tables.frontier().is_none() {
            let catch_up = || Arc::clone(self).catch_up();
            if let Some(Some(leadership)) = self.reads.catch_ups.join(catch_up).await {
                return Ok(Some(leadership));
            }
        }
        let barrier = || {
            let group = Arc::clone(self);
            async move { group.read_barrier().await }
        };
        let aborted = || ReadError::Stopped("the node is closing".to_owned());
        let result = self.reads.barriers.join(barrier).await;
        result.ok_or_else(aborted)?.map(|()| None)
    }

    /// Returns the durable vote. Unlike the vote in Raft's metrics, it is current before any other node learns of it.
    pub(crate) fn durable_vote(&self) -> Option<Vote> {
        self.log.ends().vote
    }

    /// Waits until the tables have all that this leader has committed; sends no message. Returns `None` if this node
    /// does not lead, or has yet to commit an entry of its own.
    async fn catch_up(self: Arc<Self>) -> Option<Leadership> {
        let own = *self.raft.node_id();
        let inspect = move |state: &RaftState<TypeConfig>| established_leadership(state, own);
        let (leadership, committed) = self.raft.with_raft_state(inspect).await.ok()??;
        if self.tables.applied_index() < committed {
            let wait = self.raft.wait(None);
            let applied = wait.applied_index_at_least(Some(committed), "query").await;
            applied.ok()?;
        }
        Some(leadership)
    }
}

/// Returns the leadership of the node `own` and its commit index. Until a leader has committed an entry of its own,
/// that index may lack entries that its predecessor has acknowledged.
fn established_leadership(state: &RaftState<TypeConfig>, own: u64) -> Option<(Leadership, u64)> {
    let leader = state.vote_ref().leader_id;
    let committed = state.local_committed()?;
    let is_established = state.server_state == ServerState::Leader
        && leader.node_id == own
        && *committed.committed_leader_id() == leader;
    let membership = state.membership_state.effective().membership();
    let voter_sets = membership.get_joint_config().iter().map(|voters| VoterSet {
        nodes: voters.iter().copied().collect(),
    });
    let leadership = Leadership {
        term: leader.term,
        voter_sets: voter_sets.collect(),
    };
    is_established.then_some((leadership, committed.index))
}
