//! Backup in a bucket of any S3 server.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use cairn_meta::BackupStore;
use cairn_s3_client::Bucket;

pub(super) struct BucketStore(pub(super) Bucket);

#[tonic::async_trait]
impl BackupStore for BucketStore {
    fn location(&self) -> String {
        self.0.location()
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.0.put(name, content).await
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        self.0.get(name).await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.0.list(folder).await
    }

    async fn lengths(&self, folder: &str) -> io::Result<BTreeMap<String, u64>> {
        self.0.lengths(folder).await
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.0.delete(name).await
    }
}
