//! Compares the registered storage nodes and disks with those that the nodes report. Does no I/O.

use std::collections::HashMap;
use std::sync::Arc;

use cairn_cluster_client::shards::{DiskSummary, NodeDescription, mark_hung};
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{PlacementGroup, StorageNode};
use cairn_types::id::{DiskId, NodeId, PoolId};

use super::blob_counts::AffectedGroups;
use crate::inspect::memo::Memo;

/// Last summary, with the disks that were not in service and whether each was replaced.
pub(crate) type SummaryMemo = Memo<Vec<(DiskId, bool)>, GroupSummary>;

/// Effects of the disks that are not in service on the placement groups.
#[derive(Default)]
pub(crate) struct GroupSummary {
    /// Groups with a member or a source that is not in service.
    pub(crate) affected: AffectedGroups,
    /// For each pool, the number of its groups, and of those with all members in service.
    pub(crate) pools: HashMap<PoolId, (usize, usize)>,
}

/// Description of a storage node, or the reason why it did not respond.
pub(crate) type NodeReport = Result<NodeDescription, String>;

/// Registered storage nodes with their reports.
pub(crate) struct Inventory<'a> {
    pub(crate) layout: &'a Layout,
    reports: HashMap<NodeId, NodeReport>,
}

/// Result of looking for a registered disk in the report of its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence<'a> {
    /// The node reports the disk, which may be in or out of service.
    Reported(&'a DiskSummary),
    NodeUnreachable,
    /// The node does not report the disk, but has an unlabelled directory: probably an empty mount point.
    Missing,
    /// All directories of the node contain other disks, or the whole node was replaced.
    Replaced,
}

impl<'a> Inventory<'a> {
    /// Combines a topology with the reports of its storage nodes, given in the same order.
    pub(crate) fn new(layout: &'a Layout, mut reports: Vec<NodeReport>) -> Self {
        mark_hung(reports.iter_mut().flatten());
        let ids = layout.topology().nodes.iter().map(|node| node.id);
        Self {
            layout,
            reports: ids.zip(reports).collect(),
        }
    }

    pub(crate) fn report(&self, node: &StorageNode) -> &NodeReport {
        self.reports
            .get(&node.id)
            .expect("every node of the topology has a report")
    }

    /// Returns whether `node` has been replaced by another node. A node's id is stored on its disks, so a
    /// node that loses all of them registers again with its old name and a new id.
    pub(crate) fn is_replaced(&self, node: &StorageNode) -> bool {
        let is_successor = |other: &StorageNode| {
            other.name == node.name
                && (self.report(other).is_ok() || other.incarnation > node.incarnation)
        };
        self.report(node).is_err() && self.layout.topology().nodes.iter().any(is_successor)
    }

    pub(crate) fn presence(&self, disk: DiskId) -> Presence<'_> {
        let Some(node) = self.layout.node_of(disk) else {
            return Presence::Missing;
        };
        match self.report(node) {
            Err(_) if self.is_replaced(node) => Presence::Replaced,
            Err(_) => Presence::NodeUnreachable,
            Ok(description) => match description.disks.iter().find(|one| one.disk == disk) {
                Some(summary) => Presence::Reported(summary),
                None if description.unlabelled.is_empty() => Presence::Replaced,
                None => Presence::Missing,
            },
        }
    }

    pub(crate) fn is_in_service(&self, disk: DiskId) -> bool {
        matches!(self.presence(disk), Presence::Reported(summary) if summary.out_of_service.is_none())
    }

    /// Returns the number of shards of a placement group whose member and sources are all out of service.
    pub(crate) fn unavailable_shards(&self, group: &PlacementGroup) -> usize {
        let shards = group.members.iter().zip(0..=u8::MAX);
        let unavailable = shards.filter(|(member, shard)| {
            let sources = self.layout.sources(group.id, *shard).iter();
            !sources
                .chain([*member])
                .any(|disk| self.is_in_service(*disk))
        });
        unavailable.count()
    }

    /// Summarizes the placement groups. Visits them only if the topology or the state of a disk has changed.
    pub(crate) fn summarize(&self, memo: &SummaryMemo) -> Arc<GroupSummary> {
        let topology = self.layout.topology();
        let is_replaced = |disk: &DiskId| self.presence(*disk) == Presence::Replaced;
        let is_in_service = |disk: &DiskId| self.is_in_service(*disk);
        let impaired = topology
            .disks
            .iter()
            .filter(|disk| !is_in_service(&disk.id));
        let impaired = impaired.map(|disk| (disk.id, is_replaced(&disk.id)));
        memo.get(self.layout, impaired.collect(), |_| {
            let mut summary = GroupSummary::default();
            for group in &topology.placement_groups {
                let (all, whole) = summary.pools.entry(group.pool).or_default();
                *all += 1;
                *whole += usize::from(group.members.iter().all(is_in_service));
                let holders = self.layout.holders(group.id);
                if !holders.iter().all(is_in_service) {
                    summary
                        .affected
                        .insert(group.id, holders.iter().any(is_replaced));
                }
            }
            summary
        })
    }
}
