//! Converts TOML to the format-neutral form.

use cairn_config::toml_file;
use cairn_runtime::text::Position;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{DEPTH_MAX, Entry, Mistake, Node, Value, too_deep};

/// Text with an index of its lines, so that finding a position does not require a scan of the whole text.
struct IndexedText<'a> {
    text: &'a str,
    /// Byte offset at which each line begins.
    line_starts: Vec<usize>,
}

pub(super) fn parse(text: &str, keys: &[&str]) -> Result<Node, Mistake> {
    let table = toml_file::parse(text, keys)?;
    let line_ends = text.match_indices('\n').map(|(offset, _)| offset + 1);
    let source = IndexedText {
        text,
        line_starts: [0].into_iter().chain(line_ends).collect(),
    };
    Ok(Node {
        position: source.position(0),
        value: source.table(&table, 0)?,
    })
}

impl IndexedText<'_> {
    fn node(&self, spanned: &Spanned<DeValue<'_>>, depth: usize) -> Result<Node, Mistake> {
        let position = self.position(spanned.span().start);
        let value = match spanned.get_ref() {
            DeValue::String(text) => Value::Text(text.as_ref().into()),
            DeValue::Integer(_)
            | DeValue::Float(_)
            | DeValue::Boolean(_)
            | DeValue::Datetime(_) => {
                Value::Text(self.text.get(spanned.span()).unwrap_or_default().into())
            }
            DeValue::Array(_) | DeValue::Table(_) if depth >= DEPTH_MAX => {
                return Err(too_deep(position));
            }
            DeValue::Array(items) => {
                let items = items.iter().map(|item| self.node(item, depth + 1));
                Value::List(items.collect::<Result<_, _>>()?)
            }
            DeValue::Table(table) => self.table(table, depth)?,
        };
        Ok(Node { position, value })
    }

    fn table(&self, table: &DeTable<'_>, depth: usize) -> Result<Value, Mistake> {
        let entries = toml_file::entries(table).into_iter().map(|entry| {
            Ok(Entry {
                key: entry.key.into(),
                position: self.position(entry.offset),
                node: self.node(entry.value, depth + 1)?,
            })
        });
        entries.collect::<Result<_, _>>().map(Value::Table)
    }

    fn position(&self, offset: usize) -> Position {
        let line = self.line_starts.partition_point(|start| *start <= offset);
        let start = self.line_starts.get(line - 1).copied().unwrap_or_default();
        let before = self.text.get(start..offset).unwrap_or_default();
        Position {
            line,
            column: before.chars().count() + 1,
        }
    }
}
