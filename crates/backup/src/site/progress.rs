//! Publishes the progress of a backup or a check, with the time left.

use std::time::Duration;

use cairn_admin_api::status::{BackupActivity, FullBackup};
use cairn_runtime::millis;

use super::Site;

/// Time of work below which its rate is not known.
const MEASURED_MIN: Duration = Duration::from_secs(2);

/// Time after which the rate counts however little is done. A start is slow, because it reads the lists of the place.
const START_GRACE: Duration = Duration::from_mins(1);

/// Work in progress.
pub(crate) struct Progress<'a> {
    site: &'a Site,
    /// Beginning on the monotonic clock.
    start: Duration,
}

impl<'a> Progress<'a> {
    pub(crate) fn begin(site: &'a Site, activity: BackupActivity) -> Self {
        site.update(|backup| {
            Self::clear(backup);
            backup.activity = Some(activity.into());
        });
        let start = site.clock.monotonic();
        Self { site, start }
    }

    /// Publishes the bytes that are done. `total_bytes` is 0 while it is unknown.
    pub(crate) fn show(&self, done_bytes: u64, total_bytes: u64) {
        let elapsed = self.site.clock.monotonic().saturating_sub(self.start);
        self.site.update(|backup| {
            backup.activity_bytes = done_bytes;
            backup.activity_total_bytes = total_bytes;
            backup.time_left_ms = time_left_ms(elapsed, done_bytes, total_bytes);
        });
    }

    /// Enters that no work is in progress.
    pub(crate) fn clear(backup: &mut FullBackup) {
        backup.activity = None;
        backup.activity_bytes = 0;
        backup.activity_total_bytes = 0;
        backup.time_left_ms = None;
    }
}

/// Estimates the time left at the average rate so far.
fn time_left_ms(elapsed: Duration, done_bytes: u64, total_bytes: u64) -> Option<u64> {
    let left_bytes = total_bytes.checked_sub(done_bytes)?;
    let product = u128::from(left_bytes) * u128::from(millis(elapsed));
    let left_ms = u64::try_from(product.checked_div(done_bytes.into())?).ok()?;
    let has_begun = done_bytes >= total_bytes / 20 || elapsed >= START_GRACE;
    (elapsed >= MEASURED_MIN && has_begun).then_some(left_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_left_needs_a_rate_and_a_total() {
        for (seconds, done, total, expected) in [
            (10, 100, 400, Some(30_000)),
            (1, 100, 400, None),
            (10, 0, 400, None),
            (10, 1, 400, None),
            (10, 100, 0, None),
        ] {
            let elapsed = Duration::from_secs(seconds);
            assert_eq!(time_left_ms(elapsed, done, total), expected);
        }
    }
}
