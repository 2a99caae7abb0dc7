//! Settings that concern the whole store, as plain pairs of name and value. `cairn-settings` keeps them in the store.
//!
//! They have the names, parsers and checks of the configuration file. The scope and the secrecy of each are declared
//! beside its field (see the module `declaration`).

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use crate::alerts::{SecretText, WEBHOOKS};
use crate::declaration::{Declaration, Scope, Secrecy, Section};
use crate::events::TARGETS;
use crate::load::SettingOrigin;
use crate::named::{Family, plain};
use crate::replication::REMOTES;
use crate::settings::{RawValue, SETTINGS, STORED_SETTINGS, Setting};
use crate::tiers::TIERS;
use crate::{Config, ConfigError, values};

/// Text that is shown in place of a secret.
pub const HIDDEN: &str = "***";

/// Name of the setting whose default could delete backups.
pub const RETENTION: &str = "backup.retention";

/// Name of the setting that keeps backups by day, week and month.
pub const KEEP: &str = "backup.keep";

/// Maximum length of a value in bytes.
const VALUE_LEN_MAX: usize = 4096;

/// Kinds of named sections that the store keeps.
const FAMILIES: [&Family; 4] = [&WEBHOOKS, &TIERS, &REMOTES, &TARGETS];

/// Values by the full names of their settings. They include secrets, so never log them.
pub type Values = BTreeMap<String, String>;

/// Settings that are checked, agreed on and applied together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Area {
    /// Place and schedule of the backup of everything.
    Backup,
    /// Mail, webhooks and the heartbeat.
    Alerts,
    /// Cold tiers.
    Tiers,
    /// Servers for replicas.
    Remotes,
    /// Receivers of events.
    Targets,
}

/// Store-wide setting that a file or a variable names. Has no `Debug`, because the value may be a secret.
#[derive(Clone)]
pub struct Pin {
    /// Value in the form that [`parse`] returns.
    pub value: String,
    /// File and line, or name of the variable.
    pub origin: String,
}

impl Area {
    /// All areas.
    pub const ALL: [Self; 5] = [
        Self::Backup,
        Self::Alerts,
        Self::Tiers,
        Self::Remotes,
        Self::Targets,
    ];

    /// Returns the area of a setting or a section; `None` if that is not store-wide.
    pub fn of(name: &str) -> Option<Self> {
        let mut areas = Self::ALL.into_iter();
        let found = areas.find(|area| is_within(name, area.section()));
        found.filter(|_| declaration_of(name).is_none_or(|declared| declared.scope != Scope::Node))
    }

    /// Returns the section that contains all settings of the area.
    pub const fn section(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Alerts => "alerts",
            Self::Tiers => TIERS.section,
            Self::Remotes => REMOTES.section,
            Self::Targets => TARGETS.section,
        }
    }

    /// Whether a setting belongs to the area.
    pub fn has(self, name: &str) -> bool {
        Self::of(name) == Some(self)
    }

    /// Whether the gateways of a cluster use the area, and not the metadata nodes.
    pub const fn is_of_gateways(self) -> bool {
        matches!(self, Self::Remotes | Self::Targets)
    }
}

/// Whether `name` is `section` itself, or a setting or section inside it.
pub fn is_within(name: &str, section: &str) -> bool {
    let rest = name.strip_prefix(section);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Returns the section of a setting, such as `tiers.cold`.
pub fn section_of(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(section, _)| section)
}

/// Whether the value of a setting must be sealed, and never be shown. That holds for every unknown name too.
pub fn is_secret(name: &str) -> bool {
    declaration_of(name).is_none_or(|declared| declared.secrecy == Secrecy::Secret)
}

/// Returns the settings that name the receiver of the secret in the setting `name`, or in the file that it names.
pub fn receivers_of(name: &str) -> impl Iterator<Item = String> {
    let keys = declaration_of(name).map_or(&[][..], |declared| declared.sent_to);
    keys.iter().map(move |key| beside(name, key))
}

