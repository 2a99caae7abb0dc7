//! Properties of a version that a copy takes over, and the comparison of two versions.

use std::collections::{BTreeMap, BTreeSet};

use cairn_s3::uri::{encode, encode_path, encode_query};
use http::{HeaderValue, Method, StatusCode};

use super::bucket::Bucket;
use super::history::{History, Version};
use super::requests::{RewindError, S3Call, document, required};

pub(super) const CHECKSUM_TYPE: &str = "x-amz-checksum-type";
const ENCRYPTION: &str = "x-amz-server-side-encryption";
const KMS_KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const REDIRECT: &str = "x-amz-website-redirect-location";
const STORAGE_CLASS: &str = "x-amz-storage-class";

/// Stored headers besides the user's metadata.
const STORED_HEADERS: [&str; 7] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
    REDIRECT,
];

type Headers = BTreeMap<String, String>;

/// Version with its properties, as far as the caller may read them.
pub(super) struct Description<'a> {
    pub(super) key: &'a str,
    pub(super) version: &'a Version,
    /// Value for `x-amz-tagging`.
    pub(super) tags: Option<String>,
    /// Response to `HeadObject`.
    head: Headers,
    /// Headers that give a new object the same grants.
    acl: Headers,
}

impl<'a> Description<'a> {
    pub(super) async fn read(
        bucket: &Bucket<'_>,
        key: &'a str,
        version: &'a Version,
    ) -> Result<Self, RewindError> {
        let mut described = Self {
            key,
            version,
            tags: None,
            head: Headers::new(),
            acl: Headers::new(),
        };
        let head = described
            .request(bucket, Method::HEAD)
            .header("x-amz-checksum-mode", "ENABLED");
        let head = bucket.send(head).await.map_err(explain_head)?;
        described.head = head
            .headers()
            .iter()
            .map(|(name, value)| (name.to_string(), header_text(value)))
            .collect();
        let get = described.request(bucket, Method::GET);
        if described.header("x-amz-tagging-count").is_some() {
            let tagging = document(&bucket.send(get.clone().query("tagging", "")).await?);
            let tags = tagging.find_all(&["Tag"]).into_iter();
            let tags = tags.map(|tag| {
                (
                    tag.find("Key").unwrap_or_default(),
                    tag.find("Value").unwrap_or_default(),
                )
            });
            described.tags = Some(encode_query(tags));
        }
        if let Some(owner) = &bucket.acl_owner {
            described.acl = read_acl(bucket, owner, get.query("acl", "")).await?;
        }
        Ok(described)
    }

    pub(super) fn request(&self, bucket: &Bucket<'_>, method: Method) -> S3Call {
        bucket
            .object(method, self.key)
            .query("versionId", &self.version.id)
    }

    /// Starts a request that copies from this version to its own key.
    pub(super) fn copy(&self, bucket: &Bucket<'_>) -> S3Call {
        let call = bucket.object(Method::PUT, self.key);
        let source = format!(
            "{}?versionId={}",
            encode_path(&call.path),
            encode(&self.version.id)
        );
        call.header("x-amz-copy-source", source)
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.head.get(name).map(String::as_str)
    }

    pub(super) fn metadata(&self) -> Headers {
        let mut stored = self.head.clone();
        stored.retain(|name, _| {
            name.starts_with("x-amz-meta-") || STORED_HEADERS.contains(&name.as_str())
        });
        stored
    }

    /// Returns the algorithm in upper case, and the value.
    pub(super) fn checksum(&self) -> Option<(String, &str)> {
        let mut headers = self.head.iter().filter(|(name, _)| *name != CHECKSUM_TYPE);
        headers.find_map(|(name, value)| {
            Some((
                name.strip_prefix("x-amz-checksum-")?.to_ascii_uppercase(),
                value.as_str(),
            ))
        })
    }

    /// Adds the properties that `CopyObject` does not take from its source.
    pub(super) fn with_settings(&self, mut write: S3Call) -> S3Call {
        // The copy of a retrieved version must stay readable.
        let class = self
            .header("x-amz-restore")
            .is_none()
            .then_some(STORAGE_CLASS);
        for name in [ENCRYPTION, KMS_KEY, REDIRECT].into_iter().chain(class) {
            if let Some(value) = self.header(name) {
                write = write.header(name, value);
            }
        }
        write.headers.extend(self.acl.clone());
        write
    }

