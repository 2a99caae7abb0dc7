//! Extends the locks of volumes, and remembers in the place until when each volume is locked.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use cairn_admin_api::units::Time;
use cairn_meta::{VersionLock, VersionedFile};
use futures::{FutureExt, StreamExt, TryStreamExt, future, stream};
use serde::{Deserialize, Serialize};

use super::confirmation::{SAMPLED_VOLUMES, locked_until};
use super::locker::{Locker, PUT_RETENTION};
use crate::archive::Archive;
use crate::archive::layout::VolumeSize;
use crate::archive::versions::{Versions, contents, is_rejection};
use crate::error::Error;

const FILE: &str = "locks";

/// Number of volumes whose locks are extended at the same time.
const CONCURRENT_VOLUMES: usize = 8;

/// Number of packs of one volume whose locks are extended at the same time.
const CONCURRENT_PACKS: usize = 4;

/// Number of volumes after which failures are dealt with.
const BATCH_VOLUMES: usize = 64;

/// Time after which the results so far are stored, so that an interrupted backup repeats little.
const RECORD_INTERVAL: Duration = Duration::from_mins(5);

/// Locks of volumes, by id. The file is encrypted, so the key of the place cannot forge it. If it is lost or put back,
/// locks are only extended earlier than necessary.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VolumeLocks(BTreeMap<String, VolumeLock>);

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct VolumeLock {
    /// Version of the volume's list. In a copy of the place, the list has another one, and no lock.
    version: String,
    /// Time before which no file of the volume can be deleted.
    until_ms: u64,
}

/// Reason why a volume has not got its lock.
enum Failure {
    /// The backup goes on without the lock. The text is for the status.
    Refused(String),
    Failed(Error),
}

/// Request to lock files until `wanted_ms`. A lock that lasts until `needed_ms` is enough.
#[derive(Clone, Copy)]
struct Extension<'a> {
    versions: Versions<'a>,
    needed_ms: u64,
    wanted_ms: u64,
    /// Whether the lock must be in compliance mode.
    is_compliance: bool,
}

