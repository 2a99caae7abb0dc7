//! Creates the channels from the settings, and reads their files.

use std::path::Path;
use std::sync::Arc;
use std::{fmt, io};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cairn_config::Config;
use cairn_config::alerts::{MailSecurity, SecretText, SecretUrl, WebhookFormat, WebhookSection};
use cairn_remote::{HttpClient, Proxy};
use cairn_runtime::{Secret, text};
use lettre::Address;
use lettre::transport::smtp::extension::ClientId;
use tokio_rustls::rustls::ClientConfig;

use crate::endpoint::Endpoint;
use crate::mail::Mailer;
use crate::webhook::Webhook;
use crate::{Channel, Heartbeat, SetupError, Severity};

/// Maximum length of a file with a password, a token or a URL in bytes.
const SECRET_FILE_LEN_MAX: u64 = 4096;

/// Configured ways to the operator. The default has none.
#[derive(Debug, Clone, Default)]
pub struct Channels {
    /// Name of the store in messages.
    pub store: String,
    /// Lowest severity that is sent.
    pub lowest: Severity,
    /// Mail, if it is set up, and then the webhooks by name.
    pub list: Vec<Channel>,
    /// Receiver of heartbeats.
    pub heartbeat: Option<Heartbeat>,
    /// Source of the channels; `None` if they have no secret file.
    setup: Option<Setup>,
}

/// Settings, and the parts that the channels share.
#[derive(Clone)]
struct Setup {
    config: Arc<Config>,
    /// `None` until a channel needs TLS: a machine may have no CA certificates.
    tls: Option<Arc<ClientConfig>>,
}

impl Channels {
    /// Creates the channels. Blocks while it reads secrets and certificates, and contacts no server.
    ///
    /// # Errors
    /// When a file cannot be read, or has an invalid value.
    pub fn new(config: &Config) -> Result<Self, SetupError> {
        let mut setup = Setup {
            config: Arc::new(config.clone()),
            tls: None,
        };
        let mut channels = setup.channels()?;
        channels.setup = has_secret_files(config).then_some(setup);
        Ok(channels)
    }

    /// Returns whether [`Self::reload`] has any file to read.
    pub const fn has_secret_files(&self) -> bool {
        self.setup.is_some()
    }

    /// Reads the files with passwords, tokens and URLs again, for this value and its clones. Blocks.
    ///
    /// # Errors
    /// When a file cannot be read, or has an invalid value. All channels then keep their earlier secrets.
    pub fn reload(&self) -> Result<(), SetupError> {
        let Some(mut setup) = self.setup.clone() else {
            return Ok(());
        };
        let newer = setup.channels()?;
        for (channel, newer) in self.list.iter().zip(&newer.list) {
            channel.replace(newer);
        }
        if let (Some(heartbeat), Some(newer)) = (&self.heartbeat, &newer.heartbeat) {
            heartbeat.replace(newer);
        }
        Ok(())
    }
}

impl fmt::Debug for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Setup").finish_non_exhaustive()
    }
}

impl Setup {
    fn channels(&mut self) -> Result<Channels, SetupError> {
        let config = Arc::clone(&self.config);
        let mut list: Vec<_> = self.mailer()?.into_iter().map(Channel::mail).collect();
        for (name, section) in &config.webhooks {
            list.push(Channel::webhook(name, self.webhook(name, section)?));
        }
        Ok(Channels {
            store: store_name(&config),
            lowest: config.alerts.severity,
            list,
            heartbeat: self.heartbeat()?,
            setup: None,
        })
    }

    fn mailer(&mut self) -> Result<Option<Mailer>, SetupError> {
        let config = Arc::clone(&self.config);
        let section = &config.alerts;
        let Some(server) = section.mail_server()? else {
            return Ok(None);
        };
        let address = |setting: &str, typed: &str| {
            let reason = format!("must be an address such as ops@example.com, not {typed:?}");
            let parsed = typed.parse::<Address>();
            parsed.map_err(|_| config.invalid(setting, reason))
        };
        let recipients = section.mail_to.iter();
        let recipients = recipients.map(|typed| address("alerts.mail_to", typed));
        let password = read_secret(
            "alerts.smtp_password",
            &section.smtp_password,
            &section.smtp_password_file,
        )?;
        let recipients = recipients.collect::<Result<_, _>>()?;
        let sender = address("alerts.mail_from", section.sender())?;
        Ok(Some(Mailer {
            tls: self.tls_if(server.security != MailSecurity::Plain)?,
            server,
            login: password.map(|password| (section.smtp_user.clone(), Secret::new(password))),
            own_name: name_for_ehlo(host_name().as_deref(), &sender),
            recipients,
            sender,
        }))
    }

