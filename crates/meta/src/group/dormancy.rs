//! Rules by which an idle group stops its heartbeats and timers. No I/O and no clock: callers pass the time.
//!
//! The leader of an idle group offers its vote and last log entry in a node heartbeat, one message for all groups
//! (see `node_heartbeats`). A member with the same position accepts, and stops its election timer for about one
//! election timeout. While all members accept, the leader sends no heartbeats of the group.
//!
//! Only elections and the status depend on these rules. A read is still confirmed by a majority, and a write still
//! needs the logs of a majority. Votes are not protected by the leader's lease in a dormant group, so the leader
//! must resume its heartbeats before any follower resumes its timer.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::consensus::{LogId, Vote};

/// Time between two node heartbeats. It does not depend on the election timeout, which may differ between nodes.
///
/// The last heartbeat may be this old when a leader stalls. With the default timeouts, a stall of 0.7 s can therefore
/// cost the leader of a dormant group its place, and one of 0.9 s that of a group that is awake.
pub(crate) const NODE_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(400);

/// Age of a member's last acceptance from which the leader resumes the heartbeats of the group.
const ACCEPTANCE_TIMEOUT: Duration = Duration::from_millis(600);

/// Time without activity after which a leader makes offers, in election timeouts. It exceeds the two for which a
/// response counts, so a leader that has stopped working since the activity makes no further offer.
const LEADER_IDLE_TIMEOUTS: u32 = 3;

/// Vote and last log entry of a replica that has applied its whole log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct IdlePosition {
    pub(crate) vote: Vote,
    pub(crate) last_log_id: LogId,
}

/// Dormancy of one replica of a group.
#[derive(Debug)]
pub(super) struct Dormancy {
    election_max: Duration,
    /// `None` while the replica has entries to apply, stands for election, or has stopped.
    position: Option<IdlePosition>,
    /// Time of the last change of `position`, or of the last `wake`.
    active_at: Duration,
    /// Time at which this replica last accepted an offer of `position`.
    accepted_at: Option<Duration>,
    /// Time at which this replica sent the last offer that each member accepted.
    acceptances: BTreeMap<u64, Duration>,
    is_dormant: bool,
}

impl Dormancy {
    pub(super) fn new(election_max: Duration) -> Self {
        Self {
            election_max,
            position: None,
            active_at: Duration::ZERO,
            accepted_at: None,
            acceptances: BTreeMap::new(),
            is_dormant: false,
        }
    }

    /// Records the replica's position. Call this before each decision.
    pub(super) fn observe(&mut self, position: Option<IdlePosition>, now: Duration) {
        if position != self.position {
            self.position = position;
            self.active_at = now;
            self.accepted_at = None;
        }
    }

    /// Records activity that the position may not show. A leader stops its offers. A follower rejects the next
    /// ones, but keeps its timer stopped: openraft's timeout has long expired, and would start an election at once.
    pub(super) fn wake(&mut self, now: Duration) {
        self.active_at = now;
    }

    /// Returns the position that a leader offers if all other members respond and have its log.
    pub(super) fn offer(&self, now: Duration) -> Option<IdlePosition> {
        let idle = now.saturating_sub(self.active_at);
        self.position
            .filter(|_| idle >= self.election_max * LEADER_IDLE_TIMEOUTS)
    }

    /// Accepts or rejects a leader's offer. Returns whether it was accepted.
    pub(super) fn accept(&mut self, offer: IdlePosition, now: Duration) -> bool {
        let is_idle = now.saturating_sub(self.active_at) >= self.election_max;
        let is_accepted = is_idle && self.position == Some(offer);
        if is_accepted {
            self.accepted_at = Some(now);
        }
        is_accepted
    }

    /// Records that a member accepted the offer that was sent at `sent_at`.
    pub(super) fn record_acceptance(&mut self, member: u64, sent_at: Duration) {
        let last = self.acceptances.entry(member).or_default();
        *last = sent_at.max(*last);
    }

    /// Decides whether a leader is dormant. `members` are the other members, or `None` if one of them does not
    /// respond or lacks entries. Returns the time until the next decision if the leader is dormant.
    pub(super) fn decide_as_leader(
        &mut self,
        members: Option<&[u64]>,
        now: Duration,
    ) -> Option<Duration> {
        let has_accepted =
            |member: &u64| self.has_accepted_within(*member, ACCEPTANCE_TIMEOUT, now);
        let have_all_accepted = members.is_some_and(|members| members.iter().all(has_accepted));
        self.is_dormant = have_all_accepted && self.offer(now).is_some();
        self.is_dormant.then_some(NODE_HEARTBEAT_INTERVAL)
    }

    /// Decides whether a follower is dormant. Returns the time until it wakes, unless it accepts another offer.
    pub(super) fn decide_as_follower(&mut self, now: Duration) -> Option<Duration> {
        // A follower that is awake waits for the leader's lease and for a random timeout. This is their mean sum.
        let silence = self.election_max * 11 / 6;
        let left = self
            .accepted_at
            .map(|at| (at + silence).saturating_sub(now));
        let left = left.filter(|left| !left.is_zero());
        self.is_dormant = left.is_some();
        left
    }

