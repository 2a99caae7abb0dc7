//! Responses of operations on objects.

use bytes::Bytes;
use cairn_types::checksum::{ChecksumKind, ObjectChecksum};
use cairn_types::etag::ETag;
use cairn_types::namespace::data::{Committed, Deleted};
use cairn_types::object::{Content, ObjectVersion};
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};

use super::versions::{
    delete_marker_version, set_committed_version, set_delete_marker, set_read_version, set_version,
};
use super::{document, empty, set};
use crate::checksum;
use crate::date::{format_http_date, format_iso8601_seconds};
use crate::error::S3Error;
use crate::input::{ReadObjectInput, ReadPlan, kind_name};
use crate::xml::writer::XmlWriter;

/// `Content-Type` of objects that were stored without one.
pub(super) const DEFAULT_TYPE: &str = "binary/octet-stream";

/// Room for the headers of a response about an object, including those that the gateway adds later.
const USUAL_HEADER_COUNT: usize = 16;

pub(super) const CHECKSUM_TYPE: HeaderName = HeaderName::from_static("x-amz-checksum-type");

/// Response of `DeleteObjects`.
#[derive(Debug)]
pub struct DeleteObjectsOutput {
    /// Whether the response lists only the deletions that failed.
    pub quiet: bool,
    /// Result of each entry, in request order.
    pub entries: Vec<DeletedEntry>,
}

/// Result of one entry of `DeleteObjects`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeletedEntry {
    /// The object or version does not exist any more, or a delete marker hides it.
    Deleted {
        /// Key in the entry.
        key: String,
        /// Version id in the request.
        version: Option<NamedVersion>,
        /// Effect of the deletion.
        outcome: Deleted,
    },
    /// The deletion failed.
    Failed {
        /// Key in the entry.
        key: String,
        /// Version id in the request, possibly malformed.
        version: Option<String>,
        /// Reason for the failure.
        error: S3Error,
    },
}

/// Returns the head of a `GetObject` or `HeadObject` response: 200 or 206 with `Content-Length`, or 304.
///
/// The body of a `GetObject` response contains the bytes in `plan.range(object.len)`.
pub fn object_head(
    input: &ReadObjectInput,
    plan: &ReadPlan,
    object: &ObjectVersion,
) -> Response<()> {
    let mut response = Response::new(());
    *response.status_mut() = match plan {
        ReadPlan::NotModified => StatusCode::NOT_MODIFIED,
        ReadPlan::Whole | ReadPlan::Part { range: None, .. } => StatusCode::OK,
        ReadPlan::Range(_) | ReadPlan::Part { range: Some(_), .. } => StatusCode::PARTIAL_CONTENT,
    };
    let headers = response.headers_mut();
    headers.reserve(USUAL_HEADER_COUNT);
    set_etag(headers, &object.etag);
    set(
        headers,
        header::LAST_MODIFIED,
        &format_http_date(object.last_modified),
    );
    set_read_version(headers, input.version, object);
    headers.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    set_stored_headers(headers, object, input);
    if *plan == ReadPlan::NotModified {
        return response;
    }
    let range = plan.range(object.len);
    let len = range.map_or(0, |range| range.len);
    headers.insert(header::CONTENT_LENGTH, HeaderValue::from(len));
    if let (ReadPlan::Range(_) | ReadPlan::Part { .. }, Some(range)) = (plan, range) {
        let text = range.content_range(object.len);
        set(headers, header::CONTENT_RANGE, &text);
    }
    // The checksum covers the whole object, so omit it from a partial response. Clients would compare it with
    // the bytes that they receive and report a mismatch.
    let is_whole = match plan {
        ReadPlan::Whole => true,
        ReadPlan::Range(range) => range.len == object.len,
        ReadPlan::Part { part_count, .. } => *part_count == 1,
        ReadPlan::NotModified => false,
    };
    if let Some(checksum) = object
        .checksum
        .as_ref()
        .filter(|_| is_whole && input.includes_checksum)
    {
        // The parts of a version in a cold tier, or at the source of an import, show only in its ETag.
        let count = match part_count(&object.content) {
            0 => object.etag.part_count(),
            count => count,
        };
        set_checksum(headers, checksum, count);
    }
    if let ReadPlan::Part { part_count, .. } = plan {
        let name = HeaderName::from_static("x-amz-mp-parts-count");
        headers.insert(name, HeaderValue::from(*part_count));
    }
    response
}

