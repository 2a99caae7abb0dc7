//! Read grace: the time for which removed shards stay readable. It gives way when the disk needs the space.

use std::sync::MutexGuard;

use cairn_runtime::{Mutex, millis};

use super::Core;

/// Time in milliseconds after opening a disk during which the space of removed shards is not freed. A restart
/// loses all pins, and readers need this time to renew them. The value is three times the interval at which
/// readers renew pins.
const REPIN_GRACE_MS: u64 = 60_000;

/// Longest grace in milliseconds on a disk that is about to fill up. A download pins its blobs after half of it.
const SHORT_GRACE_MS: u64 = 2000;

/// Minimum time in milliseconds between two samples of the written bytes. It is several times the pause of the
/// collector, which therefore notices in time that the disk fills up.
const SAMPLE_INTERVAL_MS: u64 = 3000;

/// The last two samples of the bytes that a disk has written.
#[derive(Debug)]
pub(super) struct WriteSamples(Mutex<Samples>);

#[derive(Debug)]
struct Samples {
    older_bytes: u64,
    newer_bytes: u64,
    /// Time of the newer sample, in milliseconds of the monotonic clock.
    newer_at: u64,
}

impl WriteSamples {
    pub(super) fn new(now: u64, written_bytes: u64) -> Self {
        Self(Mutex::new(Samples {
            older_bytes: written_bytes,
            newer_bytes: written_bytes,
            newer_at: now,
        }))
    }

    fn lock(&self) -> MutexGuard<'_, Samples> {
        self.0.lock()
    }
}

impl Core {
    /// Takes a sample of the written bytes if one is due. Call it about once per second.
    pub(super) fn sample_writes(&self) {
        let now = self.monotonic();
        let mut samples = self.write_samples.lock();
        if now >= samples.newer_at + SAMPLE_INTERVAL_MS {
            *samples = Samples {
                older_bytes: samples.newer_bytes,
                newer_bytes: self.metrics.written_bytes.get(),
                newer_at: now,
            };
        }
    }

    /// Returns the configured grace in milliseconds. Once less than a tenth of the disk is free, it shrinks in
    /// proportion to the free space.
    fn affordable_grace_ms(&self) -> u64 {
        let space = self.last_space();
        let tenth = (space.capacity_bytes / 10).max(1);
        let free = u128::from(space.available_bytes.min(tenth));
        let share = u128::from(millis(self.read_grace)) * free / u128::from(tenth);
        u64::try_from(share).expect("at most the configured grace")
    }

    /// Returns how long removed shards currently stay readable, in milliseconds. The time is short if the writes
    /// of the last 3 to 6 seconds would not fit a second time.
    pub(super) fn grace_ms(&self) -> u64 {
        let space = self.last_space();
        let grace = self.affordable_grace_ms();
        let older_bytes = self.write_samples.lock().older_bytes;
        let recent_bytes = self.metrics.written_bytes.get().saturating_sub(older_bytes);
        if space.available_bytes.saturating_sub(self.reserve_bytes()) < recent_bytes {
            grace.min(SHORT_GRACE_MS)
        } else {
            grace
        }
    }

    /// Returns whether freeing space must not wait for the disk's budget: less than a tenth of the disk is free, or
    /// less than twice the garbage.
    pub(super) fn is_space_scarce(&self) -> bool {
        let space = self.last_space();
        let free_bytes = space.available_bytes.saturating_sub(self.reserve_bytes());
        space.available_bytes < space.capacity_bytes / 10
            || free_bytes / 2 < self.registry.totals().garbage_bytes
    }

    /// Returns whether readers have had time to renew the pins that they held before the disk was opened.
    /// This time is shortened only when the disk is nearly full.
    pub(super) fn is_repin_grace_over(&self) -> bool {
        self.monotonic() >= self.opened_at + self.affordable_grace_ms().min(REPIN_GRACE_MS)
    }
}