/// Returns the setting with the user name or access key that is invalid without the secret in the setting `name`.
pub fn login_name_of(name: &str) -> Option<String> {
    Some(beside(name, declaration_of(name)?.login?))
}

/// Returns the text that may be shown for the value of a setting.
pub fn shown<'a>(name: &str, value: &'a str) -> &'a str {
    if is_secret(name) { HIDDEN } else { value }
}

/// Whether a setting describes the backup's place or its keys, and not the schedule.
pub fn is_of_backup_place(name: &str) -> bool {
    Area::Backup.has(name) && declaration_of(name).is_none_or(|declared| !declared.is_schedule)
}

/// Returns the defaults of the store-wide settings with fixed names.
pub fn defaults() -> Values {
    let config = Config::default();
    let names = STORED_SETTINGS.iter().map(|setting| &setting.name);
    let with_default = |name: &String| (name.clone(), config.text_of(name).unwrap_or_default());
    names.map(with_default).collect()
}

/// Checks that `name` is a store-wide setting.
///
/// # Errors
/// One line with advice.
pub fn check_name(name: &str) -> Result<(), String> {
    if stored_setting(name).is_some() {
        return Ok(());
    }
    let typed = name.escape_debug();
    if SETTINGS.iter().any(|setting| setting.name == name) {
        return Err(format!(
            "{typed} is read when a process starts, so the store cannot keep it: set it in the configuration file"
        ));
    }
    let advice = match (split_named(name), Setting::closest(name)) {
        (Some((family, section, key)), _) => {
            let found = match declaration_of(name) {
                Some(_) => family.check_name(section),
                None => family.find(section, key).map(drop),
            };
            match found {
                Ok(()) => return Ok(()),
                Err(advice) => advice,
            }
        }
        (None, Some(meant)) => format!("did you mean {}?", meant.name),
        (None, None) => {
            "the store keeps backup.KEY, alerts.KEY, alerts.webhooks.NAME.KEY, tiers.NAME.KEY, \
                         replication.remotes.NAME.KEY and events.targets.NAME.KEY"
                .to_owned()
        }
    };
    Err(format!("there is no setting {typed}: {advice}"))
}

/// Checks one setting by itself, and returns its value in the form that is stored and compared.
///
/// # Errors
/// One line with advice, which repeats no secret.
pub fn parse(name: &str, typed: &str) -> Result<String, String> {
    check_name(name)?;
    refuse_secret_file(name)?;
    if typed.len() > VALUE_LEN_MAX || typed.contains(char::is_control) {
        return Err(format!(
            "{name} must be one line of at most {VALUE_LEN_MAX} bytes"
        ));
    }
    let value = match stored_setting(name) {
        Some(setting) => parse_fixed(setting, typed)?,
        None => named_text(name, typed),
    };
    if value.is_empty() {
        return Err(format!(
            "{name} needs a value: to remove it, run `cairn admin config unset {name}`"
        ));
    }
    if is_secret(name) && value == HIDDEN {
        return Err(format!("{name} must be the secret itself, not {HIDDEN}"));
    }
    if name.ends_with("_file") && !Path::new(&value).is_absolute() {
        return Err(format!(
            "{name} must be an absolute path on the server, not {value:?}"
        ));
    }
    Ok(value)
}

impl Config {
    /// Returns the store-wide settings that the file and the variables name. An empty value names nothing.
    pub fn pins(&self) -> BTreeMap<String, Pin> {
        let pin_of = |(name, origin): (&String, &SettingOrigin)| {
            Area::of(name)?;
            let origin = match origin {
                SettingOrigin::File(path, position) => {
                    format!("{}, line {}", path.display(), position.line)
                }
                SettingOrigin::Variable(variable) => variable.clone(),
                SettingOrigin::Store => return None,
            };
            let value = self.text_of(name).filter(|value| !value.is_empty())?;
            Some((name.clone(), Pin { value, origin }))
        };
        self.origins.iter().filter_map(pin_of).collect()
    }

