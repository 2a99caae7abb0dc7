//! Length and checksums that the head of a request declares for its body.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm};
use http::{HeaderMap, header};

use super::PayloadForm;
use crate::auth::Verified;
use crate::checksum;
use crate::code::Code;
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::operations::Operation;

/// Checksum that a request declares for its body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeclaredChecksum {
    /// No checksum.
    None,
    /// The checksum was sent in a header.
    Value(Checksum),
    /// The checksum will follow in a trailer and uses this algorithm.
    Trailer(ChecksumAlgorithm),
}

/// Declared length, hashes and encoding of a request body, checked for contradictions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BodyDeclaration {
    form: PayloadForm,
    len: Option<u64>,
    md5: Option<[u8; 16]>,
    checksum: DeclaredChecksum,
}

impl BodyDeclaration {
    /// Parses the declarations in the headers of a request for `operation`.
    ///
    /// # Errors
    /// - `MissingContentLength` for an aws-chunked body without a decoded length
    /// - `InvalidArgument` for a malformed length
    /// - `InvalidDigest` for a malformed `Content-MD5`
    /// - `InvalidRequest` for two checksums or an unknown trailer
    /// - `Dialect::bad_checksum_value` for a malformed checksum
    pub fn parse(
        operation: Operation,
        headers: &HeaderMap,
        verified: &Verified,
        dialect: Dialect,
    ) -> Result<Self, S3Error> {
        let form = verified.payload();
        let wire_len = length(headers, header::CONTENT_LENGTH.as_str())?;
        let len = if form.is_chunked() {
            let decoded = length(headers, "x-amz-decoded-content-length")?;
            Some(decoded.ok_or_else(|| S3Error::new(Code::MissingContentLength))?)
        } else {
            wire_len.or_else(|| {
                // A request without a length and without chunked transfer encoding has no body.
                let is_open_ended = headers.contains_key(header::TRANSFER_ENCODING);
                (!is_open_ended).then_some(0)
            })
        };
        // CompleteMultipartUpload declares the checksum of the object, not that of the request body.
        let checksum = if operation == Operation::CompleteMultipartUpload {
            DeclaredChecksum::None
        } else {
            declared_checksum(headers, form, dialect)?
        };
        Ok(Self {
            form,
            len,
            md5: content_md5(headers)?,
            checksum,
        })
    }

    /// Parses the checksums that a form upload declares for its file. `headers` are the form's fields,
    /// converted to headers. The length of the file is unknown until it ends.
    ///
    /// # Errors
    /// The checksum errors of `parse`.
    pub fn of_form(
        headers: &HeaderMap,
        verified: &Verified,
        dialect: Dialect,
    ) -> Result<Self, S3Error> {
        let form = verified.payload();
        Ok(Self {
            form,
            len: None,
            md5: content_md5(headers)?,
            checksum: declared_checksum(headers, form, dialect)?,
        })
    }

    /// Returns how the body is signed and encoded.
    pub const fn form(&self) -> PayloadForm {
        self.form
    }

    /// Returns the decoded length in bytes, or `None` if it is unknown until the body ends (HTTP chunked
    /// transfer, or the file in a form).
    #[expect(
        clippy::len_without_is_empty,
        reason = "a declaration is not a collection"
    )]
    pub const fn len(&self) -> Option<u64> {
        self.len
    }

    /// Returns the value of `Content-MD5`. The code that computes the ETag must compare it with the MD5 of
    /// the content before the object becomes visible.
    pub const fn md5(&self) -> Option<[u8; 16]> {
        self.md5
    }

    /// Returns the declared checksum.
    pub const fn checksum(&self) -> &DeclaredChecksum {
        &self.checksum
    }

    /// Returns the algorithm of the declared checksum.
    pub const fn checksum_algorithm(&self) -> Option<ChecksumAlgorithm> {
        match &self.checksum {
            DeclaredChecksum::None => None,
            DeclaredChecksum::Value(checksum) => Some(checksum.algorithm()),
            DeclaredChecksum::Trailer(algorithm) => Some(*algorithm),
        }
    }

    /// Stores the checksum value received in a trailer.
    pub(super) fn set_checksum(&mut self, checksum: Checksum) {
        self.checksum = DeclaredChecksum::Value(checksum);
    }
}

/// Parses the name of a checksum algorithm, in upper or lower case. The error for an unknown name lists all
/// algorithms.
pub(crate) fn parse_checksum_algorithm(name: &str) -> Result<ChecksumAlgorithm, S3Error> {
    ChecksumAlgorithm::parse(name).ok_or_else(|| {
        let mut names = ChecksumAlgorithm::ALL.map(ChecksumAlgorithm::name);
        names.sort_unstable();
        let message = format!(
            "Checksum algorithm provided is unsupported. Please try again with any of the valid types: [{}]",
            names.join(", ")
        );
        S3Error::invalid_request(message)
    })
}

