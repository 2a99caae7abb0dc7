//! Locks a point and its files, if the place has Object Lock.
//!
//! A new file gets its lock with the request that stores it. The locks of volumes last somewhat longer than the point
//! needs, and `volume_locks` remembers until when, so that most backups extend few of them. All times are on the
//! place's clock, so a wrong clock of the store locks nothing for longer.
//!
//! No lock is shorter than the bucket's default. Locks are in compliance mode, unless a default in governance mode
//! outlasts the retention: a version has only one lock, and no setting requires an irrevocable one of that length.

mod confirmation;
pub(super) mod locker;
#[cfg(test)]
mod tests;
mod volume_locks;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_admin_api::units::counted;
use cairn_meta::FileVersions;
use cairn_runtime::SharedClock;

use super::Archive;
use super::point::{Lock, Point, point_name};
use super::versions::is_rejection;
use crate::error::Error;
use locker::{Locker, NO_OBJECT_LOCK};
pub(crate) use volume_locks::VolumeLocks;

/// Time by which a point may be ahead of the place's clock. A later point is locked as if it were not.
const LEAD_MAX_MS: u64 = 60 * 60 * 1000;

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
        let support = place.examine().await?;
        self.locker = Some(Arc::new(Locker::new(support, retention, clock)));
        Ok(self)
    }

    /// Returns the present time on the place's clock; `None` unless `locking` has found that out.
    pub(crate) fn place_now_ms(&self) -> Option<u64> {
        let locker = self.locker.as_deref()?;
        locker.support.now_ms.map(|_| locker.now_ms())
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
                let needed_ms = time_ms + locker.point_lock_ms(point.lifetime_ms);
                let refusal =
                    volume_locks::extend(versions, locker, &point.sizes, needed_ms).await?;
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
        } else if obstacles.is_empty()
            && VolumeLocks::load(self)
                .await?
                .has_lock_after(locker.now_ms())
        {
            obstacles.push(NO_OBJECT_LOCK.to_owned());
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
