//! `ListObjectVersions`, and version ids in requests.

use cairn_types::name::BucketName;
use cairn_types::version::NamedVersion;

use super::encoding::KeyEncoding;
use super::list_objects::name_part;
use super::number::page_len;
use super::request::Request;
use crate::error::S3Error;

/// Input of `ListObjectVersions`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListVersionsInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Prefix that the listed keys must have. If it is empty, all keys are listed.
    pub prefix: String,
    /// Delimiter for grouping keys into common prefixes. If it is empty, keys are not grouped.
    pub delimiter: String,
    /// Key after which the listing starts. If `version_marker` is set, the listing instead starts within this
    /// key, at the version that follows `version_marker`.
    pub key_marker: String,
    /// Version after which the listing starts, among the versions of the key `key_marker`. It is `None` if
    /// there is no key marker.
    pub version_marker: Option<NamedVersion>,
    /// Maximum number of listed versions, delete markers and common prefixes, 0 to 1,000.
    pub limit: u32,
    /// Encoding of keys in the response.
    pub encoding: KeyEncoding,
}

impl ListVersionsInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed number or marker or an unknown encoding.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        const VERSION_MARKER: &str = "version-id-marker";
        let query = request.query();
        let key_marker = name_part(query, "key-marker")?;
        let version_marker = match query.get_nonempty(VERSION_MARKER) {
            None => None,
            Some(text) if key_marker.is_empty() => {
                return Err(S3Error::invalid_argument(
                    VERSION_MARKER,
                    text,
                    "A version-id marker cannot be specified without a key marker.",
                ));
            }
            Some(text) => Some(named_version(VERSION_MARKER, text)?),
        };
        Ok(Self {
            bucket: request.bucket()?,
            prefix: name_part(query, "prefix")?,
            delimiter: name_part(query, "delimiter")?,
            key_marker,
            version_marker,
            limit: page_len(query, "max-keys")?,
            encoding: KeyEncoding::parse(request)?,
        })
    }
}

/// Parses a version id. `name` is the name of the parameter that contains it, and is used in the error.
pub(super) fn named_version(name: &'static str, text: &str) -> Result<NamedVersion, S3Error> {
    NamedVersion::parse(text)
        .map_err(|_| S3Error::invalid_argument(name, text, "Invalid version id specified"))
}
