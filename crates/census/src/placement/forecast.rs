//! Model of a cluster after its open moves and the moves that are planned so far.

use std::collections::BTreeMap;

use cairn_cluster_client::topology::Layout;
use cairn_erasure::placement::{Candidate, Concentration, FailureDomains};
use cairn_types::cluster::{Disk, Profile};
use cairn_types::id::{DiskId, NodeId, PlacementGroupId};

use super::{NoReplacement, PlannedMove, Usage};

/// Free space that a disk must keep beyond its new member. With less, the disk counts as full.
const HEADROOM_BYTES: u64 = 32 << 20;

/// Size that each membership adds to a disk when a new member is chosen, so that empty groups are spread too.
const NOMINAL_BYTES: u64 = 1 << 20;

/// Percentage of a target that should stay free. With less, a disk is reported as nearly full.
pub(crate) const FREE_MIN_PERCENT: u64 = 15;

/// Unit in which the bytes that disks have to receive are compared. Less delays a rebuild only by minutes.
const ARRIVING_UNIT_BYTES: u64 = 16 << 30;

/// Largest difference between the free space that two disks on one file system report at about the same time.
const MEASURING_ERROR_BYTES: u64 = 1 << 30;

pub(super) struct Forecast<'a> {
    pub(super) layout: &'a Layout,
    /// Bytes of one member of each group, in the order of the topology.
    sizes: Vec<u64>,
    /// Disks that are in service.
    pub(super) disks: BTreeMap<DiskId, DiskForecast<'a>>,
    usage: &'a Usage,
    /// Failure domains by class of disks.
    domains: BTreeMap<&'a str, FailureDomains>,
    /// Members of the groups with planned moves.
    moved: BTreeMap<PlacementGroupId, Vec<DiskId>>,
    /// Whether the moves may wait for the open ones, whose sources can then take other members of their groups.
    pub(super) may_wait: bool,
}

pub(super) struct DiskForecast<'a> {
    pub(super) class: &'a str,
    pub(super) node: NodeId,
    /// Result of `FileSystems::usable_bytes`.
    usable_bytes: u64,
    /// Usable bytes times the weight; at least 1.
    pub(super) weighted_bytes: u64,
    /// Sum of the disk's members.
    pub(super) member_bytes: u64,
    /// Free space. Members that move away do not add to it, because their space comes back much later.
    pub(super) room_bytes: u64,
    /// Sum of the members that open and planned moves bring.
    arriving_bytes: u64,
    /// Number of groups with this disk as a member.
    pub(super) member_count: u64,
    /// Whether the disk may receive shards.
    pub(super) is_target: bool,
}

pub(super) struct GroupForecast<'a> {
    pub(super) profile: Profile,
    /// Class of the disks that may become members.
    pub(super) class: &'a str,
    /// Failure domains, with the limits that the disks of `class` can meet.
    pub(super) domains: &'a FailureDomains,
    /// Bytes of one member.
    pub(super) bytes: u64,
    /// Members in the topology.
    pub(super) present_members: &'a [DiskId],
    /// Members after the planned moves.
    pub(super) members: &'a [DiskId],
}

impl DiskForecast<'_> {
    /// Returns a disk with the same fill and another weighted capacity.
    pub(super) fn scaled_to(&self, weighted_bytes: u64) -> Self {
        let bytes = u128::from(self.member_bytes) * u128::from(weighted_bytes)
            / u128::from(self.weighted_bytes);
        let member_bytes = u64::try_from(bytes).unwrap_or(u64::MAX).min(u64::MAX / 2);
        Self {
            weighted_bytes,
            member_bytes,
            ..*self
        }
    }

    /// Whether the disk can take `bytes` without becoming nearly full.
    pub(super) fn has_ample_room(&self, bytes: u64) -> bool {
        self.room_bytes >= bytes + self.usable_bytes / 100 * FREE_MIN_PERCENT
    }

    /// Returns the share of the weighted capacity that `bytes` fill, in units of 2^-48.
    pub(super) fn fill(&self, bytes: u64) -> u128 {
        (u128::from(bytes) << 48) / u128::from(self.weighted_bytes)
    }
}

impl GroupForecast<'_> {
    /// Rates `members` as the members of this group.
    pub(super) fn concentration(&self, members: &[DiskId]) -> Concentration {
        self.domains.concentration(self.profile, members)
    }

    /// Rates `members` with `to` at index `shard`.
    pub(super) fn concentration_with(
        &self,
        members: &[DiskId],
        shard: u8,
        to: DiskId,
    ) -> Concentration {
        self.concentration(&with_member(members, shard, to))
    }
}

