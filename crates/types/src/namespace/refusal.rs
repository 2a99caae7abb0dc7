//! Reasons why a group refuses a mutation or a query.

use super::account::AccountRefusal;
use super::quota::Usage;
use crate::id::{BlobId, BucketId, VersionId};
use crate::time::Timestamp;

/// Reason why a mutation or a query was refused. A refused request had no effect and never will. The
/// exceptions are `RequestTooOld` and `RequestTooNew`: they refuse only this attempt, and an earlier attempt
/// of the same request may still have an effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The cluster exists already with another id, region or number of data groups.
    #[error("cluster exists already with another id, region or number of data groups")]
    GenesisConflict,
    /// The request contradicts the topology, for example because a node or disk does not exist.
    #[error("topology conflict: {reason}")]
    TopologyConflict {
        /// Human-readable explanation. It is empty in the reply to a retry, because only the kind of refusal
        /// is stored with the request id.
        reason: String,
    },
    /// An active bucket with this name already exists.
    #[error("bucket already exists")]
    BucketExists,
    /// The group does not have the bucket, or the bucket is fenced. The caller should read the bucket
    /// directory again.
    #[error("bucket does not exist")]
    NoSuchBucket,
    /// Another request is creating or deleting the bucket, or has done so since the caller read the bucket
    /// directory. The caller should read the directory again, complete the other request's steps, and retry.
    #[error("{bucket:?} is being created or deleted")]
    BucketInTransition {
        /// Bucket that the other request creates or deletes.
        bucket: BucketId,
    },
    /// The bucket settings have changed since the client read them, or the bucket does not exist. The client
    /// must read the settings and decide again. See [`SettingsGuard`](super::SettingsGuard).
    #[error("bucket settings have changed")]
    SettingsChanged,
    /// The bucket's object lock or versioning state does not allow the change.
    #[error("bucket's object lock or versioning state does not allow the change")]
    InvalidBucketState,
    /// The mutation requires object lock, which the bucket does not have.
    #[error("bucket has no object lock")]
    NoObjectLock,
    /// The version has an active retention that does not allow the change.
    #[error("version is locked")]
    ObjectLocked,
    /// The bucket has versions and cannot be deleted.
    #[error("bucket is not empty")]
    BucketNotEmpty,
    /// The key has no current object.
    #[error("object does not exist")]
    NoSuchKey,
    /// The key does not have the named version.
    #[error("version does not exist")]
    NoSuchVersion,
    /// The named version, or the newest one if none was named, is a delete marker.
    #[error("version is a delete marker")]
    DeleteMarker {
        /// Version id of the delete marker.
        version: VersionId,
        /// Whether the delete marker is the null version.
        is_null: bool,
        /// Creation time of the delete marker.
        last_modified: Timestamp,
    },
    /// The condition of the write does not match the current object.
    #[error("condition is not met")]
    PreconditionFailed,
    /// The upload does not exist: it was never created, is completed, or was aborted.
    #[error("upload does not exist")]
    NoSuchUpload,
    /// A listed part was not uploaded, or has another ETag or checksum.
    #[error("part {number} does not exist, or has another ETag or checksum")]
    InvalidPart {
        /// Number of the first such part.
        number: u16,
    },
    /// The listed parts are not in ascending order of their numbers.
    #[error("parts are not in ascending order")]
    InvalidPartOrder,
    /// A part other than the last one is smaller than 5 MiB.
    #[error("part {number} is too small: {len} bytes")]
    PartTooSmall {
        /// Number of the first such part.
        number: u16,
        /// Length of the part in bytes.
        len: u64,
    },
    /// A part is larger than 5 GiB, or an object is larger than 5 TiB. Since apply version 2, a multipart
    /// object may exceed 5 TiB: only the number and size of its parts are limited.
    #[error("object or part is too large")]
    ObjectTooLarge,
    /// The full-object checksum from the client differs from the one computed from the parts.
    #[error("full-object checksum does not match")]
    ChecksumMismatch,
    /// The checksum type or algorithm differs from the one that the upload was created with.
    #[error("checksum type or algorithm differs from that of the upload")]
    ChecksumKindMismatch,
    /// A blob is freed, condemned or older than the group's collection horizon. The data must be written
    /// again.
    #[error("{blob:?} can no longer be committed")]
    BlobCondemned {
        /// First such blob of the request.
        blob: BlobId,
    },
    /// The request id is more than ten minutes old, so the group may no longer remember whether it applied an
    /// earlier attempt. If there was no earlier attempt, the client can retry with a new id, using `clock` as
    /// the id's creation time.
    #[error("request id is too old")]
    RequestTooOld {
        /// Group's clock. It never goes back and may be ahead of all other clocks.
        clock: Timestamp,
    },
    /// The creation time of the request id is more than ten minutes ahead of the group's clock, so the group
    /// would have to remember the id for too long. The client can retry as described for
    /// [`Self::RequestTooOld`].
    #[error("request id is too far in the future")]
    RequestTooNew {
        /// Group's clock.
        clock: Timestamp,
    },
    /// A conditional upload cannot be completed, because its key was written or deleted during the upload.
    #[error("object has changed during the upload")]
    ChangedDuringUpload,
    /// The request needs rules that are not active yet, because some processes run an older release. See
    /// [`RootMutation::ActivateApplyVersion`](super::RootMutation::ActivateApplyVersion).
    #[error("not available until all processes of the cluster run the new release")]
    UpgradeIncomplete,
    /// The request would add metadata, and the disk of a metadata node is full. Deletions are
    /// still accepted.
    #[error("the disk of a metadata node is full")]
    MetadataDiskFull,
    /// The change would raise the number of bytes or objects in the bucket above the bucket's quota.
    #[error("the request would exceed the quota of the bucket")]
    QuotaExceeded,
    /// The change needs more than the group's allowance from the quota of the bucket's owner. The client then
    /// tries to raise the allowance, and passes the refusal on only if the whole quota has no room.
    #[error("the request would exceed the quota of the bucket's owner")]
    OwnerQuotaExceeded {
        /// Net increase that the change would cause.
        growth: Usage,
    },
    /// The version is not archived, or its restore is in another state than the request needs.
    #[error("the state of the version in the cold tier does not allow the change")]
    InvalidObjectState,
    /// Another version of the key has the order of the replica's id.
    #[error("another version of the key has the same place in the order of versions")]
    ReplicaConflict,
    /// The id or a time of a replica is far ahead of the group's clock.
    #[error("the version id or time of the replica is too far in the future")]
    ReplicaFromFuture,
    /// The source of a copy by reference does not qualify. The caller has to copy the bytes.
    #[error("the bytes of the source cannot be shared")]
    NotShareable,
    /// The upload has adopted another data key since the part was encrypted. The caller has to encrypt it again.
    #[error("the data key of the upload has changed")]
    DataKeyChanged,
    /// The listed parts include slices, but are not the whole held source in order. The caller has to write the
    /// bytes of the slices.
    #[error("parts of the upload are not written yet")]
    UnwrittenSlices,
    /// The client's token was used for a request with other parameters.
    #[error("the token was used with other parameters")]
    TokenMismatch,
    /// A change of an account or an access key was refused.
    #[error(transparent)]
    Account(#[from] AccountRefusal),
    /// The request violates a rule that the client should have checked before sending it. For example, it
    /// exceeds a limit, or a length does not match the content.
    #[error("malformed request: {reason}")]
    Malformed {
        /// Human-readable explanation. It is empty in the reply to a retry; see [`Self::TopologyConflict`].
        reason: String,
    },
}

impl Refusal {
    /// Removes the human-readable explanation, so that the refusal can be stored. All replicas must store the
    /// same bytes, and the wording may differ between releases.
    #[must_use]
    pub fn without_reason(self) -> Self {
        let reason = String::new();
        match self {
            Self::TopologyConflict { .. } => Self::TopologyConflict { reason },
            Self::Malformed { .. } => Self::Malformed { reason },
            other => other,
        }
    }
}
