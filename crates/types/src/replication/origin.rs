//! Origin of a version, with the attributes that the version keeps from there.

use crate::etag::ETag;
use crate::id::VersionId;
use crate::import::Proof;
use crate::time::Timestamp;

/// Way in which a version, delete marker or upload has come into its bucket.
///
/// Only the last way counts. The replica of an imported version is `Replicated`, and a replica that returns from a
/// backup is `Restored` or `Written`. For replication, every version that is not `Replicated` is an original.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum VersionOrigin {
    /// An ordinary write in this bucket, whose commit has assigned id, time and ETag.
    #[default]
    Written,
    /// Replication from another bucket.
    Replicated(Replica),
    /// An import from another server.
    Imported {
        /// Identity on that server. Without a foreign id, the version is the null version.
        identity: Replica,
        /// Verification of the bytes. `None` for a delete marker, for an upload that is not verified yet, and for a
        /// version that was imported before apply version 10.
        proof: Option<Proof>,
    },
    /// A restore from a backup into the running store.
    ///
    /// If the parts of such an upload yield no checksum, the full-object checksum of the completion is stored
    /// unverified. The upload may also have a part 0, and its completion may name slices.
    Restored(RestoredAs),
}

/// Form in which a version returns from a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestoredAs {
    /// The version returns to its place among the others, under the rules for a [`Replica`].
    SameVersion {
        /// Id and time in the backup.
        identity: Replica,
        /// ETag that replaces the computed one. An upload must have it, because earlier releases recognize the upload
        /// of a restore by this field.
        etag: Option<ETag>,
    },
    /// The version is a new write, which needs no versioning.
    NewVersion {
        /// ETag that replaces the computed one.
        etag: ETag,
    },
}

/// Attributes that a replica takes from its source, instead of getting them from its commit.
///
/// A replica is inserted at the order of its id, and is never the null version. If the key has that version
/// already, the commit changes no version and reports the existing one. It is refused with
/// `InvalidBucketState` unless versioning is enabled, and with `ReplicaConflict` or `ReplicaFromFuture`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replica {
    /// Id that the source assigned.
    pub version: VersionId,
    /// Commit time at the source.
    pub last_modified: Timestamp,
    /// ETag that replaces the computed one. Under SSE-KMS, equal bytes have different ETags.
    pub etag: Option<ETag>,
}

impl VersionOrigin {
    /// Returns the id and time that the version keeps; `None` if its commit assigns them.
    pub const fn identity(&self) -> Option<&Replica> {
        match self {
            Self::Written | Self::Restored(RestoredAs::NewVersion { .. }) => None,
            Self::Replicated(identity)
            | Self::Imported { identity, .. }
            | Self::Restored(RestoredAs::SameVersion { identity, .. }) => Some(identity),
        }
    }

    /// Returns the ETag that replaces the computed one.
    pub fn kept_etag(&self) -> Option<&ETag> {
        match self {
            Self::Written => None,
            Self::Replicated(identity) | Self::Imported { identity, .. } => identity.etag.as_ref(),
            Self::Restored(RestoredAs::SameVersion { identity, etag }) => {
                identity.etag.as_ref().or(etag.as_ref())
            }
            Self::Restored(RestoredAs::NewVersion { etag }) => Some(etag),
        }
    }

    /// Whether the version is a replica.
    pub const fn is_replicated(&self) -> bool {
        matches!(self, Self::Replicated(_))
    }

    /// Whether the version comes from an import.
    pub const fn is_imported(&self) -> bool {
        matches!(self, Self::Imported { .. })
    }

    /// Whether the version has its identity or its ETag from a backup.
    pub const fn is_restored(&self) -> bool {
        matches!(self, Self::Restored(_))
    }
}
