//! Plans moves that spread placement groups better, and that fill disks in proportion to capacity and weight.
//!
//! Each move either lowers the concentration of its group, or keeps it and lowers the sum of `bytes² / capacity`
//! over all disks by a margin. So the moves come to an end, and small changes of the input do not undo one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use cairn_cluster_client::topology::Layout;
use cairn_erasure::placement::Concentration;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{DiskId, PlacementGroupId};

use super::forecast::{DiskForecast, Forecast};
use super::{PlannedMove, Usage, is_working};

/// Two disks count as even if moving less than this would make them so.
const IMBALANCE_MIN_BYTES: u64 = 32 << 20;

/// Smallest member that is moved for balance.
const MEMBER_MIN_BYTES: u64 = 1 << 20;

/// Percentage by which a source must be fuller than its target.
const MARGIN_PERCENT: u128 = 5;

/// Number of open moves from or to a disk at which rebalancing adds none.
const MOVES_PER_DISK: usize = 4;

/// Maximum number of moves in a plan.
const MOVES_MAX: usize = 1024;

/// Plans the moves that improve badly spread groups, and then those that even out the disks of each
/// class. `is_usable` returns whether a disk may receive shards now.
///
/// Each move is also safe without the others. A group with a member that is draining, not working or of
/// another class is left alone, and so is a member that is moving already. An outgrown group stays too, because
/// its blobs would depend on more disks until they are re-encoded. A fallback group is about to be emptied.
///
/// Cost: linear in the number of groups, and per move usually in the members of one disk.
pub fn balance(
    layout: &Layout,
    usage: &Usage,
    is_usable: impl Fn(DiskId) -> bool,
) -> Vec<PlannedMove> {
    let mut balancer = Balancer::new(layout, usage, &is_usable, &|_| true);
    balancer.plan();
    balancer.moves
}

/// Like [`balance`], but returns only moves that can be opened now: in groups that `is_idle` accepts and that have
/// no other move, and up to four open ones per disk. The flag is set if a move has to wait for its group.
pub fn next_moves(
    layout: &Layout,
    usage: &Usage,
    is_usable: &dyn Fn(DiskId) -> bool,
    is_idle: &dyn Fn(PlacementGroupId) -> bool,
) -> (Vec<PlannedMove>, bool) {
    let mut balancer = Balancer::new(layout, usage, is_usable, is_idle);
    balancer.moves_per_disk = MOVES_PER_DISK;
    for open in &layout.topology().maintenance.moves {
        let group = layout.placement_group(open.group);
        let member = group.and_then(|group| group.members.get(usize::from(open.shard)));
        for disk in open.sources.iter().chain(member) {
            *balancer.move_counts.entry(*disk).or_default() += 1;
        }
    }
    balancer.plan();
    let has_waiting = balancer.ready.len() < balancer.moves.len();
    (balancer.ready, has_waiting)
}

struct Balancer<'a> {
    /// Model with the disks that work and stay.
    forecast: Forecast<'a>,
    is_idle: &'a dyn Fn(PlacementGroupId) -> bool,
    moves: Vec<PlannedMove>,
    /// Those of the `moves` that need not wait for their groups.
    ready: Vec<PlannedMove>,
    /// Number of open and ready moves from or to each disk.
    move_counts: BTreeMap<DiskId, usize>,
    moves_per_disk: usize,
}

impl<'a> Balancer<'a> {
    fn new(
        layout: &'a Layout,
        usage: &'a Usage,
        is_usable: &dyn Fn(DiskId) -> bool,
        is_idle: &'a dyn Fn(PlacementGroupId) -> bool,
    ) -> Self {
        let is_target = |disk| is_usable(disk) && layout.condition(disk).health == DiskHealth::In;
        let is_settled =
            |disk| is_working(layout, usage, disk) && !layout.condition(disk).is_draining();
        let mut forecast = Forecast::new(layout, usage, &[], &is_target);
        forecast.disks.retain(|disk, _| is_settled(*disk));
        Self {
            forecast,
            is_idle,
            moves: Vec::new(),
            ready: Vec::new(),
            move_counts: BTreeMap::new(),
            moves_per_disk: usize::MAX,
        }
    }

    fn plan(&mut self) {
        for group in self.forecast.layout.concentrated_groups() {
            while self.moves.len() < MOVES_MAX
                && let Some(planned) = self.spreading_move(group.id)
            {
                self.add(planned);
            }
        }
        let mut classes = BTreeSet::new();
        classes.extend(self.forecast.disks.values().map(|disk| disk.class));
        for class in classes {
            self.even_out(class);
        }
    }

    fn add(&mut self, planned: PlannedMove) {
        if self.is_ready(planned.group) {
            for disk in [planned.from, planned.to] {
                *self.move_counts.entry(disk).or_default() += 1;
            }
            self.ready.push(planned);
        }
        self.forecast.apply(&planned);
        self.moves.push(planned);
    }

