//! Error codes for servers of earlier releases, which send none.
//!
//! This is the only place that distinguishes errors of the admin API by their text. The texts are those that were
//! released, and so do not follow later changes of the server's wording.

use http::StatusCode;

use crate::error_code::ErrorCode;

/// Beginnings of the texts of those errors that a client has to distinguish from others with the same status.
const TEXTS: [(ErrorCode, &str); 5] = [
    (ErrorCode::WrongKey, "InvalidAccessKeyId"),
    (ErrorCode::WrongKey, "SignatureDoesNotMatch"),
    (ErrorCode::UnknownPath, "unknown path"),
    (ErrorCode::Starting, "starting"),
    (
        ErrorCode::NeedsGateway,
        "this command needs the console of a running gateway",
    ),
];

/// Returns the code of an error response that has no header with one; `None` if the status has to suffice.
pub(super) fn code_of(status: StatusCode, text: &str) -> Option<ErrorCode> {
    let mut known = TEXTS.into_iter();
    let (code, _) =
        known.find(|(code, start)| code.status() == status && text.starts_with(start))?;
    Some(code)
}
