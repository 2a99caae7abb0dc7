//! Text patterns with wildcards and variables, used for actions, resources and condition values.

use std::borrow::Cow;

use crate::context::{Context, KeySource, Value, fold_case, normalize_key};

/// Element of a pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Token {
    /// Literal text.
    Literal(String),
    /// `?`: exactly one character.
    AnyChar,
    /// `*`: any text, even an empty one or one with `/` and `:`.
    AnyText,
    /// `${key}` or `${key, 'default'}`: the value of a condition key, compared literally.
    Variable(Box<Variable>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Variable {
    key: String,
    default: Option<String>,
}

impl Variable {
    /// Returns the text that replaces the variable if its key has these values.
    fn text<'a>(&'a self, values: &'a [Value]) -> Option<Cow<'a, str>> {
        match values {
            [] => self.default.as_deref().map(Cow::Borrowed),
            [value] => value.text(),
            // AWS only supports single-valued keys as variables.
            _ => None,
        }
    }
}

/// Number of bytes whose comparison counts as one step.
const BYTES_PER_STEP: usize = 16;
/// Number of fields in an ARN. Only the last one can contain colons.
pub(super) const ARN_PARTS: usize = 6;

/// Special characters that a pattern supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PatternSyntax {
    /// Whether `*` and `?` are wildcards.
    pub(super) has_wildcards: bool,
    /// Whether `${…}` is a variable, as in version 2012-10-17 of the policy language.
    pub(super) has_variables: bool,
}

/// Parsed pattern with its source text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pattern {
    source: Box<str>,
    tokens: Box<[Token]>,
}

impl Pattern {
    /// Parses a pattern. `${*}`, `${?}` and `${$}` stand for the literal characters. A malformed variable is
    /// literal text.
    ///
    /// Source: AWS, "IAM policy elements: Variables and tags".
    pub(super) fn parse(text: &str, syntax: PatternSyntax) -> Self {
        let mut tokens = Vec::new();
        let mut rest = text;
        while let Some(character) = rest.chars().next() {
            if syntax.has_variables
                && let Some((token, length)) = variable(rest)
            {
                tokens.push(token);
                rest = rest.get(length..).unwrap_or_default();
                continue;
            }
            match character {
                // Several `*` in a row match the same texts as a single `*`.
                '*' if syntax.has_wildcards => {
                    if tokens.last() != Some(&Token::AnyText) {
                        tokens.push(Token::AnyText);
                    }
                }
                '?' if syntax.has_wildcards => tokens.push(Token::AnyChar),
                character => match tokens.last_mut() {
                    Some(Token::Literal(literal)) => literal.push(character),
                    _ => tokens.push(Token::Literal(character.into())),
                },
            }
            rest = rest.get(character.len_utf8()..).unwrap_or_default();
        }
        Self {
            source: text.into(),
            tokens: tokens.into(),
        }
    }

    /// Returns the source text.
    pub(super) fn source(&self) -> &str {
        &self.source
    }

    /// Returns the condition keys that the pattern uses as variables.
    pub(super) fn variables(&self) -> impl Iterator<Item = &str> {
        self.tokens.iter().filter_map(|token| match token {
            Token::Variable(variable) => Some(variable.key.as_str()),
            Token::Literal(_) | Token::AnyChar | Token::AnyText => None,
        })
    }

    /// Returns a text that the pattern matches: each wildcard stands for itself, and each variable for its value.
    /// Returns `None` if a variable cannot be substituted.
    pub(super) fn example(&self, context: &dyn KeySource) -> Option<String> {
        let mut text = String::new();
        for token in &self.tokens {
            match token {
                Token::Literal(literal) => text.push_str(literal),
                Token::AnyChar => text.push('?'),
                Token::AnyText => text.push('*'),
                Token::Variable(variable) => {
                    text.push_str(&variable.text(&context.values(&variable.key))?);
                }
            }
        }
        Some(text)
    }

    /// Like [`Self::matches`] for a pattern without wildcards, but ignores case as [`fold_case`] does.
    pub(super) fn equals_folded(&self, text: &str, context: &dyn KeySource) -> Option<bool> {
        let mut resolved = String::new();
        for token in &self.tokens {
            let start = resolved.len();
            match token {
                Token::Literal(literal) => resolved.push_str(literal),
                Token::Variable(variable) => {
                    resolved.push_str(&variable.text(&context.values(&variable.key))?);
                }
                Token::AnyChar | Token::AnyText => return None,
            }
            if !context.charge(1 + resolved.len() - start) {
                return None;
            }
        }
        Some(fold_case(&resolved) == fold_case(text))
    }

    /// Returns the key of the variable, if the pattern consists of nothing else.
    pub(super) fn sole_variable(&self) -> Option<&str> {
        self.variables().next().filter(|_| self.tokens.len() == 1)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        // The literals repeat the source, with up to twice its capacity.
        size_of::<Self>() + size_of_val(&*self.tokens) + 3 * self.source.len()
    }

