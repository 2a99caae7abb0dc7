//! The thread that writes the Raft logs of all groups of the process.
//!
//! The thread writes all queued jobs as one batch, syncs once, and completes them. New jobs queue up during
//! the sync, so under load one sync serves many jobs.
//!
//! Write and sync are separate steps. A combined step would block all other writes to the database during the
//! sync, such as those of applied entries.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_runtime::metrics::{Counter, Histogram, Timer};
use cairn_runtime::threads::{self, JoinHandle};
use openraft::storage::IOFlushed;
use rocksdb::WriteBatch;
use tokio::sync::{mpsc, oneshot};

use super::entry_key;
use super::tail::Tail;
use crate::consensus::{LogId, TypeConfig, Vote};
use crate::database::{AccessError, Database, GroupRow, batch_for, row_key};
use crate::failure::FailureCell;
use crate::service::messages::Stored;
use crate::watermark::{Position, Watermark};
use cairn_runtime::error_chain;

/// Maximum number of queued jobs. Senders wait while the queue is full.
const QUEUE_LEN: usize = 1024;

/// Length in bytes at which a batch is complete.
const BATCH_LEN: usize = 16 * 1024 * 1024;

/// Bytes that the key and the lengths of an entry take in a batch, rounded up.
const ROW_OVERHEAD_LEN: usize = 24;

/// Change of a log that must become durable.
pub(super) enum Job {
    /// Appends entries: pairs of index and encoded entry.
    Append {
        group: u16,
        rows: Vec<(u64, Bytes)>,
        tail: Arc<Tail>,
        epoch: u64,
        done: IOFlushed<TypeConfig>,
    },
    /// Stores a vote.
    Vote {
        group: u16,
        vote: Vote,
        done: Completion,
    },
    /// Deletes the entries at index `log_len` and above.
    Truncate { group: u16, log_len: u64 },
    /// Deletes the entries up to `log_id`.
    Purge {
        group: u16,
        log_id: LogId,
        done: Completion,
    },
}

type Completion = oneshot::Sender<io::Result<()>>;

/// Creates the channel on which a job's result is returned.
pub(super) fn completion() -> (Completion, oneshot::Receiver<io::Result<()>>) {
    oneshot::channel()
}

/// Waits for the result of a job.
///
/// # Errors
/// When the job failed or the writer has stopped.
pub(super) async fn completed(done: oneshot::Receiver<io::Result<()>>) -> io::Result<()> {
    done.await.unwrap_or_else(|_| Err(stopped()))
}

fn stopped() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the log writer has stopped")
}

/// Handle for queueing jobs on the writer thread. The thread stops when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Writer {
    jobs: mpsc::Sender<Job>,
}

pub(crate) struct WriterCounters {
    pub(crate) syncs: Counter,
    /// Bytes of appended entries.
    pub(crate) bytes: Counter,
    /// Time to write and sync a batch.
    pub(crate) sync_seconds: Histogram,
}

impl Writer {
    /// Starts the writer thread.
    ///
    /// # Errors
    /// When the operating system refuses to start a thread.
    pub(crate) fn start(
        database: Arc<Database>,
        watermark: Watermark,
        counters: WriterCounters,
        failure: FailureCell,
    ) -> io::Result<(Self, JoinHandle<()>)> {
        let (jobs, queue) = mpsc::channel(QUEUE_LEN);
        let mut worker = WriterThread {
            database,
            watermark,
            counters,
            failure,
            failed: None,
        };
        let thread = threads::spawn("meta-log", move || worker.run(queue))?;
        Ok((Self { jobs }, thread))
    }

    /// Queues a job. Jobs run in order.
    pub(super) async fn send(&self, job: Job) -> io::Result<()> {
        self.jobs.send(job).await.map_err(|_| stopped())
    }
}

struct WriterThread {
    database: Arc<Database>,
    watermark: Watermark,
    counters: WriterCounters,
    failure: FailureCell,
    /// Reason why a write failed. After a failed sync the contents of the disk are unknown, so nothing more
    /// is written.
    failed: Option<String>,
}

