//! Decodes the commands of a batch and reads their rows on other threads, before their turn.
//!
//! The number of threads follows the time that this took before: one for dozens of commands whose rows are in memory,
//! and one for each command if the reads wait for a disk. Nothing depends on the preparation. A command that lacks it
//! is decoded in its turn, and any error is found then.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_schema::decode_command;
use cairn_types::namespace::Command;
use openraft::Instant;

use super::apply_threads::{ApplyThreads, Job};
use super::row_cache::{CachedRows, RowCache};
use super::tables::Tables;
use crate::consensus::RaftInstant;

/// Amount of work for which it pays to wake a thread.
const JOB_INTERVAL: Duration = Duration::from_micros(500);

/// Limit on the rows that all jobs of a batch keep, in bytes.
const ROWS_LEN: usize = 4 * 1024 * 1024;

/// Moving average of the time that the preparation of one command takes, in nanoseconds.
#[derive(Default)]
pub(super) struct PreparationTime(AtomicU64);

impl PreparationTime {
    fn record(&self, elapsed: Duration, count: usize) {
        let each = elapsed.as_nanos() / count.max(1) as u128;
        let each = u64::try_from(each).unwrap_or(u64::MAX);
        let average = self.0.load(Ordering::Relaxed);
        self.0.store(average / 4 * 3 + each / 4, Ordering::Relaxed);
    }

    fn of(&self, count: usize) -> Duration {
        let each = self.0.load(Ordering::Relaxed);
        Duration::from_nanos(each.saturating_mul(count as u64))
    }
}

/// Result of preparing consecutive entries.
struct PreparedEntries {
    commands: Vec<Option<Command>>,
    rows: CachedRows,
}

/// Consecutive entries whose preparation has not been used yet.
enum PendingEntries {
    Running(Job<PreparedEntries>),
    /// Work that is left to the applying thread.
    Deferred(Box<dyn FnOnce() -> PreparedEntries>),
}

/// Commands of a batch in order.
#[derive(Default)]
pub(super) struct Preparation {
    pending: VecDeque<PendingEntries>,
    ready: std::vec::IntoIter<Option<Command>>,
    /// Whether rows were written that the caller no longer hides.
    is_outdated: bool,
}

impl Preparation {
    /// Starts to prepare a batch. `commands` has an item for each entry, which is `None` if there is nothing to do.
    pub(super) fn start(
        threads: &ApplyThreads,
        tables: &Arc<Tables>,
        time: &Arc<PreparationTime>,
        commands: &[Option<Bytes>],
    ) -> Self {
        let jobs = job_count(time.of(commands.len()), commands.len(), threads.count());
        let chunks = commands.chunks(commands.len().div_ceil(jobs).max(1));
        let pending = chunks.map(|commands| {
            let commands = commands.to_vec();
            let tables = Arc::clone(tables);
            let time = Arc::clone(time);
            let work = move || prepare(&tables, commands, ROWS_LEN / jobs, &time);
            let started = if jobs > 1 {
                threads.try_start(work)
            } else {
                Err(work)
            };
            match started {
                Ok(job) => PendingEntries::Running(job),
                Err(work) => PendingEntries::Deferred(Box::new(work)),
            }
        });
        Self {
            pending: pending.collect(),
            ..Self::default()
        }
    }

    /// Returns the command of the next entry if it has been decoded, and adds its rows to `cache`. Blocks.
    pub(super) fn next_command(&mut self, cache: &RowCache<'_>) -> io::Result<Option<Command>> {
        if self.ready.len() == 0
            && let Some(pending) = self.pending.pop_front()
        {
            let prepared = match pending {
                PendingEntries::Running(job) => job.join()?,
                PendingEntries::Deferred(work) => work(),
            };
            if !self.is_outdated {
                cache.add(prepared.rows);
            }
            self.ready = prepared.commands.into_iter();
        }
        Ok(self.ready.next().flatten())
    }

    /// Gives up the rows of the remaining commands, because they may be older than the tables.
    pub(super) fn discard_rows(&mut self) {
        self.is_outdated = true;
    }
}

/// Returns the number of jobs for `commands` whose preparation takes `work` in all.
fn job_count(work: Duration, commands: usize, threads: usize) -> usize {
    let jobs = usize::try_from(work.as_nanos() / JOB_INTERVAL.as_nanos()).unwrap_or(usize::MAX);
    // Half of the threads are left for writes and for other groups.
    jobs.min(commands).min(threads / 2).max(1)
}

fn prepare(
    tables: &Tables,
    commands: Vec<Option<Bytes>>,
    rows_len: usize,
    time: &PreparationTime,
) -> PreparedEntries {
    let started = RaftInstant::now();
    let view = tables.latest();
    let cache = RowCache::new(&view, rows_len);
    let commands = commands.into_iter().map(|encoded| {
        let command = decode_command(encoded?).ok()?;
        if !cache.is_full() {
            cairn_catalog::read_ahead(&cache, &command).ok()?;
        }
        Some(command)
    });
    let commands: Vec<_> = commands.collect();
    time.record(started.elapsed(), commands.len());
    let rows = cache.into_rows();
    PreparedEntries { commands, rows }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_reads_get_more_threads() {
        for (each_us, commands, threads, jobs) in [
            (15, 16, 64, 1),
            (15, 256, 64, 7),
            (15, 256, 8, 4),
            (10_000, 16, 64, 16),
            (10_000, 256, 64, 32),
            (10_000, 256, 1, 1),
        ] {
            let work = Duration::from_micros(each_us * commands as u64);
            assert_eq!(job_count(work, commands, threads), jobs);
        }
    }
}
