//! The files of a server are private.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::{serve, start_with_objects, wait_for_status};

/// Returns the paths below a directory to which the group or others have any access.
fn open_paths(directory: &Path) -> Vec<PathBuf> {
    let mut open = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let mode = entry.metadata().map_or(0, |file| file.permissions().mode());
        open.extend((mode & 0o077 != 0).then(|| entry.path()));
        open.extend(open_paths(&entry.path()));
    }
    open
}

#[test]
fn new_store_is_private_and_a_readable_key_is_a_warning() {
    let (_scratch, options) = serve(1);
    let server = start_with_objects(&options);
    let disk = options.disks[0].canonicalize().unwrap();
    assert_eq!(open_paths(&disk), [] as [PathBuf; 0]);

    let key = disk.join("master.key");
    let cure = format!("chmod o= {}", key.display());
    fs::set_permissions(&key, Permissions::from_mode(0o644)).unwrap();
    wait_for_status(&server, |status| {
        status["findings"].to_string().contains(&cure)
    });
    fs::set_permissions(&key, Permissions::from_mode(0o640)).unwrap();
    wait_for_status(&server, |status| {
        !status["findings"].to_string().contains("chmod")
    });
}
