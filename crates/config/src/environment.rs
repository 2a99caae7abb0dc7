//! Reads the environment variables whose names begin with `CAIRN_`.

use std::io;
use std::path::Path;

use cairn_runtime::text;

use crate::aliases::variables_file;
use crate::load::{Assignment, SettingOrigin};
use crate::named::{FAMILIES, NamedAssignment, NamedSetting};
use crate::settings::{RawValue, SETTINGS, Setting};
use crate::{ConfigError, toml_file, values};

/// Environment variables whose names begin with `CAIRN_`, in any case.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Environment(Vec<(String, String)>);

/// Variables that contain the root keys or name files with them, without the prefix `CAIRN_`.
const ROOT_KEYS: [&str; 4] = [
    "ROOT_ACCESS_KEY",
    "ROOT_SECRET_KEY",
    "ROOT_ACCESS_KEY_FILE",
    "ROOT_SECRET_KEY_FILE",
];

/// Variable with the master key, without the prefix `CAIRN_`.
const MASTER_KEY: &str = "MASTER_KEY";

/// Variables of `cairn admin` and of the tools that build, test and release Cairn, which servers ignore. So are all
/// that begin with `CAIRN_TEST_`.
const TOOL_VARIABLES: [&str; 11] = [
    "BIN",
    "BINARIES",
    "BUILD_ARGUMENTS",
    "BUILD_COMMIT",
    "CACHE",
    "CLUSTER",
    "IMAGE",
    "IMAGE_NAME",
    "MAINTAINER",
    "SIM_SEED",
    "TAG",
];

/// Hints for unknown variables. Each entry maps words that other servers use in their variable names to the
/// equivalent variable of Cairn. The first matching entry is used.
const SYNONYMS: [(&[&str], &str); 7] = [
    (&["SECRET", "PASSWORD"], "CAIRN_ROOT_SECRET_KEY"),
    (&["USER", "USERNAME", "ACCESS"], "CAIRN_ROOT_ACCESS_KEY"),
    (&["LEVEL", "LOGLEVEL"], "CAIRN_LOG_FILTER"),
    (&["CERT", "CERTIFICATE"], "CAIRN_S3_TLS_CERTIFICATE_FILE"),
    (&["CONSOLE"], "CAIRN_CONSOLE_ADDRESS"),
    (&["PORT", "LISTEN"], "CAIRN_S3_ADDRESS"),
    (
        &["VOLUMES", "DATA"],
        "CAIRN_DEV_DIRECTORIES or CAIRN_STORAGE_DIRECTORIES",
    ),
];

/// Advice for an unknown variable that resembles no known one.
const GENERAL_ADVICE: &str = "unset it, or give it a name that does not begin with CAIRN_";

/// Classification of an environment variable by its name.
enum Meaning {
    Setting(&'static Setting),
    Named(NamedSetting),
    /// A valid variable that is not a setting: it holds a root key or the master key, or it belongs to
    /// Kubernetes, Docker or the development tools.
    Known,
    /// Any other variable with the prefix `CAIRN_`. The string is advice for the user.
    Unknown(String),
    /// A variable whose prefix is not exactly `CAIRN_`.
    Foreign,
}

impl Environment {
    /// Reads the environment of the process.
    ///
    /// # Errors
    /// When a value is not UTF-8.
    pub fn of_process() -> Result<Self, ConfigError> {
        let mut variables = Vec::new();
        for (name, value) in std::env::vars_os() {
            let name = name.to_string_lossy();
            // The name is trimmed because the first name in a `.env` file may begin with a byte-order mark.
            // Such a variable is collected so that it causes a warning.
            if text::trim(&name).to_ascii_uppercase().starts_with("CAIRN_") {
                if name.starts_with("CAIRN_") && value.to_str().is_none() {
                    return Err(ConfigError::named(&name, "must be UTF-8"));
                }
                variables.push((name.into_owned(), value.to_string_lossy().into_owned()));
            }
        }
        Ok(Self(variables))
    }

