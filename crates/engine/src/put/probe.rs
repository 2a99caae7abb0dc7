//! Write probe: finds out whether this process can store objects, by taking the steps of a write itself.
//!
//! A probe places and writes one blob that is just too long to be inline, reads it back, and commits it in data
//! groups. It leaves nothing behind: disks do not keep its shards, and its commit has no effect. The blob is
//! not narrow: if the group has a write quorum for it, any subset of the members has one for a narrow blob.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::reports::WriteHealth;
use cairn_cluster_client::{Blobs, MutateError, QueryError};
use cairn_runtime::jobs::{self, DiskNeed, Interval, Job, JobResult, NoGroups};
use cairn_runtime::{Metrics, error_chain, random};
use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::Refusal;
use cairn_types::object::Extent;
use cairn_types::storage_class::StorageClass;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::blob;
use super::body::{BodyFormat, BodyWriter};
use crate::engine::{Dependencies, Engine};
use crate::error::{ReadError, StageError};
use crate::fallback::choose_in;
use crate::placement::{Choice, NoPlacement, Placement};
use crate::source::{Body, BodyLength, DeclaredChecksums, Source};

/// Further pause after a probe that has passed. A failed write of a client ends it.
const PROBE_INTERVAL: Duration = Duration::from_secs(28);

/// Pause after every probe.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Timeout for a whole probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// Number of data groups that a probe commits in at the same time.
const CONCURRENT_COMMITS: usize = 32;

/// Maximum length in bytes of the cause in `WriteHealth::Failing`.
const CAUSE_LEN_MAX: usize = 240;

/// Periodic check of the write path of an engine.
pub struct WriteProbe {
    /// Engine of the clients' requests.
    observed: Engine,
    /// Engine of the probes. Its delays and failures affect neither the metrics nor the choice of disks for clients.
    engine: Engine,
    health: watch::Sender<WriteHealth>,
}

/// Outcome of a probe that has not failed.
enum Outcome {
    Passed,
    /// The cluster is not ready for a probe. The status has its own findings for that.
    Skipped,
}

/// Data groups in which a probe commits.
#[derive(Clone, Copy)]
enum Scope {
    All,
    /// One group, which this number selects. Commits in all groups would keep an idle store busy.
    One(usize),
}

