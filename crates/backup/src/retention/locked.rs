//! Deletion in a place that has Object Lock.
//!
//! Files are deleted by version, which frees their space, and which the place refuses while they are locked. Such a
//! refusal is no failure: a point that stays keeps its volumes, and the next backup tries again.

use cairn_meta::{FileVersion, VersionedFile};
use futures::{FutureExt, TryStreamExt, future};

use crate::archive::layout::volume_of;
use crate::archive::locks::VolumeLocks;
use crate::archive::point::point_name;
use crate::archive::versions::{Versions, is_hidden, is_rejection};
use crate::error::Error;

/// Number of files that are deleted at the same time.
const CONCURRENT_FILES: usize = 16;

/// Deletes the file of a point. Returns `false` if a version stays that needs volumes.
pub(super) async fn delete_point(
    versions: Versions<'_>,
    number: u64,
    file: &VersionedFile,
) -> Result<bool, Error> {
    let name = point_name(number);
    if delete(versions, &name, file).await? {
        return Ok(true);
    }
    match versions.point(number, file).await {
        Ok(_) | Err(Error::Key(_)) => return Ok(false),
        Err(Error::Damaged(_)) => {}
        Err(error) => return Err(error),
    }
    // Only foreign versions are left, which would look like a damaged point.
    if !is_hidden(file)
        && let Err(error) = versions.archive.delete(&name).await
    {
        tracing::debug!(%error, name, "failed to hide a foreign file");
    }
    Ok(true)
}

/// Deletes the files of unneeded volumes in a folder, unless they are known to be locked. Returns their bytes.
pub(super) async fn delete_volumes(
    versions: Versions<'_>,
    folder: &str,
    is_unneeded: &(dyn Fn(&str) -> bool + Sync),
) -> Result<u64, Error> {
    let volume_locks = VolumeLocks::load(versions.archive).await?;
    let now_ms = versions.archive.place_now_ms().unwrap_or(u64::MAX);
    let path = versions.archive.path(folder);
    let is_due = |file: &VersionedFile| {
        let volume = volume_of(&file.name);
        future::ready(is_unneeded(volume) && !volume_locks.is_locked_after(volume, now_ms))
    };
    let delete_file = move |file: VersionedFile| {
        let name = format!("{folder}{}", file.name);
        async move {
            let len: u64 = file.versions.iter().filter_map(|version| version.len).sum();
            let is_gone = delete(versions, &name, &file).await?;
            Ok::<_, Error>(if is_gone { len } else { 0 })
        }
        .boxed()
    };
    let files = versions.place.files(&path).try_filter(is_due);
    let deletions = files.map_err(Error::from).map_ok(delete_file);
    let lengths = deletions.try_buffer_unordered(CONCURRENT_FILES);
    let add = |sum: u64, len: u64| future::ready(Ok(sum + len));
    lengths.try_fold(0, add).boxed().await
}

/// Deletes the earlier versions of the files that are rewritten, such as the mark.
pub(super) async fn delete_replaced(versions: Versions<'_>) -> Result<(), Error> {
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
