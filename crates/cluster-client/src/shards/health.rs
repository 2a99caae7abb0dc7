//! Last known state of disks, so that reads and writes avoid unavailable, late, slow and full ones.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_runtime::illness::{Condition, HUNG_TIMEOUT, is_late};
use cairn_runtime::{RwLock, SharedClock};
use cairn_types::cluster::DiskHealth;
use cairn_types::id::DiskId;

use super::{DiskSummary, LATE_GRACE, slow_among};

/// Interval of status queries to the nodes.
pub(super) const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// Interval of status queries while the process is idle. It must stay below the time after which a stopping node
/// concludes that no gateway is running.
pub(super) const IDLE_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// Time without a read or a write of shards after which the process counts as idle.
const IDLE_GRACE: Duration = Duration::from_mins(1);

/// Interval of status queries while a node does not reply or a disk is out of service. It is short, so that a
/// recovered disk is soon used again.
pub(super) const UNAVAILABLE_REFRESH_INTERVAL: Duration = Duration::from_millis(500);

/// Length of a quarantine: the time for which requests avoid a disk after a failure.
///
/// If the disk's node was unreachable, the quarantine ends as soon as the node reports the disk's status
/// again. If a request to the disk failed or reads were late, the quarantine runs its full length, because the node
/// may report such a disk as in service.
const QUARANTINE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for which the other disks of a node are doubtful after one has become late. It covers the next attempt of a
/// write, which would otherwise wait as long again for each disk of a node that hangs.
const DOUBT_TIMEOUT: Duration = Duration::from_secs(2);

/// Number of consecutive late reads after which further reads avoid the disk.
const LATE_READS_MAX: u32 = 3;

/// Time after a late read in which further ones do not count, because one stall delays all concurrent reads.
const LATE_READ_INTERVAL: Duration = Duration::from_millis(100);

/// Free space below which a disk counts as full for new blobs. The margin allows for other writers that use
/// the disk at the same time.
const MIN_FREE_BYTES: u64 = 16 * 1024 * 1024;

/// State of all disks. A disk without any report counts as healthy.
pub(super) struct KnownDisks {
    clock: SharedClock,
    disks: RwLock<HashMap<DiskId, DiskState>>,
    /// Start of the last read or write, in seconds on the monotonic clock.
    used_at_secs: AtomicU64,
}

/// Known health of one disk. All times are on the monotonic clock.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct DiskState {
    /// End of the quarantine after a failed request.
    failed_until: Duration,
    /// End of the quarantine after the disk or its node was unavailable.
    unavailable_until: Duration,
    unavailable_at: Duration,
    /// Ill from a late write or description until the descriptions have been prompt for a while.
    condition: Condition,
    /// Result of the last check that `condition` has recorded.
    is_late: bool,
    /// Peak in the last description; `None` if the disk is not open, or its node is unavailable.
    peak_delay: Option<Duration>,
    doubtful_until: Duration,
    late_to_read_until: Duration,
    /// Number of consecutive late reads. It starts again from 0 when reads begin to avoid the disk.
    late_reads: u32,
    /// End of the `LATE_READ_INTERVAL` of the last late read that counted.
    same_stall_until: Duration,
    /// Whether the node reports the disk as out of service. A hang counts only once it is long, because writes
    /// may then accept less protection.
    out_of_service: bool,
    is_hung: bool,
    /// Whether the node's last status report announced its stop.
    is_stopping: bool,
    /// Whether the node's last status report showed too little free space, or a write has since failed for
    /// lack of space.
    is_full: bool,
    is_read_only: bool,
    /// Whether the disk's latency is far above that of the other disks of its node or of the cluster.
    is_slow: bool,
    seeks_slowly: bool,
    available_bytes: Option<u64>,
    live_bytes: u64,
}

impl DiskState {
    fn is_available(&self, now: Duration) -> bool {
        self.failed_until <= now && self.unavailable_until <= now
    }

    const fn is_ill(&self) -> bool {
        self.condition.is_ill() || self.is_hung
    }

    fn record_check(&mut self, now: Duration, is_late: bool) {
        self.is_late = is_late;
        self.condition.record(now, is_late);
    }
}

impl KnownDisks {
    pub(super) fn new(clock: SharedClock) -> Self {
        Self {
            used_at_secs: AtomicU64::new(clock.monotonic().as_secs()),
            clock,
            disks: RwLock::default(),
        }
    }

