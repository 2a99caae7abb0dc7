//! `X-Forwarded-For`, `X-Forwarded-Host`, `X-Forwarded-Proto` and the other headers of proxies.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use http::header::FORWARDED;
use http::{HeaderMap, HeaderName};

use super::TrustedProxies;
use crate::origin::{Encryption, RequestOrigin};

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// Returns the origin of a request that the trusted proxy `sender` has sent. Without the headers, the request
/// is the proxy's own.
pub(super) fn origin(
    sender: RequestOrigin,
    headers: &HeaderMap,
    proxies: &TrustedProxies,
) -> RequestOrigin {
    let mut origin = sender;
    // Each proxy appends the address of its peer. Everything to the left of the first entry that is not a
    // trusted proxy comes from the client, so an invalid entry must end the search too.
    for entry in entries(headers, &FORWARDED_FOR).rev() {
        origin.client = address(entry);
        if !origin.client.is_some_and(|hop| proxies.contains(hop)) {
            break;
        }
    }
    // Some proxies append to this header too. Requiring all entries to agree keeps a client from overruling
    // the proxy. The TLS version of the proxy's connection is not the client's, so it is dropped.
    if headers.contains_key(FORWARDED_PROTO) {
        let mut schemes = entries(headers, &FORWARDED_PROTO);
        origin.encryption = if schemes.all(|scheme| scheme.eq_ignore_ascii_case(b"https")) {
            Encryption::Tls(None)
        } else {
            Encryption::Plain
        };
    } else if headers.contains_key(FORWARDED_FOR) && sender.encryption != Encryption::Plain {
        origin.encryption = Encryption::Tls(None);
    }
    origin
}

/// Returns the hosts that the client and the proxies on the way have addressed.
pub(super) fn hosts(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    entries(headers, &FORWARDED_HOST).filter_map(|entry| str::from_utf8(entry).ok())
}

/// Returns all clients and proxies in `X-Forwarded-For`, `X-Real-IP` and `Forwarded` (RFC 7239), whoever has written
/// them. An entry that is no address is `None`.
pub(crate) fn reported_clients(headers: &HeaderMap) -> impl Iterator<Item = Option<IpAddr>> {
    // Quotes do not protect a separator here, so that an open one cannot hide what a proxy has appended.
    let pairs = entries(headers, &FORWARDED).flat_map(|entry| entry.split(|byte| *byte == b';'));
    let nodes = pairs.filter_map(|pair| {
        let (name, value) = pair.trim_ascii().split_at_checked("for=".len())?;
        let unquoted = value
            .strip_prefix(b"\"")
            .and_then(|rest| rest.strip_suffix(b"\""));
        name.eq_ignore_ascii_case(b"for=")
            .then_some(unquoted.unwrap_or(value))
    });
    let plain = entries(headers, &FORWARDED_FOR).chain(entries(headers, &REAL_IP));
    plain.chain(nodes).map(address)
}

/// Returns the comma-separated entries of all lines of a header, in order.
fn entries<'a>(
    headers: &'a HeaderMap,
    name: &HeaderName,
) -> impl DoubleEndedIterator<Item = &'a [u8]> + use<'a> {
    let lines = headers.get_all(name).into_iter();
    let entries = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
    entries.map(<[u8]>::trim_ascii)
}

/// Parses an IP address with an optional port. An IPv6 address may be in brackets.
fn address(entry: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(entry).ok()?;
    let with_port = || text.parse().ok().map(|socket: SocketAddr| socket.ip());
    let in_brackets = || {
        let bare = text.strip_prefix('[')?.strip_suffix(']')?;
        bare.parse::<Ipv6Addr>().ok().map(IpAddr::V6)
    };
    let address = text.parse().ok().or_else(with_port).or_else(in_brackets)?;
    Some(address.to_canonical())
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn origin_with(name: &HeaderName, lines: &[&str], encryption: Encryption) -> RequestOrigin {
        let mut headers = HeaderMap::new();
        for line in lines {
            headers.append(name, HeaderValue::from_bytes(line.as_bytes()).unwrap());
        }
        let proxies = TrustedProxies::new(vec!["10.0.0.0/8".parse().unwrap()], false);
        let sender = RequestOrigin::direct("10.0.0.1:1".parse().unwrap(), encryption);
        origin(sender, &headers, &proxies)
    }

    fn client(lines: &[&str]) -> Option<IpAddr> {
        origin_with(&FORWARDED_FOR, lines, Encryption::Plain).client
    }

    #[test]
    fn client_is_the_last_entry_that_is_not_a_trusted_proxy() {
        for (lines, expected) in [
            (&[][..], "10.0.0.1"),
            (&["192.0.2.7"], "192.0.2.7"),
            (&["198.51.100.1, 192.0.2.7"], "192.0.2.7"),
            (&["10.0.0.9,192.0.2.7 ,\t10.0.0.2"], "192.0.2.7"),
            (&["198.51.100.1", "192.0.2.7", "10.0.0.2"], "192.0.2.7"),
            (&["\u{e9}\", 192.0.2.7"], "192.0.2.7"),
            (&["192.0.2.7:4711, 10.0.0.2:80"], "192.0.2.7"),
            (&["::ffff:192.0.2.7, [::ffff:10.0.0.2]:80"], "192.0.2.7"),
            (&["2001:db8::7"], "2001:db8::7"),
            (&["[2001:db8::7]"], "2001:db8::7"),
            (&["[2001:db8::7]:4711"], "2001:db8::7"),
            (&["10.0.0.3, 10.0.0.2"], "10.0.0.3"),
        ] {
            assert_eq!(client(lines), Some(expected.parse().unwrap()), "{lines:?}");
        }
    }

    #[test]
    fn invalid_entry_yields_no_address() {
        for bad in [
            "",
            "unknown",
            "unix:",
            "\u{e9}",
            "192.0.2",
            "192.0.2.07",
            "192.0.2.7:x",
            "[192.0.2.7]",
            "192.0.2.7 192.0.2.8",
        ] {
            assert_eq!(client(&[bad]), None, "{bad}");
            assert_eq!(client(&["198.51.100.1", bad]), None, "{bad}");
            let between = format!("198.51.100.1, {bad}, 10.0.0.2");
            assert_eq!(client(&[&between]), None, "{bad}");
        }
    }

    #[test]
    fn request_is_encrypted_if_all_schemes_are_https() {
        let plain = Encryption::Plain;
        let tls = Encryption::Tls(Some("1.3"));
        for (lines, own, expected) in [
            (&[][..], plain, plain),
            (&[], tls, tls),
            (&["https"], plain, Encryption::Tls(None)),
            (&["HTTPS, https"], tls, Encryption::Tls(None)),
            (&["http"], tls, plain),
            (&["https", "http"], plain, plain),
            (&["http, https"], tls, plain),
            (&[""], tls, plain),
        ] {
            let found = origin_with(&FORWARDED_PROTO, lines, own).encryption;
            assert_eq!(found, expected, "{lines:?}");
        }
        let without_scheme = origin_with(&FORWARDED_FOR, &["192.0.2.7"], tls);
        assert_eq!(without_scheme.encryption, Encryption::Tls(None));
    }
}
