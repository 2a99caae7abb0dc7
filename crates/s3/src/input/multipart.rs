//! Multipart uploads, except `UploadPartCopy`, `CompleteMultipartUpload` and `ListMultipartUploads`.

use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind};
use cairn_types::id::UploadId;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::UploadInfo;
use cairn_types::object::NewUpload;

use super::conditions::write_condition;
use super::encoding::KeyEncoding;
use super::number::{page_len, part_number};
use super::object_headers::object_headers;
use super::object_settings::ObjectSettingsInput;
use super::put_object::sized_body;
use super::request::Request;
use crate::auth::SignatureLocation;
use crate::body::{BodyDeclaration, parse_checksum_algorithm};
use crate::encryption::{CustomerKey, RequestedEncryption, refuse_algorithm};
use crate::error::S3Error;

/// Placeholder for a malformed upload id in a request. It matches no upload, because real ids are random.
const IMPOSSIBLE_UPLOAD_ID: UploadId = UploadId::new(0);

/// Input of `CreateMultipartUpload`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateUploadInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Key that the request addresses.
    pub key: ObjectKey,
    /// Properties of the new upload. Only the headers, the checksum settings and the write condition are set;
    /// the other fields have their default values.
    pub upload: NewUpload,
    /// ACL, tags and lock of the future object.
    pub settings: ObjectSettingsInput,
    /// Encryption that the headers request.
    pub encryption: RequestedEncryption,
}

/// Input of operations whose only argument is an upload, such as `AbortMultipartUpload`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UploadInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Key that the request addresses.
    pub key: ObjectKey,
    /// Id of the upload; `IMPOSSIBLE_UPLOAD_ID` if the request contains a malformed id.
    pub upload: UploadId,
}

/// Input of `UploadPart`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UploadPartInput {
    /// Upload that the part belongs to.
    pub target: UploadInput,
    /// Part number, 1 to 10,000.
    pub number: u16,
    /// Declared length and checksums of the body.
    pub body: BodyDeclaration,
    /// SSE-C key of the upload.
    pub customer_key: Option<CustomerKey>,
    /// Whether the request must declare a checksum for the part. This applies only if the upload has a
    /// composite checksum.
    must_declare_checksum: bool,
}

/// Input of `ListParts`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListPartsInput {
    /// Upload whose parts are listed.
    pub target: UploadInput,
    /// Part number after which the listing starts, or 0 to start at the first part.
    pub after: u16,
    /// Maximum number of listed parts, 0 to 1,000.
    pub limit: u32,
    /// Encoding of the key in the response.
    pub encoding: KeyEncoding,
    /// SSE-C key of the upload.
    pub customer_key: Option<CustomerKey>,
}

impl CreateUploadInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidRequest` for a checksum type that the algorithm does not support, `MetadataTooLarge`, and the
    /// errors of `ObjectSettingsInput`.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        request.refuse_version()?;
        let (bucket, key) = request.object()?;
        Ok(Self {
            bucket,
            key,
            upload: NewUpload {
                headers: object_headers(request.headers())?,
                checksum: upload_checksum(request)?,
                condition: write_condition(request)?,
                ..NewUpload::default()
            },
            settings: ObjectSettingsInput::parse(request)?,
            encryption: RequestedEncryption::parse(request.headers(), request.dialect())?,
        })
    }
}

impl UploadInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidURI` if the path contains no key, `InvalidArgument` if the request names a version.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        request.refuse_version()?;
        let (bucket, key) = request.object()?;
        let text = request.query().get("uploadId").unwrap_or_default();
        // A malformed id is reported later, as `NoSuchUpload`, once the bucket has been found.
        let upload = UploadId::parse(text).unwrap_or(IMPOSSIBLE_UPLOAD_ID);
        Ok(Self {
            bucket,
            key,
            upload,
        })
    }
}