    fn webhook(&mut self, name: &str, section: &WebhookSection) -> Result<Webhook, SetupError> {
        let setting = |key: &str| format!("alerts.webhooks.{name}.{key}");
        let url = read_secret(&setting("url"), &section.url, &section.url_file)?;
        let (url, format) = section.parse(name, &url.unwrap_or_default())?;
        let mut endpoint = self.endpoint(setting("url"), &url)?;
        if let Some(token) = read_secret(&setting("token"), &section.token, &section.token_file)? {
            endpoint.authorization = Some(Secret::new(format!("Bearer {token}")));
        }
        if format == WebhookFormat::Alertmanager {
            let api = WebhookFormat::ALERTMANAGER_PATH;
            let base = url.uri.path().trim_end_matches('/').trim_end_matches(api);
            endpoint.target = target(&[base, api].concat(), &url);
        }
        Ok(Webhook { endpoint, format })
    }

    fn heartbeat(&mut self) -> Result<Option<Heartbeat>, SetupError> {
        const SETTING: &str = "alerts.heartbeat_url";
        let config = Arc::clone(&self.config);
        let section = &config.alerts;
        let url = read_secret(SETTING, &section.heartbeat_url, &section.heartbeat_url_file)?;
        let Some(url) = url else {
            return Ok(None);
        };
        let url = SecretUrl::parse(&url).map_err(|expected| {
            let reason = format!("must be a file with {expected}");
            config.invalid("alerts.heartbeat_url_file", reason)
        })?;
        let endpoint = self.endpoint(SETTING.to_owned(), &url)?;
        Ok(Some(Heartbeat::new(endpoint)))
    }

    fn endpoint(&mut self, setting: String, url: &SecretUrl) -> Result<Endpoint, SetupError> {
        let client = HttpClient::with_tls(url.uri.clone(), self.tls_if(url.has_tls())?);
        let mut client = client.map_err(SetupError::Trust)?;
        // Receivers without TLS are in the own network, and proxies rarely open tunnels to their ports.
        if url.has_tls()
            && !url.is_loopback()
            && let Some(proxy) = self.proxy()?
        {
            client = client.proxied(proxy);
        }
        let login = url.login.as_ref();
        let basic = login.map(|login| format!("Basic {}", BASE64_STANDARD.encode(login.expose())));
        Ok(Endpoint {
            client,
            server: url.server().to_owned(),
            target: target(url.uri.path(), url),
            authorization: basic.map(Secret::new),
            setting,
        })
    }

    fn proxy(&self) -> Result<Option<Proxy>, SetupError> {
        let section = &self.config.alerts;
        // The settings have refused all but a valid URL and the empty text.
        let Ok(url) = section.proxy.parse() else {
            return Ok(None);
        };
        let login = read_file("alerts.proxy_login_file", &section.proxy_login_file)?;
        Ok(Some(Proxy {
            url,
            login: login.map(Secret::new),
        }))
    }

    fn tls_if(&mut self, is_needed: bool) -> Result<Option<Arc<ClientConfig>>, SetupError> {
        if is_needed && self.tls.is_none() {
            let tls = cairn_remote::tls_config_with_system(&self.config.alerts.ca_file);
            self.tls = Some(tls.map_err(SetupError::Trust)?);
        }
        Ok(self.tls.clone().filter(|_| is_needed))
    }
}

fn has_secret_files(config: &Config) -> bool {
    let section = &config.alerts;
    let own = [
        &section.smtp_password_file,
        &section.heartbeat_url_file,
        &section.proxy_login_file,
    ];
    let webhooks = config.webhooks.values();
    let of_webhooks = webhooks.flat_map(|webhook| [&webhook.url_file, &webhook.token_file]);
    let mut files = of_webhooks.chain(own);
    files.any(|file| !file.as_os_str().is_empty())
}

/// Returns `path` with the query of `url`.
fn target(path: &str, url: &SecretUrl) -> Secret<String> {
    Secret::new(match url.uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    })
}

/// Returns the value of `setting`, or the contents of the file in its form with `_file`.
fn read_secret(
    setting: &str,
    value: &SecretText,
    file: &Path,
) -> Result<Option<String>, SetupError> {
    match value.get() {
        Some(value) => Ok(Some(value.to_owned())),
        None => read_file(&format!("{setting}_file"), file),
    }
}

