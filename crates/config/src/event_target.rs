//! Settings of one receiver of events, and their validation. `cairn-targets` makes a client from them.

mod address;
mod kind;

use std::collections::BTreeMap;
use std::fmt;

use cairn_runtime::Secret;

pub use address::{Address, split_login};
pub use kind::Kind;

use crate::declaration::{Declaration, declare};

/// Key for the password, token or secret key of a target in the store. A configuration file names a file instead.
pub(crate) const SECRET: &str = "secret";

/// All settings of `[events.targets.NAME]`. A key precedes the keys that are its suffix. Those that end in `_file`
/// are paths.
#[rustfmt::skip]
pub(crate) const DECLARATIONS: &[Declaration] = &[
    declare!("type", Store, Public),
    declare!("url", Store, Secret),
    declare!("accounts", Store, Public),
    declare!("ca_file", Store, Public),
    declare!("cert_file", Store, SecretFile),
    declare!("secret_key_file", Store, SecretFile, sent_to = &["url"], login = Some("access_key"), file_of = Some(SECRET)),
    declare!("key_file", Store, SecretFile),
    declare!("username", Store, Public),
    declare!("password_file", Store, SecretFile, sent_to = &["url"], file_of = Some(SECRET)),
    declare!("token_file", Store, SecretFile, sent_to = &["url"], file_of = Some(SECRET)),
    declare!("batch_size", Store, Public),
    declare!("topic", Store, Public),
    declare!("sasl_mechanism", Store, Public),
    declare!("subject", Store, Public),
    declare!("exchange", Store, Public),
    declare!("routing_key", Store, Public),
    declare!("stream", Store, Public),
    declare!("table", Store, Public),
    declare!("region", Store, Public),
    declare!("access_key", Store, Public),
    declare!(SECRET, StoreOnly, Secret, sent_to = &["url"]),
];

/// Keys whose value is a list with commas between its items.
pub(crate) const LIST_KEYS: &[&str] = &["url", "accounts"];

const COMMON_KEYS: &[&str] = &["type", "url", "accounts"];
const TLS_KEYS: &[&str] = &["ca_file", "cert_file", "key_file"];

/// Maximum number of messages in one exchange with a server.
pub const BATCH_SIZE_MAX: usize = 1000;

/// Maximum number of servers of one target.
const ADDRESSES_MAX: usize = 8;

/// Values of one section `[events.targets.NAME]`, as they were typed.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct TargetSettings {
    values: BTreeMap<&'static str, String>,
    /// Password or token that is not in a file.
    secret: Option<Secret<String>>,
}

/// Invalid or missing value. The text never repeats a URL or a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{key} {reason}")]
pub struct SettingError {
    /// Name of the setting within its section.
    pub key: &'static str,
    /// Rest of a sentence that begins with the key, such as `must be set`.
    pub reason: String,
}

impl TargetSettings {
    /// Stores a value unchecked, in place of an earlier one.
    ///
    /// # Panics
    /// When `key` is not a key of `[events.targets.NAME]`.
    pub fn set(&mut self, key: &str, value: String) {
        let declared = DECLARATIONS.iter().find(|declared| declared.key == key);
        let declared = declared.expect("the caller passes a declared key");
        self.values.insert(declared.key, value);
    }

    /// Stores a password or token, which applies if no file with a secret is set.
    pub fn set_secret(&mut self, secret: Secret<String>) {
        self.secret = Some(secret);
    }

    /// Returns the password or token that is not in a file.
    pub const fn secret(&self) -> Option<&Secret<String>> {
        self.secret.as_ref()
    }

    /// Checks the values and their combination, and returns the type and at least one address. Reads no file.
    ///
    /// # Errors
    /// The first mistake.
    pub fn parse(&self) -> Result<(Kind, Vec<Address>), SettingError> {
        let Some(kind) = Kind::ALL
            .into_iter()
            .find(|kind| kind.name() == self.text("type"))
        else {
            let names = Kind::ALL.map(Kind::name).join(", ");
            return Err(invalid("type", format!("must be one of {names}")));
        };
        let addresses = self.addresses(kind)?;
        let has_tls = addresses.iter().all(|address| address.has_tls);
        let known = [
            COMMON_KEYS,
            TLS_KEYS,
            kind.required_keys(),
            kind.optional_keys(),
        ]
        .concat();
        for (key, value) in self.values.iter().filter(|(_, value)| !value.is_empty()) {
            if !known.contains(key) {
                return Err(invalid(key, format!("does not apply to the type {kind}")));
            }
            if TLS_KEYS.contains(key) && !has_tls {
                return Err(invalid(key, "needs a url with TLS"));
            }
            check_value(kind, key, value)?;
        }
        if let Some(key) = kind.required_keys().iter().find(|key| !self.provides(key)) {
            return Err(invalid(key, format!("must be set for the type {kind}")));
        }
        self.check_login(kind)?;
        Ok((kind, addresses))
    }

    /// Returns a value. An empty one counts as not set.
    pub fn get(&self, key: &str) -> Option<&str> {
        Some(self.text(key)).filter(|value| !value.is_empty())
    }

    /// Returns a value, or an empty text.
    pub fn text(&self, key: &str) -> &str {
        self.values.get(key).map_or("", String::as_str)
    }

