//! Settings of alerts: the section `[alerts]` with mail and heartbeat, and the sections `[alerts.webhooks.NAME]`.
//! `cairn-alerts` makes channels from them. No error repeats a URL or a secret.

mod urls;
mod webhooks;

use std::path::{Path, PathBuf};

use cairn_runtime::Secret;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use urls::{MailSecurity, MailServer, SecretUrl};
pub(crate) use webhooks::WEBHOOKS;
pub use webhooks::{WebhookFormat, WebhookSection};

use crate::declaration::section;
use crate::{Config, ConfigError, values};

/// Maximum number of recipients of a mail.
const RECIPIENTS_MAX: usize = 32;

/// Maximum length of `alerts.name` in characters.
const NAME_LEN_MAX: usize = 64;

/// Maximum length of a mail address in bytes (RFC 5321, 4.5.3.1).
const ADDRESS_LEN_MAX: usize = 254;

section! {
    /// Mail, the heartbeat, and the settings that all channels share.
    #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct AlertsSection {
        /// Name of the store in messages; empty for the default.
        #[setting(Store, Public)]
        pub name: String,
        /// Lowest severity that is sent.
        #[setting(Store, Public)]
        pub severity: Severity,
        /// Mail server, which [`Self::mail_server`] parses; empty for no mail.
        #[setting(Store, Public)]
        smtp_url: String,
        /// User at the mail server; empty for no login.
        #[setting(Store, Public)]
        pub smtp_user: String,
        /// Password of `smtp_user`, unless it is in a file.
        #[setting(Store, Secret, sent_to = &["smtp_url"], login = Some("smtp_user"))]
        pub smtp_password: SecretText,
        /// File with the password of `smtp_user`.
        #[setting(Store, SecretFile, sent_to = &["smtp_url"], login = Some("smtp_user"), file_of = Some("smtp_password"))]
        pub smtp_password_file: PathBuf,
        /// Address of the sender; empty for the default of [`Self::sender`].
        #[setting(Store, Public)]
        mail_from: String,
        /// Addresses of the recipients.
        #[setting(Store, Public)]
        pub mail_to: Vec<String>,
        /// URL that is requested regularly, unless it is in a file.
        #[setting(Store, Secret)]
        pub heartbeat_url: SecretText,
        /// File whose one line replaces `heartbeat_url`.
        #[setting(Store, SecretFile, file_of = Some("heartbeat_url"))]
        pub heartbeat_url_file: PathBuf,
        /// File with CA certificates that are trusted in addition to those of the system.
        #[setting(Store, Public)]
        pub ca_file: PathBuf,
        /// URL of an HTTP proxy for HTTPS requests; empty for direct connections.
        #[setting(Store, Public)]
        pub proxy: String,
        /// File with `user:password` for the proxy.
        #[setting(Store, SecretFile, sent_to = &["proxy"])]
        pub proxy_login_file: PathBuf,
    }
}

/// Weight of an alert. The order is from light to heavy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Finding that leaves the store healthy.
    #[default]
    Warning,
    /// Finding that makes the store unhealthy.
    Problem,
}

/// Value of a setting that is a secret. Unless it is empty, it is printed and serialized as `***`, which keeps it
/// out of the log of the settings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SecretText(Option<Secret<String>>);

impl AlertsSection {
    /// Returns the mail server; `None` if mail is not set up.
    ///
    /// # Errors
    /// When `alerts.smtp_url` is invalid.
    pub fn mail_server(&self) -> Result<Option<MailServer>, ConfigError> {
        let parsed = (!self.smtp_url.is_empty()).then(|| MailServer::parse(&self.smtp_url));
        parsed
            .transpose()
            .map_err(|expected| must_be("alerts.smtp_url", expected))
    }

    /// Returns the address of the sender. The default is the user if that is an address, because most providers
    /// accept no other sender, and otherwise the first recipient.
    pub fn sender(&self) -> &str {
        let candidates = [&self.mail_from, &self.smtp_user].into_iter();
        let found = candidates.chain(&self.mail_to).find(|one| is_address(one));
        found.map_or("", String::as_str)
    }

