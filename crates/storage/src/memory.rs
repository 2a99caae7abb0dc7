//! Resources of a server that stores everything in memory: the accounting of that memory, and a directory for
//! the few files that need a path.

mod directory;

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::disk::Space;

pub use directory::MemoryDirectory;

/// Maximum number of bytes that stored data leaves free for the buffers of requests.
const HEADROOM_MAX: u64 = 512 << 20;

/// Accounting of the memory that stored data may use. Clones share the accounting.
///
/// A quarter of the limit, at most 512 MiB, is headroom for the buffers of requests. The rest is the
/// *capacity*. Everything that the process has allocated counts against the capacity, including the metadata.
#[derive(Debug, Clone)]
pub struct Memory {
    limit_bytes: u64,
    /// Total size of all segments. It is counted here, because the kernel does not include anonymous files
    /// in the resident memory of the process.
    segment_bytes: Arc<AtomicU64>,
}

impl Memory {
    /// Creates the accounting. Its limit is the lowest of `limit_bytes`, the limit of the process's control
    /// group, and the memory of the machine.
    pub fn new(limit_bytes: Option<u64>) -> Self {
        let of_group = cairn_runtime::process::memory_limit_bytes();
        let limits = [limit_bytes, of_group, machine_bytes("MemTotal:")];
        Self {
            limit_bytes: limits.into_iter().flatten().min().unwrap_or(u64::MAX),
            segment_bytes: Arc::default(),
        }
    }

    /// Returns the number of bytes that the process may use in total.
    pub fn limit_bytes(&self) -> u64 {
        self.limit_bytes
    }

    /// Measures how much of the capacity is still available. The result is lower if other processes have left
    /// less memory on the machine. Blocks for some microseconds.
    pub fn space(&self) -> Space {
        let used = self.segment_bytes() + allocated_bytes().unwrap_or(0);
        let on_machine = machine_bytes("MemAvailable:").unwrap_or(u64::MAX);
        let free = self.limit_bytes.saturating_sub(used).min(on_machine);
        Space {
            capacity_bytes: self.capacity_bytes(),
            available_bytes: free.saturating_sub(self.headroom_bytes()),
        }
    }

    pub(crate) fn capacity_bytes(&self) -> u64 {
        self.limit_bytes - self.headroom_bytes()
    }

    pub(crate) fn segment_bytes(&self) -> u64 {
        self.segment_bytes.load(Ordering::Relaxed)
    }

    /// Records that the memory of one segment has changed from `old_bytes` to `new_bytes`.
    pub(crate) fn record_segment_size(&self, old_bytes: u64, new_bytes: u64) {
        // Atomic addition wraps around, so adding the wrapped difference also works if the segment shrank.
        let difference = new_bytes.wrapping_sub(old_bytes);
        self.segment_bytes.fetch_add(difference, Ordering::Relaxed);
    }

    fn headroom_bytes(&self) -> u64 {
        (self.limit_bytes / 4).min(HEADROOM_MAX)
    }
}

/// Returns the resident memory of this process, without mapped files such as the program's code. The kernel
/// can drop those pages when memory is short.
fn allocated_bytes() -> Option<u64> {
    let text = fs::read_to_string("/proc/self/statm").ok()?;
    let mut pages = text.split(' ').skip(1).map(str::parse::<u64>);
    let resident = pages.next()?.ok()?;
    let of_files = pages.next()?.ok()?;
    Some(resident.saturating_sub(of_files) * u64::try_from(rustix::param::page_size()).ok()?)
}

/// Returns the value of the line of `/proc/meminfo` that starts with `name`, in bytes.
fn machine_bytes(name: &str) -> Option<u64> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = value.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kib * 1024)
}
