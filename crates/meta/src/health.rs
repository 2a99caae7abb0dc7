//! Judges whether this node is ill: it runs, but its disk hangs, or its calls work in one direction only.
//!
//! Nodes exchange reports in their node heartbeats, and each judges only itself, with `cairn_runtime::illness`:
//!
//! - The delay of its disk is compared with the longest delays that its peers have had lately.
//! - The delay of the calls from a peer is compared with that of the calls to the same peer, and the other way round,
//!   and with the slowest responses lately. Most peers that report must agree, and at least two, because one broken link does not
//!   show which end is at fault.
//!
//! So neither a load that slows all nodes nor a node that is down makes any node ill. `group::abstention` acts on
//! the result.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_runtime::illness::{Change, Condition, HUNG_TIMEOUT, Operations, Peak, is_late};
use cairn_runtime::{Mutex, SharedClock, millis};

use crate::service::{IllNode, Illness, NodeHealth};

/// Shortest delay at which a disk is late. With an election after it, a request waits less than five seconds.
const DISK_GRACE: Duration = Duration::from_secs(2);

/// Shortest delay at which calls are late. It is lower, because two node heartbeats pass before the delay is known.
const CALL_GRACE: Duration = Duration::from_millis(1_500);

/// Time between two checks from which the process is taken to have been paused. Delays then count from its return.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Condition of a node, and the reports of its peers. No method waits for the disk.
pub(crate) struct Health {
    clock: SharedClock,
    disk: Operations,
    /// `false` if all replicas run in this process, so that no link can fail.
    has_network: bool,
    disk_grace: Duration,
    /// Also the time for which the report of a peer counts.
    call_grace: Duration,
    state: Mutex<HealthState>,
}

/// Peers that have reported lately that they are well, each with the groups in which it has no active leader.
pub(crate) type WellPeers = BTreeMap<u64, Vec<u32>>;

/// All times are on the monotonic clock.
#[derive(Default)]
struct HealthState {
    condition: Condition,
    /// Cause at the last check that found the node late; `Unspecified` while the node is well.
    illness: Illness,
    checked_at: Duration,
    /// End of the last pause of the process.
    running_since: Duration,
    disk_peak: Peak,
    /// Of the node heartbeats that got a response while this node was well, by peer.
    response_peaks: BTreeMap<u64, Peak>,
    leaderless_groups: Vec<u32>,
    /// Start of the first node heartbeat to each peer since its last response to any call.
    unanswered_since: BTreeMap<u64, Duration>,
    reports: BTreeMap<u64, PeerReport>,
}

struct PeerReport {
    health: NodeHealth,
    received_at: Duration,
    /// Time since which the peer's reports have arrived without a gap.
    heard_since: Duration,
}

impl Health {
    /// Creates the record of a well node. A long `election_max` is a sign of slow machines, and extends the graces.
    pub(crate) fn new(clock: SharedClock, election_max: Duration, has_network: bool) -> Self {
        let state = HealthState {
            running_since: clock.monotonic(),
            ..HealthState::default()
        };
        Self {
            disk: Operations::new(&clock),
            clock,
            has_network,
            disk_grace: DISK_GRACE.max(election_max * 5 / 2),
            call_grace: CALL_GRACE.max(election_max * 5 / 2),
            state: Mutex::new(state),
        }
    }

    /// Returns the running operations of the node's disk.
    pub(crate) fn disk(&self) -> &Operations {
        &self.disk
    }

    /// Returns the timeout of a node heartbeat. It is long, so that a busy peer is not taken for a blocked one.
    pub(crate) fn call_timeout(&self) -> Duration {
        self.call_grace * 4
    }

    /// Returns `Unspecified` while the node is well.
    pub(crate) fn illness(&self) -> Illness {
        self.state.lock().illness
    }

    pub(crate) fn is_ill(&self) -> bool {
        self.illness() != Illness::Unspecified
    }

    /// Whether the node is ill, and a read from its disk might not return.
    pub(crate) fn is_disk_late(&self) -> bool {
        self.is_ill() && self.disk.delay() >= self.disk_grace
    }