/// Returns the one line of a file; `None` if the path is empty.
fn read_file(setting: &str, path: &Path) -> Result<Option<String>, SetupError> {
    if path.as_os_str().is_empty() {
        return Ok(None);
    }
    let line = text::read_file(path, SECRET_FILE_LEN_MAX).and_then(|content| {
        let line = text::trim(&content);
        if line.is_empty() || line.contains(char::is_control) {
            return Err(io::Error::other("the file must have exactly one line"));
        }
        Ok(Some(line.to_owned()))
    });
    line.map_err(|source| SetupError::File {
        setting: setting.to_owned(),
        path: path.to_owned(),
        source,
    })
}

fn store_name(config: &Config) -> String {
    if !config.alerts.name.is_empty() {
        config.alerts.name.clone()
    } else if config.mode().names_store_after_host() {
        host_name().unwrap_or_else(|| "server".to_owned())
    } else {
        "cluster".to_owned()
    }
}

/// Returns the first name with a domain: that of the host, or else that of the sender. Many servers reject a name
/// without one. The last resort is the address `[127.0.0.1]`, which Google's relay rejects, as it does `localhost`.
fn name_for_ehlo(host: Option<&str>, sender: &Address) -> ClientId {
    let mut names = host.into_iter().chain([sender.domain()]);
    let full_name = names.find(|name| name.contains('.') && !name.starts_with("localhost."));
    full_name.map_or_else(ClientId::default, |name| ClientId::Domain(name.to_owned()))
}

fn host_name() -> Option<String> {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?;
    let name = name.trim();
    cairn_config::values::is_plain_name(name).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use cairn_config::Environment;
    use cairn_types::time::Timestamp;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::Notice;

    #[test]
    fn host_without_a_domain_greets_with_that_of_the_sender() {
        for (host, sender, expected) in [
            (Some("nas.a.invalid"), "me@b.invalid", "nas.a.invalid"),
            (Some("cairn-meta-0"), "me@b.invalid", "b.invalid"),
            (Some("localhost.localdomain"), "me@b.invalid", "b.invalid"),
            (None, "me@b.invalid", "b.invalid"),
            (Some("nas"), "root@localhost", "[127.0.0.1]"),
        ] {
            let name = name_for_ehlo(host, &sender.parse().unwrap());
            assert_eq!(name.to_string(), expected);
        }
    }

    #[tokio::test]
    async fn last_readable_secrets_from_files_reach_the_receiver_and_no_message() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = listener.local_addr().unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("http://{server}/old")).unwrap();
        let environment = Environment::from_pairs(&[
            (
                "CAIRN_ALERTS_WEBHOOKS_A_URL_FILE",
                file.path().to_str().unwrap(),
            ),
            ("CAIRN_ALERTS_WEBHOOKS_A_FORMAT", "Alertmanager"),
            ("CAIRN_ALERTS_WEBHOOKS_A_TOKEN", "hush"),
        ]);
        let channels = Channels::new(&Config::load(None, &environment).unwrap()).unwrap();
        std::fs::write(&file, format!("http://{server}/hush/?key=hush\n")).unwrap();
        channels.reload().unwrap();
        std::fs::write(&file, "").unwrap();
        assert!(matches!(channels.reload(), Err(SetupError::File { .. })));
        let serving = async {
            let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
            let mut head = Vec::new();
            while head.last().is_none_or(|line: &String| !line.is_empty()) {
                head.push(lines.next_line().await.unwrap().unwrap());
            }
            let response = b"HTTP/1.1 404 Not Found\r\ncontent-length: 5\r\n\r\n/hush";
            lines.get_mut().write_all(response).await.unwrap();
            (head, lines)
        };
        let notice = Notice::test("nas", Timestamp::default());
        let (sent, (head, _open)) = tokio::join!(channels.list[0].send(&notice), serving);
        assert_eq!(head[0], "POST /hush/api/v2/alerts?key=hush HTTP/1.1");
        assert!(head.iter().any(|line| line == "authorization: Bearer hush"));
        let shown = format!("{} {channels:?}", sent.unwrap_err());
        assert!(
            shown.contains("404 Not Found: check alerts.webhooks.a.url"),
            "{shown}"
        );
        assert!(!shown.contains("hush"), "{shown}");
    }
}
