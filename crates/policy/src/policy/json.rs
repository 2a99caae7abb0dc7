//! JSON parser for policies. Rejects duplicate keys and deep nesting.

use std::fmt;

use serde::de::{Deserialize, DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::error::PolicyError;

/// JSON value. Numbers and booleans are kept as text, because the operator of a condition determines how they
/// are parsed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Json {
    Null,
    Text(String),
    /// `true`, `false` or a number.
    Bare(String),
    List(Vec<Json>),
    /// Fields in the order of the document.
    Object(Vec<(String, Json)>),
}

/// Maximum length of a document in bytes, without the white space between its elements.
///
/// Source: AWS, "Bucket policies for Amazon S3": "Bucket policies are limited to 20 KB in size". White space
/// is not counted.
const MAX_SIGNIFICANT_BYTES: usize = 20 * 1024;
/// The same limit for the policies of IAM and STS. Their quotas are usually far lower.
pub(super) const MAX_IAM_BYTES: usize = 128 * 1024;
/// Maximum length of a document in bytes, with white space. Far more than any indented policy needs.
const MAX_BYTES: usize = 1024 * 1024;
/// Maximum nesting depth. Valid policies need at most 6.
const MAX_DEPTH: usize = 8;

impl Json {
    /// Parses a bucket policy, which must be an object.
    pub(super) fn parse(document: &[u8]) -> Result<Self, PolicyError> {
        Self::parse_up_to(document, MAX_SIGNIFICANT_BYTES)
    }

    /// Parses an object that has at most `limit` bytes without the white space between its elements.
    pub(super) fn parse_up_to(document: &[u8], limit: usize) -> Result<Self, PolicyError> {
        if document.len() > MAX_BYTES
            || significant(document.iter().copied().map(char::from)).count() > limit
        {
            return Err(PolicyError::Size);
        }
        if document.trim_ascii_start().first() != Some(&b'{') {
            return Err(PolicyError::FirstByte);
        }
        let mut reader = serde_json::Deserializer::from_slice(document);
        let value = Level(0)
            .deserialize(&mut reader)
            .map_err(|error| syntax_error(document, &error))?;
        reader
            .end()
            .map_err(|error| syntax_error(document, &error))?;
        Ok(value)
    }
}

/// Converts an error of the JSON parser. The parser counts columns in bytes, so the column is converted to
/// characters to match what editors show.
fn syntax_error(document: &[u8], error: &serde_json::Error) -> PolicyError {
    let mut lines = document.split(|byte| *byte == b'\n');
    let line = lines
        .nth(error.line().saturating_sub(1))
        .unwrap_or_default();
    let start = String::from_utf8_lossy(line.get(..error.column()).unwrap_or(line));
    let message = error.to_string();
    let (reason, _) = message.rsplit_once(" at line ").unwrap_or((&message, ""));
    PolicyError::Json {
        line: error.line(),
        column: start.chars().count().max(1),
        reason: reason.to_owned(),
    }
}

/// Removes the white space between the elements of a valid JSON document. The order of keys stays.
pub fn compact(document: &str) -> String {
    significant(document.chars()).collect()
}

/// Skips the white space between the elements of a document.
fn significant(document: impl Iterator<Item = char>) -> impl Iterator<Item = char> {
    let mut in_text = false;
    let mut is_escaped = false;
    document.filter(move |letter| {
        if is_escaped {
            is_escaped = false;
        } else if in_text && *letter == '\\' {
            is_escaped = true;
        } else if *letter == '"' {
            in_text = !in_text;
        }
        in_text || !letter.is_ascii_whitespace()
    })
}

/// Parser for a value at the given nesting depth.
struct Level(usize);

