//! `xtask rocksdb`: builds RocksDB's archive once, outside any target directory.
//!
//! The build script of `librocksdb-sys` compiles some 350 C++ files one by one. That takes about 40
//! CPU-minutes, and is repeated for every target directory. This build takes about 7 CPU-minutes, once per
//! version of the package. It is faster because it combines the files into a dozen translation units, so
//! that each header is parsed only once per unit.
//!
//! `ROCKSDB_LIB_DIR` and `ROCKSDB_STATIC=1` make the build script link the archive. Without the archive, the
//! build script compiles RocksDB itself, so most errors here only cost time.

mod sources;
mod unity;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use sources::Sources;
pub use unity::Toolchain;

/// The package whose build script links the archive.
const PACKAGE: &str = "librocksdb-sys";
/// File name that the linker expects.
const ARCHIVE: &str = "librocksdb.a";

/// Reason why the RocksDB archive could not be built.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The compiler flags are only valid for Linux on x86-64.
    #[error("the unity build of RocksDB supports only Linux on x86-64")]
    Platform,
    /// A tool could not be started.
    #[error("{program} cannot be started")]
    NoTool {
        /// Program name as called.
        program: String,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The compiler or the archiver failed.
    #[error("{program} failed on {subject}:\n{output}")]
    Compile {
        /// Program name as called.
        program: String,
        /// Argument that the program was run on: a source file, the archive, or `--version`.
        subject: String,
        /// Last lines of the program's output.
        output: String,
    },
    /// No crate of the workspace depends on RocksDB.
    #[error("librocksdb-sys is not in the lock file")]
    NotLocked,
    /// The lock file, the output of `cargo metadata` or the list of RocksDB's sources cannot be read.
    #[error("read the workspace: {0}")]
    Workspace(String),
    /// The cache directory cannot be used.
    #[error("{action} {}", path.display())]
    Cache {
        /// Failed action, in the present tense.
        action: &'static str,
        /// Affected file or directory.
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
}

impl BuildError {
    /// Returns whether the build script of `librocksdb-sys` may still succeed on its own.
    pub fn leaves_the_stock_build(&self) -> bool {
        match self {
            Self::Platform | Self::NoTool { .. } | Self::Compile { .. } | Self::NotLocked => true,
            Self::Workspace(_) | Self::Cache { .. } => false,
        }
    }
}

/// Returns the archive of RocksDB, in the version of the lock file. Builds it first if it is missing. Its
/// path is `<cache>/rocksdb/librocksdb-sys-<version>/librocksdb.a`.
///
/// `workspace` is the folder of the lock file. `progress` receives status lines, from any thread.
///
/// Cost: negligible if the archive exists. Otherwise, the build takes minutes on all cores, with up to 1 GiB
/// of memory per core. Blocking. Concurrent builds are safe, because the finished archive is renamed into
/// place.
///
/// # Errors
/// See [`BuildError`]. If [`BuildError::leaves_the_stock_build`] is true, continue without the archive.
pub fn archive(
    workspace: &Path,
    cache: &Path,
    toolchain: &Toolchain,
    progress: &(dyn Fn(&str) + Sync),
) -> Result<PathBuf, BuildError> {
    let version = sources::locked_version(workspace)?;
    let directory = cache.join("rocksdb").join(format!("{PACKAGE}-{version}"));
    let archive = directory.join(ARCHIVE);
    if archive.is_file() {
        return Ok(archive);
    }
    if !cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        return Err(BuildError::Platform);
    }
    toolchain.check()?;
    let sources = Sources::locate(workspace, &version)?;
    progress(&format!(
        "building {} for the cache, once",
        archive.display()
    ));
    build_into(&directory, &sources, toolchain, progress)?;
    Ok(archive)
}

/// Builds in a temporary directory and renames it to `directory` at the end.
fn build_into(
    directory: &Path,
    sources: &Sources,
    toolchain: &Toolchain,
    progress: &(dyn Fn(&str) + Sync),
) -> Result<(), BuildError> {
    let scratch = directory.with_file_name(format!("building-{}", std::process::id()));
    let finished = scratch.join("finished");
    create(&finished)?;
    let built = unity::build(
        sources,
        &scratch,
        &finished.join(ARCHIVE),
        toolchain,
        progress,
    )
    .and_then(|()| publish(&finished, directory));
    // Only temporary files remain; failing to remove them does no harm.
    fs::remove_dir_all(&scratch).ok();
    built
}

fn create(directory: &Path) -> Result<(), BuildError> {
    fs::create_dir_all(directory).map_err(|source| cache_error("create", directory, source))
}

/// Renames a finished build directory to its final name. The archive is synced first, because a truncated
/// archive would stay in the cache forever. If another process finished first, its identical result is kept.
#[expect(
    clippy::disallowed_methods,
    reason = "a cache entry that is lost in a crash is built again"
)]
fn publish(finished: &Path, directory: &Path) -> Result<(), BuildError> {
    let archive = finished.join(ARCHIVE);
    fs::File::open(&archive)
        .and_then(|file| file.sync_all())
        .map_err(|source| cache_error("sync", &archive, source))?;
    match fs::rename(finished, directory) {
        Err(_) if directory.join(ARCHIVE).is_file() => Ok(()),
        Err(source) => Err(cache_error("rename to", directory, source)),
        Ok(()) => Ok(()),
    }
}

fn cache_error(action: &'static str, path: &Path, source: io::Error) -> BuildError {
    BuildError::Cache {
        action,
        path: path.to_owned(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCK: &str = "[[package]]\nname = \"librocksdb-sys\"\nversion = \"1.2.3\"\n";

    fn no_toolchain() -> Toolchain {
        Toolchain {
            compiler: vec!["no-such-compiler".to_owned()],
            archiver: vec!["no-such-archiver".to_owned()],
        }
    }

    #[test]
    fn cached_archive_is_returned_without_running_tools() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("rocksdb/librocksdb-sys-1.2.3");
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join(ARCHIVE), "archive").unwrap();
        fs::write(root.path().join("Cargo.lock"), LOCK).unwrap();

        let found = archive(root.path(), root.path(), &no_toolchain(), &|_| {}).unwrap();

        assert_eq!(found, directory.join(ARCHIVE));
    }

    #[test]
    fn missing_compiler_leaves_the_stock_build() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("Cargo.lock"), LOCK).unwrap();

        let error = archive(root.path(), root.path(), &no_toolchain(), &|_| {}).unwrap_err();

        assert!(
            matches!(error, BuildError::NoTool { .. } | BuildError::Platform),
            "{error}"
        );
        assert!(error.leaves_the_stock_build());
    }

    #[test]
    fn slower_of_two_builds_keeps_the_existing_archive() {
        let root = tempfile::tempdir().unwrap();
        let (finished, directory) = (root.path().join("finished"), root.path().join("final"));
        for path in [&finished, &directory] {
            fs::create_dir_all(path).unwrap();
            fs::write(path.join(ARCHIVE), path.to_str().unwrap()).unwrap();
        }

        publish(&finished, &directory).unwrap();

        assert_eq!(
            fs::read_to_string(directory.join(ARCHIVE)).unwrap(),
            directory.to_str().unwrap()
        );
    }
}
