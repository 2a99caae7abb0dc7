//! Background tasks that measure a node's disk, report its state, and free space.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Metrics, Mutex, Tasks, threads};

use super::reclaim::reclaim;
use super::sweep::Sweeper;
use crate::database::{AccessError, Database, WriteStalls};
use crate::node::Node;
use crate::service::{DiskStatus, RowSpace};

/// Interval of the measurements. The log writer also measures before each write.
const MEASURE_INTERVAL: Duration = Duration::from_millis(500);

/// Shortest pause between two attempts to free space.
const RECLAIM_INTERVAL: Duration = Duration::from_millis(500);

/// Longest pause between two attempts to free space.
const MAX_RECLAIM_INTERVAL: Duration = Duration::from_secs(10);

/// Starts measuring and freeing space, in separate tasks, because freeing may take minutes.
pub(crate) fn start(node: &Arc<Node>, tasks: &Tasks, metrics: &Metrics) {
    tasks.spawn_essential(
        "meta disk",
        measure_forever(Arc::clone(node), metrics.clone()),
    );
    tasks.spawn_essential("meta reclaim", reclaim_forever(Arc::clone(node)));
}

/// States of the metadata's disk that were published last.
#[derive(Default)]
struct PublishedSpace {
    was_full: bool,
    was_crowded: bool,
    stalls: WriteStalls,
}

impl PublishedSpace {
    /// Sets the gauges to the last measurement, and logs changes of the state.
    fn update(&mut self, node: &Node, stalls: Option<WriteStalls>, metrics: &Metrics) {
        let label = node.id().to_string();
        let earlier = self.stalls;
        self.stalls = stalls.unwrap_or(earlier);
        self.stalls.publish(earlier, &label, metrics);
        let disk = node.space().status();
        let rows = disk.rows.unwrap_or_default();
        for (name, value) in [
            ("cairn_meta_disk_size_bytes", disk.size_bytes),
            ("cairn_meta_disk_available_bytes", disk.available_bytes),
            ("cairn_meta_disk_reserve_bytes", disk.reserve_bytes),
            ("cairn_meta_disk_full", u64::from(disk.is_full)),
            ("cairn_meta_disk_crowded", u64::from(rows.is_crowded)),
            ("cairn_meta_rows_bytes", rows.used_bytes),
        ] {
            let gauge = metrics.gauge(name, &[("node", &label)]);
            gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
        }
        if disk.is_full != self.was_full {
            self.was_full = disk.is_full;
            if node.space().is_in_memory() {
                log_memory_change(&disk);
            } else {
                log_change(&disk);
            }
        }
        if rows.is_crowded != self.was_crowded {
            self.was_crowded = rows.is_crowded;
            log_crowding(&disk.directory, &rows);
        }
    }
}

async fn measure_forever(node: Arc<Node>, metrics: Metrics) {
    let mut published = PublishedSpace::default();
    published.update(&node, None, &metrics);
    let job = Job::new(
        "measure the metadata",
        Interval::Beat(MEASURE_INTERVAL),
        NoGroups,
        DiskNeed::Awake,
    )
    .with_warning("failed to measure the metadata");
    job.repeat(
        (node, metrics, published),
        |(node, metrics, published), _| {
            Box::pin(async move {
                let measure = |database: &Database| {
                    database.space().set_usage(database.usage()?);
                    database.space().measure();
                    database.space().adjust_ballast();
                    database.write_stalls()
                };
                let measured = on_database(node, measure).await;
                node.space()
                    .record_crowding(is_peer_crowded(node), node.clock().monotonic());
                let stalls = measured.as_ref().ok().copied().flatten();
                published.update(node, stalls, metrics);
                measured?;
                Ok(Outcome::Done)
            })
        },
    )
    .await;
}

/// Whether another voter of the root group has reported a crowded disk. These voters store every group.
fn is_peer_crowded(node: &Node) -> bool {
    let voters = node.root().map(|root| root.voter_sets());
    let mut voters = voters.into_iter().flatten().flatten();
    voters.any(|voter| node.peers().rooms().is_crowded(voter))
}

fn log_crowding(directory: &str, rows: &RowSpace) {
    let RowSpace {
        used_bytes,
        room_bytes,
        ..
    } = rows;
    if rows.is_crowded {
        tracing::info!(
            directory,
            used_bytes,
            room_bytes,
            "the metadata has passed meta.inline_percent of its space: new small objects go to the storage disks"
        );
    } else {
        tracing::info!(directory, "the metadata has room for small objects again");
    }
}

fn log_change(disk: &DiskStatus) {
    let DiskStatus {
        directory,
        available_bytes,
        reserve_bytes,
        ..
    } = disk;
    if disk.is_full {
        tracing::warn!(
            directory,
            available_bytes,
            reserve_bytes,
            "the metadata disk is full: new data is refused until space is freed or the disk is enlarged"
        );
    } else {
        tracing::info!(
            directory,
            available_bytes,
            "the metadata disk has room again"
        );
    }
}

fn log_memory_change(memory: &DiskStatus) {
    if memory.is_full {
        tracing::warn!(
            capacity_bytes = memory.size_bytes,
            "the memory is full, so new data is refused: delete objects, or restart with a higher memory limit"
        );
    } else {
        tracing::info!("the memory has room for new data again");
    }
}

async fn reclaim_forever(node: Arc<Node>) {
    let sweeper = Arc::new(Mutex::new(Sweeper::new(Arc::clone(node.clock()))));
    let job = Job::new(
        "compact the metadata",
        Interval::Beat(RECLAIM_INTERVAL),
        NoGroups,
        DiskNeed::Awake,
    )
    .with_retry_delay(MAX_RECLAIM_INTERVAL)
    .with_warning("failed to free space on the metadata disk");
    job.repeat((node, sweeper), |(node, sweeper), run| {
        Box::pin(async move {
            let started = node.clock().monotonic();
            let log_len = node
                .groups()
                .iter()
                .map(|group| group.log_sizes().total())
                .sum();
            let sweeper = Arc::clone(sweeper);
            // Both start compactions. They take turns, because each counts on all the free space.
            let work = move |database: &Database| {
                reclaim(database, log_len)?;
                sweeper.lock().step(database)
            };
            on_database(node, work).await?;
            // Pauses for as long as the work took, so that requests get their share of disk and CPU.
            let duration = node.clock().monotonic().saturating_sub(started);
            if duration > RECLAIM_INTERVAL {
                run.wait_next(Interval::Pause(duration.min(MAX_RECLAIM_INTERVAL)));
            }
            Ok(Outcome::Done)
        })
    })
    .await;
}

/// Runs blocking work on the database, unless the node has no groups. If the caller is dropped, the work
/// continues until the database stops its background work.
async fn on_database<T: Send + 'static>(
    node: &Node,
    work: impl FnOnce(&Database) -> Result<T, AccessError> + Send + 'static,
) -> Result<Option<T>, AccessError> {
    let Some(database) = node.root().map(|root| Arc::clone(root.tables().database())) else {
        return Ok(None);
    };
    match threads::spawn_blocking(move || work(&database)).await {
        Ok(result) => result.map(Some),
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down.
        Err(_) => Ok(None),
    }
}
