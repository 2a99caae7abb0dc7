//! Merges the settings from the configuration file and the environment. The origin of each value is recorded
//! for error messages and for the log.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cairn_runtime::text::Position;
use cairn_runtime::trace::{self, TraceError};
use toml::{Table, Value};

use super::settings::Setting;
use super::{Config, Environment, file, values};
use crate::toml_file::Mistake;

/// Reason why a configuration is rejected. Each message is one line that names the file, variable or setting.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConfigError {
    #[error("cannot read the configuration file {}", path.display())]
    Unreadable {
        path: PathBuf,
        source: std::io::Error,
    },
    /// The file is not valid TOML, or has an unknown setting or an invalid value.
    #[error("invalid configuration file {}: {mistake}", path.display())]
    File { path: PathBuf, mistake: Mistake },
    /// A variable names no setting, or has an invalid value.
    #[error("invalid environment variable {name}: {reason}")]
    Variable { name: String, reason: String },
    /// A setting is missing or invalid. `Config::locate` adds the origin of its value.
    #[error("invalid configuration: {setting} {reason}")]
    Value {
        /// Name as `section.key`.
        setting: &'static str,
        /// Description of the problem, worded to follow the setting's name in the message.
        reason: String,
    },
}

/// Value for a setting, already converted to the setting's type.
#[derive(Debug)]
pub(super) struct Assignment {
    pub(super) setting: &'static Setting,
    pub(super) value: Value,
    pub(super) origin: Origin,
}

/// Place where a value was set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Origin {
    File(PathBuf, Position),
    Variable(String),
}

/// Origin of each setting that was set explicitly, keyed by `section.key`.
pub(super) type Origins = BTreeMap<String, Origin>;

impl Config {
    /// Reads the file, if one is given, and applies the environment on top. Blocks.
    pub(crate) fn load(
        file: Option<&Path>,
        environment: &Environment,
    ) -> Result<Self, ConfigError> {
        let mut assignments = file.map(file::read).transpose()?.unwrap_or_default();
        assignments.extend(environment.assignments()?);
        let (mut sections, mut origins) = (Table::new(), Origins::new());
        for assignment in assignments {
            assignment.setting.insert(&mut sections, assignment.value);
            origins.insert(assignment.setting.name.clone(), assignment.origin);
        }
        let values = sections
            .try_into()
            .expect("each value was checked against its field");
        let config = Self { origins, ..values };
        config.check().map_err(|error| config.locate(error))?;
        Ok(config)
    }

    /// Starts logging. Then logs the parsed value of each setting from the file and the environment, and
    /// warns about values that are valid but probably not intended.
    pub(crate) fn start_logging(&self, environment: &Environment) -> Result<(), TraceError> {
        trace::start(self.log.format.into(), &self.log.filter)?;
        let describe = |name: &String| Some(format!("{name}={}", self.value(name)?));
        let settings: Vec<String> = self.origins.keys().filter_map(describe).collect();
        if !settings.is_empty() {
            tracing::info!(settings = %settings.join("; "), "read the configuration");
        }
        environment.log_warnings();
        let region = &self.s3.region;
        if region.contains(char::is_uppercase) {
            tracing::warn!(
                region,
                "s3.region has capital letters: clients must spell it the same way"
            );
        }
        Ok(())
    }

    /// Checks `s3.region` before a cluster is created with it. An existing cluster may have any region.
    pub(crate) fn check_new_region(&self) -> Result<(), ConfigError> {
        let region = &self.s3.region;
        if values::is_plain_name(region) {
            return Ok(());
        }
        Err(self.locate(ConfigError::Value {
            setting: "s3.region",
            reason: format!(
                "must be a name such as us-east-1 (letters, digits, -, _ and .), not {region:?}"
            ),
        }))
    }

    /// Adds the origin of an invalid value to its error: the file and line, or the environment variable.
    /// Other errors, and errors about default values, are returned unchanged.
    pub(super) fn locate(&self, error: ConfigError) -> ConfigError {
        let ConfigError::Value { setting, reason } = &error else {
            return error;
        };
        let reason = format!("{setting} {reason}");
        match self.origins.get(*setting).cloned() {
            Some(Origin::File(path, position)) => ConfigError::File {
                path,
                mistake: Mistake { position, reason },
            },
            Some(Origin::Variable(name)) => ConfigError::Variable { name, reason },
            None => error,
        }
    }
}
