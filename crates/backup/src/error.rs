//! The backup of everything that a single server stores.
//!
//! A *point* is a state of the metadata's backup, together with all blobs that this state refers to. Files of that
//! backup and blobs never change, so each is stored once, and later points refer to it. Blobs are stored without
//! erasure coding, so that a restore can write them to any number of disks.
//!
//! `archive` defines the files, `volume` writes and reads them, `save` creates a point, and `load` uses one.
//! `inventory` compares the files' lengths, `checks` reads them back, and `retention` deletes them.

mod archive;
mod checks;
mod inventory;
mod load;
mod point;
mod retention;
mod save;
#[cfg(test)]
mod tests;
mod volume;

pub use archive::Archive;
pub use checks::Checks;
pub use inventory::{Inventory, KnownSizes};
pub use load::OpenPoint;
pub use point::{Dependencies, Lineage, Point, PointId};
pub use save::{Activity, Origin};

/// Failure of a backup, a check or a restore.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The place of the backup, or a temporary directory, cannot be used.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The file with this name is missing, or its content is wrong.
    #[error("the file {0} of the backup is missing or damaged")]
    Damaged(String),
    /// A file is encrypted under another master key.
    #[error("the backup needs master key {0}: add it to the file of master keys")]
    Key(cairn_crypto::KeyId),
    /// The metadata's own backup cannot be restored.
    #[error("restore the metadata")]
    Metadata(#[from] cairn_meta::BackupError),
    /// The metadata's own backup lacks changes, for this reason.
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