    /// Returns these settings with `values` in place of their own in one area. Ignores the values of other areas,
    /// and those that only a later release has.
    ///
    /// # Errors
    /// When the values are invalid together.
    pub fn with_area(&self, area: Area, values: &Values) -> Result<Self, ConfigError> {
        let mut values = values.clone();
        values.retain(|name, _| area.has(name) && check_name(name).is_ok());
        let mut config = self.clone();
        config.clear_area(area, from_fixed(&values)?);
        for (name, value) in &values {
            if let Some((family, section, key)) = split_named(name) {
                (family.set)(&mut config, section, key, value);
            }
            config.origins.insert(name.clone(), SettingOrigin::Store);
        }
        let checked = match area {
            Area::Backup => config.backup.check(),
            Area::Alerts => config.check_alerts(),
            Area::Tiers => config.check_tiers(),
            Area::Remotes => config.check_remotes(),
            Area::Targets => config.check_targets(),
        };
        checked.map_err(name_direct_secret)?;
        Ok(config)
    }

    /// Removes the named sections of an area, and takes its other settings from `fixed`.
    fn clear_area(&mut self, area: Area, fixed: Self) {
        match area {
            Area::Backup => self.backup.take_store_wide(fixed.backup),
            Area::Alerts => {
                self.alerts.take_store_wide(fixed.alerts);
                self.webhooks.clear();
            }
            Area::Tiers => self.tiers.clear(),
            Area::Remotes => self.remotes.clear(),
            // The targets from MinIO's variables have no origin, and stay.
            Area::Targets => self.targets.retain(|name, _| {
                let kind = format!("{}.{name}.type", TARGETS.section);
                !self.origins.contains_key(&kind)
            }),
        }
        self.origins.retain(|name, _| !area.has(name));
    }

    /// Returns the value of a store-wide setting as text, even if it is a secret.
    fn text_of(&self, name: &str) -> Option<String> {
        if let Some(typed) = self.named_values.get(name) {
            return Some(named_text(name, typed.expose()));
        }
        let (section, key) = name.split_once('.')?;
        let field = self.section(section)?.field(key)?;
        if let Some(secret) = field.downcast_ref::<SecretText>() {
            return secret.get().map(str::to_owned);
        }
        match self.value(name)? {
            Value::String(text) => Some(text),
            Value::Array(items) => {
                let texts: Vec<_> = items.iter().filter_map(Value::as_str).collect();
                Some(texts.join(","))
            }
            other => Some(other.to_string()),
        }
    }
}

/// Returns the store-wide setting with a fixed name.
fn stored_setting(name: &str) -> Option<&'static Setting> {
    STORED_SETTINGS.iter().find(|setting| setting.name == name)
}

/// Returns the declaration of a setting. The name of a named section is not checked.
fn declaration_of(name: &str) -> Option<Declaration> {
    if let Some((family, _, key)) = split_named(name) {
        let mut declarations = (family.declarations)().into_iter();
        return declarations.find(|declared| declared.key == key);
    }
    let setting =
        stored_setting(name).or_else(|| SETTINGS.iter().find(|setting| setting.name == name));
    setting.map(|setting| *setting.declaration)
}

/// Returns the full name of `key` in the section of the setting `name`.
fn beside(name: &str, key: &str) -> String {
    format!("{}.{key}", section_of(name))
}

/// Splits the name of a setting in a named section into the kind of section, its name and the key.
fn split_named(name: &str) -> Option<(&'static Family, &str, &str)> {
    FAMILIES.into_iter().find_map(|family| {
        let rest = name.strip_prefix(family.section)?.strip_prefix('.')?;
        let (section, key) = rest.rsplit_once('.')?;
        Some((family, section, key))
    })
}

