//! Codes by which a client distinguishes the errors of the admin API.

use http::StatusCode;

cairn_types::words! {
    /// Kind of an error response. The words are part of the protocol, whereas the texts are for people, and may change.
    pub enum ErrorCode {
        /// The body cannot be read or parsed.
        InvalidBody = "invalid-body",
        /// The access key is unknown, or the signature was made with another secret.
        WrongKey = "wrong-key",
        /// The request is not signed as required. That proves nothing about the key: a clock may be wrong.
        AccessDenied = "access-denied",
        /// The server has no endpoint with this path.
        UnknownPath = "unknown-path",
        /// See [`crate::ChangeError::NoSuch`].
        NoSuch = "no-such",
        /// The path does not take this method. That is also the response to a POST to an unknown path.
        MethodNotAllowed = "method-not-allowed",
        /// See [`crate::ChangeError::Refused`].
        Refused = "refused",
        /// See [`crate::ChangeError::Unconfirmed`].
        Unconfirmed = "unconfirmed",
        /// The body is longer than the endpoint's limit.
        BodyTooLong = "body-too-long",
        /// The server has failed to write its response.
        Internal = "internal",
        /// The process does not serve this endpoint yet.
        Starting = "starting",
        /// See [`crate::ChangeError::NeedsGateway`].
        NeedsGateway = "needs-gateway",
        /// See [`crate::ChangeError::Unavailable`].
        Unavailable = "unavailable",
        /// See [`crate::ChangeError::Incomplete`].
        Incomplete = "incomplete",
    }
}

impl ErrorCode {
    /// Name of the response header with the code.
    pub const HEADER: &str = "x-cairn-error-code";

    /// Returns the HTTP status of a response with this code.
    pub const fn status(self) -> StatusCode {
        match self {
            Self::InvalidBody => StatusCode::BAD_REQUEST,
            Self::WrongKey | Self::AccessDenied => StatusCode::FORBIDDEN,
            Self::UnknownPath | Self::NoSuch => StatusCode::NOT_FOUND,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::Refused | Self::Unconfirmed => StatusCode::CONFLICT,
            Self::BodyTooLong => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Internal => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Starting | Self::NeedsGateway | Self::Unavailable => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Self::Incomplete => StatusCode::GATEWAY_TIMEOUT,
        }
    }
}
