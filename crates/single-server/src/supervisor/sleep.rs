//! Lets the disks of an idle server sleep, and spins them up again.
//!
//! After a sleep, the disks stay awake for at least `IDLE_GRACE`. All checks that have waited run in that time.

use std::time::Duration;

use cairn_admin_api::status::DiskSleep;
use cairn_runtime::{disk_sleep, millis, polling, timer_now};
use cairn_status::monitor::Monitor;
use tokio::time::{Instant, timeout};

use super::Supervisor;

/// Time without work before a sleep. It covers every periodic check, and the removal of deleted objects' shards.
const IDLE_GRACE: Duration = Duration::from_mins(1);

/// Timer that starts again at each use of the disks.
pub(super) struct IdleTimer {
    used_at: Instant,
}

impl IdleTimer {
    pub(super) fn start() -> Self {
        Self {
            used_at: timer_now(),
        }
    }

    /// Returns whether the disks were not used for `IDLE_GRACE`. A use counts from the next call on.
    pub(super) fn has_expired(&mut self) -> bool {
        let now = timer_now();
        if disk_sleep::take_use() {
            self.used_at = now;
        }
        now >= self.used_at + polling::scaled(IDLE_GRACE)
    }
}

impl Supervisor {
    /// Whether the store is checked and whole. Otherwise the server must notice at once when a disk returns.
    pub(super) fn may_sleep(&self, monitor: &Monitor) -> bool {
        let directories = &self.directories;
        let mut expected = directories.expected();
        expected.all(|directory| directory.is_present() && !directories.hangs(directory))
            && monitor
                .latest()
                .is_some_and(|status| status.problems.is_empty() && !status.is_incomplete())
    }

    /// Lets the disks sleep until work needs them, or for `longest`. Returns when they have spun up.
    pub(super) async fn sleep(&mut self, longest: Duration) {
        let checked_ms = self.meta.clock().now().as_millis();
        let sleep = DiskSleep {
            checked_ms,
            next_check_ms: checked_ms + millis(longest),
        };
        disk_sleep::set_asleep(true);
        // The backup would otherwise ship the commits of the last write probe during the sleep.
        let is_quiet = tokio::select! {
            biased;
            () = disk_sleep::until_used() => false,
            () = self.replicas.flush_backup() => true,
        };
        if is_quiet {
            self.status.send_modify(|status| status.sleep = Some(sleep));
            tracing::debug!("the disks rest");
            // Both outcomes end the sleep.
            let _ = timeout(longest, disk_sleep::until_used()).await;
        }
        self.end_sleep().await;
    }

    /// Spins up the disks if they sleep. Work and checks wait until then, so none of their timeouts covers that time.
    pub(crate) async fn end_sleep(&mut self) {
        if disk_sleep::is_asleep() {
            self.directories.spin_up().await;
            self.status.send_modify(|status| status.sleep = None);
            disk_sleep::set_asleep(false);
            tracing::debug!("the disks are awake");
        }
    }
}
