//! Distinguishes a new disk from the empty mount point of one that is only unmounted.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use cairn_cli::arguments::RecoverArguments;
use cairn_startup::system::paths::canonical;

use super::restoring::ORDER_FILE;

/// Whether a directory is empty or missing, and either has a disk of its own or is named by `--new-disk`. `all` has the
/// directories of the server. Blocks.
pub(super) fn is_new_disk(path: &Path, all: &[&Path], arguments: &RecoverArguments) -> bool {
    let is_named = arguments
        .new_disk
        .iter()
        .any(|named| canonical(named) == path);
    is_vacant(path) && (is_named || has_own_disk(path, all))
}

/// Whether a directory is missing, or has no files of a store. Blocks.
pub(super) fn is_vacant(path: &Path) -> bool {
    let is_harmless = |name: &str| name == "lost+found" || name.contains(ORDER_FILE);
    match fs::read_dir(path) {
        Ok(mut entries) => entries.all(|entry| {
            entry.is_ok_and(|entry| is_harmless(&entry.file_name().to_string_lossy()))
        }),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

/// Whether a file system is mounted at a directory or its parent that neither the system nor another directory uses.
fn has_own_disk(path: &Path, all: &[&Path]) -> bool {
    let own = device(path);
    let above = path.ancestors().nth(2).and_then(device);
    let mut others = all.iter().copied().filter(|other| *other != path);
    own != above && own != device(Path::new("/")) && others.all(|other| device(other) != own)
}

/// Returns the device of a path, or of its nearest ancestor that exists.
fn device(path: &Path) -> Option<u64> {
    path.ancestors()
        .find_map(|path| Some(fs::metadata(path).ok()?.dev()))
}
