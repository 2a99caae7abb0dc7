//! Random keys, prefixes, delimiters and markers made of a small set of pieces that are easily confused.

use cairn_dev_tests::rng::Rng;

/// Pieces of keys:
///
/// - delimiters, and characters that sort next to the slash
/// - characters that XML, URLs or the conversion of line ends may change
/// - characters of every length in UTF-8, up to the highest code point
const PIECES: &[&str] = &[
    "a",
    "b",
    "ab",
    "z",
    "A",
    "/",
    "/",
    "/",
    "//",
    "a/",
    "/a",
    ".",
    "..",
    "./",
    "../",
    "-",
    "0",
    "a.",
    "a0",
    "a-",
    "_",
    " ",
    "  ",
    "+",
    "%",
    "%2F",
    "%20",
    "&",
    "&amp;",
    "<",
    ">",
    "]]>",
    "\"",
    "'",
    "\u{e9}",
    "e\u{301}",
    "\u{df}",
    "\u{ff}",
    "→",
    "→/",
    "😀",
    "\u{10ffff}",
    "\u{e000}",
    "\u{fffd}",
    "\u{feff}",
    "\u{200b}",
    "\u{2028}",
    "\u{85}",
    "\u{7f}",
    "\u{80}",
    "\t",
    "\n",
    "\r",
    "\r\n",
    "\u{1}",
    "\u{1f}",
    "#",
    "?",
    "=",
    "|",
    "~",
    "*",
    "\\",
    "^",
    "`",
    "{",
    "}",
    "[",
    "]",
    ":",
    ";",
    ",",
    "@",
    "!",
    "$",
    "(",
    ")",
    "null",
    "uploads",
    "?versionId=",
];

const MAX_KEY_BYTES: usize = 1024;

/// Returns a key of one to four pieces, rarely one of the maximum length.
pub(crate) fn random_key(rng: &mut Rng) -> String {
    let count = 1 + rng.below(4);
    let mut key: String = (0..count).map(|_| random_piece(rng)).collect();
    if rng.below(200) == 0 {
        while key.len() < MAX_KEY_BYTES {
            key.push('k');
        }
    }
    key
}

/// Returns a key similar to `key`: shortened or with another end.
pub(crate) fn similar_key(rng: &mut Rng, key: &str) -> String {
    let cut: usize = match rng.below(3) {
        0 => key.chars().count(),
        _ => usize::try_from(rng.below(8)).unwrap_or(0),
    };
    let mut near: String = key.chars().take(cut).collect();
    if near.is_empty() || rng.below(2) == 0 {
        near.push_str(random_piece(rng));
    }
    if near.len() > MAX_KEY_BYTES {
        return random_piece(rng).to_owned();
    }
    near
}

/// Returns the key, without its double dots if they lead out of the bucket. S3 rejects such a new key.
pub(crate) fn within_bucket(key: String) -> String {
    let mut depth = 0;
    for segment in key.split('/') {
        match segment {
            ".." if depth == 0 => return key.replace("..", "._"),
            ".." => depth -= 1,
            "" | "." => {}
            _ => depth += 1,
        }
    }
    key
}

pub(crate) fn random_delimiter(rng: &mut Rng) -> String {
    match rng.below(10) {
        0..4 => "/".to_owned(),
        4..8 => random_piece(rng).to_owned(),
        _ => format!("{}{}", random_piece(rng), random_piece(rng)),
    }
}

fn random_piece(rng: &mut Rng) -> &'static str {
    let piece: &&str = rng.choose(PIECES);
    piece
}

/// Whether XML 1.0 can express a text: below U+0020, it permits only tab and line ends.
pub(crate) fn is_xml(text: &str) -> bool {
    text.chars()
        .all(|character| character >= ' ' || "\t\n\r".contains(character))
}

/// Escapes a text for an XML element; line ends are preserved.
pub(crate) fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '\t' => escaped.push_str("&#9;"),
            '\n' => escaped.push_str("&#10;"),
            '\r' => escaped.push_str("&#13;"),
            other => escaped.push(other),
        }
    }
    escaped
}

/// Decodes a text of a listing with `encoding-type=url`; `None` if the encoding is invalid.
pub(crate) fn url_decoded(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        match byte {
            b'+' => bytes.push(b' '),
            b'%' => {
                let digits = [rest.next()?, rest.next()?];
                let digits = str::from_utf8(&digits).ok()?;
                bytes.push(u8::from_str_radix(digits, 16).ok()?);
            }
            plain if plain.is_ascii_graphic() => bytes.push(plain),
            _ => return None,
        }
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_not_empty_and_not_too_long() {
        let mut rng = Rng::from_seed(1);
        let mut last = random_key(&mut rng);
        for _ in 0..10_000 {
            last = if rng.below(2) == 0 {
                random_key(&mut rng)
            } else {
                similar_key(&mut rng, &last)
            };
            assert!((1..=MAX_KEY_BYTES + 16).contains(&last.len()), "{last:?}");
        }
    }

    #[test]
    fn url_decoding_rejects_unencoded_texts() {
        assert_eq!(url_decoded("a+b%2B/%E2%86%92").as_deref(), Some("a b+/→"));
        for wrong in ["a b", "→", "%2", "%zz", "%ff"] {
            assert_eq!(url_decoded(wrong), None, "{wrong}");
        }
        assert_eq!(escaped("a<&\r"), "a&lt;&amp;&#13;");
        assert!(is_xml("\u{7f}\t") && !is_xml("\u{1}"));
    }
}
