//! Contract of a place for backups. The places themselves are in `cairn_backup::places`.

use std::io;
use std::ops::Range;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use super::{DiskUpkeep, FileVersions};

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

    /// Like [`Self::get`], for a range that may reach beyond the end of the file. The default reads the whole file.
    ///
    /// # Errors
    /// The place cannot be read.
    async fn get_range(&self, name: &str, range: Range<u64>) -> io::Result<Option<Bytes>> {
        Ok(self.get(name).await?.map(|content| {
            let index = |offset| usize::try_from(offset).unwrap_or(usize::MAX);
            let end = index(range.end).min(content.len());
            content.slice(index(range.start).min(end)..end)
        }))
    }

    /// Returns the last components of the files and folders directly in `folder`, in any order. `folder` is
    /// empty or ends in `/`, and need not exist.
    ///
    /// # Errors
    /// The place cannot be read.
    async fn list(&self, folder: &str) -> io::Result<Vec<String>>;

    /// Returns the last components and the lengths of the files directly in `folder`, in any order. Files may be
    /// deleted meanwhile. The caller stops at the first error. The default reads each file.
    fn lengths<'a>(&'a self, folder: &'a str) -> BoxStream<'a, io::Result<(String, u64)>> {
        let measure = move |name: String| async move {
            let content = self.get(&format!("{folder}{name}")).await?;
            Ok::<_, io::Error>(content.map(|content| (name, content.len() as u64)))
        };
        stream::once(self.list(folder))
            .map_ok(|names| stream::iter(names).map(Ok::<_, io::Error>))
            .try_flatten()
            .try_filter_map(measure)
            .boxed()
    }

    /// Returns the name of a file in `folder` that the place lists, but has archived, so that it cannot be read now.
    ///
    /// # Errors
    /// The place cannot be listed.
    async fn find_archived(&self, _folder: &str) -> io::Result<Option<String>> {
        Ok(None)
    }

    /// Deletes a file if it exists.
    ///
    /// # Errors
    /// The file may or may not have been deleted.
    async fn delete(&self, name: &str) -> io::Result<()>;

    /// Returns the versions and locks of the files if the place is a bucket.
    fn versions(&self) -> Option<&dyn FileVersions> {
        None
    }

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
