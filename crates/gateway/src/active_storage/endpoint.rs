//! Decision whether the host of an object URL is this cluster.
//!
//! The decision guards against a mistake, not against an attack: a URL of another store must not be answered
//! with an object of this cluster that has the same name. No name is resolved.

use std::net::IpAddr;

use cairn_s3::endpoint::{Endpoint, is_default_port};
use cairn_s3::route::host;
use http::request::Parts;

use crate::Gateway;
use crate::listen::ListenerKind;
use crate::proxies::ConnectionSource;

/// Endpoints that count as this cluster for one request.
#[derive(Debug)]
pub(super) struct OwnEndpoints<'a> {
    gateway: &'a Gateway,
    /// Endpoints that the client addressed: `Host`, and `X-Forwarded-Host` of a trusted proxy.
    addressed: Vec<Endpoint>,
    listener: ListenerKind,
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
        let port = url.port();
        let domain = self.gateway.addressing.split_host(url.host());
        let domain = domain.map(|(_, domain)| domain);
        let has_host =
            |own: &Endpoint| is_same_host(own.host(), url.host()) || Some(own.host()) == domain;
        let mut bound = config.s3_addresses.iter().filter(|own| own.port() == port);
        let is_s3_port = bound.clone().next().is_some();

        let mut named = self.addressed.iter().chain(&config.endpoints);
        let is_named = named.any(|own| has_host(own) && own.has_port(port));
        let is_s3_of_addressed_host = self.listener == ListenerKind::ActiveStorage
            && is_s3_port
            && self.addressed.iter().any(has_host);
        let is_bound = bound.any(|own| is_name_of_bound_address(url.host(), own.ip()));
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
