//! Files of a shared place. Each change is preceded by a check of the mark.

use std::io;
use std::ops::Range;

use bytes::Bytes;
use cairn_meta::{BackupStore, FileVersions, LockSupport, VersionLock, VersionedFile};
use futures::stream::BoxStream;

use super::{Access, Place};

#[tonic::async_trait]
impl BackupStore for Place {
    fn location(&self) -> String {
        self.files.location()
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.require(Access::Write, name).await?;
        self.files.put(name, content).await
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        self.files.get(name).await
    }

    async fn get_range(&self, name: &str, range: Range<u64>) -> io::Result<Option<Bytes>> {
        self.files.get_range(name, range).await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.files.list(folder).await
    }

    fn lengths<'a>(&'a self, folder: &'a str) -> BoxStream<'a, io::Result<(String, u64)>> {
        self.files.lengths(folder)
    }

    async fn find_archived(&self, folder: &str) -> io::Result<Option<String>> {
        self.files.find_archived(folder).await
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.require(Access::Delete, name).await?;
        self.files.delete(name).await
    }

    fn versions(&self) -> Option<&dyn FileVersions> {
        self.files.versions()?;
        Some(self)
    }

    fn is_paused(&self) -> bool {
        let connection = self.connection.get();
        connection.is_some_and(|own| own.topology.current().controls().is_quiet)
    }

    async fn confirm(&self) -> io::Result<()> {
        self.require(Access::Write, "").await
    }
}

#[tonic::async_trait]
impl FileVersions for Place {
    async fn has_object_lock(&self) -> io::Result<bool> {
        self.bucket().has_object_lock().await
    }

    async fn examine(&self) -> io::Result<LockSupport> {
        self.bucket().examine().await
    }

    fn files<'a>(&'a self, prefix: &'a str) -> BoxStream<'a, io::Result<VersionedFile>> {
        self.bucket().files(prefix)
    }

    async fn get_version(
        &self,
        name: &str,
        version: &str,
        range: Option<Range<u64>>,
    ) -> io::Result<Option<Bytes>> {
        self.bucket().get_version(name, version, range).await
    }

    async fn put_locked(&self, name: &str, content: Bytes, lock: VersionLock) -> io::Result<()> {
        self.require(Access::Write, name).await?;
        self.bucket().put_locked(name, content, lock).await
    }

    async fn lock_of(&self, name: &str, version: &str) -> io::Result<Option<VersionLock>> {
        self.bucket().lock_of(name, version).await
    }

    async fn lock(&self, name: &str, version: &str, lock: VersionLock) -> io::Result<()> {
        self.require(Access::Write, name).await?;
        self.bucket().lock(name, version, lock).await
    }

    async fn delete_version(&self, name: &str, version: &str) -> io::Result<()> {
        self.require(Access::Delete, name).await?;
        self.bucket().delete_version(name, version).await
    }
}

impl Place {
    fn bucket(&self) -> &dyn FileVersions {
        let versions = self.files.versions();
        versions.expect("only a place with versions hands itself out as one")
    }
}
