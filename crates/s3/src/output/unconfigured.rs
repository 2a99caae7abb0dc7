//! Responses to requests for a bucket configuration that has not been set.
//!
//! Source: responses recorded from S3.

use bytes::Bytes;
use cairn_types::name::BucketName;
use http::Response;

use super::document;
use crate::code::Code;
use crate::error::S3Error;
use crate::operations::Operation;
use crate::xml::writer::XmlWriter;

/// Returns the default or empty document of the configuration that `operation` reads.
///
/// # Errors
/// A 404 if the configuration has no default: a specific code such as `MetadataConfigurationNotFound`, or
/// `NoSuchConfiguration` if the configuration is addressed by id.
pub fn unconfigured(operation: Operation, bucket: &BucketName) -> Result<Response<Bytes>, S3Error> {
    let missing = |code| Err(S3Error::new(code).detail("BucketName", bucket.as_str()));
    let empty_list = |root| Ok(flat_document(root, "IsTruncated", "false"));
    // The root elements are named as in the API reference, because the AWS SDK for Rust rejects other names.
    match operation {
        Operation::GetBucketAbac => Ok(flat_document("AbacStatus", "Status", "Disabled")),
        Operation::GetBucketDefaultStorageClass => Ok(flat_document(
            "DefaultStorageClassConfiguration",
            "DefaultStorageClass",
            "STANDARD",
        )),
        Operation::ListBucketAnalyticsConfigurations => {
            empty_list("ListBucketAnalyticsConfigurationResult")
        }
        Operation::ListBucketIntelligentTieringConfigurations => {
            empty_list("ListBucketIntelligentTieringConfigurationsOutput")
        }
        Operation::ListBucketInventoryConfigurations => {
            empty_list("ListInventoryConfigurationsResult")
        }
        Operation::GetBucketMetadataConfiguration => missing(Code::MetadataConfigurationNotFound),
        _ => Err(Code::NoSuchConfiguration.into()),
    }
}

/// Returns a document whose root contains one element, given as name and text.
fn flat_document(root: &'static str, name: &str, text: &str) -> Response<Bytes> {
    let mut xml = XmlWriter::with_root(root);
    xml.text(name, text);
    document(xml)
}
