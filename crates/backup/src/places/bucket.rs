//! Backup in a bucket of any S3 server.

mod versions;

use std::io;
use std::ops::Range;

use bytes::Bytes;
use cairn_meta::{BackupStore, FileVersions};
use cairn_runtime::Mutex;
use cairn_s3_client::Bucket;
use futures::stream::BoxStream;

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
        let Some(name) = self.bucket.first_in_archive_class(folder).await? else {
            return Ok(None);
        };
        // At some servers the class is only a label, and at AWS the file may have been restored.
        match self.bucket.read(&name, None, Some(0..1)).await {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(Some(name)),
            read => read.map(|_| None),
        }
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.bucket.delete(name).await
    }

    fn versions(&self) -> Option<&dyn FileVersions> {
        Some(self)
    }
}
