//! Exceptions from the process-wide ban on transparent huge pages.
//!
//! The server's allocator disables huge pages for the whole process, because they would inflate its heap.

use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

use crate::Mutex;

/// Length of a huge page in bytes, if ordinary pages have 4 KiB.
pub const HUGE_PAGE_LEN: usize = 2 * 1024 * 1024;

/// Held while the setting of the process is changed.
static SETTING: Mutex<()> = Mutex::new(());

/// Fills new memory with zeros, and lets the kernel back it with huge pages. The kernel decides at the first
/// access, and takes small pages if it has no others.
pub fn populate(memory: &mut [u8]) {
    let _setting = SETTING.lock();
    let were_disabled = transparent_huge_pages_are_disabled().unwrap_or(false);
    // Small pages are only slower, so errors are ignored.
    let _ = disable_transparent_huge_pages(false);
    std::hint::black_box(memory).fill(0);
    let _ = disable_transparent_huge_pages(were_disabled);
}
