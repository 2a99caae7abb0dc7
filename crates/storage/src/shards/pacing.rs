//! Budget of a disk: the share of its time that all background work together may take.
//!
//! Repair, backups, scrub, deletion and compaction charge one account. Repair, backups and deletion are free while no
//! client uses the disk; scrub and compaction keep to the share even then.
//!
//! The disk counts as busy while at least one background operation is in progress. No operation
//! waits here: each returns a pause, which its caller takes before it continues. So a node that
//! serves another node's rebuild replies at once, and a slow reply always means a slow disk.

use std::sync::MutexGuard;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_runtime::Mutex;

use super::{Core, Shards};

/// Time in milliseconds after a client's last read or write for which the disk counts as used by clients.
const CLIENT_GRACE_MS: u64 = 1000;

/// Maximum pause. It bounds the effect of a single stall, and the time until a raised share takes effect.
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Share in percent at which repair is not throttled.
pub(crate) const FULL_SHARE: u8 = 100;

/// Use of one disk by clients and by background work.
#[derive(Debug, Default)]
pub(super) struct Pacing {
    /// End of the use by clients, in milliseconds of the monotonic clock.
    used_until: AtomicU64,
    busy: Mutex<BusyTime>,
}

/// Account of the time that background work has taken. All times are on the monotonic clock.
#[derive(Debug, Default)]
struct BusyTime {
    open_count: usize,
    /// Start of the busy time that is not charged yet.
    charged_until: Duration,
    /// Time at which the charged busy time is within the share again.
    resume_at: Duration,
}

/// Guard that counts a background operation as in progress.
pub(super) struct OpenOperation<'a> {
    core: &'a Core,
    start: Duration,
}

impl Shards {
    /// Records a read or write on behalf of a client.
    pub fn record_client_use(&self) {
        let until = self.core.monotonic() + CLIENT_GRACE_MS;
        self.core.pacing.used_until.store(until, Ordering::Relaxed);
    }

    /// Returns whether a client has read or written during the last second.
    pub(crate) fn is_used_by_clients(&self) -> bool {
        self.core.is_used_by_clients()
    }

    /// Runs a read or write of repair or a backup. Returns its result, and the pause that keeps all background work on
    /// this disk within `share_percent` of the time.
    pub(crate) async fn paced<T>(
        &self,
        share_percent: u8,
        operation: impl Future<Output = T>,
    ) -> (T, Duration) {
        let open = self.core.begin_background();
        let result = operation.await;
        (result, open.finish(share_percent))
    }
}

impl Core {
    pub(super) fn begin_background(&self) -> OpenOperation<'_> {
        let mut time = self.pacing.lock();
        let start = self.clock.monotonic();
        time.open(start);
        OpenOperation { core: self, start }
    }

    fn is_used_by_clients(&self) -> bool {
        self.monotonic() < self.pacing.used_until.load(Ordering::Relaxed)
    }
}

impl OpenOperation<'_> {
    pub(super) fn elapsed(&self) -> Duration {
        self.core.clock.monotonic().saturating_sub(self.start)
    }

    /// Charges the operation if clients use the disk, and returns the pause.
    pub(super) fn finish(self, share_percent: u8) -> Duration {
        self.charge(if self.core.is_used_by_clients() {
            share_percent
        } else {
            FULL_SHARE
        })
    }

    /// Like `finish`, for work that keeps to the share on an idle disk too.
    pub(super) fn finish_throttled(self, share_percent: u8) -> Duration {
        let share = u32::from(share_percent.clamp(1, FULL_SHARE));
        // The account lacks the time that overlaps with a free operation.
        let own_pause = self.elapsed() * (100 - share) / share;
        self.charge(share_percent).max(own_pause.min(PAUSE_MAX))
    }

    fn charge(&self, share_percent: u8) -> Duration {
        let mut time = self.core.pacing.lock();
        time.charge(
            self.core.clock.monotonic(),
            (share_percent < FULL_SHARE).then_some(share_percent),
        )
    }
}

impl Pacing {
    fn lock(&self) -> MutexGuard<'_, BusyTime> {
        self.busy.lock()
    }
}

impl Drop for OpenOperation<'_> {
    fn drop(&mut self) {
        self.core.pacing.lock().open_count -= 1;
    }
}

impl BusyTime {
    fn open(&mut self, now: Duration) {
        if self.open_count == 0 {
            self.charged_until = now;
        }
        self.open_count += 1;
    }

    /// Charges the busy time up to `now` and returns the pause. Without a share, that time is free.
    fn charge(&mut self, now: Duration, share_percent: Option<u8>) -> Duration {
        let start = std::mem::replace(&mut self.charged_until, now);
        let Some(share_percent) = share_percent else {
            return Duration::ZERO;
        };
        let cost = now.saturating_sub(start) * 100 / u32::from(share_percent.max(1));
        self.resume_at = (self.resume_at.max(start) + cost).min(now + PAUSE_MAX);
        self.resume_at.saturating_sub(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn pause_makes_the_busy_time_the_given_share() {
        let cases = [
            (Some(25), 10, ms(30)),
            (Some(1), 10, ms(990)),
            (Some(1), 1000, PAUSE_MAX),
            (None, 10, ms(0)),
        ];
        for (share_percent, busy_ms, pause) in cases {
            let mut time = BusyTime::default();
            time.open(ms(5000));
            assert_eq!(time.charge(ms(5000 + busy_ms), share_percent), pause);
        }
    }

    #[test]
    fn overlapping_operations_are_charged_once_and_wait_together() {
        let mut time = BusyTime::default();
        time.open(ms(0));
        time.open(ms(5));
        assert_eq!(time.charge(ms(10), Some(25)), ms(30));
        assert_eq!(time.charge(ms(20), Some(25)), ms(60));
    }
}
