//! Versions and delete markers, as listings describe them.

use cairn_s3::date::parse_iso8601;
use cairn_s3::xml::Element;
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind};
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;

/// Version or delete marker on any S3 server. A listing of objects shows each as a null version.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Version {
    /// Full key, not encoded.
    pub key: String,
    /// Id in the server's format; `null` or empty for the null version.
    pub id: String,
    /// Whether it is the newest version of its key.
    pub is_latest: bool,
    /// Length in bytes; `None` for a delete marker.
    pub len: Option<u64>,
    /// Time of the creation; `None` if the server has listed no valid one.
    pub modified: Option<Timestamp>,
    /// ETag in any format, without quotes; empty for a delete marker.
    pub etag: String,
    /// The default class also stands for one that Cairn does not have.
    pub storage_class: StorageClass,
    /// `None` unless the server has listed both the algorithm and the type.
    pub checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
}

impl Version {
    /// Reads a `Version`, `DeleteMarker` or `Contents` element, whose key the caller has decoded. Returns `None` if
    /// the id, the size or `IsLatest` is missing.
    pub(crate) fn read(row: &Element, key: String) -> Option<Self> {
        let text = |name| row.find(name).unwrap_or_default().trim_matches('"');
        let is_object = row.name() == "Contents";
        let id = if is_object {
            "null"
        } else {
            row.find_all(&["VersionId"]).first()?.text()
        };
        let checksum_kind = match text("ChecksumType") {
            "COMPOSITE" => Some(ChecksumKind::Composite),
            "FULL_OBJECT" => Some(ChecksumKind::FullObject),
            _ => None,
        };
        Some(Self {
            key,
            id: id.to_owned(),
            is_latest: is_object || row.find("IsLatest")? == "true",
            len: match row.name() {
                "DeleteMarker" => None,
                _ => Some(row.find("Size")?.parse().ok()?),
            },
            modified: parse_iso8601(text("LastModified")),
            etag: text("ETag").to_owned(),
            storage_class: StorageClass::parse(text("StorageClass")).unwrap_or_default(),
            checksum: ChecksumAlgorithm::parse(text("ChecksumAlgorithm")).zip(checksum_kind),
        })
    }
}
