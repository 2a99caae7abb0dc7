//! Sleep of the disks of an idle single server, for the setting `serve.disk_sleep`.
//!
//! The server's supervisor begins and ends each sleep. All other code takes one of two sides:
//!
//! - Work for a client, and work that is due, calls [`wake`] before its timeouts start, or at least [`record_use`].
//! - Periodic jobs declare a [`DiskNeed`](crate::jobs::DiskNeed), and so run together between two sleeps.
//!
//! In a process that never begins a sleep, no function here waits.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

/// Interval at which running periodic work counts as a use. Work that ends sooner does not postpone a sleep.
const WORK_INTERVAL: Duration = Duration::from_secs(5);

/// A static, because all roles of a server share its disks, and only one server runs in a process.
static DISKS: Disks = Disks::new();

/// State of the disks. A user sets `is_used` and then reads `is_asleep`, and the supervisor does the reverse, so
/// at least one of them notices the other.
struct Disks {
    is_used: AtomicBool,
    /// Set from the start of a sleep until the disks have spun up again.
    is_asleep: AtomicBool,
    changed: Notify,
}

/// Returns whether the disks sleep, or are still spinning up.
pub fn is_asleep() -> bool {
    DISKS.is_asleep()
}

/// Postpones the next sleep, or requests the end of the current one. Does not block.
pub fn record_use() {
    DISKS.record_use();
}

/// Records a use, and waits until the disks have spun up. Cancel safe.
pub async fn wake() {
    record_use();
    until_awake().await;
}

/// Waits for the end of the current sleep, if there is one, without requesting it. Cancel safe.
pub(crate) async fn until_awake() {
    DISKS.wait_for(|disks| !disks.is_asleep()).await;
}

/// Runs periodic work after the current sleep. No sleep begins during work that takes long.
pub(crate) async fn when_awake<T>(work: impl Future<Output = T>) -> T {
    until_awake().await;
    let mut work = pin!(work);
    loop {
        match timeout(WORK_INTERVAL, &mut work).await {
            Ok(output) => return output,
            Err(_) => record_use(),
        }
    }
}

/// Returns whether a use was recorded since the last call. Only for the supervisor.
pub fn take_use() -> bool {
    DISKS.is_used.swap(false, Ordering::SeqCst)
}

/// Begins or ends a sleep. Only for the supervisor.
pub fn set_asleep(is_asleep: bool) {
    DISKS.set_asleep(is_asleep);
}

/// Waits during a sleep for a use since the last [`take_use`]. Only for the supervisor. Cancel safe.
pub async fn until_used() {
    DISKS.wait_for(Disks::is_used).await;
}

impl Disks {
    const fn new() -> Self {
        Self {
            is_used: AtomicBool::new(false),
            is_asleep: AtomicBool::new(false),
            changed: Notify::const_new(),
        }
    }

    fn is_used(&self) -> bool {
        self.is_used.load(Ordering::SeqCst)
    }

    fn is_asleep(&self) -> bool {
        self.is_asleep.load(Ordering::SeqCst)
    }

    fn record_use(&self) {
        // A store for every request would move the cache line between the cores.
        if !self.is_used() {
            self.is_used.store(true, Ordering::SeqCst);
        }
        if self.is_asleep() {
            self.changed.notify_waiters();
        }
    }

    fn set_asleep(&self, is_asleep: bool) {
        self.is_asleep.store(is_asleep, Ordering::SeqCst);
        self.changed.notify_waiters();
    }

    async fn wait_for(&self, holds: fn(&Self) -> bool) {
        while !holds(self) {
            let changed = self.changed.notified();
            if !holds(self) {
                changed.await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn use_reaches_the_supervisor_and_its_work_waits_until_the_sleep_has_ended() {
        let disks = Disks::new();
        disks.set_asleep(true);
        let mut supervisor = pin!(disks.wait_for(Disks::is_used));
        let mut work = pin!(disks.wait_for(|disks| !disks.is_asleep()));
        assert!(supervisor.as_mut().now_or_never().is_none());
        assert!(work.as_mut().now_or_never().is_none());

        disks.record_use();
        assert!(supervisor.now_or_never().is_some());
        assert!(work.as_mut().now_or_never().is_none());

        disks.set_asleep(false);
        assert!(work.now_or_never().is_some());
    }
}
