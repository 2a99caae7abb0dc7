//! Settings of single sign-on: the sections `[oidc.NAME]`, `[ldap]` and `[outbound]`.

use std::path::PathBuf;

use cairn_events::NotifierConfig;
use cairn_federation::{Federation, FederationConfig, LdapConfig};
use cairn_remote::AddressGuard;
use cairn_runtime::{Secret, SharedClock, Tasks, text};
use cairn_targets::Targets;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::named::{Family, plain};
use crate::remote_bucket::invalid;
use crate::{Config, ConfigError, Period, values};

/// Maximum length of the file with the password of the directory, in bytes.
const PASSWORD_LEN_MAX: u64 = 4096;

pub(super) const OIDC: Family = Family {
    section: "oidc",
    noun: "provider",
    keys: &[
        "issuer",
        "audiences",
        "address",
        "ca_file",
        "token_file",
        "jwks_file",
        "client_id",
        "client_secret_file",
        "scopes",
        "roles",
    ],
    lists: &["audiences", "scopes", "roles"],
    set: |config, name, key, typed| {
        let provider = config.oidc.entry(name.to_owned()).or_default();
        let list = || values::list(typed).into_iter().map(str::to_owned).collect();
        match key {
            "issuer" => provider.issuer = plain(typed),
            "audiences" => provider.audiences = list(),
            "address" => provider.address = plain(typed),
            "ca_file" => provider.ca_file = values::path(typed).into(),
            "token_file" => provider.token_file = values::path(typed).into(),
            "jwks_file" => provider.jwks_file = values::path(typed).into(),
            "client_id" => provider.client_id = plain(typed),
            "client_secret_file" => provider.client_secret_file = values::path(typed).into(),
            "scopes" => provider.scopes = list(),
            "roles" => provider.roles = list(),
            _ => unreachable!("the key is one of the family's"),
        }
    },
};

/// Settings of `LdapConfig`, with a file in place of the password.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct LdapSection {
    url: String,
    insecure: bool,
    ca_file: PathBuf,
    bind_dn: String,
    bind_password_file: PathBuf,
    user_base: String,
    user_filter: String,
    username_attribute: String,
    group_base: String,
    group_filter: String,
    roles: Vec<String>,
    recheck_interval: Period,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct OutboundSection {
    /// Internal addresses and networks to which such requests may go.
    allowed_networks: Vec<String>,
    /// File with the CA certificates of the servers; empty for those of the system.
    ca_file: PathBuf,
}

impl Config {
    /// Creates the clients of the identity providers, without contacting them. Blocks while it reads files.
    ///
    /// # Errors
    /// When a setting is invalid, or a file cannot be read.
    pub fn federation(&self, clock: SharedClock, tasks: Tasks) -> Result<Federation, ConfigError> {
        let config = FederationConfig {
            oidc: self.oidc.clone(),
            ldap: self.ldap.read().map_err(|error| self.locate(error))?,
            allowed_networks: self.allowed_networks(),
            ca_file: self.outbound.ca_file.clone(),
        };
        Federation::new(config, clock, tasks).map_err(|error| {
            let reason = format!("cannot be used: {}", error.reason);
            self.locate(ConfigError::value(&error.setting, reason))
        })
    }

    /// Returns the settings of notifications, whose topics have the same limits as the providers of accounts.
    pub fn notifier(&self, targets: Targets) -> NotifierConfig {
        NotifierConfig {
            targets,
            guard: AddressGuard::new(&self.allowed_networks()),
            ca_file: Some(self.outbound.ca_file.clone())
                .filter(|file| !file.as_os_str().is_empty()),
            region: self.s3.region.clone(),
        }
    }

    /// Returns the internal networks to which requests for the URLs of users may go.
    fn allowed_networks(&self) -> Vec<IpNet> {
        let networks = self.outbound.allowed_networks.iter();
        // Invalid entries were refused when the setting was read.
        networks.flat_map(|text| values::network(text)).collect()
    }
}

