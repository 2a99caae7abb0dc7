//! Makes the text of users and other servers safe to show in terminals, pages and logs.
//!
//! A character that a terminal obeys, or that reorders the text around it, becomes a placeholder such as `⟨U+202E⟩`.
//! The command line applies [`text`] or [`json`] to all that it writes, and the console applies [`text`] to each page.

use std::fmt::{Display, Write};

/// Whether a character is a control character of C0 or C1, ends a line, or changes the direction of text.
pub fn is_unsafe(character: char) -> bool {
    character.is_control()
        || matches!(
            u32::from(character),
            0x61C | 0x200E | 0x200F | 0x2028..=0x202E | 0x2066..=0x2069
        )
}

/// Rule for the refusal of a new name for which [`requests_help`] is true.
pub const HELP_NAME_RULE: &str = "cannot be --help or --version, or begin with -h or -V";

/// Whether a command that gets this name without `--` before it prints its help or version, and succeeds. Other
/// names that begin with a hyphen make it fail.
pub fn requests_help(name: &str) -> bool {
    matches!(name, "--help" | "--version") || name.starts_with("-h") || name.starts_with("-V")
}

/// Marks the unsafe characters in a whole output. Line feeds and tabs stay.
pub fn text(text: &str) -> String {
    marked(text, |_, character| {
        is_unsafe(character) && !matches!(character, '\n' | '\t')
    })
}

/// Marks all unsafe characters in a value that must not begin another line.
pub fn line(text: &str) -> String {
    marked(text, |_, character| is_unsafe(character))
}

/// Like [`line`], but also marks the other characters that could disguise a name.
pub fn name(name: impl Display) -> String {
    let name = name.to_string();
    marked(&name, |position, character| {
        let is_outer_space = character == ' ' && (position == 0 || position + 1 == name.len());
        is_outer_space || is_unsafe(character) || is_invisible(character)
    })
}

/// Escapes the unsafe characters that JSON allows in its strings. The value of the document stays the same.
pub fn json(document: &str) -> String {
    let mut escaped = String::with_capacity(document.len());
    for character in document.chars() {
        if character > ' ' && is_unsafe(character) {
            let _ = write!(escaped, "\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Replaces each character for which `needs_mark` holds. Its first argument is the offset in bytes.
fn marked(text: &str, needs_mark: impl Fn(usize, char) -> bool) -> String {
    let mut shown = String::with_capacity(text.len());
    for (position, character) in text.char_indices() {
        if needs_mark(position, character) {
            let _ = write!(shown, "⟨U+{:04X}⟩", u32::from(character));
        } else {
            shown.push(character);
        }
    }
    shown
}

/// Whether a character has no glyph, or imitates a space.
fn is_invisible(character: char) -> bool {
    (character.is_whitespace() && character != ' ')
        || matches!(
            u32::from(character),
            0xAD | 0x34F | 0x115F | 0x1160 | 0x180E | 0x3164 | 0xFEFF | 0xFFA0
                | 0x200B..=0x200D
                | 0x2060..=0x206F
                | 0xFFF9..=0xFFFB
                | 0xE_0000..=0xE_007F
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "\x1b\r\x7f\u{9b}\u{202e}\u{2066}";

    #[test]
    fn only_unsafe_characters_are_marked() {
        let ordinary = "Büro 日本 שלום 👩\u{200d}🔧\u{a0}\n\t";
        assert_eq!(text(ordinary), ordinary);
        assert_eq!(
            text(HOSTILE),
            "⟨U+001B⟩⟨U+000D⟩⟨U+007F⟩⟨U+009B⟩⟨U+202E⟩⟨U+2066⟩"
        );
        assert_eq!(line("a\nb"), "a⟨U+000A⟩b");
    }

    #[test]
    fn json_keeps_its_value() {
        let document = json("[\n\"\\r\x7f\u{9b}\u{202e}日本\"]");
        assert_eq!(document, "[\n\"\\r\\u007f\\u009b\\u202e日本\"]");
    }
}
