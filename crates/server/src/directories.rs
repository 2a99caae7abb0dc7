//! Contents of the directories of `cairn dev`.
//!
//! A directory `D` holds a disk in `D/disk`. Some directories also hold a metadata replica in `D/meta`:
//!
//! - 1 or 2 directories: one replica.
//! - 3 or 4 directories: three replicas. The metadata survives the loss of one.
//! - 5 or more directories: five replicas. The metadata survives the loss of two.
//!
//! The order of the directories matters at the first start only. Later starts detect the replicas.

mod inventory;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use cairn_meta::{LabelError, identify};
use cairn_storage::memory::Memory;
use cairn_types::id::{ClusterId, NodeId};

pub(crate) use inventory::Inventory;

/// Prefixes of the file names that a new directory may contain without causing a warning.
const EXPECTED_NAMES: [&str; 4] = ["lost+found", "master.key", "meta.damaged-", inventory::FILE];

/// Disks and metadata replicas in the directories.
#[derive(Debug, Clone)]
pub(crate) struct Directories {
    /// Id of the cluster that the existing replicas belong to; `None` if there are no replicas.
    pub(crate) cluster: Option<ClusterId>,
    /// Existing metadata replicas: node id and path.
    pub(crate) replicas: Vec<(NodeId, PathBuf)>,
    /// Metadata replicas with a damaged or missing label. Their node ids are unknown.
    pub(crate) damaged: Vec<PathBuf>,
    /// Paths at which to create metadata replicas, one for each missing replica.
    pub(crate) vacant: Vec<PathBuf>,
    /// Whether any disk was in use before.
    pub(crate) has_disks: bool,
    /// Intended number of metadata replicas.
    pub(crate) replica_count: usize,
    /// Canonical paths of the directories, in the order of the arguments.
    pub(crate) paths: Vec<PathBuf>,
    /// Paths of the disks, in the order of the arguments.
    pub(crate) disks: Vec<PathBuf>,
    /// Memory that holds the object data instead of the disks, if the server runs with `--in-memory`.
    pub(crate) memory: Option<Memory>,
}

/// Returns the intended number of metadata replicas.
const fn replica_count(directory_count: usize) -> usize {
    match directory_count {
        0..=2 => 1,
        3..=4 => 3,
        _ => 5,
    }
}

impl Directories {
    /// Creates missing directories and detects what each one contains. Does blocking I/O, but no sync.
    ///
    /// # Errors
    /// When the directories cannot be used, or do not form one cluster. Their contents are unchanged then.
    pub(crate) fn prepare(paths: &[PathBuf]) -> Result<Self> {
        let paths = create(paths)?;
        let mut directories = Self {
            cluster: None,
            replicas: Vec::new(),
            damaged: Vec::new(),
            vacant: Vec::new(),
            has_disks: false,
            replica_count: replica_count(paths.len()),
            paths: paths.clone(),
            disks: paths.iter().map(|path| path.join("disk")).collect(),
            memory: None,
        };
        for path in &paths {
            warn_of_foreign_files(path);
            directories.add_replica(&path.join("meta"))?;
        }
        let disk = paths.iter().find(|path| has_entries(&path.join("disk")));
        directories.has_disks = disk.is_some();
        let has_metadata = directories.cluster.is_some() || !directories.damaged.is_empty();
        if let (false, Some(disk)) = (has_metadata, disk) {
            let missing = Inventory::read(&paths).missing(&paths, &BTreeSet::new());
            let missing = missing.map(|missing| format!("or restore {missing}"));
            bail!(
                "{} holds a disk of a cluster, but none of the directories holds the cluster's metadata: add {}. If the \
                 metadata is lost, run `cairn admin restore-metadata --from-disks` with all directories",
                disk.display(),
                missing
                    .as_deref()
                    .unwrap_or("the directories that contain `meta`")
            );
        }
        let existing = directories.replicas.len() + directories.damaged.len();
        let missing = directories.replica_count.saturating_sub(existing);
        directories.vacant.truncate(missing);
        Ok(directories)
    }

    /// Returns the number of metadata replicas that are on the same file system as `part`, which is the path
    /// of a replica or a disk.
    pub(crate) fn replicas_beside(&self, part: &Path) -> u64 {
        let own = device(part);
        let existing = self.replicas.iter().map(|(_, dir)| dir);
        let replicas = existing.chain(&self.damaged).chain(&self.vacant);
        replicas.map(|dir| u64::from(device(dir) == own)).sum()
    }

    /// For each disk that shares a file system with a metadata replica, returns the number of bytes that the
    /// disk must leave free for the metadata.
    pub(crate) fn space_for_metadata(&self) -> BTreeMap<PathBuf, u64> {
        let shared = self
            .disks
            .iter()
            .filter(|disk| self.replicas_beside(disk) > 0);
        let reserves = shared.filter_map(|disk| {
            let bytes = cairn_meta::space_to_leave_free(disk.parent()?).ok()?;
            Some((disk.clone(), bytes))
        });
        reserves.collect()
    }

