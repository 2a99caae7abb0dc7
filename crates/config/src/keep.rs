//! The setting `backup.keep`, which keeps one backup of each day, week or month for longer.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

const EXPECTED: &str = "counts from 1 to 9999 for daily, weekly or monthly, each at most once, such as \"daily:14,weekly:8,monthly:12\"";

const COUNT_MAX: u16 = 9999;

/// Numbers of days, weeks and months for which the first backup of each stays. Written as `daily:14,monthly:12`,
/// without the counts that are 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Keep {
    /// Number of days.
    pub daily: u16,
    /// Number of weeks.
    pub weekly: u16,
    /// Number of months.
    pub monthly: u16,
}

impl Keep {
    /// Whether any count is below that of `other`.
    pub const fn is_lower_than(self, other: Self) -> bool {
        self.daily < other.daily || self.weekly < other.weekly || self.monthly < other.monthly
    }

    /// Parses rules such as `daily:14,monthly:12`; `None` if they are invalid.
    pub fn parse(typed: &str) -> Option<Self> {
        let mut keep = Self::default();
        let rules = typed.split(',').map(str::trim);
        for rule in rules.filter(|rule| !rule.is_empty()) {
            let (period, count) = rule.split_once([':', '='])?;
            let field = match period.trim_end() {
                "daily" => &mut keep.daily,
                "weekly" => &mut keep.weekly,
                "monthly" => &mut keep.monthly,
                _ => return None,
            };
            let count: u16 = count.trim_start().parse().ok()?;
            if *field != 0 || !(1..=COUNT_MAX).contains(&count) {
                return None;
            }
            *field = count;
        }
        Some(keep)
    }
}

impl fmt::Display for Keep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rules = [
            ("daily", self.daily),
            ("weekly", self.weekly),
            ("monthly", self.monthly),
        ];
        let used = rules.into_iter().filter(|(_, count)| *count > 0);
        let texts: Vec<_> = used
            .map(|(period, count)| format!("{period}:{count}"))
            .collect();
        f.write_str(&texts.join(","))
    }
}

impl Serialize for Keep {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Keep {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let typed = String::deserialize(deserializer)?;
        Self::parse(&typed).ok_or_else(|| de::Error::custom(format!("expected {EXPECTED}")))
    }
}

#[cfg(test)]
mod tests {
    use crate::store_wide::{KEEP, parse};

    #[test]
    fn rules_are_stored_in_one_form_and_mistakes_get_an_example() {
        for (typed, stored) in [
            ("monthly:12", "monthly:12"),
            ("Monthly=12, daily: 7", "daily:7,monthly:12"),
        ] {
            assert_eq!(parse(KEEP, typed).unwrap(), stored);
        }
        for wrong in [
            "12",
            "yearly:2",
            "daily:0",
            "daily:-1",
            "daily:10000",
            "daily:7d",
            "daily:7,daily:8",
            "daily:7 weekly:4",
        ] {
            let error = parse(KEEP, wrong).unwrap_err();
            assert!(error.contains("daily:14,weekly:8"), "{error}");
        }
    }
}
