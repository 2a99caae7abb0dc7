//! Reads the tables of a document: matches their keys against the allowed ones, and converts their values.

use cairn_config::toml_file;
use cairn_config::values::{self, Parsed};
use cairn_runtime::text::{self, Position};

use super::{Document, Entry, Format, Mistake, Node, Value, mistake};

/// List at the top level of a document: `[[user]]` tables in TOML, or the list `users:` in YAML. Both names
/// are accepted in both formats.
pub struct Section {
    /// Name of a table in TOML.
    pub singular: &'static str,
    /// Name of a list in YAML and JSON.
    pub plural: &'static str,
}

/// Keys that one kind of table may have.
pub struct Schema {
    /// Kind of table with its article, for messages: `a bucket`.
    pub subject: &'static str,
    /// Names in snake case, in the order in which messages list them.
    pub keys: &'static [&'static str],
    /// Pairs of an alternative name and the key that it stands for.
    pub aliases: &'static [(&'static str, &'static str)],
}

/// Table whose keys are all allowed by its schema.
pub struct Fields<'a> {
    position: Position,
    fields: Vec<Field<'a>>,
}

/// Key of a table, with its value.
#[derive(Clone, Copy)]
pub struct Field<'a> {
    /// Key as the schema spells it.
    pub key: &'static str,
    /// Position of the key, where errors about the value are reported.
    pub position: Position,
    pub(crate) node: &'a Node,
}

impl Document {
    /// Returns the items of each section. A section that the document does not have is empty.
    ///
    /// Top-level keys that begin with `x-` are ignored. As in a Compose file, they can hold YAML anchors.
    pub fn sections<const N: usize>(
        &self,
        sections: &[Section; N],
    ) -> Result<[Vec<&Node>; N], Mistake> {
        let expected = || {
            let names = sections.each_ref().map(|section| self.heading(section));
            let names = names
                .join(" and ")
                .replacen(" and ", ", ", N.saturating_sub(2));
            format!("only {names} may be at the top level")
        };
        let entries: &[Entry] = match &self.root.value {
            Value::Null => &[],
            Value::Table(entries) => entries,
            Value::Text(_) | Value::List(_) => return Err(self.root.mistake(expected())),
        };
        let mut lists = std::array::from_fn(|_| Vec::new());
        for entry in entries.iter().filter(|entry| !entry.key.starts_with("x-")) {
            let mut candidates = sections.iter().zip(&mut lists);
            let Some((section, list)) =
                candidates.find(|(section, _)| section.has_name(&entry.key))
            else {
                let reason = format!("{}: {}", unknown_key("the file", entry), expected());
                return Err(mistake(entry.position, reason));
            };
            match &entry.node.value {
                Value::Null => {}
                Value::List(items) => list.extend(items.iter()),
                Value::Text(_) | Value::Table(_) => {
                    return Err(mistake(entry.position, self.list_advice(section)));
                }
            }
        }
        Ok(lists)
    }

    fn heading(&self, section: &Section) -> String {
        match self.format {
            Format::Toml => format!("[[{}]]", section.singular),
            Format::Yaml => format!("\"{}\"", section.plural),
        }
    }

    fn list_advice(&self, Section { singular, plural }: &Section) -> String {
        match self.format {
            Format::Toml => {
                format!("write [[{singular}]], with two brackets, above each {singular}")
            }
            Format::Yaml => format!(
                "{plural} must be a list: begin each {singular} with a dash and a space, or in JSON use square brackets"
            ),
        }
    }
}

impl Section {
    fn has_name(&self, typed: &str) -> bool {
        is_same_name(typed, self.singular) || is_same_name(typed, self.plural)
    }
}

impl Schema {
    /// Checks that a value is a table with allowed keys only.
    pub fn read<'a>(&self, node: &'a Node) -> Result<Fields<'a>, Mistake> {
        let Self { subject, keys, .. } = self;
        let Value::Table(entries) = &node.value else {
            let keys = keys.join(", ");
            return Err(node.mistake(format!("{subject} must be a table with the keys {keys}")));
        };
        let mut fields: Vec<Field<'a>> = Vec::new();
        for entry in entries.iter() {
            let field = Field {
                key: self.key_of(entry)?,
                position: entry.position,
                node: &entry.node,
            };
            if fields.iter().any(|earlier| earlier.key == field.key) {
                return Err(field.mistake("is set twice"));
            }
            fields.push(field);
        }
        Ok(Fields {
            position: node.position,
            fields,
        })
    }

    fn key_of(&self, entry: &Entry) -> Result<&'static str, Mistake> {
        let own_names = self.keys.iter().map(|key| (*key, *key));
        let mut names = own_names.chain(self.aliases.iter().copied());
        if let Some((_, key)) = names.find(|(name, _)| is_same_name(&entry.key, name)) {
            return Ok(key);
        }
        let advice = match toml_file::closest(&entry.key, self.keys.iter().copied()) {
            Some(key) => format!("did you mean {key}? The keys are"),
            None => "the keys are".to_owned(),
        };
        let unknown = unknown_key(self.subject, entry);
        let keys = self.keys.join(", ");
        Err(mistake(
            entry.position,
            format!("{unknown}: {advice} {keys}"),
        ))
    }
}