impl VolumeLocks {
    /// Reads the recorded locks. If their file is missing or damaged, no volume counts as locked.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn load(archive: &Archive) -> Result<Self, Error> {
        match archive.get_json(FILE).await {
            Err(Error::Damaged(_)) => Ok(Self::default()),
            read => read,
        }
    }

    /// Whether a volume is known to be locked beyond a time.
    pub(crate) fn is_locked_after(&self, volume: &str, time_ms: u64) -> bool {
        self.0.get(volume).is_some_and(|one| one.until_ms > time_ms)
    }

    /// Whether any volume is known to be locked beyond a time.
    pub(super) fn has_lock_after(&self, time_ms: u64) -> bool {
        self.0.values().any(|lock| lock.until_ms > time_ms)
    }

    /// Whether the place has the recorded locks of a sample of `volumes`.
    async fn are_confirmed(
        &self,
        versions: Versions<'_>,
        volumes: &BTreeMap<String, VolumeSize>,
    ) -> Result<bool, Error> {
        let recorded = volumes.keys().filter_map(|id| self.0.get_key_value(id));
        let sample: Vec<_> = recorded.take(SAMPLED_VOLUMES).collect();
        for (id, lock) in sample {
            let path = versions.archive.path(&format!("volumes/{id}"));
            let found = locked_until(versions.place, &path, &lock.version, lock.until_ms).await?;
            if found < Some(lock.until_ms) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the locks that have not ended, of the volumes that are in the place, and of those that were just written.
    async fn updated(&self, versions: Versions<'_>, locker: &Locker) -> Result<Self, Error> {
        let mut updated = Self::default();
        let folder = versions.archive.path("volumes/");
        let mut lists = versions.place.files(&folder);
        while let Some(list) = lists.try_next().await? {
            let until_ms = locker.written.lock().get(&list.name).copied();
            let written = until_ms.zip(contents(&list).next());
            let written = written.map(|(until_ms, version)| VolumeLock {
                version: version.id.clone(),
                until_ms,
            });
            let known = self.0.get(&list.name);
            let known = known.filter(|lock| contents(&list).any(|one| one.id == lock.version));
            if let Some(lock) = known.cloned().or(written)
                && lock.until_ms > locker.now_ms()
            {
                updated.0.insert(list.name, lock);
            }
        }
        Ok(updated)
    }
}

/// Locks all files of `volumes` until at least `needed_ms`. Returns the reason if the place refuses that for some.
/// Fails if a volume turns out to be damaged, and marks it, so that the next backup replaces it.
pub(super) async fn extend(
    versions: Versions<'_>,
    locker: &Locker,
    volumes: &BTreeMap<String, VolumeSize>,
    needed_ms: u64,
) -> Result<Option<String>, Error> {
    let archive = versions.archive;
    let mut stored = VolumeLocks::load(archive).await?;
    if !stored.are_confirmed(versions, volumes).await? {
        stored = VolumeLocks::default();
    }
    let mut volume_locks = stored.updated(versions, locker).await?;
    let mut due = Vec::from_iter(volumes.clone());
    due.retain(|(id, _)| !volume_locks.is_locked_after(id, needed_ms.saturating_sub(1)));
    let mut outcome = Ok(None);
    let mut recorded_at = locker.clock.monotonic();
    for batch in due.chunks(BATCH_VOLUMES) {
        let extension = Extension {
            versions,
            needed_ms,
            wanted_ms: locker.volume_lock_ms().max(needed_ms),
            is_compliance: locker.is_compliance(),
        };
        let lock = move |(id, size): (String, VolumeSize)| {
            async move { (extension.lock_volume(&id, size).await, id) }.boxed()
        };
        let locking = stream::iter(batch.to_vec()).map(lock);
        let results: Vec<_> = locking.buffer_unordered(CONCURRENT_VOLUMES).collect().await;
        for (result, id) in results {
            match result {
                Ok(lock) => volume_locks.0.extend([(id, lock)]),
                Err(Failure::Refused(reason)) => outcome = outcome.and(Ok(Some(reason))),
                Err(Failure::Failed(error @ Error::Damaged(_))) => {
                    archive.mark_damaged(&id).await?;
                    outcome = Err(error);
                }
                Err(Failure::Failed(error)) => return Err(error),
            }
        }
        if locker.clock.monotonic() > recorded_at + RECORD_INTERVAL {
            archive.put_json(FILE, &volume_locks).await?;
            stored.clone_from(&volume_locks);
            recorded_at = locker.clock.monotonic();
        }
    }
    if volume_locks != stored {
        archive.put_json(FILE, &volume_locks).await?;
    }
    outcome
}

impl Extension<'_> {
    /// Locks the packs of a volume, and then its list.
    async fn lock_volume(self, id: &str, size: VolumeSize) -> Result<VolumeLock, Failure> {
        let prefix = self.versions.archive.path(&format!("packs/{id}-"));
        let names: BTreeSet<_> = size.packs(id).map(|(name, _)| name).collect();
        let mut unlocked_count = names.len();
        let is_own = move |pack: &VersionedFile| future::ready(names.contains(&pack.name));
        let lock_pack = move |pack: VersionedFile| {
            async move { self.lock_file(&format!("packs/{}", pack.name), &pack).await }.boxed()
        };
        let packs = self.versions.place.files(&prefix).try_filter(is_own);
        let packs = packs.map_err(Failure::from).map_ok(lock_pack);
        let mut packs = packs.try_buffer_unordered(CONCURRENT_PACKS).boxed();
        let mut until_ms = u64::MAX;
        while let Some(pack) = packs.try_next().await? {
            until_ms = until_ms.min(pack.until_ms);
            unlocked_count = unlocked_count.saturating_sub(1);
        }
        if unlocked_count > 0 {
            return Err(Failure::Failed(Error::Damaged(format!("{prefix}*"))));
        }
        let name = format!("volumes/{id}");
        let list = self.versions.file(&name).await.map_err(Failure::Failed)?;
        let mut lock = self.lock_file(&name, &list).await?;
        lock.until_ms = lock.until_ms.min(until_ms);
        Ok(lock)
    }

    /// Locks the version of a file that counts.
    async fn lock_file(self, name: &str, file: &VersionedFile) -> Result<VolumeLock, Failure> {
        let versions: Vec<_> = contents(file).collect();
        let version = if let [only] = versions.as_slice() {
            only.id.clone()
        } else {
            let read = self.versions.read(name, file, None).await;
            read.map_err(Failure::Failed)?.0.id
        };
        let path = self.versions.archive.path(name);
        let until_ms = if self.try_lock(&path, &version, self.is_compliance).await? {
            self.wanted_ms
        } else {
            self.keep_present_lock(&path, &version).await?
        };
        Ok(VolumeLock { version, until_ms })
    }

    /// Locks a version until `wanted_ms`. Returns `false` if the place rejects that.
    async fn try_lock(
        self,
        path: &str,
        version: &str,
        is_compliance: bool,
    ) -> Result<bool, Failure> {
        let lock = VersionLock {
            is_compliance,
            until_ms: self.wanted_ms,
        };
        match self.versions.place.lock(path, version, lock).await {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(Failure::Failed(Error::Damaged(path.to_owned())))
            }
            Err(error) if is_rejection(&error) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the end of the lock of a version whose extension was rejected, if that lock is enough. A lock in
    /// compliance mode that has caused the rejection by its mode is extended in that mode.
    async fn keep_present_lock(self, path: &str, version: &str) -> Result<u64, Failure> {
        let present = self.versions.place.lock_of(path, version).await;
        let reason = match present {
            Ok(Some(lock)) if self.is_compliance && !lock.is_compliance => format!(
                "earlier files are in governance mode until {}, which its key may not change",
                Time(lock.until_ms)
            ),
            Ok(Some(lock)) if lock.until_ms >= self.needed_ms => return Ok(lock.until_ms),
            Ok(Some(lock))
                if lock.is_compliance
                    && !self.is_compliance
                    && self.try_lock(path, version, true).await? =>
            {
                return Ok(self.wanted_ms);
            }
            Ok(_) => format!("its key is denied {PUT_RETENTION} for earlier files"),
            Err(error) if is_rejection(&error) => {
                "the locks of earlier files can be neither extended nor read".to_owned()
            }
            Err(error) => return Err(error.into()),
        };
        Err(Failure::Refused(reason))
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Failed(error.into())
    }
}
