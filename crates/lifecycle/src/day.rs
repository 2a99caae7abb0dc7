//! Length of the day by which rules count.

use std::time::Duration;

use cairn_types::time::Timestamp;

/// Length of a day in lifecycle rules and restores. Tests shorten it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Day {
    len_ms: u64,
}

impl Day {
    /// Day of 24 hours.
    pub const REAL: Self = Self { len_ms: 86_400_000 };

    /// Returns a day of this length; `None` unless the length is 100 ms to 24 hours.
    pub fn new(len: Duration) -> Option<Self> {
        let len_ms = u64::try_from(len.as_millis()).ok()?;
        let is_valid = (100..=Self::REAL.len_ms).contains(&len_ms);
        is_valid.then_some(Self { len_ms })
    }

    /// Returns the length of the day.
    pub const fn duration(self) -> Duration {
        Duration::from_millis(self.len_ms)
    }

    /// Returns the end of a period of `days` days. With real days, the end is rounded up to midnight UTC, as
    /// on AWS. Shorter days are not rounded, as in Ceph, so that tests can predict the time. Saturates.
    pub fn after(self, start: Timestamp, days: u32) -> Timestamp {
        let end = start.plus_millis(self.len_ms * u64::from(days));
        if self != Self::REAL {
            return end;
        }
        let midnight = end.as_millis().checked_next_multiple_of(self.len_ms);
        midnight.map_or(end, Timestamp::from_millis)
    }

    /// Returns the earliest time at which a rule with a date applies to a version. A client can thus read
    /// what it has just written although the date has passed, as it can on AWS.
    pub(crate) fn end_of_grace(self, created: Timestamp) -> Timestamp {
        created.plus_millis(self.len_ms.min(60_000))
    }
}

impl Default for Day {
    fn default() -> Self {
        Self::REAL
    }
}
