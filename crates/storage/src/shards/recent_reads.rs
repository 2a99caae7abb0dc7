//! Cells that were read recently. Only a second read brings a long cell into the page cache, so that a backup or a
//! repair, which reads everything once, does not evict what is read often. Further reads find the cell here, without
//! the index.

use std::collections::HashMap;

use cairn_runtime::Mutex;
use cairn_types::id::BlobId;

use super::damage::CellId;
use crate::index::rows::CellLocation;

/// Length in bytes from which a first read bypasses the page cache.
const BYPASS_LEN_MIN: usize = 256 * 1024;

/// Number of cells in one generation. With cells of 1 MiB, the last 4 to 8 GiB of a disk's reads are remembered.
const GENERATION_LEN: usize = 4096;

/// Cells of the current and of the previous generation.
#[derive(Debug, Default)]
pub(super) struct RecentReads(Mutex<Generations>);

/// Treatment of the page cache by a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CacheUse {
    Bypass,
    Fill,
}

/// Blob, shard and stripe of a cell.
type CellKey = (BlobId, u8, u32);

#[derive(Debug, Default)]
struct Generations {
    current: HashMap<CellKey, LastRead>,
    previous: HashMap<CellKey, LastRead>,
}

#[derive(Debug, Clone, Copy)]
struct LastRead {
    /// Write attempt that the cell belonged to.
    sequence: u64,
    location: CellLocation,
    cache_use: CacheUse,
}

impl RecentReads {
    /// Records a read of `len` bytes of a cell, and returns how the read should treat the page cache.
    pub(super) fn record(&self, cell: CellId, location: CellLocation, len: usize) -> CacheUse {
        if len < BYPASS_LEN_MIN {
            return CacheUse::Fill;
        }
        let key = (cell.blob, cell.shard, cell.stripe);
        let mut generations = self.0.lock();
        let cache_use = match generations.get(key) {
            Some(_) => CacheUse::Fill,
            None => CacheUse::Bypass,
        };
        let read = LastRead {
            sequence: cell.sequence,
            location,
            cache_use,
        };
        generations.insert(key, read);
        cache_use
    }

    /// Returns a cell as it was at its last long read, if that read has filled the page cache. Counts as a read.
    pub(super) fn find_cached(
        &self,
        blob: BlobId,
        shard: u8,
        stripe: u32,
    ) -> Option<(CellId, CellLocation)> {
        let key = (blob, shard, stripe);
        let mut generations = self.0.lock();
        let read = generations.get(key)?;
        generations.insert(key, read);
        let cell = CellId {
            blob,
            shard,
            sequence: read.sequence,
            stripe,
        };
        (read.cache_use == CacheUse::Fill).then_some((cell, read.location))
    }
}

impl Generations {
    fn get(&self, key: CellKey) -> Option<LastRead> {
        let read = self.current.get(&key).or_else(|| self.previous.get(&key));
        read.copied()
    }

    fn insert(&mut self, key: CellKey, read: LastRead) {
        if self.current.len() >= GENERATION_LEN {
            std::mem::swap(&mut self.current, &mut self.previous);
            self.current.clear();
        }
        self.current.insert(key, read);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOB: BlobId = BlobId::from_bits(1);

    fn read(reads: &RecentReads, stripe: usize, segment: u32, len: usize) -> CacheUse {
        let cell = CellId {
            blob: BLOB,
            shard: 0,
            sequence: 5,
            stripe: stripe.try_into().unwrap(),
        };
        let location = CellLocation {
            segment,
            offset: 0,
            data_len: 1 << 20,
        };
        reads.record(cell, location, len)
    }

    #[test]
    fn only_the_first_long_read_in_a_while_bypasses_the_cache() {
        let reads = RecentReads::default();
        let bypasses = |stripe, len| read(&reads, stripe, 1, len) == CacheUse::Bypass;
        assert!(!bypasses(0, BYPASS_LEN_MIN - 1));
        assert!(bypasses(0, BYPASS_LEN_MIN) && bypasses(1, BYPASS_LEN_MIN));
        for other in 2..3 * GENERATION_LEN {
            assert!(bypasses(other, BYPASS_LEN_MIN));
            assert!(!bypasses(0, BYPASS_LEN_MIN));
        }
        assert!(bypasses(1, BYPASS_LEN_MIN));
    }

    #[test]
    fn cell_is_found_from_its_second_read_on_for_as_long_as_it_is_used() {
        let reads = RecentReads::default();
        let segment = || Some(reads.find_cached(BLOB, 0, 0)?.1.segment);
        assert_eq!(segment(), None);
        for (now_in, found_in) in [(1, None), (1, Some(1)), (2, Some(2))] {
            read(&reads, 0, now_in, BYPASS_LEN_MIN);
            assert_eq!(segment(), found_in);
        }
        for other in 1..3 * GENERATION_LEN {
            read(&reads, other, 1, BYPASS_LEN_MIN);
            assert_eq!(segment(), Some(2));
        }
    }
}
