//! IP address ranges.

use std::net::IpAddr;

use ipnet::IpNet;

/// IP address range in CIDR notation: an address and the number of leading bits to compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Network(IpNet);

impl Network {
    /// Parses `203.0.113.0/24`, `2001:db8::/32`, or a single address. Bits after the prefix are ignored.
    ///
    /// Source: AWS, "IAM JSON policy elements: Condition operators", IP address operators; RFC 4632, RFC
    /// 4291.
    pub(super) fn parse(text: &str) -> Option<Self> {
        // The parser of `IpNet` accepts other texts, such as leading zeros in an address. Stored policies
        // have to keep their meaning.
        let Some((address, prefix)) = text.split_once('/') else {
            return text.parse::<IpAddr>().ok().map(IpNet::from).map(Self);
        };
        if !prefix.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let network = IpNet::new(address.parse().ok()?, prefix.parse().ok()?);
        network.ok().map(Self)
    }

    /// Whether the range contains an address. An IPv6 range contains no IPv4 addresses, and vice versa.
    pub(super) fn contains(self, address: IpAddr) -> bool {
        self.0.contains(&address)
    }

    /// Whether the range counts as public: a prefix of less than 8 bits for IPv4, or less than 32 bits for
    /// IPv6.
    ///
    /// Source: AWS, "Blocking public access to your Amazon S3 storage", "The meaning of 'public'".
    pub(super) fn is_wide(self) -> bool {
        match self.0 {
            IpNet::V4(network) => network.prefix_len() < 8,
            IpNet::V6(network) => network.prefix_len() < 32,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::{any, prop_assert, proptest};

    fn contains(network: &str, address: &str) -> bool {
        Network::parse(network)
            .unwrap()
            .contains(address.parse().unwrap())
    }

    #[test]
    fn range_contains_addresses_with_its_prefix() {
        for (network, address, expected) in [
            ("10.0.0.0/8", "10.255.0.1", true),
            ("10.0.0.0/8", "11.0.0.1", false),
            ("10.1.2.3/8", "10.9.9.9", true),
            ("10.0.0.1", "10.0.0.1", true),
            ("10.0.0.1", "10.0.0.2", false),
            ("10.0.0.0/32", "10.0.0.0", true),
            ("0.0.0.0/0", "203.0.113.9", true),
            ("0.0.0.0/0", "::1", false),
            ("::/0", "2001:db8::1", true),
            ("2001:db8::/33", "2001:db8:7fff::1", true),
            ("2001:db8::/33", "2001:db8:8000::1", false),
        ] {
            assert_eq!(contains(network, address), expected, "{network} {address}");
        }
    }

    #[test]
    fn malformed_ranges_are_rejected() {
        for bad in [
            "",
            "/",
            "10.0.0.0/",
            "10.0.0.0/33",
            "10.0.0/8",
            "010.0.0.1",
            "10.0.0.0/+8",
            "10.0.0.0/-1",
            "::/129",
            "::/256",
            "10.0.0.0/8/8",
            "*",
            "10.*",
            "example.com",
            " 10.0.0.1",
        ] {
            assert_eq!(Network::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn short_prefixes_count_as_wide() {
        for (network, expected) in [
            ("0.0.0.0/0", true),
            ("0.0.0.0/1", true),
            ("10.0.0.0/7", true),
            ("10.0.0.0/8", false),
            ("::/0", true),
            ("2001::/31", true),
            ("2001:db8::/32", false),
        ] {
            assert_eq!(
                Network::parse(network).unwrap().is_wide(),
                expected,
                "{network}"
            );
        }
    }

    proptest! {
        #[test]
        fn range_contains_exactly_the_addresses_with_its_prefix(bits in any::<u32>(), other in any::<u32>(), prefix in 0_u8..=32) {
            let address = IpAddr::from(bits.to_be_bytes());
            let other_address = IpAddr::from(other.to_be_bytes());
            let network = Network::parse(&format!("{address}/{prefix}")).unwrap();
            prop_assert!(network.contains(address));
            let same = u32::from(prefix);
            prop_assert!(network.contains(other_address) == ((bits ^ other).leading_zeros() >= same));
        }
    }
}
