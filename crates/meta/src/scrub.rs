//! Scrub: verifies the checksums of all live files of the node within a period, so that damage is found while
//! the other copies are intact. Raft log entries and tables are both in these files.

mod position;
mod reader;
mod records;
mod table;

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Metrics, Tasks, threads};
use cairn_types::cluster::Controls;
use cairn_types::id::{GroupId, NodeId};
use cairn_types::time::Timestamp;
use futures::future::join_all;

use crate::damage;
use crate::database::Database;
use crate::group::Group;
use crate::node::Node;
use position::ScrubPosition;
use reader::{FileKind, LiveFile, VerifyError, live_files};

pub(crate) use position::FILE;
pub(crate) use reader::count_rows;

/// Interval at which the node checks whether a pass is due.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Time after the start of the node before its very first pass, unless the period is shorter.
const FIRST_PASS_GRACE: Duration = Duration::from_mins(10);

/// Pause after a file could not be read for a reason other than damage.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Lowest and highest rate in bytes per second. A requested pass runs at the highest. The lowest keeps a deleted
/// file from being held open for long.
const RATES: (u64, u64) = (4 << 20, 64 << 20);

struct Scrubber {
    node: Arc<Node>,
    tasks: Tasks,
    metrics: Metrics,
    position: ScrubPosition,
    /// Period from the node's configuration; zero for no periodic passes.
    period: Duration,
    /// Start of the node on the monotonic clock.
    opened: Duration,
}

/// Starts the scrub of a node, unless the node keeps its database in memory.
pub(crate) fn start(node: &Arc<Node>, period: Duration, tasks: &Tasks, metrics: &Metrics) {
    if node.space().is_in_memory() {
        return;
    }
    let scrubber = Scrubber {
        position: ScrubPosition::read(node.dir(), node.id()),
        node: Arc::clone(node),
        tasks: tasks.clone(),
        metrics: metrics.clone(),
        period,
        opened: node.clock().monotonic(),
    };
    scrubber.publish();
    tasks.spawn_essential("meta scrub", async move {
        let job = Job::new(
            "scrub the metadata",
            Interval::Beat(CHECK_INTERVAL),
            NoGroups,
            DiskNeed::KeptAwake,
        )
        .with_retry_delay(RETRY_INTERVAL)
        .with_warning("failed to scrub the metadata; retrying");
        job.repeat(scrubber, |scrubber, _| {
            Box::pin(async move {
                let has_worked = scrubber.advance().await?;
                Ok(if has_worked {
                    Outcome::Done
                } else {
                    Outcome::StandBy
                })
            })
        })
        .await;
    });
}

impl Scrubber {
    /// Begins a pass if one is due, and continues the current one until it ends or the controls change. Returns
    /// whether there was work.
    async fn advance(&mut self) -> io::Result<bool> {
        let Some(database) = self
            .node
            .root()
            .map(|root| Arc::clone(root.tables().database()))
        else {
            return Ok(false);
        };
        let controls = self.controls();
        let period = controls
            .scrub_period_ms
            .map_or(self.period, Duration::from_millis);
        let request_ms = controls.scrub_requested.map_or(0, Timestamp::as_millis);
        let is_new = request_ms > self.position.request_ms || self.is_due(period);
        if !is_new && self.position.files.is_empty() {
            return Ok(false);
        }
        let mut files = self.live_files(&database).await?;
        if is_new {
            self.position.started_ms = self.node.clock().now().as_millis();
            self.position.request_ms = request_ms.max(self.position.request_ms);
            self.position.files = 0..files.last().map_or(0, |file| file.number) + 1;
        }
        files.retain(|file| file.number < self.position.files.end);
        let total: u64 = files.iter().map(|file| file.len).sum();
        files.retain(|file| file.number >= self.position.files.start);
        let rate = if self.position.request_ms > self.position.served_request_ms {
            RATES.1
        } else {
            // A pass takes a quarter of the period, and the next one begins after three quarters.
            (total / (period.as_secs() / 4).max(1)).clamp(RATES.0, RATES.1)
        };
        let mut done = total - files.iter().map(|file| file.len).sum::<u64>();
        self.publish();
        for file in files {
            self.node
                .update_scrub(|status| (status.done_bytes, status.total_bytes) = (done, total));
            self.check(&database, &file, rate).await?;
            done += file.len;
            self.position.files.start = file.number + 1;
            if !self.position.files.is_empty() {
                self.store().await;
                if self.controls() != controls {
                    return Ok(true);
                }
            }
        }
        self.position.files = 0..0;
        self.position.finished_ms = self.node.clock().now().as_millis();
        self.position.served_request_ms = self.position.request_ms;
        self.store().await;
        Ok(true)
    }

    fn is_due(&self, period: Duration) -> bool {
        let clock = self.node.clock();
        let is_late = match self.position.started_ms {
            0 => clock.monotonic() >= self.opened + FIRST_PASS_GRACE.min(period / 2),
            started_ms => {
                let age_ms = clock.now().as_millis().abs_diff(started_ms);
                Duration::from_millis(age_ms) >= period / 4 * 3
            }
        };
        is_late && !period.is_zero() && self.position.files.is_empty()
    }

