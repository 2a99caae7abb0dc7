//! Settings of new objects (ACL, tags and lock), and the input of operations that access one setting of an
//! existing object.

use cairn_types::lock::ObjectLock;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::tag::Tags;
use cairn_types::version::NamedVersion;

use super::acl::AclInput;
use super::lock::object_lock;
use super::request::Request;
use super::tags::header_tags;
use crate::error::S3Error;

/// Input of operations whose only argument in the URL is an object version: `GetObjectAcl`,
/// `GetObjectTagging`, `DeleteObjectTagging`, `GetObjectRetention`, `GetObjectLegalHold` and
/// `PutObjectLegalHold`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Key that the request addresses.
    pub key: ObjectKey,
    /// Requested version, or `None` for the newest version.
    pub version: Option<NamedVersion>,
}

/// Settings of a new object in the headers of `PutObject`, `CreateMultipartUpload` and `CopyObject`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ObjectSettingsInput {
    /// ACL from `x-amz-acl` or `x-amz-grant-*`.
    pub acl: AclInput,
    /// Tags. `CopyObject` uses them only if its tagging directive is `REPLACE`.
    pub tags: Tags,
    /// Object lock. Whether its retention ends in the future is not checked yet.
    pub lock: ObjectLock,
}

impl ObjectInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidURI` if the path contains no key, `InvalidArgument` for a malformed version id.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        let (bucket, key) = request.object()?;
        Ok(Self {
            bucket,
            key,
            version: request.version()?,
        })
    }
}

impl ObjectSettingsInput {
    /// Parses the headers with the ACL, the tags and the lock.
    ///
    /// # Errors
    /// An invalid ACL, tag or lock.
    pub(super) fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        Ok(Self {
            acl: AclInput::parse(request)?,
            tags: header_tags(request)?,
            lock: object_lock(request)?,
        })
    }
}
