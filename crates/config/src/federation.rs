//! Settings of single sign-on: the sections `[oidc.NAME]`, `[ldap]` and `[outbound]`.

use std::path::PathBuf;

use cairn_runtime::{Secret, text};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::declaration::section;
use crate::named::{Family, plain};
use crate::remote_bucket::invalid;
use crate::{Config, ConfigError, Period, values};

/// Maximum length of the file with the password of the directory, in bytes.
const PASSWORD_LEN_MAX: u64 = 4096;

pub(super) const OIDC: Family = Family {
    section: "oidc",
    noun: "provider",
    declarations: || OidcSection::DECLARATIONS.to_vec(),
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

section! {
    /// One section `[oidc.NAME]`. `cairn_federation::OidcConfig` describes the fields, and that crate checks them.
    #[expect(missing_docs, reason = "the fields are those of `OidcConfig`")]
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct OidcSection {
        #[setting(Node, Public)]
        pub issuer: String,
        #[setting(Node, Public)]
        pub audiences: Vec<String>,
        #[setting(Node, Public)]
        pub address: String,
        #[setting(Node, Public)]
        pub ca_file: PathBuf,
        #[setting(Node, SecretFile)]
        pub token_file: PathBuf,
        #[setting(Node, Public)]
        pub jwks_file: PathBuf,
        #[setting(Node, Public)]
        pub client_id: String,
        #[setting(Node, SecretFile)]
        pub client_secret_file: PathBuf,
        #[setting(Node, Public)]
        pub scopes: Vec<String>,
        #[setting(Node, Public)]
        pub roles: Vec<String>,
    }
}

section! {
    /// Settings of `cairn_federation::LdapConfig`, with a file in place of the password. Without `url`, there is no
    /// directory.
    #[expect(missing_docs, reason = "the fields are those of `LdapConfig`")]
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct LdapSection {
        #[setting(Node, Public)]
        pub url: String,
        #[setting(Node, Public)]
        pub insecure: bool,
        #[setting(Node, Public)]
        pub ca_file: PathBuf,
        #[setting(Node, Public)]
        pub bind_dn: String,
        #[setting(Node, SecretFile)]
        bind_password_file: PathBuf,
        #[setting(Node, Public)]
        pub user_base: String,
        #[setting(Node, Public)]
        pub user_filter: String,
        #[setting(Node, Public)]
        pub username_attribute: String,
        #[setting(Node, Public)]
        pub group_base: String,
        #[setting(Node, Public)]
        pub group_filter: String,
        #[setting(Node, Public)]
        pub roles: Vec<String>,
        #[setting(Node, Public)]
        pub recheck_interval: Period,
    }
}

section! {
    #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct OutboundSection {
        /// Internal addresses and networks to which requests for the URLs of users may go.
        #[setting(Node, Public)]
        allowed_networks: Vec<String>,
        /// File with the CA certificates of the servers; empty for those of the system.
        #[setting(Node, Public)]
        pub ca_file: PathBuf,
    }
}

impl OutboundSection {
    /// Returns the internal networks to which requests for the URLs of users may go.
    pub fn allowed_networks(&self) -> Vec<IpNet> {
        let networks = self.allowed_networks.iter();
        // Invalid entries were refused when the setting was read.
        networks.flat_map(|text| values::network(text)).collect()
    }
}

impl Default for LdapSection {
    fn default() -> Self {
        Self {
            url: String::new(),
            insecure: false,
            ca_file: PathBuf::new(),
            bind_dn: String::new(),
            bind_password_file: PathBuf::new(),
            user_base: String::new(),
            user_filter: "(objectClass=person)".to_owned(),
            username_attribute: "uid".to_owned(),
            group_base: String::new(),
            group_filter: "(member={dn})".to_owned(),
            roles: Vec::new(),
            recheck_interval: Period::from_secs(60),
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
}

impl Config {
    /// Reads the password in `ldap.bind_password_file`; empty if that is not set. Blocks.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn ldap_password(&self) -> Result<Secret<String>, ConfigError> {
        let file = &self.ldap.bind_password_file;
        if file.as_os_str().is_empty() {
            return Ok(Secret::new(String::new()));
        }
        let content = text::read_file(file, PASSWORD_LEN_MAX).map_err(|error| {
            self.invalid(
                "ldap.bind_password_file",
                format!("cannot be read: {error}"),
            )
        })?;
        Ok(Secret::new(content.trim_end_matches('\n').to_owned()))
    }
}

#[cfg(test)]
mod tests {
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
}
