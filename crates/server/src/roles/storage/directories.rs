//! Directories that a storage node uses at its start: those of its configuration, with the changes that were
//! made while it ran.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::topology::Layout;
use cairn_runtime::threads;
use cairn_storage::disk::Disk as _;
use cairn_storage::disk::posix::PosixDisk;
use cairn_storage::{DiskList, OfflineDisk, StorageConfig, identify};
use cairn_types::id::{DiskId, NodeId};
use futures::future::join_all;

/// Labels and lists of disks that were found in directories.
#[derive(Debug, Default)]
pub(super) struct DirectoryContents {
    labels: BTreeMap<PathBuf, DiskId>,
    list: DiskList,
}

/// Disks that the cluster has registered for a node.
#[derive(Debug)]
pub(super) struct RegisteredDisks {
    /// Whether the node itself is registered. A removed node joins again with all its configured disks.
    is_node_known: bool,
    /// Each disk, with whether it was replaced.
    disks: BTreeMap<DiskId, bool>,
}

impl RegisteredDisks {
    pub(super) fn of(layout: &Layout, node: NodeId) -> Self {
        let own = layout
            .topology()
            .disks
            .iter()
            .filter(|disk| disk.node == node);
        let disks = own.map(|disk| (disk.id, layout.condition(disk.id).is_replaced()));
        Self {
            is_node_known: layout.node(node).is_some(),
            disks: disks.collect(),
        }
    }
}

/// Returns the directories beside the `known` ones that hold the disks which the metadata records for a node there.
pub(super) async fn recorded(
    layout: &Layout,
    node_name: &str,
    known: &[PathBuf],
    timeout: Duration,
) -> Vec<PathBuf> {
    let mut recorded = Vec::new();
    for disk in &layout.topology().disks {
        let is_own = layout
            .node(disk.node)
            .is_some_and(|node| node.name == node_name);
        if let Some(site) = &disk.site
            && is_own
            && !layout.condition(disk.id).is_replaced()
        {
            recorded.push((disk.id, PathBuf::from(&site.path)));
        }
    }
    recorded.retain(|(_, path)| !known.contains(path));
    let paths: Vec<PathBuf> = recorded.iter().map(|(_, path)| path.clone()).collect();
    let contents = DirectoryContents::read(&paths, timeout).await;
    recorded.retain(|(disk, path)| contents.has_added_disk(*disk, path));
    recorded.into_iter().map(|(_, path)| path).collect()
}

impl DirectoryContents {
    /// Reads the configured directories, and those that their lists name. Skips directories that do not
    /// respond within `timeout`.
    pub(super) async fn read(configured: &[PathBuf], timeout: Duration) -> Self {
        let mut contents = Self::default();
        contents.add(configured, timeout).await;
        let mut visited = configured.to_vec();
        // An added disk may have a newer list, which names further ones.
        loop {
            let listed = contents.list.entries().map(|(_, path)| path.to_owned());
            let added: Vec<_> = listed.filter(|path| !visited.contains(path)).collect();
            if added.is_empty() {
                return contents;
            }
            contents.add(&added, timeout).await;
            visited.extend(added);
        }
    }

    /// Also reads the directories that only the metadata names. The list on a removed disk lacks later additions.
    pub(super) async fn add_recorded(
        &mut self,
        configured: &[PathBuf],
        layout: &Layout,
        node_name: &str,
        timeout: Duration,
    ) {
        let listed = self.list.entries().map(|(_, path)| path.to_owned());
        let known: Vec<PathBuf> = listed.chain(configured.iter().cloned()).collect();
        let paths = recorded(layout, node_name, &known, timeout).await;
        self.add(&paths, timeout).await;
    }

    /// Whether a directory holds `disk`, and a command has brought it into service there.
    fn has_added_disk(&self, disk: DiskId, path: &Path) -> bool {
        self.labels.get(path) == Some(&disk)
            && self.list.entries().any(|entry| entry == (disk, path))
    }

    /// Opens the labelled directories for reading. Blocks.
    pub(super) fn offline_disks(&self) -> Vec<Arc<OfflineDisk>> {
        let opened = self.labels.keys().map(|path| OfflineDisk::open(path));
        opened.flatten().map(Arc::new).collect()
    }

    /// Whether a labelled directory has segments, or cannot be read. Blocks.
    pub(super) fn may_have_shards(&self) -> bool {
        self.labels.keys().any(|path| {
            let Ok(disk) = PosixDisk::open(path) else {
                return true;
            };
            match disk.segments() {
                Ok(segments) => !segments.is_empty(),
                Err(error) => error.kind() != ErrorKind::NotFound,
            }
        })
    }