    fn check(&self) -> Result<(), ConfigError> {
        if self.name.chars().count() > NAME_LEN_MAX || self.name.contains(char::is_control) {
            return Err(must_be("alerts.name", "one line of at most 64 characters"));
        }
        check_one_source(
            "alerts.heartbeat_url",
            &self.heartbeat_url,
            &self.heartbeat_url_file,
        )?;
        if let Some(url) = self.heartbeat_url.get() {
            SecretUrl::parse(url).map_err(|expected| must_be("alerts.heartbeat_url", expected))?;
        }
        let is_proxy =
            self.proxy.starts_with("http://") && values::server_url(&self.proxy).is_some();
        if !is_proxy && (!self.proxy.is_empty() || is_set(&self.proxy_login_file)) {
            let expected = "a URL such as http://proxy.example.com:3128, without a login";
            return Err(must_be("alerts.proxy", expected));
        }
        self.check_mail()
    }

    fn check_mail(&self) -> Result<(), ConfigError> {
        let has_user = !self.smtp_user.is_empty();
        let has_password = check_one_source(
            "alerts.smtp_password",
            &self.smtp_password,
            &self.smtp_password_file,
        )?;
        let Some(server) = self.mail_server()? else {
            if has_user || has_password || !self.mail_to.is_empty() || !self.mail_from.is_empty() {
                let reason = "must be set for mail, for example to smtp://mail.example.com";
                return Err(ConfigError::value("alerts.smtp_url", reason));
            }
            return Ok(());
        };
        if !(1..=RECIPIENTS_MAX).contains(&self.mail_to.len()) {
            let expected = "1 to 32 addresses with commas between them, if alerts.smtp_url is set";
            return Err(must_be("alerts.mail_to", expected));
        }
        let sender = Some(&self.mail_from).filter(|from| !from.is_empty());
        let sender = sender.map(|from| ("alerts.mail_from", from));
        let recipients = self.mail_to.iter().map(|to| ("alerts.mail_to", to));
        if let Some((setting, typed)) = recipients.chain(sender).find(|one| !is_address(one.1)) {
            let expected = format!("a plain address such as ops@example.com, not {typed:?}");
            return Err(must_be(setting, &expected));
        }
        let mistake = if has_user && !has_password {
            "needs alerts.smtp_password_file or alerts.smtp_password"
        } else if has_password && !has_user {
            "must be set together with the password"
        } else if has_user && server.security == MailSecurity::Plain && !server.is_loopback() {
            "needs TLS, to protect the password: begin alerts.smtp_url with smtp:// or smtps://"
        } else {
            return Ok(());
        };
        Err(ConfigError::value("alerts.smtp_user", mistake))
    }
}

impl Config {
    /// Whether mail, a webhook or a heartbeat is set up.
    pub fn has_alerts(&self) -> bool {
        let section = &self.alerts;
        !section.smtp_url.is_empty()
            || !self.webhooks.is_empty()
            || section.heartbeat_url.get().is_some()
            || is_set(&section.heartbeat_url_file)
    }

    pub(super) fn check_alerts(&self) -> Result<(), ConfigError> {
        self.alerts.check()?;
        webhooks::check(&self.webhooks)
    }
}

impl SecretText {
    pub(crate) fn new(text: String) -> Self {
        Self((!text.is_empty()).then(|| Secret::new(text)))
    }

    /// Returns the secret; `None` if it is not set.
    pub fn get(&self) -> Option<&str> {
        self.0.as_ref().map(|secret| secret.expose().as_str())
    }
}

impl Serialize for SecretText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.0.as_ref().map_or("", |_| "***"))
    }
}

impl<'de> Deserialize<'de> for SecretText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::new)
    }
}

