//! Clock skew between this node and its peers.
//!
//! The time of a group comes from its leader's clock, and never goes back. If a leader's clock were an hour
//! ahead, everything would become an hour older at once. So nodes compare their clocks:
//! - Heartbeats, log entries and vote requests carry their sender's clock, and so do the responses.
//! - A leader proposes commands only while a majority of the group's voters, itself included, agree with its
//!   clock. Clocks agree if they were observed recently and differ by at most `MAX_SKEW`. A step of the leader's
//!   clock voids its earlier observations.
//! - A leader whose clock differs from the clocks of a majority hands over its leadership.
//!
//! A leader receives responses from a majority all the time, so it never has to wait for these checks.
//!
//! A node with a wrong clock may still be elected, because it may have the longest log. In that case it must
//! become the leader first, so that it can bring the others up to date before handing over.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use cairn_runtime::{Mutex, SharedClock, millis};
use cairn_types::id::NodeId;
use tonic::metadata::MetadataMap;

const HEADER: &str = "cairn-clock-ms";

/// Difference between two clocks above which they disagree.
const MAX_SKEW: Duration = Duration::from_secs(5);

/// Age after which an observation of a peer's clock is ignored, because that clock may have been adjusted
/// since.
const OBSERVATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Most recently observed clocks of all peers.
pub(crate) struct ClockSkew {
    clock: SharedClock,
    peers: Mutex<HashMap<u64, PeerClock>>,
}

/// Observation of a peer's clock.
#[derive(Debug, Clone, Copy)]
struct PeerClock {
    /// The peer's clock minus this node's clock.
    offset_millis: i64,
    /// Monotonic time of the observation.
    observed_at: Duration,
    /// This node's clock at the observation.
    own_millis: u64,
}

