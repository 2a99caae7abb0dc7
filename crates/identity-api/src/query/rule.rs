//! Constraints on the text of a parameter.

use super::QueryError;
use super::reply::is_printable;

/// Characters that a text may contain.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Alphabet {
    /// ASCII letters and digits, and the given punctuation.
    Word(&'static str),
    /// Printable ASCII without the space.
    Graphic,
    /// Tab, line breaks and U+0020 to U+00FF.
    Latin1,
    /// Letters, digits and spaces of any script, and `_.:/=+-@`.
    Tag,
    /// Everything except control characters.
    Printable,
    /// Like `Printable`, plus tab and line breaks.
    Text,
}

impl Alphabet {
    /// Characters of the names of users, groups, roles, policies and sessions.
    pub(crate) const NAME: Self = Self::Word("_+=,.@-");

    fn contains(self, character: char) -> bool {
        match self {
            Self::Word(extra) => character.is_ascii_alphanumeric() || extra.contains(character),
            Self::Graphic => character.is_ascii_graphic(),
            Self::Latin1 => matches!(character, '\t' | '\n' | '\r' | ' '..='\u{ff}'),
            Self::Tag => {
                let is_space = character.is_whitespace() && !character.is_control();
                character.is_alphanumeric() || is_space || "_.:/=+-@".contains(character)
            }
            Self::Printable => is_printable(character),
            Self::Text => is_printable(character) || "\t\n\r".contains(character),
        }
    }

    fn constraint(self) -> String {
        let allowed = match self {
            Self::Word("") => "letters and digits",
            Self::Word(extra) => &format!("letters, digits and {extra}"),
            Self::Graphic => "printable ASCII characters, and no spaces",
            Self::Latin1 => "tabs, line breaks and the characters U+0020 to U+00FF",
            Self::Tag => "letters, digits, spaces and _.:/=+-@",
            Self::Printable | Self::Text => "printable characters",
        };
        format!("contain only {allowed}")
    }
}

/// Length in characters and alphabet of a text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rule {
    len_min: usize,
    len_max: usize,
    alphabet: Alphabet,
}

impl Rule {
    pub(crate) const ARN: Self = Self::new(20, 2_048, Alphabet::Printable);
    pub(crate) const DOCUMENT: Self = Self::new(1, 131_072, Alphabet::Latin1);
    pub(crate) const TAG_KEY: Self = Self::new(1, 128, Alphabet::Tag);
    pub(crate) const TAG_VALUE: Self = Self::new(0, 256, Alphabet::Tag);

    pub(crate) const fn new(len_min: usize, len_max: usize, alphabet: Alphabet) -> Self {
        Self {
            len_min,
            len_max,
            alphabet,
        }
    }

    /// Returns `value`, or a `ValidationError` that names the parameter `name`.
    pub(crate) fn check<'a>(self, name: &str, value: &'a str) -> Result<&'a str, QueryError> {
        let len = value.chars().count();
        let constraint = if len < self.len_min {
            format!("have length greater than or equal to {}", self.len_min)
        } else if len > self.len_max {
            format!("have length less than or equal to {}", self.len_max)
        } else if value
            .chars()
            .all(|character| self.alphabet.contains(character))
        {
            return Ok(value);
        } else {
            self.alphabet.constraint()
        };
        Err(QueryError::invalid(name, &constraint))
    }
}
