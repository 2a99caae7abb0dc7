//! Parses hand-written TOML files. Syntax errors include their position and advice, and mistyped names get
//! suggestions.

use std::ops::Range;

use cairn_runtime::text::{self, Position};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// Maximum length of a file in bytes.
pub const LEN_MAX: u64 = 16 * 1024 * 1024;

/// Maximum number of wrong, missing or swapped characters for a name to be treated as a typo of another.
const TYPOS_MAX: usize = 2;

/// Error message with its position in a file.
#[derive(Debug, thiserror::Error)]
#[error("{position}: {reason}")]
pub struct Mistake {
    /// Place in the file.
    pub position: Position,
    /// Description of the mistake.
    pub reason: String,
}

impl Mistake {
    /// Creates an error at a byte offset of `text`.
    pub fn at(text: &str, offset: usize, reason: impl Into<String>) -> Self {
        Self {
            position: Position::of(text, offset),
            reason: reason.into(),
        }
    }
}

/// Key of a table, with its value.
pub struct Entry<'a> {
    /// Key without its quotes.
    pub key: &'a str,
    /// Byte offset of the key in the file.
    pub offset: usize,
    /// Value, with its byte range in the file.
    pub value: &'a Spanned<DeValue<'a>>,
}

/// Parses a document. A syntax error names the key on the faulty line only if that key is in `keys`, because
/// any other text on the line may be a secret.
///
/// # Errors
/// The first syntax error.
pub fn parse<'a>(text: &'a str, keys: &[&str]) -> Result<DeTable<'a>, Mistake> {
    let document = DeTable::parse(text).map_err(|error| {
        let offset = error.span().map_or(0, |span| span.start);
        let position = Position::of(text, offset);
        let line = text.get(line_around(text, offset)).unwrap_or_default();
        let mut reason = error.message().replace('\n', " ");
        let hint = text::hint(text, position.line).or_else(|| syntax_hint(line));
        if let Some(hint) = hint.or_else(|| quote_hint(text, offset)) {
            reason = format!("{reason}; {hint}");
        }
        let key = line.split(['=', ':']).next().map(text::trim);
        if let Some(key) = key.filter(|key| keys.contains(key)) {
            reason = format!("{key}: {reason}");
        }
        Mistake { position, reason }
    })?;
    Ok(document.into_inner())
}

/// Returns the entries of a table in the order of the file.
pub fn entries<'a>(table: &'a DeTable<'a>) -> Vec<Entry<'a>> {
    let entries = table.iter().map(|(key, value)| Entry {
        key: key.get_ref(),
        offset: key.span().start,
        value,
    });
    let mut entries: Vec<_> = entries.collect();
    entries.sort_by_key(|entry| entry.offset);
    entries
}

/// Returns the byte range of the line that contains an offset, without the line end.
pub(crate) fn line_around(text: &str, offset: usize) -> Range<usize> {
    let (before, after) = text.split_at(text.floor_char_boundary(offset));
    let start = before.rfind('\n').map_or(0, |end| end + 1);
    start..before.len() + after.find('\n').unwrap_or(after.len())
}

/// Returns the name that the user probably meant by `typed`. This is a name that differs by a few characters,
/// or else one that begins or ends with `typed`. Case and separators are ignored.
pub fn closest<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let words = |name: &str| name.to_lowercase().replace(['.', '-', ' '], "_");
    let typed = words(typed);
    let rated = names.into_iter().filter_map(|name| {
        let known = words(name);
        let distance = strsim::osa_distance(&typed, &known);
        let is_part =
            known.starts_with(&format!("{typed}_")) || known.ends_with(&format!("_{typed}"));
        (distance <= TYPOS_MAX.min(known.len() / 2) || is_part).then_some((distance, name))
    });
    rated.min().map(|(_, name)| name)
}

/// Returns advice if the error at `offset` is in a value without quotes, such as `1GiB`, `yes` or `007`.
fn quote_hint(text: &str, offset: usize) -> Option<&'static str> {
    let line = line_around(text, offset);
    let equals_sign = line.start + text.get(line.start..offset)?.rfind('=')?;
    let value = text.get(equals_sign + 1..line.end)?.trim_start();
    let is_unquoted = value.starts_with(char::is_alphanumeric);
    is_unquoted.then_some("put the value in quotes, unless it is true, false or a plain number")
}

/// Returns advice for a line that is written in the syntax of another format.
fn syntax_hint(line: &str) -> Option<&'static str> {
    let line = line.trim_start();
    if line.starts_with(';') || line.starts_with("//") {
        Some("a comment begins with #")
    } else if line.starts_with("```") {
        Some("remove the Markdown lines that begin with ```")
    } else if line.contains('\\') {
        Some("put a value with backslashes in single quotes")
    } else if line.contains(": ") && !line.contains('=') {
        Some("the file must be TOML: write key = \"value\"")
    } else {
        None
    }
}
