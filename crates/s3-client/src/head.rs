//! Properties of an object or version, as `HeadObject` returns them.

use std::collections::BTreeMap;

use cairn_s3::checksum;
use cairn_s3::date::{parse_http_date, parse_iso8601};
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use http::{HeaderMap, HeaderValue};

use crate::{Client, Error, Object, Request, Response};

/// Start of the header names of user-defined metadata.
pub const USER_METADATA_PREFIX: &str = "x-amz-meta-";

const REDIRECT: &str = "x-amz-website-redirect-location";
const STORAGE_CLASS: &str = "x-amz-storage-class";
const ENCRYPTION: &str = "x-amz-server-side-encryption";
const KMS_KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const BUCKET_KEY: &str = "x-amz-server-side-encryption-bucket-key-enabled";
const RESTORE: &str = "x-amz-restore";

/// Headers that are stored with an object, besides user-defined metadata.
const STORED_HEADERS: [&str; 7] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
    REDIRECT,
];

/// Response to `HeadObject`. It lacks the tags' number and the lock unless the caller may read them.
#[derive(Debug, Clone)]
pub struct Head(HeaderMap);

/// Storage class and encryption of an object, in the words of S3. A copy does not inherit them from its source. In a
/// write, `None` selects the default of the bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Storage {
    /// `None` for `STANDARD`.
    pub class: Option<String>,
    /// `AES256` or `aws:kms`; `None` without encryption.
    pub encryption: Option<String>,
    /// ARN of the key, with SSE-KMS.
    pub kms_key: Option<String>,
    /// Whether SSE-KMS uses a bucket key, if the server has reported that.
    pub has_bucket_key: Option<bool>,
}

impl Client {
    /// Reads the properties of an object or version, including its checksum.
    ///
    /// # Errors
    /// As for [`Self::send`]. A rejection has a status, but no code: 400 for an object with SSE-C.
    pub fn head(&self, object: Object<'_>) -> BoxFuture<'_, Result<Head, Error>> {
        let request = object.head().header("x-amz-checksum-mode", "ENABLED");
        self.send(request).map_ok(Head::from).boxed()
    }
}

impl From<Response> for Head {
    fn from(response: Response) -> Self {
        Self(response.headers)
    }
}

impl Head {
    /// Returns the first value of a header, if it is UTF-8.
    pub fn header(&self, name: &str) -> Option<&str> {
        str::from_utf8(self.0.get(name)?.as_bytes()).ok()
    }

    /// Returns the length of the object in bytes.
    pub fn size(&self) -> u64 {
        self.header("content-length")
            .and_then(|len| len.parse().ok())
            .unwrap_or_default()
    }

    /// Returns the time of the write, in whole seconds.
    pub fn modified(&self) -> Option<Timestamp> {
        self.header("last-modified").and_then(parse_http_date)
    }

    /// Returns the version id; `None` in a bucket that has never had versioning.
    pub fn version(&self) -> Option<&str> {
        self.header("x-amz-version-id")
    }

    /// Returns the ETag with its quotes.
    pub fn etag(&self) -> &str {
        self.header("etag").unwrap_or_default()
    }

    /// Whether the ETag is that of a multipart upload.
    pub fn has_parts(&self) -> bool {
        self.etag().contains('-')
    }

    /// Whether the object has tags that the caller may read.
    pub fn has_tags(&self) -> bool {
        self.0.contains_key("x-amz-tagging-count")
    }

    /// Returns the media type with its parameters, as the writer has sent it.
    pub fn content_type(&self) -> Option<&str> {
        self.header("content-type")
    }

    /// Returns the address to which a website redirects requests for the object.
    pub fn redirect(&self) -> Option<&str> {
        self.header(REDIRECT)
    }

    /// Returns the stored headers and the user-defined metadata by their header names. A write with these values
    /// stores an object that returns them again.
    pub fn metadata(&self) -> BTreeMap<String, String> {
        let stored = self.0.iter().filter(|(name, _)| is_metadata(name.as_str()));
        stored
            .map(|(name, value)| (name.to_string(), header_text(value)))
            .collect()
    }

    /// Returns the algorithm and the Base64 value. A composite checksum ends with the number of parts.
    pub fn checksum(&self) -> Option<(ChecksumAlgorithm, &str)> {
        ChecksumAlgorithm::ALL.into_iter().find_map(|algorithm| {
            let value = self.header(checksum::header_name(algorithm))?;
            Some((algorithm, value))
        })
    }

