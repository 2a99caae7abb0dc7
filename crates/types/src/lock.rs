//! Object lock: protection of versions against deletion.

use std::num::NonZeroU32;

use crate::time::Timestamp;

/// Retention mode, which determines whether the protection can be bypassed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RetentionMode {
    /// Callers with the permission to bypass governance can remove the version or shorten its retention.
    Governance,
    /// Nobody can remove the version before its retention expires. The retention can only be extended.
    Compliance,
}

/// Protection of a version against deletion until a point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Retention {
    /// Whether the retention can be bypassed (governance) or not (compliance).
    pub mode: RetentionMode,
    /// Time, by the data group's clock, at which the retention expires.
    pub until: Timestamp,
}

/// Duration of a retention.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RetentionPeriod {
    /// Days of 24 hours.
    Days(NonZeroU32),
    /// Years of 365 days.
    Years(NonZeroU32),
}

/// Retention that a bucket applies to new versions without a retention of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct DefaultRetention {
    /// Whether the retention can be bypassed (governance) or not (compliance).
    pub mode: RetentionMode,
    /// Duration, counted from the commit of the version.
    pub period: RetentionPeriod,
}

/// Object lock configuration of a bucket. Once enabled, object lock cannot be disabled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct BucketLock {
    /// Retention for new versions that do not specify their own.
    pub default: Option<DefaultRetention>,
}

/// Protection of a version against deletion, which lasts until the hold is switched off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LegalHold {
    /// The version cannot be deleted.
    On,
    /// The legal hold does not protect the version.
    Off,
}

/// Retention and legal hold of a version.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct ObjectLock {
    /// Retention, kept and shown even after it has expired.
    pub retention: Option<Retention>,
    /// Legal hold; `None` if it was never set.
    pub legal_hold: Option<LegalHold>,
}

impl RetentionPeriod {
    /// Returns `start` plus the period, saturating at the largest timestamp.
    pub fn after(self, start: Timestamp) -> Timestamp {
        const DAY_MS: u64 = 24 * 60 * 60 * 1000;
        let days = match self {
            Self::Days(days) => u64::from(days.get()),
            Self::Years(years) => u64::from(years.get()) * 365,
        };
        start.plus_millis(days.saturating_mul(DAY_MS))
    }
}

impl Retention {
    /// Whether the retention protects its version at `now`. `bypass_governance` is `true` if the request
    /// bypasses governance mode and the caller has the permission to do so.
    pub fn is_in_force(self, now: Timestamp, bypass_governance: bool) -> bool {
        let is_bypassed = self.mode == RetentionMode::Governance && bypass_governance;
        now < self.until && !is_bypassed
    }

    /// Whether `next` may replace the retention at `now`. A retention in force can only be extended, and must
    /// keep its mode.
    pub fn allows_change_to(
        self,
        next: Option<Self>,
        now: Timestamp,
        bypass_governance: bool,
    ) -> bool {
        let is_extended =
            next.is_some_and(|next| next.until >= self.until && next.mode == self.mode);
        is_extended || !self.is_in_force(now, bypass_governance)
    }
}

impl ObjectLock {
    /// Whether the version is protected against deletion at `now`. For `bypass_governance`, see
    /// [`Retention::is_in_force`].
    pub fn prevents_removal(&self, now: Timestamp, bypass_governance: bool) -> bool {
        let is_retained = |retention: Retention| retention.is_in_force(now, bypass_governance);
        self.legal_hold == Some(LegalHold::On) || self.retention.is_some_and(is_retained)
    }

    /// Whether neither a retention nor a legal hold is set. `LegalHold::Off` counts as set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_000);

    fn retention(mode: RetentionMode, until_ms: u64) -> Retention {
        Retention {
            mode,
            until: Timestamp::from_millis(until_ms),
        }
    }

    #[test]
    fn retention_period_counts_days_of_24_hours_and_years_of_365_days() {
        let one = NonZeroU32::MIN;
        assert_eq!(
            RetentionPeriod::Days(one).after(NOW),
            Timestamp::from_millis(86_401_000)
        );
        assert_eq!(
            RetentionPeriod::Years(one).after(NOW),
            Timestamp::from_millis(365 * 86_400_000 + 1_000)
        );
        let longest = RetentionPeriod::Years(NonZeroU32::MAX);
        let latest = Timestamp::from_millis(u64::MAX);
        assert_eq!(longest.after(latest), latest);
    }

    #[test]
    fn retention_protects_until_it_expires_and_governance_can_be_bypassed() {
        use RetentionMode::{Compliance, Governance};
        for (mode, until_ms, bypass, is_protected) in [
            (Compliance, 1_001, false, true),
            (Compliance, 1_001, true, true),
            (Compliance, 1_000, false, false),
            (Governance, 1_001, false, true),
            (Governance, 1_001, true, false),
            (Governance, 1_000, false, false),
        ] {
            let retention = retention(mode, until_ms);
            assert_eq!(
                retention.is_in_force(NOW, bypass),
                is_protected,
                "{retention:?}"
            );
            let lock = ObjectLock {
                retention: Some(retention),
                legal_hold: None,
            };
            assert_eq!(lock.prevents_removal(NOW, bypass), is_protected);
            for (hold, is_held) in [(LegalHold::On, true), (LegalHold::Off, is_protected)] {
                let legal_hold = Some(hold);
                let held = ObjectLock { legal_hold, ..lock };
                assert_eq!(held.prevents_removal(NOW, bypass), is_held);
            }
        }
        assert!(!ObjectLock::default().prevents_removal(NOW, false));
    }

    #[test]
    fn retention_in_force_can_only_be_extended() {
        use RetentionMode::{Compliance, Governance};
        let is_allowed = |mode, next: Option<(RetentionMode, u64)>, bypass| {
            let next = next.map(|(mode, until_ms)| retention(mode, until_ms));
            retention(mode, 2_000).allows_change_to(next, NOW, bypass)
        };
        for mode in [Compliance, Governance] {
            assert!(is_allowed(mode, Some((mode, 2_000)), false));
            assert!(is_allowed(mode, Some((mode, 2_001)), false));
            let other = match mode {
                Governance => Compliance,
                Compliance => Governance,
            };
            for next in [None, Some((mode, 1_999)), Some((other, 3_000))] {
                assert!(!is_allowed(mode, next, false));
                assert_eq!(is_allowed(mode, next, true), mode == Governance);
            }
        }
        assert!(retention(Compliance, 1_000).allows_change_to(None, NOW, false));
    }
}
