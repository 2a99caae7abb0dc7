//! Patterns that match origins and header names. A pattern contains at most one wildcard.

/// Text in which one `*` may stand for any text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern(String);

/// Error for a pattern with more than one wildcard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a pattern must not have more than one wildcard")]
pub struct TooManyWildcards;

impl Pattern {
    /// Creates a pattern.
    ///
    /// # Errors
    /// `TooManyWildcards` for more than one `*`.
    pub fn new(text: String) -> Result<Self, TooManyWildcards> {
        match text.bytes().filter(|byte| *byte == b'*').count() {
            0 | 1 => Ok(Self(text)),
            _ => Err(TooManyWildcards),
        }
    }

    /// Returns the text of the pattern.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the pattern is `*`.
    pub fn is_everything(&self) -> bool {
        self.0 == "*"
    }

    /// Returns whether the pattern matches a text. Case matters.
    pub fn matches(&self, text: &str) -> bool {
        matches(&self.0, text)
    }

    /// Returns whether the pattern, converted to lower case, matches a lower-case text.
    pub(super) fn matches_lower_case(&self, text: &str) -> bool {
        matches(&self.0.to_ascii_lowercase(), text)
    }
}

fn matches(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == text,
        Some((start, end)) => text
            .strip_prefix(start)
            .is_some_and(|rest| rest.ends_with(end)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_matches_any_text_without_overlap() {
        for (pattern, text, expected) in [
            ("*", "", true),
            ("*", "http://a", true),
            ("http://a", "http://a", true),
            ("http://a", "HTTP://a", false),
            ("start*end", "startend", true),
            ("start*end", "start1end", true),
            ("start*end", "0start1end", false),
            ("aba*aba", "ababa", false),
            ("*suffix", "foo.suffix", true),
            ("*suffix", "foo.suffix.get", false),
            ("prefix*", "prefix.x", true),
        ] {
            let pattern = Pattern::new(pattern.to_owned()).unwrap();
            assert_eq!(pattern.matches(text), expected, "{pattern:?} {text}");
        }
        assert_eq!(Pattern::new("*a*".to_owned()), Err(TooManyWildcards));
        let header = Pattern::new("X-Amz-*".to_owned()).unwrap();
        assert!(header.matches_lower_case("x-amz-date"));
    }
}