    pub(crate) fn checksum_kind(&self) -> Option<ChecksumKind> {
        match self.header("x-amz-checksum-type")? {
            "COMPOSITE" => Some(ChecksumKind::Composite),
            "FULL_OBJECT" => Some(ChecksumKind::FullObject),
            _ => None,
        }
    }

    /// Returns the settings with which a write stores another object in the same way.
    pub fn storage(&self) -> Storage {
        let text = |name| self.header(name).map(str::to_owned);
        Storage {
            class: text(STORAGE_CLASS),
            encryption: text(ENCRYPTION),
            kms_key: text(KMS_KEY),
            has_bucket_key: self.header(BUCKET_KEY).map(|value| value == "true"),
        }
    }

    /// Whether a readable copy from a cold tier has been requested, be it ready or not.
    pub fn has_retrieval(&self) -> bool {
        self.0.contains_key(RESTORE)
    }

    /// Whether a readable copy from a cold tier has been requested, and is not yet ready.
    pub fn is_being_retrieved(&self) -> bool {
        self.header(RESTORE) == Some("ongoing-request=\"true\"")
    }

    /// Returns the time at which a lifecycle rule deletes the object.
    pub fn expiry(&self) -> Option<Timestamp> {
        parse_http_date(self.header("x-amz-expiration")?.split('"').nth(1)?)
    }

    /// Returns `PENDING`, `COMPLETED`, `FAILED` or `REPLICA`; `None` if no replication concerns the version.
    pub fn replication_status(&self) -> Option<&str> {
        self.header("x-amz-replication-status")
    }

    /// Returns `GOVERNANCE` or `COMPLIANCE`, also after the retention has ended.
    pub fn retention_mode(&self) -> Option<&str> {
        self.header("x-amz-object-lock-mode")
    }

    /// Returns the end of the retention, which may be in the past.
    pub fn retained_until(&self) -> Option<Timestamp> {
        parse_iso8601(self.header("x-amz-object-lock-retain-until-date")?)
    }

    /// Whether a legal hold protects the version, regardless of its retention.
    pub fn has_legal_hold(&self) -> bool {
        self.header("x-amz-object-lock-legal-hold") == Some("ON")
    }
}

impl Request {
    /// Selects the storage class and the encryption of a new object.
    pub fn storage(self, storage: &Storage) -> Self {
        self.optional_header(STORAGE_CLASS, storage.class.as_ref())
            .optional_header(ENCRYPTION, storage.encryption.as_ref())
            .optional_header(KMS_KEY, storage.kms_key.as_ref())
            .optional_header(BUCKET_KEY, storage.has_bucket_key)
    }

    /// Gives a new object metadata. The names must satisfy [`is_metadata`].
    pub fn metadata(self, metadata: &BTreeMap<String, String>) -> Self {
        let pairs = metadata.iter();
        pairs.fold(self, |request, (name, value)| request.header(name, value))
    }

    /// Gives a new object a website redirect, the only metadata that `CopyObject` does not inherit.
    pub fn redirect(self, location: Option<&str>) -> Self {
        self.optional_header(REDIRECT, location)
    }
}

/// Whether S3 stores the header with an object, and attaches no other meaning to it. `name` is in lower case.
pub fn is_metadata(name: &str) -> bool {
    name.starts_with(USER_METADATA_PREFIX) || STORED_HEADERS.contains(&name)
}

/// Decodes UTF-8, or else ISO 8859-1, in which the dialect `ceph` returns metadata.
fn header_text(value: &HeaderValue) -> String {
    let bytes = value.as_bytes();
    String::from_utf8(bytes.to_vec())
        .unwrap_or_else(|_| bytes.iter().copied().map(char::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_has_only_stored_headers_and_may_be_latin_1() {
        let mut headers = HeaderMap::new();
        let city = HeaderValue::from_bytes(b"Z\xfcrich").unwrap();
        headers.insert("x-amz-meta-city", city);
        headers.insert("expires", HeaderValue::from_static("0"));
        headers.insert(STORAGE_CLASS, HeaderValue::from_static("GLACIER"));
        let expected = [("expires", "0"), ("x-amz-meta-city", "Zürich")];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(Head(headers).metadata(), BTreeMap::from(expected));
    }
}