impl<'a> Forecast<'a> {
    /// Creates the model. The disks `leaving` are treated as draining.
    pub(super) fn new(
        layout: &'a Layout,
        usage: &'a Usage,
        leaving: &[DiskId],
        is_usable: &dyn Fn(DiskId) -> bool,
    ) -> Self {
        let topology = layout.topology();
        let stays =
            |disk: DiskId| !leaving.contains(&disk) && !layout.condition(disk).is_draining();
        let groups = topology.placement_groups.iter();
        let sizes: Vec<u64> = groups.map(|group| usage.member_bytes(group.id)).collect();
        let file_systems = FileSystems::new(layout, usage);
        let disks = topology.disks.iter().filter_map(|disk| {
            let room_bytes = usage.disks.get(&disk.id)?.available_bytes;
            let usable_bytes = file_systems.usable_bytes(disk.capacity_bytes, room_bytes);
            let weight = u64::from(layout.condition(disk.id).weight_percent);
            let places = layout.places_of(disk.id);
            let forecast = DiskForecast {
                class: &disk.class,
                node: disk.node,
                usable_bytes,
                weighted_bytes: (usable_bytes / 100).saturating_mul(weight).max(1),
                member_bytes: places.iter().filter_map(|(at, _)| sizes.get(*at)).sum(),
                room_bytes,
                arriving_bytes: 0,
                member_count: places.len() as u64,
                is_target: stays(disk.id) && is_usable(disk.id),
            };
            Some((disk.id, forecast))
        });
        let mut domains = BTreeMap::new();
        for pool in &topology.pools {
            let class = layout.disk_class_of(pool.id);
            let is_place = |disk: &Disk| disk.class == class && stays(disk.id);
            domains
                .entry(class)
                .or_insert_with(|| failure_domains(layout, is_place));
        }
        let mut forecast = Self {
            layout,
            disks: disks.collect(),
            sizes,
            usage,
            domains,
            moved: BTreeMap::new(),
            may_wait: false,
        };
        forecast.add_open_moves();
        forecast
    }

    fn add_open_moves(&mut self) {
        for open in &self.layout.topology().maintenance.moves {
            let group = self.layout.placement_group(open.group);
            let member = group.and_then(|group| group.members.get(usize::from(open.shard)));
            if let Some(disk) = member.and_then(|member| self.disks.get_mut(member)) {
                disk.arriving_bytes += self.usage.member_bytes(open.group);
            }
        }
        for (id, disk) in &mut self.disks {
            // The part of an open move that has been copied is already missing from the free space.
            let live_bytes = self.usage.disks.get(id).map_or(0, |usage| usage.live_bytes);
            let lacking = disk.member_bytes.saturating_sub(live_bytes);
            disk.room_bytes = disk
                .room_bytes
                .saturating_sub(disk.arriving_bytes.min(lacking));
        }
    }

    pub(super) fn group(&self, id: PlacementGroupId) -> Option<GroupForecast<'_>> {
        let group = self.layout.placement_group(id)?;
        let class = self.layout.disk_class_of(group.pool);
        Some(GroupForecast {
            profile: self.layout.pool(group.pool)?.profile,
            class,
            domains: self.domains.get(class)?,
            bytes: self.usage.member_bytes(id),
            present_members: &group.members,
            members: self.moved.get(&id).unwrap_or(&group.members),
        })
    }

    /// Returns the groups with planned moves.
    pub(super) fn moved_groups(&self) -> impl Iterator<Item = GroupForecast<'_>> {
        self.moved.keys().filter_map(|id| self.group(*id))
    }

    /// Whether a group has an open or a planned move.
    pub(super) fn is_moving(&self, id: PlacementGroupId) -> bool {
        self.moved.contains_key(&id) || !self.layout.moves_of(id).is_empty()
    }

    /// Returns group, index and bytes of each member that a disk has in the topology.
    pub(super) fn present_members(
        &self,
        disk: DiskId,
    ) -> impl Iterator<Item = (PlacementGroupId, u8, u64)> {
        let groups = &self.layout.topology().placement_groups;
        let places = self.layout.places_of(disk).iter();
        places.filter_map(|&(at, shard)| Some((groups.get(at)?.id, shard, *self.sizes.get(at)?)))
    }

    /// Chooses the new member at index `shard` of a group; see [`super::Replacer::choose`].
    pub(super) fn best_move(
        &self,
        id: PlacementGroupId,
        shard: u8,
        is_usable: &dyn Fn(DiskId) -> bool,
    ) -> Result<PlannedMove, NoReplacement> {
        let group = self.group(id).ok_or(NoReplacement::Unknown)?;
        let from = group.members.get(usize::from(shard));
        let from = *from.ok_or(NoReplacement::Unknown)?;
        let profile = group.profile;
        let bytes = group.bytes;
        let holders = self.layout.holders(id);
        let sources = self.layout.sources(id, shard);
        let is_lost = !self.disks.contains_key(&from);
        // The disks of a node spread a group equally well, so only the best of each node is rated.
        let mut places = BTreeMap::new();
        for (to, disk) in &self.disks {
            let is_source = sources.contains(to);
            let backlog = match (is_lost, disk.has_ample_room(bytes)) {
                (false, _) => 0,
                (true, true) => disk.arriving_bytes / ARRIVING_UNIT_BYTES,
                (true, false) => u64::from(u32::MAX) + disk.arriving_bytes / ARRIVING_UNIT_BYTES,
            };
            let nominal = NOMINAL_BYTES * (disk.member_count + 1);
            let lacks_room = !is_source && disk.room_bytes < bytes + HEADROOM_BYTES;
            let fill = disk.fill(disk.member_bytes + bytes + nominal);
            let rank = (lacks_room, !is_source, backlog, fill, *to);
            if places.get(&disk.node).is_none_or(|best| rank < *best)
                && (disk.is_target && disk.class == group.class && is_usable(*to))
                && (self.may_wait || is_source || !holders.contains(to))
                && !group.members.contains(to)
            {
                places.insert(disk.node, rank);
            }
        }
        if places.is_empty() {
            let class = group.class.to_owned();
            let is_only_class = self.disks.values().all(|disk| disk.class == class);
            return Err(if is_only_class {
                NoReplacement::Disks { profile }
            } else {
                NoReplacement::DisksOfClass { profile, class }
            });
        }
        let per_node = |members: &[DiskId]| {
            let [on_node, ..] = group.domains.most_members(members);
            on_node
        };
        let limit = per_node(group.present_members).max(profile.m());
        let best = (places.values())
            .filter(|(.., to)| per_node(&with_member(group.members, shard, *to)) <= limit)
            .min_by_key(|rank| {
                let (lacks_room, .., to) = **rank;
                (
                    lacks_room,
                    group.concentration_with(group.members, shard, to),
                    *rank,
                )
            });
        match best {
            None => Err(NoReplacement::Nodes { profile }),
            Some((true, ..)) => Err(NoReplacement::Space { bytes }),
            Some(&(.., to)) => Ok(PlannedMove {
                group: id,
                shard,
                from,
                to,
                bytes,
            }),
        }
    }

    /// Changes the model as if the move were done.
    pub(super) fn apply(&mut self, planned: &PlannedMove) {
        if let Some(group) = self.group(planned.group) {
            let members = with_member(group.members, planned.shard, planned.to);
            self.moved.insert(planned.group, members);
        }
        if let Some(from) = self.disks.get_mut(&planned.from) {
            from.member_bytes -= planned.bytes;
            from.member_count -= 1;
        }
        if let Some(to) = self.disks.get_mut(&planned.to) {
            to.member_bytes += planned.bytes;
            to.arriving_bytes += planned.bytes;
            to.room_bytes = to.room_bytes.saturating_sub(planned.bytes);
            to.member_count += 1;
        }
    }
}

