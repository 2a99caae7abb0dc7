//! Counts the losses that the weakest object survives, and the space for further objects.

use std::collections::{BTreeMap, BTreeSet};

use cairn_census::Census;
use cairn_client::Blobs;
use cairn_client::topology::Layout;
use cairn_types::cluster::{PlacementGroup, Profile};
use cairn_types::id::{BlobId, DiskId, GroupId, PlacementGroupId};
use futures::future::join_all;
use tokio::time::timeout;

use super::memo::Memo;
use super::physical_disks::{self, PhysicalDisks};
use crate::model::status::{ClusterStatus, GroupStatus, NodeState, STATUS_TIMEOUT, Survival};

/// Numbers of disks, physical disks, nodes and zones that can be lost; `None` if too many are lost already.
type Margin = Option<[usize; 4]>;

/// Last margins of the placement groups.
pub(super) type MarginMemo = Memo<MarginInputs, GroupMargins>;

/// Inputs of the groups' margins besides the topology.
#[derive(PartialEq, Eq)]
pub(super) struct MarginInputs {
    serving: BTreeSet<DiskId>,
    physical_disks: PhysicalDisks,
    /// Disks with damaged or lost cells, which the last census may not show.
    damaged: BTreeSet<DiskId>,
    /// Largest number of shards that a blob lacks, by the ids of the groups in which the census found losses.
    most_lost: BTreeMap<u32, usize>,
    has_uncounted_loss: bool,
}

/// Margins of all placement groups.
pub(super) struct GroupMargins {
    /// Weakest margin of the groups that take new objects, which count even if they are empty.
    written: Margin,
    /// Other groups that are weaker, the weakest last. They count unless they are found empty in time.
    doubtful: Vec<(Margin, PlacementGroupId)>,
}

/// Returns the survival of a cluster whose status is otherwise complete. Takes a second at most.
pub(super) async fn count(
    status: &ClusterStatus,
    layout: &Layout,
    census: Option<&Census>,
    blobs: &Blobs,
    memo: &MarginMemo,
) -> Option<Survival> {
    let topology = layout.topology();
    let profile = layout.pool(topology.write_pool)?.profile;
    let serving = status.disks.iter().filter(|disk| disk.is_in_service());
    let serving: BTreeSet<_> = serving
        .filter_map(|disk| DiskId::parse(&disk.disk).ok())
        .collect();
    let counted = census.iter().flat_map(|census| &census.placement_groups);
    let short = counted.filter(|one| one.most_lost > 0);
    let damaged = status.disks.iter().filter(|disk| disk.damaged_cells > 0);
    let inputs = MarginInputs {
        serving,
        physical_disks: PhysicalDisks::of(status),
        damaged: damaged
            .filter_map(|disk| DiskId::parse(&disk.disk).ok())
            .collect(),
        most_lost: short.map(|one| (one.group, one.most_lost)).collect(),
        has_uncounted_loss: has_uncounted_loss(status),
    };
    let groups = memo.get(layout, inputs, |inputs| group_margins(layout, inputs));
    let mut margin = weaker(metadata_margin(status), groups.written);
    let mut doubtful = groups.doubtful.clone();
    let checking = async {
        while let Some(&(own, group)) = doubtful.last() {
            if weaker(margin, own) != margin && !is_empty(blobs, layout, group).await {
                margin = weaker(margin, own);
            }
            doubtful.pop();
        }
    };
    // Both outcomes leave the unchecked groups in the list.
    let _ = timeout(STATUS_TIMEOUT / 2, checking).await;
    let margin = doubtful.iter().fold(margin, |margin, (own, _)| {
        weaker(margin, own.or(Some([0; 4])))
    });
    let [disks, physical_disks, nodes, zones] = margin.unwrap_or_default();
    let names: BTreeSet<_> = topology
        .nodes
        .iter()
        .map(|node| &node.location.zone)
        .collect();
    Some(Survival {
        disks,
        nodes: status.server.is_none().then_some(nodes),
        zones: (names.len() > 1).then(|| zones.min(names.len() - 1)),
        physical_disks: (physical_disks < disks).then_some(physical_disks),
        is_exceeded: margin.is_none(),
        storable_bytes: room_bytes(status, profile),
    })
}

/// Returns the bytes of further objects that fit. Directories on one file system inherit the free space of a
/// missing one, but its shards will need that space.
fn room_bytes(status: &ClusterStatus, profile: Profile) -> u64 {
    let free = free_bytes(status, &[]);
    let with_all_shards = free.iter().sum::<u64>() / profile.width() as u64 * profile.k() as u64;
    let is_shared = status.server.as_ref().is_some_and(|server| {
        let mut directories = server.directories.iter();
        directories.any(|one| !one.is_for_metadata && server.sharing(one) > 1)
    });
    let storable = storable_bytes(free, profile);
    if is_shared {
        storable.min(with_all_shards)
    } else {
        storable
    }
}