    /// Whether the key's current version is equal to a copy of this one. Storage classes are not compared, because
    /// lifecycle rules change them.
    pub(super) async fn is_current(
        &self,
        bucket: &Bucket<'_>,
        history: &History,
    ) -> Result<bool, RewindError> {
        let Some(current) = history
            .current
            .as_ref()
            .filter(|current| current.len == self.version.len)
        else {
            return Ok(false);
        };
        let current = match Description::read(bucket, self.key, current).await {
            Err(error) if error.status.is_client_error() => return Ok(false),
            result => result?,
        };
        // With SSE-KMS, each copy has another ETag.
        let has_same_content = current.version.etag == self.version.etag
            || current.header(KMS_KEY).is_some()
                && self.checksum().is_some()
                && current.checksum() == self.checksum();
        // The copy of a version that names no encryption gets the bucket's default.
        let has_same_key = self.header(ENCRYPTION).is_none() && bucket.has_default_encryption
            || current.header(KMS_KEY) == self.header(KMS_KEY);
        Ok(has_same_content
            && has_same_key
            && current.metadata() == self.metadata()
            && current.tags == self.tags
            && current.acl == self.acl)
    }

    /// Fails if the version is archived or its KMS key is unusable, which only a read reveals.
    pub(super) async fn check_readable(&self, bucket: &Bucket<'_>) -> Result<(), RewindError> {
        if self.version.len > 0
            && self
                .header(STORAGE_CLASS)
                .or(self.header(KMS_KEY))
                .is_some()
        {
            bucket
                .send(
                    self.request(bucket, Method::GET)
                        .header("range", "bytes=0-0"),
                )
                .await?;
        }
        Ok(())
    }
}

/// Returns the headers for the grants of a version and full control for the caller, who will own the copy. Returns no
/// headers if nobody else has a grant, or if the caller may not read the ACL.
async fn read_acl(
    bucket: &Bucket<'_>,
    bucket_owner: &str,
    request: S3Call,
) -> Result<Headers, RewindError> {
    let acl = match bucket.send(request).await {
        Err(error) if error.status == StatusCode::FORBIDDEN => return Ok(Headers::new()),
        result => document(&result?),
    };
    let full_control = |id: &str| ("FULL_CONTROL", format!("id=\"{id}\""));
    let mut grants = BTreeSet::from([full_control(bucket.caller.id())]);
    for grant in acl.find_all(&["Grant"]) {
        let grantee = match grant.find("URI") {
            Some(group) => format!("uri=\"{group}\""),
            None => format!("id=\"{}\"", required(grant, "ID")?),
        };
        grants.insert((required(grant, "Permission")?, grantee));
    }
    let mut headers = Headers::new();
    if grants.len() == 1 {
        return Ok(headers);
    }
    if grants == BTreeSet::from([bucket.caller.id(), bucket_owner].map(full_control)) {
        // Unlike the same grants, this also passes on the ownership under `BucketOwnerPreferred`.
        headers.insert(
            "x-amz-acl".to_owned(),
            "bucket-owner-full-control".to_owned(),
        );
        return Ok(headers);
    }
    for (permission, grantee) in grants {
        let name = format!(
            "x-amz-grant-{}",
            permission.to_ascii_lowercase().replace('_', "-")
        );
        headers
            .entry(name)
            .and_modify(|list| list.extend([", ", &grantee]))
            .or_insert(grantee);
    }
    Ok(headers)
}

/// Adds the message that the response to a HEAD request lacks.
fn explain_head(error: RewindError) -> RewindError {
    RewindError::refused(match error.status {
        StatusCode::BAD_REQUEST => {
            "the earlier version is encrypted with a client's key (SSE-C): copy it with that key"
        }
        StatusCode::FORBIDDEN => {
            "reading the earlier version is denied: it needs s3:GetObjectVersion"
        }
        StatusCode::NOT_FOUND => "the earlier version has just been removed",
        _ => return error,
    })
}

/// Decodes UTF-8, or else ISO 8859-1, in which the dialect `ceph` returns metadata.
fn header_text(value: &HeaderValue) -> String {
    let bytes = value.as_bytes();
    String::from_utf8(bytes.to_vec())
        .unwrap_or_else(|_| bytes.iter().copied().map(char::from).collect())
}
