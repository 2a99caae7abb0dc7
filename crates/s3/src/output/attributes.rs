//! Response of `GetObjectAttributes`.

use bytes::Bytes;
use cairn_types::checksum::{ChecksumKind, ObjectChecksum};
use cairn_types::object::ObjectVersion;
use http::{Response, header};

use super::multipart::write_checksum_value;
use super::object::{part_count, write_checksum};
use super::versions::set_read_version;
use super::{document, set};
use crate::date::format_http_date;
use crate::dialect::Dialect;
use crate::input::{ObjectAttribute, ObjectAttributesInput, kind_name};
use crate::xml::writer::XmlWriter;

/// Response of `GetObjectAttributes`.
#[derive(Debug)]
pub struct ObjectAttributesOutput<'a> {
    /// Parsed request.
    pub input: &'a ObjectAttributesInput,
    /// Object with its content.
    pub object: &'a ObjectVersion,
    /// Up to `input.limit` parts after part `input.after`, ordered by number. Empty if the object was not
    /// uploaded in parts.
    pub parts: &'a [PartAttributes],
}

/// Part of a multipart object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartAttributes {
    /// Position among the parts of the object, from 1.
    pub number: u16,
    /// Length in bytes.
    pub len: u64,
    /// Checksum; `None` if the part was uploaded without one.
    pub checksum: Option<ObjectChecksum>,
}

impl ObjectAttributesOutput<'_> {
    /// Returns the response.
    pub fn to_response(&self) -> Response<Bytes> {
        let mut xml = XmlWriter::with_root("GetObjectAttributesResponse");
        let includes = |attribute| self.input.includes(attribute);
        if includes(ObjectAttribute::ETag) {
            // In this response the ETag has no quotes, unlike in all others.
            xml.value("ETag", &self.object.etag);
        }
        if let Some(checksum) = &self.object.checksum
            && includes(ObjectAttribute::Checksum)
        {
            xml.open("Checksum");
            if self.input.dialect.counts_parts_in_attribute_checksum() {
                write_checksum(&mut xml, checksum, self.object.etag.part_count());
            } else {
                write_checksum_value(&mut xml, checksum);
                xml.text("ChecksumType", kind_name(checksum.kind));
            }
            xml.close("Checksum");
        }
        if self.object.content.shown_parts().is_some() && includes(ObjectAttribute::ObjectParts) {
            self.write_parts(&mut xml, part_count(&self.object.content));
        }
        if includes(ObjectAttribute::StorageClass) {
            xml.text("StorageClass", self.object.headers.storage_class.name());
        }
        if includes(ObjectAttribute::ObjectSize) {
            xml.value("ObjectSize", &self.object.len);
        }
        let mut response = document(xml);
        let headers = response.headers_mut();
        let modified = format_http_date(self.object.last_modified);
        set(headers, header::LAST_MODIFIED, &modified);
        set_read_version(headers, self.input.version, self.object);
        response
    }

    /// Writes `ObjectParts`. The object has `count` parts.
    fn write_parts(&self, xml: &mut XmlWriter, count: u16) {
        let next = self
            .parts
            .last()
            .map_or(self.input.after, |part| part.number);
        xml.open("ObjectParts");
        xml.value("PartsCount", &count);
        if describes_parts(self.object, self.input.dialect) {
            xml.value("PartNumberMarker", &self.input.after);
            let marker = if self.input.after < count { next } else { 0 };
            xml.value("NextPartNumberMarker", &marker);
            xml.value("MaxParts", &self.input.limit);
            xml.value("IsTruncated", &(next < count));
            for part in self.parts {
                write_part(xml, part);
            }
        }
        xml.close("ObjectParts");
    }
}

/// Whether responses contain the sizes and checksums of the individual parts of a multipart object.
pub fn describes_parts(object: &ObjectVersion, dialect: Dialect) -> bool {
    let kind = object.checksum.as_ref().map(|checksum| checksum.kind);
    kind == Some(ChecksumKind::Composite) || dialect.describes_parts_of_every_object()
}

fn write_part(xml: &mut XmlWriter, part: &PartAttributes) {
    xml.open("Part");
    xml.value("PartNumber", &part.number);
    xml.value("Size", &part.len);
    if let Some(checksum) = &part.checksum {
        write_checksum_value(xml, checksum);
    }
    xml.close("Part");
}

#[cfg(test)]
mod tests;
