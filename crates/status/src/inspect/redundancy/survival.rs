//! Counts the further losses that every object survives.
//!
//! An object needs the metadata and its shards. So the result is the weakest of these margins:
//!
//! - that of the metadata, which on a single server includes the master key;
//! - those of the placement groups that take new objects;
//! - those of all other placement groups, unless they are empty.

use std::collections::{BTreeMap, BTreeSet};

use cairn_admin_api::status::{
    ClusterStatus, GroupStatus, NodeRole, NodeState, NodeStatus, STATUS_TIMEOUT, ServerStatus,
    Survival,
};
use cairn_census::Census;
use cairn_cluster_client::Blobs;
use cairn_cluster_client::topology::Layout;
use cairn_types::id::{BlobId, DiskId, PlacementGroupId};
use futures::future::{BoxFuture, join_all};
use tokio::time::timeout;

use super::margin::{Losses, Margin, domains_within};
use super::placement_groups::{GroupMargins, MarginInputs, MarginMemo, holders_by_shard};
use crate::inspect::disks::{capacity, physical};

/// Returns the survival of a cluster whose status is otherwise complete; `None` if no pool takes writes. Takes a
/// second at most.
pub(crate) async fn count(
    status: &ClusterStatus,
    layout: &Layout,
    census: Option<&Census>,
    blobs: &Blobs,
    memo: &MarginMemo,
) -> Option<Survival> {
    let topology = layout.topology();
    let profile = layout.pool(topology.write_pool)?.profile;
    let inputs = MarginInputs::new(status, census);
    let groups = memo.get(layout, inputs, |inputs| GroupMargins::new(layout, inputs));
    let of_data =
        with_doubtful_groups(groups.written, groups.doubtful.clone(), layout, blobs).await;
    let of_data = of_data.or_none_spare();
    let margin = metadata_margin(status).weakest(of_data);

    let losses = margin.losses();
    let zones: BTreeSet<_> = topology
        .nodes
        .iter()
        .map(|node| &node.location.zone)
        .collect();
    let storage_disks = of_data.losses().disks;
    let has_spare_storage =
        status.server.is_none() && margin != Margin::Exceeded && storage_disks > losses.disks;
    let is_limited_by_sharing = losses.physical_disks < losses.disks
        || (has_spare_storage && of_data.losses().physical_disks == losses.physical_disks);
    Some(Survival {
        disks: losses.disks,
        nodes: status.server.is_none().then_some(losses.nodes),
        zones: (zones.len() > 1).then(|| losses.zones.min(zones.len() - 1)),
        metadata_zones: metadata_zones(status),
        storage_disks: has_spare_storage.then_some(storage_disks),
        physical_disks: is_limited_by_sharing.then_some(losses.physical_disks),
        is_exceeded: margin == Margin::Exceeded,
        storable_bytes: capacity::large_bytes(status, profile),
        storable_objects: capacity::small_objects(status, profile),
    })
}

/// Returns the survival for a status from which the working disks `lost` were removed. The shards that `census`
/// has found missing are taken to be those of other disks, as far as the blobs then stay readable.
pub fn predict<'a>(
    status: &'a ClusterStatus,
    layout: &'a Layout,
    mut census: Census,
    lost: &'a [DiskId],
    blobs: &'a Blobs,
) -> BoxFuture<'a, Option<Survival>> {
    Box::pin(async move {
        for counted in &mut census.placement_groups {
            if let Some(group) = layout.placement_group(PlacementGroupId::new(counted.group))
                && let Some(pool) = layout.pool(group.pool)
                && counted.most_lost > 0
            {
                let shards = holders_by_shard(layout, group).into_iter();
                let hit = shards.filter(|holders| holders.iter().any(|disk| lost.contains(disk)));
                let spare = pool.profile.m().saturating_sub(counted.most_lost);
                counted.most_lost += hit.count().min(spare);
            }
        }
        count(status, layout, Some(&census), blobs, &MarginMemo::default()).await
    })
}

/// Returns the placement groups of the pools that neither take new objects nor have any. A pool that cannot be
/// checked in time is taken to have objects.
pub fn emptied_groups<'a>(
    layout: &'a Layout,
    blobs: &'a Blobs,
) -> BoxFuture<'a, BTreeSet<PlacementGroupId>> {
    Box::pin(async move {
        let topology = layout.topology();
        let written = layout.written_pools();
        let mut emptied = BTreeSet::new();
        let checking = async {
            for pool in &topology.pools {
                if written.contains(&pool.id) {
                    continue;
                }
                let groups: Vec<PlacementGroupId> = (topology.placement_groups.iter())
                    .filter(|group| group.pool == pool.id)
                    .map(|group| group.id)
                    .collect();
                if are_empty(blobs, layout, &groups).await {
                    emptied.extend(groups);
                }
            }
        };
        // After a timeout, the unchecked pools are not in the set.
        let _ = timeout(STATUS_TIMEOUT, checking).await;
        emptied
    })
}

async fn are_empty(blobs: &Blobs, layout: &Layout, groups: &[PlacementGroupId]) -> bool {
    for group in groups {
        if !is_empty(blobs, layout, *group).await {
            return false;
        }
    }
    true
}

/// Weakens `margin` by those of the `doubtful` groups that have blobs. Checks them from the end of the list, for a
/// second at most.
async fn with_doubtful_groups(
    mut margin: Margin,
    mut doubtful: Vec<(Margin, PlacementGroupId)>,
    layout: &Layout,
    blobs: &Blobs,
) -> Margin {
    let checking = async {
        while let Some(&(of_group, group)) = doubtful.last() {
            if of_group.weakens(margin) && !is_empty(blobs, layout, group).await {
                margin = margin.weakest(of_group);
            }
            doubtful.pop();
        }
    };
    // After a timeout, the unchecked groups are still in the list.
    let _ = timeout(STATUS_TIMEOUT / 2, checking).await;
    for (of_group, _) in doubtful {
        // An unchecked group may have blobs, so it limits the losses. But it does not prove that any are unreadable.
        margin = margin.weakest(Margin::Spare(of_group.losses()));
    }
    margin
}

