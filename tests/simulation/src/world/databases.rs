//! Restarts and power cuts for RocksDB, which is the real one and uses real files.
//!
//! Its background threads are real too. They rearrange files, but do not change the result of a read.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Returns a path in the working directory that is spelled the same in every run.
pub(crate) fn path(name: &str) -> PathBuf {
    Path::new("/proc/self/cwd").join(name)
}

/// Creates a directory if necessary, and returns a new name for it. A killed process keeps its databases open, and
/// RocksDB refuses to open a path twice.
pub(crate) fn alias(dir: &Path) -> io::Result<PathBuf> {
    settle()?;
    fs::create_dir_all(dir)?;
    let alias = dir.with_added_extension(format!("{:08x}", fastrand::u32(..)));
    symlink(dir, &alias)?;
    Ok(alias)
}

/// Cuts each write-ahead log in `dir` at a random place after its last sync, which `libc.c` has recorded.
pub(crate) fn cut_power(dir: &Path) -> io::Result<()> {
    settle()?;
    let kept_percent = fastrand::u64(..=150).saturating_sub(50);
    // The process may not have created its database yet.
    if !dir.try_exists()? {
        return Ok(());
    }
    for entry in fs::read_dir(dir.canonicalize()?)? {
        let log = entry?.path();
        if log.extension().is_some_and(|extension| extension == "log") {
            let record = fs::metadata(log.to_string_lossy().replace('/', "_"));
            let synced = record.map_or(0, |record| record.len());
            let file = OpenOptions::new().write(true).open(&log)?;
            let len = file.metadata()?.len();
            file.set_len(len - len.saturating_sub(synced) * (100 - kept_percent) / 100)?;
            file.sync_data()?;
        }
    }
    Ok(())
}

/// Waits in real time until RocksDB's background threads have finished their work.
pub(crate) fn settle() -> io::Result<()> {
    // A thread may wake one that a pass has already seen, so one quiet pass is not enough.
    while busy_threads()? > 1 || busy_threads()? > 1 {
        std::thread::sleep(Duration::from_micros(200));
    }
    Ok(())
}

/// Counts the real threads that do not sleep, including the calling one.
fn busy_threads() -> io::Result<usize> {
    let threads = fs::read_dir("/proc/self/task")?.flatten();
    let states = threads.filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
    Ok(states.filter(|state| !state.contains(") S ")).count())
}
