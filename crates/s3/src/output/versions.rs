//! Responses about versions, and version ids in other responses.

use bytes::Bytes;
use cairn_types::namespace::data::{Committed, Deleted, ListedVersion};
use cairn_types::object::ObjectVersion;
use cairn_types::version::{NamedVersion, Versioning};
use http::{HeaderMap, HeaderName, HeaderValue, Response};

use super::list_objects::{write_list_parameters, write_prefixes};
use super::listed_metadata::{ListedMetadata, write_metadata};
use super::restore::{RestoreStatus, write_restore};
use super::{Owners, document, set};
use crate::date::{format_iso8601, format_iso8601_seconds};
use crate::input::{KeyEncoding, ListVersionsInput, kind_name};
use crate::xml::writer::XmlWriter;

const VERSION_ID: HeaderName = HeaderName::from_static("x-amz-version-id");
const SOURCE_VERSION_ID: HeaderName = HeaderName::from_static("x-amz-copy-source-version-id");
const DELETE_MARKER: HeaderName = HeaderName::from_static("x-amz-delete-marker");

/// Response of `ListObjectVersions`.
#[derive(Debug)]
pub struct ListVersionsOutput<'a> {
    /// Parsed request.
    pub input: &'a ListVersionsInput,
    /// Owners of the versions.
    pub owners: Owners,
    /// Listed versions and delete markers, by key, newest first.
    pub versions: &'a [ListedVersion],
    /// Restores of the rows, in their order; empty unless requested.
    pub restores: Vec<Option<RestoreStatus>>,
    /// Metadata of the rows, in their order; empty unless requested.
    pub metadata: Vec<ListedMetadata>,
    /// Common prefixes in ascending order.
    pub common_prefixes: &'a [String],
    /// Key marker and version marker of the next page, or `None` on the last page.
    pub next: Option<(&'a str, Option<NamedVersion>)>,
}

/// Returns the response of `GetBucketVersioning`. It is empty if versioning was never configured.
pub fn bucket_versioning(
    versioning: Option<Versioning>,
    names_mfa_delete: bool,
) -> Response<Bytes> {
    let mut xml = XmlWriter::with_root("VersioningConfiguration");
    let status = versioning.map(|versioning| match versioning {
        Versioning::Enabled => "Enabled",
        Versioning::Suspended => "Suspended",
    });
    xml.optional_text("Status", status);
    xml.optional_text("MfaDelete", names_mfa_delete.then_some("Disabled"));
    document(xml)
}

impl ListVersionsOutput<'_> {
    /// Returns the response.
    pub fn to_response(&self) -> Response<Bytes> {
        let input = self.input;
        let encode = |text: &str| input.encoding.text(text);
        let mut xml = XmlWriter::with_root("ListVersionsResult");
        xml.text("Name", input.bucket.as_str());
        xml.text("Prefix", &encode(&input.prefix));
        xml.text("KeyMarker", &encode(&input.key_marker));
        xml.text("VersionIdMarker", &version_text(input.version_marker));
        if let Some((key, version)) = self.next {
            xml.text("NextKeyMarker", &encode(key));
            if version.is_some() {
                xml.text("NextVersionIdMarker", &version_text(version));
            }
        }
        xml.value("MaxKeys", &input.limit);
        write_list_parameters(&mut xml, &input.delimiter, input.encoding);
        xml.value("IsTruncated", &self.next.is_some());
        for (at, version) in self.versions.iter().enumerate() {
            let restore = self.restores.get(at).copied().flatten();
            let metadata = self.metadata.get(at);
            write_version(
                &mut xml,
                version,
                restore,
                input.encoding,
                &self.owners,
                metadata,
            );
        }
        write_prefixes(&mut xml, self.common_prefixes, input.encoding);
        document(xml)
    }
}

/// Sets the header with the version id of a copy's source. `named` is the version id in the request.
pub fn set_copied_version(
    headers: &mut HeaderMap,
    named: Option<NamedVersion>,
    object: &ObjectVersion,
) {
    if let Some(version) = reported_version(named, object) {
        set(headers, SOURCE_VERSION_ID, &version.to_string());
    }
}

/// Sets the header with the id of a newly created version. A null version, created while versioning is off or
/// suspended, gets no header.
pub fn set_committed_version(headers: &mut HeaderMap, committed: &Committed) {
    if !committed.is_null {
        set(headers, VERSION_ID, &committed.version.to_string());
    }
}

/// Sets the header with the id of the version that a read returns. `named` is the version id in the request.
pub(super) fn set_read_version(
    headers: &mut HeaderMap,
    named: Option<NamedVersion>,
    object: &ObjectVersion,
) {
    if let Some(version) = reported_version(named, object) {
        set_version(headers, version);
    }
}

/// Sets the header `x-amz-version-id`.
pub fn set_version(headers: &mut HeaderMap, version: NamedVersion) {
    set(headers, VERSION_ID, &version.to_string());
}

/// Sets `x-amz-delete-marker: true`, for responses about a delete marker.
pub fn set_delete_marker(headers: &mut HeaderMap) {
    headers.insert(DELETE_MARKER, HeaderValue::from_static("true"));
}

/// Returns the version id of the delete marker that a deletion created or removed.
pub(super) fn delete_marker_version(
    named: Option<NamedVersion>,
    deleted: Deleted,
) -> Option<NamedVersion> {
    match deleted {
        Deleted::Marked { version, is_null } => Some(NamedVersion::of(version, is_null)),
        Deleted::Removed { is_marker: true } => named,
        Deleted::Removed { is_marker: false } | Deleted::Missing | Deleted::Refused(_) => None,
    }
}

/// Returns the version id to report to a reader. The null version is reported only if the request names it,
/// because clients expect no version id in buckets that never had versioning.
fn reported_version(named: Option<NamedVersion>, object: &ObjectVersion) -> Option<NamedVersion> {
    let version = NamedVersion::of(object.version, object.is_null);
    (named.is_some() || !object.is_null).then_some(version)
}

fn version_text(version: Option<NamedVersion>) -> String {
    version.map_or_default(|version| version.to_string())
}

fn write_version(
    xml: &mut XmlWriter,
    listed: &ListedVersion,
    restore: Option<RestoreStatus>,
    encoding: KeyEncoding,
    owners: &Owners,
    metadata: Option<&ListedMetadata>,
) {
    let element = match listed.object {
        Some(_) => "Version",
        None => "DeleteMarker",
    };
    xml.open(element);
    xml.text("Key", &encoding.text(listed.key.as_str()));
    xml.value(
        "VersionId",
        &NamedVersion::of(listed.version, listed.is_null),
    );
    xml.value("IsLatest", &listed.is_latest);
    // An imported history keeps the precision of its source. A version that has not arrived yet has no order.
    let state = listed.replication.as_ref();
    let is_imported =
        listed.version.order().get() == 0 || state.is_some_and(|state| state.origin.is_imported());
    let format = if is_imported {
        format_iso8601
    } else {
        format_iso8601_seconds
    };
    xml.text("LastModified", &format(listed.last_modified));
    if let Some(object) = &listed.object {
        xml.text("ETag", &format!("\"{}\"", object.etag));
        if let Some((algorithm, kind)) = object.checksum {
            xml.text("ChecksumAlgorithm", algorithm.name());
            xml.text("ChecksumType", kind_name(kind));
        }
        xml.value("Size", &object.len);
        xml.text("StorageClass", object.storage_class.name());
    }
    owners
        .of(listed.owner.as_ref())
        .write_as_owner(xml, owners.dialect);
    write_restore(xml, restore);
    write_metadata(xml, metadata);
    xml.close(element);
}
