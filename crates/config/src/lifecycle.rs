//! Settings of lifecycle rules: the section `[lifecycle]`.

use cairn_lifecycle::Day;
use serde::{Deserialize, Serialize};

use crate::{ConfigError, Period};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LifecycleSection {
    /// Length of a day in rules and restores. Shorter days are meant for tests.
    day: Period,
}

impl Default for LifecycleSection {
    fn default() -> Self {
        let day = Period::from_secs(86_400);
        Self { day }
    }
}

impl LifecycleSection {
    pub fn day(&self) -> Day {
        // An invalid length was refused by `check`.
        Day::new(self.day.get()).unwrap_or_default()
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        match Day::new(self.day.get()) {
            Some(_) => Ok(()),
            None => Err(ConfigError::value(
                "lifecycle.day",
                format!("must be 100ms to 1d, not {}", self.day),
            )),
        }
    }
}
