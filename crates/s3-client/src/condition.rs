//! Conditions that keep a request from acting on another object than the expected one.

use std::fmt::Display;

use crate::Request;

/// Required state of the current object under a key. An unmet condition has the status 412, or 409 after a
/// concurrent write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition<'a> {
    /// The key may have any object, or none.
    Always,
    /// The key has no object, or a delete marker. Only for writes.
    Absent,
    /// The object has this ETag, which may lack its quotes.
    Matches(&'a str),
}

impl Request {
    /// Makes the request depend on the object that it addresses.
    pub fn only_if(self, condition: Condition<'_>) -> Self {
        match condition {
            Condition::Always => self,
            Condition::Absent => self.header("if-none-match", "*"),
            Condition::Matches(etag) => self.header("if-match", quoted(etag)),
        }
    }

    /// Makes a copy depend on the ETag of its source.
    pub fn only_if_source_matches(self, etag: Option<&str>) -> Self {
        self.optional_header("x-amz-copy-source-if-match", etag.map(quoted))
    }

    /// Makes the completion of an upload depend on the total length of its parts, in bytes.
    pub fn only_if_len(self, len: impl Display) -> Self {
        self.header("x-amz-mp-object-size", len)
    }
}

fn quoted(etag: &str) -> String {
    format!("\"{}\"", etag.trim_matches('"'))
}
