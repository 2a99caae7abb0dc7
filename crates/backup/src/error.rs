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
    /// The metadata's own backup cannot be restored.
    #[error("restore the metadata")]
    Metadata(#[from] cairn_meta::BackupError),
    /// The metadata's own backup lacks changes. The text is the reason.
    #[error("the backup of the metadata on the disks is not current: {0}")]
    Behind(String),
    /// The running metadata does not reply.
    #[error("read the metadata")]
    Query(#[from] cairn_client::QueryError),
    /// A blob cannot be read from the disks.
    #[error("read an object")]
    Read(#[from] cairn_engine::ReadError),
    /// A blob cannot be written to the disks.
    #[error("restore an object")]
    Write(#[source] Box<cairn_engine::RestoreError<Self>>),
}
