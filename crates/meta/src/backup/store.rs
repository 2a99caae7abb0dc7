//! Contract of a place for backups. The places themselves are in `cairn_backup::places`.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;

use super::DiskUpkeep;

/// Place that stores the files of a backup. Names are relative paths of ASCII letters, digits and `-`,
/// separated by `/`. Every method must end within a bounded time.
#[tonic::async_trait]
pub trait BackupStore: Send + Sync {
    /// Returns the path or URL, for messages.
    fn location(&self) -> String;

    /// Creates or replaces a file, atomically and durably.
    ///
    /// # Errors
    /// The file may or may not have been stored.
    async fn put(&self, name: &str, content: Bytes) -> io::Result<()>;

    /// Returns the content of a file; `None` if there is no such file.
    ///
    /// # Errors
    /// The place cannot be read.
    async fn get(&self, name: &str) -> io::Result<Option<Bytes>>;

    /// Returns the last components of the files and folders directly in `folder`, in any order. `folder` is
    /// empty or ends in `/`, and need not exist.
    ///
    /// # Errors
    /// The place cannot be read.
    async fn list(&self, folder: &str) -> io::Result<Vec<String>>;

    /// Returns the lengths of the files directly in `folder`, by their last components. The default reads each file.
    ///
    /// # Errors
    /// The place cannot be read.
    async fn lengths(&self, folder: &str) -> io::Result<BTreeMap<String, u64>> {
        let mut lengths = BTreeMap::new();
        for name in self.list(folder).await? {
            let content = self.get(&format!("{folder}{name}")).await?;
            lengths.extend(content.map(|content| (name, content.len() as u64)));
        }
        Ok(lengths)
    }

    /// Deletes a file if it exists.
    ///
    /// # Errors
    /// The file may or may not have been deleted.
    async fn delete(&self, name: &str) -> io::Result<()>;

    /// Returns the upkeep of the place if it is the cluster's own disks.
    fn disks(&self) -> Option<&dyn DiskUpkeep> {
        None
    }

    /// Whether no backup is to be attempted, because the place is outside a store that is quiet.
    fn is_paused(&self) -> bool {
        false
    }

    /// Checks that files may be written now, as `put` does.
    ///
    /// # Errors
    /// The place cannot be read, lacks the store's mark, or has that of another copy.
    async fn confirm(&self) -> io::Result<()> {
        Ok(())
    }
}
