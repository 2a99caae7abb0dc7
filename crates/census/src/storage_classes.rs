//! Mapping of storage classes to pools and cold tiers. Each function is safe to repeat after an error.

use cairn_cluster_client::topology::pools::{self, TopologyConflicts};
use cairn_cluster_client::{
    Buckets, MetaClient, MutateError, QueryError, Schedule, ShardClient, TopologyCache,
};
use cairn_erasure::geometry::DEFAULT_CELL_LEN;
use cairn_erasure::placement::PlacementError;
use cairn_types::cluster::{Profile, is_node_name};
use cairn_types::id::PoolId;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{Refusal, RootMutation};
use cairn_types::storage_class::{ClassTarget, StorageClass, disk_class_name};
use futures::TryStreamExt;
use futures::future::try_join_all;

use crate::planning::{self, PlanningError};

/// Number of buckets whose scans are started at the same time.
const CONCURRENT_BUCKETS: usize = 100;

/// Reason why the target of a storage class was not changed, or not certainly.
#[derive(Debug, thiserror::Error)]
pub enum MappingError {
    /// The requested mapping is not possible.
    #[error(transparent)]
    Invalid(#[from] InvalidMapping),
    /// Reading from the root group failed.
    #[error("read the metadata")]
    Read(#[from] QueryError),
    /// A metadata group did not confirm a change.
    #[error("change the metadata")]
    Change(#[from] MutateError),
    /// Each attempt failed because another process changed the topology meanwhile.
    #[error(transparent)]
    Conflicts(#[from] TopologyConflicts),
}

/// Reason why a mapping is not possible.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidMapping {
    /// The class is `STANDARD`.
    #[error(
        "STANDARD cannot be mapped: it is stored on the default class of disks, with pool.profile"
    )]
    Standard,
    /// The name of a tier or of a class of disks has the wrong format.
    #[error("{0:?} is not a valid name: use 1 to 63 characters of a-z, 0-9, '.' and '-'")]
    Name(String),
    /// The disks of the class cannot carry the profile.
    #[error("{reason} of class {}: add disks of that class, or choose a smaller profile", disk_class_name(.disk_class))]
    Disks {
        /// Class of the disks; empty for the default class.
        disk_class: String,
        /// Shortage of disks.
        reason: PlacementError,
    },
}

/// Maps a storage class to a pool with this profile on the disks of `disk_class`, which is empty for the default
/// class. Creates the pool if necessary, and extends it over unused disks. Moves no data.
///
/// # Errors
/// See `MappingError`.
pub async fn map_to_pool(
    meta: &MetaClient,
    topology: &TopologyCache,
    shards: &ShardClient,
    class: StorageClass,
    profile: Profile,
    disk_class: &str,
) -> Result<PoolId, MappingError> {
    if !disk_class.is_empty() {
        check_name(disk_class)?;
    }
    check_mappable(class)?;
    let failed = |error| planning_failure(error, disk_class);
    for _ in 0..pools::ATTEMPTS {
        let layout = topology.refresh().await?;
        let present = planning::present_disks(&layout, shards);
        let disks = planning::of_class(&layout, &present, disk_class).len();
        if disks < profile.width() {
            return Err(failed(
                PlacementError::TooFewDisks { profile, disks }.into(),
            ));
        }
        let write_pool = layout.pool(layout.topology().write_pool);
        let cell_len = write_pool.map_or(DEFAULT_CELL_LEN, |pool| pool.cell_len);
        let Some(pool) = planning::find_pool(&layout, profile, cell_len, Some(disk_class)) else {
            let name = planning::pool_name(profile, cell_len);
            let create = RootMutation::CreatePool {
                id: pools::next_pool_id(&layout),
                name: format!("{name} on {}", disk_class_name(disk_class)),
                profile,
                cell_len,
                is_fallback: false,
                disk_class: Some(disk_class.to_owned()),
            };
            pools::change_topology(meta, create).await?;
            continue;
        };
        let extending = planning::extend_pool(meta, &layout, pool.id, &present);
        extending.await.map_err(failed)?;
        // If a conflict has left the pool without groups, the mapping is refused as a conflict too.
        let target = Some(ClassTarget::Pool(pool.id));
        if pools::change_topology(meta, RootMutation::MapStorageClass { class, target }).await? {
            return Ok(pool.id);
        }
    }
    Err(TopologyConflicts.into())
}

/// Maps a storage class to a cold tier. Then starts a scan of each bucket, so that the lifecycle worker archives
/// the existing versions of the class too.
///
/// # Errors
/// See `MappingError`.
pub async fn map_to_tier(
    meta: &MetaClient,
    class: StorageClass,
    tier: &str,
) -> Result<(), MappingError> {
    check_name(tier)?;
    set_target(meta, class, Some(ClassTarget::Tier(tier.to_owned()))).await?;
    let buckets = Buckets::new(meta.clone());
    let schedule = &Schedule::new(meta.clone());
    let start_scan = |group, bucket| async move {
        match schedule.start_scan(group, bucket).await {
            Err(MutateError::Refused(Refusal::NoSuchBucket)) => Ok(()),
            result => result,
        }
    };
    let start_scans = |entry: BucketEntry| async move {
        let ranges = entry.ranges.iter();
        try_join_all(ranges.map(|range| start_scan(range.group, entry.bucket))).await?;
        Ok(())
    };
    let all = buckets.all(None).map_err(MappingError::from);
    all.try_for_each_concurrent(CONCURRENT_BUCKETS, start_scans)
        .await
}

/// Makes a storage class a label. Its versions stay in their pool or tier.
///
/// # Errors
/// See `MappingError`.
pub async fn unmap(meta: &MetaClient, class: StorageClass) -> Result<(), MappingError> {
    set_target(meta, class, None).await
}

async fn set_target(
    meta: &MetaClient,
    class: StorageClass,
    target: Option<ClassTarget>,
) -> Result<(), MappingError> {
    check_mappable(class)?;
    let mapping = RootMutation::MapStorageClass { class, target };
    meta.mutate_root(mapping).await?;
    Ok(())
}

fn check_mappable(class: StorageClass) -> Result<(), MappingError> {
    if class == StorageClass::Standard {
        return Err(InvalidMapping::Standard.into());
    }
    Ok(())
}

fn check_name(name: &str) -> Result<(), InvalidMapping> {
    if is_node_name(name) {
        return Ok(());
    }
    Err(InvalidMapping::Name(name.to_owned()))
}

fn planning_failure(error: PlanningError, disk_class: &str) -> MappingError {
    match error {
        PlanningError::Read(error) => error.into(),
        PlanningError::Change(error) => error.into(),
        PlanningError::Conflicts(error) => error.into(),
        PlanningError::Placement(reason) | PlanningError::DefaultClass(reason) => {
            let disk_class = disk_class.to_owned();
            InvalidMapping::Disks { disk_class, reason }.into()
        }
    }
}
