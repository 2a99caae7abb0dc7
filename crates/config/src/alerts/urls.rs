//! URLs of the servers that receive alerts.

use std::net::IpAddr;

use cairn_runtime::Secret;
use http::Uri;

use crate::event_target::split_login;
use crate::values::Parsed;

/// Port on which mail servers expect TLS from the first byte (RFC 8314).
const IMPLICIT_TLS_PORT: u16 = 465;

/// Checked `alerts.smtp_url`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MailServer {
    /// Name or IP address; an IPv6 address is in brackets.
    pub host: String,
    /// Port in the URL, or else the default of its scheme.
    pub port: u16,
    /// Protection that the scheme calls for.
    pub security: MailSecurity,
}

/// Protection of the connection to a mail server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MailSecurity {
    /// TLS after the command `STARTTLS`, which the server must support.
    StartTls,
    /// TLS from the first byte.
    Tls,
    /// No TLS.
    Plain,
}

/// Checked URL of a webhook or heartbeat. Has no `Debug`, because its path and query are often the only secret.
#[derive(Clone)]
pub struct SecretUrl {
    /// HTTP or HTTPS URL without the login.
    pub uri: Uri,
    /// `user:password` from the URL.
    pub login: Option<Secret<String>>,
}

impl MailServer {
    /// Parses a URL, or `HOST[:PORT]`, which always means TLS.
    pub(super) fn parse(typed: &str) -> Parsed<Self> {
        const FORM: &str = "smtp://HOST[:PORT] for STARTTLS, smtps://HOST[:PORT] for TLS, or \
                            smtp+plain://HOST[:PORT] for a local relay without TLS";
        if typed.contains('@') {
            return Err("a URL without a login: set smtp_user and smtp_password_file");
        }
        let (scheme, rest) = typed.split_once("://").unwrap_or(("", typed));
        let uri: Uri = format!("smtp://{rest}").parse().map_err(|_| FORM)?;
        if !has_valid_server(&uri) || uri.path() != "/" || uri.query().is_some() {
            return Err(FORM);
        }
        let (security, default_port) = match (&*scheme.to_ascii_lowercase(), uri.port_u16()) {
            ("smtps", _) | ("", Some(IMPLICIT_TLS_PORT)) => (MailSecurity::Tls, IMPLICIT_TLS_PORT),
            ("smtp", Some(IMPLICIT_TLS_PORT)) => {
                return Err("smtps://HOST for port 465, which has no STARTTLS");
            }
            ("smtp" | "", _) => (MailSecurity::StartTls, 587),
            ("smtp+plain", _) => (MailSecurity::Plain, 25),
            _ => return Err(FORM),
        };
        Ok(Self {
            host: uri.host().unwrap_or_default().to_owned(),
            port: uri.port_u16().unwrap_or(default_port),
            security,
        })
    }

    pub(super) fn is_loopback(&self) -> bool {
        is_loopback(&self.host)
    }
}

impl SecretUrl {
    /// Parses an HTTP or HTTPS URL.
    ///
    /// # Errors
    /// A description of the valid values, which completes the phrase "must be".
    pub fn parse(typed: &str) -> Parsed<Self> {
        const FORM: &str = "one URL that begins with https:// or http://";
        let (bare, login) = match split_login(typed) {
            Some((bare, user, password)) => (bare, Some(Secret::new(format!("{user}:{password}")))),
            None => (typed.to_owned(), None),
        };
        let uri: Uri = bare.parse().map_err(|_| FORM)?;
        if !matches!(uri.scheme_str(), Some("http" | "https")) || !has_valid_server(&uri) {
            return Err(FORM);
        }
        let url = Self { uri, login };
        if url.login.is_some() && !url.protects_secrets() {
            return Err("a URL that begins with https://, because it has a password");
        }
        Ok(url)
    }

    /// Returns `HOST[:PORT]`, the only part that messages may show.
    pub fn server(&self) -> &str {
        self.uri.authority().map_or("", |server| server.as_str())
    }

    /// Whether the server is on this machine.
    pub fn is_loopback(&self) -> bool {
        self.uri.host().is_some_and(is_loopback)
    }

    /// Whether the scheme is HTTPS.
    pub fn has_tls(&self) -> bool {
        self.uri.scheme_str() == Some("https")
    }

    /// Whether a password or token may be sent to this URL.
    pub(super) fn protects_secrets(&self) -> bool {
        self.has_tls() || self.is_loopback()
    }
}

/// Whether a URL has a host, and either no port or one from 1 to 65535.
fn has_valid_server(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default();
    let has_only_host = uri.authority().is_some_and(|one| one.as_str() == host);
    !host.is_empty() && (has_only_host || uri.port_u16().is_some_and(|port| port != 0))
}

fn is_loopback(host: &str) -> bool {
    let host = host.trim_end_matches('.');
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::MailSecurity::{Plain, StartTls, Tls};
    use super::*;

    #[test]
    fn scheme_and_port_select_the_security_of_mail() {
        for (typed, expected) in [
            ("h", Some((587, StartTls))),
            ("h:465", Some((465, Tls))),
            ("smtp://h:25/", Some((25, StartTls))),
            ("smtps://[::1]", Some((465, Tls))),
            ("smtp+plain://h", Some((25, Plain))),
            ("smtp://h:465", None),
            ("smtp://h:99999", None),
            ("smtp://h?tls=no", None),
            ("https://h", None),
            ("smtp://", None),
        ] {
            let found = MailServer::parse(typed).ok();
            let found = found.map(|server| (server.port, server.security));
            assert_eq!(found, expected, "{typed}");
        }
    }
}
