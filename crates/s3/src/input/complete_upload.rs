//! `CompleteMultipartUpload`.

use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind};
use cairn_types::namespace::data::{CompletedPart, UploadInfo, WriteCondition};

use super::conditions::write_condition;
use super::multipart::{UploadInput, checksum_kind, kind_name};
use super::request::{Request, header_text};
use crate::checksum;
use crate::code::Code;
use crate::dialect::Dialect;
use crate::encryption::CustomerKey;
use crate::error::S3Error;

/// Input of `CompleteMultipartUpload`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompleteUploadInput {
    /// Upload to complete.
    pub target: UploadInput,
    /// Up to 10,000 parts in ascending order; empty if the request has no document.
    pub parts: Vec<CompletedPart>,
    /// Condition on the key's current version.
    pub condition: WriteCondition,
    /// Checksum that the object must have, or `None` if the client sent none.
    pub checksum: Option<Checksum>,
    /// Whether the checksum covers the whole object or the checksums of its parts, or `None` if the request
    /// does not specify this.
    pub checksum_kind: Option<ChecksumKind>,
    /// Length in bytes that the object must have, or `None` if the request does not specify this.
    pub declared_len: Option<u64>,
    /// SSE-C key of the upload.
    pub customer_key: Option<CustomerKey>,
}

impl CompleteUploadInput {
    /// Parses the input. `parts` is the result of `parse_complete`.
    ///
    /// # Errors
    /// `InvalidPartOrder`, `InvalidRequest` for a malformed length, `Dialect::bad_checksum_value` for a
    /// malformed checksum, `NotImplemented` for an unsupported condition.
    pub fn parse(request: &Request<'_>, parts: Vec<CompletedPart>) -> Result<Self, S3Error> {
        if parts.is_empty() && request.dialect().treats_missing_part_list_as_malformed() {
            return Err(Code::MalformedXML.into());
        }
        let parts = in_order(parts, request.dialect())?;
        let declared_len = match request.header("x-amz-mp-object-size")? {
            None => None,
            Some(text) => Some(text.parse().map_err(|_| {
                S3Error::invalid_request("Value for x-amz-mp-object-size header is invalid.")
            })?),
        };
        Ok(Self {
            target: UploadInput::parse(request)?,
            condition: write_condition(request)?,
            checksum: object_checksum(request, parts.len())?,
            checksum_kind: checksum_kind(request)?,
            customer_key: CustomerKey::parse(request.headers())?,
            declared_len,
            parts,
        })
    }

    /// Checks that the request lists at least one part, and that its checksums have the algorithm and type
    /// chosen for the upload. The checksum values are compared later, when the upload is committed.
    ///
    /// # Errors
    /// - `InvalidRequest` if there are no parts, the checksum type differs, or a part lacks a required
    ///   checksum
    /// - `BadDigest` for a part with a checksum of another algorithm
    pub fn check_against(&self, upload: &UploadInfo, dialect: Dialect) -> Result<(), S3Error> {
        if self.parts.is_empty() {
            return Err(S3Error::invalid_request(
                "You must specify at least one part",
            ));
        }
        let kind = upload.checksum.map(|(_, kind)| kind);
        if self.checksum_kind.is_some() && self.checksum_kind != kind {
            let message = format!(
                "The upload was created using the {} checksum mode. The complete request must use the same \
                 checksum mode.",
                kind.map_or("null", kind_name)
            );
            return Err(S3Error::invalid_request(message));
        }
        let Some((algorithm, kind)) = upload.checksum else {
            return Ok(());
        };
        let is_required =
            kind == ChecksumKind::Composite && dialect.requires_composite_part_checksums();
        self.parts
            .iter()
            .try_for_each(|part| check_part_algorithm(part, algorithm, is_required))
    }
}

fn check_part_algorithm(
    part: &CompletedPart,
    expected: ChecksumAlgorithm,
    is_required: bool,
) -> Result<(), S3Error> {
    let number = part.number;
    match part.checksum.as_ref().map(Checksum::algorithm) {
        Some(actual) if actual != expected => {
            let message = format!(
                "The {} you specified for part {number} did not match what we received.",
                actual.name().to_ascii_lowercase()
            );
            Err(S3Error::with_message(Code::BadDigest, message))
        }
        None if is_required => {
            let message = format!(
                "The upload was created using a {} checksum. The complete request must include the checksum \
                 for each part. It was missing for part {number} in the request.",
                expected.name().to_ascii_lowercase()
            );
            Err(S3Error::invalid_request(message))
        }
        Some(_) | None => Ok(()),
    }
}

/// Checks that parts are in ascending order. If the dialect accepts repeated part numbers, the last part with
/// the same number is used.
fn in_order(parts: Vec<CompletedPart>, dialect: Dialect) -> Result<Vec<CompletedPart>, S3Error> {
    let mut ordered: Vec<CompletedPart> = Vec::with_capacity(parts.len());
    for part in parts {
        match ordered.last_mut() {
            Some(last) if last.number > part.number => {
                return Err(S3Error::new(Code::InvalidPartOrder));
            }
            Some(last) if last.number == part.number => {
                if !dialect.accepts_repeated_parts() {
                    return Err(S3Error::new(Code::InvalidPartOrder));
                }
                *last = part;
            }
            Some(_) | None => ordered.push(part),
        }
    }
    Ok(ordered)
}

/// Parses the checksum of the object: `<base64>`, or `<base64>-<number of parts>` for a composite one.
fn object_checksum(request: &Request<'_>, part_count: usize) -> Result<Option<Checksum>, S3Error> {
    let mut found = None;
    for algorithm in ChecksumAlgorithm::ALL {
        let name = checksum::header_name(algorithm);
        let Some(text) = header_text(request.headers(), name)? else {
            continue;
        };
        let (value, count) = text.split_once('-').unwrap_or((&text, ""));
        let counts = count.is_empty() || count.parse() == Ok(part_count);
        let value = checksum::decode(algorithm, value).filter(|_| counts);
        let value = value.ok_or_else(|| {
            S3Error::with_message(
                request.dialect().bad_checksum_value(),
                format!("Value for {name} header is invalid."),
            )
        })?;
        if found.replace(value).is_some() {
            return Err(S3Error::invalid_request(
                "Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.",
            ));
        }
    }
    Ok(found)
}
