//! Cells that were read recently. Only a second read brings a long cell into the page cache, so that a backup or a
//! repair, which reads everything once, does not evict what is read often.

use std::collections::HashSet;

use cairn_runtime::Mutex;

use crate::index::rows::CellLocation;

/// Length in bytes from which a first read bypasses the page cache.
const BYPASS_LEN_MIN: usize = 256 * 1024;

/// Number of cells in one generation. With cells of 1 MiB, the last 4 to 8 GiB of a disk's reads are remembered.
const GENERATION_LEN: usize = 4096;

/// Segments and offsets of the cells in the current and in the previous generation.
#[derive(Debug, Default)]
pub(super) struct RecentReads(Mutex<[HashSet<(u32, u32)>; 2]>);

impl RecentReads {
    /// Records a read of `len` bytes of a cell. Returns whether the read should bypass the page cache.
    pub(super) fn should_bypass_cache(&self, cell: CellLocation, len: usize) -> bool {
        if len < BYPASS_LEN_MIN {
            return false;
        }
        let [current, previous] = &mut *self.0.lock();
        if current.len() >= GENERATION_LEN {
            std::mem::swap(current, previous);
            current.clear();
        }
        let key = (cell.segment, cell.offset);
        current.insert(key) && !previous.contains(&key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_long_read_in_a_while_bypasses_the_cache() {
        let reads = RecentReads::default();
        let bypasses = |offset: usize, len| {
            let cell = CellLocation {
                segment: 1,
                offset: offset.try_into().unwrap(),
                data_len: 1 << 20,
            };
            reads.should_bypass_cache(cell, len)
        };
        assert!(!bypasses(0, BYPASS_LEN_MIN - 1));
        assert!(bypasses(0, BYPASS_LEN_MIN) && bypasses(1, BYPASS_LEN_MIN));
        for other in 2..3 * GENERATION_LEN {
            assert!(bypasses(other, BYPASS_LEN_MIN));
            assert!(!bypasses(0, BYPASS_LEN_MIN));
        }
        assert!(bypasses(1, BYPASS_LEN_MIN));
    }
}
