//! Versions and locks in a bucket, and the permissions that they need.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use bytes::Bytes;
use cairn_meta::{FileVersion, FileVersions, LockSupport, VersionLock, VersionedFile};
use cairn_runtime::millis;
use cairn_s3_client::{Page, StoredRetention, VersionRules};
use cairn_types::time::Timestamp;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use super::BucketStore;

/// Name and version id of an object that does not exist. A request for it shows whether the key has a permission.
const PROBE: (&str, &str) = ("lock-probe", "null");

/// Permissions that a bucket with versioning and without Object Lock needs.
const TO_FREE_SPACE: &str = "s3:ListBucketVersions or s3:DeleteObjectVersion, without which deletions free no space in \
                             this versioned bucket";

/// Permission without which such a bucket may have a rule that is meant to keep the versions.
const TO_READ_RULES: &str = "s3:GetLifecycleConfiguration, without which deletions leave all versions in this versioned \
                             bucket";

/// Length of the lock that a probe requests, in milliseconds.
const PROBE_LOCK_MS: u64 = 60_000;

/// Number of folders in which a file is looked for, to try a permission on it.
const SAMPLED_FOLDERS_MAX: usize = 8;

/// Maximum number of versions of one file that are held in memory. The newest and the oldest ones stay.
const VERSIONS_MAX: usize = 10_000;

#[tonic::async_trait]
impl FileVersions for BucketStore {
    async fn has_object_lock(&self) -> io::Result<bool> {
        let known = *self.has_object_lock.lock();
        match known {
            Some(known) => Ok(known),
            None => Ok(self.examine_reading().await?.has_object_lock),
        }
    }

    async fn examine(&self) -> io::Result<LockSupport> {
        let mut support = self.examine_reading().await?;
        if !support.has_object_lock && support.lacking_permissions.is_empty() {
            Box::pin(self.examine_freeing(&mut support)).await?;
            return Ok(support);
        }
        let (name, version) = PROBE;
        let lacking = &mut support.lacking_permissions;
        if is_denied(self.lock_of(name, version).await)? {
            lacking.push("s3:GetObjectRetention");
        }
        let probe_lock = support.now_ms.map(|now_ms| VersionLock {
            is_compliance: true,
            until_ms: now_ms + PROBE_LOCK_MS,
        });
        if let Some(lock) = probe_lock
            && is_denied(self.lock(name, version, lock).await)?
        {
            lacking.push("s3:PutObjectRetention");
        }
        if is_denied(self.delete_version(name, version).await)? {
            lacking.push("s3:DeleteObjectVersion");
        }
        Ok(support)
    }

    fn files<'a>(&'a self, prefix: &'a str) -> BoxStream<'a, io::Result<VersionedFile>> {
        let pages = self.bucket.versions(prefix);
        let mut open = OpenFile::default();
        pages
            .inspect_err(|error| self.note_failure(error))
            .map_ok(move |page| stream::iter(open.add(page)).map(Ok))
            .try_flatten()
            .boxed()
    }

    async fn get_version(
        &self,
        name: &str,
        version: &str,
        range: Option<Range<u64>>,
    ) -> io::Result<Option<Bytes>> {
        let read = self.bucket.read(name, Some(version), range).await;
        read.inspect_err(|error| self.note_failure(error))
    }

    async fn put_locked(&self, name: &str, content: Bytes, lock: VersionLock) -> io::Result<()> {
        self.bucket
            .put_locked(name, content, retention_of(lock))
            .await
    }

    async fn lock_of(&self, name: &str, version: &str) -> io::Result<Option<VersionLock>> {
        let retention = self.bucket.retention(name, version).await?;
        Ok(retention.map(|retention| VersionLock {
            is_compliance: retention.is_compliance,
            until_ms: retention.until.as_millis(),
        }))
    }

    async fn lock(&self, name: &str, version: &str, lock: VersionLock) -> io::Result<()> {
        self.bucket.retain(name, version, retention_of(lock)).await
    }

    async fn delete_version(&self, name: &str, version: &str) -> io::Result<()> {
        self.bucket.delete_version(name, version).await
    }
}

