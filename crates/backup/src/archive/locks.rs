//! Locks a point and its files, if the place has Object Lock and `usage` allows that.
//!
//! A new file gets its lock with the request that stores it. The locks of volumes last somewhat longer than the point
//! needs, and `ledger` remembers until when, so that most backups extend few of them. All times are on the place's
//! clock, so a wrong clock of the store locks nothing for longer.
//!
//! No lock is shorter than the bucket's default. Locks are in compliance mode, unless a default in governance mode
//! outlasts the retention: a version has only one lock, and no setting requires an irrevocable one of that length.

mod ledger;
#[cfg(test)]
mod tests;
mod usage;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_admin_api::units::counted;
use cairn_meta::{FileVersions, LockSupport, VersionLock};
use cairn_runtime::{Mutex, SharedClock, millis};
use serde::{Deserialize, Serialize};

use super::versions::is_rejection;
use super::{Archive, point_name};
use crate::error::Error;
use crate::points::Point;
pub(crate) use ledger::Ledger;
pub(crate) use usage::LockUsage;

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Longest retention that is turned into locks, in days. Nobody can undo a lock, so a typo must not last for decades.
const RETENTION_DAYS_MAX: u64 = 400;

/// Time by which the lock of a volume outlasts the need, unless the retention is shorter.
const SLACK_MAX_MS: u64 = 7 * DAY_MS;

/// Time by which a point may be ahead of the place's clock. A later point is locked as if it were not.
const LEAD_MAX_MS: u64 = 60 * 60 * 1000;

/// Length of the shortest lock. The place rejects one that has ended when the request arrives.
const LOCK_MIN_MS: u64 = 10_000;

const PUT_RETENTION: &str = "s3:PutObjectRetention";

/// Protection of a point against whoever has the key of the place.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Lock {
    /// Time before which the locks on the files of the point do not end, in milliseconds since 1970; `None` if it is not locked.
    pub(crate) until_ms: Option<u64>,
    /// Sentence about what an operator has to mend at a place that has, or may have, Object Lock.
    pub(crate) obstacle: Option<String>,
    /// Time at which a place with Object Lock has received the point, on its own clock.
    #[serde(skip)]
    pub(crate) received_ms: Option<u64>,
}

/// Locks of one backup.
pub(super) struct Locker {
    support: LockSupport,
    retention_ms: u64,
    clock: SharedClock,
    /// One moment on the monotonic clock, and on the place's clock.
    start: (Duration, u64),
    /// End of the shortest lock of each volume that this backup has written to.
    written: Mutex<BTreeMap<String, u64>>,
    /// Reason why the place has taken a file only without a lock. No further lock is tried.
    refusal: Mutex<Option<String>>,
}

