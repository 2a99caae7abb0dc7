//! Runs the consumers of the feeds of buckets.
//!
//! While a data group has consumers with work, one gateway holds the group's lease. It runs one
//! task per consumer, which passes entries to a [`Handler`] and saves the cursor afterwards. An
//! entry is therefore handled at least once. The lease only saves work: a cursor is saved by
//! compare-and-swap.
//!
//! # Modules
//!
//! - `group` takes the lease of a data group, and starts the tasks of its consumers.
//! - `consumer` is the task of one consumer, which reads entries, retries and saves the cursor.
//! - `handler` is the interface that events, replication, imports and access logs implement.

mod consumer;
mod group;
mod handler;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Feeds, MetaClient, QueryError, RootGroup};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, Outcome, WatchedGroups};
use cairn_runtime::{SharedClock, Tasks, random};
use cairn_types::id::GroupId;
use cairn_types::namespace::feed::ConsumerKind;
use cairn_types::namespace::{RootQuery, RootView};
use tokio::sync::Semaphore;

pub use handler::{Handler, Step, Work};

/// Maximum number of concurrent steps of consumers whose last step succeeded. Each holds about 1 MiB of entries.
const STEPS_MAX: usize = 256;

/// Maximum number of concurrent steps of failing consumers, which therefore cannot crowd out the others.
const RETRIES_MAX: usize = 64;

/// Pause between queries after an error, or for a state that no long poll reports.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Interval of checks for added data groups.
const GROUPS_INTERVAL: Duration = Duration::from_secs(5);

/// Services with which a process runs consumers.
pub struct Runner {
    /// Client of the metadata.
    pub meta: MetaClient,
    /// Handler for each kind of consumer.
    pub handlers: BTreeMap<ConsumerKind, Arc<dyn Handler>>,
    /// Returns whether the store is quiet. Only logs are then handled, which stay in the store. Must not block.
    pub is_quiet: Arc<dyn Fn() -> bool + Send + Sync>,
}

/// State that all tasks of a process share.
struct Shared {
    meta: MetaClient,
    feeds: Feeds,
    clock: SharedClock,
    handlers: BTreeMap<ConsumerKind, Arc<dyn Handler>>,
    is_quiet: Arc<dyn Fn() -> bool + Send + Sync>,
    tasks: Tasks,
    /// Id of this process in leases.
    holder: u64,
    steps: Semaphore,
    retries: Semaphore,
}

/// Runs consumers until `tasks` is stopped. Running steps then get a moment to finish, and the leases are
/// released, so the metadata should stay reachable until `tasks` is joined.
pub fn start(runner: Runner, tasks: &Tasks) {
    let Runner {
        meta,
        handlers,
        is_quiet,
    } = runner;
    let shared = Arc::new(Shared {
        meta: meta.clone(),
        feeds: Feeds::new(meta.clone()),
        clock: Arc::clone(meta.clock()),
        handlers,
        is_quiet,
        tasks: tasks.clone(),
        holder: random::u64(),
        steps: Semaphore::new(STEPS_MAX),
        retries: Semaphore::new(RETRIES_MAX),
    });
    tasks.spawn_essential("feeds", async move {
        let started = 0;
        let job = Job::new(
            "start consumers of changes",
            Interval::ScaledBeat(GROUPS_INTERVAL),
            RootGroup::new(&meta),
            DiskNeed::None,
        )
        .at_once();
        job.repeat((shared, started), |(shared, started), run| {
            Box::pin(async move {
                let counted = data_group_count(&shared.meta).await;
                let Ok(Some(count)) = counted else {
                    run.groups().mark_changed();
                    run.wait_next(Interval::ScaledBeat(POLL_INTERVAL));
                    counted?;
                    return Ok(Outcome::Done);
                };
                while *started < count {
                    *started += 1;
                    let group = group::run(Arc::clone(shared), GroupId::new(*started));
                    shared.tasks.spawn_essential_until_done("feed group", group);
                }
                Ok(Outcome::Done)
            })
        })
        .await;
    });
}

/// Returns the number of data groups; `None` before the cluster is created.
async fn data_group_count(meta: &MetaClient) -> Result<Option<u16>, QueryError> {
    Ok(match meta.query_root(RootQuery::Cluster).await?.value {
        RootView::Cluster(Some(info)) => Some(info.data_group_count),
        _ => None,
    })
}