/// Checks that `setting` and its form with `_file` are not both set. Returns whether one of them is.
fn check_one_source(setting: &str, value: &SecretText, file: &Path) -> Result<bool, ConfigError> {
    if value.get().is_some() && is_set(file) {
        let reason = format!("and {setting}_file are both set: remove one of them");
        return Err(ConfigError::value(setting, reason));
    }
    Ok(value.get().is_some() || is_set(file))
}

fn must_be(setting: &str, expected: &str) -> ConfigError {
    ConfigError::value(setting, format!("must be {expected}"))
}

fn is_set(file: &Path) -> bool {
    !file.as_os_str().is_empty()
}

/// Whether a text is a mail address in ASCII that needs no quotes in a header or a command.
fn is_address(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "!#$%&'*+-/=?^_`{|}~".contains(c);
    let is_word = |word: &str| !word.is_empty() && word.chars().all(is_allowed);
    text.split_once('@').is_some_and(|(user, domain)| {
        text.len() <= ADDRESS_LEN_MAX
            && user.split('.').all(is_word)
            && domain.split('.').all(values::is_plain_name)
    })
}

#[cfg(test)]
mod tests {
    use crate::tests::load;

    const MAIL: &str =
        "[alerts]\nsmtp_url = 'mail.invalid'\nmail_to = 'a@b.invalid, c@d.invalid'\n";

    #[test]
    fn file_and_variables_set_mail_and_webhooks_without_showing_secrets() {
        let file = [
            MAIL,
            "[alerts.webhooks.chat]\nurl = 'https://a.invalid/hush'",
        ]
        .concat();
        let variables = [
            ("CAIRN_ALERTS_SMTP_USER", "me@b.invalid"),
            ("CAIRN_ALERTS_SMTP_PASSWORD", "hush"),
            ("CAIRN_ALERTS_HEARTBEAT_URL", "https://a.invalid/hush"),
            ("CAIRN_ALERTS_WEBHOOKS_MY_PHONE_URL_FILE", "/run/url"),
        ];
        let config = load(&file, &variables).unwrap();
        assert_eq!(config.alerts.smtp_password.get(), Some("hush"));
        assert_eq!(config.alerts.mail_to.len(), 2);
        assert_eq!(config.alerts.sender(), "me@b.invalid");
        assert!(config.webhooks.keys().eq(["chat", "my-phone"]));
        let shown = format!("{config:?} {}", toml::Value::try_from(&config).unwrap());
        assert!(!shown.contains("hush"));
    }

    #[test]
    fn mistakes_name_their_setting_and_show_no_secret() {
        let plain = [("CAIRN_ALERTS_SMTP_URL", "smtp+plain://mail.invalid")];
        let login = "smtp_user = 'me'\nsmtp_password = 'hush'";
        for (addition, variables, expected) in [
            (login, &plain[..], "needs TLS"),
            ("smtp_user = 'me'", &[], "smtp_password_file"),
            ("smtp_password = ['hush']", &[], "a single value"),
            ("mail_from = 'Me <a@b.invalid>'", &[], "plain address"),
            ("heartbeat_url = 'a.invalid/hush'", &[], "https://"),
            ("webhook_url = 'hush'", &[], "[alerts.webhooks.NAME]"),
            ("[alerts.webhooks]\nurl = 'hush'", &[], "webhooks.NAME]"),
            ("[alerts.webhooks.a]\nformat = 'slack'", &[], "a.url"),
            (
                "[alerts.webhooks.a]\nurl = 'http://a.invalid'\ntoken = 'hush'",
                &[],
                "https://",
            ),
            (
                "",
                &[("CAIRN_ALERTS_SMTP_URL", "smtp://me:hush@mail.invalid")],
                "smtp_user",
            ),
            ("", &[("CAIRN_ALERTS_MAIL_TO", "")], "alerts.mail_to"),
        ] {
            let error = load(&[MAIL, addition].concat(), variables).unwrap_err();
            let error = error.to_string();
            assert!(error.contains(expected), "{error}");
            assert!(!error.contains("hush"), "{error}");
        }
    }
}