    /// Returns a state with the same clock and without any report.
    pub(super) fn empty(&self) -> Self {
        Self::new(self.clock.clone())
    }

    pub(super) fn adopt(&self, other: &Self) {
        let disks = other.disks.read().clone();
        *self.disks.write() = disks;
    }

    /// Records the start of a read or a write.
    pub(super) fn record_use(&self) {
        let now = self.clock.monotonic().as_secs();
        // A store by every request would move the value between the caches of all cores.
        if self.used_at_secs.load(Ordering::Relaxed) != now {
            self.used_at_secs.store(now, Ordering::Relaxed);
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        let used_at = Duration::from_secs(self.used_at_secs.load(Ordering::Relaxed));
        self.clock.monotonic() >= used_at + IDLE_GRACE
    }

    /// Records a failed request whose outcome is unknown.
    pub(super) fn record_failure(&self, disk: DiskId) {
        let until = self.clock.monotonic() + QUARANTINE_TIMEOUT;
        self.update(disk, |state| state.failed_until = until);
    }

    /// Records that the disk's node is unreachable or does not reply, or that it reports the disk out of
    /// service.
    pub(super) fn record_unavailable(&self, disk: DiskId) {
        let now = self.clock.monotonic();
        self.update(disk, |state| {
            state.peak_delay = None;
            state.unavailable_at = now;
            state.unavailable_until = now + QUARANTINE_TIMEOUT;
        });
    }

    /// Records that a disk is full. Writes avoid the disk until it reports free space. Reads still use it.
    pub(super) fn record_full(&self, disk: DiskId) {
        self.update(disk, |state| state.is_full = true);
    }

    /// Records that a request to the disk was late, and makes its `siblings` doubtful.
    pub(super) fn record_late(&self, disk: DiskId, siblings: impl IntoIterator<Item = DiskId>) {
        let now = self.clock.monotonic();
        let mut states = self.disks.write();
        states.entry(disk).or_default().record_check(now, true);
        for sibling in siblings {
            states.entry(sibling).or_default().doubtful_until = now + DOUBT_TIMEOUT;
        }
    }

    pub(super) fn record_read(&self, disk: DiskId, is_late: bool) {
        let was_late = |state: &DiskState| state.late_reads > 0;
        if !is_late && !self.disks.read().get(&disk).is_some_and(was_late) {
            return;
        }
        let now = self.clock.monotonic();
        self.update(disk, |state| {
            if !is_late {
                state.late_reads = 0;
            } else if state.same_stall_until <= now {
                state.late_reads += 1;
                state.same_stall_until = now + LATE_READ_INTERVAL;
            }
            if state.late_reads >= LATE_READS_MAX {
                state.late_reads = 0;
                state.late_to_read_until = now + QUARANTINE_TIMEOUT;
            }
        });
    }

    /// Returns the current monotonic time, to be passed to `record_description` as `queried_at`.
    pub(super) fn now(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Records the reply of a node to a query that was sent at `queried_at`. Ends the quarantine of disks
    /// that were recorded as unavailable before that time. A quarantine after a failed request continues.
    pub(super) fn record_description(&self, disks: &[DiskSummary], queried_at: Duration) {
        for disk in disks {
            self.update(disk.disk, |state| {
                if state.unavailable_at <= queried_at {
                    state.unavailable_until = Duration::ZERO;
                }
                let is_short_hang = disk.is_hung && disk.delay < HUNG_TIMEOUT;
                state.out_of_service = disk.out_of_service.is_some() && !is_short_hang;
                state.is_hung = disk.is_hung;
                state.peak_delay = disk.is_open().then_some(disk.peak_delay);
                state.is_full = disk.available_bytes < MIN_FREE_BYTES;
                state.is_read_only = disk.health == DiskHealth::ReadOnly;
                state.available_bytes = Some(disk.available_bytes);
                state.live_bytes = disk.live_bytes;
                state.seeks_slowly = disk.latency.is_some_and(|latency| latency.seeks_slowly());
            });
        }
        for disk in disks {
            self.judge_delay(disk);
        }
    }

    /// Compares the delay of a disk with the last known peaks of the well disks, on any node.
    fn judge_delay(&self, disk: &DiskSummary) {
        let now = self.clock.monotonic();
        let states = self.disks.read();
        let own = states.get(&disk.disk);
        let is_stuck =
            disk.is_hung || own.is_some_and(|own| own.condition.is_stuck(now, disk.delay));
        let others = states
            .iter()
            .filter(|(other, state)| **other != disk.disk && !state.is_ill());
        let peaks = others.filter_map(|(_, state)| state.peak_delay);
        let is_late =
            (is_stuck && disk.delay >= LATE_GRACE) || is_late(disk.delay, LATE_GRACE, peaks);
        drop(states);
        self.update(disk.disk, |state| state.record_check(now, is_late));
    }

    /// Compares the latencies of all disks that were reported, and records which disks are slow.
    pub(super) fn record_latencies(&self, disks: &[&DiskSummary]) {
        let slow = slow_among(disks.iter().copied(), |disk| self.is_slow(disk));
        for disk in disks {
            let is_slow = disk.health == DiskHealth::Slow || slow.contains_key(&disk.disk);
            self.update(disk.disk, |state| state.is_slow = is_slow);
        }
    }

    /// Records whether the node of these disks is about to stop. Writes then avoid the disks, but reads do not.
    pub(super) fn record_stopping(&self, disks: &[DiskSummary], is_stopping: bool) {
        for disk in disks {
            self.update(disk.disk, |state| state.is_stopping = is_stopping);
        }
    }

    pub(super) fn is_writable(&self, disk: DiskId) -> bool {
        let now = self.clock.monotonic();
        let disks = self.disks.read();
        disks.get(&disk).is_none_or(|state| {
            let is_prompt = state.is_available(now) && !state.is_late;
            let takes_shards = !state.is_full && !state.is_read_only && !state.is_stopping;
            !state.out_of_service && takes_shards && is_prompt
        })
    }

    pub(super) fn is_doubtful(&self, disk: DiskId) -> bool {
        let disks = self.disks.read();
        let state = disks.get(&disk);
        state.is_some_and(|state| state.is_ill() || state.doubtful_until > self.clock.monotonic())
    }

    pub(super) fn is_away(&self, disk: DiskId) -> bool {
        let now = self.clock.monotonic();
        let disks = self.disks.read();
        disks.get(&disk).is_some_and(|state| {
            state.out_of_service || state.is_read_only || state.unavailable_until > now
        })
    }

    pub(super) fn is_stopping(&self, disk: DiskId) -> bool {
        let now = self.clock.monotonic();
        let disks = self.disks.read();
        let state = disks.get(&disk);
        state.is_some_and(|state| state.is_stopping && state.unavailable_until <= now)
    }

    pub(super) fn is_full(&self, disk: DiskId) -> bool {
        let now = self.clock.monotonic();
        let disks = self.disks.read();
        let state = disks.get(&disk);
        state.is_some_and(|state| {
            state.is_full && !state.out_of_service && state.unavailable_until <= now
        })
    }

    pub(super) fn is_readable(&self, disk: DiskId) -> bool {
        let now = self.clock.monotonic();
        let disks = self.disks.read();
        disks.get(&disk).is_none_or(|state| {
            let is_prompt = state.is_available(now) && state.late_to_read_until <= now;
            !state.out_of_service && !state.is_slow && !state.is_ill() && is_prompt
        })
    }

    pub(super) fn is_late(&self, disk: DiskId) -> bool {
        let disks = self.disks.read();
        disks.get(&disk).is_some_and(|state| state.is_late)
    }

    pub(super) fn is_slow(&self, disk: DiskId) -> bool {
        let disks = self.disks.read();
        disks.get(&disk).is_some_and(|state| state.is_slow)
    }

    pub(super) fn seeks_slowly(&self, disk: DiskId) -> bool {
        let disks = self.disks.read();
        disks.get(&disk).is_some_and(|state| state.seeks_slowly)
    }

    pub(super) fn live_bytes(&self, disk: DiskId) -> u64 {
        let disks = self.disks.read();
        disks.get(&disk).map_or(0, |state| state.live_bytes)
    }

    pub(super) fn available_bytes(&self, disk: DiskId) -> Option<u64> {
        let disks = self.disks.read();
        disks.get(&disk)?.available_bytes
    }

    fn update(&self, disk: DiskId, change: impl FnOnce(&mut DiskState)) {
        let mut disks = self.disks.write();
        change(disks.entry(disk).or_default());
    }
}

#[cfg(test)]
pub(super) mod tests {
    use cairn_runtime::ManualClock;
    use cairn_types::time::Timestamp;

    use super::*;

    #[test]
    fn process_is_idle_once_it_has_not_used_a_disk_for_a_while() {
        let clock = ManualClock::new(Timestamp::from_millis(1_000));
        let health = KnownDisks::new(clock.clone());
        assert!(!health.is_idle());
        clock.advance(IDLE_GRACE);
        assert!(health.is_idle());
        health.record_use();
        assert!(!health.is_idle());
    }

    #[test]
    fn writes_avoid_a_disk_that_is_full_out_of_service_or_failed_recently() {
        let clock = ManualClock::new(Timestamp::from_millis(1_000));
        let health = KnownDisks::new(clock.clone());
        let disk = DiskId::new(1);
        assert!(health.is_writable(disk));

        health.record_failure(disk);
        health.record_description(&[summary(None, u64::MAX)], health.now());
        assert!(
            !health.is_writable(disk),
            "a description does not end the quarantine of a failed disk"
        );
        clock.advance(QUARANTINE_TIMEOUT);
        assert!(health.is_writable(disk));

        health.record_description(&[summary(Some("broken"), u64::MAX)], health.now());
        assert!(!health.is_writable(disk));
        health.record_description(&[summary(None, MIN_FREE_BYTES - 1)], health.now());
        assert!(!health.is_writable(disk));
        health.record_description(&[summary(None, MIN_FREE_BYTES)], health.now());
        assert!(health.is_writable(disk));
    }

    #[test]
    fn unavailable_disk_is_used_again_after_a_description_that_was_queried_later() {
        let clock = ManualClock::new(Timestamp::from_millis(1_000));
        let health = KnownDisks::new(clock.clone());
        let disk = DiskId::new(1);
        clock.advance(QUARANTINE_TIMEOUT);
        let queried_at = health.now();
        clock.advance(Duration::from_millis(1));
        health.record_unavailable(disk);
        health.record_description(&[summary(None, u64::MAX)], queried_at);
        assert!(!health.is_writable(disk) && !health.is_readable(disk));
        health.record_description(&[summary(None, u64::MAX)], health.now());
        assert!(health.is_writable(disk) && health.is_readable(disk));

        health.record_unavailable(disk);
        health.record_failure(disk);
        health.record_description(&[summary(None, u64::MAX)], health.now());
        assert!(!health.is_writable(disk), "the disk itself failed, too");
        clock.advance(QUARANTINE_TIMEOUT);
        health.record_unavailable(disk);
        clock.advance(QUARANTINE_TIMEOUT);
        assert!(
            health.is_writable(disk),
            "the quarantine ends without a description, too"
        );
    }

    #[test]
    fn full_disk_is_read_but_not_written_to_until_it_reports_free_space() {
        let clock = ManualClock::new(Timestamp::from_millis(1_000));
        let health = KnownDisks::new(clock.clone());
        let disk = DiskId::new(1);
        health.record_description(&[summary(None, u64::MAX)], health.now());
        health.record_full(disk);
        clock.advance(QUARANTINE_TIMEOUT);
        assert!(!health.is_writable(disk) && health.is_readable(disk));
        health.record_description(&[summary(None, MIN_FREE_BYTES - 1)], health.now());
        assert!(!health.is_writable(disk) && health.is_readable(disk));
        health.record_description(&[summary(None, MIN_FREE_BYTES)], health.now());
        assert!(health.is_writable(disk));
    }

    #[test]
    fn late_disk_is_avoided_until_its_node_has_reported_it_as_prompt_for_a_while() {
        let clock = ManualClock::new(Timestamp::from_millis(1_000));
        let health = KnownDisks::new(clock.clone());
        let disk = DiskId::new(1);
        let describe_after = |secs, delay_secs| {
            clock.advance(Duration::from_secs(secs));
            health.record_description(&[delayed(1, delay_secs), delayed(2, 0)], health.now());
            (
                health.is_writable(disk),
                health.is_doubtful(disk),
                health.is_readable(disk),
            )
        };
        health.record_late(disk, []);
        assert_eq!(describe_after(60, 62), (false, true, false));
        assert_eq!(describe_after(1, 0), (true, true, false));
        assert_eq!(describe_after(9, 0), (true, true, false));
        assert_eq!(describe_after(1, 0), (true, false, true));
    }

    #[test]
    fn disks_of_a_node_are_late_only_beside_prompt_disks_of_other_nodes() {
        for (others_secs, is_writable) in [(0, false), (2, true)] {
            let health = KnownDisks::new(ManualClock::new(Timestamp::from_millis(1_000)));
            let others = [3, 4, 5, 6].map(|id| delayed(id, others_secs));
            health.record_description(&others, health.now());
            health.record_description(&[delayed(1, 3), delayed(2, 3)], health.now());
            let writable = [1, 2, 3].map(|id| health.is_writable(DiskId::new(id)));
            assert_eq!(writable, [is_writable, is_writable, true]);
        }
    }

    #[test]
    fn siblings_of_a_late_disk_are_doubtful_for_a_short_time() {
        let clock = ManualClock::new(Timestamp::from_millis(1_000));
        let health = KnownDisks::new(clock.clone());
        let disks = [1, 2, 3].map(DiskId::new);
        health.record_late(disks[0], [disks[1]]);
        assert_eq!(
            disks.map(|disk| health.is_doubtful(disk)),
            [true, true, false]
        );
        assert!(health.is_writable(disks[1]) && health.is_readable(disks[1]));
        clock.advance(DOUBT_TIMEOUT);
        assert!(!health.is_doubtful(disks[1]));
    }

    #[test]
    fn hung_disk_is_away_only_after_a_long_hang() {
        let health = KnownDisks::new(ManualClock::new(Timestamp::from_millis(1_000)));
        for (secs, is_writable, is_away) in [(6, false, false), (20, false, true), (0, true, false)]
        {
            let hung = DiskSummary {
                is_hung: true,
                out_of_service: Some("it hangs".to_owned()),
                ..delayed(1, secs)
            };
            health.record_description(std::slice::from_ref(&hung), health.now());
            assert_eq!(
                (health.is_writable(hung.disk), health.is_away(hung.disk)),
                (is_writable, is_away)
            );
        }
    }

    #[test]
    fn busy_disk_is_not_late_beside_one_that_has_just_begun_its_next_operation() {
        let health = KnownDisks::new(ManualClock::new(Timestamp::from_millis(1_000)));
        let other = DiskSummary {
            delay: Duration::ZERO,
            ..delayed(2, 6)
        };
        health.record_description(&[delayed(1, 6), other], health.now());
        assert!(health.is_writable(DiskId::new(1)));
    }

    #[test]
    fn late_reads_do_not_affect_writes() {
        let clock = ManualClock::new(Timestamp::from_millis(1_000));
        let health = KnownDisks::new(clock.clone());
        let disk = DiskId::new(1);
        for is_late in [true, true, false, true, true] {
            health.record_read(disk, is_late);
            clock.advance(LATE_READ_INTERVAL);
        }
        assert!(health.is_readable(disk), "never three late reads in a row");
        health.record_read(disk, true);
        assert!(!health.is_readable(disk) && health.is_writable(disk));
        clock.advance(QUARANTINE_TIMEOUT);
        assert!(health.is_readable(disk));
    }

    #[test]
    fn concurrent_late_reads_count_as_one() {
        let clock = ManualClock::new(Timestamp::from_millis(1_000));
        let health = KnownDisks::new(clock.clone());
        let disk = DiskId::new(1);
        for _ in 0..LATE_READS_MAX {
            assert!(health.is_readable(disk));
            for _ in 0..40 {
                health.record_read(disk, true);
            }
            clock.advance(LATE_READ_INTERVAL);
        }
        assert!(!health.is_readable(disk));
    }

    /// Returns the summary of a disk in service with this delay.
    pub(in crate::shards) fn delayed(id: u128, secs: u64) -> DiskSummary {
        DiskSummary {
            disk: DiskId::new(id),
            delay: Duration::from_secs(secs),
            peak_delay: Duration::from_secs(secs),
            ..summary(None, u64::MAX)
        }
    }

    fn summary(out_of_service: Option<&str>, available_bytes: u64) -> DiskSummary {
        DiskSummary {
            disk: DiskId::new(1),
            path: String::new(),
            out_of_service: out_of_service.map(str::to_owned),
            capacity_bytes: u64::MAX,
            available_bytes,
            live_bytes: 0,
            removed_bytes: 0,
            damaged_cells: 0,
            health: DiskHealth::In,
            health_reason: String::new(),
            latency: None,
            delay: Duration::ZERO,
            peak_delay: Duration::ZERO,
            is_hung: false,
            scrub: crate::shards::ScrubProgress::default(),
        }
    }
}
