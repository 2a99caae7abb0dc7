//! Measurement of a disk's latency with a probe: a few small syncs and reads.
//!
//! The times of real requests are of no use for this. They depend on the size of a request and on the page
//! cache, and a disk that is avoided because it is slow would have none to show that it has recovered.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::MutexGuard;
use std::time::Duration;

use cairn_cluster_client::shards::{DiskLatency, Latency};
use cairn_runtime::Mutex;
use cairn_runtime::metrics::gauge_value;

use super::{Core, Shards};

/// Number of probes from which the reported latency is computed.
const PROBES_KEPT: usize = 3;

/// Numbers of operations in a probe. A limit on IOPS lets the first few operations pass without delay.
const SYNCS: u32 = 6;
const READS: u32 = 16;

/// Time after which no further sync, or no further read, is added to a probe.
const SERIES_TIMEOUT: Duration = Duration::from_millis(400);

/// Time of a repeated sync that marks a hard disk. The kernel's flag `rotational` is wrong for many virtual disks.
const HARD_DISK_SYNC: Range<Duration> = Duration::from_millis(4)..Duration::from_millis(40);

/// Time in milliseconds between the probes of a hard disk. Each has only one read.
const HARD_DISK_INTERVAL_MS: u64 = 15_000;

/// Results of the latest probes.
#[derive(Debug, Default)]
pub(super) struct Probes(Mutex<ProbeHistory>);

#[derive(Debug, Default)]
struct ProbeHistory {
    /// Time of one sync and of one read in each probe, the oldest first.
    times: VecDeque<(Duration, Duration)>,
    /// Bytes that clients had read and written by the last probe.
    traffic_bytes: u64,
    /// Lowest [`SeriesTimes::repeated`] of the syncs since the disk was opened.
    fastest_sync: Option<Duration>,
    /// End of the last probe, in milliseconds of the monotonic clock.
    probed_at: u64,
}

/// Times of a series of equal operations.
#[derive(Debug, Clone, Copy)]
struct SeriesTimes {
    mean: Duration,
    /// Mean of the operations after the first, if there were any. A lone sync waits for any part of a platter's turn,
    /// but one that follows at once waits for a whole turn.
    repeated: Option<Duration>,
}

impl ProbeHistory {
    fn add_syncs(&mut self, syncs: SeriesTimes) {
        self.fastest_sync = self.fastest_sync.into_iter().chain(syncs.repeated).min();
    }

    fn is_hard_disk(&self) -> bool {
        self.fastest_sync
            .is_some_and(|time| HARD_DISK_SYNC.contains(&time))
    }
}

impl Probes {
    fn lock(&self) -> MutexGuard<'_, ProbeHistory> {
        self.0.lock()
    }
}

impl Shards {
    /// Starts more threads if the disk syncs faster than a hard disk can. Such a device gains from a long queue.
    pub(super) fn follow_device(&self) {
        let fastest_sync = self.core.probes.lock().fastest_sync;
        if fastest_sync.is_some_and(|time| time < HARD_DISK_SYNC.start)
            && let Err(error) = self.threads.grow_to(self.solid_state_threads)
        {
            // The disk works with the threads that it has, and the next check tries again.
            tracing::debug!(%error, "failed to start more threads for a disk");
        }
    }

    /// Returns the latency in the last probes, or `None` before the first. Does not block.
    pub(crate) fn latency(&self) -> Option<DiskLatency> {
        let history = self.core.probes.lock();
        let of = |time: fn(&(Duration, Duration)) -> Duration| {
            let times = history.times.iter().map(time);
            // Too few probes do not show that a disk is always slow.
            let is_complete = history.times.len() == PROBES_KEPT;
            Some(Latency {
                lowest: times
                    .clone()
                    .min()
                    .filter(|_| is_complete)
                    .unwrap_or_default(),
                highest: times.max()?,
            })
        };
        Some(DiskLatency {
            sync: of(|times| times.0)?,
            read: of(|times| times.1)?,
            is_hard_disk: history.is_hard_disk(),
        })
    }
}

