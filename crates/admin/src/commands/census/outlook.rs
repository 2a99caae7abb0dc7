//! Effects of an assumed loss on writes, metadata and placement. Its effects on data are found by a count.

use std::collections::{BTreeMap, BTreeSet};

use cairn_admin_api::ChangeError;
use cairn_admin_api::status::{ClusterStatus, GroupStatus, NodeRole, NodeState, Survival, Writes};
use cairn_census::placement::{PlannedMove, drain_plan_without};
use cairn_census::schedule::{Job, parallelism};
use cairn_cluster_client::Blobs;
use cairn_cluster_client::topology::Layout;
use cairn_status::inspect::redundancy::survival;
use cairn_status::inspect::writes::prediction;
use cairn_types::cluster::MetaNode;
use cairn_types::id::{DiskId, NodeId};
use cairn_types::storage_class::StorageClass;
use serde::{Deserialize, Serialize};

use crate::commands::Admin;
use crate::manage::ClusterManager;

/// Path of the endpoint that returns the [`Outlook`] for a list of names. It changes nothing.
pub const PATH: &str = "/admin/v1/what-if";

/// Effects of a loss, together with what is unavailable already.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outlook {
    /// Losses that the cluster survives now.
    pub survives: Option<Survival>,
    /// Whether the loss is survived, but that of one more disk may not be.
    pub leaves_no_redundancy: bool,
    /// Directories of a single server that are assumed to be lost.
    pub lost_directories: Vec<String>,
    /// Other directories of `cairn serve` on the physical disks of those. They are not assumed to be lost.
    pub sharing_directories: Vec<String>,
    /// Ids of the disks that are assumed to be lost.
    pub lost_disks: Vec<String>,
    /// Names of the metadata nodes that are assumed to be lost.
    pub lost_meta_nodes: Vec<String>,
    /// Numbers of the metadata groups that would have no majority.
    pub groups_without_majority: Vec<u16>,
    /// Redundancy of new objects.
    pub writes: Writes,
    /// Redundancy of new objects of each storage class that is mapped to a pool.
    pub class_writes: BTreeMap<String, Writes>,
    /// Reason why some member would get no new disk, with what to add; `None` if all would get one.
    pub no_place: Option<String>,
    /// Last measured rate of repair; `None` if none was measured.
    pub repair_bytes_per_second: Option<u64>,
    /// Rate of the rebuild after this loss; `None` if nothing was measured. Without a place to repair to, each
    /// lost disk is assumed to be replaced.
    pub expected_rate: Option<ExpectedRate>,
}

/// Expected rate of a rebuild, given the number of disks that would take part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedRate {
    /// Bytes that all new members together would get per second.
    pub bytes_per_second: u64,
    /// Origin of the measurement.
    pub measured_by: RateOrigin,
}

/// Work that has measured the speed of the disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RateOrigin {
    /// The last rebuild, with the objects, the network and the clients of that time.
    Rebuild,
    /// Sequential reads of the scrub, without its pauses.
    Scrub,
}

/// Disks and metadata nodes that are assumed to be lost.
#[derive(Debug, Default)]
pub(super) struct Losses {
    pub(super) disks: Vec<DiskId>,
    meta_nodes: Vec<MetaNode>,
    /// Directories that a single server has only for metadata.
    meta_directories: Vec<String>,
}

