//! Raft log of one group, behind openraft's storage traits.
//!
//! When `append` returns, the new entries are in memory and can be read, but they are not durable yet.
//! `writer` makes them durable, together with the pending entries of all other groups of the process, and
//! then informs openraft. Entries stay in memory at least until they are durable. Older ones are read from
//! RocksDB.

mod sizes;
mod tail;
mod writer;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::Stream;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use rocksdb::ReadOptions;

use crate::blocking::{blocking, return_to_worker};
use crate::consensus::{Entry, LogId, TypeConfig, Vote};
use crate::database::{AccessError, Database, GroupRow};
use crate::service::messages::{Stored, entry_len};

use tail::{Tail, TailLimits};
use writer::Job;

pub(crate) use sizes::{LogSizes, plan_purge};
pub(crate) use tail::LogEnds;
pub(crate) use writer::{Writer, WriterCounters};

/// Size limit in bytes for one read of log entries, which are then sent in one message or applied in one
/// step. The entry that reaches the limit is still included. The result fits into the largest message of every
/// release.
const READ_LEN: usize = 1024 * 1024;

/// Raft log of one group. Clones share the same log, and openraft uses them as log readers.
#[derive(Clone)]
pub(crate) struct GroupLog {
    group: u16,
    tail: Arc<Tail>,
    database: Arc<Database>,
    writer: Writer,
    /// Whether the stored vote is read as one that no leader has won.
    forgets_leader: bool,
}

fn entry_key(group: u16, index: u64) -> [u8; 10] {
    let mut key = [0; 10];
    let (prefix, suffix) = key.split_at_mut(2);
    prefix.copy_from_slice(&group.to_be_bytes());
    suffix.copy_from_slice(&index.to_be_bytes());
    key
}

impl GroupLog {
    /// Opens the log as stored in the database.
    ///
    /// # Errors
    /// When the log cannot be read or decoded.
    pub(crate) fn recover(
        group: u16,
        database: Arc<Database>,
        writer: Writer,
    ) -> Result<Self, AccessError> {
        let ends = stored_ends(&database, group)?;
        let from = entry_key(group, 0);
        let to = entry_key(group, u64::MAX);
        let len = database.log_len(&from, &to);
        let resources = database.space().resources();
        let limits = TailLimits {
            applied_len: resources.log_tail_len(),
            unapplied_len: resources.unapplied_len(),
        };
        Ok(Self {
            group,
            tail: Arc::new(Tail::new(ends, len, limits)),
            database,
            writer,
            forgets_leader: false,
        })
    }

    /// Returns a log with which a starting replica may vote at once. Otherwise it first waits for the lease of its
    /// former leader to end, which is useless if that leader ran in the same process.
    pub(crate) fn without_former_leader(self) -> Self {
        Self {
            forgets_leader: true,
            ..self
        }
    }

    /// Returns the last purged entry, the last entry and the vote.
    pub(crate) fn ends(&self) -> LogEnds {
        self.tail.ends()
    }

    /// Returns the size of the log in bytes, by index range.
    pub(crate) fn sizes(&self) -> LogSizes {
        self.tail.sizes()
    }

    /// Reads the entries in `start..end`, skipping indexes outside the log. If `limit` is set, stops after
    /// about that many bytes, but returns at least one entry.
    pub(crate) fn read(
        &self,
        start: u64,
        end: u64,
        limit: Option<usize>,
    ) -> io::Result<Vec<Entry>> {
        self.tail
            .read_consistently(start, end, limit, |range, recent| {
                self.complete_from_disk(range, recent, limit)
            })
    }

    /// Like `read`, for Raft's tasks, which may use a timer next.
    async fn read_in_task(
        &self,
        start: u64,
        end: u64,
        limit: Option<usize>,
    ) -> io::Result<Vec<Entry>> {
        let has_blocked = AtomicBool::new(false);
        let entries = self
            .tail
            .read_consistently(start, end, limit, |range, recent| {
                let split = recent.first().map_or(range.end, |entry| entry.log_id.index);
                has_blocked.fetch_or(range.start < split, Ordering::Relaxed);
                self.complete_from_disk(range, recent, limit)
            });
        if has_blocked.into_inner() {
            return_to_worker().await;
        }
        entries
    }

    /// Returns the entries in `range`: reads the older ones from disk, then appends `recent` from memory.
    fn complete_from_disk(
        &self,
        range: Range<u64>,
        recent: Vec<Entry>,
        limit: Option<usize>,
    ) -> io::Result<Vec<Entry>> {
        let split = recent.first().map_or(range.end, |entry| entry.log_id.index);
        let mut entries = Vec::new();
        let mut remaining = limit.unwrap_or(usize::MAX);
        if range.start < split {
            blocking(|| self.read_disk(range.start, split, &mut remaining, &mut entries))?;
        }
        for entry in recent {
            if remaining == 0 {
                break;
            }
            remaining = remaining.saturating_sub(entry_len(&entry));
            entries.push(entry);
        }
        let indexes = entries.iter().map(|entry| entry.log_id.index);
        let is_contiguous = indexes
            .clone()
            .zip(indexes.skip(1))
            .all(|(a, b)| a + 1 == b);
        if !is_contiguous {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("the log of group {} has a gap in {range:?}", self.group),
            ));
        }
        Ok(entries)
    }

    fn read_disk(
        &self,
        start: u64,
        end: u64,
        remaining: &mut usize,
        entries: &mut Vec<Entry>,
    ) -> io::Result<()> {
        // Only a read with a limit is small enough for the disk to be judged by it.
        let _operation = (*remaining <= READ_LEN).then(|| self.database.begin_operation());
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(entry_key(self.group, end));
        // The backup reads the whole log once, which must not displace the tables from the cache.
        options.fill_cache(false);
        let family = self.database.log_family();
        let mut rows = self.database.rocks().raw_iterator_cf_opt(&family, options);
        rows.seek(entry_key(self.group, start));
        while *remaining > 0 {
            let Some(value) = rows.value() else { break };
            let entry = decode_entry(self.group, Bytes::copy_from_slice(value))?;
            *remaining = remaining.saturating_sub(entry_len(&entry));
            entries.push(entry);
            rows.next();
        }
        rows.status().map_err(AccessError::from)?;
        Ok(())
    }
}

