//! Tables of all groups as of one RocksDB snapshot.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_catalog::{BoxedCursor, Store, StoreError};
use rocksdb::{BoundColumnFamily, ReadOptions, SnapshotWithThreadMode};

use super::snapshot::{BATCH_LEN, locate};
use super::tables::{TableCursor, failed};
use crate::consensus::LogId;
use crate::database::{Database, Rocks};

/// Unchanging state of the groups of a node. It keeps the disk space of the rows that are overwritten or deleted
/// meanwhile, and of the tables that a snapshot from another node replaces.
pub(crate) struct PinnedTables<'a> {
    snapshot: SnapshotWithThreadMode<'a, Rocks>,
    /// Last applied entry and tables, indexed by group.
    groups: Vec<(Option<LogId>, Arc<BoundColumnFamily<'a>>)>,
}

/// Read access to one pinned group. Its reads do not displace the rows that requests need from the block cache.
pub(crate) struct PinnedView<'a> {
    snapshot: &'a SnapshotWithThreadMode<'a, Rocks>,
    family: &'a Arc<BoundColumnFamily<'a>>,
    pub(crate) last_applied: Option<LogId>,
}

impl<'a> PinnedTables<'a> {
    /// Pins the groups 0 to `last_group`. Blocks for a few reads.
    ///
    /// # Errors
    /// `Interrupted` if a group's tables were replaced during the call, or the failure of a read.
    pub(crate) fn pin(database: &'a Database, last_group: u16) -> io::Result<Self> {
        let snapshot = database.rocks().snapshot();
        let mut groups = Vec::new();
        for group in 0..=last_group {
            let (meta, family) = locate(database, &snapshot, group)?;
            groups.push((meta.last_log_id, family));
        }
        Ok(Self { snapshot, groups })
    }

    /// Returns the view of a group; `NotFound` if it is not pinned.
    pub(crate) fn view(&self, group: u16) -> io::Result<PinnedView<'_>> {
        let (last_applied, family) = self.groups.get(usize::from(group)).ok_or_else(|| {
            let reason = format!("the frozen metadata has no group {group}");
            io::Error::new(io::ErrorKind::NotFound, reason)
        })?;
        Ok(PinnedView {
            snapshot: &self.snapshot,
            family,
            last_applied: *last_applied,
        })
    }
}

impl PinnedView<'_> {
    /// Returns about `BATCH_LEN` bytes of the rows after a key; none at the end. Blocks.
    pub(crate) fn rows_after(&self, after: &[u8]) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let mut cursor = self.cursor();
        cursor.seek(&[after, &[0]].concat())?;
        let mut rows = Vec::new();
        let mut len = 0;
        while len < BATCH_LEN
            && let Some((key, value)) = cursor.current()
        {
            len += key.len() + value.len();
            rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            cursor.next()?;
        }
        Ok(rows)
    }

    fn cursor_with(&self, options: ReadOptions) -> TableCursor<'_> {
        TableCursor::uncounted(self.snapshot.raw_iterator_cf_opt(self.family, options))
    }
}

impl Store for PinnedView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let value = self.snapshot.get_cf_opt(self.family, key, uncached());
        Ok(value.map_err(failed)?.map(Bytes::from))
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        Box::new(self.cursor_with(uncached()))
    }

    fn cursor_before(&self, end: &[u8]) -> BoxedCursor<'_> {
        let mut options = uncached();
        options.set_iterate_upper_bound(end);
        Box::new(self.cursor_with(options))
    }
}

fn uncached() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    options
}

#[cfg(test)]
mod tests {
    use cairn_catalog::{Overlay, Txn};

    use super::*;
    use crate::state::{Applied, ReadCounters, Tables};

    #[test]
    fn pinned_rows_stay_readable_after_their_tables_are_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open_for_test(dir.path(), Some(0)).unwrap();
        let tables = Tables::recover(0, Arc::clone(&database), ReadCounters::default()).unwrap();
        let writes = {
            let view = tables.latest();
            let mut overlay = Overlay::new(&view);
            overlay.put(b"key".to_vec(), Bytes::from("value"));
            overlay.into_writes()
        };
        tables.write(writes, Applied::default()).unwrap();
        let pinned = PinnedTables::pin(&database, 0).unwrap();

        tables.clear().unwrap();

        let view = pinned.view(0).unwrap();
        let row = (Bytes::from("key"), Bytes::from("value"));
        assert_eq!(view.get(b"key").unwrap().as_ref(), Some(&row.1));
        assert_eq!(view.rows_after(b"").unwrap(), [row]);
        assert!(view.rows_after(b"key").unwrap().is_empty());
    }
}
