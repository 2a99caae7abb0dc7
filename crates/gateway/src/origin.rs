//! Address and encryption of a client, for policies, logs and URLs.

use std::net::{IpAddr, SocketAddr};

use crate::private_clients::is_private;

/// Source of a connection or a request. As a request extension, it describes that request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RequestOrigin {
    /// Other end of the gateway's TCP connection: the client or a proxy.
    pub(crate) peer: SocketAddr,
    /// Address of the client, never IPv4-mapped. `None` if a trusted proxy has forwarded the request without
    /// a valid address.
    pub(crate) client: Option<IpAddr>,
    /// Encryption of the client's own connection.
    pub(crate) encryption: Encryption,
    /// Whether the peer and all clients that any proxy has reported are in private networks.
    pub(crate) is_private: bool,
}

/// Encryption of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encryption {
    Plain,
    /// TLS with its version, such as `1.3`. The version is `None` if a proxy has not reported it.
    Tls(Option<&'static str>),
}

impl RequestOrigin {
    /// Describes a client that is connected without a proxy.
    pub(crate) const fn direct(peer: SocketAddr, encryption: Encryption) -> Self {
        Self {
            peer,
            client: Some(peer.ip().to_canonical()),
            encryption,
            is_private: is_private(peer.ip()),
        }
    }

    /// Returns the address of the peer, unless the peer is the client.
    pub(crate) fn proxy(&self) -> Option<IpAddr> {
        Some(self.peer.ip().to_canonical()).filter(|peer| self.client != Some(*peer))
    }

    /// Returns the TLS version of the client's connection, if it is known.
    pub(crate) const fn tls_version(&self) -> Option<&'static str> {
        match self.encryption {
            Encryption::Plain => None,
            Encryption::Tls(version) => version,
        }
    }

    /// Returns the client's address for the log, or `None` if the client is the peer.
    pub(crate) fn forwarded_client(&self) -> Option<String> {
        match self.client {
            Some(client) if client == self.peer.ip().to_canonical() => None,
            Some(client) => Some(client.to_string()),
            None => Some("unknown".to_owned()),
        }
    }
}
