//! Responses of operations on buckets.

use bytes::Bytes;
use cairn_types::name::BucketName;
use cairn_types::namespace::root::BucketEntry;
use http::{HeaderName, Response, StatusCode, header};

use super::{Owner, document, empty, set, set_content_type};
use crate::date::format_iso8601_seconds;
use crate::dialect::Dialect;
use crate::input::ListBucketsInput;
use crate::list_token;
use crate::xml::writer::XmlWriter;

const BUCKET_ARN: HeaderName = HeaderName::from_static("x-amz-bucket-arn");

/// Response of `ListBuckets`.
#[derive(Debug)]
pub struct ListBucketsOutput<'a> {
    /// Parsed request.
    pub input: &'a ListBucketsInput,
    /// Owner of the buckets.
    pub owner: Owner,
    /// Dialect of the response. It determines whether the owner's display name is included.
    pub dialect: Dialect,
    /// Listed buckets, by name.
    pub entries: &'a [BucketEntry],
    /// Whether more buckets follow this page.
    pub truncated: bool,
    /// Region of all buckets.
    pub region: &'a str,
}

impl ListBucketsOutput<'_> {
    /// Returns the response.
    pub fn to_response(&self) -> Response<Bytes> {
        let mut xml = XmlWriter::with_root("ListAllMyBucketsResult");
        self.owner.write_as_owner(&mut xml, self.dialect);
        xml.open("Buckets");
        for entry in self.entries {
            xml.open("Bucket");
            xml.text("Name", entry.name.as_str());
            xml.text("CreationDate", &format_iso8601_seconds(entry.created));
            xml.text("BucketRegion", self.region);
            xml.text("BucketArn", &arn(&entry.name));
            xml.close("Bucket");
        }
        xml.close("Buckets");
        if let Some(last) = self.entries.last().filter(|_| self.truncated) {
            let token = list_token::encode(None, last.name.as_str());
            xml.text("ContinuationToken", &token);
        }
        if !self.input.prefix.is_empty() {
            xml.text("Prefix", &self.input.prefix);
        }
        document(xml)
    }
}

/// Returns the response of `CreateBucket`.
pub fn bucket_created(bucket: &BucketName) -> Response<Bytes> {
    let mut response = empty(StatusCode::OK);
    set(
        response.headers_mut(),
        header::LOCATION,
        &format!("/{bucket}"),
    );
    set(response.headers_mut(), BUCKET_ARN, &arn(bucket));
    response
}

/// Returns the response of `DeleteBucket`.
pub fn bucket_deleted() -> Response<Bytes> {
    empty(StatusCode::NO_CONTENT)
}

/// Returns the response of operations that change a setting of a bucket, except its policy and tags.
pub fn bucket_configured() -> Response<Bytes> {
    empty(StatusCode::OK)
}

/// Returns the response of `HeadBucket`. The gateway adds the region header, because a 403 needs it too.
pub fn bucket_head(bucket: &BucketName) -> Response<Bytes> {
    let mut response = empty(StatusCode::OK);
    let headers = response.headers_mut();
    set(headers, BUCKET_ARN, &arn(bucket));
    set(
        headers,
        HeaderName::from_static("x-amz-access-point-alias"),
        "false",
    );
    set_content_type(headers);
    response
}

/// Returns the response of `GetBucketLocation`. As in S3, the location is empty for `us-east-1`.
pub fn bucket_location(region: &str) -> Response<Bytes> {
    if region == "us-east-1" {
        return document(XmlWriter::with_empty_root("LocationConstraint"));
    }
    let mut xml = XmlWriter::with_root("LocationConstraint");
    xml.characters(region);
    document(xml)
}

fn arn(bucket: &BucketName) -> String {
    format!("arn:aws:s3:::{bucket}")
}
