//! Format-neutral form of a TOML, YAML or JSON text, in which each value has its position in the text.
//!
//! A single value is kept as the text that the user typed, whatever type its format would give it. The code
//! that reads a key decides whether the text is a number, a boolean or a name. So `00123456` remains a secret
//! with its zeros, `no` remains a valid tag, and all formats give the same result.

#![expect(
    clippy::missing_errors_doc,
    reason = "each error is a mistake in the document, with its position"
)]

mod fields;
mod toml;
mod yaml;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_config::toml_file::{LEN_MAX, Mistake};
use cairn_runtime::text::{self, Position};

pub use fields::{Field, Fields, Schema, Section, is_same_name};

/// Maximum nesting depth of lists and tables. A condition of a bucket policy, the deepest value, is at 9.
const DEPTH_MAX: usize = 32;

/// Failure to read a file that people write.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file is missing, too long, or not a text.
    #[error("cannot read the {kind} {}", path.display())]
    Unreadable {
        /// Purpose of the file, such as `fault file`.
        kind: &'static str,
        /// Path as the user gave it.
        path: PathBuf,
        /// Error of opening, reading or decoding the file.
        source: io::Error,
    },
    /// The text has a syntax error or a wrong value.
    #[error("invalid {kind} {}: {mistake}", path.display())]
    Invalid {
        /// Purpose of the file, such as `fault file`.
        kind: &'static str,
        /// Path as the user gave it.
        path: PathBuf,
        /// First mistake in the text.
        mistake: Mistake,
    },
}

/// Tree of the values of a text, with the format in which messages give their advice.
#[derive(Debug)]
pub struct Document {
    root: Node,
    format: Format,
}

/// Syntax of a text. JSON is read as YAML, of which it is a subset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Toml,
    Yaml,
}

/// Value with the position at which it begins. Clones share the value.
#[derive(Debug, Clone)]
pub struct Node {
    pub(crate) position: Position,
    pub(crate) value: Value,
}

#[derive(Debug, Clone)]
pub(crate) enum Value {
    /// Missing value. Only YAML has missing values, spelled as nothing, `~` or `null`.
    Null,
    /// String, number, boolean or date.
    Text(Arc<str>),
    List(Arc<[Node]>),
    /// Entries in the order of the text. Their keys are unique.
    Table(Arc<[Entry]>),
}

/// Key of a table, with its value.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) key: Arc<str>,
    /// Position of the key.
    pub(crate) position: Position,
    pub(crate) node: Node,
}

impl Document {
    /// Parses a text. `path` is the file that the text comes from, if any. A syntax error in TOML names the
    /// key on the faulty line only if it is one of `keys`, because any other text may be a secret.
    ///
    /// A text that is valid TOML is read as TOML, whatever the file is called. For other texts, the extension
    /// of the file determines the format. Without a known extension, the first line does.
    pub fn parse(text: &str, path: Option<&Path>, keys: &[&str]) -> Result<Self, Mistake> {
        let format = Format::of(text, path);
        match (toml::parse(text, keys), format) {
            (Ok(root), _) => Ok(Self {
                root,
                format: Format::Toml,
            }),
            (Err(mistake), Format::Toml) => Err(mistake),
            (Err(_), Format::Yaml) => yaml::parse(text).map(|root| Self { root, format }),
        }
    }
}

impl Format {
    fn of(text: &str, path: Option<&Path>) -> Self {
        let extension = path.and_then(Path::extension).unwrap_or_default();
        match extension.to_ascii_lowercase().to_str() {
            Some("toml") => return Self::Toml,
            Some("yaml" | "yml" | "json") => return Self::Yaml,
            _ => {}
        }
        let mut lines = text.lines().map(text::trim);
        let first = lines.find(|line| !line.is_empty() && !line.starts_with('#'));
        let first = first.unwrap_or_default();
        let has_colon_first = first.matches([':', '=']).next() == Some(":");
        if has_colon_first || first.starts_with(['{', '-', '%']) {
            Self::Yaml
        } else {
            Self::Toml
        }
    }
}

impl Node {
    /// Creates an error at the position of this value.
    pub fn mistake(&self, reason: impl Into<String>) -> Mistake {
        mistake(self.position, reason)
    }

    /// Returns the value as compact JSON, with the keys in their original order. Numbers and booleans become
    /// strings.
    pub(crate) fn to_json(&self) -> String {
        let quoted = |text: &str| serde_json::Value::from(text).to_string();
        match &self.value {
            Value::Null => "null".to_owned(),
            Value::Text(text) => quoted(text),
            Value::List(items) => {
                let items: Vec<String> = items.iter().map(Self::to_json).collect();
                format!("[{}]", items.join(","))
            }
            Value::Table(entries) => {
                let member =
                    |entry: &Entry| format!("{}:{}", quoted(&entry.key), entry.node.to_json());
                let members: Vec<String> = entries.iter().map(member).collect();
                format!("{{{}}}", members.join(","))
            }
        }
    }
}

/// Reads a file and passes its text to `parse`. `kind` describes the file in error messages, such as
/// `fault file`. Blocks.
pub fn read_file<T>(
    kind: &'static str,
    path: &Path,
    parse: impl FnOnce(&str) -> Result<T, Mistake>,
) -> Result<T, FileError> {
    let text = text::read_file(path, LEN_MAX).map_err(|source| FileError::Unreadable {
        kind,
        path: path.to_owned(),
        source,
    })?;
    parse(&text).map_err(|mistake| FileError::Invalid {
        kind,
        path: path.to_owned(),
        mistake,
    })
}

fn mistake(position: Position, reason: impl Into<String>) -> Mistake {
    let reason = reason.into();
    Mistake { position, reason }
}

fn too_deep(position: Position) -> Mistake {
    let reason = format!("lists and tables must not be nested more than {DEPTH_MAX} levels deep");
    mistake(position, reason)
}

#[cfg(test)]
mod tests;
