//! Contract of a place that can keep versions of its files, and lock them: a bucket with Object Lock.

use std::io;
use std::ops::Range;

use bytes::Bytes;
use futures::stream::BoxStream;

/// Versions and locks of the files of a [`BackupStore`](super::BackupStore). Times are in milliseconds since 1970.
///
/// If the place rejects a request, the kind of the error is `PermissionDenied` or `InvalidInput`. Servers do not
/// agree on which of the two stands for a lock.
#[tonic::async_trait]
pub trait FileVersions: Send + Sync {
    /// Whether the place has Object Lock, and its versions can be read. Usually returns the last result of
    /// [`Self::examine`]. The methods below that one are only for a place that has.
    ///
    /// # Errors
    /// The place cannot be read.
    async fn has_object_lock(&self) -> io::Result<bool>;

    /// Finds out anew what the place and the key allow. Changes no file.
    ///
    /// # Errors
    /// The place cannot be read.
    async fn examine(&self) -> io::Result<LockSupport>;

    /// Returns the files whose names start with `prefix` and have no further `/`, in the order of their names, and
    /// the folders among them. Includes those that delete markers hide. Ends after an error.
    fn files<'a>(&'a self, prefix: &'a str) -> BoxStream<'a, io::Result<VersionedFile>>;

    /// Reads a version, or a range of it that may reach beyond its end; `None` if there is no such version.
    ///
    /// # Errors
    /// The version cannot be read.
    async fn get_version(
        &self,
        name: &str,
        version: &str,
        range: Option<Range<u64>>,
    ) -> io::Result<Option<Bytes>>;

    /// Adds a version with a lock, which replaces the default of the place.
    ///
    /// # Errors
    /// The version may or may not have been stored.
    async fn put_locked(&self, name: &str, content: Bytes, lock: VersionLock) -> io::Result<()>;

    /// Returns the lock of a version, even one that has ended; `None` if it has none.
    ///
    /// # Errors
    /// The lock cannot be read.
    async fn lock_of(&self, name: &str, version: &str) -> io::Result<Option<VersionLock>>;

    /// Locks a version. The place rejects that if the version is locked for longer, and may if it is in the other mode.
    ///
    /// # Errors
    /// The lock may or may not have been set.
    async fn lock(&self, name: &str, version: &str, lock: VersionLock) -> io::Result<()>;

    /// Deletes a version or a delete marker if it exists. The place rejects that while the version is locked.
    ///
    /// # Errors
    /// The version may or may not have been deleted.
    async fn delete_version(&self, name: &str, version: &str) -> io::Result<()>;
}

/// Abilities of a place, with the key that is used for it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LockSupport {
    /// Whether the place has Object Lock, and its versions can be read.
    pub has_object_lock: bool,
    /// Actions that the key needs for locks and lacks, such as `s3:PutObjectRetention`. Empty if the place is known
    /// to have no Object Lock.
    pub lacking_permissions: Vec<&'static str>,
    /// Whether a lifecycle rule expires only some versions of deleted files, so that the others stay.
    pub has_partial_rule: bool,
    /// Time for which the place itself locks new files, in milliseconds; 0 if it does not.
    pub default_lock_ms: u64,
    /// Whether the place itself locks new files in compliance mode.
    pub is_default_compliance: bool,
    /// Time on the place's clock.
    pub now_ms: Option<u64>,
}

/// File with its versions, or a folder.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VersionedFile {
    /// Last component of the name.
    pub name: String,
    /// Versions and delete markers; none for a folder. The versions are in order, oldest first. Of very many, some
    /// in the middle are left out.
    pub versions: Vec<FileVersion>,
}

/// Version or delete marker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FileVersion {
    /// Id in the place's format.
    pub id: String,
    /// Length in bytes; `None` for a delete marker.
    pub len: Option<u64>,
    /// Time of the creation on the place's clock.
    pub created_ms: u64,
    /// Whether a request without a version id addresses this one.
    pub is_current: bool,
}

/// Retention of a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VersionLock {
    /// `false` in governance mode, which a permission can override.
    pub is_compliance: bool,
    /// End of the lock.
    pub until_ms: u64,
}
