//! Clients of the identity providers in the sections `[oidc.NAME]` and `[ldap]`.

use cairn_config::{Config, ConfigError, LdapSection, OidcSection};
use cairn_federation::{Federation, FederationConfig, LdapConfig, OidcConfig};
use cairn_runtime::{Secret, SharedClock, Tasks};

/// Creates the clients of the identity providers, without contacting them. Blocks while it reads files.
///
/// # Errors
/// When a setting is invalid, or a file cannot be read.
pub fn federation(
    config: &Config,
    clock: SharedClock,
    tasks: Tasks,
) -> Result<Federation, ConfigError> {
    let directory = if config.ldap.url.is_empty() {
        None
    } else {
        Some(ldap(config.ldap.clone(), config.ldap_password()?))
    };
    let providers = config.oidc.clone().into_iter();
    let settings = FederationConfig {
        oidc: providers
            .map(|(name, section)| (name, oidc(section)))
            .collect(),
        ldap: directory,
        allowed_networks: config.outbound.allowed_networks(),
        ca_file: config.outbound.ca_file.clone(),
    };
    Federation::new(settings, clock, tasks).map_err(|error| {
        config.invalid(&error.setting, format!("cannot be used: {}", error.reason))
    })
}

fn oidc(section: OidcSection) -> OidcConfig {
    OidcConfig {
        issuer: section.issuer,
        audiences: section.audiences,
        address: section.address,
        ca_file: section.ca_file,
        token_file: section.token_file,
        jwks_file: section.jwks_file,
        client_id: section.client_id,
        client_secret_file: section.client_secret_file,
        scopes: section.scopes,
        roles: section.roles,
    }
}

fn ldap(section: LdapSection, bind_password: Secret<String>) -> LdapConfig {
    LdapConfig {
        recheck_interval: section.recheck_interval.get(),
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
        bind_password,
    }
}

#[cfg(test)]
mod tests {
    use cairn_config::Environment;
    use cairn_runtime::SystemClock;

    use super::*;

    const FILE: &str = "[oidc.in-house]\nissuer = 'https://login.invalid/a'\naudiences = ['a', 'api://b']\n\
                        [ldap]\nurl = 'ldaps://ldap.invalid'\nuser_base = 'ou=people,dc=example'\n";

    #[test]
    fn default_settings_are_the_defaults_of_the_directory() {
        let config = Config::default();
        let converted = ldap(config.ldap.clone(), config.ldap_password().unwrap());
        // `LdapConfig` has a secret, and so cannot be compared directly.
        assert_eq!(
            format!("{converted:?}"),
            format!("{:?}", LdapConfig::default())
        );
    }

    #[tokio::test]
    async fn mistakes_are_located_and_show_no_secret() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cairn.toml");
        std::fs::write(&path, FILE).unwrap();
        let start = |variables: &[(&str, &str)]| {
            let config = Config::load(Some(&path), &Environment::from_pairs(variables))?;
            federation(&config, SystemClock::shared(), Tasks::new())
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
