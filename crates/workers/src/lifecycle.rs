//! Worker that applies lifecycle rules, archives versions and restores them.
//!
//! For each data group that this process leads, `follow` reads the keys that become due in the group's
//! schedule, and `batch` decides about them page by page. A key that needs a transfer or has a long history
//! is left in the schedule for one of the `queues`, where a `job` handles it alone.
//!
//! All progress is in the schedule: a key stays due until a decision about it is applied, and the group
//! rejects decisions that are based on an old state. So the worker can stop at any point, and a deposed one
//! does no harm.

mod backlog;
mod batch;
mod follow;
mod group;
mod job;
mod pacer;
mod queues;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_cluster_client::{MetaClient, TopologyCache};
use cairn_lifecycle::Day;
use cairn_runtime::{Metrics, polling};
use cairn_types::id::GroupId;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::sync::Semaphore;

use crate::IsResponsible;
use crate::transfers::Transfers;
use group::GroupWorker;
use queues::{TransferSlots, WorkKind};

/// Maximum number of keys, and of actions, in one command. Requests of clients wait while a group applies a
/// command, so this number bounds their additional latency. With 256, their p99 nearly doubles.
const BATCH_LEN: u32 = 128;

/// Shortest and longest interval of checks for due keys. Between them, it is a tenth of a day.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));

/// Pause after a failed request to the metadata.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Worker for all keys that are due in the schedules of the data groups.
pub struct Lifecycle {
    /// Selects the data groups that this process works for.
    pub is_responsible: IsResponsible,
    /// Client of the metadata.
    pub meta: MetaClient,
    /// Source of the targets of storage classes, and of the operator's controls.
    pub topology: TopologyCache,
    /// Registry for the metrics `cairn_lifecycle_*`.
    pub metrics: Metrics,
    /// Length of a day.
    pub day: Day,
    /// Mover of bytes between pools and cold tiers.
    pub transfers: Transfers,
}

/// Limits that the groups of a process share.
struct ProcessLimits {
    requests: Semaphore,
    slots: BTreeMap<WorkKind, TransferSlots>,
}

impl Lifecycle {
    /// Works for each group while this process is responsible for it, forever. Cancel safe.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let limits = ProcessLimits {
                requests: Semaphore::new(pacer::REQUESTS_MAX),
                slots: WorkKind::all()
                    .map(|kind| (kind, TransferSlots::new()))
                    .collect(),
            };
            let mut served = BTreeSet::new();
            let mut running = FuturesUnordered::new();
            loop {
                for &group in &self.topology.current().topology().data_groups {
                    if (self.is_responsible)(group) && served.insert(group) {
                        running.push(self.serve(group, &limits));
                    }
                }
                tokio::select! {
                    Some(group) = running.next() => {
                        served.remove(&group);
                    }
                    () = polling::beat(self.poll_interval()) => {}
                }
            }
        })
    }

    /// Works for a group until another process is responsible. Returns the group.
    async fn serve(&self, group: GroupId, limits: &ProcessLimits) -> GroupId {
        let worker = GroupWorker::new(self, limits, group);
        let queues: Vec<_> = WorkKind::all()
            .map(|kind| queues::run(&worker, kind))
            .collect();
        let deposed = async {
            while (self.is_responsible)(group) {
                polling::beat(self.poll_interval()).await;
            }
        };
        tokio::select! {
            () = Box::pin(follow::run(&worker)) => {}
            _ = join_all(queues) => {}
            () = deposed => {}
        }
        let labels = [("group", &*group.to_string())];
        self.metrics.remove_gauge(follow::DELAY_GAUGE, &labels);
        group
    }

    fn poll_interval(&self) -> Duration {
        (self.day.duration() / 10).clamp(POLL_INTERVALS.0, POLL_INTERVALS.1)
    }

    /// Returns the interval at which keys are evaluated again while their work cannot proceed.
    fn review_interval(&self) -> Duration {
        let day = self.day.duration();
        day.clamp(Duration::from_secs(5), Duration::from_hours(1))
    }
}
