//! Responses of operations on multipart uploads.

use bytes::Bytes;
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::etag::ETag;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::{Committed, ListedPart, UploadInfo};
use cairn_types::time::Timestamp;
use http::{HeaderName, Response, StatusCode};

use super::object::{CHECKSUM_TYPE, set_checksum, set_etag, write_checksum, write_copy};
use super::{Owner, document, empty, set};
use crate::checksum;
use crate::date::format_iso8601_seconds;
use crate::dialect::Dialect;
use crate::input::{ListPartsInput, UploadInput, kind_name};
use crate::xml::writer::XmlWriter;

/// Response of `CompleteMultipartUpload`.
#[derive(Debug)]
pub struct CompleteUploadOutput<'a> {
    /// URL of the object.
    pub location: &'a str,
    /// Bucket that the request addresses.
    pub bucket: &'a BucketName,
    /// Key that the request addresses.
    pub key: &'a ObjectKey,
    /// Version that the upload created.
    pub committed: &'a Committed,
}

/// Response of `ListParts`.
#[derive(Debug)]
pub struct ListPartsOutput<'a> {
    /// Parsed request.
    pub input: &'a ListPartsInput,
    /// Metadata of the upload.
    pub info: &'a UploadInfo,
    /// Account that started the upload.
    pub initiator: Owner,
    /// Owner of the future object.
    pub owner: Owner,
    /// Dialect of the response. It determines whether the owner's display name is included.
    pub dialect: Dialect,
    /// Listed parts, by number.
    pub parts: &'a [ListedPart],
    /// Whether more parts follow this page.
    pub truncated: bool,
}

/// Returns the response of `CreateMultipartUpload`.
pub fn upload_created(
    target: &UploadInput,
    checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
) -> Response<Bytes> {
    let mut xml = XmlWriter::with_root("InitiateMultipartUploadResult");
    xml.text("Bucket", target.bucket.as_str());
    xml.text("Key", target.key.as_str());
    xml.value("UploadId", &target.upload);
    let mut response = document(xml);
    if let Some((algorithm, kind)) = checksum {
        let headers = response.headers_mut();
        let name = HeaderName::from_static("x-amz-checksum-algorithm");
        set(headers, name, algorithm.name());
        set(headers, CHECKSUM_TYPE, kind_name(kind));
    }
    response
}

/// Returns the response of `UploadPart`. It contains the part's checksum, but no checksum type.
pub fn part_stored(etag: &ETag, checksum: Option<&ObjectChecksum>) -> Response<Bytes> {
    let mut response = empty(StatusCode::OK);
    let headers = response.headers_mut();
    set_etag(headers, etag);
    if let Some(checksum) = checksum {
        set_checksum(headers, checksum, 0);
        headers.remove(CHECKSUM_TYPE);
    }
    response
}

/// Returns the root element of an `UploadPartCopy` response. Pass the element to `xml_response`, or stream it
/// as the body of a response from `xml_head`.
pub fn part_copied(
    etag: &ETag,
    last_modified: Timestamp,
    checksum: Option<&ObjectChecksum>,
) -> String {
    let mut xml = XmlWriter::fragment();
    xml.open_root("CopyPartResult");
    write_copy(&mut xml, etag, last_modified, None);
    if let Some(checksum) = checksum {
        write_checksum_value(&mut xml, checksum);
    }
    xml.close("CopyPartResult");
    xml.finish()
}

/// Returns the response of `AbortMultipartUpload`.
pub fn upload_aborted() -> Response<Bytes> {
    empty(StatusCode::NO_CONTENT)
}

impl CompleteUploadOutput<'_> {
    /// Returns the root element of the response, without the XML declaration.
    pub fn to_element(&self) -> String {
        let mut xml = XmlWriter::fragment();
        xml.open_root("CompleteMultipartUploadResult");
        xml.text("Location", self.location);
        xml.text("Bucket", self.bucket.as_str());
        xml.text("Key", self.key.as_str());
        xml.text("ETag", &format!("\"{}\"", self.committed.etag));
        if let Some(checksum) = &self.committed.checksum {
            write_checksum(&mut xml, checksum, self.committed.etag.part_count());
        }
        xml.close("CompleteMultipartUploadResult");
        xml.finish()
    }
}

impl ListPartsOutput<'_> {
    /// Returns the response.
    pub fn to_response(&self) -> Response<Bytes> {
        let target = &self.input.target;
        let mut xml = XmlWriter::with_root("ListPartsResult");
        xml.text("Bucket", target.bucket.as_str());
        let key = self.input.encoding.text(target.key.as_str());
        xml.text("Key", &key);
        xml.value("UploadId", &target.upload);
        self.initiator.write_as_initiator(&mut xml);
        self.owner.write_as_owner(&mut xml, self.dialect);
        xml.text("StorageClass", self.info.headers.storage_class.name());
        xml.value("PartNumberMarker", &self.input.after);
        let last = self.parts.last().map_or(0, |part| part.number);
        xml.value("NextPartNumberMarker", &last);
        xml.value("MaxParts", &self.input.limit);
        xml.optional_text("EncodingType", self.input.encoding.name());
        xml.value("IsTruncated", &self.truncated);
        if let Some((algorithm, kind)) = self.info.checksum {
            xml.text("ChecksumAlgorithm", algorithm.name());
            xml.text("ChecksumType", kind_name(kind));
        }
        for part in self.parts {
            write_part(&mut xml, part, self.info);
        }
        document(xml)
    }
}

/// Writes a part. Its checksum is shown only if the upload was created with an algorithm.
fn write_part(xml: &mut XmlWriter, part: &ListedPart, upload: &UploadInfo) {
    xml.open("Part");
    xml.value("PartNumber", &part.number);
    xml.text("LastModified", &format_iso8601_seconds(part.last_modified));
    xml.text("ETag", &format!("\"{}\"", part.etag));
    xml.value("Size", &part.len);
    if let Some(checksum) = &part.checksum
        && upload.checksum.is_some()
    {
        write_checksum_value(xml, checksum);
    }
    xml.close("Part");
}

/// Writes only the value of a checksum, without the checksum type or the suffix with the number of parts.
pub(super) fn write_checksum_value(xml: &mut XmlWriter, checksum: &ObjectChecksum) {
    let name = checksum::element_name(checksum.checksum.algorithm());
    xml.text(name, &checksum::encode(&checksum.checksum));
}
