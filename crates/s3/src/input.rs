//! Typed input of each operation, checked against the limits of S3.
//!
//! An input is parsed from the head of a request after routing and authentication. If the request has an XML
//! document, the `xml` module parses it first, and the input contains the result.
//!
//! Checks that need information from outside the request run later. For example,
//! `check_retention_is_in_future` needs the current time, and `resolve_grants` needs to look up accounts.

mod acl;
mod attributes;
mod buckets;
mod complete_upload;
mod conditions;
mod copy;
mod delete_objects;
mod encoding;
mod list_objects;
mod lock;
mod multipart;
mod number;
mod object_headers;
mod object_settings;
mod policy;
mod put_object;
mod range;
mod read_object;
mod rename;
mod request;
mod tag_rules;
mod tags;
mod usage;
mod versions;

pub use acl::{
    AclInput, GrantSource, PutBucketAclInput, PutObjectAclInput, parse_canned, resolve_grants,
    without_empty_grants,
};
pub use attributes::{ObjectAttribute, ObjectAttributesInput};
pub use buckets::{CreateBucketInput, ListBucketsInput};
pub use complete_upload::CompleteUploadInput;
pub use conditions::{IMPOSSIBLE_ETAG, ReadConditions, write_condition_name};
pub(crate) use conditions::{condition_time, etag_condition};
pub use copy::{
    CopyObjectInput, CopyRange, CopySource, MetadataDirective, UploadPartCopyInput,
    copy_source_path,
};
pub use delete_objects::{DeleteEntry, DeleteObjectsInput};
pub use encoding::KeyEncoding;
pub use list_objects::{
    ListObjectsInput, ListObjectsV2Input, ListUploadsInput, lists_restore_status,
};
pub use lock::{
    PutObjectLockInput, PutRetentionInput, bypasses_governance, check_retention_is_in_future,
    default_retention, object_lock,
};
pub(crate) use multipart::kind_name;
pub use multipart::{CreateUploadInput, ListPartsInput, UploadInput, UploadPartInput};
pub(crate) use number::page_len;
pub use object_headers::object_headers;
pub use object_settings::{ObjectInput, ObjectSettingsInput};
pub use policy::PutBucketPolicyInput;
pub use put_object::{DeleteObjectInput, PutObjectInput};
pub use range::{ByteRange, RangeSpec};
pub use read_object::{ReadObjectInput, ReadPlan, ResponseOverrides};
pub(crate) use rename::RENAME_SOURCE_HEADERS;
pub use rename::RenameObjectInput;
pub(crate) use request::header_text;
pub use request::{BucketInput, Request, check_expected_owner, check_expected_source_owner};
pub use tags::{
    PutBucketTaggingInput, PutObjectTaggingInput, TagChange, TaggingDirective, tags_of_bucket,
    tags_of_object,
};
pub use usage::{requests_statistics, requests_usage};
pub use versions::ListVersionsInput;

#[cfg(test)]
mod tests;
