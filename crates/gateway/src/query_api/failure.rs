//! Error responses of IAM and STS. Their clients cannot parse an error document of S3.

use cairn_identity_api::{ErrorCode, QueryError, Service};
use cairn_s3::code::Code;
use http::{HeaderValue, Response};

use crate::api_error::ApiError;
use crate::pipeline::{DENIED_BY_HEADER, add_reason, log_error};
use crate::private_clients::WELL_KNOWN_KEY_DETAIL;
use crate::request_id::HttpRequestId;
use crate::request_log::note;
use crate::response_body::ResponseBody;

/// Failure of a request to IAM or STS.
#[derive(Debug)]
pub(crate) enum QueryFailure {
    /// Failure in a step that S3 shares, such as receiving the body or verifying the signature.
    Gateway(ApiError),
    /// Failure of the parameters or of the action.
    Action(QueryError),
}

impl QueryFailure {
    /// Logs server errors of the gateway. Actions log their own.
    pub(super) fn log(&self) {
        if let Self::Gateway(error) = self {
            log_error(error);
        }
    }

    /// Returns the response with an `ErrorResponse` document.
    pub(crate) fn to_response(
        &self,
        service: Service,
        request_id: HttpRequestId,
    ) -> Response<ResponseBody> {
        let error = match self {
            Self::Gateway(error) => &translate(error),
            Self::Action(error) => error,
        };
        note::query_error(error);
        let mut response = error.to_response(service, &request_id.to_string());
        if let Self::Gateway(error) = self {
            add_reason(response.headers_mut(), error);
        }
        if let Some(text) = error.denied_by()
            && let Ok(value) = HeaderValue::from_bytes(text.as_bytes())
        {
            response.headers_mut().insert(DENIED_BY_HEADER, value);
        }
        if let Some(Ok(value)) = error.quota().map(HeaderValue::try_from) {
            response.headers_mut().insert("x-cairn-quota", value);
        }
        response.map(ResponseBody::full)
    }
}

impl From<ApiError> for QueryFailure {
    fn from(error: ApiError) -> Self {
        Self::Gateway(error)
    }
}

impl From<QueryError> for QueryFailure {
    fn from(error: QueryError) -> Self {
        Self::Action(error)
    }
}

/// Returns the counterpart of an S3 error. The details are dropped, because they may repeat parameters.
fn translate(error: &ApiError) -> QueryError {
    let mut message = error.s3_error.message();
    let details = error.s3_error.details();
    let has_detail = |detail| details.iter().any(|(name, _)| *name == detail);
    let code = match error.code() {
        _ if has_detail("ServerTime") => ErrorCode::RequestExpired,
        _ if has_detail(WELL_KNOWN_KEY_DETAIL) => ErrorCode::AccessDenied,
        Code::InvalidAccessKeyId | Code::InvalidToken => {
            message = "The security token included in the request is invalid.";
            ErrorCode::InvalidClientTokenId
        }
        Code::ExpiredToken => ErrorCode::ExpiredToken,
        Code::SignatureDoesNotMatch => ErrorCode::SignatureDoesNotMatch,
        Code::InvalidRequest | Code::NotImplemented => {
            message = "Sign the request and its whole body with AWS4-HMAC-SHA256.";
            ErrorCode::IncompleteSignature
        }
        Code::AccessDenied
        | Code::AuthorizationHeaderMalformed
        | Code::AuthorizationQueryParametersError
        | Code::InvalidArgument => ErrorCode::IncompleteSignature,
        Code::EntityTooLarge | Code::MaxMessageLengthExceeded => ErrorCode::RequestEntityTooLarge,
        Code::RequestTimeout => ErrorCode::RequestTimeout,
        Code::SlowDown => ErrorCode::Throttling,
        Code::ServiceUnavailable => ErrorCode::ServiceUnavailable,
        other if other.status().is_server_error() => ErrorCode::ServiceFailure,
        _ => ErrorCode::MalformedQueryString,
    };
    QueryError::new(code, message.to_owned())
}
