//! Aligned buffers for direct I/O.
//!
//! Long buffers lie on a huge page, which the device sees as one range of memory. Scattered over 256 small pages,
//! the same write took 1.7 times as long on a virtual disk.

use std::io;
use std::sync::Arc;

use cairn_runtime::Mutex;
use memmap2::{Advice, MmapMut};

pub(super) const HUGE_PAGE_LEN: usize = 2 * 1024 * 1024;

/// Length in bytes from which a buffer lies on a huge page.
const LONG_LEN_MIN: usize = 128 * 1024;

/// Maximum number of huge pages that are kept for later.
const IDLE_PAGES_MAX: usize = 3;

/// Idle huge pages of one disk. Clones share them.
#[derive(Debug, Clone, Default)]
pub(in crate::disk) struct Buffers(Arc<Mutex<Vec<HugePage>>>);

/// Mapping that contains one aligned huge page. The rest of it is never touched.
#[derive(Debug)]
struct HugePage(MmapMut);

impl Buffers {
    /// Calls `work` with a buffer of `len` bytes that begins at a page. Its content is arbitrary.
    pub(super) fn with<T>(
        &self,
        len: usize,
        work: impl FnOnce(&mut [u8]) -> io::Result<T>,
    ) -> io::Result<T> {
        if !(LONG_LEN_MIN..=HUGE_PAGE_LEN).contains(&len) {
            return work(&mut MmapMut::map_anon(len)?);
        }
        let idle = self.0.lock().pop();
        let mut page = idle.map_or_else(HugePage::new, Ok)?;
        let result = work(page.bytes().split_at_mut(len).0);
        let mut idle = self.0.lock();
        if idle.len() < IDLE_PAGES_MAX {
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
        cairn_runtime::huge_pages::populate(page.bytes());
        Ok(page)
    }

    fn bytes(&mut self) -> &mut [u8] {
        let start = self.0.as_ptr().addr().wrapping_neg() % HUGE_PAGE_LEN;
        self.0
            .get_mut(start..start + HUGE_PAGE_LEN)
            .expect("the mapping is twice as long")
    }
}