impl UploadPartInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `MissingContentLength`, `EntityTooLarge` above 5 GiB, `InvalidArgument` for a malformed part number,
    /// and the errors of `BodyDeclaration`.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        // SDKs put the checksum of a presigned request into the query, which `BodyDeclaration` does not read.
        // Presigned requests therefore need not declare a checksum.
        let signature = request.verified.signature_method();
        let is_presigned =
            signature.is_some_and(|method| method.location == SignatureLocation::Query);
        Ok(Self {
            number: part_number(request.query().get("partNumber").unwrap_or_default())?,
            target: UploadInput::parse(request)?,
            body: sized_body(request)?,
            customer_key: part_customer_key(request)?,
            must_declare_checksum: request.dialect().requires_composite_part_checksums()
                && !is_presigned,
        })
    }

    /// Checks the declared checksum against the algorithm of the upload.
    ///
    /// # Errors
    /// `InvalidRequest` if the checksum has another algorithm, or is required and missing.
    pub fn check_against(&self, upload: &UploadInfo) -> Result<(), S3Error> {
        let Some((expected, kind)) = upload.checksum else {
            return Ok(());
        };
        let actual = match self.body.checksum_algorithm() {
            Some(actual) if actual != expected => actual.name(),
            None if kind == ChecksumKind::Composite && self.must_declare_checksum => "null",
            Some(_) | None => return Ok(()),
        };
        let message = format!(
            "Checksum Type mismatch occurred, expected checksum Type: {}, actual checksum Type: {}",
            expected.name().to_ascii_lowercase(),
            actual.to_ascii_lowercase()
        );
        Err(S3Error::invalid_request(message))
    }
}

impl ListPartsInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed number.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        let query = request.query();
        let after = match query.get_nonempty("part-number-marker") {
            None => 0,
            Some(text) => text.parse::<u32>().map_err(|_| {
                S3Error::invalid_argument(
                    "part-number-marker",
                    text,
                    "Provided part-number-marker not an integer or within integer range",
                )
            })?,
        };
        Ok(Self {
            target: UploadInput::parse(request)?,
            after: u16::try_from(after).unwrap_or(u16::MAX),
            limit: page_len(query, "max-parts")?,
            encoding: KeyEncoding::parse(request)?,
            customer_key: CustomerKey::parse(request.headers())?,
        })
    }
}

/// Parses the SSE-C key of a part. All other encryption settings come from the upload.
pub(super) fn part_customer_key(request: &Request<'_>) -> Result<Option<CustomerKey>, S3Error> {
    if !request.dialect().ignores_encryption_of_parts() {
        refuse_algorithm(request.headers())?;
    }
    CustomerKey::parse(request.headers())
}

/// Parses the checksum algorithm and type of an upload. The default type is composite, except for CRC64NVME,
/// which supports only full-object checksums.
fn upload_checksum(
    request: &Request<'_>,
) -> Result<Option<(ChecksumAlgorithm, ChecksumKind)>, S3Error> {
    const NAME: &str = "x-amz-checksum-algorithm";
    let kind = checksum_kind(request)?;
    let Some(name) = request.header(NAME)? else {
        return match kind {
            None => Ok(None),
            Some(_) => Err(S3Error::invalid_request(
                "The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.",
            )),
        };
    };
    let algorithm = parse_checksum_algorithm(&name)?;
    let default = match algorithm {
        ChecksumAlgorithm::Crc64Nvme => ChecksumKind::FullObject,
        _ => ChecksumKind::Composite,
    };
    let kind = kind.unwrap_or(default);
    if algorithm.supports(kind) {
        return Ok(Some((algorithm, kind)));
    }
    Err(S3Error::invalid_request(format!(
        "The {} checksum type cannot be used with the {} checksum algorithm.",
        kind_name(kind),
        algorithm.name().to_ascii_lowercase()
    )))
}

pub(super) fn checksum_kind(request: &Request<'_>) -> Result<Option<ChecksumKind>, S3Error> {
    match request.header("x-amz-checksum-type")?.as_deref() {
        None => Ok(None),
        Some("FULL_OBJECT") => Ok(Some(ChecksumKind::FullObject)),
        Some("COMPOSITE") => Ok(Some(ChecksumKind::Composite)),
        Some(_) => Err(S3Error::invalid_request(
            "Value for x-amz-checksum-type header is invalid.",
        )),
    }
}

/// Returns the name of a checksum type in headers and XML.
pub(crate) const fn kind_name(kind: ChecksumKind) -> &'static str {
    match kind {
        ChecksumKind::FullObject => "FULL_OBJECT",
        ChecksumKind::Composite => "COMPOSITE",
    }
}
