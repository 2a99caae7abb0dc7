//! Ids of HTTP requests.

use std::fmt;

use cairn_runtime::random;

/// Random id of an HTTP request: the value of `x-amz-request-id` and of the log field `request_id`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HttpRequestId(u64);

impl HttpRequestId {
    /// Creates a random id.
    pub(crate) fn new() -> Self {
        Self(random::u64())
    }
}

impl fmt::Display for HttpRequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016X}", self.0)
    }
}
