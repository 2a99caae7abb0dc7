//! Model of a cluster after its open moves and the moves that are planned so far.

use std::collections::BTreeMap;
use std::rc::Rc;

use cairn_client::topology::Layout;
use cairn_erasure::placement::{Candidate, Crowding, FailureDomains};
use cairn_types::cluster::{Disk, Profile};
use cairn_types::id::{DiskId, PlacementGroupId};

use super::{NoPlace, PlannedMove, Usage};

/// Free space that a disk must keep beyond its new member. With less, the disk counts as full.
const HEADROOM_BYTES: u64 = 32 << 20;

/// Size that each membership adds to a disk when a new member is chosen, so that empty groups are spread too.
const NOMINAL_BYTES: u64 = 1 << 20;

/// Largest difference between the free space that two disks on one file system report at about the same time.
const MEASURING_ERROR_BYTES: u64 = 1 << 30;

pub(super) struct Forecast<'a> {
    pub(super) layout: &'a Layout,
    /// Disks that are in service.
    pub(super) disks: BTreeMap<DiskId, DiskForecast<'a>>,
    pub(super) groups: BTreeMap<PlacementGroupId, GroupForecast<'a>>,
    /// Whether the moves may wait for the open ones, whose sources can then take other members of their groups.
    pub(super) may_wait: bool,
}

pub(super) struct DiskForecast<'a> {
    pub(super) class: &'a str,
    /// Result of `usable_bytes`.
    pub(super) usable_bytes: u64,
    /// Usable bytes times the weight; at least 1.
    pub(super) weighted_bytes: u64,
    /// Sum of the disk's members.
    pub(super) member_bytes: u64,
    /// Free space. Members that move away do not add to it, because their space comes back much later.
    pub(super) room_bytes: u64,
    /// Groups with this disk as a member, and the member's index.
    pub(super) memberships: Vec<(PlacementGroupId, u8)>,
    /// Whether the disk may receive shards.
    pub(super) is_target: bool,
}

pub(super) struct GroupForecast<'a> {
    pub(super) profile: Profile,
    /// Class of the disks that may become members.
    pub(super) class: &'a str,
    /// Failure domains, with the limits that the disks of `class` can meet.
    pub(super) domains: Rc<FailureDomains>,
    /// Bytes of one member.
    pub(super) bytes: u64,
    /// Members in the topology.
    pub(super) present_members: &'a [DiskId],
    /// Members after the planned moves.
    pub(super) members: Vec<DiskId>,
}

impl DiskForecast<'_> {
    /// Returns the share of the weighted capacity that `bytes` fill, in units of 2^-48.
    pub(super) fn fill(&self, bytes: u64) -> u128 {
        (u128::from(bytes) << 48) / u128::from(self.weighted_bytes)
    }
}

impl GroupForecast<'_> {
    /// Rates `members` as the members of this group.
    pub(super) fn crowding(&self, members: &[DiskId]) -> Crowding {
        self.domains.crowding(self.profile, members)
    }

    /// Rates `members` with `to` at index `shard`.
    pub(super) fn crowding_with(&self, members: &[DiskId], shard: u8, to: DiskId) -> Crowding {
        self.crowding(&with_member(members, shard, to))
    }
}

impl<'a> Forecast<'a> {
    /// Creates the model. The disks `leaving` are treated as draining.
    pub(super) fn new(
        layout: &'a Layout,
        usage: &Usage,
        leaving: &[DiskId],
        is_usable: impl Fn(DiskId) -> bool,
    ) -> Self {
        let topology = layout.topology();
        let stays =
            |disk: DiskId| !leaving.contains(&disk) && !layout.condition(disk).is_draining();
        let disks = topology.disks.iter().filter_map(|disk| {
            let room_bytes = usage.disks.get(&disk.id)?.available_bytes;
            let usable_bytes = usable_bytes(layout, usage, disk);
            let weight = u64::from(layout.condition(disk.id).weight_percent);
            let forecast = DiskForecast {
                class: &disk.class,
                usable_bytes,
                weighted_bytes: (usable_bytes / 100).saturating_mul(weight).max(1),
                member_bytes: 0,
                room_bytes,
                memberships: Vec::new(),
                is_target: stays(disk.id) && is_usable(disk.id),
            };
            Some((disk.id, forecast))
        });
        let mut forecast = Self {
            layout,
            disks: disks.collect(),
            groups: BTreeMap::new(),
            may_wait: false,
        };
        forecast.add_groups(usage, stays);
        forecast
    }

