//! Aliases: variables and command-line options of other S3 servers that `cairn dev` understands, so that it
//! can be started in their place. The roles of a cluster read no aliases.

mod ignored;
mod table;
pub(super) mod variables_file;
mod webhooks;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use cairn_runtime::text;
use cairn_types::mode::Mode;
use toml::Value;

use crate::load::{Assignment, Draft, SettingOrigin};
use crate::settings::{RawValue, Setting};
use crate::{Config, ConfigError, values};

use table::{ALIASES, Alias, Effect, is_of_other_server};

/// Parts of a command line in the form of another S3 server that have no equivalent in `cairn dev`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ForeignCommand {
    /// Whether the command names the program `rustfs`.
    pub is_rustfs: bool,
    /// Names and values of the other server's options.
    pub flags: Vec<(String, String)>,
}

/// Kind of value that follows an option of another S3 server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlagValue {
    /// The option must have a value.
    Required,
    /// The option may be followed by a word such as `true` or `false`. Without one, it means `true`.
    OptionalBoolean,
}

/// Values of the aliases that are set for this process.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Aliases {
    /// Values by name of variable or option. Unknown variables of other servers are included.
    values: BTreeMap<String, String>,
    /// Whether the command line has the form of another S3 server.
    has_foreign_command: bool,
    /// Whether the command or a variable shows that the caller expects `RustFS`.
    pub expects_rustfs: bool,
}

/// Names of the two variables or options that hold a pair of root keys.
#[derive(Debug, Clone, Copy)]
pub(super) struct KeyNames {
    pub(super) access_key: &'static str,
    pub(super) secret_key: &'static str,
    /// Whether the variables are commonly set for other programs, such as S3 clients.
    pub(super) are_shared: bool,
}

/// Returns the kind of value of another S3 server's option, or `None` if `name` is not such an option.
pub fn foreign_flag(name: &str) -> Option<FlagValue> {
    let alias = flags().find(|alias| alias.includes(name))?;
    Some(match alias.effect {
        Effect::Ignored | Effect::Set("dev.expose_console") => FlagValue::OptionalBoolean,
        _ => FlagValue::Required,
    })
}

impl Aliases {
    /// Collects the aliases from the environment of the process and from `command`. Blocks.
    ///
    /// # Errors
    /// When a value is not UTF-8, or the file named by `MINIO_CONFIG_ENV_FILE` is unreadable or invalid.
    pub fn of_process(command: Option<&ForeignCommand>) -> Result<Self, ConfigError> {
        let mut aliases = Self::default();
        for (name, value) in std::env::vars_os() {
            let name = name.to_string_lossy();
            if selects_drop_in_mode(&name) && value.to_str().is_none() {
                return Err(ConfigError::named(&name, "must be UTF-8"));
            }
            aliases.add_variable(&name, &value.to_string_lossy());
        }
        if let Some((name, path)) = aliases.first(Effect::VariablesFile) {
            let read = variables_file::read(Path::new(values::path(path)));
            // As in MinIO, the file overrides the environment.
            for (name, value) in read.map_err(|reason| ConfigError::named(name, reason))? {
                aliases.add_variable(&name, &value);
            }
        }
        if let Some(command) = command {
            aliases.has_foreign_command = true;
            aliases.expects_rustfs |= command.is_rustfs;
            for (name, value) in &command.flags {
                aliases.add_flag(name, value);
            }
        }
        Ok(aliases)
    }

    /// Returns the region that a client's variable suggests for a new store.
    pub fn region_of_new_store(&self) -> Option<&str> {
        let (_, region) = self.first(Effect::RegionOfNewStore)?;
        Some(text::unquote(region)).filter(|region| values::is_plain_name(region))
    }