fn declared_checksum(
    headers: &HeaderMap,
    form: PayloadForm,
    dialect: Dialect,
) -> Result<DeclaredChecksum, S3Error> {
    let mut values = ChecksumAlgorithm::ALL.into_iter().flat_map(|algorithm| {
        let values = headers.get_all(checksum::header_name(algorithm));
        values.into_iter().map(move |value| (algorithm, value))
    });
    // If a request has two checksums, report that error even if one of them is also malformed, as S3 does.
    let mut declared = match (values.next(), values.next()) {
        (None, _) => DeclaredChecksum::None,
        (Some((algorithm, value)), None) => {
            checksum::decode(algorithm, value.to_str().unwrap_or_default())
                .map(DeclaredChecksum::Value)
                .ok_or_else(|| invalid_value(dialect.bad_checksum_value(), algorithm))?
        }
        (Some(_), Some(_)) => return Err(two_checksums()),
    };
    if let Some(algorithm) = trailer_algorithm(headers, form)? {
        if declared != DeclaredChecksum::None {
            return Err(two_checksums());
        }
        declared = DeclaredChecksum::Trailer(algorithm);
    }
    check_sdk_algorithm(headers, &declared)?;
    Ok(declared)
}

/// Returns the algorithm of the checksum announced in `x-amz-trailer`.
fn trailer_algorithm(
    headers: &HeaderMap,
    form: PayloadForm,
) -> Result<Option<ChecksumAlgorithm>, S3Error> {
    let mut names = headers
        .get_all("x-amz-trailer")
        .iter()
        .flat_map(|value| value.to_str().unwrap_or("?").split(','))
        .map(|name| name.trim().to_ascii_lowercase())
        .filter(|name| !name.is_empty());
    let Some(name) = names.next() else {
        return Ok(None);
    };
    if names.next().is_some() {
        return Err(two_checksums());
    }
    let algorithm = ChecksumAlgorithm::ALL
        .into_iter()
        .find(|algorithm| checksum::header_name(*algorithm) == name);
    match algorithm {
        Some(algorithm) if form.has_trailer() => Ok(Some(algorithm)),
        Some(_) => Err(S3Error::invalid_request(
            "The x-amz-trailer header requires a value of x-amz-content-sha256 that ends in -TRAILER",
        )),
        None => Err(S3Error::invalid_request(
            "The value specified in the x-amz-trailer header is not supported",
        )),
    }
}

fn check_sdk_algorithm(headers: &HeaderMap, declared: &DeclaredChecksum) -> Result<(), S3Error> {
    const NAME: &str = "x-amz-sdk-checksum-algorithm";
    let Some(value) = headers.get(NAME) else {
        return Ok(());
    };
    let algorithm = parse_checksum_algorithm(value.to_str().unwrap_or_default())?;
    let declared = match declared {
        DeclaredChecksum::None => {
            return Err(S3Error::invalid_request(
                "x-amz-sdk-checksum-algorithm specified, but no corresponding x-amz-checksum-* or x-amz-trailer headers \
                 were found.",
            ));
        }
        DeclaredChecksum::Value(checksum) => checksum.algorithm(),
        DeclaredChecksum::Trailer(algorithm) => *algorithm,
    };
    if declared == algorithm {
        return Ok(());
    }
    Err(S3Error::invalid_request(
        "Value for x-amz-sdk-checksum-algorithm header is invalid.",
    ))
}

fn invalid_value(code: Code, algorithm: ChecksumAlgorithm) -> S3Error {
    let header = checksum::header_name(algorithm);
    S3Error::with_message(code, format!("Value for {header} header is invalid."))
}

fn two_checksums() -> S3Error {
    S3Error::invalid_request(
        "Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.",
    )
}

fn content_md5(headers: &HeaderMap) -> Result<Option<[u8; 16]>, S3Error> {
    let Some(value) = headers.get("content-md5") else {
        return Ok(None);
    };
    let text = value.to_str().unwrap_or_default();
    let invalid = || S3Error::new(Code::InvalidDigest).detail("Content-MD5", text);
    if text.len() > 32 {
        return Err(S3Error::new(Code::InvalidDigest));
    }
    let bytes = STANDARD.decode(text).map_err(|_| invalid())?;
    Ok(Some(bytes.try_into().map_err(|_| invalid())?))
}

/// Parses a header that contains a length in bytes: decimal digits only.
fn length(headers: &HeaderMap, name: &str) -> Result<Option<u64>, S3Error> {
    let Some(value) = headers.get(name) else {
        return Ok(None);
    };
    let text = value.to_str().unwrap_or_default();
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let number = is_number.then(|| text.parse().ok()).flatten();
    match number {
        Some(number) => Ok(Some(number)),
        None => Err(S3Error::with_message(
            Code::InvalidArgument,
            format!("The value of {name} must be a number of bytes"),
        )),
    }
}
