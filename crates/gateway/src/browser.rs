//! Browser on whose behalf the console calls the gateway.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use cairn_request_log::RequestRecord;
use http::{HeaderMap, header};

use crate::TrustedProxies;
use crate::origin::{Encryption, RequestOrigin};

/// Maximum length of a host name.
const NAME_LEN_MAX: usize = 253;

/// Sender of a request to the console, as policies and logs see it.
#[derive(Debug, Clone)]
pub struct Browser {
    pub(crate) origin: RequestOrigin,
    /// Headers that the calls for this browser take over.
    pub(crate) headers: HeaderMap,
    host: Option<String>,
    is_behind_proxy: bool,
}

impl TrustedProxies {
    /// Describes the sender of a request to the console. `tls_version` is that of the connection from `peer`.
    pub fn browser(
        &self,
        peer: SocketAddr,
        tls_version: Option<&'static str>,
        headers: &HeaderMap,
    ) -> Browser {
        let encryption = tls_version.map_or(Encryption::Plain, |_| Encryption::Tls(tls_version));
        let source = self.source_without_header(peer, encryption);
        let host = source.forwarded_hosts(headers).next();
        let host = host.or_else(|| headers.get(header::HOST)?.to_str().ok());
        let user_agent = headers.get(header::USER_AGENT).into_iter();
        Browser {
            origin: source.origin_of(headers),
            headers: user_agent
                .map(|value| (header::USER_AGENT, value.clone()))
                .collect(),
            host: host
                .filter(|host| host_name(host).is_some())
                .map(str::to_ascii_lowercase),
            is_behind_proxy: self.contains(peer.ip()),
        }
    }
}

impl Browser {
    /// Returns the browser's address; `None` if a trusted proxy has not reported a valid one.
    pub const fn address(&self) -> Option<IpAddr> {
        self.origin.client
    }

    /// Whether the browser's own connection uses TLS.
    pub fn is_secure(&self) -> bool {
        self.origin.encryption != Encryption::Plain
    }

    /// Whether the request came from a trusted proxy.
    pub const fn is_behind_proxy(&self) -> bool {
        self.is_behind_proxy
    }

    /// Returns the addressed `name` or `name:port`; `None` if it is missing or malformed. The client chooses the
    /// value, so the server must never connect to it.
    pub fn host(&self) -> Option<&str> {
        self.host.as_deref()
    }

    /// Returns an audit record that describes only the sender.
    pub fn record(&self) -> RequestRecord {
        let user_agent = self.headers.get(header::USER_AGENT);
        RequestRecord {
            host: self.host.clone(),
            user_agent: user_agent
                .and_then(|value| value.to_str().ok())
                .map(str::to_owned),
            client: self.origin.client,
            proxy: self.origin.proxy(),
            tls_version: self.origin.tls_version(),
            ..RequestRecord::default()
        }
    }
}

/// Returns the name or address in `name[:port]`; `None` if the text has another form.
pub(crate) fn host_name(host: &str) -> Option<&str> {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if !port.starts_with('+') && port.parse::<u16>().is_ok() => name,
        _ => host,
    };
    let is_valid = if let Some(address) = name.strip_prefix('[') {
        address.strip_suffix(']')?.parse::<Ipv6Addr>().is_ok()
    } else {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        (1..=NAME_LEN_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
    };
    is_valid.then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwarded_headers_count_only_from_a_trusted_proxy_that_writes_them() {
        let request = http::Request::builder()
            .header("host", "inner:9001")
            .header("x-forwarded-host", "Outer")
            .header("x-forwarded-for", "192.0.2.7")
            .header("x-forwarded-proto", "https");
        for (peer, proxy_protocol, address, is_secure, host) in [
            ("10.0.0.1:1", false, "192.0.2.7", true, "outer"),
            ("10.0.0.2:1", false, "10.0.0.2", false, "inner:9001"),
            ("10.0.0.1:1", true, "unknown", false, "inner:9001"),
        ] {
            let proxies = TrustedProxies::new(vec!["10.0.0.1/32".parse().unwrap()], proxy_protocol);
            let browser =
                proxies.browser(peer.parse().unwrap(), None, request.headers_ref().unwrap());
            assert_eq!(browser.address(), address.parse().ok());
            assert_eq!(
                (browser.is_secure(), browser.host()),
                (is_secure, Some(host))
            );
        }
    }

    #[test]
    fn host_contains_nothing_but_a_name_and_a_port() {
        for (host, name) in [
            ("a.b", "a.b"),
            ("a_b:80", "a_b"),
            ("[::1]", "[::1]"),
            ("[::1]:80", "[::1]"),
        ] {
            assert_eq!(host_name(host), Some(name));
        }
        for host in [
            "", ":80", "a:", "a:+1", "a:65536", "u@a", "a/b", "a;b", "a b", "*", "[a]", "::1",
        ] {
            assert_eq!(host_name(host), None, "{host}");
        }
    }
}
