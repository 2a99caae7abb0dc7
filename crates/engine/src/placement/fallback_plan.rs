//! Plans the fallback groups that spread new blobs over all live disks.
//!
//! The *ideal* groups are those that a new pool on the live disks would get. They depend only on the topology and on
//! the states of the disks, so gateways agree on them, and the same outage leads to the same groups again. They are
//! created only if the existing groups cannot load the disks almost as evenly.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use cairn_cluster_client::topology::{Layout, pools};
use cairn_erasure::placement::{Candidate, FailureDomains, plan};
use cairn_runtime::Mutex;
use cairn_types::cluster::{PlacementGroup, Pool, Profile};
use cairn_types::id::{DiskId, Epoch, PlacementGroupId, PoolId};

use super::ranking::{Impairment, impaired_disks};
use super::{DiskStates, default_disks, default_node_count};

/// Number of ideal groups per live disk. With fewer, rounding makes the shares of the disks uneven.
const GROUPS_PER_DISK: usize = 4;

/// Maximum number of ideal groups, which one change of the topology creates.
const IDEAL_GROUPS_MAX: usize = 512;

/// Number of groups per disk from which a fallback pool grows only if none of its groups can be written to.
const GROUPS_PER_DISK_MAX: usize = 16;

/// Number of entries in `FallbackPlan::draws` for each ideal group.
const DRAWS_PER_GROUP: usize = 4;

/// Fallback groups for one state of the disks. Either `draws` or `lacking` has an entry.
#[derive(Debug)]
pub(super) struct FallbackPlan {
    pub(super) profile: Profile,
    /// Existing groups, repeated so that a uniform draw loads the disks as evenly as these groups can.
    pub(super) draws: Vec<PlacementGroupId>,
    /// Members of the groups that should be created.
    pub(super) lacking: Vec<Vec<DiskId>>,
    pub(super) has_doubtful_disks: bool,
}

/// Error when too few nodes are live for a fallback group, or too few disks on a single node. It has their number.
#[derive(Debug, Clone, Copy)]
pub(super) struct TooFewLive(pub(super) usize);

/// Newest plan for the blobs of each pool.
#[derive(Debug, Default)]
pub(super) struct FallbackPlans(Mutex<HashMap<PoolId, (PlanInputs, Arc<FallbackPlan>)>>);

#[derive(Debug, PartialEq, Eq)]
struct PlanInputs {
    epoch: Epoch,
    impaired: BTreeMap<DiskId, Impairment>,
    /// Whether all disks of a single server but one are away.
    is_last_disk: bool,
}

/// Use of one disk by the ideal groups, and by the draws so far.
#[derive(Default)]
struct DiskLoad<'a> {
    /// Number of draws that the disk should be part of.
    share: usize,
    count: usize,
    /// Usable groups with the disk.
    groups: Vec<&'a PlacementGroup>,
}

impl FallbackPlans {
    /// Returns the plan for blobs that `pool` cannot take.
    ///
    /// Cost: linear in the number of disks, and that of planning the ideal groups if an input has changed.
    pub(super) fn current(
        &self,
        layout: &Layout,
        pool: &Pool,
        disks: &impl DiskStates,
    ) -> Result<Arc<FallbackPlan>, TooFewLive> {
        let present = default_disks(layout).filter(|disk| !disks.is_away(disk.id));
        let inputs = PlanInputs {
            epoch: layout.topology().epoch,
            impaired: impaired_disks(layout, disks),
            is_last_disk: layout.is_one_server() && present.count() == 1,
        };
        if let Some((known, plan)) = self.0.lock().get(&pool.id)
            && *known == inputs
        {
            return Ok(Arc::clone(plan));
        }
        let (profile, live) = choose_disks(layout, pool, &inputs)?;
        let is_doubtful =
            |one: &Candidate| inputs.impaired.get(&one.disk) == Some(&Impairment::Doubtful);
        let (draws, lacking) = plan_groups(layout, profile, &live);
        let plan = Arc::new(FallbackPlan {
            profile,
            draws,
            lacking,
            has_doubtful_disks: live.iter().any(is_doubtful),
        });
        self.0.lock().insert(pool.id, (inputs, Arc::clone(&plan)));
        Ok(plan)
    }
}

/// Returns the profile of the fallback, and its disks. Draining disks take part only if no write is possible without
/// them, and slow or doubtful ones only if they improve the protection.
fn choose_disks(
    layout: &Layout,
    pool: &Pool,
    inputs: &PlanInputs,
) -> Result<(Profile, Vec<Candidate>), TooFewLive> {
    let impairment = |disk: DiskId| inputs.impaired.get(&disk).copied();
    let writable: Vec<_> = default_disks(layout)
        .map(|disk| disk.id)
        .filter(|disk| impairment(*disk) != Some(Impairment::Unwritable))
        .collect();
    let mut writable = pools::candidates(layout, &writable, |_| 0);
    for candidate in &mut writable {
        // The planning ignores a disk without capacity, which may be the only one left on its node.
        candidate.capacity_bytes = candidate.capacity_bytes.max(1);
    }
    let is_single = default_node_count(layout) <= 1;
    let places = count_places(&writable, is_single);
    if places == 1 && inputs.is_last_disk {
        return Ok((Profile::new(1, 0).expect("1+0 is valid"), writable));
    }
    let mut staying = writable.clone();
    staying.retain(|candidate| !layout.condition(candidate.disk).is_draining());
    let (best, live) = [staying, writable]
        .into_iter()
        .find_map(|live| Some((protection(pool, &live, is_single)?, live)))
        .ok_or(TooFewLive(places))?;
    let without = |least| {
        let mut rest = live.clone();
        rest.retain(|candidate| impairment(candidate.disk) < Some(least));
        (protection(pool, &rest, is_single) == Some(best)).then_some(rest)
    };
    let enough = without(Impairment::Slow).or_else(|| without(Impairment::Doubtful));
    Ok((best.0, enough.unwrap_or(live)))
}