impl Default for LdapSection {
    fn default() -> Self {
        let config = LdapConfig::default();
        Self {
            url: config.url,
            insecure: config.insecure,
            ca_file: config.ca_file,
            bind_dn: config.bind_dn,
            user_base: config.user_base,
            user_filter: config.user_filter,
            username_attribute: config.username_attribute,
            group_base: config.group_base,
            group_filter: config.group_filter,
            roles: config.roles,

            bind_password_file: PathBuf::new(),
            recheck_interval: Period::from_secs(config.recheck_interval.as_secs()),
        }
    }
}

impl LdapSection {
    /// Refuses a section without a URL, and a URL with a password, which the log of the settings would show.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if self.url.contains('@') || (self.url.is_empty() && !self.user_base.is_empty()) {
            let expected = "the URL of the directory, such as ldaps://ldap.example.com";
            return Err(invalid("ldap.url", expected, &self.url));
        }
        Ok(())
    }

    /// Returns the settings with the password; `None` if no directory is configured. Blocks.
    fn read(&self) -> Result<Option<LdapConfig>, ConfigError> {
        if self.url.is_empty() {
            return Ok(None);
        }
        let section = self.clone();
        Ok(Some(LdapConfig {
            url: section.url,
            insecure: section.insecure,
            ca_file: section.ca_file,
            bind_dn: section.bind_dn,
            user_base: section.user_base,
            user_filter: section.user_filter,
            username_attribute: section.username_attribute,
            group_base: section.group_base,
            group_filter: section.group_filter,
            roles: section.roles,

            bind_password: Secret::new(self.read_password()?),
            recheck_interval: section.recheck_interval.get(),
        }))
    }

    fn read_password(&self) -> Result<String, ConfigError> {
        if self.bind_password_file.as_os_str().is_empty() {
            return Ok(String::new());
        }
        match text::read_file(&self.bind_password_file, PASSWORD_LEN_MAX) {
            Ok(content) => Ok(content.trim_end_matches('\n').to_owned()),
            Err(error) => Err(ConfigError::value(
                "ldap.bind_password_file",
                format!("cannot be read: {error}"),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::SystemClock;

    use super::*;
    use crate::tests::load;

    const FILE: &str = "[oidc.in-house]\nissuer = 'https://login.invalid/a'\naudiences = ['a', 'api://b']\n\
                        [ldap]\nurl = 'ldaps://ldap.invalid'\nuser_base = 'ou=people,dc=example'\n";

    #[test]
    fn variables_add_providers_and_override_single_keys() {
        let variables = [
            ("CAIRN_OIDC_IN_HOUSE_ISSUER", "https://login.invalid/b"),
            ("CAIRN_OIDC_PODS_AUDIENCES", "c, d"),
        ];
        let providers = load(FILE, &variables).unwrap().oidc;
        assert_eq!(providers["in-house"].issuer, "https://login.invalid/b");
        assert_eq!(providers["in-house"].audiences, ["a", "api://b"]);
        assert_eq!(providers["pods"].audiences, ["c", "d"]);
    }

    #[tokio::test]
    async fn mistakes_are_located_and_show_no_secret() {
        let start = |variables: &[(&str, &str)]| {
            load(FILE, variables)?.federation(SystemClock::shared(), Tasks::new())
        };
        start(&[]).unwrap();
        for (name, value, expected) in [
            (
                "CAIRN_OIDC_IN_HOUSE_ISSUER",
                "login.invalid",
                "HOUSE_ISSUER",
            ),
            (
                "CAIRN_OIDC_B_ISSUER",
                "https://b.invalid",
                "oidc.b.audiences",
            ),
            ("CAIRN_OIDC_B_CLIENT_SECRET", "hush", "AUDIENCES"),
            ("CAIRN_LDAP_URL", "ldaps://a:hush@ldap.invalid", "LDAP_URL"),
            ("CAIRN_LDAP_URL", "", "LDAP_URL"),
            ("CAIRN_LDAP_BIND_PASSWORD", "hush", "BIND_PASSWORD_FILE"),
            ("CAIRN_LDAP_BIND_PASSWORD_FILE", "missing", "cannot be read"),
            ("CAIRN_OUTBOUND_ALLOWED_NETWORKS", "office", "10.0.0.0/8"),
        ] {
            let error = start(&[(name, value)]).unwrap_err().to_string();
            assert!(
                error.contains(expected) && !error.contains("hush"),
                "{error}"
            );
        }
    }
}
