//! Finds a placement group for a new blob: a group in the pool of its storage class or a fallback group.
//!
//! When too many disks of that pool are unavailable, new blobs go to fallback groups made of the live disks of
//! the default class. Fallback groups are created on demand, and used until the pool can take blobs again.

use std::time::Duration;

use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::topology::pools::{self, TopologyConflicts};
use cairn_cluster_client::{MutateError, QueryError, ShardClient};
use cairn_runtime::phases::{self, Phase};
use cairn_runtime::{Mutex, random};
use cairn_types::id::DiskId;
use cairn_types::namespace::RootMutation;
use cairn_types::storage_class::StorageClass;
use tokio::time::timeout;

use crate::engine::SharedEngine;
use crate::placement::{
    Choice, DiskStates, NewFallback, NoPlacement, Placement, choose, default_disks,
};

/// Interval at which the search for a placement is repeated while too few nodes are live.
const SEARCH_INTERVAL: Duration = Duration::from_millis(250);

/// Time for which a write waits for further fallback groups, if existing ones could take it.
const SPREADING_TIMEOUT: Duration = Duration::from_secs(2);

/// Time after such a wait has failed in which writes use the existing groups at once.
const SPREADING_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// State of the creation of fallback groups, which all writes of a process share.
#[derive(Default)]
pub(crate) struct FallbackCreation {
    /// Held while groups are created, so that concurrent writes create them only once.
    lock: tokio::sync::Mutex<()>,
    /// End of the `SPREADING_RETRY_INTERVAL`, on the monotonic clock.
    retry_at: Mutex<Duration>,
}