    fn add_replica(&mut self, dir: &Path) -> Result<()> {
        let (cluster, node) = match identify(dir) {
            Ok(Some(identity)) => identity,
            Ok(None) if cairn_meta::node_of(dir)?.is_none() && dir.join("db/CURRENT").exists() => {
                self.damaged.push(dir.to_owned());
                return Ok(());
            }
            Ok(None) => {
                self.vacant.push(dir.to_owned());
                return Ok(());
            }
            Err(LabelError::Damaged { .. }) => {
                self.damaged.push(dir.to_owned());
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        if let Some((_, first)) = self.replicas.first()
            && self.cluster != Some(cluster)
        {
            let (first, second) = (first.display(), dir.display());
            bail!(
                "{first} and {second} hold the metadata of different clusters: start a separate server for each"
            );
        }
        self.cluster = Some(cluster);
        let twin = self.replicas.iter().find(|(known, _)| *known == node);
        if let Some((_, first)) = twin {
            let (first, second) = (first.display(), dir.display());
            bail!("{second} is a copy of {first}: leave one of them out");
        }
        self.replicas.push((node, dir.to_owned()));
        Ok(())
    }
}

/// Creates missing directories, and returns the canonical paths of all directories.
fn create(paths: &[PathBuf]) -> Result<Vec<PathBuf>> {
    let mut directories: Vec<PathBuf> = Vec::with_capacity(paths.len());
    for path in paths {
        let unusable = || format!("cannot use the directory {}", path.display());
        fs::create_dir_all(path).with_context(unusable)?;
        let path = fs::canonicalize(path).with_context(unusable)?;
        ensure!(
            !directories.contains(&path),
            "{} is given twice: use a separate directory for each disk",
            path.display()
        );
        directories.push(path);
    }
    Ok(directories)
}

/// Returns the device of a path, or of its parent if the path does not exist yet.
fn device(path: &Path) -> Option<u64> {
    let existing = path.ancestors().find_map(|path| fs::metadata(path).ok());
    existing.map(|metadata| metadata.dev())
}

/// Warns if a directory is used for the first time and contains other files. Empty directories do not count.
fn warn_of_foreign_files(path: &Path) {
    if path.join("disk").exists() || path.join("meta").exists() {
        return;
    }
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let entries = entries.filter(|entry| !is_empty_directory(&entry.path()));
    let mut names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    if let Some(example) =
        names.find(|name| !EXPECTED_NAMES.iter().any(|start| name.starts_with(start)))
    {
        tracing::warn!(dir = %path.display(), example, "the data directory contains other files: Cairn stores its own beside them, and neither changes nor serves them");
    }
}

/// Returns the names of the empty directories in a data directory, except for those that Cairn created. Blocks.
pub(crate) fn foreign_empty_directories(path: &Path) -> Vec<String> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let empty = entries.filter(|entry| is_empty_directory(&entry.path()));
    let names = empty.filter_map(|entry| entry.file_name().into_string().ok());
    let is_own = |name: &str| matches!(name, "disk" | "meta") || name.starts_with("meta.");
    names.filter(|name| !is_own(name)).collect()
}

fn is_empty_directory(path: &Path) -> bool {
    fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none())
}

/// Whether a path is a directory with at least one entry.
fn has_entries(path: &Path) -> bool {
    fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(path: &Path) {
        fs::create_dir_all(path).unwrap();
        fs::write(path.join("something"), "").unwrap();
    }

    #[test]
    fn replica_count_follows_the_number_of_directories() {
        for (count, replicas) in [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (6, 5), (12, 5)] {
            let root = tempfile::tempdir().unwrap();
            let paths: Vec<PathBuf> = (0..count)
                .map(|n| root.path().join(n.to_string()))
                .collect();
            let directories = Directories::prepare(&paths).unwrap();
            assert_eq!(directories.cluster, None);
            assert_eq!(directories.disks.len(), count);
            assert_eq!(directories.vacant.len(), replicas, "{count}");
        }
    }

    #[test]
    fn duplicate_directories_and_missing_metadata_are_refused() {
        let root = tempfile::tempdir().unwrap();
        let (a, b) = (root.path().join("a"), root.path().join("b"));
        let twice = Directories::prepare(&[a.clone(), a.clone()]);
        assert!(twice.unwrap_err().to_string().contains("is given twice"));
        fill(&a.join("disk"));
        let without_metadata = Directories::prepare(&[a, b]);
        let error = without_metadata.unwrap_err().to_string();
        assert!(error.contains("none of the directories holds"), "{error}");
    }
}
