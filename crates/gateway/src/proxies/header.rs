//! The PROXY header, with which a proxy begins a connection.
//!
//! Source: Tarreau, "The PROXY protocol", versions 1 and 2.

use std::io;
use std::net::IpAddr;

use ppp::{v1, v2};
use tokio::io::AsyncRead;

use crate::lookahead::Lookahead;
use crate::origin::Encryption;

/// Maximum length of a header of version 1, set by the protocol.
const TEXT_LEN_MAX: usize = 107;

/// Maximum length of a header of version 2. The protocol allows 64 KiB, but expects a header to fit into one
/// TCP segment.
const BINARY_LEN_MAX: usize = 4096;

/// Bit `PP2_CLIENT_SSL` in the first byte of the SSL field: the client has connected with TLS.
const CLIENT_SSL: u8 = 0x01;

/// Number of bytes in the SSL field before its nested fields.
const SSL_FIXED_LEN: usize = 5;

/// Content of a PROXY header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProxyHeader {
    /// The proxy's own connection, such as a health check.
    Local,
    /// Connection on behalf of a client.
    Relayed {
        /// Address of the client, never IPv4-mapped; `None` if the proxy reports no IP address.
        client: Option<IpAddr>,
        /// Encryption between client and proxy; `None` if the proxy does not report it.
        encryption: Option<Encryption>,
    },
}

