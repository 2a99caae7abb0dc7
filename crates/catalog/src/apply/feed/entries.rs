//! Adds entries at the head of a feed and removes them at its tail, by point operations only.

use cairn_types::namespace::feed::{ChangeKind, Entry, FeedId, FeedLimits, Payload, Position};
use cairn_types::time::Timestamp;

use super::next_stamp;
use crate::apply::context::{CommandContext, subtract};
use crate::query::feed::{MISSING_ENTRY, feed_row};
use crate::record::feed::FeedRow;
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Time between the end of an entry's retention and the cleanup, in milliseconds. More entries expire in the
/// meantime, so one cleanup removes several.
const TRIM_INTERVAL_MS: u64 = 1_000;

/// Maximum number of entries that a new entry displaces from a full feed. The cleanup removes any further ones.
const MAX_DISPLACED: usize = 4;

/// Length of an entry that counts as one more row toward the limit of a cleanup, in bytes.
const BYTES_PER_ROW: usize = 4 * 1024;

/// Number of rows that one `Shorten` command removes at most.
const SHORTEN_ROWS: usize = 4_000;

/// Feed as read by a command. Changes of `row` take effect with [`Feed::write`].
pub(super) struct Feed {
    id: FeedId,
    pub(super) row: FeedRow,
    stored: FeedRow,
}

impl Feed {
    pub(super) fn read(context: &CommandContext<'_>, id: FeedId) -> Result<Self, StoreError> {
        let row = feed_row(context.rows(), id)?;
        Ok(Self {
            id,
            row,
            stored: row,
        })
    }

    /// Changes the limits. `None` switches the feed off, which drops all entries.
    ///
    /// A feed that is switched on again skips a sequence number. All earlier positions are then before its tail,
    /// so no reader overlooks that changes went unrecorded.
    pub(super) fn set_limits(
        &mut self,
        context: &CommandContext<'_>,
        limits: Option<FeedLimits>,
    ) -> Result<(), StoreError> {
        let row = &mut self.row;
        match (std::mem::replace(&mut row.limits, limits), limits) {
            (None, Some(_)) if context.get(&key::feed::feed(self.id))?.is_some() => row.skip(1),
            (None, Some(_)) => {
                row.skip(context.get(&key::feed::group())?.unwrap_or_default().start);
            }
            (Some(_), None) => {
                row.dropped += row.head.sequence - row.tail.sequence;
                row.tail = row.head;
                row.stored_bytes = 0;
            }
            (Some(_), Some(_)) | (None, None) => {}
        }
        Ok(())
    }

    /// Adds an entry to a feed that is on, and returns its sequence number.
    pub(super) fn push(
        &mut self,
        context: &mut CommandContext<'_>,
        payload: Payload,
    ) -> Result<u64, StoreError> {
        let row = &mut self.row;
        if row.head == row.tail {
            row.oldest = context.date();
        }
        let sequence = row.head.sequence + 1;
        let bytes = row.head.bytes.wrapping_add(created_len(&payload));
        row.head = Position { sequence, bytes };
        let entry = Entry {
            position: Position { sequence: 0, bytes },
            time: context.date(),
            payload,
        };
        let row_key = key::feed::entry(self.id, row.index_of(sequence));
        row.stored_bytes += context.put_and_measure(row_key, &entry) as u64;
        next_stamp(context);
        for _ in 0..MAX_DISPLACED {
            if self.is_too_large() {
                self.remove_oldest(context)?;
            }
        }
        Ok(sequence)
    }

    /// Deletes rows that are no longer needed, and deducts their number from `budget`. Also takes the feed out of
    /// the table of due feeds, so that [`Feed::write`] gives it a new place.
    pub(super) fn trim(
        &mut self,
        context: &mut CommandContext<'_>,
        budget: &mut usize,
    ) -> Result<(), StoreError> {
        self.row.due = None;
        while *budget > 0 && self.row.dropped > 0 {
            self.delete_first_row(context);
            *budget -= 1;
        }
        while *budget > 0 && self.may_remove_oldest(context.clock()) {
            let len = self.remove_oldest(context)?;
            *budget = budget.saturating_sub(1 + len / BYTES_PER_ROW);
        }
        Ok(())
    }