/// Sets the checksum headers of a response that contains one part of `object`.
pub fn set_part_checksum(headers: &mut HeaderMap, part: &ObjectChecksum, object: &ObjectVersion) {
    let of_whole = object.checksum.as_ref();
    let kind = of_whole.map_or(part.kind, |checksum| checksum.kind);
    let name = checksum::header_name(part.checksum.algorithm());
    let value = checksum::encode(&part.checksum);
    set(headers, HeaderName::from_static(name), &value);
    set(headers, CHECKSUM_TYPE, kind_name(kind));
}

/// Returns the response of `PutObject`.
pub fn object_stored(committed: &Committed) -> Response<Bytes> {
    let mut response = empty(StatusCode::OK);
    let headers = response.headers_mut();
    headers.reserve(USUAL_HEADER_COUNT);
    set_etag(headers, &committed.etag);
    set_committed_version(headers, committed);
    if let Some(checksum) = &committed.checksum {
        set_checksum(headers, checksum, committed.etag.part_count());
    }
    response
}

/// Returns the response of `DeleteObject`. `named` is the version id in the request.
pub fn object_deleted(named: Option<NamedVersion>, outcome: Deleted) -> Response<Bytes> {
    let mut response = empty(StatusCode::NO_CONTENT);
    let headers = response.headers_mut();
    let marker = delete_marker_version(named, outcome);
    if marker.is_some() {
        set_delete_marker(headers);
    }
    if let Some(version) = named.or(marker) {
        set_version(headers, version);
    }
    response
}

/// Returns the root element of a `CopyObject` response. Pass the element to `xml_response`, or stream it as
/// the body of a response from `xml_head`.
pub fn object_copied(committed: &Committed) -> String {
    let mut xml = XmlWriter::fragment();
    xml.open_root("CopyObjectResult");
    write_copy(
        &mut xml,
        &committed.etag,
        committed.last_modified,
        committed.checksum.as_ref(),
    );
    xml.close("CopyObjectResult");
    xml.finish()
}

impl DeleteObjectsOutput {
    /// Returns the response.
    pub fn to_response(&self) -> Response<Bytes> {
        let mut xml = XmlWriter::with_root("DeleteResult");
        for entry in &self.entries {
            match entry {
                DeletedEntry::Deleted { .. } if self.quiet => {}
                DeletedEntry::Deleted {
                    key,
                    version,
                    outcome,
                } => write_deleted(&mut xml, key, *version, *outcome),
                DeletedEntry::Failed {
                    key,
                    version,
                    error,
                } => {
                    xml.open("Error");
                    xml.text("Key", key);
                    xml.optional_text("VersionId", version.as_deref());
                    xml.text("Code", error.code().name());
                    xml.text("Message", error.message());
                    xml.close("Error");
                }
            }
        }
        document(xml)
    }
}

fn write_deleted(xml: &mut XmlWriter, key: &str, named: Option<NamedVersion>, outcome: Deleted) {
    xml.open("Deleted");
    xml.text("Key", key);
    if let Some(version) = named {
        xml.value("VersionId", &version);
    }
    if let Some(marker) = delete_marker_version(named, outcome) {
        xml.text("DeleteMarker", "true");
        xml.value("DeleteMarkerVersionId", &marker);
    }
    xml.close("Deleted");
}

