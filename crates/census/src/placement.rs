//! Chooses new members for existing placement groups: after a loss, for a drain, and for balance.
//!
//! All functions are pure and deterministic. They count an open move as done, so that planning again while
//! moves run continues the earlier plan.

mod balance;
mod forecast;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};

use cairn_cluster_client::shards::DiskSummary;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{DiskHealth, PlacementGroup, Profile};
use cairn_types::id::{DiskId, PlacementGroupId};
use cairn_types::storage_class::disk_class_name;

pub use balance::{balance, next_moves};
pub(crate) use forecast::FREE_MIN_PERCENT;
use forecast::Forecast;

/// Space that disks and placement groups use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Usage {
    /// Disks that are in service. No other disk becomes a member.
    pub disks: HashMap<DiskId, DiskUsage>,
    /// Bytes that one member of each group stores; 0 for a group that is not listed.
    pub groups: HashMap<PlacementGroupId, u64>,
}

/// Space of a disk, as reported by its node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// Bytes in shards that have not been removed.
    pub live_bytes: u64,
    /// Bytes in removed shards whose space is not reclaimed yet.
    pub removed_bytes: u64,
    /// Free space for shards in bytes.
    pub available_bytes: u64,
}

impl From<&DiskSummary> for DiskUsage {
    fn from(summary: &DiskSummary) -> Self {
        Self {
            live_bytes: summary.live_bytes,
            removed_bytes: summary.removed_bytes,
            available_bytes: summary.available_bytes,
        }
    }
}

impl Usage {
    /// Returns the bytes that one member of a group stores.
    pub fn member_bytes(&self, group: PlacementGroupId) -> u64 {
        self.groups.get(&group).copied().unwrap_or(0)
    }
}

/// Replacement of one member of a placement group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PlannedMove {
    /// Placement group whose member moves.
    pub group: PlacementGroupId,
    /// Index of the member.
    pub shard: u8,
    /// Present member.
    pub from: DiskId,
    /// New member.
    pub to: DiskId,
    /// Bytes that the new member has to store.
    pub bytes: u64,
}

/// Reason why a member of a placement group cannot be replaced.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {}", self.reason(), self.advice())]
pub enum NoReplacement {
    /// The topology has no such group or member.
    Unknown,
    /// All usable disks hold a shard of the group already.
    Disks {
        /// Profile of the group.
        profile: Profile,
    },
    /// Like `Disks`, in a cluster that also has disks of another class than the group's.
    DisksOfClass {
        /// Profile of the group.
        profile: Profile,
        /// Class of the group's disks; empty for the default class.
        class: String,
    },
    /// All other usable disks are on nodes that hold as many shards of the group as they may.
    Nodes {
        /// Profile of the group.
        profile: Profile,
    },
    /// No suitable disk has enough free space.
    Space {
        /// Bytes of the member.
        bytes: u64,
    },
}

impl NoReplacement {
    /// Describes the obstacle.
    pub fn reason(&self) -> String {
        match self {
            Self::Unknown => "the placement group does not exist any more".to_owned(),
            Self::Disks { profile } => format!(
                "profile {profile} needs {} usable disks, and there are fewer",
                profile.width()
            ),
            Self::DisksOfClass { profile, class } => format!(
                "profile {profile} needs {} usable disks of class {}, and there are fewer",
                profile.width(),
                disk_class_name(class)
            ),
            Self::Nodes { profile } => format!(
                "with profile {profile}, the other disks would leave so many shards on one node that its loss makes objects unreadable"
            ),
            Self::Space { bytes } => format!(
                "no suitable disk has room for another {} MiB",
                bytes.div_ceil(1 << 20)
            ),
        }
    }

    /// Describes what the operator can do.
    pub fn advice(&self) -> String {
        match self {
            Self::Unknown => "try again",
            Self::Disks { .. } => "add a storage node or a disk, or bring back those that are down",
            Self::DisksOfClass { .. } => "add a disk of that class, or bring back those that are down",
            Self::Nodes { .. } => {
                "add a storage node, or a disk to a node that loses one, or bring back those that are down"
            }
            Self::Space { .. } => "add a storage node or a disk, or delete objects",
        }
        .to_owned()
    }
}

/// Chooser of new members. Each choice takes the earlier ones into account.
pub struct Replacer<'a>(Forecast<'a>);

impl<'a> Replacer<'a> {
    /// Creates a chooser, in time linear in the number of groups.
    pub fn new(layout: &'a Layout, usage: &'a Usage) -> Self {
        Self(Forecast::new(layout, usage, &[], &|_| true))
    }

