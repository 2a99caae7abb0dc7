//! Clients in private networks. Only they may use the well-known keys and the test controls.
//!
//! Every address that is known of a request must be private: that of the connection, that in a PROXY header, and all
//! that headers report. A forged header can therefore only lock its sender out, and no proxy needs to be trusted.

use std::net::{IpAddr, SocketAddr};

use cairn_identity::Signer;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use http::HeaderMap;
use http::request::Parts;

use crate::api_error::ApiError;
use crate::origin::RequestOrigin;
use crate::proxies::reported_clients;
use crate::{Browser, Gateway};

/// Reason for the refusal of a well-known key.
pub const WELL_KNOWN_KEY_IS_REFUSED: &str = "Well-known keys such as cairnadmin and minioadmin work only from loopback and \
    private addresses, and not for a public client behind a proxy. Use other keys: for the root user, start the server \
    with your own in CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY.";

/// Detail of the error that names the refused key, by which the APIs of other error formats recognize the refusal.
pub(crate) const WELL_KNOWN_KEY_DETAIL: &str = "WellKnownKey";

/// Whether a request comes from a private network. The listener of the console's port passes the address of the
/// connection as a `SocketAddr` among the extensions. A request of unknown origin counts as public.
pub fn is_from_private_client(parts: &Parts) -> bool {
    if let Some(origin) = parts.extensions.get::<RequestOrigin>() {
        return origin.is_private;
    }
    let peer = parts.extensions.get::<SocketAddr>();
    peer.is_some_and(|peer| is_private(peer.ip())) && reports_private(&parts.headers)
}

/// Whether an address is loopback, private (RFC 1918, RFC 4193), link-local or shared (RFC 6598).
pub(crate) const fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            let is_shared = matches!(address.octets(), [100, 64..=127, ..]);
            address.is_loopback() || address.is_private() || address.is_link_local() || is_shared
        }
        IpAddr::V6(address) => {
            address.is_loopback() || address.is_unique_local() || address.is_unicast_link_local()
        }
    }
}

/// Whether all clients that the headers of proxies report are private. A hidden or invalid address counts as public.
pub(crate) fn reports_private(headers: &HeaderMap) -> bool {
    reported_clients(headers).all(|client| client.is_some_and(is_private))
}

impl Gateway {
    /// Refuses a well-known key, and each session that began with one, unless the request is from a private client.
    pub(crate) async fn check_key_reach(
        &self,
        parts: &Parts,
        signer: &Signer,
    ) -> Result<(), ApiError> {
        // Boxed to keep the futures of requests small.
        if is_from_private_client(parts) || !Box::pin(self.has_well_known_key(signer)).await? {
            return Ok(());
        }
        let key = signer.access_key().unwrap_or_default();
        let refusal = S3Error::with_message(Code::AccessDenied, WELL_KNOWN_KEY_IS_REFUSED);
        Err(refusal.detail(WELL_KNOWN_KEY_DETAIL, key).into())
    }

    /// Whether the key or session of `signer` works from the address of `browser`.
    ///
    /// # Errors
    /// The identities are unavailable.
    pub async fn accepts_key_from(
        &self,
        browser: &Browser,
        signer: &Signer,
    ) -> Result<bool, ApiError> {
        Ok(browser.origin.is_private || !self.has_well_known_key(signer).await?)
    }

    async fn has_well_known_key(&self, signer: &Signer) -> Result<bool, ApiError> {
        let is_well_known = self.config.is_well_known_pair;
        // In each well-known pair, the secret equals the access key. So other keys need no lookup.
        let Some(key) = signer.access_key().filter(|key| is_well_known(key, key)) else {
            return Ok(false);
        };
        let long_term = self.signer(key, None).await?;
        Ok(long_term.is_none_or(|signer| is_well_known(key, signer.credential.secret.expose())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TrustedProxies;
    use crate::origin::Encryption;
    use crate::proxies::ProxyHeader;

    /// Returns the decision, which must be the same on the ports of S3 and the console, with and without trust.
    fn decide(peer: &str, header: Option<(&str, &str)>) -> bool {
        let peer = SocketAddr::new(peer.parse().unwrap(), 1);
        let mut request = http::Request::builder().extension(peer);
        if let Some((name, value)) = header {
            request = request.header(name, value);
        }
        let (parts, ()) = request.body(()).unwrap().into_parts();
        let decision = is_from_private_client(&parts);
        let all = vec!["0.0.0.0/0".parse().unwrap(), "::/0".parse().unwrap()];
        for proxies in [TrustedProxies::default(), TrustedProxies::new(all, false)] {
            let source = proxies.connection_source(peer, None, Encryption::Plain);
            assert_eq!(source.origin_of(&parts.headers).is_private, decision);
        }
        decision
    }

    #[test]
    fn only_loopback_private_link_local_and_shared_addresses_are_private() {
        let private = "127.0.0.1 127.9.9.9 10.0.0.1 172.16.0.0 172.31.255.255 192.168.1.1 169.254.0.9 100.64.0.0
            100.127.255.255 ::1 fc00::1 fd00::1 fe80::1 ::ffff:10.0.0.1";
        let public = "0.0.0.0 11.0.0.0 172.15.255.255 172.32.0.0 100.63.255.255 100.128.0.0 192.0.2.7 :: 2001:db8::7
            ::ffff:192.0.2.7 64:ff9b::10.0.0.1 2002:a00:1::";
        for (addresses, expected) in [(private, true), (public, false)] {
            for address in addresses.split_whitespace() {
                assert_eq!(decide(address, None), expected, "{address}");
            }
        }
        let (unknown, ()) = http::Request::new(()).into_parts();
        assert!(!is_from_private_client(&unknown));
    }

    #[test]
    fn each_reported_client_must_be_private_and_none_makes_a_public_peer_private() {
        for (name, value, expected) in [
            ("x-forwarded-for", "10.0.0.2, 192.168.0.1:80", true),
            ("x-forwarded-for", "192.0.2.7, 10.0.0.2", false),
            ("x-forwarded-for", "10.0.0.2, 192.0.2.7", false),
            ("x-forwarded-for", "unknown", false),
            ("x-real-ip", "10.0.0.2", true),
            ("x-real-ip", "192.0.2.7", false),
            ("forwarded", "for=\"[fd00::1]:80\";by=192.0.2.7", true),
            ("forwarded", "host=example.com", true),
            (
                "forwarded",
                "for=10.0.0.2, proto=http; For=192.0.2.7",
                false,
            ),
            ("forwarded", "host=\", for=192.0.2.7", false),
            ("forwarded", "for=_hidden", false),
        ] {
            assert_eq!(decide("10.0.0.1", Some((name, value))), expected, "{value}");
            assert!(!decide("192.0.2.1", Some((name, value))), "{value}");
        }
    }

    #[test]
    fn client_in_a_proxy_header_must_be_private() {
        let proxies = TrustedProxies::new(vec!["10.0.0.0/8".parse().unwrap()], true);
        for (client, expected) in [("10.0.0.2", true), ("192.0.2.7", false), ("unknown", false)] {
            let header = ProxyHeader::Relayed {
                client: client.parse().ok(),
                encryption: None,
            };
            let peer = "10.0.0.1:1".parse().unwrap();
            let source = proxies.connection_source(peer, Some(header), Encryption::Plain);
            assert_eq!(source.origin_of(&HeaderMap::new()).is_private, expected);
        }
    }
}
