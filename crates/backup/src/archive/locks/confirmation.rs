//! Compares the lock that a point's file describes with the locks that the place reports.
//!
//! The two differ after the files were copied to another bucket, after somebody has bypassed governance mode, and on a
//! server that accepts locks without keeping them.

use std::io;

use cairn_meta::FileVersions;

use crate::archive::Archive;
use crate::archive::point::{Point, point_name};
use crate::archive::versions::contents;
use crate::error::Error;

/// Number of a point's volumes whose locks are looked up. Their ids are random, so the first ones are a fair sample.
pub(super) const SAMPLED_VOLUMES: usize = 4;

const LOCKS_GONE: &str = "the bucket lacks locks that Cairn has set on its files";

impl Archive {
    /// Shortens `point.lock` to the lock that the point's own file has now. Cost: two requests.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn confirm_point_lock(&self, point: &mut Point) -> Result<(), Error> {
        let name = point_name(point.number);
        self.confirm_lock_of(&name, point).await
    }

    /// Like `confirm_point_lock`, and also for a sample of the point's volumes.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn confirm_locks(&self, point: &mut Point) -> Result<(), Error> {
        self.confirm_point_lock(point).await?;
        let sample = point.volumes.iter().take(SAMPLED_VOLUMES);
        let names: Vec<_> = sample.map(|id| format!("volumes/{id}")).collect();
        for name in names {
            self.confirm_lock_of(&name, point).await?;
        }
        Ok(())
    }

    async fn confirm_lock_of(&self, name: &str, point: &mut Point) -> Result<(), Error> {
        let Some(claimed_ms) = point.lock.until_ms else {
            return Ok(());
        };
        let Some(versions) = self.versions().await? else {
            return Ok(());
        };
        let file = Box::pin(versions.file(name)).await?;
        // The comparison with the inventory reports a missing file.
        let Some(first) = contents(&file).next() else {
            return Ok(());
        };
        let path = self.path(name);
        let until_ms = locked_until(versions.place, &path, &first.id, claimed_ms).await?;
        if until_ms < Some(claimed_ms) {
            point.lock.until_ms = until_ms;
            point.lock.obstacle = Some(LOCKS_GONE.to_owned());
        }
        Ok(())
    }
}

/// Returns the end of a version's lock; `None` if it has none. Returns `claimed_ms` if the key may not read locks,
/// which each backup reports.
pub(super) async fn locked_until(
    place: &dyn FileVersions,
    path: &str,
    version: &str,
    claimed_ms: u64,
) -> io::Result<Option<u64>> {
    match place.lock_of(path, version).await {
        Ok(lock) => Ok(lock.map(|lock| lock.until_ms)),
        Err(error) => match error.kind() {
            io::ErrorKind::PermissionDenied => Ok(Some(claimed_ms)),
            // This is the reply of a bucket without Object Lock.
            io::ErrorKind::InvalidInput => Ok(None),
            _ => Err(error),
        },
    }
}
