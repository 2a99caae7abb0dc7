//! Host and port of an S3 API, as settings and URLs name them.

use std::fmt;
use std::net::Ipv6Addr;

const HTTP_PORT: u16 = 80;

const HTTPS_PORT: u16 = 443;

/// Host and port of an S3 API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// Name in lower case and without a final dot, or an IP address in its canonical form and without brackets.
    host: String,
    /// `None` stands for the default ports of both HTTP and HTTPS.
    port: Option<u16>,
}

impl Endpoint {
    /// Parses `host`, `host:port`, or an HTTP or HTTPS URL without a path.
    pub fn parse(text: &str) -> Option<Self> {
        if !text.contains("://") {
            return Self::parse_authority(text);
        }
        let (endpoint, rest) = Self::split_url(text)?;
        matches!(rest, "" | "/").then_some(endpoint)
    }

    /// Splits an HTTP or HTTPS URL into its endpoint, which always has a port, and the rest.
    pub fn split_url(url: &str) -> Option<(Self, &str)> {
        let (scheme, rest) = url.split_once("://")?;
        let default_port = match scheme.to_ascii_lowercase().as_str() {
            "http" => HTTP_PORT,
            "https" => HTTPS_PORT,
            _ => return None,
        };
        let (authority, rest) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let mut endpoint = Self::parse_authority(authority)?;
        endpoint.port.get_or_insert(default_port);
        Some((endpoint, rest))
    }

    /// Returns the name in lower case, or the IP address.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the port, or that of HTTP if none was given.
    pub fn port(&self) -> u16 {
        self.port.unwrap_or(HTTP_PORT)
    }

    /// Parses `host` or `host:port`.
    pub fn parse_authority(text: &str) -> Option<Self> {
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !text.ends_with(']') => (host, Some(port.parse().ok()?)),
            _ => (text, None),
        };
        let host = host.trim_end_matches('.');
        let is_name_character = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let host = if let Some(bracketed) = host.strip_prefix('[') {
            let address: Ipv6Addr = bracketed.strip_suffix(']')?.parse().ok()?;
            address.to_canonical().to_string()
        } else if !host.is_empty() && host.chars().all(is_name_character) {
            host.to_ascii_lowercase()
        } else {
            return None;
        };
        Some(Self { host, port })
    }

    /// Whether `port` is the given port, or a default port if none was given.
    pub fn has_port(&self, port: u16) -> bool {
        self.port.map_or(is_default_port(port), |own| own == port)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]", self.host)?;
        } else {
            f.write_str(&self.host)?;
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

/// Whether `port` is the default of HTTP or of HTTPS.
pub const fn is_default_port(port: u16) -> bool {
    matches!(port, HTTP_PORT | HTTPS_PORT)
}
