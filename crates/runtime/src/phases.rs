//! Attribution of a request's time to the things that it waits for.
//!
//! A [`Stopwatch`] is current while the request's code runs, like a tracing span. That code holds a [`Wait`] while it
//! waits. Several waits can be open at once, but each moment counts for one [`Phase`], so the phases add up to the
//! duration. Outside a request, the functions of this module have no effect.

mod times;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use cairn_types::id::DiskId;
use serde::{Deserialize, Serialize};

use crate::{Mutex, SharedClock};
use times::PhaseTimes;

tokio::task_local! {
    static CURRENT: Option<Stopwatch>;
}

/// Cause of a part of a request's duration. If several apply at once, the time counts for the one listed first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Wait that the client has requested: a long poll, or a stream of events.
    Idle,
    /// Wait for the client to send the request's body, or to take the response. Includes the delays that a client
    /// incurs by exceeding a rate.
    Client,
    /// Wait for shards, including the network to their storage nodes.
    Disks,
    /// Wait for memory of the budget, or for the spool.
    Queue,
    /// Calls of the metadata, with their retries.
    Metadata,
    /// Verification of the signature, evaluation of policies, and calls of a provider of keys.
    Deciding,
    /// All other time: hashing, encryption, erasure coding, and waits for the CPU pool.
    #[default]
    Processing,
}

/// Time of a request in each [`Phase`], in microseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Phases {
    /// See [`Phase::Client`].
    pub client_us: u64,
    /// See [`Phase::Deciding`].
    pub deciding_us: u64,
    /// See [`Phase::Metadata`].
    pub metadata_us: u64,
    /// See [`Phase::Disks`].
    pub disks_us: u64,
    /// See [`Phase::Queue`].
    pub queue_us: u64,
    /// See [`Phase::Processing`].
    pub processing_us: u64,
    /// See [`Phase::Idle`].
    pub idle_us: u64,
}

/// Reading of a [`Stopwatch`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Timing {
    /// Time so far, by phase.
    pub phases: Phases,
    /// Longest uninterrupted time in a phase other than `Client` and `Idle`, in microseconds.
    pub stall_us: u64,
    /// Latest phase that has lasted a millisecond or more.
    pub latest: Option<Phase>,
    /// Disk that the request has waited for the longest.
    pub slowest_disk: Option<DiskTime>,
}

/// Time for which a request has waited for one disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskTime {
    /// Member of a placement group, or source of a move.
    pub disk: DiskId,
    /// Part of [`Phases::disks_us`] during which a reply of this disk was outstanding.
    pub wait_us: u64,
    /// Whether the request went on without the disk, because it was late.
    pub is_left_out: bool,
}

/// Measurement of one request. Clones share the measurement.
#[derive(Clone)]
pub struct Stopwatch(Arc<SharedStopwatch>);

struct SharedStopwatch {
    clock: SharedClock,
    times: Mutex<PhaseTimes>,
}

/// Open wait of a request, which ends on drop. Each end of it costs one reading of the clock.
#[derive(Debug)]
#[must_use = "the wait ends when this value is dropped"]
pub struct Wait {
    stopwatch: Option<Stopwatch>,
    phase: Phase,
    disk: Option<DiskId>,
}

impl Phase {
    /// Returns the lowercase name, as in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Client => "client",
            Self::Disks => "disks",
            Self::Queue => "queue",
            Self::Metadata => "metadata",
            Self::Deciding => "deciding",
            Self::Processing => "processing",
        }
    }
}

impl Phases {
    /// Returns each phase with its microseconds, in the order of the fields.
    pub const fn list(&self) -> [(Phase, u64); 7] {
        [
            (Phase::Client, self.client_us),
            (Phase::Deciding, self.deciding_us),
            (Phase::Metadata, self.metadata_us),
            (Phase::Disks, self.disks_us),
            (Phase::Queue, self.queue_us),
            (Phase::Processing, self.processing_us),
            (Phase::Idle, self.idle_us),
        ]
    }