/// Returns the number of live nodes, or that of the live disks on a single node.
fn count_places(live: &[Candidate], is_single: bool) -> usize {
    if is_single {
        return live.len();
    }
    let nodes: BTreeSet<_> = live.iter().map(|candidate| candidate.node).collect();
    nodes.len()
}

/// Returns the best profile on the `live` disks, and whether it survives the loss of a node, of a host and of a zone.
///
/// 1+1 and 2+2 take the same space. Four places get 2+2. Two or three get it if `pool` survives two disks too, and if
/// their disks let it survive whatever 1+1 does.
fn protection(pool: &Pool, live: &[Candidate], is_single: bool) -> Option<(Profile, [bool; 3])> {
    let places = count_places(live, is_single);
    let domains = FailureDomains::new(live);
    let rate = |half| {
        let profile = Profile::new(half, half).expect("1+1 and 2+2 are valid");
        let members = plan(profile, live, 1).ok()?.pop()?;
        let most = domains.most_members(&members);
        Some((profile, most.map(|count| count <= profile.m())))
    };
    let mirror = rate(1).filter(|_| places >= 2)?;
    let double = rate(2).filter(|(_, survives)| {
        let mut levels = survives.iter().zip(&mirror.1);
        let is_as_safe = levels.all(|(by_double, by_mirror)| by_double >= by_mirror);
        places >= 4 || (pool.profile.m() >= 2 && is_as_safe)
    });
    Some(double.unwrap_or(mirror))
}

/// Returns the fields `draws` and `lacking` of a plan.
fn plan_groups(
    layout: &Layout,
    profile: Profile,
    live: &[Candidate],
) -> (Vec<PlacementGroupId>, Vec<Vec<DiskId>>) {
    let count = (live.len() * GROUPS_PER_DISK).div_ceil(profile.width());
    let ideal = plan(profile, live, count.min(IDEAL_GROUPS_MAX));
    let mut ideal = ideal.expect("the profile was chosen for these disks");
    let existing = pools::fallback_pool(layout, profile);
    let existing = existing.map_or(&[][..], |pool| layout.active_groups(pool.id));

    let domains = FailureDomains::new(live);
    let concentration = |members: &[DiskId]| domains.concentration(profile, members);
    let worst = ideal.iter().map(|members| concentration(members)).max();
    let live_ids: BTreeSet<_> = live.iter().map(|candidate| candidate.disk).collect();
    let is_usable = |group: &&PlacementGroup| {
        group.members.iter().all(|disk| live_ids.contains(disk))
            && worst
                .is_some_and(|worst| !worst.is_clearly_better_than(&concentration(&group.members)))
    };
    let usable: Vec<_> = layout.groups(existing).filter(is_usable).collect();

    let (draws, is_even) = spread_draws(&ideal, &usable);
    let is_at_limit =
        existing.len() * profile.width() >= default_disks(layout).count() * GROUPS_PER_DISK_MAX;
    if is_even || (is_at_limit && !draws.is_empty()) {
        ideal.clear();
    }
    let as_set = |members: &[DiskId]| members.iter().copied().collect::<BTreeSet<_>>();
    let mut known: BTreeSet<_> = usable.iter().map(|group| as_set(&group.members)).collect();
    ideal.retain(|members| known.insert(as_set(members)));
    (draws, ideal)
}

/// Replaces each ideal group, several times over, by the least loaded of the usable groups that share a disk with it.
/// Also returns whether all disks take part, and none takes much more than an eighth beyond its share.
fn spread_draws(
    ideal: &[Vec<DiskId>],
    usable: &[&PlacementGroup],
) -> (Vec<PlacementGroupId>, bool) {
    let mut loads: BTreeMap<DiskId, DiskLoad<'_>> = BTreeMap::new();
    for disk in ideal.iter().flatten() {
        loads.entry(*disk).or_default().share += DRAWS_PER_GROUP;
    }
    for &group in usable {
        for disk in &group.members {
            loads.entry(*disk).or_default().groups.push(group);
        }
    }
    let mut draws = Vec::new();
    for members in ideal.iter().cycle().take(ideal.len() * DRAWS_PER_GROUP) {
        // A further draw adds this much to the sum of count² / share, which is smallest for an even load.
        let cost = |group: &&PlacementGroup| -> usize {
            let members = group.members.iter().filter_map(|disk| loads.get(disk));
            members
                .map(|load| ((2 * load.count + 1) << 16) / load.share.max(1))
                .sum()
        };
        let near = members.iter().filter_map(|disk| loads.get(disk));
        let near = near.flat_map(|load| load.groups.iter().copied());
        let Some(group) = near.min_by_key(cost) else {
            continue;
        };
        draws.push(group.id);
        for disk in &group.members {
            loads.entry(*disk).or_default().count += 1;
        }
    }
    let is_even = |load: &DiskLoad<'_>| {
        (load.share == 0 || load.count > 0) && load.count <= load.share * 9 / 8 + 2
    };
    (draws, loads.values().all(is_even))
}
