//! Searches and binds in an LDAP directory, on one connection per login. Referrals are not followed.

mod active_directory;

use std::io;
use std::time::Duration;

use ldap3::{
    LdapConnAsync, LdapConnSettings, LdapError, Scope, SearchEntry, SearchOptions, StdStream,
    ldap_escape, parse_filter,
};
use ring::digest::{Context, SHA256};

use super::{LdapUser, LoginError};
use crate::oidc::parse_url;
use crate::{ConfigError, LdapConfig};

/// Timeout for everything from connecting to the last reply.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of entries in a search result. A longer one fails, because a missing group could lift a `Deny`.
const ENTRIES_MAX: i32 = 2000;

/// Attributes with an entry's immutable id: the standard one, and those of Active Directory and 389 DS.
const ID_ATTRIBUTES: [&str; 3] = ["entryUUID", "objectGUID", "nsUniqueId"];

/// Attributes that mark a disabled account: in Active Directory, in 389 DS, and in the password policy of `OpenLDAP`.
const STATE_ATTRIBUTES: [&str; 3] = [
    "userAccountControl",
    "nsAccountLock",
    "pwdAccountLockedTime",
];

/// Bit `ACCOUNTDISABLE` of `userAccountControl`.
const DISABLED_FLAG: u32 = 0x2;

/// Value of `pwdAccountLockedTime` for a lock by an administrator. Any other comes from wrong passwords, with which a
/// stranger must not end sessions.
const PERMANENT_LOCK: &str = "000001010000Z";

/// Result codes `busy` and `unavailable`. All other failures of a user's bind look like a wrong password.
const TRANSIENT_CODES: [u32; 2] = [51, 52];

pub(super) struct Directory {
    pub(super) config: LdapConfig,
    connection: LdapConnSettings,
}

impl Directory {
    pub(super) fn new(config: LdapConfig) -> Result<Self, ConfigError> {
        check(&config)?;
        let mut connection = LdapConnSettings::new();
        if !config.insecure {
            let tls = cairn_remote::tls_config(&config.ca_file);
            let tls = tls.map_err(|error| ConfigError::new("ldap", "ca_file", &error))?;
            connection = connection.set_config(tls).set_starttls(true);
        }
        Ok(Self { config, connection })
    }

    /// Returns the only user with this name. With a password, which must not be empty, also checks that and
    /// searches for the groups. Cancel safe.
    pub(super) async fn find(
        &self,
        name: &str,
        password: Option<&str>,
    ) -> Result<Option<LdapUser>, LoginError> {
        let exchange = async {
            let (connection, mut ldap) = self.connect().await.map_err(failed("connect"))?;
            let queries = async move {
                match (self.user(&mut ldap, name).await?, password) {
                    (Some((user, entry)), Some(password)) => {
                        self.authenticate(&mut ldap, user, &entry, password).await
                    }
                    (found, _) => Ok(found.map(|(user, _)| user)),
                }
            };
            // The connection ends when `queries` drops its handle, and `queries` fails if the connection does.
            tokio::join!(queries, connection.drive()).0
        };
        let result = tokio::time::timeout(EXCHANGE_TIMEOUT, exchange).await;
        let result = result.unwrap_or_else(|elapsed| Err(io::Error::from(elapsed)));
        result.map_err(|error| {
            // The server may quote the name, which may be a password in the wrong field.
            let error = error.to_string().replace(name, "***");
            tracing::warn!(%error, "failed to query the LDAP directory");
            LoginError::Unavailable
        })
    }

    async fn connect(&self) -> Result<(LdapConnAsync, ldap3::Ldap), LdapError> {
        let url: http::Uri = self.config.url.parse().map_err(io::Error::other)?;
        let has_tls = url.scheme_str() == Some("ldaps");
        let port = url.port_u16().unwrap_or(if has_tls { 636 } else { 389 });
        let stream = cairn_remote::connect(url.host().unwrap_or_default(), port).await?;
        let settings = self
            .connection
            .clone()
            .set_std_stream(StdStream::Tcp(stream.into_std()?));
        LdapConnAsync::with_settings(settings, &self.config.url).await
    }

