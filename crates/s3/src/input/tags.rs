//! Tags in XML documents and in `x-amz-tagging`.

use std::collections::BTreeMap;

use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::tag::Tags;
use cairn_types::version::NamedVersion;

use super::request::Request;
use super::tag_rules::TagSource;
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::uri::{self, Plus};

const NAME: &str = "x-amz-tagging";

/// Input of `PutBucketTagging`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutBucketTaggingInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// New tags, at most 50, sorted. Keys repeat only if the dialect accepts that.
    pub tags: Vec<(String, String)>,
}

/// Input of `PutObjectTagging`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutObjectTaggingInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Key that the request addresses.
    pub key: ObjectKey,
    /// Requested version, or `None` for the newest version.
    pub version: Option<NamedVersion>,
    /// New tags, at most 10.
    pub tags: Tags,
}

/// Input of `TagResource` and `UntagResource`, which change some tags of a bucket and keep the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TagChange {
    /// Tags to set. A tag replaces an existing tag with the same key.
    Set(Tags),
    /// Keys of the tags to remove. They do not have to exist.
    Remove(Vec<String>),
}

/// Whether a copy gets the tags of the copied object or those in the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TaggingDirective {
    /// Tags of the copied object.
    Copy,
    /// Tags in the request.
    Replace(Tags),
}

impl PutBucketTaggingInput {
    /// Parses the input. `pairs` is the result of `parse_tagging`.
    ///
    /// # Errors
    /// `BadRequest` for more than 50 tags, `InvalidTag` for a malformed, reserved or repeated tag.
    pub fn parse(request: &Request<'_>, mut pairs: Vec<(String, String)>) -> Result<Self, S3Error> {
        let bucket = request.bucket()?;
        if request.dialect().accepts_repeated_tag_keys() && pairs.len() <= Tags::MAX_PER_BUCKET {
            for pair in &pairs {
                tags_of_bucket(vec![pair.clone()])?;
            }
        } else {
            tags_of_bucket(pairs.clone())?;
        }
        pairs.sort();
        Ok(Self {
            bucket,
            tags: pairs,
        })
    }
}

impl PutObjectTaggingInput {
    /// Parses the input. `pairs` is the result of `parse_tagging`.
    ///
    /// # Errors
    /// See `tags_of_object`; also `InvalidArgument` for a malformed version id.
    pub fn parse(request: &Request<'_>, pairs: Vec<(String, String)>) -> Result<Self, S3Error> {
        let (bucket, key) = request.object()?;
        Ok(Self {
            bucket,
            key,
            version: request.version()?,
            tags: tags_of_object(pairs, request.dialect())?,
        })
    }
}

impl TagChange {
    /// Parses the input of `TagResource`. `pairs` is the result of `parse_tag_resource`.
    ///
    /// # Errors
    /// `BadRequest` for more than 50 tags, `InvalidTag` for a malformed, reserved or repeated tag.
    pub fn set(pairs: Vec<(String, String)>) -> Result<Self, S3Error> {
        TagSource::TagResource.check(pairs).map(Self::Set)
    }

    /// Parses the input of `UntagResource`.
    pub fn remove(request: &Request<'_>) -> Self {
        let keys = request
            .query()
            .iter()
            .filter(|(name, _)| *name == "tagKeys");
        Self::Remove(keys.map(|(_, key)| key.to_owned()).collect())
    }

    /// Returns the tags of a bucket after the change.
    ///
    /// # Errors
    /// `BadRequest` if the bucket would have more than 50 tags.
    pub fn apply(&self, current: &Tags) -> Result<Tags, S3Error> {
        let mut tags: BTreeMap<&str, &str> = current.iter().collect();
        match self {
            Self::Set(new) => tags.extend(new.iter()),
            Self::Remove(keys) => tags.retain(|key, _| keys.iter().all(|removed| removed != key)),
        }
        let pairs = tags
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value.to_owned()));
        TagSource::TagResource.check(pairs.collect())
    }
}

impl TaggingDirective {
    /// Parses the directive of a copy.
    ///
    /// # Errors
    /// `InvalidArgument` for an unknown directive, and the errors of `header_tags`.
    pub(super) fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        match request.header("x-amz-tagging-directive")?.as_deref() {
            None | Some("COPY") => Ok(Self::Copy),
            Some("REPLACE") => header_tags(request).map(Self::Replace),
            Some(other) => Err(S3Error::invalid_argument(
                "x-amz-tagging-directive",
                other,
                "Unknown tagging directive.",
            )),
        }
    }
}

/// Creates the tags of a bucket, with the checks of `PutBucketTagging`.
///
/// # Errors
/// `BadRequest` for more than 50 tags, `InvalidTag` for a malformed, reserved or repeated tag.
pub fn tags_of_bucket(pairs: Vec<(String, String)>) -> Result<Tags, S3Error> {
    TagSource::PutBucketTagging.check(pairs)
}

/// Creates the tags of an object.
///
/// # Errors
/// `Dialect::too_many_tags` for more than 10 tags, `InvalidTag` for a malformed, reserved or repeated tag.
pub fn tags_of_object(pairs: Vec<(String, String)>, dialect: Dialect) -> Result<Tags, S3Error> {
    TagSource::Object(dialect).check(pairs)
}

/// Parses the tags of a new object from `x-amz-tagging`, which has the format of a query.
///
/// # Errors
/// `InvalidArgument` for malformed URL encoding and repeated keys, and the errors of `tags_of_object`.
pub(super) fn header_tags(request: &Request<'_>) -> Result<Tags, S3Error> {
    let text = request.header(NAME)?.unwrap_or_default();
    let malformed = || {
        S3Error::invalid_argument(
            NAME,
            &text,
            "The header 'x-amz-tagging' shall be encoded as UTF-8 then URLEncoded URL query parameters without tag name \
             duplicates.",
        )
    };
    let mut pairs: Vec<(String, String)> = Vec::new();
    for pair in text.split('&').filter(|pair| !pair.is_empty()) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let decode = |text| uri::decode(text, Plus::Space).map_err(|_| malformed());
        let key = decode(key)?;
        let value = decode(value)?;
        // This search is quadratic, but the length limits of headers and form fields keep it short.
        if pairs.iter().any(|(known, _)| *known == key) {
            return Err(malformed());
        }
        pairs.push((key, value));
    }
    tags_of_object(pairs, request.dialect())
}
