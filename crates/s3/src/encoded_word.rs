//! Encoded words such as `=?UTF-8?Q?Zo=C3=AB?=`, in which headers carry metadata that is not printable ASCII.
//!
//! Source: RFC 2047; AWS, "Working with object metadata".

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::uri::{self, Plus};

/// Returns text as one word: in the B encoding if it has control characters, otherwise in the Q encoding.
pub(crate) fn encode(text: &str) -> String {
    if text.contains(char::is_control) {
        return format!("=?UTF-8?B?{}?=", STANDARD.encode(text));
    }
    let mut word = "=?UTF-8?Q?".to_owned();
    for byte in text.bytes() {
        match byte {
            b' ' => word.push('_'),
            b'=' | b'?' | b'_' | 0x80.. => word.extend(["=", hex::encode_upper([byte]).as_str()]),
            _ => word.push(byte.into()),
        }
    }
    word + "?="
}

/// Returns the text of a value that consists of well-formed words in UTF-8; `None` for any other value.
pub fn decode(value: &str) -> Option<String> {
    value.split(' ').map(decode_word).collect()
}

fn decode_word(word: &str) -> Option<String> {
    let (charset, rest) = word
        .strip_prefix("=?")?
        .strip_suffix("?=")?
        .split_once('?')?;
    match rest
        .split_once('?')
        .filter(|_| charset.eq_ignore_ascii_case("UTF-8"))?
    {
        ("B" | "b", text) => String::from_utf8(STANDARD.decode(text).ok()?).ok(),
        ("Q" | "q", text) if !text.contains('?') => {
            let escaped = text
                .replace('%', "%25")
                .replace('+', "%2B")
                .replace('=', "%");
            uri::decode(&escaped.replace('_', "+"), Plus::Space).ok()
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::proptest;

    use super::*;

    #[test]
    fn only_whole_and_well_formed_words_are_decoded() {
        assert_eq!(
            decode("=?utf-8?q?a_1+%?= =?UTF-8?B?Yg==?=").unwrap(),
            "a 1+%b"
        );
        for value in [
            "",
            "=?=",
            "a =?UTF-8?Q?b?=",
            "=?UTF-8?B?!?=",
            "=?UTF-8?Q?=FF?=",
            "=?UTF-8?Q?=4?=",
            "=?KOI8-R?Q?a?=",
        ] {
            assert_eq!(decode(value), None, "{value}");
        }
    }

    proptest! {
        #[test]
        fn encoded_text_decodes_to_itself(text in "[ -~\nä東]*") {
            assert_eq!(decode(&encode(&text)), Some(text));
        }
    }
}
