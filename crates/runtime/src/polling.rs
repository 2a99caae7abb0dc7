//! Pauses of the loops that only look for changes. Tests of whole processes shorten them, to wait less.
//!
//! Leases, timeouts and every interval on which another process relies must not be scaled.

use std::num::NonZeroU32;
use std::sync::OnceLock;
use std::time::Duration;

/// A static, because the value must not differ between the loops of a process, and only tests set it.
static DIVISOR: OnceLock<NonZeroU32> = OnceLock::new();

/// Divides all later results of [`scaled`] in this process. Only the first call has an effect.
pub fn set_divisor(divisor: NonZeroU32) {
    DIVISOR.get_or_init(|| divisor);
}

/// Returns the pause of a loop that polls at `interval`: the interval itself, unless a divisor is set.
pub fn scaled(interval: Duration) -> Duration {
    interval / DIVISOR.get().map_or(1, |divisor| divisor.get())
}

/// Waits for the [`scaled`] interval. Cancel safe.
pub fn pause(interval: Duration) -> tokio::time::Sleep {
    tokio::time::sleep(scaled(interval))
}
