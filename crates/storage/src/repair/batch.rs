//! Rebuilds many shards of one stripe each: one sweep of each source, and one sync of the target.
//!
//! Only the first choice of sources is read in batches. A cell that does not arrive that way, because it is
//! damaged, is obtained as for a single shard.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use cairn_cluster_client::shards::{Rebuilt, RequestedCell, SOURCE_CELLS_LEN_MAX, SourceCell};
use cairn_erasure::ShardRoot;
use cairn_runtime::{Tasks, timer_now};
use cairn_types::id::DiskId;
use futures::future::join_all;
use futures::{StreamExt, stream};

use super::{Attempt, DiskAccess, Order, RebuildError, Repair, Source, in_time, take_pause};
use crate::shards::{FULL_SHARE, Shards};

/// Number of shards of a batch that are looked up or decoded at the same time.
const CONCURRENCY: usize = 16;

/// Time after which cells that wait for their disk no longer count as memory, so that a disk that hangs does not
/// stop the rebuilds on other disks.
const WRITE_GRACE: Duration = Duration::from_secs(2);

/// Request to one source disk.
struct SourceRead {
    disk: DiskId,
    access: DiskAccess,
    cells: Vec<RequestedCell>,
    /// For each cell, the positions of its attempt, and of the source in that attempt.
    receivers: Vec<(usize, usize)>,
    len: usize,
}

impl Repair {
    /// Like `rebuild` for each order, with the entry of `sources` at its position. The orders are for `disk`,
    /// have one stripe, and need at most `BATCH_LEN_MAX` of memory together.
    pub(crate) async fn rebuild_batch(
        &self,
        disk: &Shards,
        orders: &[Order],
        sources: Vec<Vec<Source>>,
        tasks: &Tasks,
    ) -> Result<Vec<Result<Rebuilt, RebuildError>>, RebuildError> {
        let mut beginning = Vec::new();
        for (order, sources) in orders.iter().zip(sources) {
            beginning.push(self.begin(order, sources));
        }
        let begun: Vec<_> =
            in_time(stream::iter(beginning).buffered(CONCURRENCY).collect()).await?;
        let mut results: Vec<_> = orders.iter().map(|_| Ok(Rebuilt::default())).collect();
        let mut attempts = Vec::new();
        let mut open = Vec::new();
        for (begun, result) in begun.into_iter().zip(&mut results) {
            match begun {
                Ok(None) => {}
                Ok(Some(attempt)) => {
                    attempts.push(attempt);
                    open.push(result);
                }
                Err(error) => *result = Err(error),
            }
        }
        for (result, outcome) in open
            .into_iter()
            .zip(self.complete(disk, attempts, tasks).await?)
        {
            *result = outcome;
        }
        Ok(results)
    }

    /// Reads, decodes and writes the shards, and then takes the pause that the disks demand.
    async fn complete(
        &self,
        disk: &Shards,
        mut attempts: Vec<Attempt<'_>>,
        tasks: &Tasks,
    ) -> Result<Vec<Result<Rebuilt, RebuildError>>, RebuildError> {
        let Some(first) = attempts.first() else {
            return Ok(Vec::new());
        };
        in_time(first.writer.await_room()).await??;
        let len: usize = attempts.iter().map(|one| one.order.stripe_len()).sum();
        let memory = self
            .memory
            .acquire_many(u32::try_from(len).expect("at most BATCH_LEN_MAX"));
        let mut memory = memory.await.expect("the semaphore is never closed");
        let share_percent = attempts.iter().map(|one| self.share_for(one.order)).max();
        let share_percent = share_percent.unwrap_or(FULL_SHARE);
        let is_move = attempts.iter().all(|one| one.sources.has_copy_elsewhere());
        let reading = self.read_ahead(&mut attempts, share_percent, tasks);
        if is_move {
            // See `fetch_cell`. The pause after the write covers this time.
            disk.paced(share_percent, reading).await;
        } else {
            reading.await;
        }
        let filling: Vec<_> = attempts.iter_mut().map(fill).collect();
        let mut results: Vec<_> = stream::iter(filling).buffered(CONCURRENCY).collect().await;
        let mut writers = Vec::new();
        let mut causes = Vec::new();
        let mut held_len = 0;
        let mut resume_at = timer_now();
        for (attempt, result) in attempts.into_iter().zip(&results) {
            resume_at = resume_at.max(attempt.sources.resume_at());
            if result.is_ok() {
                held_len += attempt.order.cell_len;
                causes.push(attempt.cause.given(&attempt.sources));
                writers.push(attempt.writer);
            }
        }
        // The next batch reads while this one writes.
        drop(memory.split(len - held_len));
        let mut writing = pin!(disk.paced(share_percent, disk.finish_batch(writers)));
        let prompt = tokio::time::timeout(WRITE_GRACE, &mut writing).await;
        drop(memory);
        let (written, pause) = match prompt {
            Ok(done) => done,
            Err(_) => in_time(writing).await?,
        };
        let filled = results.iter_mut().filter(|result| result.is_ok());
        for ((result, written), cause) in filled.zip(written).zip(causes) {
            if let Err(error) = written {
                *result = Err(error.into());
            } else if let Ok(rebuilt) = result {
                self.written_bytes.inc_by(rebuilt.written_bytes);
                cause.counter(&self.metrics).inc();
            }
        }
        take_pause(pause.max(resume_at.saturating_duration_since(timer_now()))).await;
        Ok(results)
    }