/// Reason why no placement group was found for a blob.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FindPlacementError {
    #[error(transparent)]
    None(#[from] NoPlacement),
    #[error("read the topology: {0}")]
    ReadTopology(#[from] QueryError),
    #[error("create a fallback group: {0}")]
    CreateGroup(#[from] MutateError),
    #[error(transparent)]
    Conflicts(#[from] TopologyConflicts),
}

/// Finds a placement group for the next blob.
///
/// If the cached topology has no usable group, fetches the newest topology and creates fallback groups if
/// necessary. While too few nodes are live, waits up to `disk_timeout` for nodes to restart. Full
/// disks are not waited for.
///
/// # Errors
/// See `FindPlacementError`. After an error, nothing of the blob has been written to any disk.
pub(crate) async fn find_placement(
    shared: &SharedEngine,
    class: StorageClass,
) -> Result<Placement, FindPlacementError> {
    let deadline = shared.clock.monotonic() + shared.config.disk_timeout;
    loop {
        let found = search_once(shared, class).await;
        let is_short_of_nodes = matches!(
            &found,
            Err(FindPlacementError::None(NoPlacement::Nodes { .. }))
        );
        let may_recover = is_short_of_nodes && !is_cluster_full(shared);
        if !may_recover || shared.clock.monotonic() + SEARCH_INTERVAL > deadline {
            return found;
        }
        let _waiting = phases::wait(Phase::Disks);
        tokio::time::sleep(SEARCH_INTERVAL).await;
    }
}

/// Returns whether an existing group has a write quorum for a blob of `class`, by the cached state of the disks.
pub(crate) fn has_placement(shared: &SharedEngine, class: StorageClass) -> bool {
    let choice = choose_in(shared, &shared.topology.current(), class);
    matches!(choice.map(Choice::existing), Ok(Some(placement)) if has_quorum(&placement, &shared.shards))
}

/// Returns whether a blob of `class` could be written without these disks, if necessary to a new fallback group.
pub(crate) fn has_placement_without(
    shared: &SharedEngine,
    class: StorageClass,
    avoided: &[DiskId],
) -> bool {
    let disks = OtherDisks {
        shards: &shared.shards,
        avoided,
    };
    let layout = shared.topology.current();
    match choose(
        &layout,
        class,
        &disks,
        &shared.trial_rankings,
        random::below,
    ) {
        Ok(Choice::Placement(placement)) => has_quorum(&placement, &disks),
        Ok(Choice::Fallback(_)) => true,
        Err(_) => false,
    }
}

fn has_quorum(placement: &Placement, disks: &impl DiskStates) -> bool {
    let members = placement.group.members.iter();
    let writable = members.filter(|disk| disks.is_writable(**disk));
    writable.count() >= placement.profile.k() + placement.spare_shards
}

/// Known state of the disks, in which the `avoided` ones take no writes.
struct OtherDisks<'a> {
    shards: &'a ShardClient,
    avoided: &'a [DiskId],
}

impl DiskStates for OtherDisks<'_> {
    fn is_writable(&self, disk: DiskId) -> bool {
        !self.avoided.contains(&disk) && self.shards.is_writable(disk)
    }

    fn is_doubtful(&self, disk: DiskId) -> bool {
        self.shards.is_doubtful(disk)
    }

    fn is_slow(&self, disk: DiskId) -> bool {
        self.shards.is_slow(disk)
    }

    fn is_away(&self, disk: DiskId) -> bool {
        self.shards.is_away(disk)
    }

    fn available_bytes(&self, disk: DiskId) -> Option<u64> {
        self.shards.available_bytes(disk)
    }

    fn live_bytes(&self, disk: DiskId) -> u64 {
        self.shards.live_bytes(disk)
    }
}

/// Returns whether lack of space is the main reason why disks reject writes: some are full, and no more than
/// these reject writes for other reasons. Only the default class counts, because all writes fall back to it.
pub(crate) fn is_cluster_full(shared: &SharedEngine) -> bool {
    let layout = shared.topology.current();
    let disks = default_disks(&layout).map(|disk| disk.id);
    let unwritable = disks.filter(|disk| !shared.shards.is_writable(*disk));
    let (full, others): (Vec<_>, Vec<_>) =
        unwritable.partition(|disk| shared.shards.is_full(*disk));
    !full.is_empty() && full.len() >= others.len()
}

async fn search_once(
    shared: &SharedEngine,
    class: StorageClass,
) -> Result<Placement, FindPlacementError> {
    let meanwhile = match choose_in(shared, &shared.topology.current(), class) {
        Ok(Choice::Placement(placement)) => return Ok(placement),
        Ok(Choice::Fallback(new)) => new.meanwhile,
        Err(_) => None,
    };
    // Boxed because few writes need this large future.
    let Some(meanwhile) = meanwhile else {
        return Box::pin(search_newest(shared, class)).await;
    };
    // Further groups would only spread the load, so the write must not depend on the root group.
    let retry_at = &shared.fallback_creation.retry_at;
    if shared.clock.monotonic() < *retry_at.lock() {
        return Ok(meanwhile);
    }
    let found = timeout(SPREADING_TIMEOUT, Box::pin(search_newest(shared, class))).await;
    if let Ok(Ok(placement)) = found {
        return Ok(placement);
    }
    *retry_at.lock() = shared.clock.monotonic() + SPREADING_RETRY_INTERVAL;
    Ok(meanwhile)
}

/// Chooses in the newest topology, and creates the fallback groups that it lacks.
async fn search_newest(
    shared: &SharedEngine,
    class: StorageClass,
) -> Result<Placement, FindPlacementError> {
    let lock = &shared.fallback_creation.lock;
    let mut meanwhile = None;
    for _ in 0..pools::ATTEMPTS {
        // Concurrent writes share one topology request. So if the root group does not reply, they all fail
        // together instead of timing out one after the other.
        let newest = shared.topology.refresh().await?;
        let mut new = match choose_in(shared, &newest, class)? {
            Choice::Placement(placement) => return Ok(placement),
            Choice::Fallback(new) => new,
        };
        meanwhile = new.meanwhile.take();
        match lock.try_lock() {
            Ok(_locked) => create_fallback(shared, &newest, new).await?,
            // Another write is creating the groups: search again when it is done.
            Err(_) => drop(lock.lock().await),
        }
    }
    Ok(meanwhile.ok_or(TopologyConflicts)?)
}

pub(crate) fn choose_in(
    shared: &SharedEngine,
    layout: &Layout,
    class: StorageClass,
) -> Result<Choice, NoPlacement> {
    choose(
        layout,
        class,
        &shared.shards,
        &shared.rankings,
        random::below,
    )
}

/// Creates the fallback pool, or the placement groups in it if the pool already exists. A conflict with another
/// process is not an error, because the caller searches again.
async fn create_fallback(
    shared: &SharedEngine,
    layout: &Layout,
    new: NewFallback,
) -> Result<(), FindPlacementError> {
    let profile = new.profile;
    let groups = new.members.len();
    let pool = pools::fallback_pool(layout, profile);
    let change = match pool {
        Some(pool) => RootMutation::CreatePlacementGroups {
            pool: pool.id,
            topology_epoch: layout.topology().epoch,
            members: new.members,
        },
        None => RootMutation::CreatePool {
            id: pools::next_pool_id(layout),
            name: format!("fallback {profile}"),
            profile,
            cell_len: new.cell_len,
            is_fallback: true,
            disk_class: None,
        },
    };
    match pools::change_topology(&shared.meta, change).await {
        Ok(true) if pool.is_some() => {
            tracing::info!(%profile, groups, "too many disks are unavailable, so new objects use a fallback on the others");
            Ok(())
        }
        // After an unknown outcome the change may have been applied: the next search will show it.
        Ok(_) | Err(MutateError::Unknown { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