    /// Returns the ports of the other S3 servers whose typical variables are set. A port may be repeated.
    pub fn expected_ports(&self) -> impl Iterator<Item = u16> {
        ALIASES.iter().filter_map(|alias| {
            let Effect::ExtraPort(port) = alias.effect else {
                return None;
            };
            let is_set = match alias.name.split_once('=') {
                Some((name, value)) => self.raw(name) == Some(value),
                None => self.values.keys().any(|name| alias.includes(name)),
            };
            is_set.then_some(port)
        })
    }

    /// Returns the name of the KMS key that clients expect, and logs that its bytes have no effect. As in MinIO,
    /// the key is open to all callers, unless `config` has an owner for it.
    pub fn add_kms_key(&self, config: &mut Config) -> Option<String> {
        let (name, value) = self.first(Effect::KmsKey)?;
        tracing::warn!(
            name,
            "ignored the bytes of a key in the form NAME:BYTES: the master key protects all keys"
        );
        let (key, _) = text::unquote(value).split_once(':')?;
        if config
            .encryption
            .owners_by_key()
            .iter()
            .all(|(owned, _)| owned != key)
        {
            config.encryption.key_owners.push(format!("{key}=*"));
        }
        Some(key.to_owned())
    }

    /// Whether the command or a variable shows that the server is started in place of another S3 server.
    pub(super) fn select_drop_in_mode(&self) -> bool {
        self.has_foreign_command || self.values.keys().any(|name| selects_drop_in_mode(name))
    }

    /// Returns the value of a variable or option, even if the value is empty.
    pub(super) fn raw(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Returns the path in `MINIO_CONFIG_ENV_FILE`.
    pub(super) fn variables_file(&self) -> Option<&Path> {
        let (_, path) = self.first(Effect::VariablesFile)?;
        Some(Path::new(values::path(path)))
    }

    /// Applies the variables that stand for settings. Blocks.
    pub(super) fn apply_variables(&self, draft: &mut Draft, mode: Mode) -> Result<(), ConfigError> {
        // The order is reversed so that the first alias of a setting is applied last, and therefore wins.
        for alias in variables().rev() {
            match self.apply(alias, draft) {
                Err(error) if alias.is_shared() && !mode.owns_shared_variables() => {
                    draft.warnings.push(error.to_string());
                }
                applied => applied?,
            }
        }
        Ok(())
    }

    /// Applies the command-line options that stand for settings. Blocks.
    pub(super) fn apply_flags(&self, draft: &mut Draft) -> Result<(), ConfigError> {
        flags().rev().try_for_each(|alias| self.apply(alias, draft))
    }

    fn add_variable(&mut self, name: &str, value: &str) {
        if ignored::is_foreign(name) || variables().any(|alias| alias.includes(name)) {
            self.expects_rustfs |= name.starts_with("RUSTFS_");
            self.values.insert(name.to_owned(), value.to_owned());
        }
    }

    /// Records an option. If an option for a list is repeated, its values are joined.
    fn add_flag(&mut self, name: &str, value: &str) {
        let is_list =
            flags().any(|alias| alias.name == name && matches!(alias.effect, Effect::Append(_)));
        let value = match self.raw(name) {
            Some(earlier) if is_list => format!("{earlier},{value}"),
            _ => value.to_owned(),
        };
        self.values.insert(name.to_owned(), value);
    }

    /// Returns the value of an alias, unless it is empty: Docker Compose passes unset variables as empty ones.
    fn get(&self, name: &str) -> Option<&str> {
        self.raw(name)
            .filter(|value| !text::unquote(value).is_empty())
    }

    /// Returns the name and value of the first alias that has this effect and is set.
    fn first(&self, effect: Effect) -> Option<(&'static str, &str)> {
        let mut aliases = ALIASES.iter().filter(|alias| alias.effect == effect);
        aliases.find_map(|alias| Some((alias.name, self.get(alias.name)?)))
    }

    fn apply(&self, alias: &Alias, draft: &mut Draft) -> Result<(), ConfigError> {
        let Some(typed) = self.get(alias.name) else {
            return Ok(());
        };
        let changes = changes(alias, typed, draft);
        let changes = changes.map_err(|reason| ConfigError::named(alias.name, reason))?;
        draft.assign(changes.into_iter().map(|(setting, value)| Assignment {
            setting,
            value,
            origin: SettingOrigin::Variable(alias.name.to_owned()),
        }));
        Ok(())
    }
}

impl KeyNames {
    /// Returns the command-line options with root keys.
    pub(super) fn of_flags() -> impl Iterator<Item = Self> {
        flags().filter_map(Self::of)
    }

