//! Validation of tags. The rules are the same for all operations, but S3's error messages differ between
//! them.

use std::collections::BTreeSet;

use cairn_types::tag::Tags;

use crate::code::Code;
use crate::dialect::Dialect;
use crate::error::S3Error;

/// Prefix that is reserved for tags of AWS.
const SYSTEM_PREFIX: &str = "aws:";

/// Kind of request that contains tags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TagSource {
    /// Any request with the tags of an object.
    Object(Dialect),
    CreateBucket,
    PutBucketTagging,
    TagResource,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Violation {
    ReservedKey,
    InvalidKey,
    InvalidValue,
    RepeatedKey,
}

impl TagSource {
    /// Creates tags from pairs of key and value.
    ///
    /// # Errors
    /// `InvalidTag` for a malformed, reserved or repeated tag. If there are too many tags, the code is
    /// `Dialect::too_many_tags` for an object and `BadRequest` for a bucket.
    pub(super) fn check(self, pairs: Vec<(String, String)>) -> Result<Tags, S3Error> {
        let mut keys = BTreeSet::new();
        for (key, value) in &pairs {
            let violation = if key.starts_with(SYSTEM_PREFIX) {
                Violation::ReservedKey
            } else if key.is_empty() || !is_valid(key, Tags::MAX_KEY_CHARS) {
                Violation::InvalidKey
            } else if !is_valid(value, Tags::MAX_VALUE_CHARS) {
                Violation::InvalidValue
            } else if !keys.insert(key) {
                Violation::RepeatedKey
            } else {
                continue;
            };
            return Err(self.error(violation, key, value));
        }
        let (most, code, subject) = match self {
            Self::Object(dialect) => (Tags::MAX_PER_OBJECT, dialect.too_many_tags(), "Object tags"),
            _ => (Tags::MAX_PER_BUCKET, Code::BadRequest, "Bucket tag count"),
        };
        // Each tag was checked above, so `Tags::new` can only fail because there are too many.
        Tags::new(pairs, most).map_err(|_| {
            S3Error::with_message(code, format!("{subject} cannot be greater than {most}"))
        })
    }

    fn error(self, violation: Violation, key: &str, value: &str) -> S3Error {
        let error = S3Error::with_message(Code::InvalidTag, self.message(violation));
        match (self, violation) {
            (Self::TagResource, _) | (Self::CreateBucket, Violation::ReservedKey) => error,
            (_, Violation::InvalidValue) => error
                .detail("TagKey", key)
                .detail("TagValue", format!("{value:.1024}")),
            _ => error.detail("TagKey", format!("{key:.1024}")),
        }
    }

    /// Returns S3's error message for a violation in this kind of request.
    ///
    /// Source: responses recorded from S3.
    const fn message(self, violation: Violation) -> &'static str {
        match (self, violation) {
            (Self::Object(_), Violation::ReservedKey) => "Your TagKey cannot be prefixed with aws:",
            (Self::PutBucketTagging, Violation::ReservedKey) => {
                "System tags cannot be added/updated by requester"
            }
            (_, Violation::ReservedKey) => {
                "User-defined tag keys can't start with \"aws:\". This prefix is reserved for system tags. \
                 Remove \"aws:\" from your tag keys and try again."
            }
            (Self::TagResource, Violation::RepeatedKey) => {
                "There are duplicate tag keys in your request. Remove the duplicate tag keys and try again."
            }
            (Self::TagResource, _) => {
                "This request contains a tag key or value that isn't valid. Valid characters include the \
                 following: [a-zA-Z+-=._:/]. Tag keys can contain up to 128 characters. Tag values can \
                 contain up to 256 characters."
            }
            (_, Violation::InvalidKey) => "The TagKey you have provided is invalid",
            (_, Violation::InvalidValue) => "The TagValue you have provided is invalid",
            (_, Violation::RepeatedKey) => "Cannot provide multiple Tags with the same key",
        }
    }
}

/// Returns whether a tag key or value has at most `chars_max` characters, and only allowed ones.
///
/// Source: AWS, "Categorizing your objects using tags".
fn is_valid(text: &str, chars_max: usize) -> bool {
    let is_allowed = |letter: char| {
        letter.is_alphanumeric() || letter.is_whitespace() || "+-=._:/@".contains(letter)
    };
    text.chars().count() <= chars_max && text.chars().all(is_allowed)
}
