//! Responses of `ListObjects`, `ListObjectsV2` and `ListMultipartUploads`.

use bytes::Bytes;
use cairn_types::id::UploadId;
use cairn_types::namespace::data::{ListedObject, ListedUpload};
use http::Response;

use super::listed_metadata::{ListedMetadata, write_metadata};
use super::restore::{RestoreStatus, write_restore};
use super::{Owners, document};
use crate::date::format_iso8601_seconds;
use crate::input::{
    KeyEncoding, ListObjectsInput, ListObjectsV2Input, ListUploadsInput, kind_name,
};
use crate::list_token;
use crate::xml::writer::XmlWriter;

/// Response of `ListObjects`.
#[derive(Debug)]
pub struct ListObjectsOutput<'a> {
    /// Parsed request.
    pub input: &'a ListObjectsInput,
    /// Owners of the objects.
    pub owners: Owners,
    /// Listed objects, by key.
    pub objects: &'a [ListedObject],
    /// Restores of the rows, in their order; empty unless requested.
    pub restores: Vec<Option<RestoreStatus>>,
    /// Common prefixes in ascending order.
    pub common_prefixes: &'a [String],
    /// Key or common prefix after which the next page starts, or `None` on the last page.
    pub next: Option<&'a str>,
}

/// Response of `ListObjectsV2`.
#[derive(Debug)]
pub struct ListObjectsV2Output<'a> {
    /// Parsed request.
    pub input: &'a ListObjectsV2Input,
    /// Owners of the objects, written only for `fetch-owner=true`.
    pub owners: Owners,
    /// Listed objects, by key.
    pub objects: &'a [ListedObject],
    /// Restores of the rows, in their order; empty unless requested.
    pub restores: Vec<Option<RestoreStatus>>,
    /// Metadata of the rows, in their order; empty unless requested.
    pub metadata: Vec<ListedMetadata>,
    /// Common prefixes in ascending order.
    pub common_prefixes: &'a [String],
    /// Key or common prefix after which the next page starts, or `None` on the last page.
    pub next: Option<&'a str>,
}

/// Response of `ListMultipartUploads`.
#[derive(Debug)]
pub struct ListUploadsOutput<'a> {
    /// Parsed request.
    pub input: &'a ListUploadsInput,
    /// Accounts that started the uploads or will own the objects.
    pub owners: Owners,
    /// Listed uploads, by key and then by time.
    pub uploads: &'a [ListedUpload],
    /// Common prefixes in ascending order.
    pub common_prefixes: &'a [String],
    /// Key marker and upload marker of the next page, or `None` on the last page.
    pub next: Option<(&'a str, Option<UploadId>)>,
}

impl ListObjectsOutput<'_> {
    /// Returns the response.
    pub fn to_response(&self) -> Response<Bytes> {
        let input = self.input;
        let encode = |text: &str| input.encoding.text(text);
        let mut xml = XmlWriter::with_root("ListBucketResult");
        xml.text("Name", input.bucket.as_str());
        xml.text("Prefix", &input.prefix_encoding.text(&input.prefix));
        xml.text("Marker", &encode(&input.marker));
        // S3 omits `NextMarker` if there is no delimiter, because the last key is then the marker of the next
        // page.
        if let Some(next) = self.next.filter(|_| !input.delimiter.is_empty()) {
            xml.text("NextMarker", &encode(next));
        }
        xml.value("MaxKeys", &input.limit);
        write_list_parameters(&mut xml, &input.delimiter, input.encoding);
        xml.value("IsTruncated", &self.next.is_some());
        for (at, object) in self.objects.iter().enumerate() {
            let restore = self.restores.get(at).copied().flatten();
            write_object(
                &mut xml,
                object,
                restore,
                input.encoding,
                Some(&self.owners),
                None,
            );
        }
        write_prefixes(&mut xml, self.common_prefixes, input.encoding);
        document(xml)
    }
}

impl ListObjectsV2Output<'_> {
    /// Returns the response.
    pub fn to_response(&self) -> Response<Bytes> {
        let input = self.input;
        let encode = |text: &str| input.encoding.text(text);
        let mut xml = XmlWriter::with_root("ListBucketResult");
        xml.text("Name", input.bucket.as_str());
        xml.text("Prefix", &encode(&input.prefix));
        xml.optional_text("ContinuationToken", input.token.as_deref());
        if let Some(next) = self.next {
            let token = list_token::encode(Some(&input.bucket), next);
            xml.text("NextContinuationToken", &token);
        }
        if let Some(start_after) = &input.start_after {
            xml.text("StartAfter", &encode(start_after));
        }
        xml.value(
            "KeyCount",
            &(self.objects.len() + self.common_prefixes.len()),
        );
        xml.value("MaxKeys", &input.limit);
        write_list_parameters(&mut xml, &input.delimiter, input.encoding);
        xml.value("IsTruncated", &self.next.is_some());
        let owners = input.includes_owner.then_some(&self.owners);
        for (at, object) in self.objects.iter().enumerate() {
            let restore = self.restores.get(at).copied().flatten();
            let metadata = self.metadata.get(at);
            write_object(&mut xml, object, restore, input.encoding, owners, metadata);
        }
        write_prefixes(&mut xml, self.common_prefixes, input.encoding);
        document(xml)
    }
}