/// Returns the effects of losing the disks, nodes and zones with these names.
pub(crate) async fn outlook(admin: &Admin, names: Vec<String>) -> Result<Outlook, ChangeError> {
    let manager = &admin.manager;
    let (present, status) = futures::join!(manager.outlook(), admin.monitor.status());
    let present = present?;
    let layout = &present.layout;
    let lost = resolve(manager, layout, &with_meta_nodes_of_zones(&status, names)).await?;
    let remains = |disk| present.usage.disks.contains_key(&disk) && !lost.disks.contains(&disk);
    let mut usage = present.usage.clone();
    usage.disks.retain(|disk, _| remains(*disk));
    let disks = layout.topology().disks.iter().map(|disk| disk.id);
    let leaving: Vec<DiskId> = disks.filter(|disk| !remains(*disk)).collect();
    let blobs = Blobs::new(manager.meta.clone());
    let emptied = survival::emptied_groups(layout, &blobs).await;
    let is_usable = |disk| present.is_usable(disk);
    let plan = drain_plan_without(layout, &usage, &leaving, &emptied, is_usable);
    let mut rebuilds = jobs(layout, plan.as_deref().unwrap_or_default(), &remains);
    rebuilds.retain(|job| !emptied.contains(&job.group));

    let lost_meta_nodes: Vec<String> = lost
        .meta_nodes
        .iter()
        .map(|node| node.name.clone())
        .collect();
    let lost_directories = lost_directories(&status, &lost);
    let groups = status.groups.iter();
    let groups_without_majority: Vec<u16> = groups
        .filter(|group| match &status.server {
            Some(server) => server.spare_directories(&lost_directories).is_none(),
            None => !keeps_majority(&status, group, &lost_meta_nodes),
        })
        .map(|group| group.group.get())
        .collect();
    let is_live = |disk| {
        groups_without_majority.is_empty() && remains(disk) && manager.shards.is_writable(disk)
    };
    let predict = |class| prediction::predict(layout, class, is_live);
    let classes = StorageClass::ALL.into_iter();
    let class_writes = classes
        .filter(|class| layout.mapped_pool(*class).is_some())
        .map(|class| (class.name().to_owned(), predict(class)))
        .collect();
    let writes = predict(StorageClass::Standard);
    let assumed = status_without(status.clone(), &lost, &lost_directories);
    let mut working = lost.disks.clone();
    working.retain(|disk| present.usage.disks.contains_key(disk));
    let after = survival::predict(&assumed, layout, present.census.clone(), &working, &blobs);
    let after = Box::pin(after).await;
    Ok(Outlook {
        survives: status.survives,
        leaves_no_redundancy: groups_without_majority.is_empty()
            && after.is_some_and(|after| after.disks == 0 && !after.is_exceeded),
        sharing_directories: sharing_directories(&status, &lost_directories),
        lost_directories: lost_directories.into_iter().map(str::to_owned).collect(),
        lost_disks: lost.disks.iter().map(DiskId::to_string).collect(),
        lost_meta_nodes,
        groups_without_majority,
        writes,
        class_writes,
        expected_rate: expected_rate(
            &rebuilds,
            present.report.member_bytes_per_second,
            &present.read_rates,
        ),
        no_place: plan.err().map(|no_place| no_place.to_string()),
        repair_bytes_per_second: Some(present.report.bytes_per_second).filter(|rate| *rate > 0),
    })
}

/// Adds the ids of the metadata nodes in the named zones, which the topology does not have. Leaves out the zones that
/// have no other nodes.
fn with_meta_nodes_of_zones(status: &ClusterStatus, names: Vec<String>) -> Vec<String> {
    let mut all = Vec::new();
    for name in names {
        let nodes = status.nodes.iter();
        let in_zone = nodes.filter(|node| !name.is_empty() && node.zone == name);
        let (meta_nodes, others): (Vec<_>, Vec<_>) =
            in_zone.partition(|node| node.role == NodeRole::Meta);
        all.extend(meta_nodes.iter().map(|node| node.id.get().to_string()));
        if meta_nodes.is_empty() || !others.is_empty() {
            all.push(name);
        }
    }
    all
}

/// Returns the paths of the lost directories of a single server.
fn lost_directories<'a>(status: &'a ClusterStatus, lost: &'a Losses) -> BTreeSet<&'a str> {
    let of_disks = lost
        .disks
        .iter()
        .filter_map(|disk| Some(&status.server.as_ref()?.directory_of(*disk)?.path));
    of_disks
        .chain(&lost.meta_directories)
        .map(String::as_str)
        .collect()
}

/// Returns the further directories that the failure of the physical disks below the `lost` ones would affect.
fn sharing_directories(status: &ClusterStatus, lost: &BTreeSet<&str>) -> Vec<String> {
    let Some(server) = status
        .server
        .as_ref()
        .filter(|one| one.mode.considers_physical_disks())
    else {
        return Vec::new();
    };
    let all = server.directories.iter();
    let named = all.filter(|one| lost.contains(one.path.as_str()));
    let affected = named.flat_map(|one| server.failing_with(one));
    let affected: BTreeSet<&str> = affected.map(|one| one.path.as_str()).collect();
    affected
        .difference(lost)
        .map(|&path| path.to_owned())
        .collect()
}

/// Removes the lost disks, metadata nodes and directories from a status.
fn status_without(
    mut status: ClusterStatus,
    lost: &Losses,
    directories: &BTreeSet<&str>,
) -> ClusterStatus {
    status.disks.retain(|one| !lost.disks.contains(&one.disk));
    status
        .nodes
        .retain(|node| lost.meta_nodes.iter().all(|one| one.name != node.name));
    if let Some(server) = &mut status.server {
        server
            .directories
            .retain(|one| !directories.contains(one.path.as_str()));
    }
    status
}