    async fn user(
        &self,
        ldap: &mut ldap3::Ldap,
        name: &str,
    ) -> io::Result<Option<(LdapUser, SearchEntry)>> {
        let config = &self.config;
        let mut attributes = vec![config.username_attribute.as_str(), "memberOf", "objectSid"];
        attributes.extend(ID_ATTRIBUTES);
        attributes.extend(STATE_ATTRIBUTES);
        let entries = self
            .search(
                ldap,
                &config.user_base,
                &user_filter(config, name),
                &attributes,
            )
            .await?;
        let [entry] = entries.as_slice() else {
            return Ok(None);
        };
        if is_disabled(entry) {
            return Ok(None);
        }
        // Directories also ignore spaces and Unicode variants. Each such spelling would have its own limit.
        let mut names = values(entry, &config.username_attribute);
        let name = names.find(|stored| stored.to_lowercase() == name.to_lowercase());
        let user = name.map(|name| LdapUser {
            name: name.clone(),
            dn: entry.dn.clone(),
            id: id_of(entry, name),
            groups: Vec::new(),
        });
        Ok(user.map(|user| (user, entry.clone())))
    }

    async fn authenticate(
        &self,
        ldap: &mut ldap3::Ldap,
        mut user: LdapUser,
        entry: &SearchEntry,
        password: &str,
    ) -> io::Result<Option<LdapUser>> {
        let bound = ldap.simple_bind(&user.dn, password).await;
        match bound.and_then(ldap3::LdapResult::success) {
            Err(LdapError::LdapResult { result }) if !TRANSIENT_CODES.contains(&result.rc) => {
                return Ok(None);
            }
            bound => bound.map_err(failed("bind as the user"))?,
        };
        user.groups = self.security_groups(ldap, entry).await?;
        if self.config.group_base.is_empty() {
            user.groups.extend(member_of(entry)?);
        } else {
            let filter = group_filter(&self.config, &user.name, &user.dn);
            // "1.1" requests no attributes.
            let groups = self
                .search(ldap, &self.config.group_base, &filter, &["1.1"])
                .await?;
            user.groups.extend(groups.into_iter().map(|group| group.dn));
        }
        user.groups.sort_unstable();
        user.groups.dedup();
        Ok(Some(user))
    }

    /// Searches with the rights of `bind_dn`.
    async fn search(
        &self,
        ldap: &mut ldap3::Ldap,
        base: &str,
        filter: &str,
        attributes: &[&str],
    ) -> io::Result<Vec<SearchEntry>> {
        let dn = &self.config.bind_dn;
        let password = self.config.bind_password.expose();
        let bound = ldap.simple_bind(dn, password).await;
        bound
            .and_then(ldap3::LdapResult::success)
            .map_err(failed("bind as ldap.bind_dn"))?;
        let ldap = ldap.with_search_options(SearchOptions::new().sizelimit(ENTRIES_MAX));
        let found = ldap.search(base, Scope::Subtree, filter, attributes).await;
        let (entries, _) = found
            .and_then(ldap3::SearchResult::success)
            .map_err(failed(&format!("search in {base}")))?;
        Ok(entries.into_iter().map(SearchEntry::construct).collect())
    }
}

fn check(config: &LdapConfig) -> Result<(), ConfigError> {
    let require = |holds: bool, key, reason: &str| {
        holds
            .then_some(())
            .ok_or_else(|| ConfigError::new("ldap", key, reason))
    };
    let is_url = parse_url(&config.url, &["ldaps", "ldap"]).is_some_and(|url| url.path() == "/");
    require(
        is_url,
        "url",
        "must be like ldaps://host:636 or ldap://host:389",
    )?;
    require(
        !config.insecure || config.url.starts_with("ldap:"),
        "insecure",
        "applies only to ldap://; for a private CA, set ldap.ca_file",
    )?;
    let is_pair = config.bind_dn.is_empty() == config.bind_password.expose().is_empty();
    require(
        is_pair,
        "bind_password_file",
        "must be set together with ldap.bind_dn",
    )?;
    require(
        config.user_base.contains('='),
        "user_base",
        "must be a DN, such as ou=people,dc=example,dc=org",
    )?;
    let attribute = &config.username_attribute;
    let is_name = !attribute.is_empty()
        && attribute
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || c == '-');
    require(is_name, "username_attribute", "must be a name such as uid")?;
    let has_placeholder = |filter: &str| filter.contains("{dn}") || filter.contains("{username}");
    let is_filter = parse_filter(user_filter(config, "a")).is_ok()
        && !has_placeholder(&config.user_filter)
        && !config.user_filter.contains("%s");
    require(
        is_filter,
        "user_filter",
        "must be a filter without a placeholder, such as (objectClass=person)",
    )?;
    let is_filter = parse_filter(group_filter(config, "a", "a")).is_ok()
        && has_placeholder(&config.group_filter);
    require(
        is_filter,
        "group_filter",
        "must be a filter with {dn} or {username}, such as (member={dn})",
    )?;
    let is_role = |arn: &String| arn.starts_with("arn:aws:iam::") && arn.contains(":role/");
    require(
        config.roles.iter().all(is_role),
        "roles",
        "must be ARNs such as arn:aws:iam::000000000000:role/staff",
    )?;
    let intervals = Duration::from_secs(1)..=Duration::from_hours(12);
    require(
        intervals.contains(&config.recheck_interval),
        "recheck_interval",
        "must be between 1 second and 12 hours",
    )
}

