//! The sections `[alerts.webhooks.NAME]`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::{SecretText, SecretUrl, check_one_source, is_set, must_be};
use crate::declaration::section;
use crate::named::{Family, plain};
use crate::{ConfigError, values};

/// Maximum number of webhooks.
const WEBHOOKS_MAX: usize = 16;

pub(crate) const WEBHOOKS: Family = Family {
    section: "alerts.webhooks",
    noun: "webhook",
    declarations: || WebhookSection::DECLARATIONS.to_vec(),
    lists: &[],
    set: |config, name, key, typed| {
        let webhook = config.webhooks.entry(name.to_owned()).or_default();
        match key {
            "url" => webhook.url = SecretText::new(plain(typed)),
            "url_file" => webhook.url_file = values::path(typed).into(),
            "format" => webhook.format = plain(typed).to_ascii_lowercase(),
            "token" => webhook.token = SecretText::new(plain(typed)),
            "token_file" => webhook.token_file = values::path(typed).into(),
            _ => unreachable!("the key is one of the family's"),
        }
    },
};

section! {
    /// One section `[alerts.webhooks.NAME]`.
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct WebhookSection {
        /// URL, unless it is in a file.
        #[setting(Store, Secret)]
        pub url: SecretText,
        /// File whose one line replaces `url`.
        #[setting(Store, SecretFile, file_of = Some("url"))]
        pub url_file: PathBuf,
        /// Name of the format; empty if the URL determines it.
        #[setting(Store, Public)]
        format: String,
        /// Bearer token, unless it is in a file.
        #[setting(Store, Secret, sent_to = &["url", "url_file"])]
        pub token: SecretText,
        /// File with the bearer token.
        #[setting(Store, SecretFile, sent_to = &["url", "url_file"], file_of = Some("token"))]
        pub token_file: PathBuf,
    }
}

/// Form of the requests to a webhook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WebhookFormat {
    /// Incoming webhook of Slack, or of a server that imitates it.
    Slack,
    /// Webhook of a Discord channel.
    Discord,
    /// Topic of ntfy.
    Ntfy,
    /// Version 2 of Alertmanager's API.
    Alertmanager,
    /// Cairn's own JSON document.
    Json,
}

impl WebhookSection {
    /// Checks the settings of the webhook `name` together with its URL, which may come from `url_file`.
    ///
    /// # Errors
    /// When the URL or the format is invalid, or a token would be sent without TLS.
    pub fn parse(&self, name: &str, url: &str) -> Result<(SecretUrl, WebhookFormat), ConfigError> {
        let invalid = |expected| must_be(&setting(name, "url"), expected);
        let url = SecretUrl::parse(url).map_err(invalid)?;
        let format = self.format(name)?.unwrap_or(WebhookFormat::of(&url));
        let has_token = self.token.get().is_some() || is_set(&self.token_file);
        if has_token && !url.protects_secrets() {
            return Err(invalid(
                "a URL that begins with https://, because the webhook has a token",
            ));
        }
        if has_token && url.login.is_some() {
            return Err(invalid(
                "a URL without a login, because the webhook has a token",
            ));
        }
        if format == WebhookFormat::Ntfy && url.uri.path() == "/" {
            return Err(invalid("the URL of a topic, such as https://ntfy.sh/TOPIC"));
        }
        Ok((url, format))
    }

    fn format(&self, name: &str) -> Result<Option<WebhookFormat>, ConfigError> {
        let mut formats = WebhookFormat::ALL.into_iter();
        let found = formats.find(|format| format.name() == self.format);
        if found.is_none() && !self.format.is_empty() {
            let names = WebhookFormat::ALL.map(WebhookFormat::name).join(", ");
            return Err(must_be(
                &setting(name, "format"),
                &format!("one of {names}"),
            ));
        }
        Ok(found)
    }
}

impl WebhookFormat {
    const ALL: [Self; 5] = [
        Self::Slack,
        Self::Discord,
        Self::Ntfy,
        Self::Alertmanager,
        Self::Json,
    ];

    /// Path of Alertmanager's API for new alerts.
    pub const ALERTMANAGER_PATH: &'static str = "/api/v2/alerts";

    /// Returns the value of the setting `format`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Slack => "slack",
            Self::Discord => "discord",
            Self::Ntfy => "ntfy",
            Self::Alertmanager => "alertmanager",
            Self::Json => "json",
        }
    }

    /// Returns the format that a URL implies.
    fn of(url: &SecretUrl) -> Self {
        let host = url.uri.host().unwrap_or_default().to_ascii_lowercase();
        let host = host.trim_end_matches('.');
        let path = url.uri.path().trim_end_matches('/');
        let is_in = |domain: &str| host == domain || host.ends_with(&format!(".{domain}"));
        let is_discord = is_in("discord.com") || is_in("discordapp.com");
        if host == "hooks.slack.com" || (is_discord && path.ends_with("/slack")) {
            Self::Slack
        } else if is_discord {
            Self::Discord
        } else if path.ends_with(Self::ALERTMANAGER_PATH) {
            Self::Alertmanager
        } else if host.split('.').next() == Some("ntfy") {
            Self::Ntfy
        } else {
            Self::Json
        }
    }
}

/// Checks all webhooks, as far as that needs no file.
pub(super) fn check(webhooks: &BTreeMap<String, WebhookSection>) -> Result<(), ConfigError> {
    if webhooks.len() > WEBHOOKS_MAX {
        return Err(must_be(WEBHOOKS.section, "at most 16 sections"));
    }
    for (name, webhook) in webhooks {
        let url_setting = setting(name, "url");
        if !check_one_source(&url_setting, &webhook.url, &webhook.url_file)? {
            return Err(ConfigError::value(&url_setting, "or url_file must be set"));
        }
        check_one_source(&setting(name, "token"), &webhook.token, &webhook.token_file)?;
        webhook.format(name)?;
        if let Some(url) = webhook.url.get() {
            webhook.parse(name, url)?;
        }
    }
    Ok(())
}

fn setting(name: &str, key: &str) -> String {
    [WEBHOOKS.section, name, key].join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_is_recognized_from_the_url() {
        for (url, expected) in [
            ("https://hooks.slack.com/services/a", "slack"),
            ("https://ptb.discord.com/api/webhooks/1/a", "discord"),
            ("https://discord.com/api/webhooks/1/a/slack", "slack"),
            ("https://ntfy.sh/topic", "ntfy"),
            ("https://me:word@h.invalid/am/api/v2/alerts", "alertmanager"),
            ("https://notdiscord.com/api/webhooks/1/a", "json"),
        ] {
            let (_, format) = WebhookSection::default().parse("a", url).unwrap();
            assert_eq!(format.name(), expected, "{url}");
        }
    }
}
