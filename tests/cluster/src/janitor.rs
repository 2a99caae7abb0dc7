//! Cleanup of a cluster's processes, even if the test process is killed.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use std::os::unix::process::CommandExt as _;

const SCRIPT: &str = include_str!("janitor.py");

/// Child process that kills all processes of a cluster. It does so when this value is dropped, or when the
/// test process exits.
#[derive(Debug)]
pub(crate) struct Janitor {
    child: Child,
}

impl Janitor {
    /// Starts the janitor for the cluster under `directory`, an absolute path that need not exist yet.
    ///
    /// # Panics
    /// If `python3` is missing, which the cluster script also needs.
    pub(crate) fn over(directory: &Path) -> Self {
        let child = Command::new("python3")
            .args(["-c", SCRIPT])
            .env("CLUSTER_DIRECTORY", directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            // In its own process group, so that Ctrl-C ends the tests but not the janitor.
            .process_group(0)
            .spawn()
            .expect("start python3");
        Self { child }
    }
}

impl Drop for Janitor {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        // Waits until the janitor has killed the processes. If waiting fails, nothing more can be done.
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn janitor_kills_only_processes_of_its_directory() {
        let directory = std::env::temp_dir().join(format!("janitor-{}", std::process::id()));
        let neighbour = directory.with_extension("other");
        let start = |path: &Path| {
            // The shell waits without a child, which would outlive the test.
            let mut sleeper = Command::new("sh");
            let sleeper = sleeper
                .args(["-c", "read line; true"])
                .stdin(Stdio::piped())
                .arg(path.join("config"));
            sleeper.process_group(0).spawn().unwrap()
        };
        let mut inside = start(&directory);
        let mut outside = start(&neighbour);
        drop(Janitor::over(&directory));
        assert!(!inside.wait().unwrap().success());
        assert!(outside.try_wait().unwrap().is_none());
        outside.kill().unwrap();
        outside.wait().unwrap();
    }
}
