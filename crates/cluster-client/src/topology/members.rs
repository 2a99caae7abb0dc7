//! Finds the placement groups of a disk.

use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{DiskId, PlacementGroupId};

use super::Layout;

/// Members of all placement groups, by disk.
#[derive(Debug)]
pub(super) struct MemberIndex {
    /// For each disk of the topology, the positions of its groups and its index in each.
    by_disk: Vec<Vec<(usize, u8)>>,
    /// Groups with a member of another class than their pool uses.
    with_wrong_class: Vec<PlacementGroupId>,
}

impl Layout {
    /// Returns the groups that a disk is a member of, in the order of their ids, each with the disk's index.
    ///
    /// Cost: the first call on a layout visits all groups.
    pub fn groups_on(&self, disk: DiskId) -> impl Iterator<Item = (&PlacementGroup, u8)> {
        let groups = &self.topology.placement_groups;
        let places = self.places_of(disk).iter();
        places.filter_map(|(at, shard)| Some((groups.get(*at)?, *shard)))
    }

    /// Like `groups_on`, with the groups' positions in the topology.
    pub fn places_of(&self, disk: DiskId) -> &[(usize, u8)] {
        let by_disk = &self.member_index().by_disk;
        let places = self.disks.get(&disk).and_then(|at| by_disk.get(*at));
        places.map_or(&[], Vec::as_slice)
    }

    /// Returns whether a disk is a member or a source in any placement group.
    pub fn is_in_use(&self, disk: DiskId) -> bool {
        let mut moves = self.topology.maintenance.moves.iter();
        !self.places_of(disk).is_empty() || moves.any(|open| open.sources.contains(&disk))
    }

    /// Returns the groups with a member for which `has_wrong_class` holds.
    pub fn groups_with_wrong_class(&self) -> &[PlacementGroupId] {
        let pools = &self.topology.pools;
        let disks = &self.topology.disks;
        if pools.iter().all(|pool| pool.disk_class.is_none())
            && disks.iter().all(|disk| disk.class.is_empty())
        {
            return &[];
        }
        &self.member_index().with_wrong_class
    }

    fn member_index(&self) -> &MemberIndex {
        self.members.get_or_init(|| {
            let disks = &self.topology.disks;
            let mut by_disk = vec![Vec::new(); disks.len()];
            let mut with_wrong_class = Vec::new();
            for (position, group) in self.topology.placement_groups.iter().enumerate() {
                let class = self.disk_class_of(group.pool);
                let mut has_wrong_class = false;
                for (shard, member) in (0..).zip(&group.members) {
                    if let Some(&at) = self.disks.get(member)
                        && let (Some(places), Some(disk)) = (by_disk.get_mut(at), disks.get(at))
                    {
                        places.push((position, shard));
                        has_wrong_class |= !disk.class.bytes().eq(class.bytes());
                    }
                }
                with_wrong_class.extend(has_wrong_class.then_some(group.id));
            }
            MemberIndex {
                by_disk,
                with_wrong_class,
            }
        })
    }
}
