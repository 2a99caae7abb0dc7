//! Resources that actions apply to.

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
}

/// Kind of resource that an action or an ACL belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum ResourceKind {
    Bucket,
    Object,
}
