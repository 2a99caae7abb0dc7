//! Merges the settings from the configuration file, the aliases and the environment. The origin of each value
//! is recorded for error messages and for the log.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cairn_runtime::text::Position;
use cairn_runtime::trace::{self, TraceError};
use cairn_types::mode::Mode;
use toml::{Table, Value};

use crate::settings::Setting;
use crate::toml_file::Mistake;
use crate::{
    Aliases, Config, Environment, LoadedFile, RemoteBucket, StartFiles, file, keys, values,
};

/// Reason why a configuration is rejected. Each message is one line that names the file, variable or setting.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the fields")]
pub enum ConfigError {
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
    /// A command-line option of another S3 server has an invalid value.
    #[error("invalid option {name}: {reason}")]
    Flag { name: String, reason: String },
    /// A setting is missing or invalid. `Config::locate` adds the origin of its value.
    #[error("invalid configuration: {setting} {reason}")]
    Value {
        /// Name as `section.key`.
        setting: String,
        /// Description of the problem, worded to follow the setting's name in the message.
        reason: String,
    },
}

impl ConfigError {
    /// Creates the error for a setting, given as `section.key`.
    pub(super) fn value(setting: &str, reason: impl Into<String>) -> Self {
        let setting = setting.to_owned();
        let reason = reason.into();
        Self::Value { setting, reason }
    }

    /// Creates the error for an environment variable, or for a command-line option if `name` begins with `--`.
    pub(super) fn named(name: &str, reason: impl Into<String>) -> Self {
        let name = name.to_owned();
        let reason = reason.into();
        if name.starts_with("--") {
            Self::Flag { name, reason }
        } else {
            Self::Variable { name, reason }
        }
    }
}

/// Value for a setting, already converted to the setting's type.
#[derive(Debug)]
pub(super) struct Assignment {
    pub(super) setting: &'static Setting,
    pub(super) value: Value,
    pub(super) origin: SettingOrigin,
}

/// Place in which a value was set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SettingOrigin {
    File(PathBuf, Position),
    /// Name of an environment variable, or of a command-line option of another S3 server.
    Variable(String),
    /// Record of the store-wide settings.
    Store,
}

/// Origin of each setting that was set explicitly, keyed by `section.key`.
pub(super) type SettingOrigins = BTreeMap<String, SettingOrigin>;

/// Values of all settings while their sources are applied, from the lowest precedence to the highest.
pub(super) struct Draft {
    sections: Table,
    origins: SettingOrigins,
    /// Problems that do not stop the start.
    pub(super) warnings: Vec<String>,
}

impl Draft {
    fn new(defaults: &Config) -> Self {
        Self {
            sections: Table::try_from(defaults).expect("the defaults are valid TOML values"),
            origins: SettingOrigins::new(),
            warnings: Vec::new(),
        }
    }

    /// Returns the current value of a setting.
    pub(super) fn value(&self, setting: &Setting) -> Option<&Value> {
        self.sections.get(&setting.section)?.get(&setting.key)
    }

    /// Replaces the values of settings, in order.
    pub(super) fn assign(&mut self, assignments: impl IntoIterator<Item = Assignment>) {
        for one in assignments {
            one.setting.insert(&mut self.sections, one.value);
            self.origins.insert(one.setting.name.clone(), one.origin);
        }
    }
}

impl Config {
    /// Reads the file, if one is given, and applies the `CAIRN_` variables on top. The result has the mode of a
    /// cluster until `set_mode` changes that. Blocks.
    ///
    /// # Errors
    /// When the file cannot be read, or a setting is unknown or invalid.
    pub fn load(file: Option<&Path>, environment: &Environment) -> Result<Self, ConfigError> {
        Self::merge(file, environment, &Aliases::default(), |_| Mode::Cluster)
    }

    /// Like `load`, for `cairn dev`: also applies the variables and command-line options of other S3 servers. These,
    /// or `dev.container`, select drop-in mode. Blocks.
    ///
    /// # Errors
    /// See `load`.
    pub fn load_with_aliases(
        file: Option<&Path>,
        environment: &Environment,
        aliases: &Aliases,
    ) -> Result<Self, ConfigError> {
        Self::merge(file, environment, aliases, |is_container| {
            if is_container || aliases.select_drop_in_mode() {
                Mode::DropIn
            } else {
                Mode::Dev
            }
        })
    }