    /// Gives each attempt the cells of its first choice of sources.
    async fn read_ahead(&self, attempts: &mut [Attempt<'_>], share_percent: u8, tasks: &Tasks) {
        let reads = plan_reads(attempts);
        let mut replies = Vec::new();
        for read in &reads {
            replies.push(self.read_cells(read, share_percent, tasks));
        }
        for (read, reply) in reads.iter().zip(join_all(replies).await) {
            let mut cells = reply.map(Vec::into_iter);
            for &(attempt, source) in &read.receivers {
                let attempt = attempts
                    .get_mut(attempt)
                    .expect("planned for these attempts");
                let sources = &mut attempt.sources;
                match cells.as_mut().map(Iterator::next) {
                    Ok(Some(cell)) => sources.supply(source, Ok(cell)),
                    Ok(None) => {}
                    Err(reason) => sources.supply(source, Err(reason.clone())),
                }
            }
        }
    }

    /// Returns the cells, or the reason why the disk is unreachable. Returns no cells if they have to be read
    /// one by one.
    async fn read_cells(
        &self,
        read: &SourceRead,
        share_percent: u8,
        tasks: &Tasks,
    ) -> Result<Vec<SourceCell>, String> {
        match (&read.access, &self.peers) {
            (DiskAccess::Local(disk), _) => disk
                .read_batch(read.cells.clone(), share_percent, tasks)
                .await
                .map_err(|error| error.to_string()),
            (DiskAccess::Remote, Some(peers)) => {
                let cells = peers.read_source_cells(read.disk, &read.cells, share_percent);
                cells.await.map_err(|error| error.to_string())
            }
            (DiskAccess::Remote, None) | (DiskAccess::Closed(_), _) => Ok(Vec::new()),
        }
    }
}

/// Sorts the needed cells by their disks, into requests whose replies fit into one message.
fn plan_reads(attempts: &[Attempt<'_>]) -> Vec<SourceRead> {
    let mut open = BTreeMap::new();
    let mut reads = Vec::new();
    for (at, Attempt { order, sources, .. }) in attempts.iter().enumerate() {
        for (position, source) in sources.first_choice() {
            let empty = || SourceRead {
                disk: source.shard.disk,
                access: source.access.clone(),
                cells: Vec::new(),
                receivers: Vec::new(),
                len: 0,
            };
            let read = open.entry(source.shard.disk).or_insert_with(empty);
            if read.len + order.cell_len > SOURCE_CELLS_LEN_MAX {
                reads.push(std::mem::replace(read, empty()));
            }
            read.len += order.cell_len;
            read.receivers.push((at, position));
            read.cells.push(RequestedCell {
                blob: order.blob,
                shard: source.shard.shard,
                root: source.shard.root,
                cell_len: order.cell_len,
            });
        }
    }
    reads.extend(open.into_values());
    reads
}

/// Obtains the only cell of a shard, and passes it to the shard's writer if it gives the expected root.
async fn fill(attempt: &mut Attempt<'_>) -> Result<Rebuilt, RebuildError> {
    let (data, hashes) = attempt.sources.cell(0).await?;
    let mut root = ShardRoot::new();
    root.update(&hashes);
    if root.finish() != attempt.order.target.root {
        return Err(RebuildError::WrongRoot);
    }
    let written_bytes = data.len() as u64;
    attempt.writer.write_cell(0, data, hashes).await?;
    Ok(Rebuilt {
        read_bytes: attempt.sources.read_bytes(),
        written_bytes,
    })
}
