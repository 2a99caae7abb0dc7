//! Reads and writes of many small shards at once, for rebuilds.
//!
//! The shards of all placement groups lie interleaved in the segments. The targets of a rebuild therefore need
//! neighbouring cells at almost the same time, and their requests are served by one sweep of the disk.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::shards::{BATCH_SHARDS_MAX, RequestedCell, SourceCell};
use cairn_runtime::{Mutex, Tasks, timer_now};
use futures::future::join_all;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::{OutOfService, ShardWriter, Shards, WriteError};

/// Maximum length of the cells of one sweep, in bytes.
const SWEEP_LEN_MAX: usize = 16 << 20;

/// Longest wait for further requests. Below it, a disk waits a quarter of the time of its last sweep.
const GATHER_TIMEOUT: Duration = Duration::from_millis(30);

/// Time after which a request fails. A sweep with one seek for each cell takes about 5 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Requests for cells that wait for the next sweep of a disk.
#[derive(Debug, Default)]
pub(super) struct BatchReads {
    waiting: Mutex<VecDeque<BatchRead>>,
    /// Duration of the last sweep. Locked while a sweep runs.
    last_sweep: tokio::sync::Mutex<Duration>,
}

#[derive(Debug)]
struct BatchRead {
    cells: Vec<RequestedCell>,
    share_percent: u8,
    arrived_at: Instant,
    reply: oneshot::Sender<Vec<SourceCell>>,
}

impl Shards {
    /// Reads cells in disk order, together with those of concurrent calls. Returns them in the order of `cells`;
    /// one that is missing, damaged or too long has no data.
    pub(crate) async fn read_batch(
        self: &Arc<Self>,
        cells: Vec<RequestedCell>,
        share_percent: u8,
        tasks: &Tasks,
    ) -> Result<Vec<SourceCell>, OutOfService> {
        let (reply, result) = oneshot::channel();
        self.batch_reads.waiting.lock().push_back(BatchRead {
            cells,
            share_percent,
            arrived_at: timer_now(),
            reply,
        });
        // A sweep has a task of its own, because it also serves other callers than this one.
        let shards = Arc::clone(self);
        tasks.spawn("read for rebuilds", async move {
            shards.serve_batch_reads().await;
        });
        let result = timeout(REQUEST_TIMEOUT, result)
            .await
            .ok()
            .and_then(Result::ok);
        result.ok_or_else(|| OutOfService("the disk does not respond".to_owned()))
    }

    /// Completes shards of this disk that have one cell each, with one sync.
    pub(crate) async fn finish_batch(
        &self,
        mut writers: Vec<ShardWriter>,
    ) -> Vec<Result<(), WriteError>> {
        let Some(chosen) = writers.first().map(|first| first.writer) else {
            return Vec::new();
        };
        let shards = writers.iter_mut().map(|writer| {
            assert_eq!(writer.next_stripe, 1, "no cell is in a segment yet");
            writer.writer = chosen;
            let cell = writer.held.take().expect("a writer holds its last cell");
            (writer.sequence, cell, writer.root.finish())
        });
        let shards = shards.collect();
        let segment_writer = self.writers.get(chosen).expect("chosen among the writers");
        let replies = join_all(segment_writer.finish_all(shards).await).await;
        let results = writers.iter_mut().zip(replies).map(|(writer, reply)| {
            reply.map_err(|_| OutOfService("the disk was closed".to_owned()))??;
            writer.is_open = false;
            Ok(())
        });
        results.collect()
    }

    /// Runs one sweep, which serves at least the oldest waiting request.
    async fn serve_batch_reads(&self) {
        let mut last_sweep = self.batch_reads.last_sweep.lock().await;
        let newest = self
            .batch_reads
            .waiting
            .lock()
            .back()
            .map(|read| read.arrived_at);
        let Some(newest) = newest else {
            return;
        };
        tokio::time::sleep_until(newest + GATHER_TIMEOUT.min(*last_sweep / 4)).await;
        let reads = take_sweep(&mut self.batch_reads.waiting.lock());
        let Some(share_percent) = reads.first().map(|read| read.share_percent) else {
            return;
        };
        let cells = reads.iter().flat_map(|read| &read.cells);
        let cells = cells.map(|cell| super::SourceCell {
            blob: cell.blob,
            shard: cell.shard,
            root: cell.root,
            stripe: 0,
        });
        let cells = cells.collect();
        let started = timer_now();
        let reading = self.paced(share_percent, self.read_sources(cells));
        let Ok((results, pause)) = timeout(REQUEST_TIMEOUT, reading).await else {
            return;
        };
        *last_sweep = timer_now() - started;
        let mut results = results.into_iter();
        for read in reads {
            let cells = read.cells.iter().zip(&mut results).map(|(wanted, result)| {
                let (data, frame_hashes) = match result {
                    Ok(cell) if cell.data.len() <= wanted.cell_len => (cell.data, cell.hashes),
                    _ => (Bytes::new(), Bytes::new()),
                };
                SourceCell {
                    data,
                    frame_hashes,
                    pause,
                }
            });
            // Sending fails if the caller was cancelled.
            drop(read.reply.send(cells.collect()));
        }
    }
}

/// Removes the oldest requests that fit into one sweep.
fn take_sweep(waiting: &mut VecDeque<BatchRead>) -> Vec<BatchRead> {
    waiting.retain(|read| !read.reply.is_closed());
    let share_percent = waiting.front().map(|read| read.share_percent);
    let mut count = 0;
    let mut len = 0;
    let fitting = waiting.iter().take_while(|read| {
        let is_first = count == 0;
        count += read.cells.len();
        len += read.cells.iter().map(|cell| cell.cell_len).sum::<usize>();
        let fits = count <= BATCH_SHARDS_MAX && len <= SWEEP_LEN_MAX;
        is_first || (fits && Some(read.share_percent) == share_percent)
    });
    let end = fitting.count();
    waiting.drain(..end).collect()
}
