//! Settings of lifecycle rules: the section `[lifecycle]`.

use cairn_lifecycle::Day;
use serde::{Deserialize, Serialize};

use crate::declaration::section;
use crate::{Config, ConfigError, Environment, Period};

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct LifecycleSection {
        /// Length of a day in rules and restores. Shorter days are meant for tests.
        #[setting(Node, Public)]
        day: Period,
    }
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

impl Config {
    /// Refuses a short `lifecycle.day` for `cairn serve` and the roles of a cluster, where it would delete real objects
    /// early. The project's own tests of these lift the check with `CAIRN_TEST_SHORT_DAYS`.
    ///
    /// # Errors
    /// When the day is shortened.
    pub fn require_real_days(&self, environment: &Environment) -> Result<(), ConfigError> {
        if self.lifecycle.day() == Day::REAL || environment.get("TEST_SHORT_DAYS").is_some() {
            return Ok(());
        }
        let reason =
            "is for tests, because it deletes objects early: remove it, or use `cairn dev`";
        Err(self.invalid("lifecycle.day", reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_day_is_refused_outside_the_tests_of_the_project() {
        let short = ("CAIRN_LIFECYCLE_DAY", "1s");
        for (variables, is_accepted) in [
            (&[("CAIRN_LIFECYCLE_DAY", "1d")][..], true),
            (&[short], false),
            (&[short, ("CAIRN_TEST_SHORT_DAYS", "1")], true),
        ] {
            let environment = Environment::from_pairs(variables);
            let config = Config::load(None, &environment).unwrap();
            let checked = config.require_real_days(&environment);
            assert_eq!(checked.is_ok(), is_accepted, "{variables:?}");
        }
    }
}
