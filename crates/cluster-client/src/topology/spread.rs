//! Finds the placement groups that are spread worse than others of their pool.
//!
//! A group is planned over the disks that exist at that time, and never changes. So if the storage nodes of a
//! new cluster start one after another, the first groups may have all their members on one node.

use std::collections::{BTreeMap, HashSet};

use cairn_types::cluster::{ChangedIds, PlacementGroup, Profile};
use cairn_types::id::{DiskId, NodeId, PlacementGroupId, PoolId};
use cairn_types::storage_class::StorageClass;

use super::Layout;

/// Degree to which a group's members share failure domains. Less is better; the first field matters most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Concentration {
    /// Whether the loss of one node, of one host and of one zone can make the group unreadable.
    depends_on_one: [bool; 3],
    /// Largest number of members on one node.
    members_per_node: usize,
}

/// Losses that the blobs of a group survive.
#[derive(Clone, Copy)]
struct Protection {
    parity: usize,
    /// See `Concentration::depends_on_one`.
    depends_on_one: [bool; 3],
}

impl Protection {
    fn is_at_least(self, other: Self) -> bool {
        let mut risks = self.depends_on_one.into_iter().zip(other.depends_on_one);
        self.parity >= other.parity
            && risks.all(|(is_own_risk, is_other_risk)| is_other_risk || !is_own_risk)
    }
}

/// Ratings of all groups of a topology.
#[derive(Debug, Default)]
pub(super) struct Spread {
    /// Least concentration of any active group, by pool.
    best: BTreeMap<PoolId, Concentration>,
    /// Concentration of each group, in the order of the topology.
    ratings: Vec<Option<Concentration>>,
    poorly_spread_groups: HashSet<PlacementGroupId>,
    retiring: Vec<PlacementGroupId>,
    filled_counts: BTreeMap<PoolId, usize>,
    active: BTreeMap<PoolId, Vec<PlacementGroupId>>,
    preferred: BTreeMap<PoolId, Vec<PlacementGroupId>>,
}

impl Spread {
    /// Rates the groups, with the ratings of an `earlier` layout for those that have not changed since.
    pub(super) fn of(layout: &Layout, earlier: Option<(&Layout, &ChangedIds)>) -> Self {
        let earlier = earlier.filter(|(old, changed)| !have_domains_changed(old, layout, changed));
        let known = |id| {
            let (old, _) = earlier.filter(|(_, changed)| !changed.groups.contains(&id))?;
            *old.spread.ratings.get(*old.placement_groups.get(&id)?)?
        };
        let groups = &layout.topology().placement_groups;
        let mut spread = Self::default();
        for group in groups {
            let rating =
                known(group.id).or_else(|| concentration(layout, group.pool, &group.members));
            spread.ratings.push(rating);
            if let Some(rating) = rating.filter(|_| !group.is_retiring) {
                let least = spread.best.entry(group.pool).or_insert(rating);
                *least = (*least).min(rating);
            }
        }
        for (group, rating) in groups.iter().zip(&spread.ratings) {
            let best = spread.best.get(&group.pool);
            let is_poorly_spread = rating
                .zip(best)
                .is_some_and(|(rating, best)| rating > *best);
            if is_poorly_spread {
                spread.poorly_spread_groups.insert(group.id);
            }
            if group.is_retiring {
                spread.retiring.push(group.id);
                continue;
            }
            spread.active.entry(group.pool).or_default().push(group.id);
            if group.is_filled {
                *spread.filled_counts.entry(group.pool).or_default() += 1;
            } else if !is_poorly_spread {
                let preferred = spread.preferred.entry(group.pool).or_default();
                preferred.push(group.id);
            }
        }
        spread
    }
}

impl Layout {
    /// Returns the groups of a pool that are not retiring, in the order of their ids.
    pub fn active_groups(&self, pool: PoolId) -> &[PlacementGroupId] {
        self.spread.active.get(&pool).map_or(&[], Vec::as_slice)
    }

    /// Returns the active groups of a pool that are neither poorly spread nor filled, in the order of their ids.
    pub fn preferred_groups(&self, pool: PoolId) -> &[PlacementGroupId] {
        self.spread.preferred.get(&pool).map_or(&[], Vec::as_slice)
    }

    /// Returns the retiring groups of all pools, in the order of their ids.
    pub fn retiring_groups(&self) -> &[PlacementGroupId] {
        &self.spread.retiring
    }

