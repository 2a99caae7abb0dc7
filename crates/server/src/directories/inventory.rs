//! List of the data directories that the server used at its last start. A copy is stored in each directory.
//! The list is used only to name missing directories in messages, so it may be absent or outdated.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use cairn_types::id::NodeId;
use serde::{Deserialize, Serialize};

/// Name of the file in each directory.
pub(super) const FILE: &str = "cairn-directories.json";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Inventory(Vec<ListedDirectory>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ListedDirectory {
    path: PathBuf,
    /// Node id of the directory's metadata replica, if it has one.
    replica: Option<u64>,
}

impl Inventory {
    /// Reads the first readable list in the directories. Blocks.
    pub(crate) fn read(paths: &[PathBuf]) -> Self {
        paths
            .iter()
            .find_map(|path| Self::read_one(path))
            .unwrap_or_default()
    }

    /// Returns the missing directories, separated by commas, or `None` if none is missing. A directory that
    /// held a replica is looked up by node id in `present`; any other is looked up by path in `paths`.
    pub(crate) fn missing(&self, paths: &[PathBuf], present: &BTreeSet<NodeId>) -> Option<String> {
        let missing = self.0.iter().filter(|listed| match listed.replica {
            Some(node) => !present.contains(&NodeId::new(node)),
            None => !paths.contains(&listed.path),
        });
        let names: Vec<_> = missing
            .map(|listed| listed.path.to_string_lossy())
            .collect();
        (!names.is_empty()).then(|| names.join(", "))
    }

    /// Updates the list to `paths`, and stores a copy in each of these directories. The directories that held
    /// the replicas in `absent_voters` stay in the list. Blocks.
    pub(crate) fn update(mut self, paths: &[PathBuf], absent_voters: &BTreeSet<NodeId>) {
        self.0.retain(|listed| {
            let is_absent = listed
                .replica
                .is_some_and(|node| absent_voters.contains(&NodeId::new(node)));
            is_absent && !paths.contains(&listed.path)
        });
        self.0.extend(paths.iter().map(|path| {
            let replica = cairn_meta::node_of(&path.join("meta")).ok().flatten();
            ListedDirectory {
                path: path.clone(),
                replica: replica.map(NodeId::get),
            }
        }));
        for path in paths {
            if Self::read_one(path).as_ref() != Some(&self)
                && let Err(error) = self.write_one(path)
            {
                tracing::debug!(%error, path = %path.display(), "failed to store the list of directories");
            }
        }
    }

    fn read_one(path: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(path.join(FILE)).ok()?).ok()
    }

    fn write_one(&self, path: &Path) -> std::io::Result<()> {
        fs::write(path.join(FILE), serde_json::to_vec_pretty(self)?)
    }
}
