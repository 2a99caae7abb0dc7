//! Size and free space of a file system.

use std::io;
use std::path::Path;

use crate::simulator;

/// Returns the total and the available bytes of the file system of `dir`. One that reports no size counts as
/// unlimited. Blocks.
///
/// # Errors
/// The directory is inaccessible.
pub fn measure(dir: &Path) -> io::Result<(u64, u64)> {
    if let Some(simulator) = simulator::installed() {
        return Ok(simulator.file_system(dir));
    }
    let stats = rustix::fs::statvfs(dir)?;
    if stats.f_blocks == 0 {
        return Ok((u64::MAX, u64::MAX));
    }
    let bytes = |blocks: u64| blocks.saturating_mul(stats.f_frsize);
    Ok((bytes(stats.f_blocks), bytes(stats.f_bavail)))
}