impl WriterThread {
    fn run(&mut self, mut queue: mpsc::Receiver<Job>) {
        while let Some(first) = threads::wait(queue.recv()) {
            let mut len = job_len(&first);
            let mut jobs = vec![first];
            while len < BATCH_LEN
                && let Ok(job) = queue.try_recv()
            {
                len += job_len(&job);
                jobs.push(job);
            }
            if self.failed.is_none()
                && let Err(error) = self.write(&jobs)
            {
                let reason = format!("write the Raft log: {}", error_chain(&error));
                self.failure.report(reason.clone());
                self.failed = Some(reason);
            }
            if self.failed.is_none() {
                // The watermark is updated once for the whole batch. With one update per job, the watermark's
                // thread could persist a length that a later truncation in this batch has already undone, and
                // the log would look damaged.
                self.watermark
                    .update(|positions| jobs.iter().for_each(|job| advance(job, positions)));
            }
            for job in jobs {
                self.complete(job);
            }
        }
        self.watermark.close();
    }

    fn write(&self, jobs: &[Job]) -> Result<(), AccessError> {
        let _operation = self.database.begin_operation();
        // Returns at once. A simulation lets the disk hang here, because no lock is held.
        threads::sleep(std::time::Duration::ZERO);
        // Updates the free space for `space::admit`, and releases ballast if the disk has just filled up.
        self.database.space().measure();
        let mut batch = batch_for(jobs.iter().map(job_len));
        for job in jobs {
            self.add(job, &mut batch)?;
        }
        let _timer = Timer::start(&self.counters.sync_seconds);
        self.database.write(batch)?;
        self.database.sync()?;
        self.counters.syncs.inc();
        Ok(())
    }

    fn add(&self, job: &Job, batch: &mut WriteBatch) -> Result<(), AccessError> {
        let log = self.database.log_family();
        let rows = self.database.default_family();
        match job {
            Job::Append { group, rows, .. } => {
                for (index, row) in rows {
                    self.counters
                        .bytes
                        .inc_by(u64::try_from(row.len()).unwrap_or(u64::MAX));
                    batch.put_cf(&log, entry_key(*group, *index), row);
                }
            }
            Job::Vote { group, vote, .. } => {
                batch.put_cf(&rows, row_key(*group, GroupRow::Vote), vote.to_stored());
            }
            Job::Truncate { group, log_len } => {
                // The watermark is lowered before the entries are deleted. Otherwise the log would look
                // damaged after a crash in between.
                self.watermark
                    .lower(*group, *log_len)
                    .map_err(AccessError::Watermark)?;
                let from = entry_key(*group, *log_len);
                let to = entry_key(*group, u64::MAX);
                batch.delete_range_cf(&log, from, to);
            }
            Job::Purge { group, log_id, .. } => {
                let from = entry_key(*group, 0);
                let to = entry_key(*group, log_id.index + 1);
                batch.delete_range_cf(&log, from, to);
                batch.put_cf(&rows, row_key(*group, GroupRow::Purged), log_id.to_stored());
            }
        }
        Ok(())
    }

    fn complete(&self, job: Job) {
        let result = || match &self.failed {
            Some(reason) => Err(io::Error::other(reason.clone())),
            None => Ok(()),
        };
        match job {
            Job::Append {
                rows,
                tail,
                epoch,
                done,
                ..
            } => {
                if let (None, Some((last, _))) = (&self.failed, rows.last()) {
                    tail.set_durable(last + 1, epoch);
                }
                done.io_completed(result());
            }
            // The receiver may have been dropped.
            Job::Vote { done, .. } | Job::Purge { done, .. } => drop(done.send(result())),
            Job::Truncate { .. } => {}
        }
    }
}

/// Updates the durable positions after a job.
fn advance(job: &Job, positions: &mut BTreeMap<u16, Position>) {
    match job {
        Job::Append { group, rows, .. } => {
            if let Some((last, _)) = rows.last() {
                let position = positions.entry(*group).or_default();
                position.log_len = position.log_len.max(last + 1);
            }
        }
        Job::Vote { group, vote, .. } => {
            let leader = vote.leader_id;
            positions.entry(*group).or_default().vote =
                (leader.term, leader.node_id, vote.committed);
        }
        Job::Truncate { group, log_len } => {
            let position = positions.entry(*group).or_default();
            position.log_len = position.log_len.min(*log_len);
        }
        Job::Purge { group, log_id, .. } => {
            let position = positions.entry(*group).or_default();
            position.log_len = position.log_len.max(log_id.index + 1);
        }
    }
}

fn job_len(job: &Job) -> usize {
    match job {
        Job::Append { rows, .. } => rows
            .iter()
            .map(|(_, row)| row.len() + ROW_OVERHEAD_LEN)
            .sum(),
        Job::Vote { .. } | Job::Truncate { .. } | Job::Purge { .. } => 64,
    }
}