    /// Creates an environment with these variables.
    pub fn from_pairs(pairs: &[(&str, &str)]) -> Self {
        Self(
            pairs
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
        )
    }

    /// Returns the full name and the value of each variable.
    pub fn pairs(&self) -> &[(String, String)] {
        &self.0
    }

    /// Returns this environment with the variables of a file, which take precedence. Blocks.
    ///
    /// # Errors
    /// When the file exists, but cannot be read or is malformed.
    pub fn with_file(mut self, file: &Path) -> io::Result<Self> {
        if file.try_exists()? {
            for (name, value) in variables_file::read(file).map_err(io::Error::other)? {
                self.0.retain(|(other, _)| *other != name);
                self.0.push((name, value));
            }
        }
        Ok(self)
    }

    /// Returns the value of `CAIRN_<name>`, unless it is empty: Docker Compose passes unset variables as
    /// empty ones.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.raw(&format!("CAIRN_{name}"))
            .filter(|value| !text::unquote(value).is_empty())
    }

    /// Whether `CAIRN_DEV_CONTAINER` is true, as it is in the container image.
    pub fn is_container(&self) -> bool {
        let value = self.get("DEV_CONTAINER").map(text::unquote);
        value.is_some_and(|value| values::boolean(value) == Ok(true))
    }

    /// Returns the value of the variable with this full name, even if the value is empty.
    pub(super) fn raw(&self, name: &str) -> Option<&str> {
        self.0
            .iter()
            .find(|(full, _)| full == name)
            .map(|(_, value)| value.as_str())
    }

    /// Checks all variables, and returns the settings other than those of named sections.
    ///
    /// # Errors
    /// When a value is invalid, or a variable is unknown.
    pub(super) fn assignments(&self) -> Result<Vec<Assignment>, ConfigError> {
        let mut assignments = Vec::new();
        for (name, typed) in &self.0 {
            let setting = match Meaning::of(name, typed) {
                Meaning::Setting(setting) => Some(setting),
                Meaning::Named(_) => None,
                Meaning::Known | Meaning::Foreign => continue,
                Meaning::Unknown(advice) => {
                    return Err(ConfigError::named(
                        name,
                        format!("there is no such setting: {advice}"),
                    ));
                }
            };
            // Misplaced quotes can put a secret variable inside the value of another one. Such a value is
            // rejected here, before it can appear in an error or in the log.
            if typed.contains("CAIRN_ROOT_SECRET_KEY=") || typed.contains("CAIRN_MASTER_KEY=") {
                return Err(ConfigError::named(
                    name,
                    "contains another variable: set each one separately",
                ));
            }
            let Some(setting) = setting else {
                continue;
            };
            let raw = RawValue::Text(typed.clone());
            let value = setting.read(&raw, &format!("{typed:?}"));
            if let Some(value) = value.map_err(|reason| ConfigError::named(name, reason))? {
                let origin = SettingOrigin::Variable(name.clone());
                assignments.push(Assignment {
                    setting,
                    value,
                    origin,
                });
            }
        }
        Ok(assignments)
    }

    /// Returns the settings of named sections.
    pub(super) fn named_assignments(&self) -> impl Iterator<Item = NamedAssignment> {
        let variables = self.0.iter();
        variables.filter_map(|(name, typed)| match Meaning::of(name, typed) {
            Meaning::Named(setting) => Some(NamedAssignment {
                setting,
                typed: typed.clone(),
                origin: SettingOrigin::Variable(name.clone()),
            }),
            _ => None,
        })
    }

    /// Warns about ignored variables.
    pub(super) fn log_warnings(&self) {
        for (name, value) in &self.0 {
            if matches!(Meaning::of(name, value), Meaning::Foreign) {
                tracing::warn!(
                    name,
                    "ignored an environment variable: settings are named CAIRN_<SECTION>_<KEY>, in capitals"
                );
            }
        }
    }
}

