//! Responses about versions in a cold tier.

use bytes::Bytes;
use cairn_types::archive::RestoreState;
use cairn_types::storage_class::StorageClass;
use http::{HeaderMap, HeaderName, Response, StatusCode};

use super::{empty, set};
use crate::code::Code;
use crate::date::format_http_date;
use crate::error::S3Error;

const RESTORE: HeaderName = HeaderName::from_static("x-amz-restore");
const FINISHED: &str = "ongoing-request=\"false\"";

/// Returns the response of `RestoreObject`, from the state that the version had before the request.
///
/// # Errors
/// `RestoreAlreadyInProgress`.
pub fn restore_requested(before: RestoreState) -> Result<Response<Bytes>, S3Error> {
    match before {
        RestoreState::NotRequested => Ok(empty(StatusCode::ACCEPTED)),
        RestoreState::Ongoing { .. } => Err(Code::RestoreAlreadyInProgress.into()),
        RestoreState::Restored { .. } => Ok(empty(StatusCode::OK)),
    }
}

/// Sets `x-amz-restore` for an archived version, if a restore was requested.
pub fn set_restore(headers: &mut HeaderMap, state: RestoreState) {
    match state {
        RestoreState::NotRequested => {}
        RestoreState::Ongoing { .. } => set(headers, RESTORE, "ongoing-request=\"true\""),
        RestoreState::Restored { until } => {
            let date = format_http_date(until);
            set(
                headers,
                RESTORE,
                &format!("{FINISHED}, expiry-date=\"{date}\""),
            );
        }
    }
}

/// Sets `x-amz-restore` for a version that stays readable, although clients expect its class to be archived.
pub fn set_always_restored(headers: &mut HeaderMap) {
    set(headers, RESTORE, FINISHED);
}

/// Returns the error for reading the bytes of an archived version that is not restored.
pub fn not_restored(class: StorageClass) -> S3Error {
    S3Error::new(Code::InvalidObjectState).detail("StorageClass", class.name())
}