    /// Whether a key has a value that is not empty.
    pub fn has(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// Whether a key has a value, or names the file of a secret that was given directly.
    fn provides(&self, key: &str) -> bool {
        let is_of_secret = matches!(key, "password_file" | "secret_key_file");
        self.has(key) || (is_of_secret && self.secret.is_some())
    }

    fn addresses(&self, kind: Kind) -> Result<Vec<Address>, SettingError> {
        let text = self.text("url");
        // The path of a webhook can contain commas.
        let is_single = kind.is_http() && !items(text).skip(1).any(|item| item.contains("://"));
        let urls = if is_single {
            vec![text]
        } else {
            items(text).collect()
        };
        if urls.len() > 1 && (kind.is_http() || kind == Kind::Redis) {
            return Err(invalid(
                "url",
                format!("must be one URL for the type {kind}"),
            ));
        }
        if urls.len() > ADDRESSES_MAX {
            return Err(invalid(
                "url",
                format!("must be at most {ADDRESSES_MAX} URLs"),
            ));
        }
        if urls.iter().any(|url| split_login(url).is_some()) {
            return Err(invalid(
                "url",
                "must not contain credentials: set username and password_file",
            ));
        }
        let addresses: Option<_> = urls.iter().map(|url| Address::parse(kind, url)).collect();
        addresses.ok_or_else(|| invalid("url", format!("must be {}", kind.url_syntax())))
    }

    fn check_login(&self, kind: Kind) -> Result<(), SettingError> {
        let is_password_optional = matches!(kind, Kind::Postgresql | Kind::Mqtt);
        let dependencies = [
            ("cert_file", "key_file", true),
            ("key_file", "cert_file", true),
            ("sasl_mechanism", "username", true),
            ("password_file", "username", kind != Kind::Redis),
            ("username", "password_file", !is_password_optional),
        ];
        for (key, needed, applies) in dependencies {
            if applies && self.has(key) && !self.provides(needed) {
                return Err(invalid(needed, format!("must be set together with {key}")));
            }
        }
        let needs_user = matches!(kind, Kind::Kafka | Kind::Amqp | Kind::Mqtt);
        if needs_user && self.secret.is_some() && !self.has("username") {
            return Err(invalid("username", "must be set together with secret"));
        }
        if self.has("token_file") && self.has("username") {
            return Err(invalid(
                "token_file",
                "must not be set together with username",
            ));
        }
        if kind == Kind::Amqp && !self.has("username") && !self.has("cert_file") {
            return Err(invalid(
                "username",
                "or cert_file must be set for the type amqp",
            ));
        }
        Ok(())
    }
}

impl fmt::Debug for TargetSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.values.iter().filter(|(key, _)| **key != "url");
        f.debug_map().entries(shown).finish_non_exhaustive()
    }
}

/// Splits the value of `url` or `accounts` at its commas.
pub fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim)
}

/// Creates the error for a key. `reason` continues a sentence that begins with the key.
pub fn invalid(key: &'static str, reason: impl Into<String>) -> SettingError {
    let reason = reason.into();
    SettingError { key, reason }
}

fn check_value(kind: Kind, key: &'static str, value: &str) -> Result<(), SettingError> {
    let is_short = value.len() <= 255 && !value.contains(char::is_control);
    let (is_valid, expected) = match key {
        "accounts" => (
            items(value).all(is_account),
            "a list of \"default\", \"*\" and account ids of 12 digits",
        ),
        "batch_size" => (
            matches!(value.parse(), Ok(1..=BATCH_SIZE_MAX)),
            "a number from 1 to 1000",
        ),
        "topic" if kind == Kind::Kafka => (
            is_name(value, "._-", 249),
            "at most 249 letters, digits, dots, _ and -",
        ),
        "topic" => (
            is_short && !value.contains(['+', '#']),
            "at most 255 bytes without wildcards",
        ),
        "subject" => (
            is_short && !value.contains(['*', '>', ' ']) && !value.split('.').any(str::is_empty),
            "at most 255 bytes without wildcards, spaces and empty parts",
        ),
        "sasl_mechanism" => (
            matches!(
                &*value.to_lowercase(),
                "plain" | "scram-sha-256" | "scram-sha-512"
            ),
            "plain, scram-sha-256 or scram-sha-512",
        ),
        "table" => (
            value.splitn(2, '.').all(|part| is_name(part, "_", 63)),
            "TABLE or SCHEMA.TABLE, each of at most 63 letters, digits and _",
        ),
        "region" => (is_name(value, "-_", 63), "a name such as us-east-1"),
        "access_key" => (is_name(value, "-_.+=@:", 255), "the id of an access key"),
        "username" | "exchange" | "routing_key" | "stream" => {
            (is_short, "one line of at most 255 bytes")
        }
        _ => return Ok(()),
    };
    if !is_valid {
        return Err(invalid(key, format!("must be {expected}, not {value:?}")));
    }
    Ok(())
}

fn is_account(text: &str) -> bool {
    matches!(text, "default" | "*")
        || (text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit()))
}

fn is_name(text: &str, punctuation: &str, len_max: usize) -> bool {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || punctuation.contains(letter);
    (1..=len_max).contains(&text.len()) && text.chars().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_has_neither_url_nor_token() {
        let mut settings = TargetSettings::default();
        settings.set("type", "webhook".to_owned());
        settings.set("url", "http://h.invalid/hush".to_owned());
        settings.set_secret(Secret::new("hush".to_owned()));
        assert!(!format!("{settings:?}").contains("hush"));
    }
}
