//! Backup in a bucket of any S3 server.

mod versions;

use std::io;
use std::ops::Range;

use bytes::Bytes;
use cairn_meta::{BackupStore, FileVersions};
use cairn_runtime::Mutex;
use cairn_s3_client::Bucket;
use futures::stream::BoxStream;

/// Maximum number of files in an archive class that one search tries to read.
const PROBES_MAX: usize = 100;

pub(super) struct BucketStore {
    bucket: Bucket,
    /// Last answer to `FileVersions::has_object_lock`; `None` before the first one, and after a denied read.
    has_object_lock: Mutex<Option<bool>>,
}

impl BucketStore {
    pub(super) fn new(bucket: Bucket) -> Self {
        Self {
            bucket,
            has_object_lock: Mutex::default(),
        }
    }
}

#[tonic::async_trait]
impl BackupStore for BucketStore {
    fn location(&self) -> String {
        self.bucket.location()
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.bucket.put(name, content).await
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        self.bucket.get(name).await
    }

    async fn get_range(&self, name: &str, range: Range<u64>) -> io::Result<Option<Bytes>> {
        self.bucket.read(name, None, Some(range)).await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.bucket.list(folder).await
    }

    fn lengths<'a>(&'a self, folder: &'a str) -> BoxStream<'a, io::Result<(String, u64)>> {
        self.bucket.lengths(folder)
    }

    async fn find_archived(&self, folder: &str) -> io::Result<Option<String>> {
        let names = self.bucket.names_in_archive_class(folder).await?;
        let step = names.len().div_ceil(PROBES_MAX).max(1);
        // At some servers the class is only a label, and at AWS a file may have been restored. Restores tend to go in
        // the order of the names, so the sample begins with the last one.
        for name in names.into_iter().rev().step_by(step) {
            match self.bucket.read(&name, None, Some(0..1)).await {
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                    return Ok(Some(name));
                }
                Err(error) => return Err(error),
                Ok(_) => {}
            }
        }
        Ok(None)
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        // `FileVersions::examine` finds the permissions that space which is kept would need.
        self.bucket.delete(name).await.map(drop)
    }

    fn versions(&self) -> Option<&dyn FileVersions> {
        Some(self)
    }
}