impl ClockSkew {
    /// Creates an empty set of observations.
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self {
            clock,
            peers: Mutex::default(),
        }
    }

    /// Adds this node's current time to the metadata of a request or response.
    pub(crate) fn attach(&self, metadata: &mut MetadataMap) {
        metadata.insert(HEADER, self.now().into());
    }

    /// Returns monotonic time.
    pub(crate) fn monotonic(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Records the time that `node` reported in the metadata of a message. `elapsed` is the duration of the
    /// call, at some point of which the node read its clock.
    pub(crate) fn observe(&self, node: u64, metadata: &MetadataMap, elapsed: Duration) {
        let theirs = metadata
            .get(HEADER)
            .and_then(|value| value.to_str().ok())
            .and_then(|value| value.parse::<u64>().ok());
        let Some(theirs) = theirs else { return };
        // The best estimate is that the node read its clock in the middle of the call.
        let half = u64::try_from(elapsed.as_millis() / 2).unwrap_or(u64::MAX);
        let own_millis = self.now();
        let ours = own_millis.saturating_sub(half);
        let offset = i128::from(theirs) - i128::from(ours);
        let offset = i64::try_from(offset).unwrap_or(if offset < 0 { i64::MIN } else { i64::MAX });
        let observation = PeerClock {
            offset_millis: offset,
            observed_at: self.clock.monotonic(),
            own_millis,
        };
        self.peers.lock().insert(node, observation);
    }

    /// Whether a majority of each set of voters agrees with this node's clock. This node, `me`, always
    /// agrees; other nodes agree only if their clocks were observed recently.
    pub(crate) fn has_quorum(&self, me: u64, voter_sets: &[BTreeSet<u64>]) -> bool {
        voter_sets.iter().all(|voters| {
            let agree = |node: &u64| *node == me || self.differs(*node) == Some(false);
            voters.iter().filter(|node| agree(node)).count() * 2 > voters.len()
        })
    }

    /// Whether a majority in any set of voters disagrees with this node's clock. If so, this node's clock is
    /// probably wrong, and another voter should lead. A majority is required because otherwise it is unclear
    /// which clock is wrong, and nodes could pass the leadership back and forth forever.
    pub(crate) fn differs_from_majority(&self, voter_sets: &[BTreeSet<u64>]) -> bool {
        voter_sets.iter().any(|voters| {
            let differ = |node: &u64| self.differs(*node) == Some(true);
            voters.iter().filter(|node| differ(node)).count() * 2 > voters.len()
        })
    }

    /// Whether a recent observation shows that a peer's clock differs from this node's clock.
    pub(crate) fn differs_from(&self, node: NodeId) -> bool {
        self.differs(node.get()) == Some(true)
    }

    /// Whether a peer's clock differs; `None` without a recent observation.
    fn differs(&self, node: u64) -> Option<bool> {
        let peer = *self.peers.lock().get(&node)?;
        let age = self.clock.monotonic().saturating_sub(peer.observed_at);
        let limit = millis(MAX_SKEW);
        let has_stepped = self.now().abs_diff(peer.own_millis + millis(age)) > limit;
        let is_current = age <= OBSERVATION_TIMEOUT && !has_stepped;
        is_current.then_some(peer.offset_millis.unsigned_abs() > limit)
    }

    fn now(&self) -> u64 {
        self.clock.now().as_millis()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cairn_runtime::{Clock, ManualClock};
    use cairn_types::time::Timestamp;

    use super::*;

    const NOW: u64 = 1_000_000;

    fn skew() -> ClockSkew {
        ClockSkew::new(ManualClock::new(Timestamp::from_millis(NOW)))
    }

    fn observe(skew: &ClockSkew, node: u64, theirs: u64) {
        let mut metadata = MetadataMap::new();
        metadata.insert(HEADER, theirs.into());
        skew.observe(node, &metadata, Duration::from_millis(10));
    }

    fn voters(nodes: &[u64]) -> Vec<BTreeSet<u64>> {
        vec![nodes.iter().copied().collect()]
    }

    #[test]
    fn leading_needs_a_majority_of_agreeing_clocks() {
        let skew = skew();
        let three = voters(&[1, 2, 3]);
        assert!(skew.has_quorum(1, &voters(&[1])), "single voter");
        assert!(!skew.has_quorum(1, &three), "no peer was observed");
        assert!(!skew.differs_from_majority(&three), "no clock differs");
        observe(&skew, 2, NOW + 3_600_000);
        assert!(!skew.has_quorum(1, &three), "one differs, one is down");
        assert!(!skew.differs_from_majority(&three), "one against one");
        observe(&skew, 3, NOW + 4_000);
        assert!(skew.has_quorum(1, &three), "only node 2 differs");
        assert!(!skew.differs_from_majority(&three));
        observe(&skew, 3, 0);
        assert!(skew.differs_from_majority(&three), "one ahead, one behind");
        observe(&skew, 4, NOW);
        assert!(!skew.has_quorum(1, &three), "node 4 is not a voter");
        let joint = [voters(&[1, 4]), three].concat();
        assert!(!skew.has_quorum(1, &joint), "both sets count");
    }

    #[test]
    fn old_observations_do_not_count() {
        let clock = ManualClock::new(Timestamp::from_millis(NOW));
        let skew = ClockSkew::new(clock.clone());
        let three = voters(&[1, 2, 3]);
        observe(&skew, 2, NOW);
        assert!(skew.has_quorum(1, &three));
        clock.advance(OBSERVATION_TIMEOUT + Duration::from_millis(1));
        assert!(!skew.has_quorum(1, &three));
    }

    /// Clock that is set while no time passes.
    struct SteppingClock(Mutex<u64>);

    impl Clock for SteppingClock {
        fn now(&self) -> Timestamp {
            Timestamp::from_millis(*self.0.lock())
        }

        fn monotonic(&self) -> Duration {
            Duration::ZERO
        }
    }

    #[test]
    fn step_of_the_own_clock_voids_the_observations() {
        for stepped in [NOW + 60_000, NOW - 60_000] {
            let clock = Arc::new(SteppingClock(Mutex::new(NOW)));
            let skew = ClockSkew::new(clock.clone());
            let three = voters(&[1, 2, 3]);
            observe(&skew, 2, NOW);
            observe(&skew, 3, NOW);
            *clock.0.lock() = stepped;
            assert!(!skew.has_quorum(1, &three));
            assert!(!skew.differs_from_majority(&three), "all may have stepped");
            observe(&skew, 2, stepped);
            assert!(skew.has_quorum(1, &three));
        }
    }

    #[test]
    fn malformed_or_extreme_clocks_are_harmless() {
        let skew = skew();
        observe(&skew, 2, u64::MAX);
        let mut metadata = MetadataMap::new();
        metadata.insert(HEADER, tonic::metadata::MetadataValue::from_static("soon"));
        skew.observe(3, &metadata, Duration::MAX);
        skew.observe(3, &MetadataMap::new(), Duration::ZERO);
        assert!(skew.has_quorum(1, &voters(&[1])));
    }
}