    /// Trims the feed once as if its limit were `max_bytes`.
    pub(super) fn shorten(
        &mut self,
        context: &mut CommandContext<'_>,
        max_bytes: u64,
    ) -> Result<(), StoreError> {
        let Some(limits) = self.row.limits else {
            return Ok(());
        };
        let mut budget = SHORTEN_ROWS;
        self.row.limits = Some(FeedLimits {
            max_bytes,
            ..limits
        });
        self.trim(context, &mut budget)?;
        self.row.limits = Some(limits);
        Ok(())
    }

    /// Stores the row, and updates the tables of due and of pending feeds. Writes only what has changed.
    pub(super) fn write(mut self, context: &mut CommandContext<'_>) {
        let next = self.next_cleanup(context.clock());
        self.row.due = self.row.due.into_iter().chain(next).min();
        self.update_indexes(context);
        if self.row != self.stored {
            context.put(key::feed::feed(self.id), &self.row);
        }
    }

    /// Deletes a feed that has no other rows left.
    pub(super) fn delete(mut self, context: &mut CommandContext<'_>) {
        self.row = FeedRow::default();
        self.update_indexes(context);
        context.delete(key::feed::feed(self.id));
    }

    fn update_indexes(&self, context: &mut CommandContext<'_>) {
        if self.row.due != self.stored.due {
            if let Some(due) = self.stored.due {
                context.delete(key::feed::due(due, self.id));
            }
            if let Some(due) = self.row.due {
                context.put_index_row(key::feed::due(due, self.id));
                let first = &mut context.group_row().first_due_feed;
                *first = Some(first.map_or(due, |first| first.min(due)));
            }
        }
        match (self.stored.is_pending(), self.row.is_pending()) {
            (false, true) => context.put_index_row(key::feed::pending(self.id)),
            (true, false) => context.delete(key::feed::pending(self.id)),
            (false, false) | (true, true) => {}
        }
    }

    fn next_cleanup(&self, now: Timestamp) -> Option<Timestamp> {
        if self.row.dropped > 0 || self.is_too_large() {
            return Some(now);
        }
        let trim = self.expiry().map(|at| at.plus_millis(TRIM_INTERVAL_MS));
        let next = trim.into_iter().chain(self.row.consumers.deadline).min();
        next.map(|next| next.max(now))
    }

    /// Returns the earliest end of the oldest entry's retention; `None` if there is no entry that all consumers
    /// have passed.
    fn expiry(&self) -> Option<Timestamp> {
        let row = &self.row;
        let retention_ms = u64::from(row.limits?.retention_seconds) * 1_000;
        (row.tail.sequence < row.consumed()).then(|| row.oldest.plus_millis(retention_ms))
    }

    fn is_too_large(&self) -> bool {
        matches!(self.row.limits, Some(limits) if self.row.stored_bytes > limits.max_bytes)
    }

    fn may_remove_oldest(&self, now: Timestamp) -> bool {
        self.is_too_large() || self.expiry().is_some_and(|expiry| expiry <= now)
    }

    /// Reads the oldest entry, and removes it if its exact time permits that. Returns its stored length.
    fn remove_oldest(&mut self, context: &mut CommandContext<'_>) -> Result<usize, StoreError> {
        let sequence = self.row.tail.sequence + 1;
        let row_key = key::feed::entry(self.id, self.row.index_of(sequence)).into_bytes();
        let value = context.rows().get(&row_key)?.ok_or(MISSING_ENTRY)?;
        let len = row_key.len() + value.len();
        let entry: Entry = record::decode(value)?;
        self.row.oldest = entry.time;
        if self.may_remove_oldest(context.clock()) {
            let reason = "the stored size of a feed is too low";
            subtract(&mut self.row.stored_bytes, len as u64, reason)?;
            let bytes = entry.position.bytes;
            self.row.tail = Position { sequence, bytes };
            self.row.dropped += 1;
            self.delete_first_row(context);
        }
        Ok(len)
    }

    /// Deletes the oldest of the dropped rows, so that the remaining rows stay contiguous.
    fn delete_first_row(&mut self, context: &mut CommandContext<'_>) {
        self.row.dropped -= 1;
        let index = self.row.index_of(self.row.tail.sequence) - self.row.dropped;
        context.delete(key::feed::entry(self.id, index));
    }
}

/// Returns the amount by which an entry advances [`Position::bytes`].
fn created_len(payload: &Payload) -> u64 {
    match payload {
        Payload::Lines(lines) => lines.len() as u64,
        Payload::Change(change) => match change.kind {
            ChangeKind::Put | ChangeKind::Post | ChangeKind::Copy | ChangeKind::CompleteUpload => {
                change.len
            }
            _ => 0,
        },
    }
}
