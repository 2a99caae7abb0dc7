//! Looks up settings by name, and converts the user's input to the type of each setting.
//!
//! The list of settings is derived from `Config::default()`. A new setting needs only a field with its scope and
//! secrecy (see the module `declaration`), a default, and a meaning in the row that `make docs` adds to
//! `docs/reference/settings.md`. Its environment variable and its syntax are derived from its name and type (see
//! `Kind::of`).

use std::net::SocketAddr;
use std::sync::LazyLock;

use cairn_runtime::{log_filter, text};
use toml::{Table, Value};

use crate::declaration::{Declaration, Scope, Secrecy, Section};
use crate::values::{self, Parsed};
use crate::{Config, Period, toml_file};

/// Settings that a file or a variable can set, ordered by name.
pub(super) static SETTINGS: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    let mut settings = all_settings();
    settings.retain(|setting| setting.declaration.scope != Scope::StoreOnly);
    settings
});

/// Settings that the store can keep, ordered by name.
pub(super) static STORED_SETTINGS: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    let mut settings = all_settings();
    settings.retain(|setting| setting.declaration.scope != Scope::Node);
    settings
});

fn all_settings() -> Vec<Setting> {
    let config = Config::default();
    let sections = Table::try_from(&config).expect("the defaults are valid TOML values");
    let mut settings = Vec::new();
    for (section, defaults) in &sections {
        let declarations = config
            .section(section)
            .map_or(&[][..], Section::declarations);
        for (key, default) in defaults.as_table().into_iter().flatten() {
            let declaration = declarations.iter().find(|declared| declared.key == key);
            settings.push(Setting {
                name: format!("{section}.{key}"),
                section: section.clone(),
                key: key.clone(),
                declaration: declaration.expect("`section!` declares each field"),
                kind: Kind::of(key, default),
                default: default.clone(),
                may_be_empty: default.is_array() || default.as_str() == Some(""),
            });
        }
    }
    settings
}

/// Returns the name of each setting, with its default in Markdown. The default is empty if the setting is unset, or is
/// determined at the start.
pub fn documented_defaults() -> Vec<(&'static str, String)> {
    let rows = SETTINGS.iter();
    rows.map(|setting| (setting.name.as_str(), markdown(&setting.default)))
        .collect()
}

fn markdown(value: &Value) -> String {
    match value {
        Value::Array(items) => items.iter().map(markdown).collect::<Vec<_>>().join(", "),
        Value::String(text) if text.is_empty() => String::new(),
        Value::String(text) => format!("`{text}`"),
        other => format!("`{other}`"),
    }
}

/// Name and type of a field in a section of `Config`.
#[derive(Debug)]
pub(super) struct Setting {
    /// Name as `section.key`.
    pub(super) name: String,
    pub(super) section: String,
    pub(super) key: String,
    pub(super) declaration: &'static Declaration,
    kind: Kind,
    default: Value,
    /// Whether the empty string is a valid value. If not, an empty string leaves the setting unchanged.
    may_be_empty: bool,
}

/// Unparsed value of a setting, from an environment variable or from the configuration file.
#[derive(Debug)]
pub(super) enum RawValue {
    Text(String),
    List(Vec<String>),
}

/// Syntax of a setting's value.
#[derive(Debug, Clone, Copy)]
enum Kind {
    Boolean,
    Count,
    Size,
    /// Number of milliseconds, or a duration with a unit.
    Duration,
    /// Duration that needs a unit.
    Period,
    Address,
    LogFilter,
    Path,
    /// Free text, or a variant of an enum.
    Text,
    Paths,
    Domains,
    Ports,
    Buckets,
    Networks,
    Texts,
}