impl Core {
    /// Probes the disk if it was used since the last probe, if a recent probe was slow, or if it has yet to recover
    /// from a hang. An idle, healthy disk is left alone. Blocks.
    pub(super) fn probe_if_due(&self) {
        let is_hung = self.is_hung();
        let traffic_bytes = self.metrics.read_bytes.get() + self.metrics.written_bytes.get();
        let is_due = {
            let mut history = self.probes.lock();
            let is_hard_disk = history.is_hard_disk();
            if is_hard_disk
                && !is_hung
                && self.monotonic() < history.probed_at + HARD_DISK_INTERVAL_MS
            {
                return;
            }
            let earlier_bytes = std::mem::replace(&mut history.traffic_bytes, traffic_bytes);
            let mut times = history.times.iter();
            let was_slow =
                times.any(|(sync, read)| *sync.max(read) >= Latency::recovered(is_hard_disk));
            earlier_bytes != traffic_bytes || was_slow || is_hung
        };
        if !is_due || self.check_not_read_only().is_err() {
            return;
        }
        let now = || self.clock.monotonic();
        let syncs = match time_series(SYNCS, now, || self.disk.probe_sync()) {
            Ok(times) => times,
            Err(error) => {
                self.handle_write_error("sync the probe file", &error);
                return;
            }
        };
        let reads = {
            let mut history = self.probes.lock();
            history.add_syncs(syncs);
            if history.is_hard_disk() { 1 } else { READS }
        };
        // A bad sector under the probe file does not make the disk fail.
        let Ok(reads) = time_series(reads, now, || self.disk.probe_read()) else {
            return;
        };
        let sync = syncs.mean;
        let read = reads.mean;
        self.metrics.probe_sync.set(gauge_value(sync.as_micros()));
        self.metrics.probe_read.set(gauge_value(read.as_micros()));
        let mut history = self.probes.lock();
        if history.times.len() == PROBES_KEPT {
            history.times.pop_front();
        }
        history.times.push_back((sync, read));
        history.probed_at = self.monotonic();
    }
}

/// Runs an operation up to `count` times, and at least once. `now` reads the monotonic clock.
fn time_series(
    count: u32,
    now: impl Fn() -> Duration,
    operation: impl Fn() -> io::Result<()>,
) -> io::Result<SeriesTimes> {
    let start = now();
    operation()?;
    let first = now().saturating_sub(start);
    let mut done = 1;
    let mut elapsed = first;
    while done < count && elapsed < SERIES_TIMEOUT {
        operation()?;
        done += 1;
        elapsed = now().saturating_sub(start);
    }
    Ok(SeriesTimes {
        mean: elapsed / done,
        repeated: elapsed.saturating_sub(first).checked_div(done - 1),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::THREADS_MIN;
    use crate::shards::tests::open;

    /// Probes a simulated device a thousand times, each time at another angle of its platter. `sync` returns the
    /// end of a sync from its start, in microseconds.
    fn is_judged_hard_disk(sync: impl Fn(u64) -> u64) -> bool {
        let mut history = ProbeHistory::default();
        let micros = std::cell::Cell::new(0);
        for _ in 0..1000 {
            micros.set(micros.get() + 15_000_007);
            let now = || Duration::from_micros(micros.get());
            let operation = || {
                micros.set(sync(micros.get()));
                Ok(())
            };
            history.add_syncs(time_series(SYNCS, now, operation).unwrap());
        }
        history.is_hard_disk()
    }

    #[test]
    fn platter_is_a_hard_disk_although_some_lone_syncs_are_quick() {
        for rpm in [5400, 7200, 10_000] {
            let turn = 60_000_000 / rpm;
            // The thread wakes late, by anything up to most of a turn.
            let sync = |start: u64| (start + 1).next_multiple_of(turn) + start * 31 % (turn - 9);
            assert!(is_judged_hard_disk(sync), "{rpm} rpm");
        }
    }

    #[test]
    fn solid_state_disk_is_no_hard_disk_although_it_is_often_busy() {
        let is_busy = |start: u64| !(start / 60_000_000).is_multiple_of(10);
        let sync = |start| start + if is_busy(start) { 10_000 } else { 300 };
        assert!(!is_judged_hard_disk(sync));
    }

    #[tokio::test]
    async fn only_a_disk_that_does_not_seek_gets_more_threads() {
        let dir = tempfile::tempdir().unwrap();
        let mut shards = std::sync::Arc::into_inner(open(dir.path())).unwrap();
        let label = shards.core.label.encode();
        std::fs::write(dir.path().join(crate::label::FILE_NAME), label).unwrap();
        shards.solid_state_threads = 10;
        for (sync_ms, threads) in [(None, THREADS_MIN), (Some(8), THREADS_MIN), (Some(1), 10)] {
            shards.core.probes.lock().fastest_sync = sync_ms.map(Duration::from_millis);
            shards.check().await.unwrap();
            assert_eq!(shards.threads.thread_count(), threads);
        }
    }
}
