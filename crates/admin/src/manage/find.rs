//! Finds the node, group or disk that an operator has entered. Names take precedence over ids.

use std::path::Path;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::topology::Layout;
use cairn_status::inspect::metadata::query::all_groups;
use cairn_status::inspect::metadata::report::{MetaNodeReport, MetadataReport};
use cairn_types::cluster::{MetaNode, StorageNode, Topology};
use cairn_types::id::{DiskId, GroupId, NodeId};
use tokio::time::timeout;

use super::{ClusterManager, NODE_TIMEOUT};

/// Fewest digits that stand for the id of a disk.
const PREFIX_LEN_MIN: usize = 4;

/// Registered node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeRecord<'a> {
    /// Metadata node, which stores replicas of groups.
    Meta(&'a MetaNode),
    /// Storage node, which stores shards.
    Storage(&'a StorageNode),
}

impl NodeRecord<'_> {
    fn id(&self) -> NodeId {
        match self {
            Self::Meta(node) => node.id,
            Self::Storage(node) => node.id,
        }
    }

    fn name(&self) -> &str {
        match self {
            Self::Meta(node) => &node.name,
            Self::Storage(node) => &node.name,
        }
    }

    fn describe(&self) -> String {
        let role = match self {
            Self::Meta(_) => "metadata",
            Self::Storage(_) => "storage",
        };
        format!("{role} node {}", self.id())
    }
}

/// Returns the node with this name or id. Fails if several nodes match: a metadata node and a storage node
/// may have the same name.
pub(crate) fn find<'a>(topology: &'a Topology, text: &str) -> Result<NodeRecord<'a>, ChangeError> {
    let all = || {
        let meta = topology.meta_nodes.iter().map(NodeRecord::Meta);
        meta.chain(topology.nodes.iter().map(NodeRecord::Storage))
    };
    let named: Vec<NodeRecord<'_>> = all().filter(|node| node.name() == text).collect();
    let id = text.parse().ok().map(NodeId::new);
    let matching = match named.as_slice() {
        [] => all().filter(|node| Some(node.id()) == id).collect(),
        _ => named,
    };
    match matching.as_slice() {
        [node] => Ok(*node),
        [] => Err(unknown_node(text, all().map(|node| node.name().to_owned()))),
        several => {
            let several: Vec<String> = several.iter().map(NodeRecord::describe).collect();
            Err(ChangeError::NoSuch(format!(
                "{text} matches {}: use the id instead",
                several.join(" or ")
            )))
        }
    }
}

/// Returns the metadata group with this number.
pub(crate) fn find_group(layout: &Layout, number: u16) -> Result<GroupId, ChangeError> {
    let found = all_groups(layout).find(|group| group.get() == number);
    found.ok_or_else(|| {
        let last = all_groups(layout).max().unwrap_or(GroupId::ROOT);
        ChangeError::NoSuch(format!(
            "group {number} does not exist: the groups are 0 to {last}"
        ))
    })
}

/// Returns the metadata node with this name or id.
pub(crate) fn find_meta(metadata: &MetadataReport, text: &str) -> Result<NodeId, ChangeError> {
    let all = || metadata.nodes().iter();
    let id = text.parse().ok().map(NodeId::new);
    let matching = all()
        .find(|report| report.name() == text)
        .or_else(|| all().find(|report| Some(report.id) == id));
    matching
        .map(|report| report.id)
        .ok_or_else(|| unknown_node(text, all().map(MetaNodeReport::name)))
}

/// Returns the storage node with this name or id. Of several nodes with the same name, it is the newest: the
/// others were replaced by it.
pub(crate) fn find_storage<'a>(
    topology: &'a Topology,
    text: &str,
) -> Result<&'a StorageNode, ChangeError> {
    let nodes = storage_nodes(topology, text).into_iter();
    let names = topology.nodes.iter().map(|node| node.name.clone());
    nodes
        .max_by_key(|node| node.incarnation)
        .ok_or_else(|| unknown_node(text, names))
}

