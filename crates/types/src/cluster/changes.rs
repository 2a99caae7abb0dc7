//! Differences between two epochs of the topology.

use std::collections::BTreeSet;

use super::Topology;
use crate::id::{DiskId, Epoch, NodeId, PlacementGroupId};

/// Storage nodes, disks and placement groups that were added, changed or removed after an epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedIds {
    /// Epoch of the topology before the changes.
    pub since: Epoch,
    /// Storage nodes.
    pub nodes: BTreeSet<NodeId>,
    /// Disks, including those of which only the condition has changed.
    pub disks: BTreeSet<DiskId>,
    /// Placement groups, including those of which only a move has changed.
    pub groups: BTreeSet<PlacementGroupId>,
}

impl ChangedIds {
    /// Returns empty sets.
    pub const fn none(since: Epoch) -> Self {
        Self {
            since,
            nodes: BTreeSet::new(),
            disks: BTreeSet::new(),
            groups: BTreeSet::new(),
        }
    }

    /// Adds the unchanged parts of `old` to `new`, which has only the changed ones.
    pub fn complete(&self, new: &mut Topology, old: &Topology) {
        merge(&mut new.nodes, &old.nodes, &self.nodes, |node| node.id);
        merge(&mut new.disks, &old.disks, &self.disks, |disk| disk.id);
        let groups = &mut new.placement_groups;
        merge(groups, &old.placement_groups, &self.groups, |group| {
            group.id
        });
        let new = &mut new.maintenance;
        let old = &old.maintenance;
        merge(&mut new.conditions, &old.conditions, &self.disks, |one| {
            one.disk
        });
        merge(&mut new.moves, &old.moves, &self.groups, |open| open.group);
    }
}

/// Adds the items of `old` whose ids have not changed to `new`. Both lists and the result are ordered by id.
fn merge<T: Clone, Id: Ord>(
    new: &mut Vec<T>,
    old: &[T],
    changed: &BTreeSet<Id>,
    id: impl Fn(&T) -> Id,
) {
    let mut updates = std::mem::take(new).into_iter().peekable();
    new.reserve(old.len() + updates.len());
    for item in old.iter().filter(|item| !changed.contains(&id(item))) {
        while let Some(update) = updates.next_if(|update| id(update) < id(item)) {
            new.push(update);
        }
        new.push(item.clone());
    }
    new.extend(updates);
}
