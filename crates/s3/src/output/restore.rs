//! Responses about versions in a cold tier.

use bytes::Bytes;
use cairn_types::archive::RestoreState;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use http::{HeaderMap, HeaderName, Response, StatusCode};

use super::{empty, set};
use crate::code::Code;
use crate::date::{format_http_date, format_iso8601_seconds};
use crate::error::S3Error;
use crate::xml::writer::XmlWriter;

const RESTORE: HeaderName = HeaderName::from_static("x-amz-restore");
const FINISHED: &str = "ongoing-request=\"false\"";

/// Restore of a version, as reads and listings report it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreStatus {
    /// The bytes are being copied from the cold tier.
    Ongoing,
    /// The version is readable until this time, or for ever.
    Finished(Option<Timestamp>),
}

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

/// Sets `x-amz-restore`.
pub fn set_restore(headers: &mut HeaderMap, status: RestoreStatus) {
    match status {
        RestoreStatus::Ongoing => set(headers, RESTORE, "ongoing-request=\"true\""),
        RestoreStatus::Finished(None) => set(headers, RESTORE, FINISHED),
        RestoreStatus::Finished(Some(until)) => {
            let date = format_http_date(until);
            set(
                headers,
                RESTORE,
                &format!("{FINISHED}, expiry-date=\"{date}\""),
            );
        }
    }
}

/// Writes the `RestoreStatus` of a listed version, if it has one.
pub(super) fn write_restore(xml: &mut XmlWriter, status: Option<RestoreStatus>) {
    let Some(status) = status else { return };
    xml.open("RestoreStatus");
    xml.value("IsRestoreInProgress", &(status == RestoreStatus::Ongoing));
    if let RestoreStatus::Finished(Some(until)) = status {
        xml.text("RestoreExpiryDate", &format_iso8601_seconds(until));
    }
    xml.close("RestoreStatus");
}

/// Returns the error for reading the bytes of an archived version that is not restored.
pub fn not_restored(class: StorageClass) -> S3Error {
    S3Error::new(Code::InvalidObjectState).detail("StorageClass", class.name())
}