    /// Applies all sources, and checks the result. `choose_mode` gets the value of `dev.container`.
    pub(super) fn merge(
        file: Option<&Path>,
        environment: &Environment,
        aliases: &Aliases,
        choose_mode: impl FnOnce(bool) -> Mode,
    ) -> Result<Self, ConfigError> {
        let paths = file.into_iter().chain(aliases.variables_file());
        let paths = paths
            .map(Path::to_owned)
            .chain(keys::named_files(environment, aliases));
        let start_files = StartFiles::record(paths);
        let (from_file, named_of_file) = file.map(file::read).transpose()?.unwrap_or_default();
        let of_file = (from_file.as_slice(), named_of_file.as_slice());
        let loaded_file =
            file.and_then(|path| LoadedFile::record(path, of_file, environment, aliases));
        let from_environment = environment.assignments()?;
        // `dev.container` selects the defaults, so it is needed before all other settings.
        let mut assignments = from_file.iter().chain(&from_environment);
        let container = assignments.rfind(|assignment| assignment.setting.name == "dev.container");
        let is_container = container.is_some_and(|last| last.value.as_bool() == Some(true));
        let defaults = if is_container {
            Self::container_defaults()
        } else {
            Self::default()
        };
        let mode = choose_mode(is_container);

        let mut draft = Draft::new(&defaults);
        draft.assign(from_file);
        aliases.apply_variables(&mut draft, mode)?;
        draft.assign(from_environment);
        aliases.apply_flags(&mut draft)?;
        let values = draft.sections.try_into();
        let mut config = Self {
            start_files,
            loaded_file,
            origins: draft.origins,
            warnings: draft.warnings,
            ..values.expect("each value was checked against its field")
        };
        config.assign_named(
            named_of_file
                .into_iter()
                .chain(environment.named_assignments()),
        );
        let checked = config.apply_serve_section().and_then(|()| config.check());
        checked.map_err(|error| config.locate(error))?;
        config.set_mode(mode)?;
        Ok(config)
    }

    /// Starts logging. Then logs the parsed value of each setting from the file and the environment, and
    /// warns about values that are valid but probably not intended. The crates in `silenced` log
    /// nothing, whatever `log.filter` selects.
    ///
    /// # Errors
    /// When `log.filter` is invalid.
    pub fn start_logging(
        &self,
        environment: &Environment,
        silenced: &[&str],
    ) -> Result<(), TraceError> {
        trace::start(
            self.log.format.into(),
            self.log.output.into(),
            &self.log.filter,
            silenced,
        )?;
        let describe = |name: &String| Some(format!("{name}={}", self.value(name)?));
        let settings: Vec<String> = self.origins.keys().filter_map(describe).collect();
        if !settings.is_empty() {
            tracing::info!(settings = %settings.join("; "), "read the configuration");
        }
        for (tier, RemoteBucket { url, endpoint, .. }) in &self.tiers {
            tracing::info!(tier, url, endpoint, "read the settings of a cold tier");
        }
        for (remote, settings) in &self.remotes {
            let endpoint = &settings.server.endpoint;
            tracing::info!(remote, endpoint, "read the settings of a remote");
        }
        for (provider, settings) in &self.oidc {
            let audiences = settings.audiences.join(",");
            tracing::info!(provider, audiences, "read the settings of an OIDC provider");
        }
        environment.log_warnings();
        for warning in &self.warnings {
            tracing::warn!(%warning, "ignored a setting of another S3 server");
        }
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
    ///
    /// # Errors
    /// When the name is not plain.
    pub fn check_new_region(&self) -> Result<(), ConfigError> {
        let region = &self.s3.region;
        if values::is_plain_name(region) {
            return Ok(());
        }
        let reason = format!(
            "must be a name such as us-east-1 (letters, digits, -, _ and .), not {region:?}"
        );
        Err(self.invalid("s3.region", reason))
    }

    /// Returns the error for an invalid setting, with the origin of the value. `reason`
    /// continues a sentence that begins with `setting`, which is given as `section.key`.
    pub fn invalid(&self, setting: &str, reason: impl Into<String>) -> ConfigError {
        self.locate(ConfigError::value(setting, reason))
    }

    /// Adds the origin of an invalid value to its error: the file and line, or the environment variable.
    /// Other errors, and errors about default values, are returned unchanged.
    pub(super) fn locate(&self, error: ConfigError) -> ConfigError {
        let ConfigError::Value { setting, reason } = &error else {
            return error;
        };
        let reason = format!("{setting} {reason}");
        match self.origins.get(setting).cloned() {
            Some(SettingOrigin::File(path, position)) => ConfigError::File {
                path,
                mistake: Mistake { position, reason },
            },
            Some(SettingOrigin::Variable(name)) => ConfigError::named(&name, reason),
            Some(SettingOrigin::Store) | None => error,
        }
    }
}
