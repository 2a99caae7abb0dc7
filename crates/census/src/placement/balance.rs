//! Plans moves that spread placement groups better, and that fill disks in proportion to capacity and weight.
//!
//! Each move either lowers the crowding of its group, or keeps it and lowers the sum of `bytes² / capacity`
//! over all disks by a margin. So the moves come to an end, and small changes of the input do not undo one.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use cairn_client::topology::Layout;
use cairn_erasure::placement::Crowding;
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

/// Percentage of a target that stays free. With less, a disk is reported as nearly full.
const FREE_MIN_PERCENT: u64 = 15;

/// Maximum number of moves in a plan.
const MOVES_MAX: usize = 1024;

/// Plans the moves that improve badly spread groups, and then those that even out the disks of each
/// class. `is_usable` returns whether a disk may receive shards now.
///
/// Each move is also safe without the others. A group with a member that is draining, not working or of
/// another class is left alone, and so is a member that is moving already. An outgrown group stays too, because
/// its blobs would depend on more disks until they are re-encoded.
///
/// Cost per move: usually that of sorting the disks; at worst, the number of members times that of disks.
pub fn balance(
    layout: &Layout,
    usage: &Usage,
    is_usable: impl Fn(DiskId) -> bool,
) -> Vec<PlannedMove> {
    let is_target = |disk| is_usable(disk) && layout.condition(disk).health == DiskHealth::In;
    let is_settled =
        |disk: &DiskId| is_working(layout, usage, *disk) && !layout.condition(*disk).is_draining();
    let mut forecast = Forecast::new(layout, usage, &[], is_target);
    forecast.disks.retain(|disk, _| is_settled(disk));
    let groups = layout.topology().placement_groups.iter();
    let whole = groups.filter(|group| {
        let mut members = group.members.iter();
        !layout.is_outgrown(group)
            && members.all(|disk| is_settled(disk) && !layout.is_foreign(group, *disk))
    });
    let classes: BTreeSet<&str> = forecast.disks.values().map(|disk| disk.class).collect();
    let mut balancer = Balancer {
        forecast,
        whole_groups: whole.map(|group| group.id).collect(),
        moves: Vec::new(),
    };
    for group in balancer.whole_groups.clone() {
        balancer.add_while(|balancer| balancer.spreading_move(group));
    }
    for class in classes {
        balancer.add_while(|balancer| balancer.evening_move(class));
    }
    balancer.moves
}

struct Balancer<'a> {
    forecast: Forecast<'a>,
    /// Groups whose members may move.
    whole_groups: BTreeSet<PlacementGroupId>,
    moves: Vec<PlannedMove>,
}

impl Balancer<'_> {
    fn add_while(&mut self, next: impl Fn(&Self) -> Option<PlannedMove>) {
        while self.moves.len() < MOVES_MAX
            && let Some(planned) = next(self)
        {
            self.forecast.apply(&planned);
            self.moves.push(planned);
        }
    }

    /// Returns the move that improves the spread of a group most, if it does so clearly.
    fn spreading_move(&self, id: PlacementGroupId) -> Option<PlannedMove> {
        let disks = &self.forecast.disks;
        let group = self.forecast.groups.get(&id)?;
        let before = group.crowding(&group.members);
        if before.is_harmless() {
            return None;
        }
        let fill = |disk: DiskId, added: u64| {
            let disk = disks.get(&disk)?;
            Some((disk.fill(disk.member_bytes + added), disk.memberships.len()))
        };
        let shards = (0..).take(group.members.len());
        let pairs = shards.flat_map(|shard| disks.keys().map(move |to| (shard, *to)));
        let best = pairs
            .filter_map(|(shard, to)| self.check(id, shard, to))
            .filter(|(_, after)| after.is_clearly_better_than(&before))
            .min_by_key(|(planned, after)| {
                let (to, from) = (fill(planned.to, planned.bytes), fill(planned.from, 0));
                (*after, to, Reverse(from))
            });
        best.map(|(planned, _)| planned)
    }

    /// Returns a move to the emptiest disk of a class that can get one, from the fullest disk that has one for it.
    fn evening_move(&self, class: &str) -> Option<PlannedMove> {
        let mut disks: Vec<(&DiskId, &DiskForecast)> = self.forecast.disks.iter().collect();
        disks.retain(|(_, disk)| disk.class == class);
        disks.sort_by_key(|(_, disk)| disk.fill(disk.member_bytes));
        let sum = |bytes: fn(&DiskForecast) -> u64| {
            disks
                .iter()
                .map(|(_, disk)| u128::from(bytes(disk)))
                .sum::<u128>()
        };
        let (stored, capacity) = (
            sum(|disk| disk.member_bytes),
            sum(|disk| disk.weighted_bytes),
        );
        let fair_bytes = |disk: &DiskForecast| {
            u64::try_from(stored * u128::from(disk.weighted_bytes) / capacity).unwrap_or(u64::MAX)
        };
        let mut targets = disks.iter().filter(|(_, disk)| disk.is_target);
        targets.find_map(|(to, target)| {
            let sources = disks.iter().rev().map(|(_, source)| *source);
            let mut sources = sources.take_while(|source| is_worthwhile(source, target, 0));
            sources.find_map(|source| {
                let surplus = source.member_bytes.saturating_sub(fair_bytes(source));
                let ideal = surplus.min(fair_bytes(target).saturating_sub(target.member_bytes));
                let memberships = source.memberships.iter();
                memberships
                    .filter(|_| is_uneven(source, target))
                    .filter_map(|(group, shard)| self.check(*group, *shard, **to))
                    .map(|(planned, _)| planned)
                    .filter(|planned| planned.bytes >= MEMBER_MIN_BYTES)
                    .filter(|planned| is_worthwhile(source, target, planned.bytes))
                    .min_by_key(|planned| planned.bytes.abs_diff(ideal))
            })
        })
    }

    /// Returns the move of a member to `to` with the group's crowding after it, if the move is allowed.
    fn check(
        &self,
        id: PlacementGroupId,
        shard: u8,
        to: DiskId,
    ) -> Option<(PlannedMove, Crowding)> {
        let forecast = &self.forecast;
        let (group, target) = (forecast.groups.get(&id)?, forecast.disks.get(&to)?);
        let from = *group.present_members.get(usize::from(shard))?;
        let is_free_to_move = self.whole_groups.contains(&id)
            && group.members.contains(&from)
            && forecast.layout.sources(id, shard).is_empty();
        let has_room =
            target.room_bytes >= group.bytes + target.usable_bytes / 100 * FREE_MIN_PERCENT;
        if !(is_free_to_move && target.is_target && has_room)
            || target.class != group.class
            || group.members.contains(&to)
            || forecast.layout.holders(id).contains(&to)
        {
            return None;
        }
        let rate = |members| {
            let after = group.crowding_with(members, shard, to);
            (after <= group.crowding(members)).then_some(after)
        };
        rate(group.present_members)?;
        let planned = PlannedMove {
            group: id,
            shard,
            from,
            to,
            bytes: group.bytes,
        };
        Some((planned, rate(&group.members)?))
    }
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
