//! Distinguishes a new volume from the empty path of a disk that is not mounted, for `storage.replace_lost_if_new`.
//!
//! In a container, both are mount points. But a new volume is either a whole file system, or a directory that was
//! created for the purpose. The path below a disk is neither: it existed while the node last ran on that disk.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use cairn_runtime::threads;
use futures::future::join_all;
use tokio::time::timeout;

/// Whether each of `directories` is a labelled disk or a new volume. `started_ms` is the time of the node's last start.
pub(super) async fn are_labelled_or_new(
    directories: &[PathBuf],
    started_ms: u64,
    disk_timeout: Duration,
) -> bool {
    let checks = directories.iter().cloned().map(|path| async move {
        let checking = threads::spawn_blocking(move || is_labelled_or_new(&path, started_ms));
        matches!(timeout(disk_timeout, checking).await, Ok(Ok(true)))
    });
    !join_all(checks).await.contains(&false)
}

/// Blocks. A directory with an unreadable label counts as labelled, because it never gets a new one.
fn is_labelled_or_new(path: &Path, started_ms: u64) -> bool {
    if !matches!(cairn_storage::identify(path), Ok(None)) {
        return true;
    }
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let is_whole = fs::canonicalize(path).is_ok_and(|path| is_whole_file_system(&mounts, &path));
    let is_new = is_whole || created_ms(path).is_some_and(|created| created > started_ms.into());
    if !is_new {
        tracing::warn!(
            path = %path.display(),
            "this empty directory is neither new nor a file system of its own, so it replaces no disk: mount the disk, or \
             set storage.replace_lost (in Helm, storage.replaceLost) to true if the disk is lost"
        );
    }
    is_new
}

/// Whether the root of a file system is mounted at `path`. `mounts` has the format of `proc_pid_mountinfo(5)`.
fn is_whole_file_system(mounts: &str, path: &Path) -> bool {
    // The last mount covers the earlier ones.
    let root = mounts.lines().rev().find_map(|line| {
        let mut fields = line.split(' ').skip(3);
        let root = fields.next()?;
        let mount_point = fields.next()?;
        (Path::new(&mount_point.replace("\\040", " ")) == path).then_some(root)
    });
    root == Some("/")
}

/// Returns the time of a directory's creation, or of its last change if the file system records no other.
fn created_ms(path: &Path) -> Option<u128> {
    let metadata = fs::metadata(path).ok()?;
    let created = metadata.created().or_else(|_| metadata.modified()).ok()?;
    let since_1970 = created.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    Some(since_1970.as_millis())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bind_mount_of_a_subdirectory_is_no_whole_file_system() {
        let mounts = "\
            20 1 0:40 / / rw - overlay overlay rw\n\
            21 20 8:16 / /drive-0 rw - ext4 /dev/sdb rw\n\
            22 20 8:1 /mnt/disks/b /drive-1 rw - ext4 /dev/sda1 rw\n\
            23 20 8:32 / /drive\\0402 rw - xfs /dev/sdc rw\n";
        for (path, expected) in [
            ("/drive-0", true),
            ("/drive-1", false),
            ("/drive 2", true),
            ("/drive-0/below", false),
        ] {
            let is_whole = is_whole_file_system(mounts, Path::new(path));
            assert_eq!(is_whole, expected, "{path}");
        }
    }

    #[test]
    fn directory_is_new_only_if_it_was_created_after_the_last_start() {
        let directory = tempfile::tempdir().unwrap();
        let created = u64::try_from(created_ms(directory.path()).unwrap()).unwrap();
        assert!(is_labelled_or_new(directory.path(), created - 1));
        assert!(!is_labelled_or_new(directory.path(), created + 1));
        assert!(!is_labelled_or_new(&directory.path().join("missing"), 0));
    }
}
