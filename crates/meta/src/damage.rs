//! Handles damaged metadata directories: records damage that a running node finds, and moves the files of a
//! damaged node aside.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::{label, watermark};

/// File with the description of the damage.
const RECORD_FILE: &str = "DAMAGED";

/// Name prefix of the subdirectories that `set_aside` creates.
pub(crate) const ASIDE_PREFIX: &str = "damaged-";

/// Whether an error message reports corrupt data. The check uses the text because errors lose their type when
/// they pass through openraft.
pub(crate) fn is_corruption(reason: &str) -> bool {
    reason.contains("Corruption: ")
}

/// Writes a marker file that describes the damage. Without it, the next start might miss the damage, because
/// starting does not read all data. Blocks, but does not sync: if the marker is lost, a later read finds the
/// damage again.
pub fn record(dir: &Path, reason: &str) {
    if let Err(error) = fs::write(dir.join(RECORD_FILE), reason) {
        tracing::warn!(%error, dir = %dir.display(), "failed to record that the metadata is damaged");
    }
}

/// Returns the description of any damage that the node in `dir` recorded while running. Such a node can still
/// be opened, but should be replaced if the other nodes form a majority without it. Blocks.
pub fn recorded_damage(dir: &Path) -> Option<String> {
    let reason = fs::read(dir.join(RECORD_FILE)).ok()?;
    Some(String::from_utf8_lossy(&reason).into_owned())
}

/// Moves the files of a closed node to a new subdirectory, and returns the subdirectory's path. `dir` itself
/// stays in place, because it may be a mount point. The next start creates a new node in it. Blocks.
///
/// # Errors
/// When another process has opened the node, or a file cannot be moved.
pub fn set_aside(dir: &Path) -> io::Result<PathBuf> {
    let _lock = lock(dir)?;
    let aside = (1..1000)
        .map(|number| dir.join(format!("{ASIDE_PREFIX}{number}")))
        .find(|path| !path.exists())
        .ok_or_else(|| io::Error::other("there are 999 damaged copies already"))?;
    fs::create_dir(&aside)?;
    // The label is moved first and the database last. An interruption then leaves a database without a label,
    // which the next start still recognizes as damaged.
    move_files(
        dir,
        &aside,
        &[label::FILE, watermark::FILE, RECORD_FILE, "db"],
    )?;
    Ok(aside)
}

/// Takes the lock that RocksDB holds on the node's database, if there is a database. The error has the kind
/// `ResourceBusy` if another process holds the lock.
pub(crate) fn lock(dir: &Path) -> io::Result<Option<File>> {
    let file = match File::options()
        .write(true)
        .open(dir.join("db").join("LOCK"))
    {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    rustix::fs::fcntl_lock(&file, rustix::fs::FlockOperation::NonBlockingLockExclusive).map_err(
        |_| {
            io::Error::new(
                io::ErrorKind::ResourceBusy,
                "the directory is in use by another process",
            )
        },
    )?;
    Ok(Some(file))
}

/// Moves the named files durably and in the given order, skipping any that do not exist.
#[expect(
    clippy::disallowed_methods,
    reason = "followed by a sync of both directories"
)]
pub(crate) fn move_files(from: &Path, to: &Path, names: &[&str]) -> io::Result<()> {
    for name in names {
        if from.join(name).try_exists()? {
            fs::rename(from.join(name), to.join(name))?;
            File::open(to)?.sync_all()?;
            File::open(from)?.sync_all()?;
        }
    }
    Ok(())
}
