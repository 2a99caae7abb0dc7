//! Decides how soon a batch may follow another one that is still in flight.
//!
//! Overlapping batches hide distance and syncs, but they are smaller, and each costs every replica processor time.
//! The latency shows which of the two matters. While it is near the latency of an idle group, the time goes to
//! waiting. The further it rises above that, the more of it is spent in queues for a processor.

use std::time::Duration;

/// Pause between two batches while nothing queues. It limits a group to 2,000 batches per second.
const SHORTEST_PAUSE_INTERVAL: Duration = Duration::from_micros(500);

/// Pause after which a batch starts in any case, so that no estimate limits the rate.
const LONGEST_PAUSE_INTERVAL: Duration = Duration::from_millis(20);

/// Number of entries below which a batch takes hardly longer than a single entry.
pub(crate) const FEW_ENTRIES: usize = 8;

/// Latencies of the batches of one sender.
#[derive(Debug, Default)]
pub(crate) struct Spacing {
    /// Latency without queues: roughly the lowest of the last few dozen small batches.
    base: Option<Duration>,
    /// Moving average.
    recent: Duration,
}

impl Spacing {
    /// Records the latency of a batch that has succeeded.
    pub(crate) fn record(&mut self, latency: Duration, entries: usize) {
        let Some(base) = self.base else {
            self.base = Some(latency);
            self.recent = latency;
            return;
        };
        // Large batches do not raise the base, because a lasting overload would then look like distance.
        let rise = if entries < FEW_ENTRIES {
            latency.saturating_sub(base) / 64
        } else {
            Duration::ZERO
        };
        self.base = Some((base + rise).min(latency));
        self.recent = (self.recent * 3 + latency) / 4;
    }

    /// Returns the time from the start of a batch until the next one may start beside it.
    pub(crate) fn pause(&self) -> Duration {
        let Some(base) = self.base.filter(|base| !base.is_zero()) else {
            return LONGEST_PAUSE_INTERVAL;
        };
        let slowdown = self.recent.div_duration_f64(base).clamp(1.0, 100.0);
        let pause = SHORTEST_PAUSE_INTERVAL.mul_f64(slowdown * slowdown);
        pause.min(LONGEST_PAUSE_INTERVAL)
    }

    /// Whether the pause usually ends before the batch does.
    pub(crate) fn has_overlap(&self) -> bool {
        self.pause() < self.recent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(runs: &[(u32, u64, usize)]) -> Spacing {
        let mut spacing = Spacing::default();
        for (count, latency_us, entries) in runs {
            for _ in 0..*count {
                spacing.record(Duration::from_micros(*latency_us), *entries);
            }
        }
        spacing
    }

    #[test]
    fn batches_overlap_for_distance_and_syncs_but_not_for_queues() {
        // Each run has a count of batches, their latency in microseconds and their number of entries.
        for (name, runs, pause_ms, has_overlap) in [
            ("new", vec![], 20, false),
            ("fast", vec![(9, 300, 1)], 0, false),
            ("far", vec![(9, 5_000, 1), (99, 6_000, 50)], 0, true),
            ("far, busy", vec![(9, 5_000, 1), (99, 21_000, 50)], 8, true),
            (
                "near, busy",
                vec![(9, 500, 1), (9_999, 9_000, 50)],
                20,
                false,
            ),
            ("moved away", vec![(9, 500, 1), (200, 5_000, 4)], 0, true),
        ] {
            let spacing = after(&runs);
            assert_eq!(spacing.pause().as_millis(), pause_ms, "{name}");
            assert_eq!(spacing.has_overlap(), has_overlap, "{name}");
        }
    }
}