impl Kind {
    fn of(key: &str, default: &Value) -> Self {
        match default {
            Value::Boolean(_) => Self::Boolean,
            Value::Integer(_) if key.ends_with("_bytes") => Self::Size,
            Value::Integer(_) if key.ends_with("_ms") => Self::Duration,
            Value::Integer(_) => Self::Count,
            Value::Array(_) if key.ends_with("directories") => Self::Paths,
            Value::Array(_) if key == "domains" => Self::Domains,
            Value::Array(_) if key.ends_with("_ports") => Self::Ports,
            Value::Array(_) if key.ends_with("_buckets") => Self::Buckets,
            Value::Array(_) if key.ends_with("_proxies") || key.ends_with("_networks") => {
                Self::Networks
            }
            Value::Array(_) => Self::Texts,
            Value::String(text) if text.parse::<SocketAddr>().is_ok() => Self::Address,
            Value::String(text) if text.parse::<Period>().is_ok() => Self::Period,
            _ if key.ends_with("_file") || key.ends_with("directory") => Self::Path,
            _ if key == "filter" => Self::LogFilter,
            _ => Self::Text,
        }
    }

    fn read_text(self, typed: &str) -> Parsed<Value> {
        let plain = text::unquote(typed);
        Ok(match self {
            Self::Boolean => values::boolean(plain)?.into(),
            Self::Count => values::count(plain)?.into(),
            Self::Size => values::size(plain)?.into(),
            Self::Duration => values::duration(plain)?.into(),
            Self::Period => Period::parse(plain)?.to_string().into(),
            Self::Address => values::address(plain)?.to_string().into(),
            Self::LogFilter => log_filter::normalize(plain)
                .ok_or(log_filter::EXPECTED)?
                .into(),
            Self::Path => values::path(typed).into(),
            Self::Text => plain.into(),
            Self::Paths => values::paths(typed).into(),
            Self::Domains | Self::Ports | Self::Buckets | Self::Networks | Self::Texts => {
                self.read_list(&[typed.to_owned()])?
            }
        })
    }

    fn read_list(self, typed: &[String]) -> Parsed<Value> {
        let typed = typed.iter().map(String::as_str);
        match self {
            Self::Paths => Ok(typed.map(values::path).collect::<Vec<_>>().into()),
            Self::Texts => Ok(typed.flat_map(values::list).collect::<Vec<_>>().into()),
            Self::Domains => {
                let domains = typed.flat_map(values::list).map(values::domain);
                Ok(domains.collect::<Parsed<Vec<_>>>()?.into())
            }
            Self::Ports => {
                let ports = typed.flat_map(values::words).map(values::port);
                let ports = ports
                    .map(|port| port.map(i64::from).ok())
                    .collect::<Option<Vec<_>>>();
                Ok(ports
                    .ok_or("a list of ports from 1 to 65535, such as [4566, 8333]")?
                    .into())
            }
            Self::Buckets => {
                let buckets = typed.flat_map(values::words);
                let buckets = buckets.map(|bucket| values::default_bucket(bucket).map(|_| bucket));
                Ok(buckets.collect::<Parsed<Vec<_>>>()?.into())
            }
            Self::Networks => {
                let networks = typed.flat_map(values::words);
                let networks = networks.map(|network| values::network(network).map(|_| network));
                Ok(networks.collect::<Parsed<Vec<_>>>()?.into())
            }
            _ => Err("a single value"),
        }
    }
}