/// Error for a connection that does not begin with a valid PROXY header.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HeaderError {
    #[error("the connection ends too early: {0}")]
    Closed(#[from] io::Error),
    #[error("the connection does not begin with a PROXY header")]
    Missing,
    #[error("the PROXY header is too long")]
    TooLong,
    #[error("the PROXY header of version 1 is invalid: {0}")]
    Text(#[from] v1::BinaryParseError),
    #[error("the PROXY header of version 2 is invalid: {0}")]
    Binary(#[from] v2::ParseError),
}

/// Reads a header of either version, and consumes no byte after it. Cancel safe.
pub(super) async fn read<S: AsyncRead + Unpin>(
    stream: &mut Lookahead<S>,
) -> Result<ProxyHeader, HeaderError> {
    let parse = if stream.starts_with(v2::PROTOCOL_PREFIX).await? {
        parse_binary
    } else if stream.starts_with(b"PROXY ").await? {
        parse_text
    } else {
        return Err(HeaderError::Missing);
    };
    loop {
        if let Some((header, len)) = parse(stream.buffered())? {
            stream.consume(len);
            return Ok(header);
        }
        stream.fill().await?;
    }
}

/// Parses version 1. Returns the header and its length, or `None` if it is incomplete.
fn parse_text(bytes: &[u8]) -> Result<Option<(ProxyHeader, usize)>, HeaderError> {
    let mut allowed = bytes.iter().take(TEXT_LEN_MAX);
    let line = match allowed.position(|byte| *byte == b'\n') {
        Some(end) => bytes.split_at(end + 1).0,
        None if bytes.len() < TEXT_LEN_MAX => return Ok(None),
        None => return Err(HeaderError::TooLong),
    };
    let client = match v1::Header::try_from(line)?.addresses {
        v1::Addresses::Tcp4(addresses) => Some(addresses.source_address.into()),
        v1::Addresses::Tcp6(addresses) => Some(addresses.source_address.to_canonical()),
        v1::Addresses::Unknown => None,
    };
    let encryption = None;
    Ok(Some((
        ProxyHeader::Relayed { client, encryption },
        line.len(),
    )))
}

/// Parses version 2. Returns the header and its length, or `None` if it is incomplete.
fn parse_binary(bytes: &[u8]) -> Result<Option<(ProxyHeader, usize)>, HeaderError> {
    let allowed = bytes.get(..BINARY_LEN_MAX).unwrap_or(bytes);
    let header = match v2::Header::try_from(allowed) {
        Ok(header) => header,
        Err(v2::ParseError::Incomplete(_) | v2::ParseError::Partial(..)) => {
            let has_room = allowed.len() < BINARY_LEN_MAX;
            return has_room.then_some(None).ok_or(HeaderError::TooLong);
        }
        Err(error) => return Err(error.into()),
    };
    if header.command == v2::Command::Local {
        return Ok(Some((ProxyHeader::Local, header.len())));
    }
    let client = match header.addresses {
        v2::Addresses::IPv4(addresses) => Some(addresses.source_address.into()),
        v2::Addresses::IPv6(addresses) => Some(addresses.source_address.to_canonical()),
        v2::Addresses::Unix(_) | v2::Addresses::Unspecified => None,
    };
    let ssl = find_field(header.tlvs(), v2::Type::SSL)?;
    let encryption = ssl.map(|ssl| parse_ssl(&ssl.value)).transpose()?;
    Ok(Some((
        ProxyHeader::Relayed { client, encryption },
        header.len(),
    )))
}

/// Parses the value of the field `PP2_TYPE_SSL`.
fn parse_ssl(value: &[u8]) -> Result<Encryption, v2::ParseError> {
    if value.first().is_none_or(|flags| flags & CLIENT_SSL == 0) {
        return Ok(Encryption::Plain);
    }
    let nested = value.get(SSL_FIXED_LEN..).unwrap_or_default();
    let version = find_field(nested.into(), v2::Type::SSLVersion)?;
    // The names are OpenSSL's.
    let version = version.and_then(|version| match version.value.as_ref() {
        b"TLSv1" => Some("1.0"),
        b"TLSv1.1" => Some("1.1"),
        b"TLSv1.2" => Some("1.2"),
        b"TLSv1.3" => Some("1.3"),
        _ => None,
    });
    Ok(Encryption::Tls(version))
}

/// Returns the first field (TLV) of a kind.
fn find_field(
    fields: v2::TypeLengthValues<'_>,
    kind: v2::Type,
) -> Result<Option<v2::TypeLengthValue<'_>>, v2::ParseError> {
    for field in fields {
        let field = field?;
        if field.kind == u8::from(kind) {
            return Ok(Some(field));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    /// Source and destination of a header of version 2: 192.0.2.7:1 and 10.0.0.1:2.
    const ADDRESSES: &[u8] = &[192, 0, 2, 7, 10, 0, 0, 1, 0, 1, 0, 2];

    fn binary(command: u8, family: u8, payload: &[&[u8]]) -> Vec<u8> {
        let payload = payload.concat();
        let len = u16::try_from(payload.len()).unwrap().to_be_bytes();
        [v2::PROTOCOL_PREFIX, &[command, family], &len, &payload].concat()
    }

    fn with_fields(fields: &[u8]) -> Vec<u8> {
        binary(0x21, 0x11, &[ADDRESSES, fields])
    }

    fn relayed(client: &str, encryption: Option<Encryption>) -> ProxyHeader {
        let client = client.parse().ok();
        ProxyHeader::Relayed { client, encryption }
    }

    #[tokio::test]
    async fn header_is_read_exactly_however_it_arrives() {
        let text = |line: &str| format!("PROXY {line}\r\n").into_bytes();
        let client = |encryption| relayed("192.0.2.7", encryption);
        let mapped = [&[0; 10][..], &[255, 255, 192, 0, 2, 7], &[0; 20]];
        for (header, expected) in [
            (text("TCP4 192.0.2.7 10.0.0.1 1 2"), client(None)),
            (text("TCP6 ::ffff:192.0.2.7 ::1 1 2"), client(None)),
            (text("TCP6 fd00::7 ::1 1 2"), relayed("fd00::7", None)),
            (text("UNKNOWN"), relayed("none", None)),
            (binary(0x20, 0x00, &[]), ProxyHeader::Local),
            (binary(0x20, 0x11, &[ADDRESSES]), ProxyHeader::Local),
            (binary(0x21, 0x00, &[]), relayed("none", None)),
            (binary(0x21, 0x21, &mapped), client(None)),
            (with_fields(b"\xea\0\x02id"), client(None)),
            (
                with_fields(b"\x20\0\x05\0\0\0\0\0"),
                client(Some(Encryption::Plain)),
            ),
            (
                with_fields(b"\x20\0\x05\x01\0\0\0\0"),
                client(Some(Encryption::Tls(None))),
            ),
            (
                with_fields(b"\x04\0\0\x20\0\x0f\x01\0\0\0\0\x21\0\x07TLSv1.2"),
                client(Some(Encryption::Tls(Some("1.2")))),
            ),
        ] {
            let sent = [&header[..], b"\x16\xff\r\n"].concat();
            for split in 0..sent.len() {
                let (first, second) = sent.split_at(split);
                let mut stream = Lookahead::new(first.chain(second));
                assert_eq!(read(&mut stream).await.unwrap(), expected, "{header:?}");
                let mut rest = Vec::new();
                stream.read_to_end(&mut rest).await.unwrap();
                assert_eq!(rest, b"\x16\xff\r\n");
            }
        }
    }

    #[tokio::test]
    async fn invalid_header_is_rejected_with_its_cause() {
        for (sent, cause) in [
            (Vec::new(), "too early"),
            (b"PROXY TCP4 192.0.2.7".to_vec(), "too early"),
            (b"PUT / HTTP/1.1\r\n".to_vec(), "does not begin"),
            (b"PROXY TCP4 ::1 ::1 1 2\r\n".to_vec(), "version 1"),
            (b"PROXY TCP6 ::1 ::1 1 2\n".to_vec(), "version 1"),
            ([&b"PROXY UNKNOWN"[..], &[b' '; 99]].concat(), "too long"),
            (binary(0x31, 0x11, &[ADDRESSES]), "version 2"),
            (binary(0x21, 0x21, &[ADDRESSES]), "version 2"),
            (with_fields(b"\x20\0\x09\x01"), "version 2"),
            (with_fields(&[0; BINARY_LEN_MAX]), "too long"),
        ] {
            let error = read(&mut Lookahead::new(&sent[..])).await.unwrap_err();
            assert!(error.to_string().contains(cause), "{sent:?}: {error}");
        }
    }
}
