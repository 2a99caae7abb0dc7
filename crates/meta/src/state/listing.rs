//! View of a group's tables for a listing, which steps over a limited number of deleted rows.
//!
//! A cursor that has used up its budget fails with `StoreError::OverBudget`. The catalog then ends the page early.
//! If the page is still empty, the client repeats the query with the position of the error. The new cursor skips
//! the keys before that position, and first searches one stretch of the table files for a row.

use bytes::Bytes;
use cairn_catalog::{BoxedCursor, Cursor, Store, StoreError};
use rocksdb::{ReadOptions, WriteBatch};

use super::tables::{TableCursor, TableView, Tables};
use crate::database::{MANY_DELETED_ROWS, count_deleted_rows};

/// Number of deleted rows after which a cursor stops.
const BUDGET: u64 = 25_000;

/// Length of table files that a resumed listing searches for a row, in bytes.
const STRETCH_LEN: u64 = 512 << 10;

/// Consistent view of a group's tables whose cursors have a budget.
pub(crate) struct ListingView<'a> {
    tables: &'a Tables,
    view: TableView<'a>,
    /// Key before which earlier queries of this listing have found no row; empty in the first query.
    resume: &'a [u8],
}

pub(crate) struct ListingCursor<'a> {
    listing: &'a ListingView<'a>,
    rows: TableCursor<'a>,
    end: Vec<u8>,
    /// Key at which the last move began.
    position: Vec<u8>,
    /// Number of deleted rows after the first row; `None` before the first move. That move has a limit of its own.
    /// If it counted, a page that begins with many deleted rows would end after one entry.
    deleted: Option<u64>,
    is_stopped: bool,
}

impl<'a> ListingView<'a> {
    pub(crate) fn new(tables: &'a Tables, resume: &'a [u8]) -> Self {
        let view = tables.freeze();
        Self {
            tables,
            view,
            resume,
        }
    }

    /// Returns the key of the first row from `resume` on, or `end` if there is none before `end`.
    ///
    /// # Errors
    /// `OverBudget` with a later position if the stretch has no row.
    fn search_stretch(&self, end: &[u8]) -> Result<Vec<u8>, StoreError> {
        let database = self.tables.database();
        let stop = database.key_after(self.view.family(), self.resume, end, STRETCH_LEN);
        let mut rows = self.view.cursor_before(&stop);
        let (result, deleted) = count_deleted_rows(|| rows.seek(self.resume));
        self.tables.reads().deleted_rows.inc_by(deleted);
        result?;
        if deleted >= MANY_DELETED_ROWS {
            self.leave_hint(self.resume);
        }
        match rows.current() {
            Some((key, _)) => Ok(key.to_vec()),
            None if stop == end => Ok(stop),
            None => Err(StoreError::OverBudget { position: stop }),
        }
    }

    /// Reports deleted rows near `key`. They can lack a hint, for example if an earlier release deleted them.
    fn leave_hint(&self, key: &[u8]) {
        let database = self.tables.database();
        if database.space().room().is_exhausted() {
            return;
        }
        let mut batch = WriteBatch::default();
        database.add_hint(self.tables.group(), key, &mut batch);
        if let Err(error) = database.write(batch) {
            tracing::debug!(%error, "failed to store a hint about deleted rows");
        }
    }
}

impl Store for ListingView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.view.get(key)
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        self.cursor_before(&[u8::MAX])
    }

    fn cursor_before(&self, end: &[u8]) -> BoxedCursor<'_> {
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(end);
        // This limits a single move. RocksDB also counts the value that a deletion hides.
        options.set_max_skippable_internal_keys(2 * BUDGET);
        Box::new(ListingCursor {
            listing: self,
            rows: self.view.cursor_with(options),
            end: end.to_vec(),
            position: Vec::new(),
            deleted: None,
            is_stopped: false,
        })
    }
}

impl<'a> ListingCursor<'a> {
    /// Makes a move that begins at `self.position`, if the budget allows it.
    fn advance(
        &mut self,
        movement: impl FnOnce(&mut TableCursor<'a>, &[u8]) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let used = self.deleted.unwrap_or(0);
        if used < BUDGET {
            let (result, deleted) = count_deleted_rows(|| movement(&mut self.rows, &self.position));
            self.listing.tables.reads().deleted_rows.inc_by(deleted);
            if used % MANY_DELETED_ROWS + deleted >= MANY_DELETED_ROWS {
                self.listing.leave_hint(&self.position);
            }
            self.deleted = Some(self.deleted.map_or(0, |_| used + deleted));
            if !self.rows.has_skipped_too_much() {
                return result;
            }
        }
        self.is_stopped = true;
        let position = self.position.clone();
        Err(StoreError::OverBudget { position })
    }
}

impl Cursor for ListingCursor<'_> {
    fn seek(&mut self, key: &[u8]) -> Result<(), StoreError> {
        self.position = if key <= self.listing.resume {
            self.listing.search_stretch(&self.end)?
        } else {
            key.to_vec()
        };
        self.advance(TableCursor::seek)
    }

    fn next(&mut self) -> Result<(), StoreError> {
        let Some((key, _)) = self.rows.current() else {
            return Ok(());
        };
        key.clone_into(&mut self.position);
        self.advance(|rows, _| rows.next())
    }

    fn current(&self) -> Option<(&[u8], &[u8])> {
        self.rows.current().filter(|_| !self.is_stopped)
    }
}