/// Refuses a setting that names a file with a secret. Its content is sent to a server that the caller chooses, so the
/// root keys would give access to every file that the process can read, such as the master key.
fn refuse_secret_file(name: &str) -> Result<(), String> {
    let declared = declaration_of(name).filter(|declared| declared.secrecy == Secrecy::SecretFile);
    let Some(declared) = declared else {
        return Ok(());
    };
    let instead = declared
        .file_of
        .map_or_default(|key| format!("give the secret itself as {}, or ", beside(name, key)));
    Err(format!(
        "{name} makes the server send one of its files, so no command can set it: {instead}set it in the configuration file"
    ))
}

/// Returns a typed value of a named section without its quotes and brackets.
fn named_text(name: &str, typed: &str) -> String {
    match split_named(name) {
        Some((family, _, key)) if family.lists.contains(&key) => values::list(typed).join(","),
        _ => plain(typed),
    }
}

fn parse_fixed(setting: &Setting, typed: &str) -> Result<String, String> {
    let raw = RawValue::Text(typed.to_owned());
    let Some(value) = setting.read(&raw, &format!("{typed:?}"))? else {
        return Ok(String::new());
    };
    let mut sections = Table::new();
    setting.insert(&mut sections, value);
    let config: Config = sections.try_into().expect("`read` has checked the value");
    Ok(config.text_of(&setting.name).unwrap_or_default())
}

/// Returns the defaults with those of `values` that have fixed names. Their texts are not parsed again, so that a
/// password keeps its quotes.
fn from_fixed(values: &Values) -> Result<Config, ConfigError> {
    let mut sections = Table::new();
    for setting in STORED_SETTINGS.iter() {
        let Some(text) = values.get(&setting.name) else {
            continue;
        };
        let value = match text.parse::<i64>() {
            Ok(bytes) if setting.is_size() => Value::from(bytes),
            _ if setting.is_list() => Value::from(values::list(text)),
            _ => Value::from(text.as_str()),
        };
        setting.insert(&mut sections, value);
    }
    sections.try_into().map_err(|error: toml::de::Error| {
        ConfigError::value("a stored value", format!("is invalid: {}", error.message()))
    })
}

