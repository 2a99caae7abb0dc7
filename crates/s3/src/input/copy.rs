//! `CopyObject` and `UploadPartCopy`.

use cairn_types::checksum::ChecksumAlgorithm;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::WriteCondition;
use cairn_types::object::ObjectHeaders;
use cairn_types::storage_class::StorageClass;
use cairn_types::version::NamedVersion;

use super::conditions::{ReadConditions, write_condition};
use super::multipart::{UploadInput, part_customer_key};
use super::number::part_number;
use super::object_headers::{object_headers, storage_class, website_redirect};
use super::object_settings::ObjectSettingsInput;
use super::range::ByteRange;
use super::request::Request;
use super::tags::TaggingDirective;
use super::versions::named_version;
use crate::body::parse_checksum_algorithm;

use crate::dialect::Dialect;
use crate::encryption::{BucketEncryption, CustomerKey, RequestedEncryption};
use crate::endpoint::Endpoint;
use crate::error::S3Error;
use crate::route::{self, parse_bucket, parse_key};
use crate::uri::{self, Plus};

/// Object to copy, and the conditions on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopySource {
    /// Source bucket.
    pub bucket: BucketName,
    /// Source key.
    pub key: ObjectKey,
    /// Source version, or `None` for the newest version.
    pub version: Option<NamedVersion>,
    /// Conditions on the source.
    pub conditions: ReadConditions,
    /// SSE-C key of the source.
    pub customer_key: Option<CustomerKey>,
}

/// Whether a copy gets the headers of the copied object or those in the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MetadataDirective {
    /// Headers of the copied object.
    Copy,
    /// Headers in the request.
    Replace(Box<ObjectHeaders>),
}

/// Input of `CopyObject`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyObjectInput {
    /// Destination bucket.
    pub bucket: BucketName,
    /// Destination key.
    pub key: ObjectKey,
    /// Source object.
    pub source: CopySource,
    /// Whether the headers are copied or replaced.
    pub metadata: MetadataDirective,
    /// Website redirect of the copy. It is never copied from the source.
    pub website_redirect: Option<String>,
    /// Storage class of the copy. It is never copied from the source.
    pub storage_class: StorageClass,
    /// ACL, tags and lock settings in the request. The tags are used only if `tagging` is `Replace`.
    pub settings: ObjectSettingsInput,
    /// Whether the tags are copied or replaced.
    pub tagging: TaggingDirective,
    /// Condition on the destination key.
    pub condition: WriteCondition,
    /// Checksum algorithm of the copy. If this is `None`, the source's algorithm is used, or CRC-64/NVME if
    /// the source has no checksum.
    pub checksum: Option<ChecksumAlgorithm>,
    /// Encryption that the headers request. It is never copied from the source.
    pub encryption: RequestedEncryption,
    /// Whether the object is copied to itself, so that only a new encryption could change it.
    is_unchanged: bool,
}

/// Input of `UploadPartCopy`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UploadPartCopyInput {
    /// Upload that the part belongs to.
    pub target: UploadInput,
    /// Part number, 1 to 10,000.
    pub number: u16,
    /// Object to copy from.
    pub source: CopySource,
    /// Byte range to copy, or `None` for the whole source.
    pub range: Option<CopyRange>,
    /// SSE-C key of the upload.
    pub customer_key: Option<CustomerKey>,
}

/// Source bytes that are copied into a part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CopyRange {
    first: u64,
    last: u64,
    dialect: Dialect,
}

/// Returns the decoded `bucket/key` in a value of `x-amz-copy-source`, without leading slash or version id.
/// As in S3, a `+` is a space, and the value may be a path-style URL.
pub fn copy_source_path(value: &str) -> Option<String> {
    let path = value.split_once('?').map_or(value, |(path, _)| path);
    let path = split_url(path).map_or(path, |(_, path)| path);
    let path = uri::decode(path, Plus::Space).ok()?;
    Some(path.strip_prefix('/').unwrap_or(&path).to_owned())
}

impl CopySource {
    fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        const NAME: &str = "x-amz-copy-source";
        let text = request.header(NAME)?.unwrap_or_default();
        let query = text.split_once('?').map_or("", |(_, query)| query);
        let invalid = || {
            S3Error::invalid_argument(
                NAME,
                &text,
                "Copy Source must mention the source bucket and key: sourcebucket/sourcekey",
            )
        };
        let version = match query.split_once('=') {
            None if query.is_empty() => None,
            Some(("versionId", version)) => Some(named_version("versionId", version)?),
            _ => return Err(invalid()),
        };
        if split_url(&text).is_some_and(|(host, _)| !is_own_endpoint(request, host)) {
            return Err(
                invalid().hint("a URL must be path-style, and name the endpoint of this request")
            );
        }
        let path = copy_source_path(&text).ok_or_else(invalid)?;
        let (bucket, key) = path.split_once('/').unwrap_or((&path, ""));
        if key.is_empty() {
            // In this error, S3 reports the header's name as both `ArgumentName` and `ArgumentValue`.
            return Err(S3Error::invalid_argument(
                NAME,
                NAME,
                "Invalid copy source object key",
            ));
        }
        Ok(Self {
            bucket: parse_bucket(bucket)?,
            key: parse_key(key)?,
            version,
            conditions: ReadConditions::parse_copy(request.headers())?,
            customer_key: CustomerKey::parse_source(request.headers())?,
        })
    }
}