    /// Returns the number of a pool's active groups that are filled.
    pub fn filled_count(&self, pool: PoolId) -> usize {
        self.spread.filled_counts.get(&pool).copied().unwrap_or(0)
    }

    /// Returns the groups that other members might spread better: they have two members on one node, or depend
    /// on one host, or on one of several zones.
    pub fn concentrated_groups(&self) -> impl Iterator<Item = &PlacementGroup> {
        let nodes = &self.topology.nodes;
        let mut pairs = nodes.iter().zip(nodes.iter().skip(1));
        let has_zones = pairs.any(|(one, next)| one.location.zone != next.location.zone);
        let rated = self
            .topology
            .placement_groups
            .iter()
            .zip(&self.spread.ratings);
        rated.filter_map(move |(group, rating)| {
            let is_concentrated = rating.is_none_or(|rating| {
                let [_, on_host, on_zone] = rating.depends_on_one;
                rating.members_per_node > 1 || on_host || (on_zone && has_zones)
            });
            is_concentrated.then_some(group)
        })
    }

    /// Returns the groups with these ids, without unknown ones.
    pub fn groups<'a>(
        &'a self,
        ids: &'a [PlacementGroupId],
    ) -> impl Iterator<Item = &'a PlacementGroup> {
        ids.iter().filter_map(|id| self.placement_group(*id))
    }

    /// Whether the group's pool has groups that are spread better over nodes, hosts and zones. A poorly spread group
    /// gets new blobs only if nothing else can take them.
    pub fn is_poorly_spread(&self, id: PlacementGroupId) -> bool {
        self.spread.poorly_spread_groups.contains(&id)
    }

    /// Returns the number of shards on `members` that must be durable before a write is acknowledged.
    ///
    /// Any that many shards survive the loss of a disk, if the profile has parity. They also survive the loss of a
    /// node, of a host and of a zone, as far as all members together do. So 4+2 on three nodes needs all six.
    pub fn write_quorum(&self, profile: Profile, members: &[DiskId]) -> usize {
        let counts = most_members(self, members).into_iter().flatten();
        let survived = counts.filter(|count| *count <= profile.m());
        let quorums = survived.map(|count| profile.k() + count);
        quorums.fold(profile.write_quorum(), usize::max)
    }

    /// Whether a placement group is in a fallback pool.
    pub fn is_fallback(&self, group: &PlacementGroup) -> bool {
        self.pool(group.pool).is_some_and(|pool| pool.is_fallback)
    }

    /// Whether a blob is at least as safe in the group `new` as in the group `old`: it has as many parity
    /// shards, and survives the loss of a node, of a host or of a zone if it does so in `old`. `false` if a
    /// group is unknown.
    pub fn protects_as_well(&self, new: PlacementGroupId, old: PlacementGroupId) -> bool {
        let Some((new, old)) = self.protection(new).zip(self.protection(old)) else {
            return false;
        };
        new.is_at_least(old)
    }

    /// Whether the blobs of `old` are in a fallback group, and may return to the group `new`. A fallback can have more
    /// parity than the pool, or survive a zone where the pool does not. Its blobs need not keep that.
    fn ends_fallback(&self, new: PlacementGroupId, old: PlacementGroupId) -> bool {
        let fallback = self
            .placement_group(old)
            .filter(|old| self.is_fallback(old));
        let needed = fallback.and_then(|old| self.protection(old.id));
        let Some((offered, needed)) = self.protection(new).zip(needed) else {
            return false;
        };
        let [on_node, on_host, _] = needed.depends_on_one;
        let needed = Protection {
            parity: needed.parity.min(1),
            depends_on_one: [on_node, on_host, true],
        };
        !self.is_poorly_spread(new) && offered.is_at_least(needed)
    }

    fn protection(&self, id: PlacementGroupId) -> Option<Protection> {
        let group = self.placement_group(id)?;
        Some(Protection {
            parity: self.pool(group.pool)?.profile.m(),
            depends_on_one: concentration(self, group.pool, &group.members)?.depends_on_one,
        })
    }

    /// Whether a blob of a storage class may be re-encoded from the group `old` to the group `new`.
    ///
    /// The new group must be in the pool of the class, and protect the blob as well. A mapped pool may protect it
    /// less, because the operator has chosen that pool for the class; but not by a poorly spread group. So may the
    /// write pool of a server whose operator gives up a disk of the old group. A blob of a fallback group only has to
    /// keep surviving the loss of a disk, a node and a host.
    pub fn may_recode(
        &self,
        class: StorageClass,
        new: PlacementGroupId,
        old: PlacementGroupId,
    ) -> bool {
        let is_chosen = self.mapped_pool(class).is_some() && !self.is_poorly_spread(new);
        let is_outgrown = self
            .placement_group(old)
            .is_some_and(|old| self.is_outgrown(old));
        let is_safe = || self.protects_as_well(new, old) || self.ends_fallback(new, old);
        self.is_home(class, new) && (is_chosen || is_outgrown || is_safe())
    }

    /// Whether one process runs all roles. Its storage node has no address.
    pub fn is_one_server(&self) -> bool {
        matches!(self.topology().nodes.as_slice(), [node] if node.address.is_empty())
    }

    /// Whether a single server re-encodes the blobs of a group by itself, because its number of disks has changed:
    /// the write pool has more parity, or a member is drained and too few disks stay for the group's profile.
    pub fn is_outgrown(&self, group: &PlacementGroup) -> bool {
        let pools = self
            .pool(group.pool)
            .zip(self.pool(self.topology().write_pool));
        let Some((old, new)) = pools.filter(|_| self.is_one_server()) else {
            return false;
        };
        let is_draining = |disk: &DiskId| self.condition(*disk).is_draining();
        let staying = || {
            self.disks_of_class("")
                .filter(|disk| !is_draining(&disk.id))
                .count()
        };
        let is_too_wide =
            || group.members.iter().any(is_draining) && staying() < old.profile.width();
        old.id != new.id
            && old.disk_class.is_none()
            && (old.profile.m() < new.profile.m() || is_too_wide())
    }

    /// Whether the loss of one node can make even the best spread groups of a pool unreadable.
    pub fn depends_on_one_node(&self, pool: PoolId) -> bool {
        let best = self.spread.best.get(&pool);
        best.is_some_and(|best| matches!(best.depends_on_one, [true, ..]))
    }

    /// Whether a new group of the pool with these members would be poorly spread.
    pub fn would_be_poorly_spread(&self, pool: PoolId, members: &[DiskId]) -> bool {
        let ratings = concentration(self, pool, members).zip(self.spread.best.get(&pool));
        ratings.is_some_and(|(concentration, best)| concentration > *best)
    }
}