impl BucketStore {
    /// Finds out whether the bucket has Object Lock and the key may read versions, and remembers that.
    async fn examine_reading(&self) -> io::Result<LockSupport> {
        let mut support = LockSupport::default();
        let lacking = &mut support.lacking_permissions;
        let may_have_lock = match self.bucket.lock_settings().await {
            Ok(settings) => {
                support.default_lock_ms = millis(settings.default_period);
                support.is_default_compliance = settings.is_default_compliance;
                support.now_ms = settings.server_time.map(Timestamp::as_millis);
                settings.is_enabled
            }
            // A key for a bucket without versioning, which cannot have Object Lock, lacks nothing.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                let is_versioned = self.bucket.seems_versioned().await?;
                lacking.extend(is_versioned.then_some("s3:GetBucketObjectLockConfiguration"));
                is_versioned
            }
            Err(error) => return Err(error),
        };
        if may_have_lock {
            let (name, version) = PROBE;
            let may_list = !is_denied(self.bucket.versions(name).try_next().await)?;
            if !may_list {
                lacking.push("s3:ListBucketVersions");
            }
            if is_denied(self.bucket.read(name, Some(version), None).await)?
                || (may_list && self.is_real_version_denied().await)
            {
                lacking.push("s3:GetObjectVersion");
            }
        }
        support.has_object_lock = may_have_lock && lacking.is_empty();
        *self.has_object_lock.lock() = Some(support.has_object_lock);
        Ok(support)
    }

    /// Notes in `support` what may leave the versions of deleted files in the bucket for good.
    async fn examine_freeing(&self, support: &mut LockSupport) -> io::Result<()> {
        if !self.bucket.seems_versioned().await? {
            return Ok(());
        }
        match self.bucket.version_rules().await? {
            VersionRules::ExpireAll => {}
            VersionRules::ExpireSome => support.has_partial_rule = true,
            VersionRules::Unreadable => support.lacking_permissions.push(TO_READ_RULES),
            VersionRules::Absent => {
                let (name, version) = PROBE;
                if is_denied(self.bucket.versions(name).try_next().await)?
                    || is_denied(self.delete_version(name, version).await)?
                {
                    support.lacking_permissions.push(TO_FREE_SPACE);
                }
            }
        }
        Ok(())
    }

    /// Whether a file can be read, but not by the id of its current version. Some servers, among them Cairn, check
    /// that permission only for a version that exists. A foreign file that nobody can read proves nothing.
    async fn is_real_version_denied(&self) -> bool {
        let Ok(Some((name, version))) = self.find_current_version().await else {
            return false;
        };
        let by_id = self.bucket.read(&name, Some(&version), Some(0..1)).await;
        if !is_denied(by_id).unwrap_or(false) {
            return false;
        }
        let current = self.bucket.read(&name, None, Some(0..1)).await;
        matches!(current, Ok(Some(_)))
    }

    /// Returns the name and the current version of a file directly in one of the first folders, such as a mark.
    async fn find_current_version(&self) -> io::Result<Option<(String, String)>> {
        let top = self.bucket.versions("").try_next().await?;
        let folders = top.map_or_default(|page| page.prefixes);
        for folder in folders.into_iter().take(SAMPLED_FOLDERS_MAX) {
            let page = self.bucket.versions(&folder).try_next().await?;
            let mut versions = page.unwrap_or_default().versions.into_iter();
            if let Some(current) = versions.find(|one| one.is_latest && one.len.is_some()) {
                return Ok(Some((current.key, current.id)));
            }
        }
        Ok(None)
    }

    /// Has the bucket examined again if the key may have lost a permission.
    fn note_failure(&self, error: &io::Error) {
        if error.kind() == io::ErrorKind::PermissionDenied {
            *self.has_object_lock.lock() = None;
        }
    }
}

fn retention_of(lock: VersionLock) -> StoredRetention {
    StoredRetention {
        is_compliance: lock.is_compliance,
        until: Timestamp::from_millis(lock.until_ms),
    }
}

/// Returns whether a probe was denied. Any other answer of the server shows that the permission is there.
fn is_denied<T>(probed: io::Result<T>) -> io::Result<bool> {
    let Err(error) = probed else {
        return Ok(false);
    };
    match error.kind() {
        io::ErrorKind::PermissionDenied => Ok(true),
        io::ErrorKind::NotFound | io::ErrorKind::InvalidInput => Ok(false),
        _ => Err(error),
    }
}

/// Last file of the pages so far, whose versions may go on in the next page. As it is held back, the version after
/// which the listing continues is not deleted meanwhile.
#[derive(Default)]
struct OpenFile {
    name: String,
    /// Newest first.
    versions: VecDeque<FileVersion>,
}

impl OpenFile {
    /// Returns the files and folders that are complete with this page.
    fn add(&mut self, page: Page) -> Vec<VersionedFile> {
        let folders = page.prefixes.iter().map(|name| VersionedFile {
            name: last_component(name.strip_suffix('/').unwrap_or(name)),
            versions: Vec::new(),
        });
        let mut files: Vec<_> = folders.collect();
        for version in page.versions {
            if version.key != self.name {
                files.extend(self.close());
                self.name = version.key;
            }
            if self.versions.len() == VERSIONS_MAX {
                self.versions.remove(1);
            }
            self.versions.push_back(FileVersion {
                id: version.id,
                len: version.len,
                created_ms: version.modified.map_or(0, Timestamp::as_millis),
                is_current: version.is_latest,
            });
        }
        if page.next.is_none() {
            files.extend(self.close());
        }
        files.retain(|file| !file.name.is_empty());
        files
    }

    fn close(&mut self) -> Option<VersionedFile> {
        (!self.versions.is_empty()).then(|| VersionedFile {
            name: last_component(&self.name),
            versions: self.versions.drain(..).rev().collect(),
        })
    }
}

fn last_component(name: &str) -> String {
    name.rsplit('/').next().unwrap_or(name).to_owned()
}
