//! Temporary directory of a server that stores everything in memory.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, Mode, OFlags};

use crate::disk::posix::is_on_tmpfs;

/// Candidates for the parent directory. The first one that is a writable tmpfs is used.
const PARENTS: [&str; 3] = ["/dev/shm", "/tmp", "/run"];

/// Start of the name of every such directory. A random number follows it.
const PREFIX: &str = "cairn-memory-";

/// Maximum number of attempts to create a directory. An attempt is lost if another server starts at the same
/// moment, and removes the new directory as a leftover before it is locked.
const ATTEMPTS: usize = 8;

/// Private directory on a tmpfs, for small files such as labels and the master key.
///
/// Dropping the value removes the directory. The directory is locked while the value exists, so an unlocked
/// one is a leftover of a killed server.
#[derive(Debug)]
pub struct MemoryDirectory {
    path: PathBuf,
    _lock: File,
}

impl MemoryDirectory {
    /// Creates the directory, and removes the leftovers of this user's killed servers. Blocks.
    ///
    /// # Errors
    /// No writable tmpfs was found. The message explains how to provide one.
    pub fn create() -> io::Result<Self> {
        let parents = PARENTS.into_iter().map(Path::new);
        let mut on_tmpfs = parents.filter(|parent| is_on_tmpfs(parent));
        let created = on_tmpfs.find_map(|parent| Self::create_in(parent).ok());
        created.ok_or_else(|| {
            let parents = PARENTS.join(", ");
            io::Error::other(format!(
                "--in-memory needs a writable tmpfs of 1 MiB: mount one at any of {parents}"
            ))
        })
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    fn create_in(parent: &Path) -> io::Result<Self> {
        remove_leftovers(parent);
        for _ in 0..ATTEMPTS {
            let path = parent.join(format!("{PREFIX}{:016x}", cairn_runtime::random::u64()));
            DirBuilder::new().mode(0o700).create(&path)?;
            if let Ok(lock) = lock(&path)
                && path.exists()
            {
                return Ok(Self { path, _lock: lock });
            }
        }
        Err(io::ErrorKind::ResourceBusy.into())
    }
}

impl Drop for MemoryDirectory {
    fn drop(&mut self) {
        remove(&self.path);
    }
}

/// Removes the directories in `parent` that belong to this user and that no running server has locked.
fn remove_leftovers(parent: &Path) {
    let user = rustix::process::geteuid().as_raw();
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && let Ok(lock) = lock(&entry.path())
            && lock.metadata().is_ok_and(|found| found.uid() == user)
        {
            remove(&entry.path());
        }
    }
}

/// Opens and locks a directory without waiting. Fails for a symbolic link.
fn lock(path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let directory = rustix::fs::open(path, flags, Mode::empty())?;
    rustix::fs::flock(&directory, FlockOperation::NonBlockingLockExclusive)?;
    Ok(directory.into())
}

fn remove(path: &Path) {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(path = %path.display(), %error, "failed to remove a temporary directory");
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unlocked_directories_with_the_prefix_are_removed_as_leftovers() {
        let parent = tempfile::tempdir().unwrap();
        let running = MemoryDirectory::create_in(parent.path()).unwrap();
        let [leftover, link, foreign] =
            ["cairn-memory-1", "cairn-memory-2", "other"].map(|name| parent.path().join(name));
        fs::create_dir_all(leftover.join("meta")).unwrap();
        fs::create_dir_all(foreign.join("kept")).unwrap();
        std::os::unix::fs::symlink(&foreign, link).unwrap();

        let next = MemoryDirectory::create_in(parent.path()).unwrap();

        assert!(!leftover.exists());
        assert!(running.path().exists() && foreign.join("kept").exists());
        let path = next.path().to_owned();
        drop(next);
        assert!(!path.exists());
    }
}