    /// Whether the pattern matches exactly one text, whatever the request: no wildcards and no variables.
    pub(super) fn is_constant(&self) -> bool {
        self.tokens
            .iter()
            .all(|token| matches!(token, Token::Literal(_)))
    }

    /// Returns whether the pattern matches `text`, or `None` if a variable cannot be substituted.
    /// Substitution fails if the variable's key has several values or a binary value, or if the key is absent
    /// and the variable has no default.
    ///
    /// Cost: at most `pattern.len() * text.len()` steps; a copy of the pattern if it has variables.
    pub(super) fn matches(&self, text: &str, context: &dyn KeySource, case: Case) -> Option<bool> {
        if self.variables().next().is_none() {
            return Some(is_match(&self.tokens, text, context, case));
        }
        if !context.charge(self.source.len()) {
            return None;
        }
        let mut resolved = Vec::with_capacity(self.tokens.len());
        let mut values_len = 0;
        for token in &self.tokens {
            let Token::Variable(variable) = token else {
                resolved.push(token.clone());
                continue;
            };
            let values = context.values(&variable.key);
            let value = variable.text(&values)?;
            // Values that are longer than the text cannot match, so they are not copied.
            values_len += value.len();
            if values_len <= text.len() {
                resolved.push(Token::Literal(value.into_owned()));
            }
        }
        Some(
            values_len <= text.len()
                && context.charge(values_len / BYTES_PER_STEP)
                && is_match(&resolved, text, context, case),
        )
    }
}

/// Case sensitivity of a comparison. `Ignored` is for the names of actions, which are ASCII.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Case {
    Sensitive,
    Ignored,
}

impl Case {
    fn are_equal(self, left: &str, right: &str) -> bool {
        match self {
            Self::Sensitive => left == right,
            Self::Ignored => left.eq_ignore_ascii_case(right),
        }
    }
}

/// Whether a text matches a pattern with `*` and `?`, in the same case and without variables.
pub fn matches_wildcards(pattern: &str, text: &str) -> bool {
    if !pattern.contains(['*', '?']) {
        return pattern == text;
    }
    let syntax = PatternSyntax {
        has_wildcards: true,
        has_variables: false,
    };
    Pattern::parse(pattern, syntax).matches(text, &Context::new(), Case::Sensitive) == Some(true)
}

/// Splits the pattern of an ARN into its fields. A colon within `${…}` separates no fields.
pub(super) fn split_arn(text: &str) -> Vec<&str> {
    let mut in_variable = false;
    let mut previous = ' ';
    let is_separator = |letter| {
        in_variable = (in_variable && letter != '}') || (previous, letter) == ('$', '{');
        previous = letter;
        letter == ':' && !in_variable
    };
    text.splitn(ARN_PARTS, is_separator).collect()
}

/// Parses a `${…}` at the start of `text`. Returns the token and its length in bytes.
fn variable(text: &str) -> Option<(Token, usize)> {
    let inner = text.strip_prefix("${")?;
    let end = inner.find('}')?;
    let inner = inner.get(..end)?;
    let length = end + "${}".len();
    if let "*" | "?" | "$" = inner {
        return Some((Token::Literal(inner.to_owned()), length));
    }
    let (key, default) = match inner.split_once(',') {
        Some((key, default)) => {
            let default = default.trim().strip_prefix('\'')?.strip_suffix('\'')?;
            (key, Some(default.to_owned()))
        }
        None => (inner, None),
    };
    let key = normalize_key(key.trim());
    Some((Token::Variable(Box::new(Variable { key, default })), length))
}

/// Returns whether the tokens match `text`. After a mismatch, the search backtracks only to the most recent
/// `*`. It therefore takes at most `tokens.len() * text.len()` steps.
fn is_match(tokens: &[Token], text: &str, context: &dyn KeySource, case: Case) -> bool {
    let mut next = 0;
    let mut rest = text;
    let mut steps = 0;
    // State to return to after a mismatch: the token after the last `*`, and the text that the `*` has not
    // consumed.
    let mut retry = None;
    loop {
        steps += 1;
        let remainder = match tokens.get(next) {
            None if rest.is_empty() => return context.charge(steps),
            Some(Token::AnyText) if next + 1 == tokens.len() => Some(""),
            Some(Token::AnyText) => {
                retry = Some((next + 1, rest));
                Some(rest)
            }
            Some(Token::AnyChar) => skip_char(rest),
            Some(Token::Literal(literal)) => {
                steps += literal.len() / BYTES_PER_STEP;
                rest.split_at_checked(literal.len())
                    .and_then(|(start, end)| case.are_equal(literal, start).then_some(end))
            }
            None | Some(Token::Variable(_)) => None,
        };
        if let Some(remainder) = remainder {
            next += 1;
            rest = remainder;
            continue;
        }
        // Mismatch: extend the last `*` by one character, if possible.
        retry = retry.and_then(|(token, unconsumed)| Some((token, skip_char(unconsumed)?)));
        match (context.charge(std::mem::take(&mut steps)), retry) {
            (true, Some(state)) => (next, rest) = state,
            _ => return false,
        }
    }
}