    /// Returns the controls in this node's tables. Their damage must not keep the scrub from running.
    fn controls(&self) -> Controls {
        let read = |root: Arc<Group>| cairn_catalog::controls(&root.tables().latest()).ok();
        self.node.root().and_then(read).unwrap_or_default()
    }

    async fn live_files(&self, database: &Arc<Database>) -> io::Result<Vec<LiveFile>> {
        let node = Arc::clone(&self.node);
        let database = Arc::clone(database);
        on_thread(move || live_files(node.dir(), &database)).await?
    }

    /// Verifies one file at `rate` bytes per second, and handles its damage.
    async fn check(
        &mut self,
        database: &Arc<Database>,
        file: &LiveFile,
        rate: u64,
    ) -> io::Result<()> {
        let tasks = self.tasks.clone();
        let subject = file.clone();
        let counter = self
            .metrics
            .counter("cairn_meta_scrub_read_bytes_total", &[]);
        let mut unpaid = 0;
        let mut pace = move |len: u64| {
            counter.inc_by(len);
            unpaid += len;
            if unpaid >= rate / 20 {
                threads::sleep(Duration::from_millis(
                    std::mem::take(&mut unpaid) * 1000 / rate,
                ));
            }
            if tasks.is_stopping() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            Ok(())
        };
        let error = match on_thread(move || subject.verify(&mut pace)).await? {
            Ok(()) => return Ok(()),
            Err(error) => error,
        };
        let path = file.path.display();
        if self.tasks.is_stopping() {
            return std::future::pending().await;
        }
        if !self.is_live(database, file).await? {
            return Ok(());
        }
        if matches!(error, VerifyError::Unsupported) {
            tracing::warn!(%path, "the scrub skipped a metadata file with an unknown layout");
            return Ok(());
        }
        if !error.is_damage() {
            return Err(io::Error::other(format!("read {path}: {error}")));
        }
        if database.is_damaged() {
            return Ok(());
        }
        tracing::warn!(%path, %error, cause = file.kind.name(), "the scrub found a damaged metadata file");
        *self.position.found.entry(file.kind).or_default() += 1;
        self.store().await;
        if file.kind == FileKind::Log {
            // The write buffers still have the log's content, and their flush makes the file obsolete.
            let flushed = Arc::clone(database);
            if on_thread(move || flushed.flush()).await?.is_ok() && is_deleted(file).await {
                tracing::info!(%path, "replaced a damaged write-ahead log from memory");
                return Ok(());
            }
        }
        report_damage(&self.node, database, format!("Corruption: {path}: {error}")).await;
        self.publish();
        Ok(())
    }

    async fn is_live(&self, database: &Arc<Database>, file: &LiveFile) -> io::Result<bool> {
        let files = self.live_files(database).await?;
        Ok(files.iter().any(|live| live.path == file.path))
    }

    async fn store(&self) {
        let node = Arc::clone(&self.node);
        let position = self.position.clone();
        // Fails only while the process ends.
        let _ = on_thread(move || position.write(node.dir(), node.id())).await;
        self.publish();
    }

    /// Updates the node's status and the metrics from the position.
    fn publish(&self) {
        let position = &self.position;
        let node = self.node.id().to_string();
        self.node.update_scrub(|status| {
            status.is_running = !position.files.is_empty();
            status.finished_ms = position.finished_ms;
            status.served_request_ms = position.served_request_ms;
            status.found = position.found.values().sum();
        });
        let name = "cairn_meta_scrub_finished_time_seconds";
        let finished = self.metrics.gauge(name, &[("node", &node)]);
        finished.set(gauge_value(position.finished_ms / 1000));
        for (kind, count) in &position.found {
            let labels = [("node", node.as_str()), ("cause", kind.name())];
            let found = self
                .metrics
                .gauge("cairn_meta_scrub_damaged_files", &labels);
            found.set(gauge_value(*count));
        }
    }
}

/// Records the damage, so that the next start replaces the node. Stops the node if the others are a majority
/// without it. Otherwise the node goes on, because no request has needed the damaged bytes yet.
async fn report_damage(node: &Node, database: &Database, reason: String) {
    database.set_damaged();
    damage::record(node.dir(), &reason);
    let groups = node.groups();
    let sets: BTreeSet<_> = groups.iter().flat_map(|group| group.voter_sets()).collect();
    let mut is_spare = !sets.is_empty();
    for voters in sets {
        let others = voters.iter().filter(|voter| **voter != node.id().get());
        let calls = others.map(|voter| node.peers().identify(GroupId::ROOT, NodeId::new(*voter)));
        is_spare &= join_all(calls).await.iter().flatten().count() * 2 > voters.len();
    }
    if is_spare {
        node.failure().report_damage(reason);
    } else {
        let dir = node.dir().display();
        tracing::error!(%dir, reason, "the metadata is damaged and too few other copies are available to replace it: start the other metadata nodes, then restart this one; without other copies, see `cairn recover --help`");
    }
}

/// Whether RocksDB deletes an obsolete file within a few seconds.
async fn is_deleted(file: &LiveFile) -> bool {
    for _ in 0..10 {
        if !file.path.exists() {
            return true;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    false
}

async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    let done = threads::spawn_blocking(work).await;
    done.map_err(io::Error::other)
}
