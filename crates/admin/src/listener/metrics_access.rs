//! Restriction of `/metrics`, which shows the names and sizes of buckets.

use std::net::IpAddr;

use bytes::Bytes;
use cairn_runtime::Secret;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use http_body_util::Full;
use sha2::{Digest, Sha256};

use super::messages::text;

/// Headers with which a proxy passes on the request of another client.
const PROXY_HEADERS: [&str; 3] = ["forwarded", "x-forwarded-for", "x-real-ip"];

/// Clients that may read `/metrics`.
#[derive(Debug)]
pub enum MetricsAccess {
    /// All clients that reach the port.
    Public,
    /// Clients on this machine.
    Local,
    /// Clients that send this bearer token.
    Token(Secret<String>),
}

impl MetricsAccess {
    /// Returns the response to a request that may not read the metrics.
    pub(super) fn refusal(
        &self,
        headers: &HeaderMap,
        peer: IpAddr,
    ) -> Option<Response<Full<Bytes>>> {
        match self {
            Self::Local if !is_local(headers, peer) => Some(text(
                StatusCode::FORBIDDEN,
                "the metrics are open only at the loopback address: for other clients, set console.metrics_token_file and send its token\n",
            )),
            Self::Token(token) if !has_token(headers, token) => {
                let mut refusal = text(
                    StatusCode::UNAUTHORIZED,
                    "send the bearer token in console.metrics_token_file\n",
                );
                refusal
                    .headers_mut()
                    .insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
                Some(refusal)
            }
            _ => None,
        }
    }
}

fn is_local(headers: &HeaderMap, peer: IpAddr) -> bool {
    let is_forwarded = PROXY_HEADERS.iter().any(|name| headers.contains_key(*name));
    peer.to_canonical().is_loopback() && !is_forwarded
}

fn has_token(headers: &HeaderMap, token: &Secret<String>) -> bool {
    let sent = headers
        .get(header::AUTHORIZATION)
        .and_then(|value| value.to_str().ok()?.split_once(' '));
    // The time of comparing hashes reveals nothing about the token.
    sent.is_some_and(|(scheme, sent)| {
        scheme.eq_ignore_ascii_case("bearer")
            && Sha256::digest(sent) == Sha256::digest(token.expose())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_metrics_are_refused_to_other_machines() {
        for (peer, is_refused) in [
            ("127.0.0.1", false),
            ("::ffff:127.0.0.1", false),
            ("::1", false),
            ("192.0.2.7", true),
        ] {
            let refusal =
                |access: MetricsAccess| access.refusal(&HeaderMap::new(), peer.parse().unwrap());
            assert_eq!(
                refusal(MetricsAccess::Local).is_some(),
                is_refused,
                "{peer}"
            );
            assert!(refusal(MetricsAccess::Public).is_none());
        }
    }
}
