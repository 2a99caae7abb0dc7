//! Tags of buckets and objects.

use std::collections::BTreeSet;

/// Tags of a bucket, an object or an upload, sorted by key (as S3 returns them). Empty if no tags are set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tags(Vec<(String, String)>);

/// Reason why a list of tags is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TagsError {
    /// The list has more tags than allowed.
    #[error("at most {most} tags are allowed")]
    TooMany {
        /// Maximum number of tags.
        most: usize,
    },
    /// A key is empty or longer than 128 characters.
    #[error("tag key must have 1 to 128 characters")]
    KeyLength,
    /// A value is longer than 256 characters.
    #[error("tag value must have at most 256 characters")]
    ValueLength,
    /// Two tags have the same key.
    #[error("tag keys must be unique")]
    DuplicateKey,
}

impl Tags {
    /// Maximum number of tags of an object.
    pub const MAX_PER_OBJECT: usize = 10;
    /// Maximum number of tags of a bucket.
    pub const MAX_PER_BUCKET: usize = 50;
    /// Maximum length of a key in characters.
    pub const MAX_KEY_CHARS: usize = 128;
    /// Maximum length of a value in characters.
    pub const MAX_VALUE_CHARS: usize = 256;

    /// Creates tags from key-value pairs. `most` is the maximum number of pairs allowed.
    ///
    /// # Errors
    /// The first violated rule.
    ///
    /// Source: AWS, "Categorizing your objects using tags".
    pub fn new(mut tags: Vec<(String, String)>, most: usize) -> Result<Self, TagsError> {
        if tags.len() > most {
            return Err(TagsError::TooMany { most });
        }
        let mut keys = BTreeSet::new();
        for (key, value) in &tags {
            if key.is_empty() || !has_at_most(key, Self::MAX_KEY_CHARS) {
                return Err(TagsError::KeyLength);
            }
            if !has_at_most(value, Self::MAX_VALUE_CHARS) {
                return Err(TagsError::ValueLength);
            }
            if !keys.insert(key.as_str()) {
                return Err(TagsError::DuplicateKey);
            }
        }
        tags.sort();
        Ok(Self(tags))
    }

    /// Creates the tags of an object.
    ///
    /// # Errors
    /// The first violated rule.
    pub fn of_object(tags: Vec<(String, String)>) -> Result<Self, TagsError> {
        Self::new(tags, Self::MAX_PER_OBJECT)
    }

    /// Returns the key-value pairs, sorted by key.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str()))
    }

    /// Returns the number of tags.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether no tags are set.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the value of the tag with this key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter()
            .find_map(|(known, value)| (known == key).then_some(value))
    }
}

fn has_at_most(text: &str, characters: usize) -> bool {
    text.chars().nth(characters).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn tags_are_sorted_by_key() {
        let tags = Tags::of_object(pairs(&[("b", "2"), ("a", ""), ("B", "3")])).unwrap();
        let listed: Vec<_> = tags.iter().collect();
        assert_eq!(listed, [("B", "3"), ("a", ""), ("b", "2")]);
        assert_eq!((tags.get("a"), tags.get("c")), (Some(""), None));
        assert_eq!((tags.len(), tags.is_empty()), (3, false));
    }

    #[test]
    fn tags_that_break_a_limit_are_rejected() {
        let numbered = |count: usize| (0..count).map(|n| (n.to_string(), String::new())).collect();
        assert!(Tags::of_object(numbered(10)).is_ok());
        assert_eq!(
            Tags::of_object(numbered(11)),
            Err(TagsError::TooMany { most: 10 })
        );
        assert!(Tags::new(numbered(50), Tags::MAX_PER_BUCKET).is_ok());
        let key = "é".repeat(128);
        let value = "→".repeat(256);
        assert!(Tags::of_object(pairs(&[(&key, &value)])).is_ok());
        for (key, value, error) in [
            ("", "", TagsError::KeyLength),
            (&format!("{key}a")[..], "", TagsError::KeyLength),
            ("a", &format!("{value}a"), TagsError::ValueLength),
        ] {
            assert_eq!(Tags::of_object(pairs(&[(key, value)])), Err(error));
        }
        let twice = pairs(&[("a", "1"), ("a", "2")]);
        assert_eq!(Tags::of_object(twice), Err(TagsError::DuplicateKey));
    }
}
