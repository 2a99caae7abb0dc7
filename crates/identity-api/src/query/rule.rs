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

    /// Returns the line, counted from 1, and the first character that is not in the alphabet.
    fn first_outside(self, text: &str) -> Option<(usize, char)> {
        let mut lines = (1..).zip(text.split_inclusive('\n'));
        lines.find_map(|(number, line)| {
            Some((
                number,
                line.chars().find(|&character| !self.contains(character))?,
            ))
        })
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

    /// Returns `value`, or a `ValidationError` that names the parameter `name`. Documents and tokens come from
    /// files, so they lose a byte-order mark, and their error locates the wrong character.
    pub(crate) fn check<'a>(self, name: &str, value: &'a str) -> Result<&'a str, QueryError> {
        let is_file = matches!(self.alphabet, Alphabet::Latin1);
        let without_mark = value.strip_prefix('\u{feff}').filter(|_| is_file);
        let value = without_mark.unwrap_or(value);
        let len = value.chars().count();
        let constraint = if len < self.len_min {
            format!("have length greater than or equal to {}", self.len_min)
        } else if len > self.len_max {
            format!("have length less than or equal to {}", self.len_max)
        } else {
            let allowed = || self.alphabet.constraint();
            match self.alphabet.first_outside(value) {
                None => return Ok(value),
                Some((line, wrong)) if is_file => format!(
                    "{}, but line {line} has U+{:04X}",
                    allowed(),
                    u32::from(wrong)
                ),
                Some(_) => allowed(),
            }
        };
        Err(QueryError::invalid(name, &constraint))
    }
}
