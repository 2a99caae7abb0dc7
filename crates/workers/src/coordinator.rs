//! Coordinator of repair and moves, which runs in the process that leads the root group.
//!
//! The coordinator saves only the position of its census: all work is found again in the topology, the
//! metadata and the lists of the disks. A deposed coordinator may still run for a moment, and does no harm.
//! Each of its changes to a placement group, in the topology or on a disk, names the epoch at which the
//! change was found to be safe, and is refused at any later one.

use std::sync::Arc;
use std::time::Duration;

use cairn_census::Surveyor;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{
    Blobs, MetaClient, MutateError, QueryError, ShardClient, ShardError, TopologyCache, WorkRecords,
};
use cairn_runtime::{Metrics, SharedClock, polling};
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::GroupId;
use cairn_types::namespace::MaintenanceMutation;
use cairn_types::namespace::maintenance::MAX_BATCH_LEN;
use futures::future::BoxFuture;

use crate::collect::Collector;
use crate::decisions::Situation;
use crate::disk_states::{self, Absences, DiskStates};
use crate::lease::LeaseWatch;
use crate::repair::{Admission, CensusState, Progress, Queue};
use crate::{IsResponsible, moves, repair};

/// Interval at which the process checks whether it leads the root group.
const LEADERSHIP_INTERVAL: Duration = Duration::from_millis(250);

/// Records the health of disks, restores lost shards, and moves members of placement groups.
pub struct Coordinator {
    /// Returns whether this process coordinates. Called for the root group only.
    pub is_responsible: IsResponsible,
    /// Client of the metadata groups.
    pub meta: MetaClient,
    /// Source of the cluster's disks and placement groups.
    pub topology: TopologyCache,
    /// Client of the storage nodes.
    pub shards: ShardClient,
    /// Clock for all pauses and graces.
    pub clock: SharedClock,
    /// Time for which a disk may be gone before other disks take its place.
    pub away_grace: Duration,
    /// Remover of the orphans that the census finds; without one, they stay.
    pub collector: Option<Collector>,
    /// Registry for the counters of the census.
    pub metrics: Metrics,
}

/// Clients and state of the coordinator during one period of leadership.
pub(crate) struct Term<'a> {
    pub(crate) meta: &'a MetaClient,
    pub(crate) topology: &'a TopologyCache,
    pub(crate) shards: &'a ShardClient,
    pub(crate) clock: &'a SharedClock,
    pub(crate) absences: &'a Absences,
    pub(crate) collector: Option<&'a Collector>,
    pub(crate) metrics: &'a Metrics,
    pub(crate) blobs: Blobs,
    pub(crate) records: WorkRecords,
    pub(crate) leases: LeaseWatch,
    pub(crate) surveyor: Surveyor,
    pub(crate) disks: DiskStates,
    pub(crate) queue: Queue,
    pub(crate) admission: Admission,
    pub(crate) census: CensusState,
    pub(crate) progress: Progress,
}

/// Failure of a step of the coordinator. Every step is safe to repeat.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StepError {
    #[error("read the metadata: {0}")]
    Query(#[from] QueryError),
    #[error("change the metadata: {0}")]
    Change(#[from] MutateError),
    #[error(transparent)]
    Disk(#[from] ShardError),
}

impl Coordinator {
    /// Coordinates whenever this process is responsible, until the future is dropped.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let absences = Absences::new(self.away_grace);
            loop {
                self.await_turn(&absences).await;
                tracing::debug!("started to coordinate repair");
                let term = self.begin_term(&absences);
                // Dropping the term's work also cancels its requests on the storage nodes.
                tokio::select! {
                    () = Box::pin(term.run()) => {}
                    () = self.await_deposition(&absences) => {}
                }
            }
        })
    }

    /// Waits until this process is responsible.
    async fn await_turn(&self, absences: &Absences) {
        while !self.check_leadership(absences) {
            polling::beat(LEADERSHIP_INTERVAL).await;
        }
    }

    async fn await_deposition(&self, absences: &Absences) {
        while self.check_leadership(absences) {
            polling::beat(LEADERSHIP_INTERVAL).await;
        }
    }

    /// Returns whether this process is responsible. Also updates `absences`, so that a process measures the
    /// graces before it becomes the leader.
    fn check_leadership(&self, absences: &Absences) -> bool {
        let layout = self.topology.current();
        let conditions = &layout.topology().maintenance.conditions;
        absences.record(conditions, self.clock.monotonic());
        (self.is_responsible)(GroupId::ROOT)
    }

    fn begin_term<'a>(&'a self, absences: &'a Absences) -> Term<'a> {
        let blobs = Blobs::new(self.meta.clone());
        Term {
            meta: &self.meta,
            topology: &self.topology,
            shards: &self.shards,
            clock: &self.clock,
            absences,
            collector: self.collector.as_ref(),
            metrics: &self.metrics,
            records: WorkRecords::new(self.meta.clone()),
            leases: LeaseWatch::new(&self.meta, Arc::clone(&self.clock)),
            surveyor: Surveyor::new(blobs.clone(), self.shards.clone()),
            blobs,
            disks: DiskStates::default(),
            queue: Queue::default(),
            admission: Admission::default(),
            census: CensusState::default(),
            progress: Progress::default(),
        }
    }
}

