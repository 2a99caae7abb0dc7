//! Resources that actions apply to.

use std::borrow::Cow;
use std::fmt;

use cairn_types::name::{BucketName, ObjectKey};

/// Resource that an action applies to. It borrows the same bucket name and key that are used to query the
/// metadata, so authorization and execution cannot interpret a request differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The S3 service itself, for example to list buckets.
    Service,
    /// A bucket, which need not exist.
    Bucket(&'a BucketName),
    /// An object in a bucket. The object and the bucket do not have to exist.
    Object(&'a BucketName, &'a ObjectKey),
    /// A resource of another service, by its ARN; `*` if the action concerns no single resource.
    Arn(&'a str),
}

impl<'a> Resource<'a> {
    /// Returns the last field of an S3 ARN, or the whole of another ARN.
    pub(crate) fn name(self) -> Cow<'a, str> {
        match self {
            Self::Service => "*".into(),
            Self::Bucket(bucket) => bucket.as_str().into(),
            Self::Object(bucket, key) => [bucket.as_str(), key.as_str()].join("/").into(),
            Self::Arn(arn) => arn.into(),
        }
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Arn(arn) => f.write_str(arn),
            _ => write!(f, "arn:aws:s3:::{}", self.name()),
        }
    }
}

/// Kind of resource that an action or an ACL belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum ResourceKind {
    Bucket,
    Object,
}
