//! Helpers for changing pools and placement groups. The engine uses them for fallback groups, and `census`
//! for all others.
//!
//! Other processes may change the topology at any time, so a change applies only to the topology that it was
//! planned for. After a conflict the caller plans again with the newest topology, `ATTEMPTS` times at most.

use cairn_erasure::placement::Candidate;
use cairn_types::cluster::{Location, Pool, Profile};
use cairn_types::id::{DiskId, PoolId};
use cairn_types::namespace::{Refusal, RootMutation};

use super::Layout;
use crate::{MetaClient, MutateError};

/// Maximum number of attempts to plan and apply a topology change. Setting up a new write pool uses four
/// (create the pool, create its groups, select it, check the result), and the rest allow for conflicts.
pub const ATTEMPTS: usize = 6;

/// Error when every attempt to change the topology conflicted with a change by another process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("other processes keep changing the topology")]
pub struct TopologyConflicts;

/// Returns the id for a new pool.
pub fn next_pool_id(layout: &Layout) -> PoolId {
    let pools = layout.topology().pools.iter();
    let last = pools.map(|pool| pool.id.get()).max();
    PoolId::new(last.unwrap_or(0) + 1)
}

/// Returns the fallback pool with this profile.
pub fn fallback_pool(layout: &Layout, profile: Profile) -> Option<&Pool> {
    let mut pools = layout.topology().pools.iter();
    pools.find(|pool| pool.is_fallback && pool.profile == profile)
}

/// Converts `disks` to candidates for new placement groups, skipping disks that are not in the topology.
/// `group_count` returns how many groups a disk is already in; disks in fewer groups get more of the new
/// ones. The capacity of a candidate is that of its disk times its weight.
pub fn candidates(
    layout: &Layout,
    disks: &[DiskId],
    group_count: impl Fn(DiskId) -> u32,
) -> Vec<Candidate> {
    let disks = disks.iter().filter_map(|disk| layout.disk(*disk));
    let candidates = disks.map(|disk| Candidate {
        disk: disk.id,
        node: disk.node,
        location: layout
            .node(disk.node)
            .map_or_else(Location::default, |node| node.location.clone()),
        capacity_bytes: disk
            .capacity_bytes
            .saturating_mul(layout.condition(disk.id).weight_percent.into())
            .div_ceil(100),
        group_count: group_count(disk.id),
    });
    candidates.collect()
}

/// Applies a change to the topology. Returns whether it was applied: `false` after a conflict with another
/// process.
///
/// # Errors
/// See `MutateError`.
pub async fn change_topology(meta: &MetaClient, change: RootMutation) -> Result<bool, MutateError> {
    match meta.mutate_root(change).await {
        Ok(_) => Ok(true),
        Err(MutateError::Refused(Refusal::TopologyConflict { .. })) => Ok(false),
        Err(error) => Err(error),
    }
}