impl ListUploadsOutput<'_> {
    /// Returns the response.
    pub fn to_response(&self) -> Response<Bytes> {
        let input = self.input;
        let encode = |text: &str| input.encoding.text(text);
        let mut xml = XmlWriter::with_root("ListMultipartUploadsResult");
        xml.text("Bucket", input.bucket.as_str());
        xml.text("KeyMarker", &encode(&input.key_marker));
        xml.text("UploadIdMarker", &upload_text(input.upload_marker));
        // On the last page, S3 sets the markers to the last upload, or leaves them empty.
        let last = self.uploads.last();
        let last = last.map(|last| (last.key.as_str(), Some(last.upload)));
        let (key, upload) = self.next.or(last).unwrap_or_default();
        xml.text("NextKeyMarker", &encode(key));
        xml.text("NextUploadIdMarker", &upload_text(upload));
        if !input.prefix.is_empty() {
            xml.text("Prefix", &encode(&input.prefix));
        }
        write_list_parameters(&mut xml, &input.delimiter, input.encoding);
        xml.value("MaxUploads", &input.limit);
        xml.value("IsTruncated", &self.next.is_some());
        for upload in self.uploads {
            write_upload(&mut xml, upload, input.encoding, &self.owners);
        }
        write_prefixes(&mut xml, self.common_prefixes, input.encoding);
        document(xml)
    }
}

fn upload_text(upload: Option<UploadId>) -> String {
    upload.map_or_default(|upload| upload.to_string())
}

/// Writes `Delimiter` and `EncodingType`.
pub(super) fn write_list_parameters(xml: &mut XmlWriter, delimiter: &str, encoding: KeyEncoding) {
    if !delimiter.is_empty() {
        xml.text("Delimiter", &encoding.text(delimiter));
    }
    xml.optional_text("EncodingType", encoding.name());
}

fn write_object(
    xml: &mut XmlWriter,
    object: &ListedObject,
    restore: Option<RestoreStatus>,
    encoding: KeyEncoding,
    owners: Option<&Owners>,
    metadata: Option<&ListedMetadata>,
) {
    xml.open("Contents");
    xml.text("Key", &encoding.text(object.key.as_str()));
    xml.text(
        "LastModified",
        &format_iso8601_seconds(object.last_modified),
    );
    xml.text("ETag", &format!("\"{}\"", object.etag));
    if let Some((algorithm, kind)) = object.checksum {
        xml.text("ChecksumAlgorithm", algorithm.name());
        xml.text("ChecksumType", kind_name(kind));
    }
    xml.value("Size", &object.len);
    if let Some(owners) = owners {
        owners
            .of(object.owner.as_ref())
            .write_as_owner(xml, owners.dialect);
    }
    xml.text("StorageClass", object.storage_class.name());
    write_restore(xml, restore);
    write_metadata(xml, metadata);
    xml.close("Contents");
}

fn write_upload(
    xml: &mut XmlWriter,
    upload: &ListedUpload,
    encoding: KeyEncoding,
    owners: &Owners,
) {
    xml.open("Upload");
    xml.text("Key", &encoding.text(upload.key.as_str()));
    xml.value("UploadId", &upload.upload);
    let initiator = owners.of(upload.initiator.as_ref());
    initiator.write_as_initiator(xml);
    owners
        .of(upload.owner.as_ref())
        .write_as_owner(xml, owners.dialect);
    xml.text("StorageClass", upload.storage_class.name());
    xml.text("Initiated", &format_iso8601_seconds(upload.initiated));
    if let Some((algorithm, kind)) = upload.checksum {
        xml.text("ChecksumAlgorithm", algorithm.name());
        xml.text("ChecksumType", kind_name(kind));
    }
    xml.close("Upload");
}

pub(super) fn write_prefixes(xml: &mut XmlWriter, prefixes: &[String], encoding: KeyEncoding) {
    for prefix in prefixes {
        xml.group("CommonPrefixes", &[("Prefix", &encoding.text(prefix))]);
    }
}