/// Writes the elements of a `CopyObject` or `UploadPartCopy` result.
pub(super) fn write_copy(
    xml: &mut XmlWriter,
    etag: &ETag,
    last_modified: Timestamp,
    checksum: Option<&ObjectChecksum>,
) {
    xml.text("ETag", &format!("\"{etag}\""));
    xml.text("LastModified", &format_iso8601_seconds(last_modified));
    if let Some(checksum) = checksum {
        write_checksum(xml, checksum, etag.part_count());
    }
}

/// Writes the elements of a checksum and its type.
pub(super) fn write_checksum(xml: &mut XmlWriter, checksum: &ObjectChecksum, part_count: u16) {
    let name = checksum::element_name(checksum.checksum.algorithm());
    xml.text(name, &checksum_text(checksum, part_count));
    xml.text("ChecksumType", kind_name(checksum.kind));
}

pub(super) fn set_etag(headers: &mut HeaderMap, etag: &ETag) {
    set(headers, header::ETAG, &format!("\"{etag}\""));
}

pub(super) fn set_checksum(headers: &mut HeaderMap, checksum: &ObjectChecksum, part_count: u16) {
    let name = checksum::header_name(checksum.checksum.algorithm());
    set(
        headers,
        HeaderName::from_static(name),
        &checksum_text(checksum, part_count),
    );
    set(headers, CHECKSUM_TYPE, kind_name(checksum.kind));
}

/// Returns the text of a checksum. The text of a composite checksum ends with the number of parts.
fn checksum_text(checksum: &ObjectChecksum, part_count: u16) -> String {
    let text = checksum::encode(&checksum.checksum);
    match checksum.kind {
        ChecksumKind::Composite => format!("{text}-{part_count}"),
        ChecksumKind::FullObject => text,
    }
}

pub(super) fn part_count(content: &Content) -> u16 {
    let count = content.shown_parts().map_or(0, <[_]>::len);
    u16::try_from(count).unwrap_or(u16::MAX)
}

/// Sets the headers stored with the object. Values in `input.overrides` replace the stored ones.
fn set_stored_headers(headers: &mut HeaderMap, object: &ObjectVersion, input: &ReadObjectInput) {
    let overrides = &input.overrides;
    let stored = &object.headers;
    let rows = [
        (
            header::CONTENT_TYPE,
            Some(stored.content_type.as_deref().unwrap_or(DEFAULT_TYPE)),
            &overrides.content_type,
        ),
        (
            header::CONTENT_ENCODING,
            stored.content_encoding.as_deref(),
            &overrides.content_encoding,
        ),
        (
            header::CONTENT_LANGUAGE,
            stored.content_language.as_deref(),
            &overrides.content_language,
        ),
        (
            header::CONTENT_DISPOSITION,
            stored.content_disposition.as_deref(),
            &overrides.content_disposition,
        ),
        (
            header::CACHE_CONTROL,
            stored.cache_control.as_deref(),
            &overrides.cache_control,
        ),
        (
            header::EXPIRES,
            stored.expires.as_deref(),
            &overrides.expires,
        ),
    ];
    for (name, own, requested) in rows {
        match (requested, own) {
            (Some(requested), _) => {
                headers.insert(name, requested.clone());
            }
            (None, Some(own)) => set(headers, name, own),
            (None, None) => {}
        }
    }
    if let Some(location) = &stored.website_redirect {
        let name = HeaderName::from_static("x-amz-website-redirect-location");
        set(headers, name, location);
    }
    if stored.storage_class != StorageClass::Standard {
        let name = HeaderName::from_static("x-amz-storage-class");
        set(headers, name, stored.storage_class.name());
    }
    for (name, value) in &stored.user {
        let name = format!("x-amz-meta-{name}");
        let value = HeaderValue::from_bytes(&input.metadata_encoding.encode(value));
        if let (Ok(name), Ok(value)) = (HeaderName::from_bytes(name.as_bytes()), value) {
            headers.insert(name, value);
        }
    }
}
