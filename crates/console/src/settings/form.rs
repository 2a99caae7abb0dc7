//! Forms whose fields stand for parts of a document.
//!
//! Only a field that the person has changed is written back, so a form keeps all that it cannot show.

use serde_json::Value;

use super::json;
use crate::{Document, PageError, text};

/// Maximum number of values or lines in one field, which bounds the memory and the time for a form.
pub(super) const FIELD_VALUES_MAX: usize = 1_000;

const SIZE_UNITS: [(&str, u64); 9] = [
    ("TiB", 1 << 40),
    ("TB", 1_000_000_000_000),
    ("GiB", 1 << 30),
    ("GB", 1_000_000_000),
    ("MiB", 1 << 20),
    ("MB", 1_000_000),
    ("KiB", 1 << 10),
    ("kB", 1_000),
    ("B", 1),
];

/// Form for one rule, or for a whole document that has no list of rules.
pub(crate) struct Form {
    /// Fields, with those of one row side by side.
    pub(super) rows: &'static [&'static [Field]],
    /// Moves parts that have several spellings to the places that the fields name. A new rule is `null`.
    pub(super) prepare: fn(&mut Value),
    /// Undoes `prepare`, and adds the parts that S3 requires. Fails if the fields do not fit together.
    pub(super) finish: fn(&mut Value) -> Result<(), &'static str>,
}

pub(crate) struct Field {
    /// JSON pointer of the part, and name of the field.
    pub(super) pointer: &'static str,
    pub(super) label: &'static str,
    pub(super) hint: &'static str,
    pub(super) input: Input,
}

/// Values with their labels.
pub(super) type Choices = &'static [(&'static str, &'static str)];

/// Kind of a field.
pub(super) enum Input {
    /// Text whose spaces count.
    Text,
    /// Like `Text`, for the start of keys.
    Prefix,
    /// ARN of a receiver of events, with suggestions.
    Receiver,
    Number,
    /// Number of bytes with a unit.
    Size,
    /// List of texts, one per line.
    Lines,
    /// `true`, or else absent.
    Switch,
    /// One of a few values. The empty one stands for an absent part.
    OneOf(Choices),
    /// Like `OneOf`, as a menu.
    Menu(Choices),
    AnyOf(Choices),
}

/// Field with the values to show.
pub(super) struct FilledField {
    pub(super) field: &'static Field,
    pub(super) values: Vec<String>,
}

impl Form {
    /// Creates a form whose fields name the parts as they are stored.
    pub(crate) const fn new(rows: &'static [&'static [Field]]) -> Self {
        Self {
            rows,
            prepare: |_| (),
            finish: |_| Ok(()),
        }
    }

    pub(super) fn fill(&self, rule: &Value) -> Vec<Vec<FilledField>> {
        let mut rule = rule.clone();
        (self.prepare)(&mut rule);
        let fill = |field: &'static Field| FilledField {
            field,
            values: field.show(&rule),
        };
        self.rows
            .iter()
            .map(|row| row.iter().map(fill).collect())
            .collect()
    }

    /// Returns the prefixes of keys that a rule has.
    pub(super) fn prefixes(&self, rule: &Value) -> Vec<String> {
        let fields = self.fill(rule).into_iter().flatten();
        let prefixes = fields.filter(|filled| matches!(filled.field.input, Input::Prefix));
        prefixes.flat_map(|filled| filled.values).collect()
    }

    /// Returns the rule with the changes of a submitted form. `submitted` returns the values of a field.
    pub(super) fn apply<'a>(
        &self,
        rule: &Value,
        submitted: impl Fn(&str) -> Vec<&'a str>,
    ) -> Result<Value, PageError> {
        let mut changed = rule.clone();
        (self.prepare)(&mut changed);
        for field in self.rows.iter().copied().flatten() {
            let values = submitted(field.pointer);
            let shown = field.show(&changed);
            if values.iter().copied().flat_map(str::lines).count() > FIELD_VALUES_MAX {
                return Err(PageError::invalid(text::error::too_large()));
            }
            if field.comparable(&values) != field.comparable(&shown) {
                json::set(&mut changed, field.pointer, field.parse(&values)?);
            }
        }
        json::prune(&mut changed);
        (self.finish)(&mut changed).map_err(PageError::invalid)?;
        Ok(changed)
    }
}