fn skip_char(text: &str) -> Option<&str> {
    text.strip_prefix(|_| true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::{prop_assert_eq, proptest};

    const FULL: PatternSyntax = PatternSyntax {
        has_wildcards: true,
        has_variables: true,
    };

    fn fits(pattern: &str, text: &str) -> bool {
        let pattern = Pattern::parse(pattern, FULL);
        pattern.matches(text, &Context::new(), Case::Sensitive) == Some(true)
    }

    /// Reference implementation: follows the definition, without regard to cost.
    fn fits_by_definition(pattern: &[char], text: &[char]) -> bool {
        match pattern.split_first() {
            None => text.is_empty(),
            Some(('*', pattern)) => {
                (0..=text.len()).any(|eaten| fits_by_definition(pattern, &text[eaten..]))
            }
            Some(('?', pattern)) => !text.is_empty() && fits_by_definition(pattern, &text[1..]),
            Some((character, pattern)) => {
                text.first() == Some(character) && fits_by_definition(pattern, &text[1..])
            }
        }
    }

    #[test]
    fn wildcards_match_any_text_or_one_character() {
        for (pattern, text) in [
            ("", ""),
            ("*", ""),
            ("*", "a/b:c"),
            ("a*", "a"),
            ("*/x/*", "a/b/x/y/z"),
            ("a?c", "aéc"),
            ("*.jpg", "a.jpg.jpg"),
            ("a**b", "ab"),
        ] {
            assert!(fits(pattern, text), "{pattern} {text}");
        }
        for (pattern, text) in [
            ("", "a"),
            ("?", ""),
            ("a*b", "abc"),
            ("A", "a"),
            ("*.jpg", "jpg"),
        ] {
            assert!(!fits(pattern, text), "{pattern} {text}");
        }
    }

    #[test]
    fn variables_are_compared_literally() {
        let pattern = Pattern::parse("home/${aws:UserName}/*", FULL);
        let mut context = Context::new();
        assert_eq!(pattern.matches("home/x/y", &context, Case::Sensitive), None);
        context.add_text("aws:username", "*");
        assert_eq!(
            pattern.matches("home/*/y", &context, Case::Sensitive),
            Some(true)
        );
        assert_eq!(
            pattern.matches("home/x/y", &context, Case::Sensitive),
            Some(false)
        );
        context.add_text("aws:username", "second");
        assert_eq!(pattern.matches("home/*/y", &context, Case::Sensitive), None);
    }

    #[test]
    fn missing_variable_uses_its_default() {
        let pattern = Pattern::parse("${aws:PrincipalTag/team, 'company-wide'}", FULL);
        let mut context = Context::new();
        assert_eq!(
            pattern.matches("company-wide", &context, Case::Sensitive),
            Some(true)
        );
        context.add_text("aws:PrincipalTag/team", "red");
        assert_eq!(
            pattern.matches("red", &context, Case::Sensitive),
            Some(true)
        );
    }

    #[test]
    fn wildcards_in_braces_are_literal() {
        assert!(fits("${*}${?}${$}", "*?$"));
        assert!(!fits("${*}", "x"));
        assert!(fits("${open", "${open"));
        assert!(
            fits("${a, b}", "${a, b}"),
            "a default without quotes makes the variable literal text"
        );
    }

    #[test]
    fn variables_are_literal_text_in_the_old_version() {
        let old = PatternSyntax {
            has_wildcards: true,
            has_variables: false,
        };
        let pattern = Pattern::parse("${aws:username}", old);
        let context = Context::new();
        assert_eq!(
            pattern.matches("${aws:username}", &context, Case::Sensitive),
            Some(true)
        );
        assert!(pattern.is_constant());
    }

    #[test]
    fn case_can_be_ignored() {
        let pattern = Pattern::parse("s3:Get*", FULL);
        let context = Context::new();
        assert_eq!(
            pattern.matches("S3:gETx", &context, Case::Ignored),
            Some(true)
        );
        assert_eq!(
            pattern.matches("S3:gETx", &context, Case::Sensitive),
            Some(false)
        );
    }

    #[test]
    fn cost_of_a_hostile_pattern_is_limited() {
        let pattern = "*a".repeat(5_000) + "b";
        let text = "a".repeat(10_000);
        assert!(!fits(&pattern, &text));
    }

    proptest! {
        #[test]
        fn matching_agrees_with_the_reference_implementation(pattern in "[aé*?]{0,8}", text in "[aé]{0,8}") {
            let letters: Vec<char> = pattern.chars().collect();
            let wanted: Vec<char> = text.chars().collect();
            prop_assert_eq!(fits(&pattern, &text), fits_by_definition(&letters, &wanted));
        }

        #[test]
        fn literal_pattern_matches_only_itself(text in "[a-z/:é]{0,20}", other in "[a-z/:é]{0,20}") {
            prop_assert_eq!(fits(&text, &other), text == other);
        }
    }
}
