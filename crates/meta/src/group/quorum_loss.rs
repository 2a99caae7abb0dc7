//! Pauses the heartbeats of a leader that has lost its majority.
//!
//! A follower refuses to vote while it receives heartbeats. Suppose that one of five voters is down and the
//! leader can reach only one follower. The three live followers form a majority, but they cannot elect a new
//! leader until the old one stops sending heartbeats (see `check_quorum` in openraft's documentation).
//!
//! openraft's own `quorum_loss_probe_interval` pauses heartbeats as soon as the leader's lease expires. A
//! single slow sync would then trigger an election, which itself needs more slow syncs. This module therefore
//! waits longer before the first pause.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_runtime::Mutex;

/// Length of each sending phase and each pause, in election timeouts. A pause must be long enough for a
/// follower to wait out the leader's lease, wait out its own election timeout, and collect votes.
const PHASE_TIMEOUTS: u32 = 3;

/// Schedule of a leader's heartbeats. While the leader has no majority, it alternates between sending and
/// pausing.
#[derive(Default)]
pub(super) struct QuorumLoss {
    /// Monotonic time at which the majority was lost.
    since: Mutex<Option<Duration>>,
    is_paused: AtomicBool,
}

impl QuorumLoss {
    /// Records whether the leader is without a majority at the monotonic time `now`.
    pub(super) fn record(&self, is_lost: bool, now: Duration, election_max: Duration) {
        let mut since = self.since.lock();
        *since = is_lost.then(|| since.unwrap_or(now));
        let lost_for = since.map_or(Duration::ZERO, |since| now.saturating_sub(since));
        let phase = lost_for.as_millis() / (election_max * PHASE_TIMEOUTS).as_millis();
        self.is_paused.store(phase % 2 == 1, Ordering::Relaxed);
    }

    /// Whether heartbeats are paused. Linearizable reads fail during a pause, because confirming them would
    /// send heartbeats.
    pub(super) fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_alternate_with_heartbeats_until_the_majority_is_back() {
        let loss = QuorumLoss::default();
        let is_paused_at = |second: u64, is_lost: bool| {
            loss.record(is_lost, Duration::from_secs(second), Duration::from_secs(1));
            loss.is_paused()
        };
        let paused: Vec<u64> = (10..20)
            .filter(|second| is_paused_at(*second, true))
            .collect();
        assert_eq!(paused, [13, 14, 15, 19]);
        assert!(!is_paused_at(20, false));
        assert!(!is_paused_at(21, true));
    }
}
