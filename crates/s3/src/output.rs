//! HTTP responses of the operations. XML elements appear in the same order as in S3's responses.
//!
//! The gateway's pipeline adds the headers that every response has (`x-amz-request-id`, `Date`, `Server`).

mod attributes;
mod buckets;
mod list_objects;
mod listed_metadata;
mod multipart;
mod object;
mod restore;
mod settings;
mod unconfigured;
mod usage;
mod versions;

use bytes::Bytes;
use cairn_policy::Identity;
use cairn_types::account::CanonicalId;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};

pub use attributes::{ObjectAttributesOutput, PartAttributes, describes_parts};
pub use buckets::{
    ListBucketsOutput, bucket_configured, bucket_created, bucket_deleted, bucket_head,
    bucket_location,
};
pub use list_objects::{ListObjectsOutput, ListObjectsV2Output, ListUploadsOutput};
pub use listed_metadata::ListedMetadata;
pub use multipart::{
    CompleteUploadOutput, ListPartsOutput, part_copied, part_stored, upload_aborted, upload_created,
};
pub use object::{
    DeleteObjectsOutput, DeletedEntry, object_copied, object_deleted, object_head, object_stored,
    set_part_checksum,
};
pub use restore::{RestoreStatus, not_restored, restore_requested, set_restore};
pub use settings::{
    bucket_policy, bucket_policy_status, bucket_policy_stored, bucket_tags_stored,
    object_configured, preflight, set_legal_hold, set_retention, set_tagging_count, setting,
    setting_removed, with_version_id,
};
pub use unconfigured::unconfigured;
pub use usage::{account_usage, set_statistics};
pub use versions::{
    ListVersionsOutput, bucket_versioning, set_committed_version, set_copied_version,
    set_delete_marker, set_version,
};

use crate::dialect::Dialect;
use crate::xml::writer::{XML_DECLARATION, XmlWriter};

/// Account in a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    /// Canonical id.
    pub id: String,
    /// Human-readable name of the account.
    pub display_name: String,
}

/// Accounts that a listing names as owners or initiators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owners {
    bucket: Owner,
    others: Vec<Owner>,
    dialect: Dialect,
}

impl Owner {
    /// Creates the placeholder owner that represents anonymous callers.
    pub fn anonymous() -> Self {
        Self {
            id: "anonymous".to_owned(),
            display_name: "anonymous".to_owned(),
        }
    }
}

impl From<&Identity> for Owner {
    fn from(identity: &Identity) -> Self {
        Self {
            id: identity.id.to_string(),
            display_name: identity.display_name.clone(),
        }
    }
}

impl Owners {
    /// Creates the set of owners for a listing. `bucket` is the bucket's owner, and `others` are the other
    /// accounts that the listing names.
    pub fn new(bucket: Owner, others: Vec<Owner>, dialect: Dialect) -> Self {
        Self {
            bucket,
            others,
            dialect,
        }
    }

    /// Returns the account with this id, or the bucket's owner if the id is `None` or unknown.
    fn of(&self, id: Option<&CanonicalId>) -> &Owner {
        let known = |id: &CanonicalId| self.others.iter().find(|owner| owner.id == id.as_str());
        id.and_then(known).unwrap_or(&self.bucket)
    }
}

impl Owner {
    fn write_as_owner(&self, xml: &mut XmlWriter, dialect: Dialect) {
        xml.open("Owner");
        xml.text("ID", &self.id);
        if dialect.shows_display_names() {
            xml.text("DisplayName", &self.display_name);
        }
        xml.close("Owner");
    }

    fn write_as_initiator(&self, xml: &mut XmlWriter) {
        xml.open("Initiator");
        xml.text("ID", &self.id);
        xml.text("DisplayName", &self.display_name);
        xml.close("Initiator");
    }
}

/// Returns a 200 response with an XML document. `element` is the whole root element, with its tags.
pub fn xml_response(element: &str) -> Response<Bytes> {
    setting(format!("{XML_DECLARATION}{element}"))
}

/// Returns the head of a 200 response to an operation that may take long. The body is then streamed: first
/// `XML_DECLARATION`, then spaces while the operation runs, then the root element.
pub fn xml_head() -> Response<()> {
    let mut response = Response::new(());
    set_content_type(response.headers_mut());
    response
}

/// Returns a 200 response with a document.
fn document(xml: XmlWriter) -> Response<Bytes> {
    setting(xml.finish())
}

/// Returns a 200 response with a JSON document.
pub(crate) fn json_document(text: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(text.into());
    set(
        response.headers_mut(),
        header::CONTENT_TYPE,
        "application/json",
    );
    response
}

/// Returns a response without a body.
fn empty(status: StatusCode) -> Response<Bytes> {
    let mut response = Response::new(Bytes::new());
    *response.status_mut() = status;
    response
}

fn set_content_type(headers: &mut HeaderMap) {
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/xml"),
    );
}

/// Sets a header. Omits the header if `text` is not a valid value.
pub(crate) fn set(headers: &mut HeaderMap, name: HeaderName, text: &str) {
    if let Ok(value) = HeaderValue::from_bytes(text.as_bytes()) {
        headers.insert(name, value);
    }
}

#[cfg(test)]
mod tests;