pub(super) fn user_filter(config: &LdapConfig, name: &str) -> String {
    let attribute = &config.username_attribute;
    let name = ldap_escape(name);
    format!("(&({attribute}={name}){})", config.user_filter)
}

/// Fills in the placeholders of the group filter, but not those that the inserted values contain.
pub(super) fn group_filter(config: &LdapConfig, name: &str, dn: &str) -> String {
    let pieces = config.group_filter.split("{dn}");
    let pieces = pieces.map(|piece| piece.replace("{username}", &ldap_escape(name)));
    pieces.collect::<Vec<_>>().join(&ldap_escape(dn))
}

fn values<'a>(entry: &'a SearchEntry, attribute: &'a str) -> impl Iterator<Item = &'a String> {
    let matching = entry
        .attrs
        .iter()
        .filter(|(name, _)| name.eq_ignore_ascii_case(attribute));
    matching.flat_map(|(_, values)| values)
}

/// Returns the values of a binary attribute. The library takes them for text if they happen to be UTF-8.
fn binary_values<'a>(entry: &'a SearchEntry, attribute: &'a str) -> Vec<&'a [u8]> {
    let binary = entry.bin_attrs.get(attribute).into_iter().flatten();
    let texts = values(entry, attribute).map(String::as_bytes);
    texts.chain(binary.map(Vec::as_slice)).collect()
}

/// Returns the direct groups. Fails if the server has sent only a range of them.
pub(super) fn member_of(entry: &SearchEntry) -> io::Result<Vec<String>> {
    let is_range = |name: &String| name.to_ascii_lowercase().starts_with("memberof;range=");
    if entry.attrs.keys().any(is_range) {
        return Err(io::Error::other(
            "memberOf is incomplete; set ldap.group_base",
        ));
    }
    Ok(values(entry, "memberOf").cloned().collect())
}

/// Whether an administrator has disabled the account. No default filter can check that, because a filter with an
/// attribute that the directory does not define matches nobody.
pub(super) fn is_disabled(entry: &SearchEntry) -> bool {
    let [flags, lock, lock_time] = STATE_ATTRIBUTES;
    let has_flag = |text: &String| {
        text.parse()
            .is_ok_and(|bits: u32| bits & DISABLED_FLAG != 0)
    };
    values(entry, flags).any(has_flag)
        || values(entry, lock).any(|text| text.eq_ignore_ascii_case("true"))
        || values(entry, lock_time).any(|text| text == PERMANENT_LOCK)
}

fn id_of(entry: &SearchEntry, name: &str) -> String {
    let id = ID_ATTRIBUTES
        .iter()
        .find_map(|attribute| binary_values(entry, attribute).first().copied());
    let mut digest = Context::new(&SHA256);
    for part in [name.as_bytes(), entry.dn.as_bytes(), id.unwrap_or_default()] {
        digest.update(part);
        digest.update(&[0]);
    }
    hex::encode(digest.finish())
}

/// Returns a function that describes the failure of a step.
fn failed(step: &str) -> impl Fn(LdapError) -> io::Error {
    move |error| match error {
        LdapError::LdapResult { result } => {
            let code = result.rc;
            let text = result.text.replace(char::is_control, " ");
            io::Error::other(format!("{step}: LDAP result code {code} {text:.300}"))
        }
        error => io::Error::other(format!("{step}: {error}")),
    }
}
