//! Applies the rules of `dormancy` to a running group.

use std::convert::Infallible;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{Instant, RaftMetrics, ServerState};

use super::{Group, IdlePosition};
use crate::consensus::TypeConfig;

/// Time after which a dormant leader repeats the heartbeats for a read.
const READ_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Result of a group's regular check.
pub(crate) struct DormancyCheck {
    /// Longest time until the next check; `None` if the group is awake.
    pub(crate) dormant_for: Option<Duration>,
    /// Position for the next node heartbeats, and the members to send it to.
    pub(crate) offer: Option<(IdlePosition, Vec<u64>)>,
}

impl Group {
    /// Decides whether this replica is dormant, and stops or resumes its elections. Only one task may call this.
    pub(crate) fn check_dormancy(&self) -> DormancyCheck {
        let check = self.decide_dormancy();
        let may_stand = check.dormant_for.is_none() && !self.abstains();
        let config = self.raft.runtime_config();
        // Each call of `elect` wakes Raft's task.
        if config.is_elect_enabled() != may_stand {
            config.elect(may_stand);
        }
        check
    }

    /// Whether this replica was dormant at its last check.
    pub(crate) fn is_dormant(&self) -> bool {
        self.dormancy.lock().is_dormant()
    }

    /// Ends the group's dormancy at its next check. Must precede every request that can make openraft wait for the
    /// disk or stop its heartbeats. Otherwise node heartbeats would keep the followers from replacing this leader.
    pub(crate) fn wake(&self) {
        self.dormancy.lock().wake(self.age());
    }

    /// Accepts or rejects the offer in a leader's node heartbeat. Returns whether it was accepted.
    pub(crate) fn accept_offer(&self, offer: IdlePosition) -> bool {
        let position = idle_position(&self.raft.metrics().borrow_watched());
        let now = self.age();
        let mut dormancy = self.dormancy.lock();
        dormancy.observe(position, now);
        let is_accepted = dormancy.accept(offer, now);
        if is_accepted {
            self.record_leader_message();
        }
        is_accepted
    }

    /// Records that a member accepted an offer that was sent `elapsed` ago.
    pub(crate) fn record_acceptance(&self, member: u64, elapsed: Duration) {
        let sent_at = self.age().saturating_sub(elapsed);
        self.dormancy.lock().record_acceptance(member, sent_at);
    }

    /// Wakes the group for a new log entry. openraft rejects entries after the leader's lease has expired, so a
    /// leader that was dormant first renews the lease with one round of heartbeats.
    pub(super) async fn wake_for_write(&self) {
        self.wake();
        let has_skipped_heartbeats = self.dormancy.lock().has_skipped_heartbeats(self.age());
        if has_skipped_heartbeats && !self.has_fresh_lease() {
            // After a failure, openraft rejects the entry with the proper error.
            let _ = Box::pin(self.confirm_leadership()).await;
        }
    }

    /// Repeats the heartbeats for a waiting read. openraft sends them once, and relies on the regular ones if they
    /// fail. Cancel safe.
    pub(super) async fn repeat_heartbeats_while_dormant(&self) -> Infallible {
        loop {
            tokio::time::sleep(READ_RETRY_INTERVAL).await;
            if self.is_dormant() {
                self.send_heartbeat();
            }
        }
    }

    /// Whether a member has recently responded to a heartbeat of the group, or accepted an offer.
    pub(super) fn has_responded(&self, metrics: &RaftMetrics<TypeConfig>, member: u64) -> bool {
        let Some(responses) = &metrics.heartbeat else {
            return false;
        };
        let last = responses.get(&member).copied().flatten();
        last.is_some_and(|at| at.elapsed() < self.election_max * 2)
            || self.dormancy.lock().has_responded(member, self.age())
    }

    /// Whether a majority of each set of voters, including this node, has recently accepted an offer.
    pub(super) fn has_dormant_majority(&self, metrics: &RaftMetrics<TypeConfig>) -> bool {
        let now = self.age();
        let dormancy = self.dormancy.lock();
        let is_live = |voter: &&u64| **voter == metrics.id || dormancy.has_responded(**voter, now);
        let sets = metrics.membership_config.membership().get_joint_config();
        sets.iter()
            .all(|voters| voters.iter().filter(is_live).count() * 2 > voters.len())
    }

    fn decide_dormancy(&self) -> DormancyCheck {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = self.current_members(&metrics);
        let now = self.age();
        let mut dormancy = self.dormancy.lock();
        dormancy.observe(idle_position(&metrics), now);
        let dormant_for = if metrics.state == ServerState::Leader {
            dormancy.decide_as_leader(members.as_deref(), now)
        } else {
            dormancy.decide_as_follower(now)
        };
        DormancyCheck {
            dormant_for,
            offer: dormancy.offer(now).zip(members),
        }
    }

    /// Returns the other members if this node leads, and all of them respond and have its whole log.
    fn current_members(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<Vec<u64>> {
        let replication = metrics.replication.as_ref();
        let matched = replication.filter(|_| metrics.state == ServerState::Leader)?;
        let members = metrics.membership_config.membership().nodes();
        members
            .map(|(member, _)| *member)
            .filter(|member| *member != metrics.id)
            .map(|member| {
                let has_log = matched.get(&member) == Some(&metrics.last_applied);
                (has_log && self.has_responded(metrics, member)).then_some(member)
            })
            .collect()
    }

    fn has_fresh_lease(&self) -> bool {
        let acknowledged = self.raft.metrics().borrow_watched().last_quorum_acked;
        acknowledged.is_some_and(|at| at.elapsed() < self.election_max / 2)
    }

    /// Returns the time since the group's start on openraft's clock, whose timers dormancy replaces.
    fn age(&self) -> Duration {
        self.started.elapsed()
    }
}

fn idle_position(metrics: &RaftMetrics<TypeConfig>) -> Option<IdlePosition> {
    let last_log_id = metrics.last_applied?;
    let is_running = !matches!(
        metrics.state,
        ServerState::Candidate | ServerState::Shutdown
    );
    let is_applied = metrics.last_log_index == Some(last_log_id.index);
    (is_running && is_applied).then_some(IdlePosition {
        vote: metrics.vote,
        last_log_id,
    })
}
