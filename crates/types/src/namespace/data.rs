//! Mutations and queries of data groups: buckets, objects, uploads and blobs.

mod data_keys;
mod lifecycle;
mod mutation;
mod query;
mod sharing;
mod view;

use crate::object::{Content, Extent};

pub use data_keys::{DataKeyHolder, HolderId, ListedDataKey, ResealedDataKey};
pub use lifecycle::{
    ArchivedVersion, KeyAction, KeyDecision, KeyHistory, LifecycleMutation, LifecycleQuery,
    LifecycleView, ObjectSummary, ScheduledKey, UnreferencedCopy, VersionSummary,
};
pub use mutation::{
    Committed, CompletedPart, DataMutation, DataReply, DeleteCondition, DeleteRefusal,
    DeleteTarget, Deleted, ETagCondition, UploadKey, VersionTarget, WriteCondition,
};
pub use query::{DataQuery, ListObjects, ListUploads, ListVersions, RequestedBytes};
pub use sharing::{
    HELD_PART_OFFSET, HeldSource, MAX_SHARERS, Rename, RenameTarget, RenameToken, SharedCopy,
    SharedKey, SharedPart, Sharers, SharingMutation, Slice, SourceHold,
};
pub use view::{
    BlobEntry, BlobHolder, BlobSharer, ClockStep, Counters, DataView, FreedBlob, GroupStatus,
    ListedContent, ListedObject, ListedPart, ListedUpload, ListedVersion, PartContent, UploadInfo,
};

/// Returns the extents of `content`; empty for inline bytes, parts and archived bodies.
pub fn extents(content: &Content) -> &[Extent] {
    match content {
        Content::Extents(extents) => extents,
        Content::Inline(_) | Content::Parts { .. } | Content::Archived => &[],
    }
}