    /// Returns the variables with root keys, in order of precedence.
    pub(super) fn of_variables() -> impl Iterator<Item = Self> {
        variables().filter_map(Self::of)
    }

    fn of(alias: &Alias) -> Option<Self> {
        let Effect::Keys(secret_key) = alias.effect else {
            return None;
        };
        Some(Self {
            access_key: alias.name,
            secret_key,
            are_shared: alias.is_shared(),
        })
    }
}

fn flags() -> impl DoubleEndedIterator<Item = &'static Alias> {
    ALIASES.iter().filter(|alias| alias.is_flag())
}

fn variables() -> impl DoubleEndedIterator<Item = &'static Alias> {
    ALIASES.iter().filter(|alias| !alias.is_flag())
}

fn is_known(name: &str) -> bool {
    ALIASES.iter().any(|alias| alias.includes(name))
}

fn selects_drop_in_mode(variable: &str) -> bool {
    is_of_other_server(variable) && is_known(variable)
}

/// Returns the settings that an alias with the value `typed` changes, and their new values. Blocks.
fn changes(
    alias: &Alias,
    typed: &str,
    draft: &mut Draft,
) -> Result<Vec<(&'static Setting, Value)>, String> {
    let read = |name: &str, raw: RawValue| {
        let setting = Setting::named(name);
        let value = setting.read(&raw, &format!("{typed:?}"))?;
        Ok::<_, String>(Vec::from_iter(value.map(|value| (setting, value))))
    };
    match alias.effect {
        Effect::Set(name) => read(name, RawValue::Text(typed.to_owned())),
        Effect::Append(name) => {
            let current = draft.value(Setting::named(name)).and_then(Value::as_array);
            let items = current.into_iter().flatten().filter_map(Value::as_str);
            read(
                name,
                RawValue::List(items.chain([typed]).map(str::to_owned).collect()),
            )
        }
        Effect::Port(name) => {
            let port = values::port(text::unquote(typed))
                .map_err(|expected| format!("must be {expected}, not {typed:?}"))?;
            let current = draft.value(Setting::named(name)).and_then(Value::as_str);
            let current = current.and_then(|address| address.parse().ok());
            let mut address: SocketAddr =
                current.expect("an address setting always has an address");
            address.set_port(port);
            read(name, RawValue::Text(address.to_string()))
        }
        Effect::Directories => {
            let paths = values::words(typed).into_iter().map(str::to_owned);
            read("dev.directories", RawValue::List(paths.collect()))
        }
        Effect::TlsDirectory(certificate, key) => {
            let directory = values::path(typed);
            let [certificate, key] = [certificate, key].map(|file| format!("{directory}/{file}"));
            // The other servers use plain HTTP in this case, and published Compose files rely on that.
            if matches!(Path::new(&certificate).try_exists(), Ok(false)) {
                let name = alias.name;
                draft.warnings.push(format!(
                    "{name} does not enable HTTPS, because {certificate} does not exist"
                ));
                return Ok(Vec::new());
            }
            Ok(vec![
                (
                    Setting::named("s3.tls_certificate_file"),
                    certificate.into(),
                ),
                (Setting::named("s3.tls_key_file"), key.into()),
            ])
        }
        Effect::Keys(_)
        | Effect::KmsKey
        | Effect::IgnoredValue
        | Effect::RegionOfNewStore
        | Effect::VariablesFile
        | Effect::ExtraPort(_)
        | Effect::Ignored => Ok(Vec::new()),
    }
}
