//! Encoding of text fields in keys: `00` becomes `00 FF`, and `00 00` terminates the text.

/// Marks the end of a text field. It sorts before any byte sequence that could continue the text, so `a`
/// sorts before `ab`.
const END: [u8; 2] = [0, 0];

/// Appends `text` without the terminator. The result is a key prefix that matches every string starting with
/// `text`.
pub(crate) fn push_prefix(bytes: &mut Vec<u8>, text: &str) {
    for byte in text.bytes() {
        bytes.push(byte);
        if byte == 0 {
            bytes.push(0xff);
        }
    }
}

/// Appends a text with its terminator.
pub(crate) fn push(bytes: &mut Vec<u8>, text: &str) {
    push_prefix(bytes, text);
    bytes.extend(END);
}

/// Decodes a text and returns it with the remaining bytes. Returns `None` if the encoding is invalid or not
/// terminated.
pub(crate) fn decode(bytes: &[u8]) -> Option<(String, &[u8])> {
    let mut text = Vec::new();
    let mut rest = bytes;
    loop {
        let (plain, behind) = rest.split_at(rest.iter().position(|byte| *byte == 0)?);
        text.extend_from_slice(plain);
        let ([_, mark], behind) = behind.split_first_chunk()?;
        rest = behind;
        match mark {
            0 => return Some((String::from_utf8(text).ok()?, rest)),
            0xff => text.push(0),
            _ => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::any;
    use proptest::proptest;

    use super::*;

    fn encode(text: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        push(&mut bytes, text);
        bytes
    }

    #[test]
    fn invalid_encodings_are_rejected() {
        for bad in [&b""[..], b"a", b"a\0", b"a\0\x01", b"\xff\0\0", b"a\0\xff"] {
            assert_eq!(decode(bad), None, "{bad:?}");
        }
    }

    proptest! {
        #[test]
        fn text_round_trips_and_leaves_following_bytes(text in "[\\x00a\u{ff}\u{10ffff}]{0,6}", rest: Vec<u8>) {
            let mut bytes = encode(&text);
            bytes.extend(&rest);
            assert_eq!(decode(&bytes), Some((text, rest.as_slice())));
        }

        #[test]
        fn encoded_texts_sort_like_their_bytes(
            left in "[\\x00\\x01a\u{ff}\u{10ffff}]{0,4}",
            right in "[\\x00\\x01a\u{ff}\u{10ffff}]{0,4}",
        ) {
            assert_eq!(encode(&left).cmp(&encode(&right)), left.as_bytes().cmp(right.as_bytes()));
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in any::<Vec<u8>>()) {
            let _ = decode(&bytes);
        }
    }
}
