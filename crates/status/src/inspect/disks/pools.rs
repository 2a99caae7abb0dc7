//! State and problems of the pools. Does no I/O.

use cairn_admin_api::status::{Finding, FindingKind, PoolStatus};
use cairn_cluster_client::topology::Layout;

use super::inventory::GroupSummary;

/// Returns the state of all pools, in the order of the topology.
pub(super) fn statuses(layout: &Layout, groups: &GroupSummary) -> Vec<PoolStatus> {
    let topology = layout.topology();
    let written = layout.written_pools();
    let statuses = topology.pools.iter().map(|pool| {
        let (all, whole) = groups.pools.get(&pool.id).copied().unwrap_or_default();
        let classes = topology.storage_classes.keys().copied();
        let classes = classes.filter(|class| layout.mapped_pool(*class) == Some(pool.id));
        PoolStatus {
            pool: pool.id,
            name: pool.name.clone(),
            profile: pool.profile.into(),
            placement_groups: all,
            whole_placement_groups: whole,
            disk_class: layout.disk_class_of(pool.id).to_owned(),
            storage_classes: classes.map(Into::into).collect(),
            is_superseded: !written.contains(&pool.id),
        }
    });
    statuses.collect()
}

/// Reports the pools that receive new blobs, but have no whole placement group. Problems of existing blobs are
/// reported per disk.
pub(super) fn check(layout: &Layout, pools: &[PoolStatus]) -> Vec<Finding> {
    let is_degraded = |pool: &&PoolStatus| pool.whole_placement_groups == 0 && !pool.is_superseded;
    let findings = pools.iter().filter(is_degraded).map(|pool| {
        let cause = if layout.is_one_server() {
            "too few disks are in service to give new objects their full redundancy".to_owned()
        } else {
            format!(
                "pool {}: every placement group has a disk that is not in service",
                pool.name
            )
        };
        let finding = FindingKind::PoolDegraded.about(&pool.name, cause);
        finding.cure("bring back the missing and failed disks, or add new ones")
    });
    findings.collect()
}
