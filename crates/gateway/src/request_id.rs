//! Ids of HTTP requests.

use std::fmt;
use std::hash::{BuildHasher, RandomState};

/// Random id of an HTTP request: the value of `x-amz-request-id` and of the log field `request_id`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HttpRequestId(u64);

impl HttpRequestId {
    /// Creates a random id without a system call: each `RandomState` hashes with a different secret key.
    pub(crate) fn new() -> Self {
        Self(RandomState::new().hash_one(0_u8))
    }
}

impl fmt::Display for HttpRequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016X}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_ids_differ() {
        assert_ne!(HttpRequestId::new(), HttpRequestId::new());
    }
}
