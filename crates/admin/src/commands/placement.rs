//! `cairn admin placement-groups`: the disks of each placement group.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use super::Admin;
use crate::manage::outlook::node_name;
use crate::model::error::ChangeError;

/// Path of the endpoint that returns a [`Placement`] for each placement group, in the order of their ids.
pub const PATH: &str = "/admin/v1/placement-groups";

/// Placement group, in the format of `cairn admin placement-groups --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// Id of the placement group.
    pub group: u32,
    /// Name of its pool.
    pub pool: String,
    /// Members in the order of their shards.
    pub members: Vec<Member>,
    /// Whether the group gets no new objects, and is removed once it is empty.
    #[serde(default)]
    pub is_retiring: bool,
    /// Whether the group is so large that new objects go to others.
    #[serde(default)]
    pub is_filled: bool,
}

/// Disk in a placement group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Id of the disk.
    pub disk: String,
    /// Name of the disk's node.
    pub node: String,
    /// Whether the disk was in service at the last check of the cluster.
    pub is_in_service: bool,
    /// Ids of the disks from which the member is still being filled.
    pub sources: Vec<String>,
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
    let disks: HashMap<_, _> = status.disks.iter().map(|one| (&one.disk, one)).collect();
    let layout = admin.manager.topology.current();
    let groups = layout.topology().placement_groups.iter().map(|group| {
        let members = group.members.iter().zip(0..).map(|(id, shard)| {
            let (disk, sources) = (id.to_string(), layout.sources(group.id, shard));
            Member {
                node: node_name(&layout, *id),
                is_in_service: disks.get(&disk).is_some_and(|disk| disk.is_in_service()),
                sources: sources.iter().map(ToString::to_string).collect(),
                disk,
            }
        });
        Placement {
            group: group.id.get(),
            pool: layout
                .pool(group.pool)
                .map(|pool| pool.name.clone())
                .unwrap_or_default(),
            members: members.collect(),
            is_retiring: group.is_retiring,
            is_filled: group.is_filled,
        }
    });
    Ok(groups.collect())
}
