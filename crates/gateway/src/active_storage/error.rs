//! Errors of the active storage API: their statuses, and their JSON documents.
//!
//! Statuses and summaries are those of the reference server, because clients match them. Errors that S3 has
//! too are mapped from their `ApiError`.

use cairn_compute::DecodeError;
use cairn_engine::ReduceError;
use cairn_runtime::error_chain;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use http::{Response, StatusCode, header};
use serde::Serialize;

use super::{with_header, with_status};
use crate::api_error::ApiError;
use crate::pipeline::{add_reason, log_error};
use crate::response_body::ResponseBody;

const INVALID: &str = "request data is not valid";
const NOT_RETRIEVED: &str = "error retrieving object from S3 storage";
const NOT_DECOMPRESSED: &str = "failed to decompress data";

/// Maximum number of characters of a text in the document. Texts may repeat parts of the request.
const TEXT_LEN_MAX: usize = 1024;

/// Failure of a request of the active storage API.
#[derive(Debug)]
pub(super) struct ActiveStorageError {
    status: StatusCode,
    document: ErrorDocument,
    /// Error that an S3 request would have failed with, if there is one.
    source: Option<Box<ApiError>>,
}

#[derive(Debug, Serialize)]
struct ErrorDocument {
    message: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    caused_by: Vec<String>,
}

#[derive(Serialize)]
struct Envelope {
    error: ErrorDocument,
}

impl ActiveStorageError {
    /// Creates the error for an invalid request. `problem` names the field.
    pub(super) fn invalid(problem: impl Into<String>) -> Self {
        Self::with_problems([problem.into()])
    }

    /// Creates the error for a request with several problems.
    pub(super) fn with_problems(problems: impl IntoIterator<Item = String>) -> Self {
        Self::bad_request(INVALID, problems)
    }

    pub(super) fn unsupported_operation(name: &str) -> Self {
        let causes = ["the operations are count, min, max, sum and select".to_owned()];
        Self {
            status: StatusCode::NOT_FOUND,
            ..Self::bad_request(&format!("unsupported operation {name}"), causes)
        }
    }

    pub(super) fn unsupported_interface(name: &str) -> Self {
        let causes =
            ["interface_type: must be s3; objects of other servers are never fetched".to_owned()];
        Self::bad_request(&format!("unsupported interface type {name}"), causes)
    }

    /// Converts an error of authentication. All that the client has caused become 401.
    pub(super) fn unauthenticated(error: ApiError) -> Self {
        let mut error = Self::from(error);
        if error.status.is_client_error() {
            error.status = StatusCode::UNAUTHORIZED;
        }
        error
    }

    /// Logs server errors.
    pub(super) fn log(&self) {
        if let Some(source) = &self.source {
            log_error(source);
        }
    }

    pub(super) fn into_response(self) -> Response<ResponseBody> {
        let json = serde_json::to_vec_pretty(&Envelope {
            error: self.document,
        });
        let body = ResponseBody::full(json.expect("strings are valid JSON"));
        let mut response = with_header(body, header::CONTENT_TYPE, "application/json");
        if let Some(source) = &self.source {
            add_reason(response.headers_mut(), source);
        }
        with_status(response, self.status)
    }

    fn bad_request(message: &str, causes: impl IntoIterator<Item = String>) -> Self {
        let shortened = |text: &str| text.chars().take(TEXT_LEN_MAX).collect();
        Self {
            status: StatusCode::BAD_REQUEST,
            document: ErrorDocument {
                message: shortened(message),
                caused_by: causes.into_iter().map(|cause| shortened(&cause)).collect(),
            },
            source: None,
        }
    }
}

impl From<ApiError> for ActiveStorageError {
    fn from(error: ApiError) -> Self {
        let code = error.code();
        let status = match code.status() {
            StatusCode::FORBIDDEN if code != Code::InvalidObjectState => StatusCode::UNAUTHORIZED,
            status if status.is_server_error() && code != Code::NotImplemented => status,
            // In this API, 404 means an unknown operation, so a missing object is 400 too.
            _ => StatusCode::BAD_REQUEST,
        };
        let message = match code {
            Code::MaxMessageLengthExceeded => INVALID,
            _ => NOT_RETRIEVED,
        };
        let details = error.s3_error.details().iter();
        let details = details.map(|(name, value)| format!("{name}: {value}"));
        let causes = [error.s3_error.to_string()].into_iter().chain(details);
        let document = Self::bad_request(message, causes).document;
        Self {
            status,
            document,
            source: Some(Box::new(error)),
        }
    }
}

impl From<S3Error> for ActiveStorageError {
    fn from(error: S3Error) -> Self {
        ApiError::from(error).into()
    }
}

impl From<ReduceError> for ActiveStorageError {
    fn from(error: ReduceError) -> Self {
        match error {
            ReduceError::Read(error) => ApiError::from(error).into(),
            ReduceError::Length(error) => Self::invalid(error.to_string()),
            ReduceError::Decode(error) => error.into(),
            ReduceError::TooLarge { needed, limit } => Self::bad_request(
                &format!("Insufficient memory to process request ({needed} > {limit})"),
                ["select fewer elements, or raise active_storage.memory_bytes".to_owned()],
            ),
            ReduceError::Busy => ApiError::slow_down().into(),
            ReduceError::Inconsistent(_) => ApiError::internal(error_chain(&error)).into(),
        }
    }
}

impl From<DecodeError> for ActiveStorageError {
    fn from(error: DecodeError) -> Self {
        let cause = error.to_string();
        match error {
            DecodeError::Damaged(_) | DecodeError::Unsupported(_) | DecodeError::Reported(_) => {
                Self::bad_request(NOT_DECOMPRESSED, [cause])
            }
            DecodeError::TooLarge { .. } => {
                let remedy = "store smaller chunks, or raise active_storage.max_decoded_bytes";
                Self::bad_request(NOT_DECOMPRESSED, [cause, remedy.to_owned()])
            }
            DecodeError::Length(_)
            | DecodeError::LongerThanShape { .. }
            | DecodeError::TooManyFilters
            | DecodeError::ZeroElementSize
            | DecodeError::ElementSize { .. } => Self::invalid(cause),
            DecodeError::OutOfMemory { .. } => ApiError::slow_down().into(),
            DecodeError::Reduce(_) => ApiError::internal(cause).into(),
        }
    }
}