    /// Whether the disk has hung for so long that no caller waits for it any more.
    pub(crate) fn is_disk_hung(&self) -> bool {
        self.disk.delay() >= HUNG_TIMEOUT
    }

    /// Whether the node needs the reports of all its peers. Within one process, a follower with a prompt disk does not.
    pub(crate) fn needs_reports(&self) -> bool {
        self.has_network || self.is_ill() || self.disk.delay() >= self.disk_grace / 4
    }

    /// Records the start of a node heartbeat to a peer.
    pub(crate) fn record_call(&self, peer: u64) {
        let now = self.clock.monotonic();
        let mut state = self.state.lock();
        state.unanswered_since.entry(peer).or_insert(now);
    }

    /// Records that a peer has responded to any call.
    pub(crate) fn record_response(&self, peer: u64) {
        self.state.lock().unanswered_since.remove(&peer);
    }

    /// Records the time after which a node heartbeat got the response of a peer.
    pub(crate) fn record_latency(&self, peer: u64, latency: Duration) {
        let now = self.clock.monotonic();
        let mut state = self.state.lock();
        // The calls that a block has held up would hide the next block.
        if !state.condition.is_ill() {
            let peak = state.response_peaks.entry(peer).or_default();
            peak.record(latency, now);
        }
    }

    /// Records the report in a peer's request. Its arrival ends the delay of the peer's calls.
    pub(crate) fn record_request(&self, peer: u64, health: NodeHealth) {
        self.record_report(
            peer,
            NodeHealth {
                call_delay_ms: 0,
                ..health
            },
        );
    }

    /// Records the report in a peer's response.
    pub(crate) fn record_report(&self, peer: u64, health: NodeHealth) {
        let now = self.clock.monotonic();
        let mut state = self.state.lock();
        let previous = self.current_report(&state, peer, now);
        let report = PeerReport {
            health,
            received_at: now,
            heard_since: previous.map_or(now, |previous| previous.heard_since),
        };
        state.reports.insert(peer, report);
    }

    /// Sets the groups without an active leader, for the next reports.
    pub(crate) fn set_leaderless_groups(&self, groups: Vec<u32>) {
        self.state.lock().leaderless_groups = groups;
    }

    /// Returns this node's report to a peer.
    pub(crate) fn report_to(&self, peer: u64) -> NodeHealth {
        let now = self.clock.monotonic();
        let disk_delay = self.disk.delay();
        let state = self.state.lock();
        NodeHealth {
            disk_delay_ms: millis(state.disk_peak.get().max(disk_delay)),
            call_delay_ms: millis(state.call_delay(peer, now)),
            illness: state.illness.into(),
            leaderless_groups: state.leaderless_groups.clone(),
        }
    }

    /// Whether a peer has reported lately, and responds to this node's calls.
    pub(crate) fn is_reachable(&self, peer: u64) -> bool {
        let now = self.clock.monotonic();
        let state = self.state.lock();
        self.current_report(&state, peer, now).is_some()
            && state.call_delay(peer, now) < self.call_grace
    }

    /// Whether a peer has reported lately that it is ill.
    pub(crate) fn is_peer_ill(&self, peer: u64) -> bool {
        let state = self.state.lock();
        let report = self.current_report(&state, peer, self.clock.monotonic());
        report.is_some_and(PeerReport::is_ill)
    }

    /// Returns the nodes that are known to be ill. `own` is the id of this node.
    pub(crate) fn ill_nodes(&self, own: u64) -> Vec<IllNode> {
        let state = self.state.lock();
        let reports = self.current_reports(&state, self.clock.monotonic());
        let illnesses = reports.map(|(peer, report)| (peer, report.health.illness));
        illnesses
            .chain([(own, state.illness.into())])
            .filter(|(_, illness)| *illness != i32::from(Illness::Unspecified))
            .map(|(node, illness)| IllNode { node, illness })
            .collect()
    }

    /// Returns the peers that could take over from this node; `None` while this node is well.
    pub(crate) fn successors(&self) -> Option<WellPeers> {
        let state = self.state.lock();
        state.condition.ill_since()?;
        let reports = self.current_reports(&state, self.clock.monotonic());
        let well = reports.filter(|(_, report)| !report.is_ill());
        let well = well.map(|(peer, report)| (peer, report.health.leaderless_groups.clone()));
        Some(well.collect())
    }

