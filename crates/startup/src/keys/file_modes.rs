//! Finds the files with secret keys that other users of the machine may read, for the status.

use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use cairn_admin_api::status::ServerStatus;
use cairn_config::{Config, Environment, RootKeys};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::threads;
use cairn_status::inspect::SelfChecks;
use rustix::fs::StatVfsMountFlags;
use tokio::sync::watch;

use crate::keys::master_key;

/// Pause between two checks of the modes of the key files.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Permission of all users to read a file.
const READABLE_BY_OTHERS: u32 = 0o004;

/// Files with the master keys, the root keys and the private keys for TLS, except for the copies of the master
/// key in the directories of a single server.
#[derive(Debug, Clone, Default)]
pub(crate) struct KeyFiles {
    paths: Vec<PathBuf>,
    is_container: bool,
}

impl KeyFiles {
    /// Collects the configured files. Blocks.
    pub(crate) fn of(root: &RootKeys, config: &Config, environment: &Environment) -> Self {
        let mut paths = root.files(environment);
        let settings = [
            &config.cluster.master_key_file,
            &config.s3.tls_key_file,
            &config.tls.key_file,
        ];
        paths.extend(
            settings
                .into_iter()
                .filter(|path| !path.as_os_str().is_empty())
                .cloned(),
        );
        Self {
            paths,
            is_container: config.dev.container,
        }
    }

    /// Reports the files that others may read to `checks`, with the master keys in the directories of `server`.
    /// Runs forever.
    pub(crate) async fn keep_checking(
        self,
        server: Option<watch::Sender<ServerStatus>>,
        checks: SelfChecks,
    ) {
        let job = Job::new(
            "check the modes of key files",
            Interval::ScaledBeat(CHECK_INTERVAL),
            NoGroups,
            DiskNeed::Awake,
        )
        .at_once();
        job.repeat((self, server, checks), |(key_files, server, checks), _| {
            Box::pin(async move {
                let mut files = key_files.clone();
                if let Some(server) = server {
                    let status = server.borrow();
                    let present = status
                        .directories
                        .iter()
                        .filter(|directory| directory.is_present);
                    files.paths.extend(
                        present.map(|directory| Path::new(&directory.path).join(master_key::FILE)),
                    );
                }
                let readable = threads::spawn_blocking(move || files.readable()).await?;
                checks.set_readable_key_files(readable);
                Ok(Outcome::Done)
            })
        })
        .await;
    }

    /// Returns the files that all users may read. Access for a group is taken to be intended. Blocks.
    fn readable(&self) -> Vec<PathBuf> {
        let is_readable = |path: &PathBuf| {
            let metadata = path.metadata();
            metadata.is_ok_and(|file| {
                file.is_file() && file.permissions().mode() & READABLE_BY_OTHERS != 0
            })
        };
        let mut readable: Vec<_> = (self.paths.iter())
            .filter_map(|path| path.canonicalize().ok())
            .filter(|path| is_readable(path) && !self.is_mounted_secret(path))
            .collect();
        readable.sort();
        readable.dedup();
        readable
    }

    /// Whether a file is a secret of Kubernetes or Docker. Only the container sees it, and cannot change its mode.
    fn is_mounted_secret(&self, path: &Path) -> bool {
        // Kubernetes keeps the files in a directory with a name such as `..2030_01_31_12_00_00.123`.
        let is_projected =
            |part: Component<'_>| part.as_os_str().as_encoded_bytes().starts_with(b"..");
        let is_read_only = || {
            let mount = rustix::fs::statvfs(path);
            mount.is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::RDONLY))
        };
        path.components().any(is_projected)
            || path.starts_with("/run/secrets")
            || (self.is_container && is_read_only())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_files_that_all_may_read_and_that_are_no_mounted_secrets_count() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        fs::create_dir(top.join("..2030")).unwrap();
        for (name, mode) in [("open", 0o644), ("group", 0o640), ("..2030/key", 0o644)] {
            fs::write(top.join(name), "").unwrap();
            fs::set_permissions(top.join(name), fs::Permissions::from_mode(mode)).unwrap();
        }
        std::os::unix::fs::symlink("..2030/key", top.join("secret")).unwrap();
        let files = KeyFiles {
            paths: ["open", "group", "secret", "missing", "open"]
                .map(|name| top.join(name))
                .into(),
            is_container: false,
        };
        assert_eq!(files.readable(), [top.join("open")]);
    }
}
