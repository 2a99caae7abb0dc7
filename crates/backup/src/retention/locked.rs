//! Expiry in a place that has Object Lock.
//!
//! Files are deleted by version, which frees their space, and which the place refuses while they are locked. Such a
//! refusal is no failure: a point that stays keeps its volumes, and the next backup tries again. Ages are measured on
//! the place's clock too, so neither the store's clock nor the number of backups can make a point old.

use std::collections::BTreeSet;

use cairn_meta::{FileVersion, VersionedFile};
use futures::{FutureExt, TryStreamExt, future};

use super::{KEPT_MIN, VOLUME_FOLDERS, volume_of};
use crate::archive::VolumeLocks;
use crate::archive::layout::key_of;
use crate::archive::point::{Point, point_name};
use crate::archive::versions::{Versions, contents, is_hidden, is_rejection};
use crate::error::Error;

/// Number of files that are deleted at the same time.
const CONCURRENT_FILES: usize = 16;

/// Volumes that the remaining points need.
#[derive(Default)]
struct Needs {
    volumes: BTreeSet<String>,
    /// Ids of missing master keys. A point that has one needs any of the volumes that have it.
    keys: BTreeSet<String>,
    /// Whether a point that has not expired is unreadable, so that all volumes stay.
    is_unknown: bool,
}

/// Does the work of `Archive::expire`.
pub(super) async fn expire(
    versions: Versions<'_>,
    newest: &Point,
    retention_ms: u64,
) -> Result<(), Error> {
    let files = versions.point_files().await?;
    let Some(stored_ms) = files.get(&newest.number).and_then(last_stored_ms) else {
        return Ok(());
    };
    let oldest_ms = newest.time_ms.min(stored_ms).saturating_sub(retention_ms);
    let mut needs = Needs::default();
    needs.volumes.clone_from(&newest.volumes);
    let mut kept_count = 0;
    for (&number, file) in files.iter().rev() {
        let read = versions.point(number, file).await;
        let (time_ms, is_point) = match &read {
            Ok(point) => (point.time_ms.min(point.lock.received_ms.unwrap_or(0)), true),
            Err(Error::Key(_)) => (last_stored_ms(file).unwrap_or(0), !is_hidden(file)),
            Err(Error::Damaged(_)) => (last_stored_ms(file).unwrap_or(0), false),
            Err(_) => return read.map(drop),
        };
        if time_ms >= oldest_ms || (is_point && kept_count < KEPT_MIN) {
            // A foreign file with a later number does not take the place of a real point.
            kept_count += usize::from(is_point && number <= newest.number);
            needs.is_unknown |= !needs.add(read)? && !is_hidden(file);
            continue;
        }
        let name = point_name(number);
        if delete(versions, &name, file).await? {
            continue;
        }
        if !needs.add(versions.point(number, file).await)? && !is_hidden(file) {
            // Only foreign versions are left, which would look like a damaged point.
            if let Err(error) = versions.archive.delete(&name).await {
                tracing::debug!(%error, name, "failed to hide a foreign file");
            }
        }
    }
    if !needs.is_unknown {
        delete_volumes(versions, &needs, stored_ms).await?;
    }
    delete_replaced(versions).await
}

impl Needs {
    /// Adds the needs of a point that stays. Returns `false` if its file is damaged.
    fn add(&mut self, read: Result<Point, Error>) -> Result<bool, Error> {
        match read {
            Ok(point) => self.volumes.extend(point.volumes),
            Err(Error::Key(id)) => self.keys.extend([id.to_string()]),
            Err(Error::Damaged(_)) => return Ok(false),
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    fn contains(&self, volume: &str) -> bool {
        self.volumes.contains(volume) || self.keys.contains(key_of(volume))
    }
}

fn last_stored_ms(file: &VersionedFile) -> Option<u64> {
    contents(file).map(|version| version.created_ms).max()
}

/// Deletes the files of the volumes that are not needed, unless they are known to be locked at `now_ms`.
async fn delete_volumes(versions: Versions<'_>, needs: &Needs, now_ms: u64) -> Result<(), Error> {
    let volume_locks = VolumeLocks::load(versions.archive).await?;
    for folder in VOLUME_FOLDERS {
        let path = versions.archive.path(folder);
        let is_due = |file: &VersionedFile| {
            let volume = volume_of(&file.name);
            future::ready(!needs.contains(volume) && !volume_locks.is_locked_after(volume, now_ms))
        };
        let delete_file = move |file: VersionedFile| {
            let name = format!("{folder}{}", file.name);
            async move { delete(versions, &name, &file).await.map(drop) }.boxed()
        };
        let files = versions.place.files(&path).try_filter(is_due);
        let files = files.map_err(Error::from);
        let deleting = files.try_for_each_concurrent(CONCURRENT_FILES, delete_file);
        deleting.boxed().await?;
    }
    Ok(())
}

/// Deletes the earlier versions of the files that are rewritten, such as the mark.
async fn delete_replaced(versions: Versions<'_>) -> Result<(), Error> {
    let folder = versions.archive.path("");
    let mut files = versions.place.files(&folder);
    while let Some(file) = files.try_next().await? {
        for version in &file.versions {
            // Under a default retention, all later versions are locked too.
            if !version.is_current && !delete_version(versions, &file.name, version).await? {
                break;
            }
        }
    }
    Ok(())
}

/// Deletes the versions of a file that are not locked, and then its delete markers. Returns whether nothing is left.
async fn delete(versions: Versions<'_>, name: &str, file: &VersionedFile) -> Result<bool, Error> {
    let mut is_gone = true;
    // Newest first, so that an interruption does not let a foreign version count.
    for version in file.versions.iter().rev() {
        if version.len.is_some() {
            is_gone &= delete_version(versions, name, version).await?;
        }
    }
    for version in &file.versions {
        if is_gone && version.len.is_none() {
            delete_version(versions, name, version).await?;
        }
    }
    Ok(is_gone)
}

/// Returns `false` if the place refuses the deletion.
async fn delete_version(
    versions: Versions<'_>,
    name: &str,
    version: &FileVersion,
) -> Result<bool, Error> {
    let path = versions.archive.path(name);
    match versions.place.delete_version(&path, &version.id).await {
        Ok(()) => Ok(true),
        Err(error) if is_rejection(&error) => Ok(false),
        Err(error) => Err(error.into()),
    }
}
