//! Mutations and queries of data groups: buckets, objects, uploads and blobs.

mod mutation;
mod query;
mod view;

use crate::object::{Content, Extent};

pub use mutation::{
    Committed, CompletedPart, DataMutation, DataReply, DeleteCondition, DeleteRefusal,
    DeleteTarget, Deleted, ETagCondition, UploadKey, VersionTarget, WriteCondition,
};
pub use query::{DataQuery, ListObjects, ListUploads, ListVersions};
pub use view::{
    BlobEntry, BlobHolder, Counters, DataView, FreedBlob, GroupStatus, ListedContent, ListedObject,
    ListedPart, ListedUpload, ListedVersion, PartContent, UploadInfo,
};

/// Returns the extents of `content`; empty for inline bytes and for parts.
pub fn extents(content: &Content) -> &[Extent] {
    match content {
        Content::Extents(extents) => extents,
        Content::Inline(_) | Content::Parts { .. } => &[],
    }
}
