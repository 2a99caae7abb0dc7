//! Disks that fail together, because their directories are on one physical disk. Does no I/O.

use std::collections::BTreeMap;

use cairn_admin_api::status::{ClusterStatus, Finding, FindingKind, ServerStatus};
use cairn_types::id::DiskId;

/// Physical disks, each named by its first disk. A disk without an entry has one of its own.
#[derive(PartialEq, Eq)]
pub(crate) struct PhysicalDisks(BTreeMap<DiskId, DiskId>);

impl PhysicalDisks {
    pub(crate) fn of(status: &ClusterStatus) -> Self {
        let directories = status
            .server
            .iter()
            .flat_map(ServerStatus::by_physical_disk);
        let of_server = directories.filter_map(|(number, one)| Some((("", number), one.disk?)));
        let of_nodes = status.disks.iter().filter_map(|disk| {
            let place = (disk.node.as_str(), disk.sharing?.physical_disk as usize);
            Some((place, disk.disk))
        });
        let mut firsts = BTreeMap::new();
        let all = of_server.chain(of_nodes);
        let named = all.map(|(place, disk)| (disk, *firsts.entry(place).or_insert(disk)));
        Self(named.collect())
    }

    pub(crate) fn below(&self, disk: DiskId) -> DiskId {
        self.0.get(&disk).copied().unwrap_or(disk)
    }
}

/// Returns for each physical disk of a server how many copies of the metadata or of the master key it holds,
/// whichever are more.
pub(crate) fn copies(server: &ServerStatus) -> impl Iterator<Item = usize> {
    let mut counts: BTreeMap<usize, (usize, usize)> = BTreeMap::new();
    for (number, directory) in server.by_physical_disk() {
        let (metadata, keys) = counts.entry(number).or_default();
        *metadata += usize::from(directory.has_metadata);
        *keys += usize::from(directory.has_master_key);
    }
    let counts = counts.into_values();
    counts.map(|(metadata, keys)| metadata.max(keys))
}

/// Reports the storage nodes with shared disks, if the cluster therefore survives fewer losses. Usually it does not,
/// because the shards of an object are on different nodes.
pub(crate) fn check_nodes(status: &ClusterStatus) -> Vec<Finding> {
    let survives_fewer = status.survives.is_some_and(|survives| {
        survives
            .physical_disks
            .is_some_and(|physical| physical < survives.disks)
    });
    if !survives_fewer {
        return Vec::new();
    }
    let mut paths: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for disk in status.disks.iter().filter(|disk| disk.sharing.is_some()) {
        paths.entry(&disk.node).or_default().push(&disk.path);
    }
    let findings = paths.into_iter().map(|(node, paths)| {
        let message = format!(
            "{} of storage node {node} are not all on separate physical disks, so one failing disk counts as several",
            paths.join(", ")
        );
        FindingKind::DisksShared.about(node, message).cure(
"add a disk for each with `cairn admin disk add`, and empty the others with `cairn admin disk drain`")
    });
    findings.collect()
}
