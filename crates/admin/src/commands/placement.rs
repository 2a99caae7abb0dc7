//! `cairn admin placement-group list`: the disks of each placement group.

use std::collections::HashMap;

use cairn_admin_api::status::ClusterStatus;
use cairn_admin_api::{ChangeError, json};
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::DiskId;
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::manage::outlook::node_name;

/// Path of the endpoint that returns a [`Placement`] for each placement group, in the order of their ids.
pub const PATH: &str = "/admin/v1/placement-groups";

/// Path of the endpoint that takes the lowest id to include, and returns a [`PlacementPage`]. It changes nothing.
pub const PAGE_PATH: &str = "/admin/v1/placement-groups-page";

/// Number of members at which a page ends. Each takes about 200 bytes, and under 500 with the longest node name.
const PAGE_MEMBERS: usize = 2_000;

/// Part of the list of placement groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlacementPage {
    /// Groups in the order of their ids.
    pub groups: Vec<Placement>,
    /// Id at which the next page starts; `None` on the last page.
    pub next: Option<u32>,
}

/// Placement group, in the format of `cairn admin placement-group list --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// Id of the placement group.
    pub group: u32,
    /// Name of its pool.
    pub pool: String,
    /// Members in the order of their shards.
    pub members: Vec<Member>,
    /// Whether the group gets no new objects, and is removed once it is empty.
    pub is_retiring: bool,
    /// Whether the group is so large that new objects go to others.
    pub is_filled: bool,
}

/// Disk in a placement group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Id of the disk, in JSON as 32 hexadecimal digits.
    #[serde(with = "json")]
    pub disk: DiskId,
    /// Name of the disk's node.
    pub node: String,
    /// Whether the disk was in service at the last check of the cluster.
    pub is_in_service: bool,
    /// Ids of the disks from which the member is still being filled.
    #[serde(with = "json")]
    pub sources: Vec<DiskId>,
}

impl Placement {
    /// Returns the number of members that are not in service.
    pub fn unavailable(&self) -> usize {
        self.members.iter().filter(|one| !one.is_in_service).count()
    }

    /// Returns the number of members that are still being filled.
    pub fn moving(&self) -> usize {
        self.members
            .iter()
            .filter(|one| !one.sources.is_empty())
            .count()
    }
}

/// Uses the cached topology, so that it also works while the root group has no leader.
pub(crate) async fn list(admin: &Admin) -> Result<Vec<Placement>, ChangeError> {
    let status = admin.monitor.recent().await;
    let layout = admin.manager.topology.current();
    Ok(describe(
        &layout,
        &status,
        layout.topology().placement_groups.iter(),
    ))
}

/// Returns the part of `list` that starts at the id `from`. Only the first page causes a check of the cluster.
pub(crate) async fn page(admin: &Admin, from: u32) -> Result<PlacementPage, ChangeError> {
    let status = match admin.monitor.latest() {
        Some(status) if from > 0 => status,
        _ => admin.monitor.recent().await,
    };
    Ok(page_of(&admin.manager.topology.current(), &status, from))
}

fn page_of(layout: &Layout, status: &ClusterStatus, from: u32) -> PlacementPage {
    let all = layout.topology().placement_groups.iter();
    let mut rest = all.skip_while(|group| group.id.get() < from);
    let mut groups = Vec::new();
    let mut members = 0;
    while members < PAGE_MEMBERS
        && let Some(group) = rest.next()
    {
        members += group.members.len();
        groups.push(group);
    }
    PlacementPage {
        groups: describe(layout, status, groups.into_iter()),
        next: rest.next().map(|group| group.id.get()),
    }
}

fn describe<'a>(
    layout: &Layout,
    status: &ClusterStatus,
    groups: impl Iterator<Item = &'a PlacementGroup>,
) -> Vec<Placement> {
    let disks: HashMap<_, _> = status.disks.iter().map(|one| (one.disk, one)).collect();
    let groups = groups.map(|group| {
        let members = group.members.iter().zip(0..).map(|(id, shard)| {
            let sources = layout.sources(group.id, shard);
            Member {
                node: node_name(layout, *id),
                is_in_service: disks.get(id).is_some_and(|disk| disk.is_in_service()),
                sources: sources.to_vec(),
                disk: *id,
            }
        });
        Placement {
            group: group.id.get(),
            pool: layout
                .pool(group.pool)
                .map_or_default(|pool| pool.name.clone()),
            members: members.collect(),
            is_retiring: group.is_retiring,
            is_filled: group.is_filled,
        }
    });
    groups.collect()
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::example;
    use cairn_testkit::topology::large_topology;

    use super::*;

    #[test]
    fn pages_list_each_of_22000_groups_once_and_stay_below_a_mebibyte() {
        let layout = Layout::new(large_topology(22_000));
        let status = example();
        let mut ids = Vec::new();
        let mut next = Some(0);
        while let Some(from) = next {
            let page = page_of(&layout, &status, from);
            assert!(serde_json::to_vec_pretty(&page).unwrap().len() < 1 << 20);
            ids.extend(page.groups.iter().map(|one| one.group));
            next = page.next;
        }
        assert!(ids.into_iter().eq(1..=22_000));
    }
}