/// Indexes all disks. Only those that `is_place` accepts determine how well a group can be spread.
fn failure_domains(layout: &Layout, is_place: impl Fn(&Disk) -> bool) -> FailureDomains {
    let candidates = layout.topology().disks.iter().map(|disk| Candidate {
        disk: disk.id,
        node: disk.node,
        location: layout
            .node(disk.node)
            .map_or_default(|node| node.location.clone()),
        capacity_bytes: if is_place(disk) {
            disk.capacity_bytes
        } else {
            0
        },
        group_count: 0,
    });
    FailureDomains::new(&candidates.collect::<Vec<_>>())
}

fn with_member(members: &[DiskId], shard: u8, to: DiskId) -> Vec<DiskId> {
    let indexed = (0..).zip(members);
    indexed
        .map(|(index, member)| if index == shard { to } else { *member })
        .collect()
}

/// For each pair of capacity and free space, the bytes in the shards of all disks up to that pair.
struct FileSystems(BTreeMap<(u64, u64), u64>);

impl FileSystems {
    fn new(layout: &Layout, usage: &Usage) -> Self {
        let mut sums = BTreeMap::<_, u64>::new();
        for disk in &layout.topology().disks {
            if let Some(used) = usage.disks.get(&disk.id) {
                let sum = sums
                    .entry((disk.capacity_bytes, used.available_bytes))
                    .or_default();
                *sum = sum.saturating_add(used.live_bytes + used.removed_bytes);
            }
        }
        let mut total = 0;
        for sum in sums.values_mut() {
            total = sum.saturating_add(total);
            *sum = total;
        }
        Self(sums)
    }

    /// Returns the capacity of a disk's file system without the files of other programs. Writes and moves must
    /// not change the result, or balancing would chase its own effects.
    ///
    /// Disks of the same size with the same free space may be directories of one file system, so their shards do
    /// not count as files of other programs. If they are separate, the sum only reaches the size earlier. A tenth
    /// of the size is ignored, so that reserves and indexes make no difference between these two cases.
    fn usable_bytes(&self, capacity_bytes: u64, free_bytes: u64) -> u64 {
        let tolerance = MEASURING_ERROR_BYTES.min(capacity_bytes / 10);
        let below = |free_bytes| {
            let last = self.0.range(..(capacity_bytes, free_bytes)).next_back();
            last.map_or(0, |(_, sum)| *sum)
        };
        let stored_bytes = below(free_bytes.saturating_add(tolerance + 1))
            - below(free_bytes.saturating_sub(tolerance));
        let bytes = free_bytes.saturating_add(stored_bytes);
        bytes.saturating_add(bytes / 9).min(capacity_bytes)
    }
}
