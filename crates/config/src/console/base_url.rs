//! Addresses at which a browser reaches the console and the S3 API.

use std::fmt;
use std::net::Ipv6Addr;

use http::Uri;

/// HTTP or HTTPS URL without user, query and fragment, spelled as browsers spell it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BaseUrl {
    is_secure: bool,
    host: String,
    port: u16,
    origin: String,
    /// Begins and ends with a slash.
    path: String,
}

/// Reason why a text is not a [`BaseUrl`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// Wrong scheme, host or port, or a part that is not allowed.
    #[error("must be a URL like https://host or http://host:port, without user, query or fragment")]
    Form,
    /// Path that browsers or proxies could rewrite.
    #[error("the segments of the path may only have letters, digits and - _ . ~")]
    Path,
    /// Path in the address of the S3 API.
    #[error("must not have a path, because signatures of S3 cover the path")]
    NotOrigin,
}

impl BaseUrl {
    /// Parses a URL that may have a path.
    ///
    /// # Errors
    /// See [`UrlError`].
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        let url: Uri = text.parse().map_err(|_| UrlError::Form)?;
        let authority = url.authority().ok_or(UrlError::Form)?;
        let host = authority.host();
        let port = authority.port_u16();
        let has_valid_port = authority == host || port > Some(0);
        if text.contains(['?', '#', '@'])
            || !has_valid_port
            || !matches!(url.scheme_str(), Some("http" | "https"))
        {
            return Err(UrlError::Form);
        }
        let host = match host.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
            Ok(address) => format!("[{address}]"),
            Err(_) if is_plain(host) => host.to_ascii_lowercase(),
            Err(_) => return Err(UrlError::Form),
        };
        let path = url.path().trim_end_matches('/');
        if !path.split('/').skip(1).all(is_plain) {
            return Err(UrlError::Path);
        }
        Ok(Self::new(
            url.scheme_str() == Some("https"),
            host,
            port,
            path,
        ))
    }

    /// Parses a URL without a path.
    ///
    /// # Errors
    /// See [`UrlError`].
    pub fn parse_origin(text: &str) -> Result<Self, UrlError> {
        Some(Self::parse(text)?)
            .filter(|url| url.path == "/")
            .ok_or(UrlError::NotOrigin)
    }

    /// Returns scheme, host and port as in the header `SettingOrigin`.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// Whether the scheme is HTTPS.
    pub const fn is_secure(&self) -> bool {
        self.is_secure
    }

    /// Returns host and port as in the header `Host`.
    pub fn authority(&self) -> &str {
        self.origin.rsplit('/').next().unwrap_or_default()
    }

    /// Returns the path, which begins and ends with a slash.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the origin for a Content Security Policy, which cannot name IPv6 addresses and some hosts.
    pub fn policy_source(&self) -> String {
        if self.host.contains(['[', '_', '~']) {
            format!("{}://*:{}", scheme(self.is_secure), self.port)
        } else {
            self.origin.clone()
        }
    }

    /// Returns the origin with the same host, and another scheme and port.
    #[must_use]
    pub fn beside(&self, is_secure: bool, port: u16) -> Self {
        Self::new(is_secure, self.host.clone(), Some(port), "")
    }

    fn new(is_secure: bool, host: String, port: Option<u16>, path: &str) -> Self {
        let default_port = if is_secure { 443 } else { 80 };
        let port = port.unwrap_or(default_port);
        let origin = if port == default_port {
            format!("{}://{host}", scheme(is_secure))
        } else {
            format!("{}://{host}:{port}", scheme(is_secure))
        };
        Self {
            is_secure,
            host,
            port,
            origin,
            path: format!("{path}/"),
        }
    }
}

impl fmt::Display for BaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.origin, self.path)
    }
}

const fn scheme(is_secure: bool) -> &'static str {
    if is_secure { "https" } else { "http" }
}

fn is_plain(name: &str) -> bool {
    let is_unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte);
    !matches!(name, "" | "." | "..") && name.bytes().all(is_unreserved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_spelled_as_in_browsers() {
        for (typed, expected) in [
            (
                "HTTPS://Store.Example:443/a/b",
                "https://store.example/a/b/",
            ),
            ("http://h:443", "http://h:443/"),
            ("http://[0:0::1]:9001/", "http://[::1]:9001/"),
        ] {
            assert_eq!(BaseUrl::parse(typed).unwrap().to_string(), expected);
        }
    }

    #[test]
    fn urls_that_could_change_a_header_are_rejected() {
        let urls = "h:1 ftp://h http://u@h http://h;a http://* http://h:0 http://h:65536 http://h?a http://h#a \
                    http://h/a;b http://h/.. http://h//a";
        for url in urls.split(' ') {
            assert!(BaseUrl::parse(url).is_err(), "{url}");
        }
        assert_eq!(
            BaseUrl::parse_origin("http://h/a"),
            Err(UrlError::NotOrigin)
        );
    }
}
