//! Finds an address of this machine for a listener on all interfaces, so that gateways differ in the status.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::net::lookup_host;

/// Timeout for resolving the names of the peers.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Replaces `0.0.0.0` or `[::]` in `listener` with the address from which this machine reaches one of `peers`,
/// which are `host:port`. Returns `listener` if there is no such address. Sends nothing to the peers.
pub(super) async fn of_listener(listener: SocketAddr, peers: &[String]) -> SocketAddr {
    if !listener.ip().is_unspecified() {
        return listener;
    }
    let mut found = None;
    let search = async {
        let mut lookups: FuturesUnordered<_> = peers.iter().map(lookup_host).collect();
        while let Some(resolved) = lookups.next().await {
            // A listener on `[::]` accepts both versions of IP.
            let is_accepted = |peer: &SocketAddr| peer.is_ipv4() || listener.is_ipv6();
            let resolved = resolved.into_iter().flatten().filter(is_accepted);
            let sources = resolved.filter_map(|peer| source_towards(peer).ok());
            found = choose(found.into_iter().chain(sources));
            if found.is_some_and(|source| !source.is_loopback()) {
                break;
            }
        }
    };
    // After the timeout, the best address so far counts.
    let _ = tokio::time::timeout(LOOKUP_TIMEOUT, search).await;
    found.map_or(listener, |source| SocketAddr::new(source, listener.port()))
}

/// Returns the first address that other machines can reach, or else the first of all. Debian resolves a machine's own
/// name to a loopback address, and the machine may be among the peers.
fn choose(sources: impl Iterator<Item = IpAddr>) -> Option<IpAddr> {
    sources.min_by_key(IpAddr::is_loopback)
}

/// Returns the source address of the route to `peer`. Connecting a UDP socket only selects the route.
fn source_towards(peer: SocketAddr) -> io::Result<IpAddr> {
    let any: IpAddr = match peer {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(peer)?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_address_is_chosen_only_for_lack_of_another() {
        let [own, other]: [IpAddr; 2] =
            ["127.0.0.1", "192.0.2.1"].map(|text| text.parse().unwrap());
        assert_eq!(choose([own, other, own].into_iter()), Some(other));
        assert_eq!(choose([own].into_iter()), Some(own));
    }

    #[tokio::test]
    async fn listener_on_all_interfaces_gets_the_address_that_reaches_a_peer() {
        for (listener, peers, expected) in [
            ("0.0.0.0:9000", ["no port", "127.0.0.2:1"], "127.0.0.1:9000"),
            ("[::]:9000", ["no port", "127.0.0.2:1"], "127.0.0.1:9000"),
            ("0.0.0.0:9000", ["no port", "[::1]:1"], "0.0.0.0:9000"),
            ("127.0.0.3:80", ["no port", "127.0.0.2:1"], "127.0.0.3:80"),
        ] {
            let found = of_listener(listener.parse().unwrap(), &peers.map(String::from)).await;
            assert_eq!(found.to_string(), expected, "{listener} with {peers:?}");
        }
    }
}
