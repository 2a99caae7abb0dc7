//! The operator's targets by name.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_config::event_target::{SettingError, TargetSettings};
use cairn_runtime::{RwLock, SharedClock};

use crate::Target;

/// All targets in the configuration of a process. Clones share the set and its connections.
#[derive(Debug, Clone, Default)]
pub struct Targets(Arc<RwLock<BTreeMap<String, Target>>>);

/// Setting of a target that is invalid, or names an unusable file.
#[derive(Debug, thiserror::Error)]
#[error("events.targets.{name}.{mistake}")]
pub struct OpenError {
    name: String,
    mistake: SettingError,
}

impl Targets {
    /// Checks the settings and their files. Blocks while it reads them, and connects to no server.
    ///
    /// # Errors
    /// The first mistake.
    pub fn new(
        settings: &BTreeMap<String, TargetSettings>,
        clock: &SharedClock,
    ) -> Result<Self, OpenError> {
        let mut targets = BTreeMap::new();
        for (name, settings) in settings {
            let target = Target::open(name, settings, clock).map_err(|mistake| OpenError {
                name: name.clone(),
                mistake,
            })?;
            targets.insert(normalize(name), target);
        }
        Ok(Self(Arc::new(RwLock::new(targets))))
    }

    /// Finds a target, also by the spelling of its name in a variable, which MinIO's ARNs have.
    pub fn get(&self, name: &str) -> Option<Target> {
        self.0.read().get(&normalize(name)).cloned()
    }

    /// Returns the targets in the order of their names.
    pub fn list(&self) -> Vec<Target> {
        self.0.read().values().cloned().collect()
    }

    /// Gives this value and its clones the targets of `newer`. Running deliveries end with their former target.
    pub fn replace(&self, newer: &Self) {
        let targets = newer.0.read().clone();
        *self.0.write() = targets;
    }
}

fn normalize(name: &str) -> String {
    name.to_ascii_lowercase().replace('_', "-")
}
