//! Estimates from the recent points how fast a place fills. Does no I/O.

use super::rules::DAY_MS;

/// Time that the recent points span, if there are enough of them.
const WINDOW_MS: u64 = 7 * DAY_MS;

/// Number of points that are recent at any age.
const WINDOW_LEN_MIN: usize = 4;

/// Number of points below which nothing is estimated. The first point has all objects, so it is no example.
const SAMPLES_MIN: usize = 3;

/// Sizes that one point has recorded.
#[derive(Debug, Clone, Copy)]
pub(super) struct SizeSample {
    pub(super) time_ms: u64,
    /// See `Point::place_bytes`.
    pub(super) place_bytes: u64,
    pub(super) sent_bytes: u64,
}

/// Recent need for space. Its values are 0 while they are unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Growth {
    /// Bytes that a backup adds before the old points are deleted: the median of the last three.
    pub(crate) backup_bytes: u64,
    /// Bytes that the backups of a day add beyond those that expiry frees.
    pub(crate) bytes_per_day: u64,
}

impl Growth {
    /// Estimates the growth from samples, the oldest first.
    pub(super) fn of(samples: &[SizeSample]) -> Self {
        let newest_ms = samples.last().map_or(0, |newest| newest.time_ms);
        let is_old = |sample: &SizeSample| sample.time_ms.saturating_add(WINDOW_MS) <= newest_ms;
        let start = samples.iter().rposition(is_old).unwrap_or(0);
        let (_, recent) = samples.split_at(start.min(samples.len().saturating_sub(WINDOW_LEN_MIN)));
        if recent.len() < SAMPLES_MIN {
            return Self::default();
        }
        let last = recent.iter().rev().take(SAMPLES_MIN);
        let mut sent: Vec<u64> = last.map(|sample| sample.sent_bytes).collect();
        sent.sort_unstable();
        Self {
            backup_bytes: sent.get(SAMPLES_MIN / 2).copied().unwrap_or(0),
            bytes_per_day: bytes_per_day(recent),
        }
    }
}

/// Returns the average growth without its largest step, which may be an import or a rotation of the master key. Less
/// than a day is not extrapolated.
fn bytes_per_day(samples: &[SizeSample]) -> u64 {
    let pairs = samples.iter().zip(samples.iter().skip(1));
    let step = |(earlier, later): (&SizeSample, &SizeSample)| {
        let bytes = i128::from(later.place_bytes) - i128::from(earlier.place_bytes);
        (bytes, later.time_ms.saturating_sub(earlier.time_ms))
    };
    let mut steps: Vec<(i128, u64)> = pairs.map(step).collect();
    steps.sort_unstable();
    steps.pop();
    let bytes: i128 = steps.iter().map(|(bytes, _)| bytes).sum();
    let span_ms: i128 = steps.iter().map(|(_, ms)| i128::from(*ms)).sum();
    if span_ms < i128::from(DAY_MS) {
        return 0;
    }
    u64::try_from(bytes * i128::from(DAY_MS) / span_ms).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_growth_of_the_recent_days_counts() {
        let slowed = [0, 50, 100, 150, 151, 152, 153, 154, 155, 156, 157];
        for (step_ms, sizes, bytes_per_day) in [
            (DAY_MS, &[100, 110, 120, 130][..], 10),
            (7 * DAY_MS, &[100, 170, 240, 310, 380], 10),
            (DAY_MS, &[0, 900, 901, 902], 1),
            (DAY_MS, &[100, 100, 100], 0),
            (DAY_MS, &[300, 200, 100], 0),
            (DAY_MS, &slowed, 1),
            (DAY_MS, &[100, 200], 0),
            (1000, &[100, 200, 300, 400], 0),
        ] {
            let sample = |(index, place_bytes): (u64, &u64)| SizeSample {
                time_ms: index * step_ms,
                place_bytes: *place_bytes,
                sent_bytes: if index == 0 { 1000 } else { 7 },
            };
            let samples: Vec<_> = (0..).zip(sizes).map(sample).collect();
            let growth = Growth::of(&samples);
            assert_eq!(growth.bytes_per_day, bytes_per_day, "{sizes:?}");
            assert_eq!(growth.backup_bytes, if sizes.len() > 2 { 7 } else { 0 });
        }
    }
}