/// Returns all storage nodes with this name, or else the one with this id.
pub(crate) fn storage_nodes<'a>(topology: &'a Topology, text: &str) -> Vec<&'a StorageNode> {
    let all = || topology.nodes.iter();
    let named: Vec<_> = all().filter(|node| node.name == text).collect();
    if !named.is_empty() {
        return named;
    }
    let id = text.parse().ok().map(NodeId::new);
    all().filter(|node| Some(node.id) == id).collect()
}

/// Returns the disks of storage nodes.
pub(crate) fn disks_of(topology: &Topology, nodes: &[&StorageNode]) -> Vec<DiskId> {
    let disks = topology.disks.iter();
    let own = disks.filter(|disk| nodes.iter().any(|node| node.id == disk.node));
    own.map(|disk| disk.id).collect()
}

impl ClusterManager {
    /// Returns the disks that `find_disks` finds for all texts, each once.
    pub(crate) async fn find_all_disks(
        &self,
        layout: &Layout,
        texts: &[String],
    ) -> Result<Vec<DiskId>, ChangeError> {
        let mut disks = Vec::new();
        for text in texts {
            disks.extend(self.find_disks(layout, text).await?);
        }
        disks.sort_unstable();
        disks.dedup();
        Ok(disks)
    }

    /// Returns the disk with this id, with this beginning of an id, or at `NODE:PATH`. The report of the node
    /// takes precedence over the recorded paths. A single server also finds a disk by its directory.
    pub(crate) async fn find_disk(
        &self,
        layout: &Layout,
        text: &str,
    ) -> Result<DiskId, ChangeError> {
        if let Some(server) = self.server() {
            if let Some(disk) = server.find(text).and_then(|directory| directory.disk) {
                return Ok(disk);
            }
            if text.contains('/') && !text.starts_with("dev:") {
                let paths = server.directories.iter().filter(|one| one.disk.is_some());
                let paths: Vec<_> = paths.map(|one| one.path.as_str()).collect();
                return Err(ChangeError::NoSuch(format!(
                    "{text} is not among the data directories: {}",
                    paths.join(", ")
                )));
            }
        }
        let Some((node, path)) = text.split_once(':') else {
            return disk_by_prefix(layout.topology(), text);
        };
        let node = find_storage(layout.topology(), node)?;
        let name = &node.name;
        let Ok(Ok(disks)) = timeout(NODE_TIMEOUT, self.shards.describe(node)).await else {
            return disk_recorded_at(layout, node, path).ok_or_else(|| {
                ChangeError::NoSuch(format!(
                    "{name} is unreachable, so its paths are unknown: use the id of the disk from `cairn admin disk list`"
                ))
            });
        };
        let found = disks
            .iter()
            .find(|disk| Path::new(&disk.path) == Path::new(path));
        let found = found.filter(|disk| layout.disk(disk.disk).is_some());
        let is_reported = |id: &DiskId| disks.iter().any(|disk| disk.disk == *id);
        let missing = || disk_recorded_at(layout, node, path).filter(|id| !is_reported(id));
        found.map(|disk| disk.disk).or_else(missing).ok_or_else(|| {
            let paths: Vec<&str> = disks.iter().map(|disk| disk.path.as_str()).collect();
            ChangeError::NoSuch(format!(
                "{name} has no registered disk at {path}; it reports: {}",
                paths.join(", ")
            ))
        })
    }

    /// Returns the disks of the storage nodes with this name or id, or else the disk that `find_disk` finds.
    pub(crate) async fn find_disks(
        &self,
        layout: &Layout,
        text: &str,
    ) -> Result<Vec<DiskId>, ChangeError> {
        let topology = layout.topology();
        let nodes = storage_nodes(topology, text);
        if !nodes.is_empty() {
            return Ok(disks_of(topology, &nodes));
        }
        if topology.meta_nodes.iter().any(|node| node.name == text) {
            let reason = format!("{text} is a metadata node, which stores no shards");
            return Err(ChangeError::Refused(reason));
        }
        if text.contains([':', '/']) || text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Ok(vec![self.find_disk(layout, text).await?]);
        }
        let names = topology.nodes.iter().map(|node| node.name.clone());
        Err(unknown_node(text, names))
    }
}

