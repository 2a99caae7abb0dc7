//! Kinds of storage that can hold a node's database, and the limits that depend on the kind.

use std::io;
use std::path::Path;

use cairn_runtime::file_system;

use super::{MIB, USUAL_WRITE_BUFFER_LEN};
use crate::config::MeasureMemory;

/// Type number of tmpfs, from statfs(2).
const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;

/// Storage that holds a node's database.
pub(super) enum Medium {
    /// Files on a disk.
    Disk,
    /// Files on a tmpfs, where every allocated block uses memory.
    Tmpfs,
    /// The memory of this process.
    Memory(MeasureMemory),
}

impl Medium {
    /// Detects whether `dir` is on a disk or on a tmpfs.
    pub(super) fn of_directory(dir: &Path) -> Self {
        match rustix::fs::statfs(dir) {
            Ok(stats) if stats.f_type == TMPFS_MAGIC => Self::Tmpfs,
            _ => Self::Disk,
        }
    }

    /// Returns the total and the available bytes. `dir` is the node's directory.
    pub(super) fn measure(&self, dir: &Path) -> io::Result<(u64, u64)> {
        match self {
            Self::Disk | Self::Tmpfs => file_system::measure(dir),
            Self::Memory(measure) => Ok(measure()),
        }
    }

    /// Returns the number of bytes that the database can use in addition to the measured free space.
    /// `freed_len` is the amount by which its files have shrunk, and `size` is the size of the medium.
    ///
    /// The allocator often keeps the memory of deleted files for later allocations, so that it still measures
    /// as used. If the allocator has released that memory instead, it is counted twice. The result is
    /// therefore limited to half of the headroom between `size` and the memory limit of the process.
    pub(super) fn reusable_len(&self, size: u64, freed_len: u64) -> u64 {
        match self {
            Self::Disk | Self::Tmpfs => 0,
            Self::Memory(_) => freed_len.min(size / 6).min(256 * MIB),
        }
    }

    /// Returns the size of one write buffer for a node with `share` bytes of the medium, if its memory allows that.
    ///
    /// The write-ahead log grows to eight times this size, so the size is low if the log uses memory. A start replays
    /// that log, so the size grows beyond the usual one only where many cores can fill it quickly.
    pub(super) fn write_buffer_len(&self, share: u64, cores: usize) -> u64 {
        let limit = match self {
            Self::Disk => (2 * MIB * cores as u64)
                .min(share / 8192)
                .clamp(USUAL_WRITE_BUFFER_LEN, 4 * USUAL_WRITE_BUFFER_LEN),
            Self::Tmpfs | Self::Memory(_) => 2 * MIB,
        };
        (share / 256).clamp(MIB / 4, limit)
    }

    /// Returns the upper limit for the size of the ballast. A node in memory needs no ballast, because it
    /// never opens its database a second time.
    pub(super) fn max_ballast_len(&self) -> u64 {
        match self {
            Self::Disk => u64::MAX,
            Self::Tmpfs => 8 * MIB,
            Self::Memory(_) => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_buffers_follow_the_disk_and_the_cores() {
        for (medium, share_gib, cores, buffer_mib) in [
            (Medium::Disk, 1, 64, 4),
            (Medium::Disk, 1000, 2, 16),
            (Medium::Disk, 100, 64, 16),
            (Medium::Disk, 1000, 16, 32),
            (Medium::Disk, 1000, 64, 64),
            (Medium::Tmpfs, 1000, 64, 2),
        ] {
            let len = medium.write_buffer_len(share_gib << 30, cores);
            assert_eq!(len, buffer_mib * MIB, "{share_gib} GiB, {cores} cores");
        }
    }
}
