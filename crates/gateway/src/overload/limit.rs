//! Number of requests of one queue that may run at once. It follows the time that the store takes for them.
//!
//! Source: Wei, Jin, Low and Hegde 2006, "FAST TCP: Motivation, Architecture, Algorithms, Performance".

use std::time::Duration;

/// Time that the store may take for a request without a body. Under overload, the requests of other queues take about
/// as long, so it is well below the second that the manual promises them.
const TARGET_GRACE: Duration = Duration::from_millis(300);

/// Further time for each MiB of a body.
const MIB_GRACE: Duration = Duration::from_millis(30);

/// Maximum factor by which the target grows on a store that is slow even for its fastest request. Without a maximum,
/// queues that begin during an overload would take that for normal, and outbid each other.
const TARGET_FACTOR_MAX: u32 = 3;

/// Largest changes of the limit by one request. Once all running requests have ended, the limit has grown by half, or
/// shrunk by a quarter. So it still grows if an ill part makes every second request late.
const GROWTH_MAX: f64 = 0.5;
const DECLINE_MAX: f64 = 0.25;

/// Share of the floor that a limit gains in each such round whatever its size, so that busy queues get equal limits.
const FAIR_GROWTH: f64 = 0.125;

/// Limit of one queue. Callers pass the *floor*, below which it never falls.
#[derive(Debug, Default)]
pub(super) struct Limit {
    value: f64,
    fastest: Option<Duration>,
}

impl Limit {
    /// Whether a further request may start.
    pub(super) fn has_room(&self, running: u32, floor: u32) -> bool {
        running < floor || f64::from(running + 1) <= self.value
    }

    /// Returns the time that the store took for a request with `len` bytes, as a multiple of the target.
    pub(super) fn lateness(&mut self, time: Duration, len: u64) -> f64 {
        let fastest = self.fastest.map_or(time, |fastest| fastest.min(time));
        self.fastest = Some(fastest);
        let mib = u32::try_from(len >> 20).unwrap_or(u32::MAX);
        let target = TARGET_GRACE + MIB_GRACE * mib;
        time.div_duration_f64((2 * fastest).clamp(target, TARGET_FACTOR_MAX * target))
    }

    /// Adapts the limit to a request that has ended with this result of `lateness`.
    pub(super) fn adapt(&mut self, lateness: f64, running: u32, floor: u32) {
        let current = self.value.max(floor.into());
        let step = (GROWTH_MAX * (1.0 - lateness)).max(-DECLINE_MAX)
            + FAIR_GROWTH * f64::from(floor) / current;
        if step < 0.0 {
            self.value = (self.value + step).max(0.0);
        } else if 2.0 * f64::from(running) >= current {
            // A limit that is far from reached has not been tested.
            self.value = current + step;
        }
    }
}
