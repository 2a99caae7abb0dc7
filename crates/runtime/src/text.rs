//! Decoding and cleanup of text that users provide: files saved by editors, and values passed by shells and
//! `.env` files.
//!
//! Errors and hints from this module never quote the text, because it may be a secret.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// Quotes that word processors put in place of `"` and `'`.
const TYPOGRAPHIC_QUOTES: [char; 8] = ['“', '”', '„', '‘', '’', '‚', '«', '»'];

/// Place in a text, displayed as `line 3, column 7`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// Line, from 1.
    pub line: usize,
    /// Character in the line, from 1.
    pub column: usize,
}

impl Position {
    /// Returns the position of a byte offset. An offset beyond the text means its end.
    pub fn of(text: &str, offset: usize) -> Self {
        let (before, _) = text.split_at(text.floor_char_boundary(offset));
        Self {
            line: before.matches('\n').count() + 1,
            column: before.chars().rev().take_while(|&c| c != '\n').count() + 1,
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}

/// Error for input that is neither UTF-8 nor UTF-16. Older encodings such as Windows-1252 are not guessed,
/// because the same byte is a different letter in each of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{position}: the text is not UTF-8: save it as UTF-8")]
pub struct DecodeError {
    /// Position of the first invalid character.
    pub position: Position,
}

impl DecodeError {
    fn after(valid: &str) -> Self {
        let valid = valid.trim_start_matches(BYTE_ORDER_MARK);
        let position = Position::of(valid, valid.len());
        Self { position }
    }
}

/// Decodes UTF-8 or UTF-16, and removes the byte-order mark. Line ends stay as they are.
///
/// UTF-16 without a byte order mark is recognized if its first character is ASCII.
///
/// # Errors
/// When the bytes have another encoding.
pub fn decode(bytes: &[u8]) -> Result<String, DecodeError> {
    let text = match bytes {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => decode_utf16(bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => decode_utf16(bytes, u16::from_be_bytes)?,
        _ => match bytes.utf8_chunks().next() {
            None => String::new(),
            Some(chunk) if chunk.invalid().is_empty() => chunk.valid().to_owned(),
            Some(chunk) => return Err(DecodeError::after(chunk.valid())),
        },
    };
    Ok(text.trim_start_matches(BYTE_ORDER_MARK).to_owned())
}

/// Reads and [decodes](decode) a text, and converts its line ends to `\n`. Also removes byte-order marks at
/// the start of lines, which remain when files are concatenated. Blocks.
///
/// # Errors
/// When reading fails, the source has more than `len_max` bytes (`FileTooLarge`), or the text cannot be
/// decoded (`InvalidData`).
pub fn read(source: impl Read, len_max: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    let mut source = source.take(len_max.saturating_add(1));
    source.read_to_end(&mut bytes)?;
    if source.limit() == 0 {
        let reason = format!("the text is longer than {len_max} bytes");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, reason));
    }
    let text = decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    Ok(text.replace("\n\u{feff}", "\n"))
}

/// Opens and [reads](read) a text file. Blocks.
///
/// # Errors
/// As for [`read`]. The error does not name the file.
pub fn read_file(path: &Path, len_max: u64) -> io::Result<String> {
    read(File::open(path)?, len_max)
}

/// Removes white space and invisible characters around a value.
pub fn trim(value: &str) -> &str {
    value.trim_matches(|c: char| c.is_whitespace() || is_invisible(c))
}

/// [Trims](trim) a value, and removes one pair of plain or typographic quotes around it.
pub fn unquote(value: &str) -> &str {
    let value = trim(value);
    let kinds: [&[char]; 3] = [&['"'], &['\''], &TYPOGRAPHIC_QUOTES];
    let inside = kinds.into_iter().find_map(|quotes| {
        let inside = value.strip_prefix(quotes)?.strip_suffix(quotes)?;
        (!inside.contains(quotes)).then_some(inside)
    });
    inside.map_or(value, trim)
}

/// Returns advice if line number `line` (from 1) has an invisible or look-alike character, such as a
/// typographic quote. Meant for the line of a syntax error.
pub fn hint(text: &str, line: usize) -> Option<&'static str> {
    let line = text.lines().nth(line.checked_sub(1)?)?;
    line.chars().find_map(|c| match c {
        c if TYPOGRAPHIC_QUOTES.contains(&c) => {
            Some("the line has typographic quotes: type plain ones (\")")
        }
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some(
            "the line has a no-break space, as text from web pages often has: type a plain space",
        ),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => {
            Some("the line has a typographic dash: type a plain one (-)")
        }
        c if is_invisible(c) || (c.is_whitespace() && !c.is_ascii()) => {
            Some("the line has an invisible character: type the line again")
        }
        _ => None,
    })
}

/// Whether a character has no width: soft hyphen, zero-width spaces and joiners, direction marks.
fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | BYTE_ORDER_MARK
    )
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, DecodeError> {
    let (pairs, rest) = bytes.as_chunks();
    let mut text = String::new();
    for decoded in char::decode_utf16(pairs.iter().copied().map(unit)) {
        match decoded {
            // A NUL character indicates UTF-32 or binary data.
            Ok('\0') | Err(_) => return Err(DecodeError::after(&text)),
            Ok(c) => text.push(c),
        }
    }
    if rest.is_empty() {
        Ok(text)
    } else {
        Err(DecodeError::after(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodings_and_line_ends_give_the_same_text() {
        let plain = "a = 'Zoë 🪨'\nb = 2\n";
        for mark in ["", "\u{feff}"] {
            for end in ["\n", "\r\n", "\r", "\r\n\u{feff}"] {
                let text = format!("{mark}{}", plain.replace('\n', end));
                let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
                let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
                for bytes in [little, big, text.into_bytes()] {
                    assert_eq!(read(bytes.as_slice(), 100).unwrap(), plain, "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn other_encodings_are_refused_with_a_position() {
        for (bytes, line, column) in [
            (&b"a\r\nZo\xeb"[..], 2, 3),
            (b"\xff\xfea\0b", 1, 2),
            (b"\xff\xfe\0\0a\0\0\0", 1, 1),
            (b"\xff\xfea\0\0\xd8", 1, 2),
        ] {
            assert_eq!(
                decode(bytes).unwrap_err().position,
                Position { line, column }
            );
        }
    }

    #[test]
    fn length_is_limited() {
        assert_eq!(read(&b"abc"[..], 3).unwrap(), "abc");
        let endless = read(io::repeat(b'a'), 3).unwrap_err();
        assert_eq!(endless.kind(), io::ErrorKind::FileTooLarge);
    }

    #[test]
    fn only_quotes_around_the_whole_value_are_removed() {
        for typed in ["a b", " \"a b\"\r", "' a b '", "\u{a0}“a b”\u{200b}"] {
            assert_eq!(unquote(typed), "a b");
        }
        for kept in ["\"", "'a\"", "\"a\",\"b\"", "it's"] {
            assert_eq!(unquote(kept), kept);
        }
    }

    #[test]
    fn hint_is_about_the_given_line() {
        let text = "a = 1\nb = “x”\nc =\u{a0}1";
        assert_eq!([0, 1, 4].map(|line| hint(text, line)), [None; 3]);
        assert!(hint(text, 2).unwrap().contains("typographic quotes"));
        assert!(hint(text, 3).unwrap().contains("no-break space"));
    }
}