impl Field {
    pub(super) const fn new(pointer: &'static str, label: &'static str, input: Input) -> Self {
        Self {
            pointer,
            label,
            hint: "",
            input,
        }
    }

    pub(super) const fn hint(self, hint: &'static str) -> Self {
        Self { hint, ..self }
    }

    fn show(&self, rule: &Value) -> Vec<String> {
        let part = json::at(rule, self.pointer);
        match self.input {
            Input::Switch if part != true => Vec::new(),
            Input::Size => part.as_u64().map(exact_size).into_iter().collect(),
            _ => Vec::read(part),
        }
    }

    /// Removes the differences that a browser introduces: the order of checkboxes, and line breaks.
    fn comparable(&self, values: &[impl AsRef<str>]) -> Vec<String> {
        let values = values.iter().map(AsRef::as_ref);
        let mut values: Vec<_> = match self.input {
            Input::Lines => values.flat_map(str::lines).map(str::to_owned).collect(),
            _ => values
                .map(|value| value.replace(['\r', '\n'], ""))
                .collect(),
        };
        values.retain(|value| !value.is_empty());
        values.sort();
        values
    }

    fn parse(&self, values: &[&str]) -> Result<Value, PageError> {
        let typed = values.first().copied().unwrap_or_default();
        let number =
            |number: Option<u64>, error| number.map(Value::from).ok_or(PageError::invalid(error));
        Ok(match self.input {
            Input::Text | Input::Prefix if !typed.is_empty() => typed.into(),
            _ if typed.trim().is_empty() => Value::Null,
            Input::Text | Input::Prefix | Input::Receiver | Input::OneOf(_) | Input::Menu(_) => {
                typed.trim().into()
            }
            Input::Number => number(
                typed.trim().parse().ok(),
                text::settings::not_a_number(self.label),
            )?,
            Input::Size => number(
                parse_size(typed.trim()),
                text::settings::not_a_size(self.label),
            )?,
            Input::Lines => typed
                .lines()
                .map(str::trim)
                .filter(|line| !line.is_empty())
                .collect(),
            Input::Switch => true.into(),
            Input::AnyOf(_) => values.into(),
        })
    }
}

impl FilledField {
    pub(super) fn text(&self) -> String {
        self.values.join("\n")
    }

    pub(super) fn has(&self, value: &str) -> bool {
        self.values.iter().any(|own| own == value) || (value.is_empty() && self.values.is_empty())
    }

    /// Returns the usual choices, and the current values that are not among them.
    pub(super) fn choices(&self, usual: Choices) -> Vec<(&str, &str)> {
        let further = self
            .values
            .iter()
            .filter(|value| usual.iter().all(|choice| choice.0 != *value));
        usual
            .iter()
            .copied()
            .chain(further.map(|value| (value.as_str(), value.as_str())))
            .collect()
    }
}

/// Returns a size in the largest unit that needs no rounding.
fn exact_size(bytes: u64) -> String {
    let unit = SIZE_UNITS
        .iter()
        .find(|(_, unit)| bytes >= *unit && bytes.is_multiple_of(*unit));
    unit.map_or_else(
        || bytes.to_string(),
        |(name, unit)| format!("{} {name}", bytes / unit),
    )
}

fn parse_size(typed: &str) -> Option<u64> {
    cairn_config::values::size(typed)
        .ok()
        .map(i64::unsigned_abs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shown_size_parses_to_the_same_number() {
        for bytes in [0, 1, 1_000, 1_025, 3 << 29, 5_000_000_000, u64::MAX / 2] {
            assert_eq!(parse_size(&exact_size(bytes)), Some(bytes));
        }
        assert_eq!(parse_size("1.5gib"), Some(3 << 29));
    }

    #[test]
    fn ambiguous_sizes_are_rejected() {
        for typed in ["1.000", "1,5 GiB", "5 G", "GiB", "-1", "99999999999 TiB"] {
            assert_eq!(parse_size(typed), None, "{typed}");
        }
    }
}
