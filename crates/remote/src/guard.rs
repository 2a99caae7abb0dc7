//! Guard against server-side request forgery: a URL that a user gives must not lead into internal networks.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, LazyLock};

use ipnet::IpNet;

/// Networks without servers of the public internet.
static INTERNAL_NETWORKS: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    let networks = [
        // Private networks, and carrier-grade NAT.
        "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10",
        // The host itself, its link, and Azure's platform address.
        "0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 168.63.129.16/32",
        // Protocol assignments, benchmarks, multicast and reserved addresses.
        "192.0.0.0/24 192.88.99.0/24 198.18.0.0/15 224.0.0.0/3",
        // Documentation.
        "192.0.2.0/24 198.51.100.0/24 203.0.113.0/24 2001:db8::/32 3fff::/20",
        // All of IPv6 but global unicast.
        "::/3 4000::/2 8000::/1",
        // Protocol assignments with Teredo, and 6to4. Both tunnels can lead to any IPv4 address.
        "2001::/23 2002::/16",
    ];
    let networks = networks.into_iter().flat_map(str::split_whitespace);
    networks
        .map(|network| network.parse().expect("the table has CIDR notation"))
        .collect()
});

/// Well-known prefix of NAT64, whose last 32 bits are an IPv4 address (RFC 6052).
const NAT64_PREFIX: Ipv6Addr = Ipv6Addr::new(0x64, 0xff9b, 0, 0, 0, 0, 0, 0);

/// Rule for the addresses that a client may connect to: public ones with TLS, and any in the allowed networks.
///
/// The rule is applied to the resolved addresses of each new connection, so neither the spelling of a host nor a
/// changing DNS record gets around it.
#[derive(Debug, Clone, Default)]
pub struct AddressGuard {
    allowed_networks: Arc<[IpNet]>,
}

impl AddressGuard {
    /// Creates a guard with the operator's exceptions.
    pub fn new(allowed_networks: &[IpNet]) -> Self {
        Self {
            allowed_networks: allowed_networks.into(),
        }
    }

    /// Removes the addresses that must not be dialled. Fails with `PermissionDenied` if none remains.
    pub(crate) fn filter(&self, addresses: &mut Vec<SocketAddr>, has_tls: bool) -> io::Result<()> {
        addresses.retain(|address| self.permits(address.ip(), has_tls));
        if addresses.is_empty() {
            let reason =
                "internal addresses and plain HTTP are limited to outbound.allowed_networks";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
        }
        Ok(())
    }

    fn permits(&self, address: IpAddr, has_tls: bool) -> bool {
        let address = destination(address);
        let is_in = |networks: &[IpNet]| networks.iter().any(|net| net.contains(&address));
        is_in(&self.allowed_networks) || (has_tls && !is_in(&INTERNAL_NETWORKS))
    }
}

/// Returns the IPv4 address that a mapped or translated IPv6 address leads to, and any other address unchanged.
fn destination(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V6(v6) => u32::try_from(v6.to_bits() ^ NAT64_PREFIX.to_bits())
            .map_or(v6.to_canonical(), |v4| Ipv4Addr::from_bits(v4).into()),
        IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(guard: &AddressGuard, addresses: &str, with_tls: bool, without_tls: bool) {
        for text in addresses.split_whitespace() {
            let permitted = [true, false].map(|tls| guard.permits(text.parse().unwrap(), tls));
            assert_eq!(permitted, [with_tls, without_tls], "{text}");
        }
    }

    #[test]
    fn internal_addresses_are_refused_in_every_form() {
        let addresses = "0.0.0.0 127.255.0.1 10.0.0.1 172.16.0.0 172.31.255.255 192.168.1.1 169.254.0.9
            100.127.255.255 192.0.0.9 198.19.0.1 224.0.0.1 255.255.255.255 :: ::1 fe80::1 fd00::1 fec0::1 ff02::1
            ::ffff:127.0.0.1 ::ffff:0:10.0.0.1 ::10.0.0.1 64:ff9b::10.0.0.1 64:ff9b:1::1 2002:a00:1:: 2001::1";
        check(&AddressGuard::default(), addresses, false, false);
    }

    #[test]
    fn public_addresses_need_tls() {
        let addresses =
            "11.0.0.0 172.15.255.255 172.32.0.0 100.128.0.0 223.255.255.255 2001:200::1 2a00::1
            ::ffff:11.0.0.1 64:ff9b::11.0.0.1";
        check(&AddressGuard::default(), addresses, true, false);
    }

    #[test]
    fn allowed_networks_open_only_their_own_addresses() {
        let guard = AddressGuard::new(&["10.1.0.0/16", "::/0"].map(|net| net.parse().unwrap()));
        check(&guard, "10.1.2.3 ::ffff:10.1.2.3 fd00::1", true, true);
        check(&guard, "10.2.0.0 ::ffff:127.0.0.1", false, false);
    }

    #[test]
    fn public_address_of_a_host_does_not_open_its_internal_ones() {
        let both = ["10.0.0.1:443", "11.0.0.1:443"].map(|address| address.parse().unwrap());
        let mut addresses = both.to_vec();
        AddressGuard::default()
            .filter(&mut addresses, true)
            .unwrap();
        assert_eq!(addresses, both[1..]);
    }
}