impl Meaning {
    fn of(name: &str, value: &str) -> Self {
        let Some(short) = name.strip_prefix("CAIRN_") else {
            return Self::Foreign;
        };
        let is_named =
            |setting: &&Setting| setting.variable().eq_ignore_ascii_case(text::trim(name));
        let shared =
            || crate::serve::shared_setting(&short.strip_prefix("SERVE_")?.to_ascii_lowercase());
        if let Some(setting) = SETTINGS.iter().find(is_named).or_else(shared) {
            Self::Setting(setting)
        } else if is_special(short) || is_kubernetes_link(name, value) {
            Self::Known
        } else if let Some((family, rest)) = FAMILIES
            .into_iter()
            .find_map(|family| Some((family, short.strip_prefix(&family.variable_prefix())?)))
        {
            let setting = family.of_variable(rest);
            setting.map_or_else(Self::Unknown, Self::Named)
        } else if is_docker_link(name, value) {
            Self::Known
        } else {
            let advice = advice(&short.to_ascii_uppercase());
            Self::Unknown(advice.unwrap_or_else(|| GENERAL_ADVICE.to_owned()))
        }
    }
}

/// Returns advice for an unknown variable, or `None` if it resembles no known one. `short` is the variable's
/// name without `CAIRN_`.
fn advice(short: &str) -> Option<String> {
    let words: Vec<&str> = short.split('_').collect();
    let section = *words.first()?;
    if short.starts_with("ALERTS_WEBHOOK") {
        return Some(
            "write CAIRN_ALERTS_WEBHOOKS_<NAME>_URL, with a name of your choice".to_owned(),
        );
    }
    if short.starts_with("ACCESS_LOG") {
        return related_variables("access_log");
    }
    // The users, passwords and ports of these sections have nothing to do with the root keys or the S3 API.
    let has_own_logins = matches!(section, "ALERTS" | "BACKUP" | "IAM" | "LDAP" | "VAULT");
    let synonym = SYNONYMS
        .iter()
        .find(|(synonyms, _)| !has_own_logins && synonyms.iter().any(|word| words.contains(word)));
    let meant = toml_file::closest(short, ROOT_KEYS.into_iter().chain([MASTER_KEY]))
        .map(|key| format!("CAIRN_{key}"))
        .or_else(|| Setting::closest(short).map(Setting::variable))
        .or_else(|| synonym.map(|&(_, variable)| variable.to_owned()));
    if let Some(meant) = meant {
        return Some(format!("did you mean {meant}?"));
    }
    match section {
        "CONFIG" => Some("pass the configuration file with --config".to_owned()),
        "ROOT" | "MASTER" => Some(
            "the keys are CAIRN_ROOT_ACCESS_KEY, CAIRN_ROOT_SECRET_KEY and CAIRN_MASTER_KEY"
                .to_owned(),
        ),
        _ => related_variables(section),
    }
}

/// Lists the variables of a section; `None` if there is no such section.
fn related_variables(section: &str) -> Option<String> {
    let settings = SETTINGS
        .iter()
        .filter(|setting| setting.section.eq_ignore_ascii_case(section));
    let variables: Vec<String> = settings.map(Setting::variable).collect();
    (!variables.is_empty()).then(|| format!("related variables: {}", variables.join(", ")))
}

/// Whether a variable is valid even though it is not a setting. `short` is its name without `CAIRN_`.
fn is_special(short: &str) -> bool {
    ROOT_KEYS.contains(&short)
        || short == MASTER_KEY
        || TOOL_VARIABLES.contains(&short)
        || short.starts_with("TEST_")
}

/// Whether this is a variable that Kubernetes sets for a service named `cairn…`. Kubernetes sets such
/// variables for every service, in every container. Source: Kubernetes, "Service: environment variables".
fn is_kubernetes_link(name: &str, value: &str) -> bool {
    let has_port = |text: &str| {
        let (number, rest) = text.split_once('_').unwrap_or((text, ""));
        !rest.is_empty() && !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())
    };
    name.ends_with("_SERVICE_HOST")
        || name.ends_with("_SERVICE_PORT")
        || name.contains("_SERVICE_PORT_")
        // The value is a URL such as `tcp://10.0.0.1:9000`, not a port number.
        || (name.ends_with("_PORT") && value.contains("://"))
        || name.split("_PORT_").skip(1).any(has_port)
}