    /// Judges the node. `peers` are the other members of the root group. Call this several times a second.
    pub(crate) fn check(&self, peers: &BTreeSet<u64>) -> Option<Change> {
        let now = self.clock.monotonic();
        let disk_delay = self.disk.delay();
        let mut state = self.state.lock();
        if now.saturating_sub(state.checked_at) >= PAUSE_TIMEOUT {
            state.running_since = now;
        }
        state.checked_at = now;
        state.reports.retain(|peer, _| peers.contains(peer));
        state
            .unanswered_since
            .retain(|peer, _| peers.contains(peer));
        let disk_delay = disk_delay.min(now.saturating_sub(state.running_since));
        state.disk_peak.record(disk_delay, now);
        state.response_peaks.retain(|peer, _| peers.contains(peer));
        for peer in peers {
            let peak = state.response_peaks.entry(*peer).or_default();
            peak.record(Duration::ZERO, now);
        }

        let cause = self.find_cause(&state, disk_delay, now);
        let change = state.condition.record(now, cause.is_some());
        if let Some(cause) = cause {
            state.illness = cause;
        } else if change == Some(Change::Recovered) {
            state.illness = Illness::Unspecified;
        }
        change
    }

    /// Returns the reason why the node is late at this moment, if it is.
    fn find_cause(
        &self,
        state: &HealthState,
        disk_delay: Duration,
        now: Duration,
    ) -> Option<Illness> {
        let reports = || self.current_reports(state, now);
        let well = reports().filter(|(_, report)| !report.is_ill());
        let disks = well.map(|(_, report)| Duration::from_millis(report.health.disk_delay_ms));
        let is_stuck = disk_delay >= self.disk_grace && state.condition.is_stuck(now, disk_delay);
        if is_stuck || is_late(disk_delay, self.disk_grace, disks) {
            return Some(Illness::DiskHangs);
        }
        let is_blocked = |delay: Duration, opposite: Duration| {
            let peaks = reports().filter_map(|(peer, _)| state.response_peaks.get(&peer));
            is_late(
                delay,
                self.call_grace,
                peaks.map(|peak| peak.get().max(opposite)),
            )
        };
        let mut late_callers = 0;
        let mut late_receivers = 0;
        for (peer, report) in reports().filter(|_| self.has_network) {
            // Calls that failed while the two nodes had no contact at all do not count.
            let contact = now.saturating_sub(report.heard_since);
            let incoming = Duration::from_millis(report.health.call_delay_ms).min(contact);
            let outgoing = state.call_delay(peer, now).min(contact);
            late_callers += usize::from(is_blocked(incoming, outgoing));
            late_receivers += usize::from(is_blocked(outgoing, incoming));
        }
        let are_most = |count: usize| count >= 2 && count * 2 > reports().count();
        if are_most(late_callers) {
            Some(Illness::CannotBeCalled)
        } else {
            are_most(late_receivers).then_some(Illness::CannotCall)
        }
    }

    fn current_report<'a>(
        &self,
        state: &'a HealthState,
        peer: u64,
        now: Duration,
    ) -> Option<&'a PeerReport> {
        let report = state.reports.get(&peer)?;
        (now.saturating_sub(report.received_at) < self.call_grace).then_some(report)
    }

    fn current_reports<'a>(
        &'a self,
        state: &'a HealthState,
        now: Duration,
    ) -> impl Iterator<Item = (u64, &'a PeerReport)> {
        let peers = state.reports.keys();
        peers.filter_map(move |peer| Some((*peer, self.current_report(state, *peer, now)?)))
    }
}

impl HealthState {
    fn call_delay(&self, peer: u64, now: Duration) -> Duration {
        let since = self.unanswered_since.get(&peer);
        since.map_or(Duration::ZERO, |since| now.saturating_sub(*since))
    }
}

impl PeerReport {
    /// Includes the illnesses of later releases.
    fn is_ill(&self) -> bool {
        self.health.illness != i32::from(Illness::Unspecified)
    }
}

#[cfg(test)]
mod tests;
