//! Measurement of a disk's latency with a probe: a few small syncs and reads, the same on every disk.
//!
//! The times of real requests are of no use for this. They depend on the size of a request and on the page
//! cache, and a disk that is avoided because it is slow would have none to show that it has recovered.

use std::collections::VecDeque;
use std::io;
use std::sync::MutexGuard;
use std::time::Duration;

use cairn_client::shards::{DiskLatency, Latency};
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

/// Results of the latest probes.
#[derive(Debug, Default)]
pub(super) struct Probes(Mutex<ProbeHistory>);

#[derive(Debug, Default)]
struct ProbeHistory {
    /// Time of one sync and of one read in each probe, the oldest first.
    times: VecDeque<(Duration, Duration)>,
    /// Bytes that clients had read and written by the last probe.
    traffic_bytes: u64,
}

impl Probes {
    fn lock(&self) -> MutexGuard<'_, ProbeHistory> {
        self.0.lock()
    }
}

impl Shards {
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
        })
    }
}

impl Core {
    /// Probes the disk if it was used since the last probe, or if a recent probe was slow. An idle, healthy
    /// disk is left alone. Blocks.
    pub(super) fn probe_if_due(&self) {
        let traffic_bytes = self.metrics.read_bytes.get() + self.metrics.written_bytes.get();
        let is_due = {
            let mut history = self.probes.lock();
            let earlier_bytes = std::mem::replace(&mut history.traffic_bytes, traffic_bytes);
            let mut times = history.times.iter();
            earlier_bytes != traffic_bytes
                || times.any(|(sync, read)| *sync.max(read) >= Latency::RECOVERED)
        };
        if !is_due || self.check_not_read_only().is_err() {
            return;
        }
        let sync = match self.time_series(SYNCS, || self.disk.probe_sync()) {
            Ok(time) => time,
            Err(error) => {
                self.handle_write_error("sync the probe file", &error);
                return;
            }
        };
        // A bad sector under the probe file does not make the disk fail.
        let Ok(read) = self.time_series(READS, || self.disk.probe_read()) else {
            return;
        };
        self.metrics.probe_sync.set(gauge_value(sync.as_micros()));
        self.metrics.probe_read.set(gauge_value(read.as_micros()));
        let mut history = self.probes.lock();
        if history.times.len() == PROBES_KEPT {
            history.times.pop_front();
        }
        history.times.push_back((sync, read));
    }

    /// Runs an operation up to `count` times, and returns its mean time.
    fn time_series(
        &self,
        count: u32,
        operation: impl Fn() -> io::Result<()>,
    ) -> io::Result<Duration> {
        let start = self.clock.monotonic();
        let (mut done, mut elapsed) = (0, Duration::ZERO);
        while done < count && elapsed < SERIES_TIMEOUT {
            operation()?;
            done += 1;
            elapsed = self.clock.monotonic().saturating_sub(start);
        }
        Ok(elapsed / done)
    }
}