impl CopyObjectInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed source or an unknown directive.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        const ALGORITHM: &str = "x-amz-checksum-algorithm";
        request.refuse_version()?;
        let (bucket, key) = request.object()?;
        let source = CopySource::parse(request)?;
        let metadata = match request.header("x-amz-metadata-directive")?.as_deref() {
            None | Some("COPY") => MetadataDirective::Copy,
            Some("REPLACE") => {
                MetadataDirective::Replace(Box::new(object_headers(request.headers())?))
            }
            Some(other) => {
                return Err(S3Error::invalid_argument(
                    "x-amz-metadata-directive",
                    other,
                    "Unknown metadata directive.",
                ));
            }
        };
        let checksum = request.header(ALGORITHM)?;
        let checksum = checksum.map(|name| parse_checksum_algorithm(&name));
        // Copying an older version onto its own key is a change: the copy becomes the newest version.
        let is_same = source.bucket == bucket && source.key == key && source.version.is_none();
        // In S3, naming a storage class counts as a change, even if the object already has this class.
        // Clients use such copies to refresh objects.
        let storage_class = storage_class(request.headers())?;
        let website_redirect = website_redirect(request.headers())?;
        let changes = metadata != MetadataDirective::Copy
            || checksum.is_some()
            || storage_class.is_some()
            || website_redirect.is_some()
            || source.customer_key.is_some();
        Ok(Self {
            bucket,
            key,
            source,
            metadata,
            website_redirect,
            storage_class: storage_class.unwrap_or_default(),
            settings: ObjectSettingsInput::parse(request)?,
            tagging: TaggingDirective::parse(request)?,
            condition: write_condition(request)?,
            checksum: checksum.transpose()?,
            encryption: RequestedEncryption::parse(request.headers(), request.dialect())?,
            is_unchanged: is_same && !changes,
        })
    }

    /// Rejects a copy of an object to itself that changes nothing. An encryption that the request or the
    /// bucket's configuration names counts as a change.
    ///
    /// # Errors
    /// `InvalidRequest`, or the error of `RequestedEncryption::mode_in`.
    pub fn check_against(&self, bucket: &BucketEncryption) -> Result<(), S3Error> {
        if self.is_unchanged && self.encryption.mode_in(bucket)?.is_none() {
            return Err(S3Error::invalid_request(
                "This copy request is illegal because it is trying to copy an object to itself without changing the \
                 object's metadata, storage class, website redirect location or encryption attributes.",
            ));
        }
        Ok(())
    }
}

impl UploadPartCopyInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed source, range or part number.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        let range = request.header("x-amz-copy-source-range")?;
        Ok(Self {
            number: part_number(request.query().get("partNumber").unwrap_or_default())?,
            target: UploadInput::parse(request)?,
            source: CopySource::parse(request)?,
            customer_key: part_customer_key(request)?,
            range: range
                .map(|text| CopyRange::parse(&text, request.dialect()))
                .transpose()?,
        })
    }
}

impl CopyRange {
    /// Returns the range inside a source of `len` bytes.
    ///
    /// # Errors
    /// `InvalidRequest` or `Dialect::copy_range_beyond_end` if the source is shorter than the range.
    pub fn resolve(self, len: u64) -> Result<ByteRange, S3Error> {
        if self.last < len {
            return Ok(ByteRange {
                start: self.first,
                len: self.last - self.first + 1,
            });
        }
        if self.first >= len && self.dialect.distinguishes_copy_range_behind_end() {
            return Err(S3Error::invalid_request(
                "The specified copy range is invalid for the source object size",
            ));
        }
        Err(S3Error::with_message(
            self.dialect.copy_range_beyond_end(),
            format!("Range specified is not valid for source object of size: {len}"),
        )
        .detail("ArgumentName", "x-amz-copy-source-range")
        .detail(
            "ArgumentValue",
            format!("bytes={}-{}", self.first, self.last),
        ))
    }

    fn parse(text: &str, dialect: Dialect) -> Result<Self, S3Error> {
        let ends = text
            .strip_prefix("bytes=")
            .and_then(|range| range.split_once('-'))
            .and_then(|(first, last)| Some((number(first)?, number(last)?)));
        match ends {
            Some((first, last)) if first <= last => Ok(Self {
                first,
                last,
                dialect,
            }),
            _ => Err(S3Error::invalid_argument(
                "x-amz-copy-source-range",
                text,
                "The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the \
                 zero-based offsets of the first and last bytes to copy",
            )),
        }
    }
}

/// Returns the host and the path of a URL.
fn split_url(text: &str) -> Option<(&str, &str)> {
    let rest = text
        .strip_prefix("https://")
        .or_else(|| text.strip_prefix("http://"));
    rest?.split_once('/')
}

/// Whether `host` is that of the request, without the bucket of a virtual-hosted request.
fn is_own_endpoint(request: &Request<'_>, host: &str) -> bool {
    let (Ok((bucket, key)), Some(own)) = (request.object(), route::host(request.parts)) else {
        return false;
    };
    let depth = |path: &str| path.matches('/').count();
    let path = uri::decode(request.parts.uri.path(), Plus::Space).unwrap_or_default();
    let named = if depth(&path) > depth(key.as_str()) + 1 {
        Endpoint::parse_authority(host)
    } else {
        Endpoint::parse_authority(&format!("{bucket}.{host}"))
    };
    named.is_some() && named == Endpoint::parse_authority(own)
}

fn number(text: &str) -> Option<u64> {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| text.parse().ok()).flatten()
}
