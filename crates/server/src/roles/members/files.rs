//! The file `members`, in which a process remembers the metadata nodes. It may be lost or deleted at any time.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_cluster_client::topology::Layout;
use cairn_config::Member;
use cairn_runtime::atomic_file;
use cairn_runtime::threads;
use cairn_types::id::{ClusterId, NodeId};
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::timeout;

const FILE: &str = "members";

/// Timeout for reading or writing a file, so that a disk that hangs holds nothing up.
const DISK_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of former members in the file.
const FORMER_MAX: usize = 32;

/// Content of the file, as JSON. Members have the form `name=host:port`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SeenMembers {
    /// Id of the cluster.
    pub(super) cluster: String,
    /// Time of the cluster's last restore; 0 if there was none.
    pub(super) restored_ms: u64,
    /// Epoch in which the members were first seen. The newer of two files has the higher one.
    pub(super) topology_epoch: u64,
    /// Value of `cluster.members` at that time.
    pub(super) configured: Vec<String>,
    pub(super) members: Vec<String>,
    /// Members that the process has seen leave the cluster, the latest first.
    #[serde(default)]
    pub(super) former: Vec<String>,
}

/// Directories that hold a copy of the file each.
pub(in crate::roles) struct MemberFiles {
    copies: Vec<FileCopy>,
    /// Blocking function that makes a directory ready for the file. Returns `false` to leave the directory alone.
    prepare: fn(&Path) -> io::Result<bool>,
    /// Storage node that the topology must list for the files to be changed.
    node: Option<NodeId>,
}

struct FileCopy {
    directory: PathBuf,
    /// Write that has timed out. No other one starts until it has ended.
    writing: Option<JoinHandle<io::Result<bool>>>,
    has_failed: bool,
}

impl SeenMembers {
    pub(super) fn is_of(&self, cluster: ClusterId) -> bool {
        self.cluster == cluster.to_string()
    }

    /// Whether the members may be used beside `configured`, the value of `cluster.members` at this start. A changed
    /// value fits if it names a former member and no unknown one: it was written while the process was running, and
    /// the cluster has changed since.
    pub(super) fn fits(&self, configured: &[String]) -> bool {
        let has_left = |entry| self.former.contains(entry);
        let is_known = |entry| has_left(entry) || self.members.contains(entry);
        self.configured == configured
            || (configured.iter().any(has_left) && configured.iter().all(is_known))
    }

    /// Returns the former members after the cluster has changed to `present`.
    pub(super) fn former_beside(&self, present: &[String]) -> Vec<String> {
        let known = self.members.iter().chain(&self.former);
        let former = known.filter(|entry| !present.contains(entry));
        former.take(FORMER_MAX).cloned().collect()
    }

    pub(super) fn members(&self) -> impl Iterator<Item = Member> {
        self.members.iter().filter_map(|entry| Member::parse(entry))
    }
}

impl MemberFiles {
    /// Uses a directory of the process, if it has one. The directory is created if it is missing.
    pub(in crate::roles) fn in_directory(directory: Option<PathBuf>) -> Self {
        Self::new(directory, |path| fs::create_dir_all(path).map(|()| true))
    }

    /// Uses the folder of a metadata node's database, so that the file is moved aside or replaced along with it.
    pub(in crate::roles) fn in_database(meta_directory: &Path) -> Self {
        Self::new([meta_directory.join("db")], |path| Ok(path.is_dir()))
    }

    /// Uses the disks of a storage node. A directory without a label may be an empty mount point, and gets no file.
    pub(in crate::roles) fn on_disks(directories: Vec<PathBuf>) -> Self {
        Self::new(directories, |path| {
            Ok(matches!(cairn_storage::identify(path), Ok(Some(_))))
        })
    }

    fn new(
        directories: impl IntoIterator<Item = PathBuf>,
        prepare: fn(&Path) -> io::Result<bool>,
    ) -> Self {
        let copies = directories.into_iter().map(|directory| FileCopy {
            directory,
            writing: None,
            has_failed: false,
        });
        Self {
            copies: copies.collect(),
            prepare,
            node: None,
        }
    }

    /// Keeps the files as they are while the cluster does not list a storage node. If that node has run on through a
    /// restore onto new disks, they then still show that its disks are those of the original.
    pub(in crate::roles) fn only_while_listed(self, node: NodeId) -> Self {
        let node = Some(node);
        Self { node, ..self }
    }

    pub(super) fn may_follow(&self, layout: &Layout) -> bool {
        self.node.is_none_or(|node| layout.node(node).is_some())
    }

    /// Returns the contents of the readable copies.
    pub(super) async fn read(&self) -> Vec<SeenMembers> {
        let reading = self.copies.iter().map(|copy| {
            let directory = copy.directory.clone();
            let read = threads::spawn_blocking(move || read(&directory));
            async move { timeout(DISK_TIMEOUT, read).await.ok()?.ok()? }
        });
        join_all(reading).await.into_iter().flatten().collect()
    }

    /// Returns the time of the last restore of a cluster that the process has seen; `None` if it has no file of it.
    pub(in crate::roles) async fn restored_ms(&self, cluster: ClusterId) -> Option<u64> {
        let own = self
            .read()
            .await
            .into_iter()
            .filter(|seen| seen.is_of(cluster));
        own.map(|seen| seen.restored_ms).max()
    }

    /// Writes the copies that differ from `seen`. Returns whether at least one is up to date.
    pub(super) async fn write(&mut self, seen: &SeenMembers) -> bool {
        let prepare = self.prepare;
        let writing = self.copies.iter_mut().map(|copy| copy.write(seen, prepare));
        join_all(writing).await.contains(&true)
    }
}

impl FileCopy {
    async fn write(&mut self, seen: &SeenMembers, prepare: fn(&Path) -> io::Result<bool>) -> bool {
        if self.writing.as_ref().is_some_and(|old| !old.is_finished()) {
            return false;
        }
        let directory = self.directory.clone();
        let seen = seen.clone();
        let writing = self.writing.insert(threads::spawn_blocking(move || {
            if !prepare(&directory)? {
                return Ok(false);
            }
            if read(&directory).as_ref() != Some(&seen) {
                let content = serde_json::to_vec_pretty(&seen)?;
                atomic_file::write(&directory.join(FILE), 0o644, content)?;
            }
            Ok(true)
        }));
        let Ok(Ok(written)) = timeout(DISK_TIMEOUT, writing).await else {
            return false;
        };
        let had_failed = std::mem::replace(&mut self.has_failed, written.is_err());
        written.unwrap_or_else(|error| {
            if !had_failed {
                let directory = self.directory.display();
                tracing::warn!(%directory, %error, "failed to store the addresses of the metadata nodes");
            }
            false
        })
    }
}

/// Returns members in the form of `cluster.members`.
pub(super) fn entries(members: &[Member]) -> Vec<String> {
    members.iter().map(Member::to_string).collect()
}

fn read(directory: &Path) -> Option<SeenMembers> {
    serde_json::from_slice(&fs::read(directory.join(FILE)).ok()?).ok()
}