/// Returns the survival for a status from which the working disks `lost` were removed. The shards that `census`
/// has found missing are taken to be those of other disks, as far as the blobs then stay readable.
pub(crate) async fn predict(
    status: &ClusterStatus,
    layout: &Layout,
    mut census: Census,
    lost: &[DiskId],
    blobs: &Blobs,
) -> Option<Survival> {
    for counted in &mut census.placement_groups {
        if let Some(group) = layout.placement_group(PlacementGroupId::new(counted.group))
            && let Some(pool) = layout.pool(group.pool)
            && counted.most_lost > 0
        {
            // Until a move has ended, a shard may be only on its source.
            let further = group
                .members
                .iter()
                .zip(0..=u8::MAX)
                .filter(|&(member, shard)| {
                    let mut holders = layout.sources(group.id, shard).iter().chain([member]);
                    holders.any(|disk| lost.contains(disk))
                });
            counted.most_lost += further
                .count()
                .min(pool.profile.m().saturating_sub(counted.most_lost));
        }
    }
    count(status, layout, Some(&census), blobs, &MarginMemo::default()).await
}

/// Returns the free space of each disk of the default class that takes data, except for those in `leaving`.
pub(crate) fn free_bytes(status: &ClusterStatus, leaving: &[DiskId]) -> Vec<u64> {
    let disks = status.disks.iter();
    let usable = disks.filter(|disk| {
        disk.is_in_service()
            && disk.class.is_empty()
            && !matches!(&*disk.condition, "draining" | "readonly")
    });
    let free = usable.filter_map(|disk| {
        let id = DiskId::parse(&disk.disk).ok()?;
        (!leaving.contains(&id)).then(|| status.free_share(disk))
    });
    free.collect()
}

/// Returns the bytes of objects that fit. No disk takes two shards of a stripe, so a very large one is not filled.
pub(crate) fn storable_bytes(mut free: Vec<u64>, profile: Profile) -> u64 {
    let (data, width) = match free.len() {
        disks if disks >= profile.write_quorum() => (profile.k(), profile.width().min(disks)),
        // Fallback groups have as much parity as data.
        disks => (1, disks.clamp(1, 2)),
    };
    free.sort_unstable_by(|one, other| other.cmp(one));
    let shard_bytes =
        (0..width).map(|largest| free.iter().skip(largest).sum::<u64>() / (width - largest) as u64);
    shard_bytes.min().unwrap_or(0) * data as u64
}

fn group_margins(layout: &Layout, inputs: &MarginInputs) -> GroupMargins {
    let pools = layout.written_pools();
    let mut written = Some([usize::MAX; 4]);
    let mut doubtful = Vec::new();
    for group in &layout.topology().placement_groups {
        let mut lost = inputs.most_lost.get(&group.id.get()).copied().unwrap_or(0);
        if inputs.has_uncounted_loss {
            // A write needs only one shard more than a read.
            let parity = layout.pool(group.pool).map_or(0, |pool| pool.profile.m());
            lost = lost.max(parity.saturating_sub(1));
        }
        match data_margin(layout, group, inputs, lost) {
            Some(own) if pools.contains(&group.pool) && !layout.is_crowded(group.id) => {
                written = weaker(written, Some(own));
            }
            own => doubtful.push((own, group.id)),
        }
    }
    doubtful.retain(|(own, _)| weaker(written, *own) != written);
    doubtful.sort_by_key(|(own, _)| std::cmp::Reverse(*own));
    GroupMargins { written, doubtful }
}

/// Returns whether blobs may lack shards although no census shows it.
fn has_uncounted_loss(status: &ClusterStatus) -> bool {
    let mut backlogs = status
        .groups
        .iter()
        .filter_map(|group| group.backlog.as_ref());
    let is_outdated = status
        .census
        .as_ref()
        .is_none_or(|census| census.is_outdated);
    is_outdated && backlogs.any(|backlog| backlog.degraded_blobs > 0)
}

/// `counted_loss` is the largest number of shards that a blob of the group is known to lack.
fn data_margin(
    layout: &Layout,
    group: &PlacementGroup,
    inputs: &MarginInputs,
    counted_loss: usize,
) -> Margin {
    let mut nodes = BTreeMap::new();
    let mut zones = BTreeMap::new();
    let mut lost = 0;
    let mut physical_disks = BTreeMap::new();
    let mut damaged = 0;
    for (member, shard) in group.members.iter().zip(0..=u8::MAX) {
        // Until a move has ended, old blobs may be only on its source, and new ones are only on the member.
        let holders = || layout.sources(group.id, shard).iter().chain([member]);
        if !holders().all(|disk| inputs.serving.contains(disk)) {
            lost += 1;
            continue;
        }
        damaged += usize::from(holders().any(|disk| inputs.damaged.contains(disk)));
        let below = holders().map(|disk| inputs.physical_disks.below(*disk));
        for physical_disk in below.collect::<BTreeSet<_>>() {
            *physical_disks.entry(physical_disk).or_default() += 1;
        }
        let owners: BTreeMap<_, _> = holders()
            .filter_map(|disk| layout.node_of(*disk))
            .map(|node| (node.id, &node.location.zone))
            .collect();
        for zone in owners.values().copied().collect::<BTreeSet<_>>() {
            *zones.entry(zone).or_default() += 1;
        }
        for node in owners.into_keys() {
            *nodes.entry(node).or_default() += 1;
        }
    }
    let parity = layout.pool(group.pool)?.profile.m();
    let spare = parity.checked_sub(counted_loss.max(lost))?;
    // The damage on several disks may be in one blob. Only a census shows whether that is unreadable.
    let spare = spare.min(parity.saturating_sub(lost + damaged));
    Some([
        spare,
        domains_within(physical_disks.into_values(), spare),
        domains_within(nodes.into_values(), spare),
        domains_within(zones.into_values(), spare),
    ])
}