impl<'de> DeserializeSeed<'de> for Level {
    type Value = Json;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Json, D::Error> {
        if self.0 > MAX_DEPTH {
            return Err(D::Error::custom("nested too deeply"));
        }
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Level {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E: Error>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Bare(value.to_string()))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Json, E> {
        Ok(Json::Bare(value.to_string()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Json, E> {
        Ok(Json::Bare(value.to_string()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Json, E> {
        Ok(Json::Bare(value.to_string()))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Json, E> {
        Ok(Json::Text(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Json, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = list.next_element_seed(Level(self.0 + 1))? {
            values.push(value);
        }
        Ok(Json::List(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Json, A::Error> {
        let mut fields: Vec<(String, Json)> = Vec::new();
        let mut names = std::collections::HashSet::new();
        while let Some(name) = object.next_key_seed(Name)? {
            // Reject duplicate keys. JSON parsers resolve them differently, so they would disagree about what
            // the policy allows.
            if !names.insert(name.clone()) {
                return Err(A::Error::custom("duplicate key"));
            }
            fields.push((name, object.next_value_seed(Level(self.0 + 1))?));
        }
        Ok(Json::Object(fields))
    }
}

/// Parser for the name of a field.
struct Name;

impl<'de> DeserializeSeed<'de> for Name {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        String::deserialize(deserializer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::{any, proptest};

    #[test]
    fn numbers_and_booleans_are_kept_as_text() {
        let text = |text: &str| Json::Text(text.to_owned());
        let bare = |text: &str| Json::Bare(text.to_owned());
        assert_eq!(
            Json::parse(br#" {"a": [1, -2, 1.5, true, null, "x"], "b": {}} "#),
            Ok(Json::Object(vec![
                (
                    "a".to_owned(),
                    Json::List(vec![
                        bare("1"),
                        bare("-2"),
                        bare("1.5"),
                        bare("true"),
                        Json::Null,
                        text("x")
                    ])
                ),
                ("b".to_owned(), Json::Object(vec![])),
            ]))
        );
    }

    #[test]
    fn documents_other_than_json_objects_are_rejected() {
        for document in ["", "[]", "\u{feff}{}"] {
            assert_eq!(
                Json::parse(document.as_bytes()),
                Err(PolicyError::FirstByte)
            );
        }
        for document in [
            "{",
            "{} {}",
            "{'a': 1}",
            r#"{"a": 1, "a": 1}"#,
            r#"{"a": 1, "\u0061": 1}"#,
            r#"{"a": {"b": 1, "b": 2}}"#,
            r#"{"a": 1,}"#,
        ] {
            assert!(is_invalid(document.as_bytes()), "{document}");
        }
        assert!(is_invalid(b"{\"a\": \"\xff\"}"));
    }

    fn is_invalid(document: &[u8]) -> bool {
        matches!(Json::parse(document), Err(PolicyError::Json { .. }))
    }

    #[test]
    fn deep_nesting_is_rejected_without_recursion() {
        let nested = |depth: usize| format!("{{\"a\":{}{}}}", "[".repeat(depth), "]".repeat(depth));
        assert!(Json::parse(nested(MAX_DEPTH).as_bytes()).is_ok());
        assert!(is_invalid(nested(MAX_DEPTH + 1).as_bytes()));
        assert!(is_invalid(nested(9_000).as_bytes()));
    }

    #[test]
    fn size_limit_excludes_white_space_between_elements() {
        let of_size = |count: usize| format!("{{\"a\":\"{}\"}}", " ".repeat(count - 8));
        assert!(Json::parse(of_size(MAX_SIGNIFICANT_BYTES).as_bytes()).is_ok());
        assert_eq!(
            Json::parse(of_size(MAX_SIGNIFICANT_BYTES + 1).as_bytes()),
            Err(PolicyError::Size)
        );
        let indented = format!("{{{}}}", " \n".repeat(MAX_SIGNIFICANT_BYTES));
        assert!(Json::parse(indented.as_bytes()).is_ok());
        let endless = format!("{{{}}}", " ".repeat(MAX_BYTES));
        assert_eq!(Json::parse(endless.as_bytes()), Err(PolicyError::Size));
        assert_eq!(
            compact(r#"{ "a \" b" : 1 }"#).len(),
            r#"{"a \" b":1}"#.len()
        );
    }

    proptest! {
        #[test]
        fn parsing_random_bytes_does_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = Json::parse(&bytes);
        }
    }
}
