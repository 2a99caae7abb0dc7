//! Settings of single sign-on. An empty string or path means that a setting is absent.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use cairn_runtime::Secret;
use ipnet::IpNet;

/// Identity providers of the whole cluster, and the rules for the providers of accounts.
#[derive(Debug, Clone, Default)]
pub struct FederationConfig {
    /// OIDC providers by the names of their sections.
    pub oidc: BTreeMap<String, OidcConfig>,
    /// Directory for logins with a password.
    pub ldap: Option<LdapConfig>,
    /// Internal networks in which the providers of accounts may be, also with plain HTTP.
    pub allowed_networks: Vec<IpNet>,
    /// CA certificates for the providers of accounts, in place of those of the system.
    pub ca_file: PathBuf,
}

/// OIDC provider that the roles of all accounts can trust.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OidcConfig {
    /// URL in the claim `iss`. Required.
    pub issuer: String,
    /// Accepted values of the claim `aud`. Required.
    pub audiences: Vec<String>,
    /// Scheme, host and port that replace those of the issuer and of its `jwks_uri` in requests.
    pub address: String,
    /// CA certificates, in place of those of the system.
    pub ca_file: PathBuf,
    /// Bearer token for requests to the provider. The file is read again for each request.
    pub token_file: PathBuf,
    /// Key set that is used without contacting the provider. The file is read again as keys are fetched again.
    pub jwks_file: PathBuf,
    /// Client id of the console, one of `audiences`. Without it, the console does not offer this provider.
    pub client_id: String,
    /// Secret of that client, unless the client is public. The file is read again for each sign-in.
    pub client_secret_file: PathBuf,
    /// Scopes that the console requests besides `openid`. If empty, they are `profile` and `email`.
    pub scopes: Vec<String>,
    /// ARNs of the roles for the console. The first one whose trust policy admits the person is taken.
    pub roles: Vec<String>,
}

/// LDAP directory.
#[derive(Debug, Clone)]
pub struct LdapConfig {
    /// `ldaps://host[:port]`, or `ldap://host[:port]`, which uses STARTTLS. Required.
    pub url: String,
    /// Whether `ldap://` goes without STARTTLS, so that passwords are sent unencrypted.
    pub insecure: bool,
    /// CA certificates, in place of those of the system.
    pub ca_file: PathBuf,
    /// DN of the account that searches for users and groups; empty for anonymous searches.
    pub bind_dn: String,
    /// Password of `bind_dn`.
    pub bind_password: Secret<String>,
    /// DN below which users are searched for. Required.
    pub user_base: String,
    /// Filter that selects the entries that may log in.
    pub user_filter: String,
    /// Attribute with a user's login name.
    pub username_attribute: String,
    /// DN below which groups are searched for. If empty, the groups are the user's `memberOf` values.
    pub group_base: String,
    /// Filter for the groups of a user, with `{dn}` or `{username}`.
    pub group_filter: String,
    /// ARNs of the roles for logins without `RoleArn`. The first one whose trust policy admits the user is taken.
    pub roles: Vec<String>,
    /// Time after which the user of a session is looked up again.
    pub recheck_interval: Duration,
}

impl Default for LdapConfig {
    fn default() -> Self {
        Self {
            url: String::new(),
            insecure: false,
            ca_file: PathBuf::new(),
            bind_dn: String::new(),
            bind_password: Secret::new(String::new()),
            user_base: String::new(),
            user_filter: "(objectClass=person)".to_owned(),
            username_attribute: "uid".to_owned(),
            group_base: String::new(),
            group_filter: "(member={dn})".to_owned(),
            roles: Vec::new(),
            recheck_interval: Duration::from_mins(1),
        }
    }
}

/// Setting that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{setting}: {reason}")]
pub struct ConfigError {
    /// Full name, such as `oidc.corp.issuer`.
    pub setting: String,
    /// Description of the mistake.
    pub reason: String,
}

impl ConfigError {
    pub(crate) fn new(section: &str, key: &str, reason: &(impl ToString + ?Sized)) -> Self {
        Self {
            setting: format!("{section}.{key}"),
            reason: reason.to_string(),
        }
    }
}
