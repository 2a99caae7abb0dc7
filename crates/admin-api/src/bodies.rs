//! Bodies of requests and responses, as a server reads and writes them.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::ChangeError;
use crate::error_code::ErrorCode;

/// Error as the admin API sends it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorResponse {
    /// Kind of the error, from which the HTTP status follows.
    pub code: ErrorCode,
    /// Line for people, which is the body.
    pub text: String,
}

impl ErrorResponse {
    /// Creates an error with a line of text.
    pub fn new(code: ErrorCode, text: impl Into<String>) -> Self {
        let text = text.into();
        Self { code, text }
    }
}

impl From<ChangeError> for ErrorResponse {
    fn from(error: ChangeError) -> Self {
        Self::new(error.code(), error.to_string())
    }
}

/// Parses the JSON body of a request.
///
/// # Errors
/// `InvalidBody`.
pub fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ErrorResponse> {
    serde_json::from_slice(body).map_err(|error| {
        let reason = format!("invalid body: {error}");
        ErrorResponse::new(ErrorCode::InvalidBody, reason)
    })
}

/// Returns the indented JSON with which the admin API reports a result.
pub fn json_of(done: &impl Serialize) -> String {
    serde_json::to_string_pretty(done).expect("a report has only strings for keys")
}
