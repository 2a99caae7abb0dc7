//! `ListObjects`, `ListObjectsV2` and `ListMultipartUploads`.

use cairn_types::id::UploadId;
use cairn_types::name::{BucketName, ObjectKey};

use super::encoding::KeyEncoding;
use super::number::page_len;
use super::request::Request;
use crate::error::S3Error;
use crate::list_token;
use crate::query::Query;

/// Input of `ListObjects`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListObjectsInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Prefix that the listed keys must have. If it is empty, all keys are listed.
    pub prefix: String,
    /// Delimiter for grouping keys into common prefixes. If it is empty, keys are not grouped.
    pub delimiter: String,
    /// Key or common prefix after which the listing starts, or empty to start at the first key.
    pub marker: String,
    /// Maximum number of listed keys and common prefixes, 0 to 1,000.
    pub limit: u32,
    /// Encoding of keys in the response.
    pub encoding: KeyEncoding,
    /// Encoding of the request's prefix in the response.
    pub prefix_encoding: KeyEncoding,
}

/// Input of `ListObjectsV2`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListObjectsV2Input {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Prefix that the listed keys must have. If it is empty, all keys are listed.
    pub prefix: String,
    /// Delimiter for grouping keys into common prefixes. If it is empty, keys are not grouped.
    pub delimiter: String,
    /// Key or common prefix after which the listing starts. It comes from the continuation token if there is
    /// one, and otherwise from `start-after`.
    pub after: String,
    /// Value of `start-after` to repeat in the response, or `None` if the response omits it.
    pub start_after: Option<String>,
    /// `continuation-token` of the request.
    pub token: Option<String>,
    /// Maximum number of listed keys and common prefixes, 0 to 1,000.
    pub limit: u32,
    /// Encoding of keys in the response.
    pub encoding: KeyEncoding,
    /// Whether the response contains the owner of each object.
    pub includes_owner: bool,
}

/// Input of `ListMultipartUploads`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListUploadsInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Prefix that the listed keys must have. If it is empty, all keys are listed.
    pub prefix: String,
    /// Delimiter for grouping keys into common prefixes. If it is empty, keys are not grouped.
    pub delimiter: String,
    /// Key after which the listing starts. If `upload_marker` is set, the listing instead starts within this
    /// key, at the upload that follows `upload_marker`.
    pub key_marker: String,
    /// Id of the upload after which the listing starts, among the uploads of the key `key_marker`. It is
    /// ignored if there is no key marker.
    pub upload_marker: Option<UploadId>,
    /// Maximum number of listed uploads and common prefixes, 0 to 1,000.
    pub limit: u32,
    /// Encoding of keys in the response.
    pub encoding: KeyEncoding,
}

impl ListObjectsInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed number or an unknown encoding or listing type.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        let query = request.query();
        if let Some(kind) = query.get("list-type") {
            return Err(S3Error::invalid_argument(
                "list-type",
                kind,
                "Invalid List Type Specified in Request",
            ));
        }
        check_order(request)?;
        let encoding = KeyEncoding::parse(request)?;
        let prefix_encoding = if request.dialect().encodes_prefix_in_list_v1() {
            encoding
        } else {
            KeyEncoding::Plain
        };
        Ok(Self {
            bucket: request.bucket()?,
            prefix: name_part(query, "prefix")?,
            delimiter: name_part(query, "delimiter")?,
            marker: name_part(query, "marker")?,
            limit: page_len(query, "max-keys")?,
            encoding,
            prefix_encoding,
        })
    }
}

impl ListObjectsV2Input {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed number or token or an unknown encoding.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        check_order(request)?;
        let query = request.query();
        let bucket = request.bucket()?;
        let token = query.get("continuation-token").map(str::to_owned);
        let start_after = name_part(query, "start-after")?;
        let dialect = request.dialect();
        let after = match &token {
            Some(token) if token.is_empty() && dialect.accepts_empty_token() => start_after.clone(),
            Some(token) => list_token::decode(Some(&bucket), token)?,
            None => start_after.clone(),
        };
        let echoes_start_after = token.is_none() || dialect.echoes_start_after_beside_token();
        Ok(Self {
            bucket,
            prefix: name_part(query, "prefix")?,
            delimiter: name_part(query, "delimiter")?,
            after,
            start_after: Some(start_after).filter(|text| echoes_start_after && !text.is_empty()),
            token,
            limit: page_len(query, "max-keys")?,
            encoding: KeyEncoding::parse(request)?,
            includes_owner: query
                .get("fetch-owner")
                .is_some_and(|text| text.eq_ignore_ascii_case("true")),
        })
    }
}

impl ListUploadsInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed number or marker or an unknown encoding.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        let query = request.query();
        let key_marker = name_part(query, "key-marker")?;
        let upload_marker = query
            .get_nonempty("upload-id-marker")
            .filter(|_| !key_marker.is_empty())
            .map(|text| {
                UploadId::parse(text).map_err(|_| {
                    S3Error::invalid_argument("upload-id-marker", text, "Invalid uploadId marker")
                })
            });
        Ok(Self {
            bucket: request.bucket()?,
            prefix: name_part(query, "prefix")?,
            delimiter: name_part(query, "delimiter")?,
            upload_marker: upload_marker.transpose()?,
            key_marker,
            limit: page_len(query, "max-uploads")?,
            encoding: KeyEncoding::parse(request)?,
        })
    }
}

/// Returns whether a listing requests the `RestoreStatus` of its objects.
///
/// # Errors
/// `InvalidArgument` for any other optional attribute.
pub fn lists_restore_status(request: &Request<'_>) -> Result<bool, S3Error> {
    const NAME: &str = "x-amz-optional-object-attributes";
    match request.header(NAME)?.as_deref() {
        None => Ok(false),
        Some(names) if names.split(',').all(|name| name.trim() == "RestoreStatus") => Ok(true),
        Some(names) => Err(S3Error::invalid_argument(
            NAME,
            names,
            "Invalid attribute name specified.",
        )),
    }
}

/// Rejects `allow-unordered` (a Ceph extension) together with a delimiter, as Ceph does. Otherwise the
/// parameter has no effect, because listings are always ordered.
fn check_order(request: &Request<'_>) -> Result<(), S3Error> {
    const NAME: &str = "allow-unordered";
    let query = request.query();
    let is_unordered = request.dialect().serves_rgw_extensions() && query.get(NAME) == Some("true");
    if is_unordered && query.get_nonempty("delimiter").is_some() {
        return Err(S3Error::invalid_argument(
            NAME,
            "true",
            "allow-unordered cannot be combined with a delimiter",
        ));
    }
    Ok(())
}

/// Parses a prefix, delimiter or marker, which must not be longer than the longest key.
pub(super) fn name_part(query: &Query, name: &'static str) -> Result<String, S3Error> {
    let text = query.get(name).unwrap_or_default();
    if text.len() > ObjectKey::MAX_LEN {
        return Err(S3Error::invalid_argument(
            name,
            text,
            format!(
                "The {name} must not be longer than {} bytes",
                ObjectKey::MAX_LEN
            ),
        ));
    }
    Ok(text.to_owned())
}
