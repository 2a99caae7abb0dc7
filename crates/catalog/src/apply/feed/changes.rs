//! Records the changes of versions in the change feed of their bucket.

use cairn_types::id::{BucketId, Order};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::REPLICATED_ACL_VERSION;
use cairn_types::namespace::feed::{Change, ChangeKind, FeedId, Payload, Stream};

use super::entries::Feed;
use crate::apply::context::CommandContext;
use crate::record::bucket::BucketRow;
use crate::record::object::VersionRow;
use crate::store::StoreError;

/// Source of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::apply) enum Cause {
    Request,
    Lifecycle,
    /// The change arrives from another bucket.
    Replication,
    /// The change has happened on the server from which the bucket is imported, and gets no entry.
    Import,
    /// A version returns from a backup to its place among the others. Otherwise the same as `Request`.
    Restore,
}

/// Writer of the entries for one command's changes in a bucket.
#[derive(Debug, Clone, Copy)]
pub(in crate::apply) struct Recorder {
    pub(in crate::apply) bucket: BucketId,
    pub(in crate::apply) cause: Cause,
    has_feed: bool,
    /// Whether new objects are copies by reference, which may have parts without an upload.
    is_copy: bool,
}

impl Recorder {
    pub(in crate::apply) fn new(bucket: BucketId, row: &BucketRow, cause: Cause) -> Self {
        Self {
            bucket,
            cause,
            has_feed: row.has_feed && cause != Cause::Import,
            is_copy: false,
        }
    }

    /// Creates a recorder for a request that copies by reference or renames.
    pub(in crate::apply) fn of_copy(bucket: BucketId, row: &BucketRow) -> Self {
        Self {
            is_copy: true,
            ..Self::new(bucket, row, Cause::Request)
        }
    }

    /// Appends an entry if the feed is on. If replication may have to copy the change, the entry's sequence
    /// number is noted in `version`, so the caller must write that row afterwards.
    ///
    /// Cost: one point read and two writes; nothing while the feed is off.
    pub(in crate::apply) fn record(
        self,
        context: &mut CommandContext<'_>,
        kind: ChangeKind,
        key: &ObjectKey,
        order: Order,
        version: &mut VersionRow,
    ) -> Result<(), StoreError> {
        if !self.has_feed {
            return Ok(());
        }
        let origin = context.origin();
        let kind = match (kind, self.cause) {
            (ChangeKind::Put | ChangeKind::CompleteUpload, _) if self.is_copy => ChangeKind::Copy,
            (ChangeKind::Put, _) => origin.and_then(|one| one.created_by).unwrap_or(kind),
            (ChangeKind::Delete, Cause::Lifecycle) => ChangeKind::Expire,
            (ChangeKind::DeleteMarker, Cause::Lifecycle) => ChangeKind::ExpireMarker,
            _ => kind,
        };
        let change = Change {
            kind,
            key: key.clone(),
            version: version.id(order),
            is_null: version.is_null(),
            len: version.len(),
            etag: version.object().map(|object| object.etag.clone()),
            is_replicated: self.cause == Cause::Replication,
            origin: origin.cloned(),
            copies: match (kind, version.replication()) {
                (ChangeKind::Delete | ChangeKind::ReplicationFailed, Some(state)) => {
                    state.copies.clone()
                }
                _ => Vec::new(),
            },
        };
        let bucket = self.bucket;
        let stream = Stream::Changes;
        let mut feed = Feed::read(context, FeedId { bucket, stream })?;
        let sequence = feed.push(context, Payload::Change(Box::new(change)))?;
        // ACLs travel only from the original to its replicas.
        let is_copied_acl = kind == ChangeKind::PutAcl
            && context.apply_version() >= REPLICATED_ACL_VERSION
            && !version.origin().is_replicated();
        if feed.row.consumers.has_replication
            && matches!(self.cause, Cause::Request | Cause::Restore)
            && (needs_copy(kind) || is_copied_acl)
        {
            version.replication_mut().change = sequence;
        }
        feed.write(context);
        Ok(())
    }
}

/// Whether the change creates a version, or sets its tags or its lock.
fn needs_copy(kind: ChangeKind) -> bool {
    matches!(
        kind,
        ChangeKind::Put
            | ChangeKind::Post
            | ChangeKind::Copy
            | ChangeKind::CompleteUpload
            | ChangeKind::DeleteMarker
            | ChangeKind::PutTags
            | ChangeKind::DeleteTags
            | ChangeKind::PutRetention
            | ChangeKind::PutLegalHold
    )
}
