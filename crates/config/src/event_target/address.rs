//! URLs of targets.

use http::Uri;
use percent_encoding::percent_decode_str;

use super::Kind;

/// Checked URL of one server. Has no `Debug`, because the path of a webhook can be a secret.
pub struct Address {
    /// URL as it was typed, which never has credentials.
    pub uri: Uri,
    /// Name or IP address, without brackets.
    pub host: String,
    /// Port in the URL, or else the default of its scheme.
    pub port: u16,
    /// Whether the scheme, or the `sslmode` of a database, calls for TLS.
    pub has_tls: bool,
    /// Decoded path without its first slash: a database, a virtual host or a queue.
    pub resource: String,
}

impl Address {
    /// Returns `None` if `url` has credentials or does not match [`Kind::url_syntax`].
    pub(super) fn parse(kind: Kind, url: &str) -> Option<Self> {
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
    pub fn authority(&self) -> String {
        format!("{}:{}", self.uri.host().unwrap_or_default(), self.port)
    }
}

/// Splits `scheme://user:password@rest` into the URL without credentials, the user and the password. Returns
/// `None` if the URL has no credentials.
pub fn split_login(url: &str) -> Option<(String, String, String)> {
    let uri: Uri = url.parse().ok()?;
    let (login, _) = uri.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let bare = url.replacen(&format!("{login}@"), "", 1);
    Some((bare, decode(user), decode(password)))
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_gives_the_server_and_the_use_of_tls() {
        for (kind, url, expected) in [
            (Kind::Kafka, "kafka+tls://h", ("h", 9093, true, "")),
            (Kind::Amqp, "amqp://[::1]:1/%2Fa", ("::1", 1, false, "/a")),
            (Kind::Postgresql, "postgres://h/d", ("h", 5432, true, "d")),
            (
                Kind::Postgresql,
                "postgres://h/d?sslmode=disable",
                ("h", 5432, false, "d"),
            ),
        ] {
            let found = Address::parse(kind, url).unwrap();
            assert_eq!(
                (&*found.host, found.port, found.has_tls, &*found.resource),
                expected
            );
        }
    }
}
