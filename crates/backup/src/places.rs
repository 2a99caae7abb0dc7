//! Storage for the files of backups. Each place implements `cairn_meta::BackupStore`, which has the contract.

mod bucket;
mod directory;
pub mod disks;
#[cfg(test)]
pub(crate) mod memory;
#[cfg(test)]
pub(crate) mod s3_server;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;

use cairn_meta::BackupStore;
use cairn_s3_client::Bucket;

use bucket::BucketStore;
use directory::DirectoryStore;

/// Place outside the store, as `backup.destination` or a cold tier names it.
#[derive(Clone)]
pub enum Location {
    /// Directory that an operator has created or mounted. It is never created here.
    Directory(PathBuf),
    /// Prefix in a bucket of any S3 server.
    Bucket {
        /// Client of the objects under the prefix.
        client: Bucket,
        /// Host and port of the server.
        authority: String,
    },
}

impl Location {
    /// Returns the files of the place. Does not access the place, which may be away.
    pub fn open(&self) -> Arc<dyn BackupStore> {
        match self {
            Self::Directory(path) => Arc::new(DirectoryStore::new(path.clone())),
            Self::Bucket { client, .. } => Arc::new(BucketStore::new(client.clone())),
        }
    }

    /// Returns the path, or the URL with its server: the same bucket on another server is another place.
    pub fn full_name(&self) -> String {
        match self {
            Self::Directory(path) => path.display().to_string(),
            Self::Bucket { client, authority } => format!("{} at {authority}", client.location()),
        }
    }
}