    /// Chooses the disk that replaces member `shard` of a group. `is_usable` returns whether a disk may receive
    /// shards now; a draining disk never does, nor does a disk of another class than the group's pool uses.
    ///
    /// The disk has room for the member, and does not give its node more than `m` shards of the group, unless a
    /// node has as many already. Of such disks, the result is the one with the best spread over nodes, hosts and
    /// zones; then one that the member is moving away from; then, for a lost member, one with the least to
    /// receive; then the one that is least full for its capacity and weight.
    ///
    /// Cost: linear in the number of disks.
    ///
    /// # Errors
    /// See [`NoReplacement`].
    pub fn choose(
        &mut self,
        group: PlacementGroupId,
        shard: u8,
        is_usable: &dyn Fn(DiskId) -> bool,
    ) -> Result<PlannedMove, NoReplacement> {
        let planned = self.0.best_move(group, shard, is_usable)?;
        self.0.apply(&planned);
        Ok(planned)
    }
}

/// Plans the moves that empty the disks `leaving` and all disks that are draining already, as repeated calls
/// of [`Replacer::choose`] would after the open moves have ended.
///
/// A disk that still works is not drained into the place that a lost member of the same group needs. Empty
/// groups of a pool that no storage class uses any more need no place, because the coordinator removes them.
///
/// # Errors
/// The first member without a place.
pub fn drain_plan(
    layout: &Layout,
    usage: &Usage,
    leaving: &[DiskId],
    is_usable: impl Fn(DiskId) -> bool,
) -> Result<Vec<PlannedMove>, NoReplacement> {
    drain_plan_without(layout, usage, leaving, &BTreeSet::new(), is_usable)
}

/// Returns the [`drain_plan`] for all placement groups except the `skipped` ones.
///
/// # Errors
/// The first member without a place.
pub fn drain_plan_without(
    layout: &Layout,
    usage: &Usage,
    leaving: &[DiskId],
    skipped: &BTreeSet<PlacementGroupId>,
    is_usable: impl Fn(DiskId) -> bool,
) -> Result<Vec<PlannedMove>, NoReplacement> {
    let is_leaving = |disk: DiskId| leaving.contains(&disk) || layout.condition(disk).is_draining();
    let mut forecast = Forecast::new(layout, usage, leaving, &is_usable);
    forecast.may_wait = true;
    let mut groups: Vec<&PlacementGroup> = layout.topology().placement_groups.iter().collect();
    groups.retain(|group| !skipped.contains(&group.id));
    // The largest groups are the hardest to fit.
    groups.sort_by_key(|group| std::cmp::Reverse(usage.member_bytes(group.id)));
    let mut moves = Vec::new();
    for group in groups {
        let members = || (0_u8..).zip(group.members.iter().copied());
        let works = |disk: DiskId| is_working(layout, usage, disk);
        let gives_up_a_working_disk = members().any(|(_, disk)| is_leaving(disk) && works(disk));
        for (shard, disk) in members() {
            if is_leaving(disk) || (gives_up_a_working_disk && !works(disk)) {
                let planned = match forecast.best_move(group.id, shard, &|_| true) {
                    Err(_) if is_disused(layout, usage, group) => continue,
                    planned => planned?,
                };
                forecast.apply(&planned);
                moves.extend(is_leaving(disk).then_some(planned));
            }
        }
    }
    Ok(moves)
}

/// Returns the number of placement groups that survive the loss of any one host, and of any one zone, before
/// `moves` but not after them.
pub fn weakened_groups(layout: &Layout, moves: &[PlannedMove]) -> [u64; 2] {
    let usage = Usage::default();
    let mut forecast = Forecast::new(layout, &usage, &[], &|_| false);
    for planned in moves {
        forecast.apply(planned);
    }
    let [mut hosts, mut zones] = [0, 0];
    for group in forecast.moved_groups() {
        let survives = |members| {
            let most = group.domains.most_members(members);
            most.map(|count| count <= group.profile.m())
        };
        let [_, host_before, zone_before] = survives(group.present_members);
        let [_, host_after, zone_after] = survives(group.members);
        hosts += u64::from(host_before && !host_after);
        zones += u64::from(zone_before && !zone_after);
    }
    [hosts, zones]
}

/// Whether a disk is in service and can stay a member.
pub fn is_working(layout: &Layout, usage: &Usage, disk: DiskId) -> bool {
    let health = layout.condition(disk).health;
    usage.disks.contains_key(&disk)
        && matches!(health, DiskHealth::In | DiskHealth::Slow | DiskHealth::Full)
}

/// Whether a group is empty, and in a pool for storage classes that none is mapped to.
fn is_disused(layout: &Layout, usage: &Usage, group: &PlacementGroup) -> bool {
    // The size of a group is that of the last census, whereas the disks report their present state.
    let is_empty = |disk| {
        usage
            .disks
            .get(disk)
            .is_some_and(|disk| disk.live_bytes == 0)
    };
    layout
        .pool(group.pool)
        .is_some_and(|pool| pool.disk_class.is_some())
        && !layout.written_pools().contains(&group.pool)
        && (usage.member_bytes(group.id) == 0 || group.members.iter().all(is_empty))
}
