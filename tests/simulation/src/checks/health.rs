//! The cluster becomes whole: the status has no problem, every node takes part, and the replicas agree.

use anyhow::{Result, ensure};
use cairn_admin_api::status::ClusterStatus;
use cairn_config::Role;

use crate::cluster::Cluster;

pub(crate) fn check(cluster: &Cluster, status: &ClusterStatus) -> Result<()> {
    ensure!(
        status.problems.is_empty(),
        "health: {}",
        status.problems.join("; ")
    );
    ensure!(
        status
            .format
            .as_ref()
            .is_some_and(|format| format.active == format.supported),
        "health: the newest metadata format is not active"
    );
    for node in cluster.nodes() {
        let mut listed = status.nodes.iter().chain(&status.gateways);
        ensure!(
            listed.any(|one| one.name == node.name),
            "health: the status lacks {}",
            node.name
        );
    }
    let voters = cluster.with_role(Role::Meta).len();
    for group in &status.groups {
        let number = group.group;
        let replicas = &group.replicas;
        ensure!(
            group.voters.len() == voters && replicas.len() == voters,
            "health: group {number} has the voters {:?}",
            group.voters
        );
        // Background work keeps committing, so the leader may be an entry ahead of the others.
        for one in replicas {
            for other in replicas {
                ensure!(
                    one.applied_index + 1 >= other.applied_index,
                    "health: {} is behind in group {number}",
                    one.node
                );
                ensure!(
                    one.applied_index != other.applied_index || one.state_hash == other.state_hash,
                    "health: the replicas of group {number} differ"
                );
            }
        }
    }
    Ok(())
}
