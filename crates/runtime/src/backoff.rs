//! Exponential backoff.

use std::time::Duration;

/// Delays that double from a first one up to a maximum. Callers that need jitter apply it to each delay.
#[derive(Debug, Clone)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    last: Duration,
}

impl Backoff {
    /// Creates a backoff. The first delay is `first`, even if that exceeds `max`.
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self {
            first,
            max,
            last: Duration::ZERO,
        }
    }

    /// Advances to the next delay and returns it.
    pub fn next_delay(&mut self) -> Duration {
        self.last = if self.last.is_zero() {
            self.first
        } else {
            self.last.saturating_mul(2).min(self.max)
        };
        self.last
    }

    /// Returns the latest result of [`Self::next_delay`], or zero if the backoff is new or was reset.
    #[must_use]
    pub const fn last_delay(&self) -> Duration {
        self.last
    }

    /// Starts again from the first delay.
    pub const fn reset(&mut self) {
        self.last = Duration::ZERO;
    }
}

/// Delays from one second to one minute, for background work.
impl Default for Backoff {
    fn default() -> Self {
        Self::new(Duration::from_secs(1), Duration::from_mins(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next_secs<const N: usize>(backoff: &mut Backoff) -> [u64; N] {
        std::array::from_fn(|_| backoff.next_delay().as_secs())
    }

    #[test]
    fn delays_double_up_to_the_maximum_and_start_again_after_a_reset() {
        let mut backoff = Backoff::default();
        assert_eq!(backoff.last_delay(), Duration::ZERO);
        assert_eq!(next_secs(&mut backoff), [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(backoff.last_delay(), Duration::from_mins(1));
        backoff.reset();
        assert_eq!(backoff.last_delay(), Duration::ZERO);
        assert_eq!(next_secs(&mut backoff), [1, 2]);
    }

    #[test]
    fn only_the_first_delay_may_exceed_the_maximum() {
        let mut backoff = Backoff::new(Duration::MAX, Duration::from_secs(5));
        assert_eq!(next_secs(&mut backoff), [u64::MAX, 5, 5]);
    }
}