    /// Returns the phase with the most time.
    pub fn longest(&self) -> Phase {
        let longest = self.list().into_iter().max_by_key(|(_, time_us)| *time_us);
        longest.map_or_default(|(phase, _)| phase)
    }

    /// Returns the microseconds that the server is responsible for: all but `Client` and `Idle`.
    pub const fn server_us(&self) -> u64 {
        self.deciding_us + self.metadata_us + self.disks_us + self.queue_us + self.processing_us
    }

    /// Returns the microseconds of all phases.
    pub const fn total_us(&self) -> u64 {
        self.server_us() + self.client_us + self.idle_us
    }
}

impl Stopwatch {
    /// Starts to measure a request in the phase `Deciding`. `now` is the monotonic time of `clock`.
    pub fn start(clock: SharedClock, now: Duration) -> Self {
        let times = Mutex::new(PhaseTimes::new(now));
        Self(Arc::new(SharedStopwatch { clock, times }))
    }

    /// Makes the stopwatch current while `future` is polled.
    pub fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(Some(self.clone()), future)
    }

    /// Makes the stopwatch current while `work` runs.
    pub fn in_scope<T>(&self, work: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(Some(self.clone()), work)
    }

    /// Sets the phase that applies from now on without a [`Wait`]. Returns the monotonic time.
    pub fn enter(&self, phase: Phase) -> Duration {
        self.update(|times| times.enter(phase))
    }

    /// Returns the measurement up to the monotonic time `now`.
    pub fn read(&self, now: Duration) -> Timing {
        let mut times = self.0.times.lock();
        times.advance(now);
        times.timing()
    }

    fn update(&self, change: impl FnOnce(&mut PhaseTimes)) -> Duration {
        let now = self.0.clock.monotonic();
        let mut times = self.0.times.lock();
        times.end_stretch(now);
        change(&mut times);
        now
    }
}

impl fmt::Debug for Stopwatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stopwatch").finish_non_exhaustive()
    }
}

impl Wait {
    fn open(phase: Phase, disk: Option<DiskId>) -> Self {
        let stopwatch = current();
        if let Some(stopwatch) = &stopwatch {
            stopwatch.update(|times| times.open(phase, disk));
        }
        Self {
            stopwatch,
            phase,
            disk,
        }
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        if let Some(stopwatch) = &self.stopwatch {
            stopwatch.update(|times| times.close(self.phase, self.disk));
        }
    }
}

/// Opens a wait of the current request.
pub fn wait(phase: Phase) -> Wait {
    Wait::open(phase, None)
}

/// Opens a wait of the current request for a reply of one disk.
pub fn wait_for_disk(disk: DiskId) -> Wait {
    Wait::open(Phase::Disks, Some(disk))
}

/// Notes that the current request goes on without a late disk.
pub fn leave_out(disk: DiskId) {
    if let Some(stopwatch) = current() {
        stopwatch.0.times.lock().leave_out(disk);
    }
}

/// Ends a step in which the current request has received bytes while it stored earlier ones.
///
/// Time in which both sides were busy belongs to the side that has finished last. It has counted for the client so
/// far, and moves to the other phases if `is_client_done`.
pub fn settle_overlap(is_client_done: bool) {
    if let Some(stopwatch) = current() {
        stopwatch.update(|times| times.settle_overlap(is_client_done));
    }
}

/// Lets a future that runs on another task count for the current request.
pub fn carry<F: Future>(future: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(current(), future)
}

fn current() -> Option<Stopwatch> {
    CURRENT.try_with(Clone::clone).ok().flatten()
}

#[cfg(test)]
mod tests {
    use cairn_types::time::Timestamp;
    use futures::FutureExt;

    use super::*;
    use crate::{Clock, ManualClock};

    const FAST: DiskId = DiskId::new(1);
    const SLOW: DiskId = DiskId::new(2);

