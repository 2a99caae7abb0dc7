//! URLs of targets.

use http::Uri;
use percent_encoding::percent_decode_str;

use crate::Kind;

/// Checked URL of one server. Has no `Debug`, because the path of a webhook can be a secret.
pub(crate) struct Address {
    pub(crate) uri: Uri,
    /// Name or IP address, without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) has_tls: bool,
    /// Decoded path without its first slash: a database, a virtual host or a queue.
    pub(crate) resource: String,
}

impl Address {
    /// Returns `None` if `url` has credentials or does not match [`Kind::url_syntax`].
    pub(crate) fn parse(kind: Kind, url: &str) -> Option<Self> {
        let uri: Uri = url.parse().ok()?;
        let mut schemes = kind.schemes().into_iter();
        let (_, default_port, has_tls) = schemes.find(|row| Some(row.0) == uri.scheme_str())?;
        let host = uri.host().filter(|host| !host.is_empty())?;
        let port = match uri.authority()?.as_str().strip_prefix(host)? {
            "" => default_port,
            rest => rest.strip_prefix(':')?.parse().ok()?,
        };
        let has_tls = match (kind, uri.query()) {
            (Kind::Postgresql, Some("sslmode=disable")) => false,
            (Kind::Postgresql, Some("sslmode=require" | "sslmode=verify-full"))
            | (Kind::Webhook, _)
            | (_, None) => has_tls,
            _ => return None,
        };
        let resource = decode(uri.path().strip_prefix('/').unwrap_or_default());
        let is_valid = match kind {
            Kind::Webhook => true,
            Kind::Kafka | Kind::Nats | Kind::Mqtt => resource.is_empty(),
            Kind::Amqp => u8::try_from(resource.len()).is_ok(),
            Kind::Redis => resource.is_empty() || resource.parse::<u16>().is_ok(),
            Kind::Postgresql => !resource.is_empty(),
            Kind::Sqs => !resource.is_empty() && !uri.path().contains('%'),
        };
        let host = host.trim_matches(['[', ']']).to_owned();
        (is_valid && port != 0).then_some(Self {
            uri,
            host,
            port,
            has_tls,
            resource,
        })
    }

    /// Returns `HOST:PORT`.
    pub(crate) fn authority(&self) -> String {
        format!("{}:{}", self.uri.host().unwrap_or_default(), self.port)
    }
}

/// Splits `scheme://user:password@rest` into the URL without credentials, the user and the password. Returns
/// `None` if the URL has no credentials.
pub(crate) fn split_login(url: &str) -> Option<(String, String, String)> {
    let uri: Uri = url.parse().ok()?;
    let (login, _) = uri.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let bare = url.replacen(&format!("{login}@"), "", 1);
    Some((bare, decode(user), decode(password)))
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}
