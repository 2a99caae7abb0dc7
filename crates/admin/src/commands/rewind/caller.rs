//! The user in whose name a rewind sends its S3 requests.

use std::time::Duration;

use cairn_s3_client::{Cause, Client, Error, Retries};
use http::Method;

use super::error::RewindError;

/// User whose rights a rewind has.
pub struct Caller {
    pub(super) client: Client,
    /// Canonical id of the user.
    pub(super) id: String,
    timeout: Option<RequestTimeout>,
}

/// Limit on the time of each request, for a caller whose steps must end in time.
#[derive(Debug, Clone, Copy)]
pub struct RequestTimeout {
    /// Time after which a request is given up.
    pub duration: Duration,
    /// Reason for skipping a key whose copy takes longer. A repetition would take as long.
    pub slow_copy: &'static str,
    /// Error of the step if any other request takes longer.
    pub slow_request: &'static str,
}

impl Caller {
    /// Takes a client of the gateway and the canonical id of its user. Requests will wait for rate limits.
    pub fn new(client: Client, id: &str, timeout: Option<RequestTimeout>) -> Self {
        let mut client = client.with_retries(Retries::RateLimits);
        if let Some(timeout) = timeout {
            client = client.with_timeout(timeout.duration);
        }
        Self {
            client,
            id: id.to_owned(),
            timeout,
        }
    }

    /// Waits for a call of the client, and converts its error.
    pub(super) async fn call<T>(
        &self,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, RewindError> {
        call.await.map_err(|error| self.explain(&error))
    }

    fn explain(&self, error: &Error) -> RewindError {
        match (&error.cause, self.timeout) {
            (Cause::Rejected(rejection), _) => RewindError::of_rejection(rejection),
            (Cause::TimedOut, Some(timeout)) if error.method == Method::PUT => {
                RewindError::refused(timeout.slow_copy)
            }
            (Cause::TimedOut, Some(timeout)) => RewindError::unavailable(timeout.slow_request),
            (Cause::EmptyKey | Cause::NotHttp(_) | Cause::Malformed(_), _) => {
                RewindError::refused(error)
            }
            _ => RewindError::unavailable(error),
        }
    }
}
