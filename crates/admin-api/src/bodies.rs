//! Bodies of requests and responses, as a server reads and writes them.

use http::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::ChangeError;

/// Status and body of an error response.
pub type ErrorResponse = (StatusCode, String);

/// Parses the JSON body of a request.
///
/// # Errors
/// A response with the status 400.
pub fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ErrorResponse> {
    serde_json::from_slice(body).map_err(|error| {
        let reason = format!("invalid body: {error}");
        (StatusCode::BAD_REQUEST, reason)
    })
}

/// Returns the HTTP status with which the admin API reports an error.
pub fn status_of(error: &ChangeError) -> StatusCode {
    match error {
        ChangeError::NoSuch(_) => StatusCode::NOT_FOUND,
        ChangeError::Refused(_) => StatusCode::CONFLICT,
        ChangeError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        ChangeError::Incomplete(_) => StatusCode::GATEWAY_TIMEOUT,
    }
}

/// Returns the indented JSON with which the admin API reports a result.
pub fn json_of(done: &impl Serialize) -> String {
    serde_json::to_string_pretty(done).expect("a report has only strings for keys")
}

impl From<ChangeError> for ErrorResponse {
    fn from(error: ChangeError) -> Self {
        (status_of(&error), error.to_string())
    }
}