    fn add_groups(&mut self, usage: &Usage, stays: impl Fn(DiskId) -> bool) {
        let layout = self.layout;
        let mut domains_by_class = BTreeMap::new();
        for group in &layout.topology().placement_groups {
            let Some(pool) = layout.pool(group.pool) else {
                continue;
            };
            let bytes = usage.member_bytes(group.id);
            for (shard, member) in (0..).zip(&group.members) {
                if let Some(disk) = self.disks.get_mut(member) {
                    disk.member_bytes += bytes;
                    disk.memberships.push((group.id, shard));
                }
            }
            let class = layout.disk_class_of(pool.id);
            let domains = domains_by_class.entry(class).or_insert_with(|| {
                let is_place = |disk: &Disk| disk.class == class && stays(disk.id);
                Rc::new(failure_domains(layout, is_place))
            });
            let forecast = GroupForecast {
                profile: pool.profile,
                class,
                domains: Rc::clone(domains),
                bytes,
                present_members: &group.members,
                members: group.members.clone(),
            };
            self.groups.insert(group.id, forecast);
        }
        for (id, disk) in &mut self.disks {
            let memberships = disk.memberships.iter();
            let arriving: u64 = memberships
                .filter(|(group, shard)| !layout.sources(*group, *shard).is_empty())
                .map(|(group, _)| usage.member_bytes(*group))
                .sum();
            // The part of an open move that has been copied is already missing from the free space.
            let live_bytes = usage.disks.get(id).map_or(0, |usage| usage.live_bytes);
            let outstanding = arriving.min(disk.member_bytes.saturating_sub(live_bytes));
            disk.room_bytes = disk.room_bytes.saturating_sub(outstanding);
        }
    }

    /// Chooses the new member at index `shard` of a group; see [`super::replacement`].
    pub(super) fn best_move(
        &self,
        id: PlacementGroupId,
        shard: u8,
    ) -> Result<PlannedMove, NoPlace> {
        let group = self.groups.get(&id).ok_or(NoPlace::Unknown)?;
        let from = *group
            .members
            .get(usize::from(shard))
            .ok_or(NoPlace::Unknown)?;
        let (profile, bytes) = (group.profile, group.bytes);
        let (holders, sources) = (self.layout.holders(id), self.layout.sources(id, shard));
        let mut places: Vec<(&DiskId, &DiskForecast)> = self.disks.iter().collect();
        places.retain(|(to, disk)| {
            let is_free = self.may_wait || !holders.contains(to) || sources.contains(to);
            disk.is_target && disk.class == group.class && is_free && !group.members.contains(to)
        });
        if places.is_empty() {
            let class = group.class.to_owned();
            let is_only_class = self.disks.values().all(|disk| disk.class == class);
            return Err(if is_only_class {
                NoPlace::Disks { profile }
            } else {
                NoPlace::DisksOfClass { profile, class }
            });
        }
        let per_node = |members: &[DiskId]| {
            let [on_node, ..] = group.domains.most_members(members);
            on_node
        };
        let limit = per_node(group.present_members).max(profile.m());
        places.retain(|(to, _)| per_node(&with_member(&group.members, shard, **to)) <= limit);
        if places.is_empty() {
            return Err(NoPlace::Nodes { profile });
        }
        places
            .retain(|(to, disk)| sources.contains(to) || disk.room_bytes >= bytes + HEADROOM_BYTES);
        let best = places.into_iter().min_by_key(|(to, disk)| {
            let nominal = NOMINAL_BYTES * (disk.memberships.len() as u64 + 1);
            (
                group.crowding_with(&group.members, shard, **to),
                !sources.contains(to),
                disk.fill(disk.member_bytes + bytes + nominal),
            )
        });
        let to = *best.ok_or(NoPlace::Space { bytes })?.0;
        Ok(PlannedMove {
            group: id,
            shard,
            from,
            to,
            bytes,
        })
    }

    /// Changes the model as if the move were done.
    pub(super) fn apply(&mut self, planned: &PlannedMove) {
        let membership = (planned.group, planned.shard);
        if let Some(group) = self.groups.get_mut(&planned.group) {
            group.members = with_member(&group.members, planned.shard, planned.to);
        }
        if let Some(from) = self.disks.get_mut(&planned.from) {
            from.member_bytes -= planned.bytes;
            from.memberships.retain(|other| *other != membership);
        }
        if let Some(to) = self.disks.get_mut(&planned.to) {
            to.member_bytes += planned.bytes;
            to.room_bytes = to.room_bytes.saturating_sub(planned.bytes);
            to.memberships.push(membership);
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
            .map(|node| node.location.clone())
            .unwrap_or_default(),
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

/// Returns the capacity of a disk's file system without the files of other programs. Writes and moves must
/// not change the result, or balancing would chase its own effects.
///
/// Disks of the same size with the same free space may be directories of one file system, so their shards do
/// not count as files of other programs. If they are separate, the sum only reaches the size earlier. A tenth
/// of the size is ignored, so that reserves and indexes make no difference between these two cases.
fn usable_bytes(layout: &Layout, usage: &Usage, disk: &Disk) -> u64 {
    let free_bytes = usage
        .disks
        .get(&disk.id)
        .map_or(0, |own| own.available_bytes);
    let tolerance = MEASURING_ERROR_BYTES.min(disk.capacity_bytes / 10);
    let disks = layout.topology().disks.iter();
    let stored_bytes = disks
        .filter(|other| other.capacity_bytes == disk.capacity_bytes)
        .filter_map(|other| usage.disks.get(&other.id))
        .filter(|other| other.available_bytes.abs_diff(free_bytes) <= tolerance)
        .map(|other| other.live_bytes + other.removed_bytes)
        .fold(0, u64::saturating_add);
    let bytes = free_bytes.saturating_add(stored_bytes);
    bytes.saturating_add(bytes / 9).min(disk.capacity_bytes)
}
