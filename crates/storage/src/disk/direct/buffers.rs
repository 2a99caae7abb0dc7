//! Aligned buffers that a disk uses for the duration of one direct write or read.
//!
//! Long buffers lie on a huge page, which the device sees as one range of memory. Scattered over 256 small pages,
//! the same write took 1.7 times as long on a virtual disk.

use std::io;
use std::sync::Arc;

use cairn_runtime::Mutex;
use cairn_runtime::huge_pages::{self, HUGE_PAGE_LEN};
use memmap2::{Advice, MmapMut};

/// Length in bytes from which a buffer lies on a huge page.
const LONG_LEN_MIN: usize = 128 * 1024;

/// Idle huge pages of one disk. Clones share them.
#[derive(Debug, Clone)]
pub(in crate::disk) struct Buffers {
    idle: Arc<Mutex<Vec<HugePage>>>,
    idle_max: usize,
}

/// Mapping that contains one aligned huge page. The rest of it is never touched.
#[derive(Debug)]
struct HugePage(MmapMut);

impl Buffers {
    /// Creates a set that keeps up to `idle_max` pages once they have been used.
    pub(in crate::disk) fn new(idle_max: usize) -> Self {
        Self {
            idle: Arc::default(),
            idle_max,
        }
    }

    /// Calls `work` with a buffer of `len` bytes that begins at a page. Its content is arbitrary.
    pub(super) fn with<T>(
        &self,
        len: usize,
        work: impl FnOnce(&mut [u8]) -> io::Result<T>,
    ) -> io::Result<T> {
        if len < LONG_LEN_MIN {
            // From the heap, because removing a mapping interrupts all cores of the process.
            let page_len = rustix::param::page_size();
            let mut bytes = vec![0; len + page_len];
            let start = bytes.as_ptr().addr().wrapping_neg() % page_len;
            return work(bytes.get_mut(start..start + len).expect("a page longer"));
        }
        if len > HUGE_PAGE_LEN {
            return work(&mut MmapMut::map_anon(len)?);
        }
        let idle = self.idle.lock().pop();
        let mut page = idle.map_or_else(HugePage::new, Ok)?;
        let result = work(page.bytes().split_at_mut(len).0);
        let mut idle = self.idle.lock();
        if idle.len() < self.idle_max {
            idle.push(page);
        }
        result
    }
}

impl HugePage {
    /// Gets small pages instead if the kernel has no huge one, so a refused request for one is ignored.
    fn new() -> io::Result<Self> {
        let mut page = Self(MmapMut::map_anon(2 * HUGE_PAGE_LEN)?);
        let _ = page.0.advise(Advice::HugePage);
        huge_pages::populate(page.bytes());
        Ok(page)
    }

    fn bytes(&mut self) -> &mut [u8] {
        let start = self.0.as_ptr().addr().wrapping_neg() % HUGE_PAGE_LEN;
        self.0
            .get_mut(start..start + HUGE_PAGE_LEN)
            .expect("the mapping is twice as long")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Holds `count` buffers at the same time.
    fn hold(buffers: &Buffers, len: usize, count: usize) -> io::Result<()> {
        buffers.with(len, |buffer| {
            assert_eq!(buffer.len(), len);
            assert_eq!(buffer.as_ptr().addr() % rustix::param::page_size(), 0);
            match count {
                1 => Ok(()),
                _ => hold(buffers, len, count - 1),
            }
        })
    }

    #[test]
    fn buffers_are_aligned_and_long_ones_are_kept_up_to_the_limit() {
        let buffers = Buffers::new(5);
        for (len, count, kept) in [
            (4096, 4, 0),
            (1 << 20, 4, 4),
            (1 << 20, 4, 4),
            (1 << 20, 6, 5),
        ] {
            hold(&buffers, len, count).unwrap();
            assert_eq!(buffers.idle.lock().len(), kept);
        }
    }
}