/// Returns whether all data groups confirm that the placement group has no blob.
async fn is_empty(blobs: &Blobs, layout: &Layout, group: PlacementGroupId) -> bool {
    let first = BlobId::first_in(group);
    let data_groups = layout.topology().data_groups.iter();
    let counts = join_all(data_groups.map(|data| blobs.count(*data, first))).await;
    counts.iter().all(|count| matches!(count, Ok((0, None))))
}

/// Returns the margin of the metadata, without its zones, which `metadata_zones` counts.
fn metadata_margin(status: &ClusterStatus) -> Margin {
    if let Some(server) = &status.server {
        return server_margin(server);
    }
    let of_groups = status
        .groups
        .iter()
        .map(|group| spare_voters(status, group));
    // `None` is the smallest value, so one group without a majority exceeds the margin.
    match of_groups.min().flatten() {
        None => Margin::Exceeded,
        Some(spare) => Margin::Spare(Losses {
            disks: spare,
            physical_disks: spare,
            nodes: spare,
            zones: usize::MAX,
        }),
    }
}

/// Returns the margin of the metadata and the master key in the directories of a single server.
fn server_margin(server: &ServerStatus) -> Margin {
    let spare = server.spare_directories(&BTreeSet::new()).unwrap_or(0);
    Margin::Spare(Losses {
        disks: spare,
        physical_disks: domains_within(physical::copies(server), spare),
        nodes: spare,
        zones: usize::MAX,
    })
}

/// Returns the number of zones without which every group keeps its majority; `None` if there is only one zone, or a
/// running voter has none.
fn metadata_zones(status: &ClusterStatus) -> Option<usize> {
    let nodes = status.nodes.iter();
    // As in the placement of shards, the storage nodes without a zone are one zone.
    let located = nodes.filter(|node| node.role == NodeRole::Storage || !node.zone.is_empty());
    let zones: BTreeSet<&String> = located.map(|node| &node.zone).collect();
    if zones.len() < 2 {
        return None;
    }
    let of_groups = status.groups.iter().map(|group| {
        let mut voters_by_zone: BTreeMap<&str, usize> = BTreeMap::new();
        for voter in running_voters(status, group) {
            *voters_by_zone.entry(&voter.zone).or_default() += 1;
        }
        let is_known = !voters_by_zone.contains_key("");
        let spare = spare_voters(status, group).unwrap_or(0);
        is_known.then(|| domains_within(voters_by_zone.into_values(), spare))
    });
    // `None` is the smallest value.
    of_groups.min().flatten()
}

/// Returns the number of running voters beyond a majority; `None` if the group has no majority.
fn spare_voters(status: &ClusterStatus, group: &GroupStatus) -> Option<usize> {
    let majority = group.voters.len() / 2 + 1;
    running_voters(status, group).count().checked_sub(majority)
}

fn running_voters<'a>(
    status: &'a ClusterStatus,
    group: &'a GroupStatus,
) -> impl Iterator<Item = &'a NodeStatus> {
    let voters = group.voters.iter().filter_map(|voter| {
        let mut nodes = status.nodes.iter();
        nodes.find(|node| node.role == NodeRole::Meta && node.name == *voter)
    });
    voters.filter(|node| node.state == NodeState::Up)
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::{DirectoryStatus, example};

    use super::*;

    #[test]
    fn metadata_survives_the_zones_without_which_a_majority_runs() {
        // One letter for each voter: its zone, in capitals if the voter is down, or `-` for none.
        for (voters, expected) in [
            ("abc", Some(1)),
            ("aab", Some(0)),
            ("abC", Some(0)),
            ("aBC", Some(0)),
            ("aabbc", Some(1)),
            ("abcde", Some(2)),
            ("ab-", None),
            ("aaa", None),
        ] {
            let mut status = example();
            let voter = |(number, zone): (usize, char)| NodeStatus {
                name: number.to_string(),
                role: NodeRole::Meta,
                zone: zone.to_lowercase().filter(|zone| *zone != '-').collect(),
                state: if zone.is_uppercase() {
                    NodeState::Down
                } else {
                    NodeState::Up
                },
                ..example().nodes.remove(0)
            };
            status.nodes = voters.chars().enumerate().map(voter).collect();
            for group in &mut status.groups {
                group.voters = status.nodes.iter().map(|node| node.name.clone()).collect();
            }
            assert_eq!(metadata_zones(&status), expected, "{voters}");
        }
    }

    #[test]
    fn copies_of_the_metadata_on_one_physical_disk_are_lost_together() {
        for (file_systems, physical) in [([1, 2, 3, 4], 2), ([1, 1, 2, 2], 1), ([1, 1, 1, 2], 0)] {
            let directories = file_systems.map(|file_system| DirectoryStatus {
                file_system: Some(file_system),
                has_metadata: true,
                has_master_key: true,
                ..DirectoryStatus::default()
            });
            let mut status = example();
            status.server = Some(ServerStatus {
                directories: directories.into(),
                metadata_copies_needed: 2,
                mode: cairn_types::mode::Mode::Serve,
                ..ServerStatus::default()
            });
            let losses = metadata_margin(&status).losses();
            assert_eq!([losses.disks, losses.physical_disks], [2, physical]);
        }
    }
}
