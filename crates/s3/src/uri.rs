//! Percent-encoding, as S3 reads and signs it.

/// Error for text that is not percent-encoded UTF-8.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not percent-encoded UTF-8")]
pub(crate) struct DecodeError;

/// Meaning of a plus sign in encoded text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Plus {
    /// `+` is a literal plus sign. This applies to paths.
    Literal,
    /// `+` stands for a space, as in HTML form encoding. This applies to query strings.
    Space,
}

/// Whether percent-encoding applies to slashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Slash {
    /// Slashes stay as they are. This is used for paths.
    Keep,
    /// Slashes become `%2F`. This is used for query strings.
    Encode,
}

/// Decodes `encoded` once. A `%` must be followed by two hexadecimal digits, and the result must be UTF-8.
pub(crate) fn decode(encoded: &str, plus: Plus) -> Result<String, DecodeError> {
    let mut decoded = Vec::with_capacity(encoded.len());
    let mut bytes = encoded.bytes();
    while let Some(byte) = bytes.next() {
        decoded.push(match byte {
            b'%' => {
                let high = bytes.next().and_then(hex_digit).ok_or(DecodeError)?;
                let low = bytes.next().and_then(hex_digit).ok_or(DecodeError)?;
                high << 4 | low
            }
            b'+' if plus == Plus::Space => b' ',
            _ => byte,
        });
    }
    String::from_utf8(decoded).map_err(|_| DecodeError)
}

/// Percent-encodes text with upper-case digits. Letters, digits, `-`, `.`, `_`, `~` and, with `Slash::Keep`,
/// slashes stay as they are.
///
/// Source: AWS, "Create a signed AWS API request", the function `UriEncode`.
pub(crate) fn encode(text: &str, slash: Slash) -> String {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        let is_plain = byte.is_ascii_alphanumeric()
            || matches!(byte, b'-' | b'.' | b'_' | b'~')
            || (byte == b'/' && slash == Slash::Keep);
        if is_plain {
            encoded.push(char::from(byte));
        } else {
            let digit = |index: u8| {
                let digit = DIGITS.get(usize::from(index));
                char::from(*digit.expect("four bits index sixteen digits"))
            };
            encoded.push('%');
            encoded.push(digit(byte >> 4));
            encoded.push(digit(byte & 15));
        }
    }
    encoded
}

fn hex_digit(byte: u8) -> Option<u8> {
    match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        b'A'..=b'F' => Some(byte - b'A' + 10),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::{any, proptest};

    #[test]
    fn text_is_decoded_once_and_invalid_utf8_is_rejected() {
        assert_eq!(decode("a%2Bb+c", Plus::Literal).unwrap(), "a+b+c");
        assert_eq!(decode("a%2Bb+c", Plus::Space).unwrap(), "a+b c");
        assert_eq!(decode("%252e%2e/é", Plus::Literal).unwrap(), "%2e./é");
        for bad in [
            "%",
            "%2",
            "%zz",
            "%+1",
            "%ff",
            "%c3%28",
            "%ed%a0%80",
            "%c0%af",
        ] {
            assert_eq!(decode(bad, Plus::Literal), Err(DecodeError), "{bad}");
        }
    }

    #[test]
    fn only_unreserved_characters_stay_unencoded() {
        assert_eq!(encode("a/b c~é+*", Slash::Keep), "a/b%20c~%C3%A9%2B%2A");
        assert_eq!(encode("a/b", Slash::Encode), "a%2Fb");
    }

    proptest! {
        #[test]
        fn encoded_text_decodes_to_itself(text in any::<String>()) {
            assert_eq!(decode(&encode(&text, Slash::Encode), Plus::Literal).unwrap(), text);
            assert_eq!(decode(&encode(&text, Slash::Keep), Plus::Space).unwrap(), text);
        }
    }
}
