//! Background work on a cluster.
//!
//! Reclaiming and collecting can be interrupted at any point and repeated, because each step is
//! idempotent. It would even be safe if several processes worked for the same group. But that would
//! waste work, so each process works only for the groups that it is responsible for.
//!
//! # Modules
//!
//! Pools and healing:
//!
//! - `planner` creates pools and placement groups whenever disks are added. The plans come from
//!   `cairn_census::planning`.
//! - `coordinator` heals the cluster by running `disk_states`, `repair` and `moves`.
//! - `decisions` makes the coordinator's decisions about disks and members, without I/O.
//! - `disk_states` polls the storage nodes, and records the health of their disks.
//! - `repair` finds missing and damaged shards, and has the storage nodes rebuild them.
//! - `moves` gives placement groups new members, and retires surplus groups.
//!
//! Changes of stored objects:
//!
//! - `lifecycle` applies lifecycle rules.
//! - `transfers` moves the bytes for transitions and restores, between pools and cold tiers. It also
//!   watches the tiers, and deletes the copies that nothing needs.
//! - `convert` re-encodes blobs that are outside the pool of their storage class, or in a retiring
//!   group.
//! - `recoder` spreads the copying for conversions and transitions over the metadata nodes.
//!
//! Removal of data:
//!
//! - `reclaim` removes the freed blobs of objects and parts that were replaced or deleted.
//! - `collect` removes orphans, which are blobs on a disk that the metadata does not refer to.
//! - `removal` removes a blob's shards from all disks that may hold them.
//! - `uploads` aborts multipart uploads that their clients have forgotten.
//! - `backup` keeps all workers from removing shards that a restore of the metadata would need.
//! - `lease` keeps them from removing shards that a running backup of everything needs.

mod backup;
pub mod collect;
mod convert;
mod coordinator;
mod decisions;
mod disk_states;
mod lease;
mod lifecycle;
mod moves;
mod planner;
pub mod reclaim;
mod recoder;
mod removal;
mod repair;
mod transfers;
mod uploads;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Blobs, MetaClient, ShardClient, TopologyCache};
use cairn_runtime::{Metrics, SharedClock, Tasks};
use cairn_types::id::GroupId;

pub use collect::Collector;
pub use convert::Converter;
pub use coordinator::Coordinator;
pub use decisions::Decisions;
use lease::LeaseWatch;
pub use lease::{BlobLease, LeaseError};
pub use lifecycle::Lifecycle;
pub use planner::Planner;
pub use recoder::{CallRecoder, Recoder};
pub use transfers::{
    BackupPoints, CopyHolder, TierAccess, TierGuard, TierWatchSettings, Transfers, compare_tiers,
    is_wrong_digest, verified_pieces,
};
pub use uploads::UploadExpiry;

/// Intervals of the background tasks, and the minimum age of an orphan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkersConfig {
    /// Interval of searches for freed blobs.
    pub reclaim_interval: Duration,
    /// Interval of searches for orphans.
    pub collect_interval: Duration,
    /// Age below which a blob never counts as an orphan. Must exceed the longest time that writing an object
    /// or part can take.
    pub collect_age: Duration,
}

/// Returns whether this process is responsible for a group now. The process that runs the group's leader is
/// responsible. Called before each round, so it must not block.
pub type IsResponsible = Arc<dyn Fn(GroupId) -> bool + Send + Sync + 'static>;

/// Runner of the background work on blobs. Clones share everything.
#[derive(Clone)]
pub struct Workers {
    is_responsible: IsResponsible,
    meta: MetaClient,
    blobs: Blobs,
    leases: Arc<LeaseWatch>,
    shards: ShardClient,
    topology: TopologyCache,
    clock: SharedClock,
    metrics: Metrics,
}

impl Workers {
    /// Creates workers that handle each group for which `is_responsible` returns true. They do nothing until
    /// `start` is called.
    pub fn new(
        is_responsible: IsResponsible,
        meta: MetaClient,
        shards: ShardClient,
        topology: TopologyCache,
        clock: SharedClock,
        metrics: Metrics,
    ) -> Self {
        Self {
            is_responsible,
            leases: Arc::new(LeaseWatch::new(&meta, Arc::clone(&clock))),
            blobs: Blobs::new(meta.clone()),
            meta,
            shards,
            topology,
            clock,
            metrics,
        }
    }

    /// Starts the removal of freed blobs and of orphans. Both end when `tasks` is stopped.
    pub fn start(&self, config: WorkersConfig, tasks: &Tasks) {
        let workers = self.clone();
        tasks.spawn_essential("reclaim", async move {
            reclaim::run(&workers, config.reclaim_interval).await;
        });
        let workers = self.clone();
        tasks.spawn_essential("collect", async move {
            collect::run(&workers, config.collect_interval, config.collect_age).await;
        });
    }

    /// Returns the data groups that this process is currently responsible for.
    fn responsibilities(&self) -> BTreeSet<GroupId> {
        let layout = self.topology.current();
        let groups = layout.topology().data_groups.iter().copied();
        groups
            .filter(|group| (self.is_responsible)(*group))
            .collect()
    }
}