/// Returns how many of the domains with these numbers of shards can be lost, the largest first.
fn domains_within(shards: impl Iterator<Item = usize>, spare: usize) -> usize {
    let mut shards: Vec<_> = shards.collect();
    shards.sort_unstable();
    let left = shards.into_iter().rev().scan(spare, |left, lost| {
        left.checked_sub(lost).inspect(|rest| *left = *rest)
    });
    left.count()
}

/// Metadata nodes have no zones, so they do not limit that number.
fn metadata_margin(status: &ClusterStatus) -> Margin {
    let spare_voters = |group: &GroupStatus| {
        let is_up = |voter: &&String| {
            let mut nodes = status.nodes.iter();
            nodes
                .find(|node| node.name == **voter)
                .is_some_and(|node| node.state == NodeState::Up)
        };
        group
            .voters
            .iter()
            .filter(is_up)
            .count()
            .checked_sub(group.voters.len() / 2 + 1)
    };
    let spare = match &status.server {
        Some(server) => server.spare_directories(&BTreeSet::new()).unwrap_or(0),
        None => status.groups.iter().map(spare_voters).min()??,
    };
    let physical = status.server.as_ref().map_or(spare, |server| {
        domains_within(physical_disks::copies(server), spare)
    });
    Some([spare, physical, spare, usize::MAX])
}

fn weaker(one: Margin, other: Margin) -> Margin {
    let mut weakest = one?;
    for (own, other) in weakest.iter_mut().zip(other?) {
        *own = other.min(*own);
    }
    Some(weakest)
}

async fn is_empty(blobs: &Blobs, layout: &Layout, group: PlacementGroupId) -> bool {
    let first = BlobId::new(group, GroupId::ROOT, 0, 0);
    let counts = layout
        .topology()
        .data_groups
        .iter()
        .map(|data| blobs.count(*data, first));
    join_all(counts)
        .await
        .iter()
        .all(|count| matches!(count, Ok((0, None))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::status::{DirectoryStatus, DiskStatus, ServerStatus, example};

    #[test]
    fn missing_directory_does_not_change_the_space() {
        for (file_systems, storable) in
            [(&[1, 1, 1, 1][..], 60), (&[1, 1, 1], 60), (&[1, 2, 3], 240)]
        {
            let mut status = example();
            let mut server = ServerStatus::default();
            let template = std::mem::take(&mut status.disks).remove(0);
            for (file_system, id) in file_systems.iter().zip(1..) {
                let disk = DiskId::new(id).to_string();
                server.directories.push(DirectoryStatus {
                    disk: Some(disk.clone()),
                    file_system: Some(*file_system),
                    ..DirectoryStatus::default()
                });
                status.disks.push(DiskStatus {
                    disk,
                    state: "in service".to_owned(),
                    available_bytes: 120,
                    ..template.clone()
                });
            }
            status.server = Some(server);
            assert_eq!(room_bytes(&status, Profile::new(2, 2).unwrap()), storable);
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
            assert_eq!(metadata_margin(&status).unwrap()[..2], [2, physical]);
        }
    }

    #[test]
    fn space_is_counted_after_parity_and_without_what_a_large_disk_cannot_use() {
        for (free, (k, m), storable) in [
            (&[10; 6][..], (4, 2), 40),
            (&[100, 10], (1, 1), 10),
            (&[100, 10, 10], (1, 1), 20),
            (&[10, 10, 10, 10], (4, 2), 20),
            (&[10], (1, 1), 10),
            (&[], (1, 0), 0),
        ] {
            assert_eq!(
                storable_bytes(free.to_vec(), Profile::new(k, m).unwrap()),
                storable,
                "{free:?}"
            );
        }
    }

    #[test]
    fn largest_domains_are_lost_first() {
        for (shards, spare, domains) in [([1, 2, 3], 2, 0), ([2, 2, 2], 2, 1), ([1, 1, 2], 3, 2)] {
            assert_eq!(domains_within(shards.into_iter(), spare), domains);
        }
    }
}