    /// Runs a request, which gets a function that lets milliseconds pass.
    fn measure(request: impl FnOnce(&Stopwatch, &dyn Fn(u64))) -> Timing {
        let clock = ManualClock::new(Timestamp::from_millis(5_000));
        let stopwatch = Stopwatch::start(clock.clone(), clock.monotonic());
        let pass = |millis| clock.advance(Duration::from_millis(millis));
        stopwatch.in_scope(|| request(&stopwatch, &pass));
        stopwatch.read(clock.monotonic())
    }

    /// Stores a stripe while the next one arrives.
    fn upload_step(client_ms: u64, disk_ms: u64) -> Timing {
        measure(|_, pass| {
            let client = wait(Phase::Client);
            let disk = wait_for_disk(SLOW);
            pass(client_ms.min(disk_ms));
            if client_ms < disk_ms {
                drop(client);
                pass(disk_ms - client_ms);
                settle_overlap(true);
            } else {
                drop(disk);
                settle_overlap(false);
                pass(client_ms - disk_ms);
            }
        })
    }

    #[test]
    fn each_moment_counts_for_one_phase() {
        let timing = measure(|stopwatch, pass| {
            pass(1);
            let lookup = wait(Phase::Metadata);
            pass(15);
            // A reading by an operator does not interrupt the stall.
            stopwatch.read(Duration::from_millis(5_016));
            pass(5);
            drop(lookup);
            stopwatch.enter(Phase::Processing);
            pass(3);
            stopwatch.enter(Phase::Client);
            let _read_ahead = wait_for_disk(SLOW);
            pass(400);
        });
        let expected = Phases {
            deciding_us: 1_000,
            metadata_us: 20_000,
            processing_us: 3_000,
            client_us: 400_000,
            ..Phases::default()
        };
        assert_eq!(timing.phases, expected);
        assert_eq!(timing.stall_us, 20_000);
        assert_eq!(timing.latest, Some(Phase::Client));
        assert_eq!(timing.slowest_disk, None);
    }

    #[test]
    fn overlap_belongs_to_the_side_that_finishes_last() {
        let slow_client = upload_step(1000, 900);
        assert_eq!(slow_client.phases.client_us, 1_000_000);
        assert_eq!(slow_client.phases.total_us(), 1_000_000);
        assert_eq!(slow_client.slowest_disk, None);
        let slow_disk = upload_step(900, 1000);
        assert_eq!(slow_disk.phases.disks_us, 1_000_000);
        assert_eq!(slow_disk.phases.total_us(), 1_000_000);
        assert_eq!(slow_disk.slowest_disk.unwrap().wait_us, 1_000_000);
    }

    #[test]
    fn slowest_disk_is_found_among_any_number_of_disks() {
        let timing = measure(|_, pass| {
            let slow = wait_for_disk(SLOW);
            let fast = wait_for_disk(FAST);
            pass(5);
            drop(fast);
            pass(45);
            leave_out(SLOW);
            drop(slow);
            for number in 10..500 {
                let _other = wait_for_disk(DiskId::new(number));
                pass(1);
            }
        });
        let expected = DiskTime {
            disk: SLOW,
            wait_us: 50_000,
            is_left_out: true,
        };
        assert_eq!(timing.slowest_disk, Some(expected));
        assert_eq!(timing.phases.disks_us, 540_000);
    }

    #[test]
    fn carried_future_counts_outside_the_scope() {
        let clock = ManualClock::new(Timestamp::default());
        let stopwatch = Stopwatch::start(clock.clone(), Duration::ZERO);
        let work = async {
            let _memory = wait(Phase::Queue);
            clock.advance(Duration::from_secs(1));
        };
        stopwatch.in_scope(|| carry(work)).now_or_never().unwrap();
        assert_eq!(stopwatch.read(clock.monotonic()).phases.queue_us, 1_000_000);
    }
}
