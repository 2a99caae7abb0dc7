//! Spreads requests or bytes over time.

use std::num::NonZeroU64;
use std::time::Duration;

use cairn_runtime::{Mutex, timer_now};
use tokio::time::{Instant, sleep_until};

use crate::Throttle;

/// Unused time that can be made up for, since timers are coarser than single requests.
const BURST_GRACE: Duration = Duration::from_millis(100);

/// State of a [`Throttle`]. The default has no limits.
#[derive(Default)]
pub(crate) struct Pacers {
    pub(crate) bytes: Pacer,
    pub(crate) requests: Pacer,
}

#[derive(Default)]
pub(crate) struct Pacer {
    per_second: Option<NonZeroU64>,
    /// Time up to which the rate is used.
    used_until: Mutex<Option<Instant>>,
}

impl From<Throttle> for Pacers {
    fn from(throttle: Throttle) -> Self {
        let pacer = |per_second| Pacer {
            per_second,
            ..Pacer::default()
        };
        Self {
            bytes: pacer(throttle.bytes_per_second),
            requests: pacer(throttle.requests_per_second),
        }
    }
}

impl Pacer {
    /// Waits until the rate allows `amount` more.
    pub(crate) async fn take(&self, amount: u64) {
        let Some(per_second) = self.per_second else {
            return;
        };
        let cost = Duration::from_nanos(amount.saturating_mul(1_000_000_000) / per_second);
        let end = {
            let mut used = self.used_until.lock();
            let earliest = timer_now() - BURST_GRACE;
            let start = used.unwrap_or(earliest).max(earliest);
            *used.insert(start + cost)
        };
        sleep_until(end).await;
    }
}