/// Returns the disk that last worked at a path of a node, if there is exactly one that has not been replaced.
fn disk_recorded_at(layout: &Layout, node: &StorageNode, path: &str) -> Option<DiskId> {
    let mut disks = layout.topology().disks.iter().filter(|disk| {
        let recorded = disk.site.as_ref().map(|site| Path::new(&site.path));
        disk.node == node.id
            && recorded == Some(Path::new(path))
            && !layout.condition(disk.id).is_replaced()
    });
    let first = disks.next()?;
    disks.next().is_none().then_some(first.id)
}

fn disk_by_prefix(topology: &Topology, text: &str) -> Result<DiskId, ChangeError> {
    let prefix = text.to_ascii_lowercase();
    let ids = topology.disks.iter().map(|disk| disk.id);
    let matching: Vec<DiskId> = ids
        .filter(|id| prefix.len() >= PREFIX_LEN_MIN && id.to_string().starts_with(&prefix))
        .collect();
    match matching.as_slice() {
        [disk] => Ok(*disk),
        [] => Err(ChangeError::NoSuch(format!(
            "unknown disk {text}: use its absolute path, NODE:PATH, or at least the first {PREFIX_LEN_MIN} digits of its id from `cairn admin disk list`"
        ))),
        several => Err(ChangeError::NoSuch(format!(
            "{text} matches {} disks: use more digits of the id",
            several.len()
        ))),
    }
}

fn unknown_node(text: &str, names: impl Iterator<Item = String>) -> ChangeError {
    let names: Vec<String> = names.collect();
    ChangeError::NoSuch(format!(
        "unknown node {text}; known nodes: {}; nodes register when they start, but gateways never do",
        names.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use cairn_status::inspect::metadata::report::example::report;
    use cairn_testkit::topology::{disk, empty_topology, storage_node};

    use super::*;

    fn topology() -> Topology {
        let meta = |id, name: &str| MetaNode {
            name: name.to_owned(),
            ..report(id, None).row.unwrap()
        };
        let storage = |id, name: &str| StorageNode {
            name: name.to_owned(),
            ..storage_node(NodeId::new(id))
        };
        Topology {
            nodes: vec![storage(11, "s1"), storage(12, "twin"), storage(13, "1")],
            meta_nodes: vec![meta(1, "m1"), meta(2, "twin")],
            ..empty_topology()
        }
    }

    #[test]
    fn names_take_precedence_and_ambiguous_names_require_an_id() {
        let topology = topology();
        let id = |text| find(&topology, text).map(|node| node.id().get());
        assert_eq!(id("m1"), Ok(1));
        assert_eq!(id("s1"), Ok(11));
        assert_eq!(id("1"), Ok(13), "a name");
        assert_eq!(id("2"), Ok(2));
        let ambiguous = id("twin").unwrap_err().to_string();
        assert_eq!(
            ambiguous,
            "twin matches metadata node 2 or storage node 12: use the id instead"
        );
        assert!(id("12").is_ok());
        let unknown = id("m9").unwrap_err().to_string();
        assert!(unknown.contains("m1, twin, s1, twin, 1;"), "{unknown}");
    }

    #[test]
    fn disk_is_found_by_a_unique_beginning_of_its_id() {
        let mut topology = topology();
        topology.disks = [0xabcd1, 0xabcd2]
            .map(|start: u128| disk(DiskId::new(start << 108), NodeId::new(11), 1))
            .to_vec();
        let found = |text| disk_by_prefix(&topology, text).map_err(|error| error.to_string());
        assert_eq!(found("ABCD2"), Ok(topology.disks[1].id));
        assert!(found("abcd").unwrap_err().contains("matches 2 disks"));
        for unknown in ["", "abc", "abcd3"] {
            assert!(found(unknown).unwrap_err().starts_with("unknown disk"));
        }
    }

    #[test]
    fn find_meta_ignores_storage_nodes() {
        let metadata = MetadataReport::new(vec![report(1, None), report(2, None)]);
        assert_eq!(find_meta(&metadata, "m2"), Ok(NodeId::new(2)));
        assert_eq!(find_meta(&metadata, "1"), Ok(NodeId::new(1)));
        assert!(find_meta(&metadata, "s1").is_err());
    }
}