impl Setting {
    /// Returns the setting with a name that is written in the code, as `section.key`.
    ///
    /// Panics: if there is no such setting.
    pub(super) fn named(name: &str) -> &'static Self {
        let found = SETTINGS.iter().find(|setting| setting.name == name);
        found.expect("the code names only settings that exist")
    }

    /// Returns the setting that the user probably meant by a mistyped name. The name may also be that of a
    /// variable, without `CAIRN_`.
    pub(super) fn closest(typed: &str) -> Option<&'static Self> {
        let names = SETTINGS.iter().map(|setting| setting.name.as_str());
        let name = toml_file::closest(typed, names)?;
        SETTINGS.iter().find(|setting| setting.name == name)
    }

    /// Whether the value is a list of free texts.
    pub(super) const fn is_list(&self) -> bool {
        matches!(self.kind, Kind::Texts)
    }

    /// Whether the value is a number of bytes.
    pub(super) const fn is_size(&self) -> bool {
        matches!(self.kind, Kind::Size)
    }

    /// Returns the name of the setting's environment variable.
    pub(super) fn variable(&self) -> String {
        format!("CAIRN_{}_{}", self.section, self.key).to_ascii_uppercase()
    }

    /// Converts a value to the setting's type. Returns `None` for an empty value that leaves the setting
    /// unchanged. `found` is the text that error messages show for the value.
    pub(super) fn read(&self, raw: &RawValue, found: &str) -> Result<Option<Value>, String> {
        let value = match raw {
            RawValue::Text(typed) if !self.may_be_empty && text::unquote(typed).is_empty() => {
                return Ok(None);
            }
            RawValue::Text(typed) => self.kind.read_text(typed),
            RawValue::List(typed) => self.kind.read_list(typed),
        };
        match value
            .map_err(str::to_owned)
            .and_then(|value| self.fit(value))
        {
            Ok(value) => Ok(Some(value)),
            Err(expected) if self.declaration.secrecy == Secrecy::Secret => {
                Err(format!("{} must be {expected}", self.name))
            }
            Err(expected) => Err(format!("{} must be {expected}, not {found}", self.name)),
        }
    }

    /// Inserts a value of this setting into a table of sections.
    pub(super) fn insert(&self, sections: &mut Table, value: Value) {
        let section = sections.entry(&self.section).or_insert(Table::new().into());
        if let Value::Table(section) = section {
            section.insert(self.key.clone(), value);
        }
    }

    /// Normalizes a value to the spelling that the field accepts, for example `JSON` to `json` and `true` to
    /// `on`. The error describes the accepted values.
    fn fit(&self, value: Value) -> Result<Value, String> {
        let check = |value: Value| {
            let mut sections = Table::new();
            self.insert(&mut sections, value.clone());
            sections.try_into::<Config>().map(|_| value)
        };
        let Value::String(word) = &value else {
            // The only possible error here is a number that is too large for the type of its field.
            let range = Config::allowed_range(&self.name).unwrap_or("a smaller number");
            return check(value).map_err(|_| range.to_owned());
        };
        let variant = match values::boolean(word) {
            Ok(true) => "on".to_owned(),
            Ok(false) => "off".to_owned(),
            Err(_) => word.to_lowercase(),
        };
        check(value)
            .or_else(|_| check(variant.into()))
            .map_err(|error| {
                // Serde lists the variants: "unknown variant `x`, expected `text` or `json`".
                let variants = error.message().rsplit("expected ").next();
                variants.unwrap_or_default().trim_end().replace('`', "")
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::load;

    #[test]
    fn period_without_a_clear_unit_is_refused() {
        for variable in ["CAIRN_BACKUP_RETENTION", "CAIRN_STORAGE_SCRUB_PERIOD"] {
            let error = load("", &[(variable, "1M")]).unwrap_err().to_string();
            for part in [variable, "minutes", "months", "\"1M\""] {
                assert!(error.contains(part), "{error}");
            }
            assert!(load("", &[(variable, "60000")]).is_err());
        }
        assert!(load("[backup]\nretention = 43200M", &[]).is_err());
        for (typed, read) in [("30D", "30d"), ("1H30M", "90m"), ("PT30M", "30m")] {
            let config = load(&format!("[backup]\nretention = '{typed}'"), &[]).unwrap();
            assert_eq!(config.backup.retention.to_string(), read, "{typed}");
        }
    }

    #[test]
    fn every_setting_reads_its_own_default() {
        for setting in SETTINGS.iter() {
            let default = Config::default().value(&setting.name).unwrap();
            let raw = RawValue::Text(default.to_string());
            assert_eq!(setting.read(&raw, "the default"), Ok(Some(default)));
        }
    }
}