/// Whether a node or a disk is in other failure domains than before. New and removed ones are in no group
/// that has a rating and is unchanged.
fn have_domains_changed(old: &Layout, new: &Layout, changed: &ChangedIds) -> bool {
    let mut nodes = changed
        .nodes
        .iter()
        .filter_map(|id| old.node(*id).zip(new.node(*id)));
    let mut disks = changed
        .disks
        .iter()
        .filter_map(|id| old.disk(*id).zip(new.disk(*id)));
    nodes.any(|(old, new)| old.location != new.location)
        || disks.any(|(old, new)| old.node != new.node)
}

/// Rates the members of a group. Returns `None` if the topology lacks the pool or one of the nodes.
fn concentration(layout: &Layout, pool: PoolId, members: &[DiskId]) -> Option<Concentration> {
    let parity = layout.pool(pool)?.profile.m();
    let counts = most_members(layout, members)?;
    let [members_per_node, ..] = counts;
    Some(Concentration {
        depends_on_one: counts.map(|count| count > parity),
        members_per_node,
    })
}

/// Returns the largest number of members in one node, one host and one zone; `None` if the topology lacks a node.
fn most_members(layout: &Layout, members: &[DiskId]) -> Option<[usize; 3]> {
    let nodes = members.iter().map(|disk| layout.node_of(*disk));
    let nodes: Vec<_> = nodes.collect::<Option<_>>()?;
    let ids: Vec<NodeId> = nodes.iter().map(|node| node.id).collect();
    // As in the planning of groups, a node without a host name is a host of its own, and all nodes without a
    // zone name are one zone.
    let hosts = nodes.iter().map(|node| {
        let host = node.location.host.as_str();
        (host, host.is_empty().then_some(node.id))
    });
    let hosts: Vec<_> = hosts.collect();
    let zones: Vec<_> = nodes.iter().map(|node| &node.location.zone).collect();
    Some([most_equal(&ids), most_equal(&hosts), most_equal(&zones)])
}

/// Returns the number of occurrences of the most frequent value.
fn most_equal<T: PartialEq>(values: &[T]) -> usize {
    let count = |value: &T| values.iter().filter(|other| *other == value).count();
    values.iter().map(count).max().unwrap_or(0)
}
