//! Margins of the blobs in each placement group. Does no I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cairn_admin_api::status::{ClusterStatus, DiskStatus};
use cairn_census::Census;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{DiskId, PlacementGroupId};

use super::margin::{Losses, Margin, domains_within};
use crate::inspect::disks::physical::PhysicalDisks;
use crate::inspect::memo::Memo;

/// Last margins of the placement groups.
pub(crate) type MarginMemo = Memo<MarginInputs, GroupMargins>;

/// Everything besides the topology that the margins depend on.
#[derive(PartialEq, Eq)]
pub(crate) struct MarginInputs {
    in_service: BTreeSet<DiskId>,
    /// Disks with damaged or lost cells, which the last census may not show.
    damaged: BTreeSet<DiskId>,
    physical_disks: PhysicalDisks,
    /// Largest number of shards that a blob lacks, for the groups in which the census has found losses.
    most_lost: BTreeMap<PlacementGroupId, usize>,
    /// Whether blobs were written without some shards, and no census has counted them yet.
    has_uncounted_loss: bool,
}

/// Margins of all placement groups.
pub(crate) struct GroupMargins {
    /// Weakest margin of the groups that take new objects, which count even if they are empty.
    pub(super) written: Margin,
    /// Other groups that are weaker, the weakest last. Each counts only if it has blobs.
    pub(super) doubtful: Vec<(Margin, PlacementGroupId)>,
}

impl MarginInputs {
    pub(super) fn new(status: &ClusterStatus, census: Option<&Census>) -> Self {
        let disks = |is_selected: fn(&DiskStatus) -> bool| -> BTreeSet<DiskId> {
            let selected = status.disks.iter().filter(|disk| is_selected(disk));
            selected.map(|disk| disk.disk).collect()
        };
        let counted = census.iter().flat_map(|census| &census.placement_groups);
        let short = counted.filter(|one| one.most_lost > 0);
        let most_lost = short.map(|one| (PlacementGroupId::new(one.group), one.most_lost));
        let is_census_outdated = status.census.as_ref().is_none_or(|one| one.is_outdated);
        Self {
            in_service: disks(DiskStatus::is_in_service),
            damaged: disks(|disk| disk.damaged_cells > 0),
            physical_disks: PhysicalDisks::of(status),
            most_lost: most_lost.collect(),
            has_uncounted_loss: is_census_outdated && status.has_degraded_blobs(),
        }
    }

    /// Returns the largest number of shards that a blob of the group is taken to lack, whatever the disks' states.
    fn lacking_shards(&self, group: PlacementGroupId, parity: usize) -> usize {
        let counted = self.most_lost.get(&group).copied().unwrap_or(0);
        if self.has_uncounted_loss {
            // A write needs only one shard more than a read.
            counted.max(parity.saturating_sub(1))
        } else {
            counted
        }
    }
}

impl GroupMargins {
    /// Visits every placement group.
    pub(super) fn new(layout: &Layout, inputs: &MarginInputs) -> Self {
        let written_pools = layout.written_pools();
        let mut written = Margin::UNLIMITED;
        let mut doubtful = Vec::new();
        for group in &layout.topology().placement_groups {
            let margin = margin_of(layout, group, inputs);
            let takes_new_objects = margin != Margin::Exceeded
                && written_pools.contains(&group.pool)
                && !layout.is_poorly_spread(group.id);
            if takes_new_objects {
                written = written.weakest(margin);
            } else {
                doubtful.push((margin, group.id));
            }
        }
        doubtful.retain(|(margin, _)| margin.weakens(written));
        doubtful.sort_by_key(|(margin, _)| Reverse(*margin));
        Self { written, doubtful }
    }
}

/// Returns for each shard of a group the disks that the shard depends on. Until a move has ended, old blobs may be
/// only on its source, and new ones are only on the member.
pub(super) fn holders_by_shard(layout: &Layout, group: &PlacementGroup) -> Vec<Vec<DiskId>> {
    let shards = group.members.iter().zip(0..=u8::MAX);
    let holders = shards.map(|(member, shard)| {
        let sources = layout.sources(group.id, shard).iter();
        sources.chain([member]).copied().collect()
    });
    holders.collect()
}

fn margin_of(layout: &Layout, group: &PlacementGroup, inputs: &MarginInputs) -> Margin {
    let Some(pool) = layout.pool(group.pool) else {
        return Margin::Exceeded;
    };
    let parity = pool.profile.m();
    let (available, unavailable): (Vec<_>, Vec<_>) = holders_by_shard(layout, group)
        .into_iter()
        .partition(|holders| holders.iter().all(|disk| inputs.in_service.contains(disk)));
    let lost = unavailable
        .len()
        .max(inputs.lacking_shards(group.id, parity));
    let Some(spare) = parity.checked_sub(lost) else {
        return Margin::Exceeded;
    };
    // The damage on several disks may be in one blob. Only a census shows whether that blob is unreadable.
    let damaged = available
        .iter()
        .filter(|holders| holders.iter().any(|disk| inputs.damaged.contains(disk)));
    let spare = spare.min(parity.saturating_sub(unavailable.len() + damaged.count()));
    Margin::Spare(Losses {
        disks: spare,
        physical_disks: spare_domains(&available, spare, |disk| {
            Some(inputs.physical_disks.below(disk))
        }),
        nodes: spare_domains(&available, spare, |disk| Some(layout.node_of(disk)?.id)),
        zones: spare_domains(&available, spare, |disk| {
            Some(&layout.node_of(disk)?.location.zone)
        }),
    })
}

/// Returns the number of failure domains that can be lost with at most `spare` of the `shards`. A shard is lost with
/// the domain of any of its holders.
fn spare_domains<Domain: Ord>(
    shards: &[Vec<DiskId>],
    spare: usize,
    domain_of: impl Fn(DiskId) -> Option<Domain>,
) -> usize {
    let mut shards_by_domain: BTreeMap<Domain, usize> = BTreeMap::new();
    for holders in shards {
        let domains: BTreeSet<Domain> = holders.iter().copied().filter_map(&domain_of).collect();
        for domain in domains {
            *shards_by_domain.entry(domain).or_default() += 1;
        }
    }
    domains_within(shards_by_domain.into_values(), spare)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moving_shard_is_lost_with_the_domain_of_either_holder_but_only_once() {
        let spare_nodes = |shards: &[&[u128]]| {
            let disks = |ids: &&[u128]| ids.iter().copied().map(DiskId::new).collect();
            let shards: Vec<Vec<DiskId>> = shards.iter().map(disks).collect();
            spare_domains(&shards, 2, |disk| Some(disk.get() / 10))
        };
        assert_eq!(spare_nodes(&[&[10], &[20], &[30]]), 2);
        assert_eq!(spare_nodes(&[&[10, 11], &[20], &[30]]), 2);
        assert_eq!(spare_nodes(&[&[10, 21], &[20], &[30]]), 1);
    }
}
