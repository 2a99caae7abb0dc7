//! Imaginary nodes and disks, and the bytes on them.

use std::time::Duration;

use cairn_cluster_client::shards::{DiskSummary, ScrubProgress};
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{self, DiskHealth, Location, StorageNode};
use cairn_types::id::{DiskId, NodeId, PlacementGroupId};
use cairn_types::namespace::RootMutation;

/// True state of the cluster. The id of a disk or placement group is its position in a list.
#[derive(Default)]
pub(super) struct Hardware {
    pub(super) capacity_bytes: u64,
    pub(super) nodes: Vec<Node>,
    /// All disks that were ever installed.
    pub(super) disks: Vec<Disk>,
    /// Bytes of one member of each placement group.
    pub(super) sizes: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Node {
    pub(super) is_silent: bool,
    /// Installed disks.
    pub(super) disks: Vec<DiskId>,
}

pub(super) struct Disk {
    pub(super) node: usize,
    pub(super) installed_at: Duration,
    pub(super) is_dead: bool,
    pub(super) live_bytes: u64,
}

pub(super) fn position(disk: DiskId) -> usize {
    disk.get() as usize
}

/// Returns an id that is as long in a message as a real one.
fn node_id(node: usize) -> NodeId {
    NodeId::new((1 << 63) + node as u64)
}

impl Hardware {
    pub(super) fn disk(&self, id: DiskId) -> &Disk {
        &self.disks[position(id)]
    }

    pub(super) fn is_readable(&self, id: DiskId) -> bool {
        let disk = self.disk(id);
        !disk.is_dead && !self.nodes[disk.node].is_silent
    }

    pub(super) fn readable(&self) -> Vec<DiskId> {
        let installed = self.nodes.iter().flat_map(|node| &node.disks).copied();
        installed.filter(|disk| self.is_readable(*disk)).collect()
    }

    pub(super) fn member_bytes(&self, group: PlacementGroupId) -> u64 {
        self.sizes.get(group.get() as usize).copied().unwrap_or(0)
    }

    /// Takes the dead disks out of a node, and adds new ones up to `count`.
    pub(super) fn equip(&mut self, node: usize, count: usize, now: Duration) {
        let own = &mut self.nodes[node].disks;
        own.retain(|disk| !self.disks[position(*disk)].is_dead);
        while own.len() < count {
            own.push(DiskId::new(self.disks.len() as u128));
            self.disks.push(Disk {
                node,
                installed_at: now,
                is_dead: false,
                live_bytes: 0,
            });
        }
    }

    /// Starts a node, and returns its registration.
    pub(super) fn start(&mut self, node: usize, now: Duration) -> RootMutation {
        self.nodes[node].is_silent = false;
        let id = node_id(node);
        let name = format!("storage-{node}");
        let disks = self.nodes[node].disks.iter().map(|disk| cluster::Disk {
            id: *disk,
            node: id,
            capacity_bytes: self.capacity_bytes,
            class: String::new(),
            site: None,
        });
        let node = StorageNode {
            id,
            address: format!("{name}.cairn.example:7400"),
            admin_address: format!("{name}.cairn.example:7401"),
            incarnation: now.as_millis() as u64,
            location: Location {
                zone: String::new(),
                host: name.clone(),
            },
            name,
        };
        RootMutation::RegisterStorage {
            node,
            disks: disks.collect(),
        }
    }

    /// Updates the bytes of all disks. A member counts at its source until its move is closed.
    pub(super) fn count_bytes(&mut self, layout: &Layout) {
        for disk in &mut self.disks {
            disk.live_bytes = 0;
        }
        for group in &layout.topology().placement_groups {
            let bytes = self.member_bytes(group.id);
            let moves = layout.moves_of(group.id);
            for (shard, member) in (0..).zip(&group.members) {
                let open = moves.iter().find(|open| open.shard == shard);
                let holder = open.map_or(*member, |open| open.sources[0]);
                self.disks[position(holder)].live_bytes += bytes;
            }
        }
    }

    /// Returns the reply of each node to the coordinator's query.
    pub(super) fn replies(&self) -> Vec<(NodeId, Option<Vec<DiskSummary>>)> {
        let summary = |id: &DiskId| {
            let disk = self.disk(*id);
            let available_bytes = self.capacity_bytes.saturating_sub(disk.live_bytes);
            DiskSummary {
                disk: *id,
                path: String::new(),
                out_of_service: disk.is_dead.then(String::new),
                capacity_bytes: self.capacity_bytes,
                available_bytes,
                live_bytes: disk.live_bytes,
                removed_bytes: 0,
                damaged_cells: 0,
                health: match available_bytes {
                    _ if disk.is_dead => DiskHealth::Failed,
                    0 => DiskHealth::Full,
                    _ => DiskHealth::In,
                },
                health_reason: String::new(),
                latency: None,
                delay: Duration::ZERO,
                peak_delay: Duration::ZERO,
                is_hung: false,
                scrub: ScrubProgress::default(),
            }
        };
        let reply =
            |node: &Node| (!node.is_silent).then(|| node.disks.iter().map(summary).collect());
        let nodes = self.nodes.iter().enumerate();
        nodes.map(|(at, node)| (node_id(at), reply(node))).collect()
    }
}
