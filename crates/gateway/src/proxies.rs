//! Trusted proxies: finds the client behind them.
//!
//! The search starts at the peer of the connection and moves towards the client, one hop at a time, for as
//! long as the hop is a trusted proxy: first by the PROXY header (`header`), then by the `X-Forwarded-`
//! headers of each request (`forwarded`).

mod forwarded;
mod header;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use http::HeaderMap;
use ipnet::{IpNet, Ipv4Net};
use tokio::io::AsyncRead;

use crate::listen::{ConnectionUse, ListenerKind};
use crate::lookahead::Lookahead;
use crate::origin::{Encryption, RequestOrigin};
use crate::private_clients::{is_private, reports_private};
pub(crate) use forwarded::reported_clients;
pub(crate) use header::{HeaderError, ProxyHeader};

/// Proxies that may report the address and the encryption of their clients. By default, there are none.
/// Cloning is cheap.
#[derive(Debug, Clone, Default)]
pub struct TrustedProxies {
    networks: Arc<[IpNet]>,
    sends_header: bool,
}

impl TrustedProxies {
    /// Trusts all addresses in `networks`. With `proxy_protocol`, each connection from these addresses has to
    /// begin with a PROXY header.
    pub fn new(networks: Vec<IpNet>, proxy_protocol: bool) -> Self {
        Self {
            networks: networks.into_iter().map(unmapped).collect(),
            sends_header: proxy_protocol,
        }
    }

    /// Whether `address` belongs to a trusted proxy.
    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let mut networks = self.networks.iter();
        networks.any(|network| network.contains(&address))
    }

    /// Reads the PROXY header of a new connection, if `peer` has to send one. Has no timeout. Cancel safe.
    ///
    /// # Errors
    /// See `HeaderError`.
    pub(crate) async fn read_header<S: AsyncRead + Unpin>(
        &self,
        stream: &mut Lookahead<S>,
        peer: SocketAddr,
    ) -> Result<Option<ProxyHeader>, HeaderError> {
        if self.sends_header && self.contains(peer.ip()) {
            header::read(stream).await.map(Some)
        } else {
            Ok(None)
        }
    }

    /// Returns the source of a connection. `encryption` is that of the gateway's own socket.
    pub(crate) fn connection_source(
        &self,
        peer: SocketAddr,
        header: Option<ProxyHeader>,
        encryption: Encryption,
    ) -> ConnectionSource {
        let mut origin = RequestOrigin::direct(peer, encryption);
        if let Some(ProxyHeader::Relayed { client, encryption }) = header {
            origin.client = client;
            origin.is_private &= client.is_some_and(is_private);
            // Without a report, the proxy passes the client's bytes through, including any TLS.
            origin.encryption = encryption.unwrap_or(origin.encryption);
        }
        let is_proxy = origin.client.is_some_and(|client| self.contains(client));
        let forwards = is_proxy && header != Some(ProxyHeader::Local);
        ConnectionSource {
            proxies: forwards.then(|| self.clone()),
            ..ConnectionSource::of_client(origin)
        }
    }

    /// Returns the source of a connection to a port that reads no PROXY header. A proxy that uses that protocol
    /// may pass on forged `X-Forwarded-` headers, so its client is unknown.
    pub(crate) fn source_without_header(
        &self,
        peer: SocketAddr,
        encryption: Encryption,
    ) -> ConnectionSource {
        let unknown = ProxyHeader::Relayed {
            client: None,
            encryption: None,
        };
        let is_relayed = self.sends_header && self.contains(peer.ip());
        self.connection_source(peer, is_relayed.then_some(unknown), encryption)
    }
}

/// Sender of the requests on a connection: a client, or a trusted proxy with a client per request.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionSource {
    origin: RequestOrigin,
    /// All trusted proxies if the sender is one of them, otherwise `None`.
    proxies: Option<TrustedProxies>,
    listener: ListenerKind,
    /// `None` for a call within the process.
    requests: Option<Arc<ConnectionUse>>,
    /// Cipher suite of a client that is connected without a proxy.
    pub(crate) cipher_suite: Option<&'static str>,
}

impl ConnectionSource {
    /// Describes a connection whose requests all have one origin, whatever their headers are.
    pub(crate) fn of_client(origin: RequestOrigin) -> Self {
        Self {
            origin,
            proxies: None,
            listener: ListenerKind::default(),
            requests: None,
            cipher_suite: None,
        }
    }

    /// Records the listener that has accepted the connection, and its record of the connection's requests.
    pub(crate) fn on_listener(self, listener: ListenerKind, requests: Arc<ConnectionUse>) -> Self {
        Self {
            listener,
            requests: Some(requests),
            ..self
        }
    }

    /// Notes the start of a request, and returns the record in which it has to end; `None` within the process.
    pub(crate) fn begin_request(&self, is_retry: bool) -> Option<Arc<ConnectionUse>> {
        let requests = self.requests.as_ref()?;
        requests.begin_request(is_retry);
        Some(Arc::clone(requests))
    }

