//! In-memory part of a group's log: its bounds, its vote, and its newest entries.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use cairn_runtime::Mutex;

use super::sizes::LogSizes;
use crate::consensus::{Entry, LogId, Vote};
use crate::service::messages::entry_len;

/// Bounds of a log (last purged entry and last entry), together with the node's vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LogEnds {
    /// Last purged entry.
    pub(crate) purged: Option<LogId>,
    /// Last entry in the log.
    pub(crate) last: Option<LogId>,
    pub(crate) vote: Option<Vote>,
}

impl LogEnds {
    /// Returns the index that the next entry will get, which is the length of the log including purged
    /// entries.
    pub(crate) fn log_len(&self) -> u64 {
        self.last.max(self.purged).map_or(0, |last| last.index + 1)
    }
}

/// Total size in bytes of the entries that stay in memory after they are durable.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TailLimits {
    pub(crate) applied_len: usize,
    /// Higher limit, which holds while the oldest entry still has to be applied.
    pub(crate) unapplied_len: usize,
}

/// In-memory end of a log.
#[derive(Debug)]
pub(crate) struct Tail {
    state: Mutex<TailState>,
}

#[derive(Debug)]
struct TailState {
    ends: LogEnds,
    /// Newest entries, consecutive up to `ends.last`. Includes every entry that is not durable yet.
    recent: VecDeque<Entry>,
    recent_len: usize,
    limits: TailLimits,
    /// Index below which the entries have been read in order to apply them.
    applied_len: u64,
    /// Index below which all entries are durable.
    durable_len: u64,
    sizes: LogSizes,
    /// Number of truncations. New entries may reuse the indexes of truncated ones, so a write that began
    /// before a truncation must not mark them as durable.
    epoch: u64,
}

impl Tail {
    /// Creates the tail for a log loaded from disk. `len` is the log's approximate size in bytes.
    pub(crate) fn new(ends: LogEnds, len: u64, limits: TailLimits) -> Self {
        let first = ends.purged.map_or(0, |purged| purged.index + 1);
        Self {
            state: Mutex::new(TailState {
                ends,
                recent: VecDeque::new(),
                recent_len: 0,
                limits,
                applied_len: 0,
                durable_len: ends.log_len(),
                sizes: LogSizes::estimate(first..ends.log_len(), len),
                epoch: 0,
            }),
        }
    }

    pub(crate) fn ends(&self) -> LogEnds {
        self.state.lock().ends
    }

    pub(crate) fn sizes(&self) -> LogSizes {
        self.state.lock().sizes.clone()
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        self.state.lock().ends.vote
    }

    /// Sets the vote. Call this only after the vote is durable.
    pub(crate) fn set_vote(&self, vote: Vote) {
        self.state.lock().ends.vote = Some(vote);
    }

    /// Calls `read` with the result of `slice`. Retries if the log was truncated in the meantime, because the
    /// entries read from disk might then not match those from memory. Retries are rare, since only a new
    /// leader causes a truncation.
    pub(crate) fn read_consistently<T>(
        &self,
        start: u64,
        end: u64,
        limit: Option<usize>,
        mut read: impl FnMut(Range<u64>, Vec<Entry>) -> T,
    ) -> T {
        loop {
            let epoch = self.state.lock().epoch;
            let (range, recent) = self.slice(start, end, limit);
            let result = read(range, recent);
            if self.state.lock().epoch == epoch {
                return result;
            }
        }
    }

    /// Clamps `start..end` to the bounds of the log. Returns the clamped range and those of its entries that
    /// are in memory, which are always its last ones. They end with the entry that reaches `limit` bytes.
    fn slice(&self, start: u64, end: u64, limit: Option<usize>) -> (Range<u64>, Vec<Entry>) {
        let state = self.state.lock();
        let first = state.ends.purged.map_or(0, |purged| purged.index + 1);
        let start = start.max(first);
        let end = end.min(state.ends.log_len());
        if start >= end {
            return (start..start, Vec::new());
        }
        let older = state
            .recent
            .partition_point(|entry| entry.log_id.index < start);
        let mut remaining = limit.unwrap_or(usize::MAX);
        let recent = state
            .recent
            .range(older..)
            .take_while(|entry| entry.log_id.index < end)
            .take_while(|entry| {
                let has_room = remaining > 0;
                remaining = remaining.saturating_sub(entry_len(entry));
                has_room
            })
            .cloned()
            .collect();
        (start..end, recent)
    }

    /// Appends entries and returns the epoch to pass to `set_durable`.
    ///
    /// # Errors
    /// When the entries do not continue the log.
    pub(crate) fn append(&self, entries: Vec<Entry>) -> io::Result<u64> {
        let mut state = self.state.lock();
        for entry in entries {
            let expected = state.ends.log_len();
            let index = entry.log_id.index;
            // The first entry of a log may have any index.
            if index != expected && expected != 0 {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidInput,
                    format!("cannot append entry {index}: the next index of the log is {expected}"),
                ));
            }
            state.ends.last = Some(entry.log_id);
            let len = entry_len(&entry);
            let index = entry.log_id.index;
            state
                .sizes
                .append(index, u64::try_from(len).unwrap_or(u64::MAX));
            state.recent_len += len;
            state.recent.push_back(entry);
        }
        Ok(state.epoch)
    }

    /// Marks entries below `log_len` as durable, unless the log was truncated since `epoch`.
    pub(crate) fn set_durable(&self, log_len: u64, epoch: u64) {
        let mut state = self.state.lock();
        if epoch == state.epoch {
            state.durable_len = state.durable_len.max(log_len);
            state.evict_durable();
        }
    }

    /// Records that the entries below `log_len` have been read in order to apply them.
    pub(crate) fn set_applied(&self, log_len: u64) {
        let mut state = self.state.lock();
        state.applied_len = log_len;
        state.evict_durable();
    }

    /// Truncates the log to `log_len`, with `last` as the last entry. Returns whether anything was removed.
    pub(crate) fn truncate(&self, log_len: u64, last: Option<LogId>) -> bool {
        let mut state = self.state.lock();
        if log_len >= state.ends.log_len() {
            return false;
        }
        while state
            .recent
            .back()
            .is_some_and(|entry| entry.log_id.index >= log_len)
        {
            let cut = state.recent.pop_back();
            state.recent_len -= cut.as_ref().map_or(0, entry_len);
        }
        state.ends.last = last;
        state.sizes.truncate(log_len);
        state.durable_len = state.durable_len.min(log_len);
        state.epoch += 1;
        true
    }

    /// Removes the entries up to `log_id`. Call this only after the purge is durable.
    pub(crate) fn purge(&self, log_id: LogId) {
        let mut state = self.state.lock();
        while state
            .recent
            .front()
            .is_some_and(|entry| entry.log_id.index <= log_id.index)
        {
            let purged = state.recent.pop_front();
            state.recent_len -= purged.as_ref().map_or(0, entry_len);
        }
        state.ends.purged = state.ends.purged.max(Some(log_id));
        state.sizes.purge(log_id.index + 1);
        state.ends.last = state.ends.last.max(Some(log_id));
        state.durable_len = state.durable_len.max(log_id.index + 1);
    }
}

impl TailState {
    fn evict_durable(&mut self) {
        while let Some(oldest) = self.recent.front() {
            let index = oldest.log_id.index;
            let limit = if index < self.applied_len {
                self.limits.applied_len
            } else {
                self.limits.unapplied_len
            };
            if self.recent_len <= limit || index >= self.durable_len {
                break;
            }
            let evicted = self.recent.pop_front();
            self.recent_len -= evicted.as_ref().map_or(0, entry_len);
        }
    }
}