    fn is_ready(&self, group: PlacementGroupId) -> bool {
        !self.forecast.is_moving(group) && (self.is_idle)(group)
    }

    fn is_busy(&self, disk: DiskId) -> bool {
        self.move_counts.get(&disk) >= Some(&self.moves_per_disk)
    }

    /// Returns the move that improves the spread of a group most, if it does so clearly and its disks are free.
    fn spreading_move(&self, id: PlacementGroupId) -> Option<PlannedMove> {
        let disks = &self.forecast.disks;
        let group = self.forecast.group(id)?;
        let before = group.concentration(group.members);
        if before.is_harmless() || !self.is_whole(id) {
            return None;
        }
        let fill = |disk: &DiskForecast, added: u64| {
            (disk.fill(disk.member_bytes + added), disk.member_count)
        };
        // The disks of a node spread a group equally well, so only the best of each node is rated.
        let holders = self.forecast.layout.holders(id);
        let mut targets = BTreeMap::new();
        for (to, disk) in disks {
            let rank = (fill(disk, group.bytes), *to);
            if targets.get(&disk.node).is_none_or(|best| rank < *best)
                && (disk.is_target && disk.class == group.class && disk.has_ample_room(group.bytes))
                && !(holders.contains(to) || group.members.contains(to))
            {
                targets.insert(disk.node, rank);
            }
        }
        let concentrated_members = (0..).zip(group.members).filter(|(_, member)| {
            let mut others = group.members.to_vec();
            others.retain(|other| other != *member);
            group.concentration(&others).is_clearly_better_than(&before)
        });
        let pairs = concentrated_members
            .flat_map(|(shard, _)| targets.values().map(move |(_, to)| (shard, *to)));
        let (best, _) = pairs
            .filter_map(|(shard, to)| self.check(id, shard, to))
            .filter(|(_, after)| after.is_clearly_better_than(&before))
            .min_by_key(|(planned, after)| {
                let to = disks.get(&planned.to).map(|to| fill(to, planned.bytes));
                let from = disks.get(&planned.from).map(|from| fill(from, 0));
                (*after, to, Reverse(from))
            })?;
        (!self.is_busy(best.from) && !self.is_busy(best.to)).then_some(best)
    }

    /// Adds moves to the emptiest disk of a class that can get one, from the fullest disk that has one for it.
    fn even_out(&mut self, class: &str) {
        let mut stored = 0;
        let mut capacity = 0;
        let mut largest_bytes = 1;
        let mut sources = BTreeSet::new();
        let mut has_busy_disks = false;
        for (id, disk) in self
            .forecast
            .disks
            .iter()
            .filter(|(_, disk)| disk.class == class)
        {
            stored += u128::from(disk.member_bytes);
            capacity += u128::from(disk.weighted_bytes);
            largest_bytes = disk.weighted_bytes.max(largest_bytes);
            has_busy_disks |= self.is_busy(*id);
            sources.extend(self.rank(*id));
        }
        let fair_bytes = |disk: &DiskForecast| {
            u64::try_from(stored * u128::from(disk.weighted_bytes) / capacity).unwrap_or(u64::MAX)
        };
        let mut targets = sources.clone();
        while self.moves.len() < MOVES_MAX
            && let Some((_, to)) = targets.pop_first()
        {
            let disks = &self.forecast.disks;
            let Some(target) = disks
                .get(&to)
                .filter(|target| target.is_target && target.has_ample_room(0))
            else {
                continue;
            };
            let lack = fair_bytes(target).saturating_sub(target.member_bytes);
            let mut fuller = sources.iter().rev().map_while(|(_, from)| {
                let source = disks.get(from)?;
                let ideal = lack.min(source.member_bytes.saturating_sub(fair_bytes(source)));
                // A move between two disks on one side of the average would only pass the time until a busy
                // disk is free, and be followed by another.
                let is_detour = has_busy_disks && ideal == 0;
                (is_worthwhile(source, target, 0) && !is_detour).then_some((*from, ideal))
            });
            let mut spent = Vec::new();
            let planned = fuller.find_map(|(from, ideal)| {
                let planned = self.evening_move(from, to, ideal);
                if planned.is_none() && self.is_spent(from, target, largest_bytes) {
                    spent.extend(self.rank(from));
                }
                planned
            });
            for rank in spent {
                sources.remove(&rank);
            }
            let Some(planned) = planned else {
                continue;
            };
            let pair = [planned.from, planned.to];
            for rank in pair.iter().filter_map(|disk| self.rank(*disk)) {
                sources.remove(&rank);
                targets.remove(&rank);
            }
            self.add(planned);
            for disk in pair {
                has_busy_disks |= self.is_busy(disk);
                sources.extend(self.rank(disk));
                targets.extend(self.rank(disk));
            }
        }
    }