impl Term<'_> {
    /// Runs all work of the coordinator, forever.
    async fn run(&self) {
        let working = async {
            self.disks.await_first_reports().await;
            tokio::join!(
                repair::run(self),
                moves::run(self),
                moves::retiring::run(self)
            );
        };
        tokio::join!(disk_states::run(self), self.leases.await_none(), working);
    }

    /// Returns the time on the monotonic clock.
    pub(crate) fn now(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Returns the time that has passed since `start` on the monotonic clock.
    pub(crate) fn since(&self, start: Duration) -> Duration {
        self.now().saturating_sub(start)
    }

    /// Returns whether work that began with this state of a placement group may continue: the group has not
    /// changed since, and repair is not paused.
    pub(crate) fn may_work_on(&self, group: &PlacementGroup) -> bool {
        let layout = self.topology.current();
        let newest = layout.placement_group(group.id);
        newest.is_some_and(|newest| newest.epoch == group.epoch)
            && !layout.controls().is_repair_paused
    }

    /// Returns whether the operator has paused repair.
    pub(crate) fn is_paused(&self) -> bool {
        self.topology.current().controls().is_repair_paused
    }

    /// Returns the input of decisions about `layout`.
    pub(crate) fn situation<'a>(&'a self, layout: &'a Layout) -> Situation<'a> {
        Situation {
            layout,
            disks: &self.disks,
            absences: self.absences,
            now: self.now(),
        }
    }

    /// Applies independent mutations in few commits, and refreshes the topology.
    /// Calls `on_commit` for each one that is applied. A refused mutation does not hold up the others.
    pub(crate) async fn change_all(
        &self,
        mutations: &[MaintenanceMutation],
        on_commit: &(dyn Fn(&MaintenanceMutation) + Sync),
    ) -> Result<(), StepError> {
        let has_batches = mutations.len() > 1;
        let is_refusal =
            |error: &StepError| matches!(error, StepError::Change(MutateError::Refused(_)));
        let mut result = Ok(());
        for batch in mutations.chunks(MAX_BATCH_LEN) {
            if has_batches {
                match self
                    .change(MaintenanceMutation::Batch(batch.to_vec()))
                    .await
                {
                    Ok(()) => {
                        batch.iter().for_each(on_commit);
                        continue;
                    }
                    Err(error) if is_refusal(&error) => {}
                    Err(error) => return Err(error),
                }
            }
            for mutation in batch {
                match self.change(mutation.clone()).await {
                    Ok(()) => on_commit(mutation),
                    Err(error) if is_refusal(&error) => result = Err(error),
                    Err(error) => return Err(error),
                }
            }
        }
        result
    }

    /// Changes the maintenance state, and then refreshes the topology, also if the change has failed.
    pub(crate) async fn change(&self, mutation: MaintenanceMutation) -> Result<(), StepError> {
        let changed = self.meta.maintain(mutation).await;
        self.topology.refresh().await?;
        Ok(changed?)
    }
}