/// Whether this is a variable that Docker's `--link` sets for a container named `cairn…`, besides those of the ports,
/// which Kubernetes has copied. Source: Docker, "Legacy container links".
fn is_docker_link(name: &str, value: &str) -> bool {
    // The value is a path such as `/web/cairn`.
    (name.ends_with("_NAME") && value.starts_with('/')) || name.contains("_ENV_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_of_service_links_and_tools_are_ignored() {
        for (name, value) in [
            ("CAIRN_META_SERVICE_HOST", "10.0.0.1"),
            ("CAIRN_META_SERVICE_PORT", "9100"),
            ("CAIRN_S3_SERVICE_PORT_HTTP", "9000"),
            ("CAIRN_S3_PORT", "tcp://10.0.0.1:9000"),
            ("CAIRN_S3_PORT_9000_TCP", "tcp://10.0.0.1:9000"),
            ("CAIRN_S3_PORT_9000_TCP_ADDR", "10.0.0.1"),
            ("CAIRN_PORT_9000_TCP_PORT", "9000"),
            ("CAIRN_SERVICE_HOST", "10.0.0.1"),
            ("CAIRN_PORT", "tcp://10.0.0.1:9000"),
            ("CAIRN_NAME", "/web/cairn"),
            ("CAIRN_1_NAME", "/web/cairn_1"),
            ("CAIRN_ENV_CAIRN_S3_ADDRESS", ":9000"),
            ("CAIRN_CACHE", "/cache"),
            ("CAIRN_IMAGE_NAME", "cairn"),
            ("CAIRN_TEST_SEED", "1"),
            ("cairn_home", "/home"),
        ] {
            let environment = Environment::from_pairs(&[(name, value)]);
            assert!(environment.assignments().unwrap().is_empty(), "{name}");
        }
    }

    #[test]
    fn unknown_variables_are_refused_with_advice() {
        for (name, expected) in [
            ("CAIRN_STORGE_READ_GRACE_MS", "CAIRN_STORAGE_READ_GRACE_MS?"),
            ("CAIRN_ROOT_ACCES_KEY", "CAIRN_ROOT_ACCESS_KEY?"),
            ("CAIRN_S3_PORT", "CAIRN_S3_"),
            ("CAIRN_S3_PORT_NUMBER", "CAIRN_S3_"),
            ("CAIRN_S3_NONSENSE", "CAIRN_S3_REGION"),
            ("CAIRN_BACKUP_URL", "CAIRN_BACKUP_"),
            ("CAIRN_BACKUP_SECRET_KEY", "CAIRN_BACKUP_SECRET_KEY_FILE"),
            ("CAIRN_LDAP_PASSWORD", "CAIRN_LDAP_BIND_PASSWORD_FILE"),
            ("CAIRN_OIDC_CLIENT_ID", "OIDC_<NAME>_<KEY>"),
            ("CAIRN_TIERS_MY_ENV_URLS", "TIERS_<NAME>_<KEY>"),
            ("CAIRN_ALERTS_MAILTO", "CAIRN_ALERTS_MAIL_TO?"),
            ("CAIRN_ALERTS_USER", "CAIRN_ALERTS_SMTP_USER"),
            ("CAIRN_ALERTS_WEBHOOK_URL", "WEBHOOKS_<NAME>_URL"),
            ("CAIRN_ALERTS_WEBHOOKS_CHAT", "WEBHOOKS_<NAME>_<KEY>"),
            ("CAIRN_NAME", "no such setting"),
            ("CAIRN_WXYZ", GENERAL_ADVICE),
        ] {
            let environment = Environment::from_pairs(&[(name, "9000")]);
            let refused = environment.assignments().unwrap_err().to_string();
            let (_, reason) = refused.split_once(name).unwrap();
            assert!(reason.contains(expected), "{refused}");
        }
    }
}
