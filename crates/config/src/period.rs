//! Durations that people type with a unit, in settings and in options.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use cairn_runtime::text;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::values::{self, Parsed};

const EXPECTED: &str = "a duration with a unit, such as \"30d\" (ms, s, m for minutes, h, d)";

/// Units in milliseconds, the largest first.
const UNITS: [(u64, &str); 4] = [
    (86_400_000, "d"),
    (3_600_000, "h"),
    (60_000, "m"),
    (1000, "s"),
];

/// Duration of whole milliseconds, written as `500ms`, `10m` or `14d`. A number other than 0 is rejected
/// without a unit, because the name of the setting does not imply one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Period {
    millis: u64,
}

impl Period {
    /// Creates a period of whole seconds.
    pub const fn from_secs(seconds: u64) -> Self {
        Self {
            millis: seconds * 1000,
        }
    }

    /// Returns the length.
    pub const fn get(self) -> Duration {
        Duration::from_millis(self.millis)
    }

    pub(super) fn parse(typed: &str) -> Parsed<Self> {
        let plain = text::unquote(typed);
        if values::minutes_or_months(plain).is_some() {
            return Err(values::MINUTES_OR_MONTHS);
        }
        if matches!(values::count(plain), Ok(1..)) {
            return Err(EXPECTED);
        }
        let millis = values::duration(&plain.to_lowercase()).map_err(|_| EXPECTED)?;
        Ok(Self {
            millis: millis.unsigned_abs(),
        })
    }
}

impl FromStr for Period {
    type Err = String;

    fn from_str(typed: &str) -> Result<Self, String> {
        Self::parse(typed).map_err(|expected| format!("must be {expected}"))
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fits = |(size, _): &(u64, &str)| self.millis > 0 && self.millis.is_multiple_of(*size);
        let (size, unit) = UNITS.into_iter().find(fits).unwrap_or((1, "ms"));
        write!(f, "{}{unit}", self.millis / size)
    }
}

impl Serialize for Period {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Period {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let typed = String::deserialize(deserializer)?;
        Self::parse(&typed).map_err(|expected| de::Error::custom(format!("expected {expected}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn period_needs_a_unit_and_is_shown_in_the_largest_that_fits() {
        for (typed, shown) in [
            ("500ms", "500ms"),
            ("600s", "10m"),
            ("1h 30m", "90m"),
            ("'14d'", "14d"),
            ("0", "0ms"),
        ] {
            assert_eq!(typed.parse::<Period>().unwrap().to_string(), shown);
        }
        for wrong in ["", "600", "-1s", "soon", "1M"] {
            assert!(wrong.parse::<Period>().is_err(), "{wrong}");
        }
    }
}