/// Reads a group's last purged entry, last entry and vote from the database.
pub(crate) fn stored_ends(database: &Database, group: u16) -> Result<LogEnds, AccessError> {
    Ok(LogEnds {
        purged: database.row(group, GroupRow::Purged)?,
        vote: database.row(group, GroupRow::Vote)?,
        last: last_entry(database, group)?.map(|entry| entry.log_id),
    })
}

/// Reads one entry from the database.
pub(crate) fn stored_entry(
    database: &Database,
    group: u16,
    index: u64,
) -> Result<Option<Entry>, AccessError> {
    let value = database
        .rocks()
        .get_cf(&database.log_family(), entry_key(group, index))?;
    value
        .map(|value| decode_entry(group, value.into()))
        .transpose()
}

fn last_entry(database: &Database, group: u16) -> Result<Option<Entry>, AccessError> {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(entry_key(group, 0));
    let family = database.log_family();
    let mut rows = database.rocks().raw_iterator_cf_opt(&family, options);
    rows.seek_for_prev(entry_key(group, u64::MAX));
    rows.status()?;
    rows.value()
        .map(|value| decode_entry(group, Bytes::copy_from_slice(value)))
        .transpose()
}

fn decode_entry(group: u16, bytes: Bytes) -> Result<Entry, AccessError> {
    Entry::from_stored(bytes).map_err(|source| AccessError::Entry { group, source })
}

/// Returns the bounds of a range as a half-open interval.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

impl RaftLogReader<TypeConfig> for GroupLog {
    /// Reads in steps of `READ_LEN`, and lets the tail release each step.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = bounds(&range);
        let log = self.clone();
        let steps = futures::stream::unfold(start, move |next| {
            let step = if next < end {
                log.read(next, end, Some(READ_LEN))
            } else {
                Ok(Vec::new())
            };
            std::future::ready(match step {
                Ok(entries) => {
                    let last = entries.last().map(|entry| entry.log_id.index);
                    // openraft streams entries only in order to apply them.
                    log.tail.set_applied(last.map_or(next, |last| last + 1));
                    last.map(|last| (entries.into_iter().map(Ok).collect::<Vec<_>>(), last + 1))
                }
                Err(error) => Some((vec![Err(error)], u64::MAX)),
            })
        });
        futures::StreamExt::flat_map(steps, futures::stream::iter)
    }

    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = bounds(&range);
        self.read_in_task(start, end, None).await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.tail.vote().map(|mut vote| {
            vote.committed &= !self.forgets_leader;
            vote
        }))
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        self.read_in_task(start, end, Some(READ_LEN)).await
    }
}

impl RaftLogStorage<TypeConfig> for GroupLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let LogEnds { purged, last, .. } = self.tail.ends();
        Ok(LogState {
            last_purged_log_id: purged,
            last_log_id: last.max(purged),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let (done, saved) = writer::completion();
        self.writer
            .send(Job::Vote {
                group: self.group,
                vote: *vote,
                done,
            })
            .await?;
        writer::completed(saved).await?;
        self.tail.set_vote(*vote);
        Ok(())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let rows = entries
            .iter()
            .map(|entry| (entry.log_id.index, entry.to_stored()))
            .collect();
        let epoch = self.tail.append(entries)?;
        self.writer
            .send(Job::Append {
                group: self.group,
                rows,
                tail: Arc::clone(&self.tail),
                epoch,
                done: callback,
            })
            .await
    }

    /// Queues the truncation without waiting for it. The writer first lowers the watermark, then deletes the
    /// entries, and only then processes later appends.
    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let log_len = last_log_id.map_or(0, |last| last.index + 1);
        let last = match last_log_id {
            Some(last) => self.entry_at(last.index)?,
            None => None,
        };
        if self.tail.truncate(log_len, last) {
            self.writer
                .send(Job::Truncate {
                    group: self.group,
                    log_len,
                })
                .await?;
        }
        Ok(())
    }

    /// Purges the entries up to `log_id` and waits for the sync. The sync also makes all earlier writes
    /// durable, including the effects of the purged entries on the tables.
    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        let (done, purged) = writer::completion();
        self.writer
            .send(Job::Purge {
                group: self.group,
                log_id,
                done,
            })
            .await?;
        writer::completed(purged).await?;
        self.tail.purge(log_id);
        Ok(())
    }
}

impl GroupLog {
    fn entry_at(&self, index: u64) -> io::Result<Option<LogId>> {
        let entries = self.read(index, index + 1, None)?;
        Ok(entries.first().map(|entry| entry.log_id))
    }
}

#[cfg(test)]
mod tests;
