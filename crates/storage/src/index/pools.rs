//! RocksDB's threads for flushes and for compactions, which all databases of a process share.
//!
//! A job on a hung disk keeps its thread. An index runs at most one job of each kind, so with one thread of each
//! kind per index, no database waits for the disk of another.

use std::sync::LazyLock;

use cairn_runtime::Mutex;
use rocksdb::Env;

/// Minimum number of threads of each kind for the metadata, which may be in the same process.
const METADATA_THREADS: usize = 8;

/// Number of open indexes, and its highest value so far. It is global, because the pools are.
static INDEX_COUNTS: LazyLock<Mutex<(usize, usize)>> = LazyLock::new(Mutex::default);

/// Claim of one index to its threads.
#[derive(Debug)]
pub(super) struct PoolClaim(());

impl PoolClaim {
    /// Enlarges the pools if they have no unclaimed thread. They never shrink.
    pub(super) fn new() -> Result<Self, rocksdb::Error> {
        let mut env = Env::new()?;
        let (open, highest) = &mut *INDEX_COUNTS.lock();
        *open += 1;
        if *open > *highest {
            *highest = *open;
            let total = |others: usize| i32::try_from(*open + others).unwrap_or(i32::MAX);
            env.set_high_priority_background_threads(total(METADATA_THREADS));
            env.set_low_priority_background_threads(total(metadata_compactions()));
        }
        Ok(Self(()))
    }
}

impl Drop for PoolClaim {
    fn drop(&mut self) {
        INDEX_COUNTS.lock().0 -= 1;
    }
}

fn metadata_compactions() -> usize {
    cairn_runtime::process::cores().max(METADATA_THREADS)
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::Duration;

    use rocksdb::DB;
    use rustix::fs::{CWD, FileType, Mode, mknodat};

    use super::*;
    use crate::index::Index;

    fn flush(db: &DB) -> bool {
        // With two keys, the tables overlap, so a compaction has to write a new one.
        ["x", "y"].iter().all(|key| db.put(key, "value").is_ok()) && db.flush().is_ok()
    }

    fn compact(db: &DB) -> bool {
        db.compact_range(None::<&[u8]>, None::<&[u8]>);
        db.live_files().unwrap().len() == 1
    }

    fn eventually(condition: impl Fn() -> bool) -> bool {
        (0..3000).any(|_| {
            std::thread::sleep(Duration::from_millis(10));
            condition()
        })
    }

    #[test]
    fn hung_indexes_stall_no_other_database() {
        let jobs = [
            ("flushes", flush as fn(&DB) -> bool),
            ("compactions", compact),
        ];
        for (name, job) in jobs {
            let dir = tempfile::tempdir().unwrap();
            let open = |number: usize| Index::open(&dir.path().join(number.to_string())).unwrap();
            let indexes: Vec<Index> = (0..=METADATA_THREADS).map(open).collect();
            let guards: Vec<_> = indexes.iter().map(|index| index.db.read()).collect();
            let hung: Vec<&DB> = guards.iter().map(|db| db.as_ref().unwrap()).collect();
            let other = DB::open_default(dir.path().join("other")).unwrap();
            // The next tables are pipes. Opening one for writing blocks until it has a reader.
            let mut pipes = Vec::new();
            for db in &hung {
                assert!(flush(db) && flush(db));
                let tables = (10..30).map(|number| db.path().join(format!("{number:06}.sst")));
                let mode = Mode::RUSR | Mode::WUSR;
                pipes.extend(
                    tables.filter(|path| mknodat(CWD, path, FileType::Fifo, mode, 0).is_ok()),
                );
            }
            let property = format!("rocksdb.num-running-{name}");
            let is_running = |db: &&DB| db.property_int_value(&property).unwrap() == Some(1);

            let mut readers = Vec::new();
            std::thread::scope(|scope| {
                for db in &hung {
                    scope.spawn(move || job(db));
                }
                eventually(|| hung.iter().all(is_running));
                let work = scope.spawn(|| flush(&other) && flush(&other) && compact(&other));
                let has_overtaken =
                    eventually(|| work.is_finished()) && hung.iter().all(is_running);
                for path in &pipes {
                    readers.push(File::options().read(true).write(true).open(path));
                }
                assert!(has_overtaken && work.join().unwrap(), "{name}");
            });
        }
    }
}
