//! Hosts in object URLs, and the decision whether a host is this cluster.
//!
//! The decision guards against a mistake, not against an attack: a URL of another store must not be answered
//! with an object of this cluster that has the same name. No name is resolved.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use cairn_s3::route::host;
use http::request::Parts;

use crate::Gateway;
use crate::listen::ListenerKind;
use crate::proxies::ConnectionSource;

const HTTP_PORT: u16 = 80;
const HTTPS_PORT: u16 = 443;

/// Host and port of an S3 API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// Name in lower case, or an IP address in its canonical form and without brackets.
    host: String,
    /// `None` stands for the default ports of both HTTP and HTTPS.
    port: Option<u16>,
}

/// Endpoints that count as this cluster for one request.
#[derive(Debug)]
pub(super) struct OwnEndpoints<'a> {
    gateway: &'a Gateway,
    /// Endpoints that the client addressed: `Host`, and `X-Forwarded-Host` of a trusted proxy.
    addressed: Vec<Endpoint>,
    listener: ListenerKind,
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
    pub(super) fn split_url(url: &str) -> Option<(Self, &str)> {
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
    pub(super) fn host(&self) -> &str {
        &self.host
    }

    fn parse_authority(text: &str) -> Option<Self> {
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !text.ends_with(']') => (host, Some(port.parse().ok()?)),
            _ => (text, None),
        };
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

    fn has_port(&self, port: u16) -> bool {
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

impl<'a> OwnEndpoints<'a> {
    pub(super) fn of_request(
        gateway: &'a Gateway,
        parts: &Parts,
        source: &ConnectionSource,
    ) -> Self {
        let hosts = source.forwarded_hosts(&parts.headers).chain(host(parts));
        Self {
            gateway,
            addressed: hosts.filter_map(Endpoint::parse_authority).collect(),
            listener: source.listener(),
        }
    }

    /// Whether the endpoint of an object URL is this cluster.
    pub(super) fn contains(&self, url: &Endpoint) -> bool {
        let config = &self.gateway.config.active_storage;
        let port = url.port.unwrap_or(HTTP_PORT);
        let domain = self.gateway.addressing.split_host(&url.host);
        let domain = domain.map(|(_, domain)| domain);
        let has_host =
            |own: &Endpoint| is_same_host(&own.host, &url.host) || Some(&*own.host) == domain;
        let mut bound = config.s3_addresses.iter().filter(|own| own.port() == port);
        let is_s3_port = bound.clone().next().is_some();

        let mut named = self.addressed.iter().chain(&config.endpoints);
        let is_named = named.any(|own| has_host(own) && own.has_port(port));
        let is_s3_of_addressed_host = self.listener == ListenerKind::ActiveStorage
            && is_s3_port
            && self.addressed.iter().any(has_host);
        let is_bound = bound.any(|own| is_name_of_bound_address(&url.host, own.ip()));
        // A load balancer may serve a domain on a default port, but other ports of this machine belong to
        // other servers.
        let is_in_domain = domain.is_some_and(|domain| {
            let is_local = domain.split('.').any(|label| label == "localhost");
            is_s3_port
                || self.addressed.iter().any(|own| own.has_port(port))
                || (is_default_port(port) && !is_local)
        });
        is_named || is_s3_of_addressed_host || is_bound || is_in_domain
    }
}

const fn is_default_port(port: u16) -> bool {
    matches!(port, HTTP_PORT | HTTPS_PORT)
}

fn is_same_host(one: &str, other: &str) -> bool {
    one == other || (is_loopback_alias(one) && is_loopback_alias(other))
}

fn is_loopback_alias(host: &str) -> bool {
    matches!(host, "localhost" | "127.0.0.1" | "::1")
}

fn is_name_of_bound_address(host: &str, bound: IpAddr) -> bool {
    is_same_host(host, &bound.to_canonical().to_string())
        || (bound.is_unspecified() && is_loopback_alias(host))
}