    /// Whether the connection has to end after the next response, to free its slot.
    pub(crate) fn is_ending(&self) -> bool {
        (self.requests.as_deref()).is_some_and(ConnectionUse::is_ending)
    }

    /// Notes that the rest of a response was discarded, so that the connection keeps no place for it.
    pub(crate) fn note_reset(&self) {
        if let Some(requests) = &self.requests {
            requests.note_flush();
        }
    }

    /// Records the cipher suite of the gateway's socket, unless it may be that of a proxy.
    pub(crate) fn with_cipher_suite(mut self, name: Option<&'static str>) -> Self {
        let is_direct = !self.is_proxy() && self.origin.forwarded_client().is_none();
        self.cipher_suite = name.filter(|_| is_direct);
        self
    }

    pub(crate) const fn listener(&self) -> ListenerKind {
        self.listener
    }

    /// Returns the entries of `X-Forwarded-Host`; none unless the sender is a trusted proxy.
    pub(crate) fn forwarded_hosts<'a>(
        &self,
        headers: &'a HeaderMap,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        self.is_proxy()
            .then(|| forwarded::hosts(headers))
            .into_iter()
            .flatten()
    }

    /// Whether the sender is a trusted proxy, which can send the requests of many clients.
    pub(crate) const fn is_proxy(&self) -> bool {
        self.proxies.is_some()
    }

    /// Returns the origin of a request on this connection.
    pub(crate) fn origin_of(&self, headers: &HeaderMap) -> RequestOrigin {
        let mut origin = match &self.proxies {
            Some(proxies) => forwarded::origin(self.origin, headers, proxies),
            None => self.origin,
        };
        origin.is_private = origin.is_private && reports_private(headers);
        origin
    }
}

/// Converts a network of IPv4-mapped addresses to IPv4, the form in which such addresses are compared.
fn unmapped(network: IpNet) -> IpNet {
    let IpNet::V6(mapped) = network else {
        return network;
    };
    let parts = (mapped.addr().to_ipv4_mapped()).zip(mapped.prefix_len().checked_sub(96));
    let unmapped = parts.and_then(|(address, prefix)| Ipv4Net::new(address, prefix).ok());
    unmapped.map_or(network, IpNet::V4)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trusting(network: &str) -> TrustedProxies {
        TrustedProxies::new(vec![network.parse().unwrap()], true)
    }

    #[test]
    fn mapped_addresses_are_compared_as_ipv4() {
        for (network, address, expected) in [
            ("10.0.0.0/8", "::ffff:10.1.2.3", true),
            ("::ffff:10.0.0.0/104", "10.1.2.3", true),
            ("::ffff:10.0.0.0/104", "11.1.2.3", false),
            ("::/0", "::ffff:10.1.2.3", false),
            ("fd00::/8", "fd00::1", true),
        ] {
            let found = trusting(network).contains(address.parse().unwrap());
            assert_eq!(found, expected, "{network} {address}");
        }
    }

    #[test]
    fn forwarded_headers_count_only_if_their_sender_is_trusted() {
        let relayed = |client: &str| ProxyHeader::Relayed {
            client: client.parse().ok(),
            encryption: None,
        };
        let mut headers = HeaderMap::new();
        headers.insert("x-forwarded-for", "198.51.100.1".parse().unwrap());
        for (peer, header, expected) in [
            ("10.0.0.1:1", None, "198.51.100.1"),
            ("192.0.2.7:1", None, "192.0.2.7"),
            ("10.0.0.1:1", Some(relayed("192.0.2.7")), "192.0.2.7"),
            ("10.0.0.1:1", Some(relayed("10.0.0.2")), "198.51.100.1"),
            ("10.0.0.1:1", Some(relayed("unknown")), "unknown"),
            ("10.0.0.1:1", Some(ProxyHeader::Local), "10.0.0.1"),
        ] {
            let proxies = trusting("10.0.0.0/8");
            let peer = peer.parse().unwrap();
            let source = proxies.connection_source(peer, header, Encryption::Plain);
            let client = source.origin_of(&headers).client;
            assert_eq!(client, expected.parse().ok(), "{peer} {header:?}");
        }
    }

    #[test]
    fn reported_encryption_replaces_that_of_the_socket() {
        let old = Encryption::Tls(Some("1.2"));
        let new = Encryption::Tls(Some("1.3"));
        for (encryption, own, expected) in [
            (None, new, new),
            (Some(old), new, old),
            (Some(old), Encryption::Plain, old),
            (Some(Encryption::Plain), new, Encryption::Plain),
        ] {
            let client = "192.0.2.7".parse().ok();
            let header = Some(ProxyHeader::Relayed { client, encryption });
            let peer = "10.0.0.1:1".parse().unwrap();
            let source = trusting("10.0.0.0/8").connection_source(peer, header, own);
            assert_eq!(source.origin_of(&HeaderMap::new()).encryption, expected);
        }
    }
}
