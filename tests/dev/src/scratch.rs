//! Scratch directories that are removed even if the test process is killed.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

use std::os::unix::process::CommandExt as _;
use tempfile::TempDir;

/// Scratch directory of one test, removed on drop.
///
/// It is created beside the built binaries: `/tmp` may be in memory, and durability tests need a real disk.
/// `CAIRN_TEST_SCRATCH` sets another location. With `CAIRN_TEST_KEEP` set, nothing is removed.
#[derive(Debug)]
pub struct Scratch {
    directory: TempDir,
}

impl Scratch {
    /// Creates an empty directory.
    ///
    /// # Panics
    /// If the directory cannot be created.
    pub fn new(label: &str) -> Self {
        Self::within(root(), label)
    }

    /// Like `new`, but beside the built binaries whatever `CAIRN_TEST_SCRATCH` is, for a test that needs a real disk.
    ///
    /// # Panics
    /// If the directory cannot be created.
    pub fn on_disk(label: &str) -> Self {
        static ROOT: OnceLock<Root> = OnceLock::new();
        let root = ROOT.get_or_init(|| make_root(&binaries().join("scratch")));
        Self::within(&root.path, label)
    }

    fn within(root: &Path, label: &str) -> Self {
        let mut directory = tempfile::Builder::new()
            .prefix(&format!("{label}-"))
            .tempdir_in(root)
            .expect("create a scratch directory");
        directory.disable_cleanup(keep_directories());
        Self { directory }
    }

    /// Absolute path of the directory.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns `count` paths for disks in this directory. The paths do not exist yet.
    pub fn disks(&self, count: usize) -> Vec<PathBuf> {
        (1..=count)
            .map(|number| self.path().join(format!("disk{number}")))
            .collect()
    }
}

/// Returns the directory in which Cargo puts binaries. Test executables are below it, in `build/PACKAGE/HASH/out`.
///
/// # Panics
/// If the path of this executable cannot be determined.
pub fn binaries() -> PathBuf {
    let executable = std::env::current_exe().expect("path of this executable");
    let build = executable.ancestors().nth(4);
    let is_test = executable.with_file_name("").ends_with("out");
    let inside = build.filter(|_| is_test).unwrap_or(&executable);
    let directory = inside.parent().expect("an executable is in a directory");
    directory.to_path_buf()
}

struct Root {
    path: PathBuf,
    // Janitor process, held here to keep its standard input open. When this process exits, the input is
    // closed and the janitor cleans up.
    _janitor: Option<Child>,
}

fn root() -> &'static Path {
    static ROOT: OnceLock<Root> = OnceLock::new();
    let base = std::env::var_os("CAIRN_TEST_SCRATCH")
        .map_or_else(|| binaries().join("scratch"), PathBuf::from);
    &ROOT.get_or_init(|| make_root(&base)).path
}

fn make_root(base: &Path) -> Root {
    let path = base.join(format!("cairn-{}", std::process::id()));
    std::fs::create_dir_all(&path).expect("create the scratch root");
    // The path is canonicalized to match the paths that servers print, which have symbolic links resolved.
    let path = path.canonicalize().expect("resolve the scratch root");
    let janitor = (!keep_directories()).then(|| start_janitor(&path));
    Root {
        path,
        _janitor: janitor,
    }
}

/// Starts a shell that removes the directory when this process exits. The shell detects the exit when its
/// standard input is closed.
///
/// This process cannot do the cleanup itself: statics are never dropped, and a killed process drops nothing.
/// The shell retries for 10 seconds, because a server that is being killed may still write.
fn start_janitor(path: &Path) -> Child {
    let script = "cat >/dev/null; tries=0; \
                  until rm -rf -- \"$1\" 2>/dev/null || [ $tries -ge 100 ]; do tries=$((tries+1)); sleep 0.1; done";
    Command::new("sh")
        .args(["-c", script, "janitor"])
        .arg(path)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        // In its own process group, so that Ctrl-C ends the tests but not the janitor.
        .process_group(0)
        .spawn()
        .expect("start a shell")
}

fn keep_directories() -> bool {
    std::env::var_os("CAIRN_TEST_KEEP").is_some()
}