    /// Returns the result of the last decision.
    pub(super) fn is_dormant(&self) -> bool {
        self.is_dormant
    }

    /// Whether a member accepted an offer so recently that it counts as responding.
    pub(super) fn has_responded(&self, member: u64, now: Duration) -> bool {
        self.has_accepted_within(member, self.election_max * 2, now)
    }

    /// Whether the leader's lease may have expired only because it sent no heartbeats.
    pub(super) fn has_skipped_heartbeats(&self, now: Duration) -> bool {
        let mut members = self.acceptances.keys();
        self.is_dormant || members.any(|member| self.has_responded(*member, now))
    }

    fn has_accepted_within(&self, member: u64, limit: Duration, now: Duration) -> bool {
        let last = self.acceptances.get(&member);
        last.is_some_and(|at| now.saturating_sub(*at) < limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBERS: Option<&[u64]> = Some(&[2, 3]);

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn position(term: u64, index: u64) -> IdlePosition {
        let vote = Vote::new_committed(term, 1);
        let last_log_id = LogId::new(vote.leader_id, index);
        IdlePosition { vote, last_log_id }
    }

    /// Returns a replica that has had `position(1, 7)` since time 0.
    fn idle() -> Dormancy {
        let mut replica = Dormancy::new(ms(600));
        replica.observe(Some(position(1, 7)), ms(0));
        replica
    }

    /// Returns a leader whose members accepted an offer at 2,000 ms.
    fn dormant_leader() -> Dormancy {
        let mut leader = idle();
        leader.record_acceptance(2, ms(2_000));
        leader.record_acceptance(3, ms(2_000));
        assert!(leader.decide_as_leader(MEMBERS, ms(2_100)).is_some());
        leader
    }

    #[test]
    fn leader_offers_only_a_position_that_has_lasted() {
        let mut leader = idle();
        assert_eq!(leader.offer(ms(1_799)), None);
        assert_eq!(leader.offer(ms(1_800)), Some(position(1, 7)));
        leader.observe(Some(position(1, 8)), ms(2_000));
        assert_eq!(leader.offer(ms(3_799)), None);
        assert_eq!(leader.offer(ms(3_800)), Some(position(1, 8)));
        leader.observe(None, ms(4_000));
        assert_eq!(leader.offer(ms(9_000)), None);
    }

    #[test]
    fn leader_stays_awake_for_a_member_that_never_accepts_or_is_behind() {
        let mut leader = idle();
        leader.record_acceptance(2, ms(2_000));
        assert_eq!(leader.decide_as_leader(MEMBERS, ms(2_100)), None);
        assert_eq!(dormant_leader().decide_as_leader(None, ms(2_100)), None);
    }

    #[test]
    fn only_member_needs_no_acceptance() {
        assert!(idle().decide_as_leader(Some(&[]), ms(2_000)).is_some());
    }

    #[test]
    fn leader_wakes_before_a_follower_that_it_no_longer_reaches() {
        let mut leader = dormant_leader();
        let mut follower = idle();
        assert!(follower.accept(position(1, 7), ms(2_000)));
        let mut now = ms(2_400);
        while let Some(pause) = leader.decide_as_leader(MEMBERS, now) {
            now += pause;
        }
        assert_eq!(follower.decide_as_follower(now), Some(ms(300)));
        assert!(leader.has_responded(2, ms(3_199)) && !leader.has_responded(2, ms(3_200)));
    }

    #[test]
    fn woken_leader_renews_its_lease_until_heartbeats_have_had_time_to_do_so() {
        let mut leader = dormant_leader();
        assert!(leader.has_skipped_heartbeats(ms(9_000)));
        leader.wake(ms(2_200));
        assert_eq!(leader.decide_as_leader(MEMBERS, ms(2_400)), None);
        assert!(leader.has_skipped_heartbeats(ms(2_400)));
        assert!(!leader.has_skipped_heartbeats(ms(3_200)));
    }

    #[test]
    fn follower_accepts_only_its_own_position() {
        let mut follower = idle();
        assert!(!follower.accept(position(1, 8), ms(2_000)));
        assert!(!follower.accept(position(2, 7), ms(2_000)));
        assert_eq!(follower.decide_as_follower(ms(2_000)), None);
        assert!(follower.accept(position(1, 7), ms(2_000)));
        assert_eq!(follower.decide_as_follower(ms(2_000)), Some(ms(1_100)));
        assert_eq!(follower.decide_as_follower(ms(3_100)), None);
    }

    #[test]
    fn woken_follower_rejects_offers_but_resumes_its_timer_only_at_a_new_position() {
        let mut follower = idle();
        assert!(follower.accept(position(1, 7), ms(2_000)));
        follower.wake(ms(2_001));
        assert!(!follower.accept(position(1, 7), ms(2_400)));
        assert!(follower.decide_as_follower(ms(2_400)).is_some());
        follower.observe(Some(position(1, 8)), ms(2_500));
        assert_eq!(follower.decide_as_follower(ms(2_500)), None);
    }
}