impl Archive {
    /// Returns the archive for one backup, which locks its point for `retention` if the place has Object Lock.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn locking(
        mut self,
        retention: Duration,
        clock: &SharedClock,
    ) -> Result<Self, Error> {
        let Some(place) = self.store.versions() else {
            return Ok(self);
        };
        if !self.uses_locks().await? {
            return Ok(self);
        }
        let support = place.examine().await?;
        let now_ms = support.now_ms.unwrap_or_else(|| clock.now().as_millis());
        self.locker = Some(Arc::new(Locker {
            support,
            retention_ms: millis(retention),
            clock: Arc::clone(clock),
            start: (clock.monotonic(), now_ms),
            written: Mutex::default(),
            refusal: Mutex::default(),
        }));
        Ok(self)
    }

    /// Stores a sealed file, with a lock if it belongs to a volume.
    pub(super) async fn store_file(&self, name: &str, file: Bytes) -> Result<(), Error> {
        let path = self.path(name);
        let pack = name.strip_prefix("packs/");
        let volume = pack.and_then(|pack| pack.split('-').next());
        let volume = volume.or_else(|| name.strip_prefix("volumes/"));
        let (Some(volume), Some((locker, place))) = (volume, self.active_locker()) else {
            return Ok(self.store.put(&path, file).await?);
        };
        let lock = locker.new_file_lock(locker.volume_lock_ms());
        match place.put_locked(&path, file.clone(), lock).await {
            Ok(()) => {
                let mut written = locker.written.lock();
                let shortest = written.entry(volume.to_owned()).or_insert(lock.until_ms);
                *shortest = lock.until_ms.min(*shortest);
            }
            Err(error) if is_rejection(&error) => {
                self.store.put(&path, file).await?;
                locker.note_refusal(&error);
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Locks the volumes of a point for as long as the point needs, and describes the outcome. `point.sizes` is complete.
    pub(super) async fn lock_volumes(&self, point: &Point) -> Result<Lock, Error> {
        let Some(locker) = &self.locker else {
            return Ok(Lock::default());
        };
        let mut obstacles = locker.obstacles();
        let mut until_ms = None;
        if let Some(versions) = self.versions().await? {
            if self.active_locker().is_some() {
                let time_ms = point.time_ms.min(locker.now_ms() + LEAD_MAX_MS);
                let needed_ms = time_ms + locker.locked_retention_ms();
                let refusal = ledger::extend(versions, locker, &point.sizes, needed_ms).await?;
                until_ms = refusal.is_none().then_some(needed_ms);
                obstacles.extend(refusal);
            }
            let attacked = versions.count_attacked_points().await?;
            obstacles.extend((attacked > 0).then(|| {
                format!(
                    "somebody has tried to delete or overwrite {}, in vain: replace the backup's key",
                    counted(attacked, "locked backup")
                )
            }));
        } else if obstacles.is_empty() && Ledger::load(self).await?.has_lock_after(locker.now_ms())
        {
            obstacles.push(
                "the bucket reports no Object Lock, although earlier backups were locked"
                    .to_owned(),
            );
        }
        Ok(Lock {
            until_ms,
            obstacle: (!obstacles.is_empty()).then(|| obstacles.join("; ")),
            received_ms: None,
        })
    }

    /// Stores the file of a point with the lock that `point.lock` describes, or else corrects that description.
    pub(super) async fn store_point(&self, point: &mut Point) -> Result<(), Error> {
        let name = point_name(point.number);
        if let (Some(until_ms), Some((locker, place))) = (point.lock.until_ms, self.active_locker())
        {
            let content = serde_json::to_vec(point).map_err(io::Error::from)?;
            let file = self.seal(&name, content).await?;
            let lock = locker.new_file_lock(until_ms);
            match place.put_locked(&self.path(&name), file, lock).await {
                Err(error) if is_rejection(&error) => locker.note_refusal(&error),
                stored => return Ok(stored?),
            }
            point.lock.until_ms = None;
            point.lock.obstacle = Some(locker.obstacles().join("; "));
        }
        self.put_json(&name, point).await.map(drop)
    }

    /// Returns the locker and the place, unless files are stored without locks.
    fn active_locker(&self) -> Option<(&Locker, &dyn FileVersions)> {
        let locker = self.locker.as_deref()?;
        let is_active = locker.support.has_object_lock && locker.refusal.lock().is_none();
        is_active.then_some((locker, self.store.versions()?))
    }
}

impl Locker {
    fn now_ms(&self) -> u64 {
        let (monotonic, start_ms) = self.start;
        start_ms + millis(self.clock.monotonic().saturating_sub(monotonic))
    }

    fn locked_retention_ms(&self) -> u64 {
        self.retention_ms.min(RETENTION_DAYS_MAX * DAY_MS)
    }

    /// Returns the end of a lock that a volume gets now.
    fn volume_lock_ms(&self) -> u64 {
        let retention_ms = self.locked_retention_ms();
        self.now_ms() + (retention_ms + retention_ms.min(SLACK_MAX_MS)).max(LOCK_MIN_MS)
    }

    /// Whether locks are set in compliance mode, and not in governance mode.
    fn is_compliance(&self) -> bool {
        self.support.is_default_compliance
            || self.support.default_lock_ms <= self.locked_retention_ms()
    }

    /// Returns the lock of a new file. It replaces the bucket's default, and must not weaken that.
    fn new_file_lock(&self, needed_ms: u64) -> VersionLock {
        let default_ms = self.now_ms() + self.support.default_lock_ms.max(LOCK_MIN_MS);
        VersionLock {
            is_compliance: self.is_compliance(),
            until_ms: needed_ms.max(default_ms),
        }
    }

    fn note_refusal(&self, error: &io::Error) {
        let reason = if error.kind() == io::ErrorKind::PermissionDenied {
            format!("its key is denied {PUT_RETENTION}")
        } else {
            format!("the bucket rejects locks: {error}")
        };
        self.refusal.lock().get_or_insert(reason);
    }

    /// Describes all that is known to stand in the way of locks, or of freeing their space.
    fn obstacles(&self) -> Vec<String> {
        let mut obstacles = Vec::from_iter(self.refusal.lock().clone());
        let lacking = self.support.lacking_permissions.iter();
        // A condition of a policy may deny the probe, and allow the real locks.
        let lacking = lacking.filter(|one| !self.support.has_object_lock || **one != PUT_RETENTION);
        let lacking: Vec<_> = lacking.copied().collect();
        if !lacking.is_empty() {
            obstacles.push(format!("its key lacks {}", lacking.join(", ")));
        }
        if self.support.has_object_lock && !self.is_compliance() {
            obstacles.push(format!(
                "its locks are in governance mode, like the bucket's default retention of {}, which is longer than \
                 backup.retention",
                counted(self.support.default_lock_ms / DAY_MS, "day")
            ));
        }
        if self.support.has_object_lock && self.retention_ms > self.locked_retention_ms() {
            obstacles.push(format!(
                "its locks last only {RETENTION_DAYS_MAX} days, which is less than backup.retention"
            ));
        }
        obstacles
    }
}
