//! Decides whether a store uses the Object Lock of its place at all.
//!
//! `backup.url` is older than the locks, and must not begin to set locks that nobody can undo. But one release has
//! locked under that name. Its operators rely on the locks, and their buckets have no lifecycle rule that would free
//! the space behind delete markers. So a store that has locked at a place goes on doing that.

use futures::future::BoxFuture;

use super::VolumeLocks;
use crate::archive::{Archive, LockUsage};
use crate::error::Error;

impl Archive {
    /// Returns the archive with another condition for the use of Object Lock.
    pub(crate) fn with_lock_usage(self, lock_usage: LockUsage) -> Self {
        Self { lock_usage, ..self }
    }

    /// Returns `false` if the place is treated like one without Object Lock, whether it has that or not.
    pub(in crate::archive) fn uses_locks(&self) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move {
            match &self.lock_usage {
                LockUsage::Always => Ok(true),
                LockUsage::IfBegun(answer) => {
                    let has_begun = answer.get_or_try_init(|| self.has_store_locked()).await;
                    has_begun.copied()
                }
            }
        })
    }

    /// Whether any history of this archive's store has locked files at the place.
    async fn has_store_locked(&self) -> Result<bool, Error> {
        for history in Self::find(&self.store, &self.keys).await? {
            if history.cluster == self.cluster && history.has_locked().await? {
                tracing::info!(
                    place = self.location(),
                    "backup.url goes on locking, because earlier backups there were locked"
                );
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether this history has locked files. Their record outlasts the locks, and a locked point outlasts an attack.
    /// Both are encrypted, so the key of the place cannot forge them.
    async fn has_locked(&self) -> Result<bool, Error> {
        if VolumeLocks::load(self).await?.has_lock_after(0) {
            return Ok(true);
        }
        let Some(versions) = self.versions().await? else {
            return Ok(false);
        };
        let files = versions.point_files().await?;
        for (&number, file) in files.iter().rev() {
            match versions.point(number, file).await {
                Ok(point) if point.lock.until_ms.is_some() => return Ok(true),
                Ok(_) | Err(Error::Damaged(_) | Error::Key(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }
}
