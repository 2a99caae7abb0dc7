//! `PutObject` and `DeleteObject`.

use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::{DeleteCondition, WriteCondition};
use cairn_types::object::ObjectHeaders;
use cairn_types::version::NamedVersion;
use http::header;

use super::conditions::{delete_condition, write_condition};
use super::lock::bypasses_governance;
use super::object_headers::object_headers;
use super::object_settings::ObjectSettingsInput;
use super::request::Request;
use crate::body::{BODY_LIMIT, BodyDeclaration};
use crate::code::Code;
use crate::encryption::RequestedEncryption;
use crate::error::S3Error;

/// Input of `PutObject`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutObjectInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Key that the request addresses.
    pub key: ObjectKey,
    /// Headers to store with the object.
    pub headers: ObjectHeaders,
    /// Condition on the key's current version.
    pub condition: WriteCondition,
    /// ACL, tags and lock of the object.
    pub settings: ObjectSettingsInput,
    /// Declared length and checksums of the body.
    pub body: BodyDeclaration,
    /// Encryption that the headers request.
    pub encryption: RequestedEncryption,
}

/// Input of `DeleteObject`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteObjectInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Key that the request addresses.
    pub key: ObjectKey,
    /// Version to delete permanently. If this is `None`, the key is deleted; in a versioned bucket, that
    /// creates a delete marker.
    pub version: Option<NamedVersion>,
    /// Whether the request overrides a governance-mode retention.
    pub bypass_governance: bool,
    /// Condition on the object to delete.
    pub condition: DeleteCondition,
}

impl PutObjectInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `MissingContentLength`, `EntityTooLarge` above 5 GiB, `MetadataTooLarge`, `NotImplemented` for
    /// unsupported conditions, and the errors of `ObjectSettingsInput` and `BodyDeclaration`.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        Self::with_body(request, sized_body(request)?)
    }

    /// Parses the input from a form that was converted to a `PutObject` request. The body length is unknown.
    ///
    /// # Errors
    /// The same as for `parse`, except those about the length of the body.
    pub fn of_form(request: &Request<'_>) -> Result<Self, S3Error> {
        let body =
            BodyDeclaration::of_form(request.headers(), request.verified, request.dialect())?;
        Self::with_body(request, body)
    }

    fn with_body(request: &Request<'_>, body: BodyDeclaration) -> Result<Self, S3Error> {
        request.refuse_version()?;
        let (bucket, key) = request.object()?;
        Ok(Self {
            bucket,
            key,
            body,
            headers: object_headers(request.headers())?,
            settings: ObjectSettingsInput::parse(request)?,
            condition: write_condition(request)?,
            encryption: RequestedEncryption::parse(request.headers(), request.dialect())?,
        })
    }
}

impl DeleteObjectInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `NotImplemented` for an unsupported condition, `InvalidArgument` for a malformed version id.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        let (bucket, key) = request.object()?;
        Ok(Self {
            bucket,
            key,
            version: request.version()?,
            bypass_governance: bypasses_governance(request.headers()),
            condition: delete_condition(request)?,
        })
    }
}

/// Parses the declaration of a body that becomes an object or a part. Requires the header `Content-Length` or
/// `Transfer-Encoding`.
pub(super) fn sized_body(request: &Request<'_>) -> Result<BodyDeclaration, S3Error> {
    let headers = request.headers();
    let body = BodyDeclaration::parse(
        request.route.operation,
        headers,
        request.verified,
        request.dialect(),
    )?;
    let is_framed = headers.contains_key(header::CONTENT_LENGTH)
        || headers.contains_key(header::TRANSFER_ENCODING);
    if !is_framed {
        return Err(S3Error::new(Code::MissingContentLength));
    }
    match body.len() {
        Some(len) if len > BODY_LIMIT => Err(S3Error::new(Code::EntityTooLarge)
            .detail("ProposedSize", len.to_string())
            .detail("MaxSizeAllowed", BODY_LIMIT.to_string())),
        Some(_) | None => Ok(body),
    }
}