/// Rewords the error about a missing file with a secret, because the store takes the secret itself.
fn name_direct_secret(error: ConfigError) -> ConfigError {
    let ConfigError::Value { setting, reason } = &error else {
        return error;
    };
    let Some(Declaration {
        key,
        file_of: Some(direct),
        ..
    }) = declaration_of(setting)
    else {
        return error;
    };
    let direct = beside(setting, direct);
    match key {
        "password_file" | "secret_key_file" if Area::Targets.has(setting) => {
            ConfigError::value(&direct, reason)
        }
        "secret_key_file" => ConfigError::value(
            &direct,
            "must be set, or else secret_key_file in the configuration file",
        ),
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::load;

    const FILE: &str = "[backup]\ndestination = '/backup'\nretention = '720h'\ninterval = '1s'\n\
                        [alerts]\nsmtp_url = 'mail.invalid'\nmail_to = ['a@b.invalid', 'c@d.invalid']\n\
                        smtp_user = 'me'\nsmtp_password = 'hush'\n\
                        [events.targets.hook]\ntype = 'webhook'\nurl = 'http://hook.invalid/hush'\n";

    fn parsed(pairs: &[(&str, &str)]) -> Values {
        let pairs = pairs.iter();
        pairs
            .map(|(name, typed)| ((*name).to_owned(), parse(name, typed).unwrap()))
            .collect()
    }

    #[test]
    fn pins_name_their_origin_and_give_the_same_settings_again() {
        let variables = [
            ("CAIRN_ALERTS_WEBHOOKS_CHAT_URL", "'https://a.invalid/hush'"),
            ("CAIRN_BACKUP_ENDPOINT", ""),
        ];
        let config = load(FILE, &variables).unwrap();
        let pins = config.pins();
        assert_eq!(pins[RETENTION].value, "30d");
        assert!(pins[RETENTION].origin.ends_with("cairn.toml, line 3"));
        assert_eq!(pins["alerts.webhooks.chat.url"].origin, variables[0].0);
        assert!(!pins.contains_key("backup.interval") && !pins.contains_key("backup.endpoint"));

        let values: Values = pins
            .into_iter()
            .map(|(name, pin)| (name, pin.value))
            .collect();
        let mut again = load("[backup]\ninterval = '1s'", &[]).unwrap();
        for area in Area::ALL {
            again = again.with_area(area, &values).unwrap();
        }
        assert_eq!(
            (again.backup, again.alerts, again.webhooks, again.targets),
            (
                config.backup,
                config.alerts,
                config.webhooks,
                config.targets
            )
        );
        let mut shown = values.iter().map(|(name, value)| shown(name, value));
        assert!(shown.all(|text| !text.contains("hush")));
    }

    #[test]
    fn mistakes_get_advice_and_show_no_secret() {
        for (name, typed, expected) in [
            ("backup.retension", "30d", "did you mean backup.retention?"),
            (RETENTION, "30", "a duration with a unit"),
            (RETENTION, "1M", "M may mean minutes"),
            ("backup.full_interval", "1M", "M may mean minutes"),
            (RETENTION, "", "config unset"),
            ("backup.on_disks", "false", "configuration file"),
            ("s3.region", "eu-1", "configuration file"),
            ("tiers.Cold.url", "s3://b", "a-z, 0-9 and -"),
            ("tiers.cold.password", "hush", "a tier has"),
            ("events.targets.a.secret_key", "hush", "a target has"),
            ("backup.ca_file", "ca.pem", "absolute path"),
            ("alerts.webhooks.a.token_file", "/key", "a.token, or set"),
            ("events.targets.a.token_file", "/key", "a.secret, or set"),
            ("events.targets.a.key_file", "/key", "it: set it in the"),
            ("backup.web_identity_token_file", "/key", "no command can"),
            ("alerts.smtp_password", "hush\nhush", "one line"),
            ("alerts.smtp_password", HIDDEN, "the secret itself"),
        ] {
            let error = parse(name, typed).unwrap_err();
            assert!(
                error.contains(expected) && !error.contains("hush"),
                "{error}"
            );
        }
    }

    /// Returns the names of all settings that the store can keep, with `a` for the name of a section.
    fn stored_names() -> Vec<String> {
        let mut names: Vec<String> = defaults().into_keys().collect();
        for family in FAMILIES {
            let declarations = (family.declarations)().into_iter();
            names.extend(
                declarations.map(|declared| format!("{}.a.{}", family.section, declared.key)),
            );
        }
        names
    }

    #[test]
    fn secrets_are_the_declared_ones_and_all_unknown_names() {
        let mut secrets = stored_names();
        secrets.retain(|name| is_secret(name));
        secrets.sort();
        let expected = [
            "alerts.heartbeat_url",
            "alerts.smtp_password",
            "alerts.webhooks.a.token",
            "alerts.webhooks.a.url",
            "backup.secret_key",
            "events.targets.a.secret",
            "events.targets.a.url",
            "replication.remotes.a.secret_key",
            "tiers.a.secret_key",
        ];
        assert_eq!(secrets, expected);
        assert!(is_secret("backup.password") && is_secret("tiers.a.password"));
        assert!(!is_secret("s3.region"));
    }

    #[test]
    fn declarations_agree_with_types_and_areas() {
        let config = Config::default();
        for setting in SETTINGS.iter().chain(STORED_SETTINGS.iter()) {
            let name = &setting.name;
            let section = config.section(&setting.section).unwrap();
            // The type keeps a secret out of the log and out of `Debug`.
            let is_hidden = section.field(&setting.key).unwrap().is::<SecretText>();
            assert_eq!(is_secret(name), is_hidden, "{name}");
            let is_of_node = setting.declaration.scope == Scope::Node;
            assert_eq!(Area::of(name).is_none(), is_of_node, "{name}");
        }
        for name in stored_names() {
            let declared = declaration_of(&name).unwrap();
            assert!(Area::of(&name).is_some(), "{name}");
            let mut keys = declared.login.into_iter().chain(declared.file_of);
            assert!(
                keys.all(|key| check_name(&beside(&name, key)).is_ok()),
                "{name}"
            );
            let is_sent = name.ends_with("_file") && declared.key != "ca_file";
            assert_eq!(declared.secrecy == Secrecy::SecretFile, is_sent, "{name}");
        }
    }

    #[test]
    fn stored_secret_key_reaches_the_backup_and_no_file_can_have_it() {
        let values = parsed(&[("backup.secret_key", "hush")]);
        let config = Config::default().with_area(Area::Backup, &values).unwrap();
        assert_eq!(config.backup.secret_key.get(), Some("hush"));
        assert!(load("[backup]\nsecret_key = 'hush'", &[]).is_err());
    }

    #[test]
    fn every_secret_has_a_receiver_or_is_an_address() {
        let mut names = stored_names();
        names.retain(|name| is_secret(name) || name.ends_with("_file"));
        // TLS never sends a private key.
        let unsent = ["url", "url_file", ".ca_file", ".cert_file", ".key_file"];
        names.retain(|name| !unsent.iter().any(|end| name.ends_with(end)));
        for name in &names {
            let mut receivers = receivers_of(name).peekable();
            assert!(receivers.peek().is_some(), "{name}");
            assert!(receivers.all(|name| check_name(&name).is_ok()), "{name}");
        }
    }

    #[test]
    fn bucket_needs_its_secret_key_from_exactly_one_source() {
        let mut pairs = vec![
            ("tiers.cold.url", "s3://cold"),
            ("tiers.cold.endpoint", "https://s3.invalid"),
            ("tiers.cold.access_key", "key"),
        ];
        let check = |pairs: &[_]| Config::default().with_area(Area::Tiers, &parsed(pairs));
        let error = check(&pairs).unwrap_err().to_string();
        assert!(
            error.contains("tiers.cold.secret_key must be set"),
            "{error}"
        );
        pairs.push(("tiers.cold.secret_key", "hush"));
        assert!(!format!("{:?}", check(&pairs).unwrap()).contains("hush"));
        let mut with_pin = parsed(&pairs);
        with_pin.insert("tiers.cold.secret_key_file".to_owned(), "/a".to_owned());
        assert!(Config::default().with_area(Area::Tiers, &with_pin).is_err());
    }

    #[test]
    fn target_takes_its_password_as_a_secret() {
        let mut pairs = vec![
            ("events.targets.a.type", "kafka"),
            ("events.targets.a.url", "kafka://a.invalid"),
            ("events.targets.a.topic", "files"),
            ("events.targets.a.username", "me"),
        ];
        let check = |pairs: &[_]| Config::default().with_area(Area::Targets, &parsed(pairs));
        let error = check(&pairs).unwrap_err().to_string();
        assert!(error.contains("a.secret must be set"), "{error}");
        pairs.push(("events.targets.a.secret", "hush"));
        let secret = check(&pairs).unwrap().targets["a"].secret().cloned();
        assert_eq!(secret.unwrap().expose(), "hush");
        assert_eq!(shown("events.targets.a.secret", "hush"), HIDDEN);
        pairs.remove(3);
        let error = check(&pairs).unwrap_err().to_string();
        assert!(error.contains("a.username must be set"), "{error}");
    }

    #[test]
    fn stored_name_that_is_no_setting_does_not_hide_the_stored_backup() {
        let mut values = parsed(&[
            ("backup.destination", "/new"),
            (RETENTION, "9d"),
            (KEEP, "weekly:4"),
            ("backup.capacity_bytes", "1KiB"),
        ]);
        values.insert("backup.url".to_owned(), "/old".to_owned());
        let config = Config::default().with_area(Area::Backup, &values);
        let backup = config.unwrap().backup;
        assert_eq!((backup.keep.weekly, backup.capacity_bytes), (4, 1024));
        assert_eq!(backup.destination, "/new");
        assert_eq!(backup.retention.to_string(), "9d");
    }
}
