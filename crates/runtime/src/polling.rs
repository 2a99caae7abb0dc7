//! Pauses of the loops that only look for changes. The pauses of a process end on a common beat, so that one
//! wake-up serves many loops. Tests of whole processes shorten them, to wait less.
//!
//! Periodic work is a [`Job`](crate::jobs::Job). [`beat`] and [`pause`] are for heartbeats, and for waits until a
//! condition holds; `xtask tidy` lists the files that may use them.
//!
//! Leases, timeouts and every interval on which another process relies must not be scaled.

use std::num::NonZeroU32;
use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep};

use crate::timer_now;

/// A static, because the value must not differ between the loops of a process, and only tests set it.
static DIVISOR: OnceLock<NonZeroU32> = OnceLock::new();

/// Time from which all beats count. It differs between processes, so that they do not call a node all at once.
static FIRST_BEAT: OnceLock<Instant> = OnceLock::new();

/// Divides all later results of [`scaled`] in this process. Only the first call has an effect.
pub fn set_divisor(divisor: NonZeroU32) {
    DIVISOR.get_or_init(|| divisor);
}

/// Returns the pause of a loop that polls at `interval`: the interval itself, unless a divisor is set.
pub fn scaled(interval: Duration) -> Duration {
    interval / DIVISOR.get().map_or(1, |divisor| divisor.get())
}

/// Waits for the next [`beat`] of the [`scaled`] interval. Cancel safe.
pub fn pause(interval: Duration) -> Sleep {
    beat(scaled(interval))
}

/// Waits until the next multiple of `interval` on the clock of this process. Loops share their wake-ups if their
/// intervals are multiples of each other. Cancel safe.
///
/// The wait lasts at most `interval`, and may be much shorter. For a grace or a rate limit, use a plain timer.
pub fn beat(interval: Duration) -> Sleep {
    let now = timer_now();
    let elapsed = now.saturating_duration_since(*FIRST_BEAT.get_or_init(|| now));
    tokio::time::sleep_until(now + until_multiple(elapsed, interval))
}

/// Returns the time from `elapsed` to the next greater multiple of `interval`; zero if the interval is zero.
fn until_multiple(elapsed: Duration, interval: Duration) -> Duration {
    let past = elapsed.as_nanos().checked_rem(interval.as_nanos());
    let past = past.and_then(|nanos| u64::try_from(nanos).ok());
    interval.saturating_sub(Duration::from_nanos(past.unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_ends_at_the_next_multiple_of_the_interval() {
        let ms = Duration::from_millis;
        let cases = [
            (0, 500, 500),
            (1_003, 500, 497),
            (1_999, 2_000, 1),
            (7, 0, 0),
        ];
        for (elapsed, interval, wait) in cases {
            assert_eq!(until_multiple(ms(elapsed), ms(interval)), ms(wait));
        }
    }
}
