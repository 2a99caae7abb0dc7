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

/// Percent-encodes text with upper-case digits. Letters, digits, `-`, `.`, `_` and `~` stay as they are.
///
/// Source: AWS, "Create a signed AWS API request", the function `UriEncode`.
pub fn encode(text: &str) -> String {
    percent_encode(text, false)
}

/// Like [`encode`], but keeps slashes.
pub fn encode_path(text: &str) -> String {
    percent_encode(text, true)
}

/// Joins parameters to a query or a form, sorted by encoded name and then by value, as Signature Version 4 signs it.
pub fn encode_query(
    parameters: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
) -> String {
    let pairs = parameters.into_iter();
    let pairs = pairs.map(|(name, value)| [name.as_ref(), value.as_ref()].map(encode));
    let mut pairs: Vec<_> = pairs.collect();
    pairs.sort_unstable();
    let pairs: Vec<_> = pairs.iter().map(|pair| pair.join("=")).collect();
    pairs.join("&")
}

fn percent_encode(text: &str, keeps_slashes: bool) -> String {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        let is_plain = byte.is_ascii_alphanumeric()
            || matches!(byte, b'-' | b'.' | b'_' | b'~')
            || (byte == b'/' && keeps_slashes);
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
        assert_eq!(encode_path("a/b c~é+*"), "a/b%20c~%C3%A9%2B%2A");
        assert_eq!(encode("a/b"), "a%2Fb");
    }

    proptest! {
        #[test]
        fn encoded_text_decodes_to_itself(text in any::<String>()) {
            assert_eq!(decode(&encode(&text), Plus::Literal).unwrap(), text);
            assert_eq!(decode(&encode_path(&text), Plus::Space).unwrap(), text);
        }
    }
}
