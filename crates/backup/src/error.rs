//! Error of the backup of everything.

/// Failure of a backup, a check or a restore.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The place of the backup, or a temporary directory, cannot be used.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The named file is missing, or its content is wrong.
    #[error("the file {0} of the backup is missing or damaged")]
    Damaged(String),
    /// A file is encrypted under another master key.
    #[error("the backup needs master key {0}: add it to the file of master keys")]
    Key(cairn_crypto::KeyId),
    /// The metadata cannot be frozen or restored.
    #[error("copy the metadata")]
    Metadata(#[from] cairn_meta::BackupError),
    /// Rows of a point cannot be decoded.
    #[error("read the metadata of the backup")]
    Rows(#[source] cairn_catalog::StoreError),
    /// The temporary index on the metadata's disk fails.
    #[error("use the temporary index of the backup")]
    Index(#[from] rocksdb::Error),
    /// Deleted objects were not kept for the whole time.
    #[error("keep deleted objects for the backup")]
    Lease(#[from] cairn_workers::LeaseError),
    /// A blob of the point has left the disks before it was copied.
    #[error("an object was deleted before it could be copied")]
    Removed,
    /// The copy of a version that was archived at the time of a point cannot be read.
    #[error("it was in the cold tier {tier}, which does not return it: {reason}")]
    Tier {
        tier: String,
        reason: std::io::Error,
    },
    /// The running metadata does not reply.
    #[error("read the metadata")]
    Query(#[from] cairn_cluster_client::QueryError),
    /// A blob cannot be read from the disks.
    #[error("read an object")]
    Read(#[from] cairn_engine::ReadError),
}
