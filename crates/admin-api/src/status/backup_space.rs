//! Space that the backup of everything takes, and the forecast of a full place.

use serde::{Deserialize, Serialize};

const DAY_MS: u128 = 24 * 60 * 60 * 1000;

/// Use of the backup's place after the last attempt at a backup. Estimates are 0 while they are unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupSpace {
    /// Bytes that all backups of the store take.
    pub used_bytes: u64,
    /// Part of `used_bytes` that belongs to other histories, whose points never expire.
    pub other_histories_bytes: u64,
    /// Value of `backup.capacity_bytes`, if that is set.
    pub capacity_bytes: Option<u64>,
    /// Bytes that a backup usually adds before the old points are deleted.
    pub backup_bytes: u64,
    /// Bytes by which `used_bytes` has recently grown each day.
    pub growth_bytes_per_day: u64,
    /// Number of the points whose own retention outlasts the present one.
    pub longer_kept_points: u64,
}

impl BackupSpace {
    /// Returns the bytes that the place still takes; `None` if that is unknown. `available_bytes` is the free space of
    /// a directory's file system.
    pub fn free_bytes(&self, available_bytes: Option<u64>) -> Option<u64> {
        let below_capacity =
            (self.capacity_bytes).map(|bytes| bytes.saturating_sub(self.used_bytes));
        below_capacity.into_iter().chain(available_bytes).min()
    }

    /// Returns the time in milliseconds after which `free_bytes` no longer hold a backup; `None` if that never happens.
    pub fn full_in_ms(&self, free_bytes: u64) -> Option<u64> {
        let room_bytes = free_bytes.saturating_sub(self.backup_bytes);
        if room_bytes == 0 {
            return Some(0);
        }
        let ms = (u128::from(room_bytes) * DAY_MS).checked_div(self.growth_bytes_per_day.into())?;
        ms.try_into().ok()
    }
}
