//! RocksDB's write stalls: it holds back the writes of all column families while the flushes or compactions of one
//! are behind.

use cairn_runtime::Metrics;

use super::{AccessError, Database};

/// Numbers of write stalls since the database was opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct WriteStalls {
    slowed: u64,
    stopped: u64,
}

impl WriteStalls {
    /// Adds the stalls since `earlier` to the metric of a node. The numbers fall when a column family is dropped.
    pub(crate) fn publish(self, earlier: Self, node: &str, metrics: &Metrics) {
        for (kind, count) in [
            ("slowed", self.slowed.saturating_sub(earlier.slowed)),
            ("stopped", self.stopped.saturating_sub(earlier.stopped)),
        ] {
            let labels = [("node", node), ("kind", kind)];
            let counter = metrics.counter("cairn_meta_write_stalls_total", &labels);
            counter.inc_by(count);
        }
    }
}

impl Database {
    /// Returns the stalls of all present column families. Does not read the disk.
    pub(crate) fn write_stalls(&self) -> Result<WriteStalls, AccessError> {
        let mut stalls = WriteStalls::default();
        for name in self.family_names() {
            let Some(handle) = self.rocks.cf_handle(&name) else {
                continue;
            };
            let text = (self.rocks).property_value_cf(&handle, "rocksdb.cf-write-stall-stats")?;
            let number = |label: &str| {
                let (_, rest) = text.as_deref()?.split_once(label)?;
                rest.split([',', '\n']).next()?.parse::<u64>().ok()
            };
            stalls.slowed += number("total-delays: ").unwrap_or(0);
            stalls.stopped += number("total-stops: ").unwrap_or(0);
        }
        Ok(stalls)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::CompactionMode;

    #[test]
    fn backlog_of_compactions_slows_writes_down_and_is_counted() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open_for_test(dir.path(), Some(0)).unwrap();
        database
            .set_compaction_mode(CompactionMode::Paused)
            .unwrap();
        let family = database.tables_family(0, 0).unwrap();
        // RocksDB's defaults stop all writes at 36 files.
        for _ in 0..40 {
            database.rocks().put_cf(&family, "key", "value").unwrap();
            database.rocks().flush_cf(&family).unwrap();
        }
        assert_eq!(database.write_stalls().unwrap(), WriteStalls::default());

        database
            .set_compaction_mode(CompactionMode::Normal)
            .unwrap();
        let stalls = database.write_stalls().unwrap();
        assert!(stalls.slowed > 0 && stalls.stopped == 0, "{stalls:?}");
    }
}
