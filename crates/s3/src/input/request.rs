//! Request from which all inputs are parsed.

use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::version::NamedVersion;
use http::HeaderMap;
use http::request::Parts;

use super::versions::named_version;
use crate::auth::Verified;
use crate::code::Code;
use crate::compatibility::Compatibility;
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::query::Query;
use crate::route::Route;

const VERSION_ID: &str = "versionId";

/// Routed request with a verified signature.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// Head of the request.
    pub parts: &'a Parts,
    /// Requested operation and resource.
    pub route: &'a Route,
    /// Result of authentication: the caller, and how the body is signed.
    pub verified: &'a Verified,
    /// Decisions in which S3 servers differ.
    pub compatibility: Compatibility,
}

/// Input of operations whose only argument is a bucket, such as `DeleteBucket` and `HeadBucket`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
}

impl BucketInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidBucketName` if the path contains no bucket.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        Ok(Self {
            bucket: request.bucket()?,
        })
    }
}

impl Request<'_> {
    /// Returns the dialect of the cluster.
    pub const fn dialect(&self) -> Dialect {
        self.compatibility.dialect()
    }

    pub(super) const fn headers(&self) -> &HeaderMap {
        &self.parts.headers
    }

    pub(super) const fn query(&self) -> &Query {
        &self.route.query
    }

    /// Returns the bucket that the request addresses.
    pub(super) fn bucket(&self) -> Result<BucketName, S3Error> {
        let bucket = self.route.target.bucket();
        bucket
            .cloned()
            .ok_or_else(|| S3Error::new(Code::InvalidBucketName))
    }

    /// Returns the bucket and the key that the request addresses.
    pub(super) fn object(&self) -> Result<(BucketName, ObjectKey), S3Error> {
        let key = self.route.target.key();
        let key = key.cloned().ok_or_else(|| S3Error::new(Code::InvalidURI))?;
        Ok((self.bucket()?, key))
    }

    /// Parses the version id in the query.
    pub(super) fn version(&self) -> Result<Option<NamedVersion>, S3Error> {
        match self.query().get(VERSION_ID) {
            None => Ok(None),
            Some("") => Err(S3Error::invalid_argument(
                VERSION_ID,
                "",
                "Version id cannot be the empty string",
            )),
            Some(text) => named_version(VERSION_ID, text).map(Some),
        }
    }

    /// Rejects a version id in an operation that does not address an existing version.
    pub(super) fn refuse_version(&self) -> Result<(), S3Error> {
        match self.query().get(VERSION_ID) {
            None => Ok(()),
            Some(text) => Err(S3Error::invalid_argument(
                VERSION_ID,
                text,
                "This operation does not accept a version-id.",
            )),
        }
    }

    /// Returns a header as text; `None` if it is missing.
    pub(super) fn header(&self, name: &'static str) -> Result<Option<String>, S3Error> {
        header_text(self.headers(), name)
    }
}

/// Returns all values of a header, joined with commas.
pub(crate) fn header_text(
    headers: &HeaderMap,
    name: &'static str,
) -> Result<Option<String>, S3Error> {
    let mut joined: Option<String> = None;
    for value in headers.get_all(name) {
        let text = std::str::from_utf8(value.as_bytes())
            .map_err(|_| S3Error::invalid_argument(name, "", "Header values must be UTF-8"))?;
        match &mut joined {
            None => joined = Some(text.trim().to_owned()),
            Some(joined) => {
                joined.push(',');
                joined.push_str(text.trim());
            }
        }
    }
    Ok(joined)
}

/// Compares `x-amz-expected-bucket-owner` with the ids of a bucket's owner.
///
/// # Errors
/// `AccessDenied` if the request expects another owner.
pub fn check_expected_owner(headers: &HeaderMap, owner: &[&str]) -> Result<(), S3Error> {
    check_owner(headers, "x-amz-expected-bucket-owner", owner)
}

/// Compares `x-amz-source-expected-bucket-owner` with the ids of the owner of a copy's source bucket.
///
/// # Errors
/// `AccessDenied` if the request expects another owner.
pub fn check_expected_source_owner(headers: &HeaderMap, owner: &[&str]) -> Result<(), S3Error> {
    check_owner(headers, "x-amz-source-expected-bucket-owner", owner)
}

fn check_owner(headers: &HeaderMap, name: &'static str, owner: &[&str]) -> Result<(), S3Error> {
    match header_text(headers, name)? {
        Some(expected) if !owner.contains(&&*expected) => Err(S3Error::new(Code::AccessDenied)),
        Some(_) | None => Ok(()),
    }
}