#[derive(Debug, thiserror::Error)]
enum ProbeError {
    #[error("query the metadata")]
    Query(#[from] QueryError),
    #[error("place the shards")]
    Place(#[from] NoPlacement),
    #[error("write the shards")]
    Write(#[from] StageError<Infallible>),
    #[error("read the shards back")]
    Read(#[from] ReadError),
    #[error("the bytes that were read differ from those written")]
    Mismatch,
    #[error("group {0} refuses new blobs as overtaken by its collection horizon")]
    Overtaken(GroupId),
    #[error("commit in group {0}")]
    Commit(GroupId, #[source] MutateError),
    #[error("a write takes over {} s", PROBE_TIMEOUT.as_secs())]
    Timeout,
}

struct ProbeBody(Option<Bytes>);

/// Results of the earlier probes.
struct ProbeHistory {
    /// Time of the first of the failures in a row, on the monotonic clock.
    failing_since: Option<Duration>,
    scope: Scope,
    has_passed: bool,
    /// Whether nothing has failed since the last probe began.
    is_routine: bool,
}

impl WriteProbe {
    /// Creates the probe of an engine, which publishes its results in `health` once `run` is called.
    pub fn new(observed: &Engine, health: watch::Sender<WriteHealth>) -> Self {
        let shared = &observed.shared;
        let parts = Dependencies {
            buckets: observed.buckets().clone(),
            shards: shared.shards.detached(),
            topology: shared.topology.clone(),
            cpu: shared.cpu.clone(),
            clock: Arc::clone(&shared.clock),
            tasks: shared.tasks.clone(),
            metrics: Metrics::new(),
        };
        health.send_replace(WriteHealth::Probing);
        Self {
            observed: observed.clone(),
            engine: Engine::new(parts, shared.config.clone()),
            health,
        }
    }

    /// Probes now and then periodically, until the future is dropped. Pauses while the disks sleep. The data groups
    /// take turns, but all of them are probed at first, and after a failure of a probe or of a client's write.
    ///
    /// A failure is published once it has lasted for `Config::disk_timeout`, because the write of a client waits
    /// that long too. A refusal by the collection horizon is published at once.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let history = ProbeHistory {
                failing_since: None,
                scope: Scope::All,
                has_passed: false,
                is_routine: false,
            };
            let interval = Interval::Pause(RETRY_INTERVAL + PROBE_INTERVAL);
            let job = Job::new("probe writes", interval, NoGroups, DiskNeed::Awake)
                .at_once()
                .with_own_finding();
            job.repeat_or_wake(
                (self, history),
                |(probe, history)| Box::pin(probe.until_suspicion(history)),
                |(probe, history), _| Box::pin(probe.probe_and_publish(history)),
            )
            .await;
        })
    }

    /// Waits for a reason to probe all groups before the routine probe is due. Cancel safe.
    async fn until_suspicion(&self, history: &mut ProbeHistory) {
        sleep(RETRY_INTERVAL).await;
        if history.has_passed {
            self.observed.shared.write_failed.notified().await;
        }
        history.is_routine = false;
    }

    async fn probe_and_publish(&self, history: &mut ProbeHistory) -> JobResult {
        let shared = &self.observed.shared;
        history.scope = if history.is_routine {
            history.scope.next()
        } else {
            Scope::All
        };
        if *self.health.borrow() == WriteHealth::Unsuspected {
            self.publish(WriteHealth::Probing);
        }
        let mut result = self.probe(history.scope).await;
        if matches!(result, Err(ProbeError::Overtaken(_))) {
            // The process may have been paused between write and commit.
            result = self.probe(history.scope).await;
        }
        let now = shared.clock.monotonic();
        let failing_since = result
            .is_err()
            .then(|| history.failing_since.unwrap_or(now));
        let has_lasted =
            failing_since.is_some_and(|since| now >= since + shared.config.disk_timeout);
        let is_known = matches!(*self.health.borrow(), WriteHealth::Failing(_));
        self.publish(match &result {
            Err(error) if is_known || has_lasted || matches!(error, ProbeError::Overtaken(_)) => {
                WriteHealth::Failing(error.describe())
            }
            Err(_) | Ok(_) => WriteHealth::Unsuspected,
        });
        history.failing_since = failing_since;
        history.has_passed = matches!(result, Ok(Outcome::Passed));
        history.is_routine = history.has_passed;
        result?;
        Ok(jobs::Outcome::Done)
    }

    fn publish(&self, health: WriteHealth) {
        match (self.health.send_replace(health.clone()), health) {
            (WriteHealth::Probing, WriteHealth::Failing(reason)) => {
                tracing::warn!(reason, "the write probe has failed");
            }
            (WriteHealth::Failing(_), WriteHealth::Unsuspected) => {
                tracing::info!("the write probe no longer fails");
            }
            _ => {}
        }
    }

    async fn probe(&self, scope: Scope) -> Result<Outcome, ProbeError> {
        let shared = &self.engine.shared;
        let steps = async {
            shared.shards.adopt_states(&self.observed.shared.shards);
            let layout = shared.topology.current();
            let choice = choose_in(shared, &layout, StorageClass::Standard);
            let placement = match choice.map(Choice::existing) {
                // The write of a client would go on to other disks after falling short of the group's quorum.
                Ok(Some(placement)) => placement.ignoring_domains(),
                // Only the write of a client may create a fallback group, because users see it.
                Ok(None) | Err(NoPlacement::NoPool) => return Ok(Outcome::Skipped),
                Err(error) => return Err(error.into()),
            };
            let extent = self.write_and_read(&placement).await?;
            let groups = scope.select(&layout.topology().data_groups);
            let commits = stream::iter(groups).map(|group| self.commit(group, &extent));
            // The results are in order, so that repeated failures name the same group.
            commits
                .buffered(CONCURRENT_COMMITS)
                .try_collect::<()>()
                .await?;
            Ok(Outcome::Passed)
        };
        let ended = timeout(PROBE_TIMEOUT, Box::pin(steps)).await;
        ended.unwrap_or(Err(ProbeError::Timeout))
    }

    async fn write_and_read(&self, placement: &Placement) -> Result<Extent, ProbeError> {
        let shared = &self.engine.shared;
        let pattern = random::bytes::<31>().into_iter().cycle();
        let content: Bytes = pattern.take(shared.config.inline_len_max + 1).collect();
        let len = content.len() as u64;
        let body = Body::new(ProbeBody(Some(content.clone())), BodyLength::Known(len));
        let format = BodyFormat::Plain;
        let class = StorageClass::Standard;
        let mut writer = BodyWriter::new(shared, GroupId::PROBE, body, format, class);
        let extent = blob::write_once(placement, &mut writer, len).await?;

        let mut reader = self
            .engine
            .get_staged(std::slice::from_ref(&extent))
            .await?;
        let mut read = Vec::new();
        loop {
            reader.prepare(shared.config.budget_timeout).await?;
            match reader.next().await? {
                Some(bytes) => read.extend_from_slice(&bytes),
                None if read == content => return Ok(extent),
                None => return Err(ProbeError::Mismatch),
            }
        }
    }

    /// Commits the blob in a group, under the id that it would have there.
    async fn commit(&self, group: GroupId, extent: &Extent) -> Result<(), ProbeError> {
        let written = extent.blob;
        let extent = Extent {
            blob: BlobId::new(
                written.placement_group(),
                group,
                written.time_ms(),
                random::u32(),
            ),
            ..extent.clone()
        };
        let blobs = Blobs::new(self.engine.shared.meta.clone());
        blobs
            .probe_commit(extent)
            .await
            .map_err(|error| match error {
                MutateError::Refused(Refusal::BlobCondemned { .. }) => ProbeError::Overtaken(group),
                error => ProbeError::Commit(group, error),
            })
    }
}

impl Scope {
    fn next(self) -> Self {
        match self {
            Self::All => Self::One(0),
            Self::One(turn) => Self::One(turn.wrapping_add(1)),
        }
    }