    /// Returns the configuration of the storage, with the directories to use and those that may be labelled.
    pub(super) fn select(
        self,
        configured: &[PathBuf],
        registered: &RegisteredDisks,
        replace_lost: bool,
    ) -> StorageConfig {
        let is_missing = |disk: &DiskId| {
            registered.disks.get(disk) == Some(&false) && self.labels.values().all(|id| id != disk)
        };
        let has_missing = registered.disks.keys().any(is_missing);
        let is_removed = |path: &Path| match self.labels.get(path) {
            Some(disk) => {
                !registered.disks.contains_key(disk)
                    && self.list.entries().any(|(id, _)| id == *disk)
            }
            // This is probably the mount point of a removed disk, which must not become a new one.
            None => {
                !replace_lost && !has_missing && self.list.entries().any(|entry| entry.1 == path)
            }
        };
        let mut config = StorageConfig::new(Vec::new());
        for path in configured {
            if registered.is_node_known && is_removed(path) {
                tracing::info!(path = %path.display(), "skipped a directory whose disk was removed");
            } else {
                config.disks.push(path.clone());
            }
        }
        // If a registered disk is missing, an unlabelled directory may be its empty mount point.
        if replace_lost || !has_missing {
            config.label_new.extend(config.disks.iter().cloned());
        }
        for (listed, path) in self.list.entries() {
            let is_needed = match self.labels.get(path) {
                Some(disk) => {
                    let mut used = config.disks.iter().filter_map(|used| self.labels.get(used));
                    registered.disks.contains_key(disk) && used.all(|id| id != disk)
                }
                None => is_missing(&listed),
            };
            if is_needed && config.disks.iter().all(|used| used != path) {
                config.disks.push(path.to_owned());
            }
        }
        config.disk_list = self.list;
        config
    }

    async fn add(&mut self, paths: &[PathBuf], timeout: Duration) {
        let reading = paths.iter().cloned().map(|path| {
            let read = threads::spawn_blocking(move || {
                let (_, _, disk) = identify(&path).ok()??;
                Some((disk, DiskList::read(&path), path))
            });
            async move { tokio::time::timeout(timeout, read).await.ok()?.ok()? }
        });
        for (disk, list, path) in join_all(reading).await.into_iter().flatten() {
            self.labels.insert(path, disk);
            self.list.extend(list.entries());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, OpenOptions};
    use std::process::Command;

    use super::*;

    /// Directories with the ids of their disks.
    type Disks = &'static [(&'static str, u128)];

    /// Returns the directories that a node with the configured directories `a` and `b` uses. Those that may be
    /// labelled are in capitals.
    fn selected(labels: Disks, list: Disks, registered: &[u128], replace_lost: bool) -> String {
        let entry = |(path, id): &(&'static str, u128)| (DiskId::new(*id), Path::new(*path));
        let mut contents = DirectoryContents::default();
        let labels = labels.iter().map(entry);
        contents.labels = labels.map(|(id, path)| (path.to_owned(), id)).collect();
        contents.list.extend(list.iter().map(entry));
        let registered = RegisteredDisks {
            is_node_known: !registered.is_empty(),
            disks: registered
                .iter()
                .map(|id| (DiskId::new(*id), false))
                .collect(),
        };
        let config = contents.select(&["a".into(), "b".into()], &registered, replace_lost);
        let names = config.disks.iter().map(|path| {
            let name = path.display().to_string();
            if config.label_new.contains(path) {
                name.to_uppercase()
            } else {
                name
            }
        });
        names.collect()
    }

    #[test]
    fn added_disks_are_used_and_removed_ones_are_left_alone() {
        const A: Disks = &[("a", 1)];
        const AB: Disks = &[("a", 1), ("b", 2)];
        const ABC: Disks = &[("a", 1), ("b", 2), ("c", 3)];
        type Case<'a> = (&'a str, Disks, Disks, &'a [u128], bool, &'a str);
        let cases: [Case; 10] = [
            ("new directory", A, &[], &[1], false, "AB"),
            ("not mounted", A, &[], &[1, 2], false, "ab"),
            ("lost", A, &[], &[1, 2], true, "AB"),
            ("added", ABC, &[("c", 3)], &[1, 2, 3], false, "ABc"),
            (
                "added, not mounted",
                AB,
                &[("c", 3)],
                &[1, 2, 3],
                false,
                "abc",
            ),
            ("added, moved", AB, &[("c", 2)], &[1, 2], false, "AB"),
            ("added, removed", ABC, &[("c", 3)], &[1, 2], false, "AB"),
            ("removed", AB, &[("b", 2)], &[1], false, "A"),
            ("removed, not mounted", A, &[("b", 2)], &[1], false, "A"),
            ("whole node removed", AB, AB, &[], false, "AB"),
        ];
        for (name, labels, list, registered, replace_lost, expected) in cases {
            assert_eq!(
                selected(labels, list, registered, replace_lost),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn labelled_disk_may_have_shards_if_it_has_a_segment_or_cannot_be_opened() {
        let root = tempfile::tempdir().unwrap();
        let disk = root.path().join("disk");
        let contents = DirectoryContents {
            labels: [(disk.clone(), DiskId::new(1))].into(),
            ..DirectoryContents::default()
        };
        assert!(contents.may_have_shards());
        fs::create_dir(&disk).unwrap();
        assert!(!contents.may_have_shards());
        fs::create_dir(disk.join("segments")).unwrap();
        fs::write(disk.join("segments/1.seg"), "").unwrap();
        assert!(contents.may_have_shards());
    }

    #[tokio::test]
    async fn disk_that_hangs_does_not_delay_the_others() {
        let root = tempfile::tempdir().unwrap();
        let hung = root.path().join("hung");
        fs::create_dir(&hung).unwrap();
        // Reading a pipe without a writer blocks, like reading from a disk that hangs.
        let pipe = hung.join("label");
        let made = Command::new("mkfifo").arg(&pipe).status().unwrap();
        assert!(made.success());
        let empty = root.path().join("empty");
        fs::create_dir(&empty).unwrap();
        let contents = DirectoryContents::read(&[hung, empty], Duration::from_millis(100)).await;
        // Unblocks the reading thread, or the test would not end.
        drop(OpenOptions::new().write(true).open(&pipe).unwrap());
        assert!(contents.labels.is_empty());
    }
}