impl<'a> Fields<'a> {
    /// Returns the fields in the order of the text.
    pub fn iter(&self) -> impl Iterator<Item = Field<'a>> {
        self.fields.iter().copied()
    }

    /// Returns the value of a key, if the table has it.
    pub fn get(&self, key: &str) -> Option<Field<'a>> {
        self.iter().find(|field| field.key == key)
    }

    /// Returns the value of a key that the table must have.
    pub fn required(&self, key: &str) -> Result<Field<'a>, Mistake> {
        let field = self.get(key);
        field.ok_or_else(|| self.mistake(None, format!("{key} is missing")))
    }

    /// Converts the value of a key with `read`. Returns `None` if the table does not have the key.
    pub fn optional<T>(
        &self,
        key: &str,
        read: impl FnOnce(Field<'a>) -> Result<T, Mistake>,
    ) -> Result<Option<T>, Mistake> {
        self.get(key).map(read).transpose()
    }

    /// Creates an error at a key, or at the start of the table if it does not have the key.
    pub fn mistake(&self, key: Option<&str>, reason: impl Into<String>) -> Mistake {
        let field = key.and_then(|key| self.get(key));
        mistake(field.map_or(self.position, |field| field.position), reason)
    }
}

impl<'a> Field<'a> {
    /// Creates an error whose message is the key, followed by `predicate`.
    pub fn mistake(self, predicate: &str) -> Mistake {
        mistake(self.position, format!("{} {predicate}", self.key))
    }

    /// Returns the value exactly as it was typed.
    pub fn text(self) -> Result<&'a str, Mistake> {
        match &self.node.value {
            Value::Text(text) => Ok(text),
            Value::Null => Err(self.mistake(
                "has no value: write one, or remove the line; a value that begins with # or & must be in quotes",
            )),
            Value::List(_) | Value::Table(_) => Err(self.mistake(
                "must be a single value, not a list or a table; a value with brackets must be in quotes",
            )),
        }
    }

    /// Returns the value without spaces or additional quotes around it.
    pub fn word(self) -> Result<&'a str, Mistake> {
        self.text().map(text::unquote)
    }

    /// Converts the value with `parse`. The error quotes the value, so the method must not be used for secrets.
    pub fn parse<T>(self, parse: impl FnOnce(&str) -> Parsed<T>) -> Result<T, Mistake> {
        let typed = self.word()?;
        parse(typed)
            .map_err(|expected| self.mistake(&format!("must be {expected}; found {typed:?}")))
    }

    /// Like `parse`, for the parsers of counts, sizes and durations, which return no negative numbers.
    pub fn number(self, parse: fn(&str) -> Parsed<i64>) -> Result<u64, Mistake> {
        self.parse(parse).map(i64::unsigned_abs)
    }

    /// Converts the value like [`values::boolean`].
    pub fn boolean(self) -> Result<bool, Mistake> {
        self.parse(values::boolean)
    }

    /// Returns the items of a list. A single text is split at its commas.
    pub fn words(self) -> Result<Vec<&'a str>, Mistake> {
        let Value::List(items) = &self.node.value else {
            return self.text().map(values::list);
        };
        let word = |item: &'a Node| match &item.value {
            Value::Text(text) => Ok(text::unquote(text)),
            _ => Err(item.mistake(format!("each item of {} must be a text", self.key))),
        };
        items.iter().map(word).collect()
    }
}

/// Returns whether two names are equal if case, `_`, `-` and spaces are ignored. So `accessKey` and
/// `access-key` both match `access_key`.
pub fn is_same_name(typed: &str, name: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        let letters = name.chars().filter(|letter| !"_- ".contains(*letter));
        letters.map(|letter| letter.to_ascii_lowercase())
    }
    letters(typed).eq(letters(name))
}

/// Describes a key that is not allowed. A key without a value is not quoted, because it may be a part of a
/// secret that YAML has split at a comma, or a secret that follows its key without a space.
fn unknown_key(subject: &str, entry: &Entry) -> String {
    if matches!(entry.node.value, Value::Null) || entry.key.contains([':', '=']) {
        format!("{subject} has an unknown key here (each key needs a colon, a space and a value)")
    } else {
        format!("{subject} has no key {:?}", entry.key)
    }
}