    fn select(self, groups: &[GroupId]) -> Vec<GroupId> {
        match self {
            Self::All => groups.to_vec(),
            Self::One(turn) => {
                let position = turn % groups.len().max(1);
                groups.get(position).copied().into_iter().collect()
            }
        }
    }
}

impl Engine {
    /// Brings the next probe forward, unless the error concerns only one request.
    pub(super) fn report_failed_commit(&self, error: &MutateError) {
        if matches!(
            error,
            MutateError::Refused(Refusal::BlobCondemned { .. } | Refusal::MetadataDiskFull)
                | MutateError::Unavailable { .. }
                | MutateError::Unknown { .. }
        ) {
            self.shared.write_failed.notify_one();
        }
    }
}

impl ProbeError {
    /// Returns the cause and the remedy.
    fn describe(&self) -> String {
        let remedy = match self {
            Self::Overtaken(_) => {
                "its clock is behind, or that of the metadata is or was ahead; correct the clocks, and check \
                 `cairn admin clock status` and workers.collect_age_ms"
            }
            Self::Commit(_, MutateError::Refused(Refusal::MetadataDiskFull)) => {
                "delete objects, or make room on the disks of the metadata"
            }
            Self::Query(_) | Self::Commit(..) => {
                "check the logs of the metadata nodes, and the network to them"
            }
            Self::Place(_) | Self::Write(_) | Self::Read(_) | Self::Mismatch => {
                "check the disks and logs of the storage nodes, and the network to them"
            }
            Self::Timeout => "check the load on the disks of all nodes, and the network to them",
        };
        let mut cause = error_chain(self);
        cause.truncate(cause.floor_char_boundary(CAUSE_LEN_MAX));
        format!("{cause}: {remedy}")
    }
}

impl Source for ProbeBody {
    type Error = Infallible;

    async fn next(&mut self) -> Result<Option<Bytes>, Infallible> {
        Ok(self.0.take())
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_take_turns_after_a_probe_of_all() {
        let groups = [1, 2, 3].map(GroupId::new);
        let scopes = std::iter::successors(Some(Scope::All), |scope| Some(scope.next()));
        let probed: Vec<_> = scopes.take(5).map(|scope| scope.select(&groups)).collect();
        assert_eq!(probed[0], groups);
        assert_eq!(probed[1..].concat(), [1, 2, 3, 1].map(GroupId::new));
    }
}