/// Returns a job for each group with a lost member. Without a planned move, the lost disk stands for its
/// replacement.
fn jobs(layout: &Layout, moves: &[PlannedMove], remains: &dyn Fn(DiskId) -> bool) -> Vec<Job> {
    let groups = layout.topology().placement_groups.iter();
    let jobs = groups.map(|group| {
        let mut job = Job::new(layout, group, remains);
        for &lost in group.members.iter().filter(|disk| !remains(**disk)) {
            let planned = moves
                .iter()
                .find(|one| (one.group, one.from) == (group.id, lost));
            job.targets.push(planned.map_or(lost, |planned| planned.to));
        }
        job
    });
    jobs.filter(Job::is_rebuild).collect()
}

/// Scales the rate of one member in the last rebuild, or else that of the slowest source in its scrub.
fn expected_rate(
    jobs: &[Job],
    member_rate: u64,
    read_rates: &[(DiskId, u64)],
) -> Option<ExpectedRate> {
    let sources: BTreeSet<DiskId> = jobs.iter().flat_map(|job| &job.sources).copied().collect();
    let (rate, measured_by) = if member_rate > 0 {
        (member_rate, RateOrigin::Rebuild)
    } else {
        let rates = read_rates.iter().filter(|(disk, _)| sources.contains(disk));
        (rates.map(|(_, rate)| *rate).min()?, RateOrigin::Scrub)
    };
    Some(ExpectedRate {
        bytes_per_second: rate.saturating_mul(parallelism(jobs)),
        measured_by,
    })
}

/// Finds the disks and metadata nodes for the names. A name stands for all nodes and zones that have it.
pub(super) async fn resolve(
    manager: &ClusterManager,
    layout: &Layout,
    names: &[String],
) -> Result<Losses, ChangeError> {
    let topology = layout.topology();
    let mut lost = Losses::default();
    let server = manager.server();
    for name in names {
        if let Some(server) = &server {
            match server.find(name).filter(|one| one.is_for_metadata) {
                Some(directory) => lost.meta_directories.push(directory.path.clone()),
                None => lost.disks.extend(manager.find_disks(layout, name).await?),
            }
            continue;
        }
        let is_named = |own: &str, id: NodeId| own == name || name.parse() == Ok(id.get());
        let meta_nodes = topology.meta_nodes.iter();
        let meta_nodes: Vec<_> = meta_nodes
            .filter(|node| is_named(&node.name, node.id))
            .collect();
        let is_in_zone = |disk: &DiskId| {
            let zone = layout.node_of(*disk).map(|node| &node.location.zone);
            !name.is_empty() && zone == Some(name)
        };
        let disks = topology.disks.iter().map(|disk| disk.id);
        let in_zone: Vec<DiskId> = disks.filter(is_in_zone).collect();
        match manager.find_disks(layout, name).await {
            Ok(disks) => lost.disks.extend(disks),
            Err(error) if meta_nodes.is_empty() && in_zone.is_empty() => {
                let reason = format!("no zone or metadata node is named {name}, and: {error}");
                return Err(ChangeError::NoSuch(reason));
            }
            Err(_) => {}
        }
        lost.disks.extend(in_zone);
        lost.meta_nodes.extend(meta_nodes.into_iter().cloned());
    }
    lost.disks.sort_unstable();
    lost.disks.dedup();
    lost.meta_nodes.sort_by_key(|node| node.id);
    lost.meta_nodes.dedup();
    Ok(lost)
}

fn keeps_majority(status: &ClusterStatus, group: &GroupStatus, lost: &[String]) -> bool {
    let remains = |voter: &&String| {
        let mut nodes = status.nodes.iter();
        let is_up = nodes.any(|node| {
            node.role == NodeRole::Meta && node.name == **voter && node.state == NodeState::Up
        });
        is_up && !lost.contains(voter)
    };
    2 * group.voters.iter().filter(remains).count() > group.voters.len()
}

#[cfg(test)]
mod tests {
    use cairn_census::schedule::Urgency;
    use cairn_types::id::PlacementGroupId;

    use super::*;

    #[test]
    fn expected_rate_scales_the_best_measurement_and_invents_none() {
        let jobs = [1, 2].map(|disk| Job {
            group: PlacementGroupId::new(1),
            urgency: Urgency::Spare(1),
            targets: vec![DiskId::new(10 + disk)],
            sources: vec![DiskId::new(disk)],
        });
        let scrubs = [(1, 150), (2, 100), (3, 1)].map(|(disk, rate)| (DiskId::new(disk), rate));
        let rate = |member_rate, scrubs: &[_]| {
            expected_rate(&jobs, member_rate, scrubs)
                .map(|rate| (rate.bytes_per_second, rate.measured_by))
        };
        assert_eq!(rate(0, &[]), None);
        assert_eq!(rate(0, &scrubs), Some((200, RateOrigin::Scrub)));
        assert_eq!(rate(30, &scrubs), Some((60, RateOrigin::Rebuild)));
    }
}