    /// Whether a disk has no member worth moving to any disk that is at least as full as `target`, and has a weighted
    /// capacity of up to `largest_bytes`. Leaving such sources out keeps a plan from trying all pairs of disks.
    fn is_spent(&self, from: DiskId, target: &DiskForecast, largest_bytes: u64) -> bool {
        let best_case = target.scaled_to(largest_bytes);
        self.forecast.disks.get(&from).is_none_or(|source| {
            let sizes = least_member_bytes(source)..=source.member_bytes;
            !self
                .forecast
                .present_members(from)
                .any(|(group, _, bytes)| {
                    sizes.contains(&bytes)
                        && is_worthwhile(source, &best_case, bytes)
                        && self.is_whole(group)
                })
        })
    }

    /// Returns the key that orders disks by their fill; `None` for a busy disk.
    fn rank(&self, id: DiskId) -> Option<(u128, DiskId)> {
        let disk = self.forecast.disks.get(&id).filter(|_| !self.is_busy(id))?;
        Some((disk.fill(disk.member_bytes), id))
    }

    /// Returns the move between two disks whose size is closest to `ideal`, if possible one that is ready.
    fn evening_move(&self, from: DiskId, to: DiskId, ideal: u64) -> Option<PlannedMove> {
        let disks = &self.forecast.disks;
        let source = disks.get(&from)?;
        let target = disks.get(&to)?;
        let least = least_member_bytes(source);
        if !(is_uneven(source, target)
            && target.has_ample_room(least)
            && is_worthwhile(source, target, least))
        {
            return None;
        }
        let mut members: BinaryHeap<_> = (self.forecast.present_members(from))
            .filter(|(.., bytes)| (least..=source.member_bytes).contains(bytes))
            .map(|(group, shard, bytes)| Reverse((bytes.abs_diff(ideal), group, shard, bytes)))
            .collect();
        let mut waiting = None;
        while let Some(Reverse((_, group, shard, bytes))) = members.pop() {
            if is_worthwhile(source, target, bytes)
                && (waiting.is_none() || self.is_ready(group))
                && let Some((planned, _)) = self.check(group, shard, to)
                && self.is_whole(group)
            {
                if self.is_ready(group) {
                    return Some(planned);
                }
                waiting = Some(planned);
            }
        }
        waiting
    }

    /// Whether the members of a group may move.
    fn is_whole(&self, id: PlacementGroupId) -> bool {
        let Forecast { layout, disks, .. } = &self.forecast;
        layout.placement_group(id).is_some_and(|group| {
            let class = layout.disk_class_of(group.pool);
            let fits = |member| disks.get(member).is_some_and(|disk| disk.class == class);
            let is_provisional = layout.is_outgrown(group) || layout.is_fallback(group);
            !is_provisional && group.members.iter().all(fits)
        })
    }

    /// Returns the move of a member to `to` with the group's concentration after it, if the move is allowed.
    fn check(
        &self,
        id: PlacementGroupId,
        shard: u8,
        to: DiskId,
    ) -> Option<(PlannedMove, Concentration)> {
        let forecast = &self.forecast;
        let group = forecast.group(id)?;
        let target = forecast.disks.get(&to)?;
        let from = *group.present_members.get(usize::from(shard))?;
        let is_free_to_move =
            group.members.contains(&from) && forecast.layout.sources(id, shard).is_empty();
        if !(is_free_to_move && target.is_target && target.has_ample_room(group.bytes))
            || target.class != group.class
            || group.members.contains(&to)
            || forecast.layout.holders(id).contains(&to)
        {
            return None;
        }
        let rate = |members| {
            let after = group.concentration_with(members, shard, to);
            (after <= group.concentration(members)).then_some(after)
        };
        rate(group.present_members)?;
        let planned = PlannedMove {
            group: id,
            shard,
            from,
            to,
            bytes: group.bytes,
        };
        Some((planned, rate(group.members)?))
    }
}

/// Returns the size below which a disk's members stay. Among hundreds of members, the smallest are those of new
/// groups. Moving them would even out next to nothing, and give their future blobs to one disk.
fn least_member_bytes(source: &DiskForecast) -> u64 {
    MEMBER_MIN_BYTES.max(source.member_bytes / (2 * source.member_count).max(200))
}

/// Whether moving `bytes` makes two disks clearly more even. With half of the bytes in the comparison, any
/// improvement would do; three quarters keep a member from going back when it has grown a little.
fn is_worthwhile(source: &DiskForecast, target: &DiskForecast, bytes: u64) -> bool {
    let part = bytes / 4 * 3;
    let source_fill = source.fill(source.member_bytes - part);
    target.fill(target.member_bytes + part) * (100 + MARGIN_PERCENT) < source_fill * 100
}

/// Whether the source is fuller than the target by more than a trivial amount.
fn is_uneven(source: &DiskForecast, target: &DiskForecast) -> bool {
    let source_fill = source.fill(source.member_bytes.saturating_sub(IMBALANCE_MIN_BYTES));
    target.fill(target.member_bytes + IMBALANCE_MIN_BYTES) < source_fill
}
