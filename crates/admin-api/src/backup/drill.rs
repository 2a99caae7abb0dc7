//! `cairn admin backup drill`: a trial restore of one point, which changes nothing.

use serde::{Deserialize, Serialize};

/// Path of the endpoint that takes a [`DrillRequest`] and returns a [`DrillStep`].
pub const DRILL_PATH: &str = "/admin/v1/backup-drill";

/// Request that plans a drill, or starts or follows one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DrillRequest {
    /// Number or time of the point; `None` for the newest one.
    pub point: Option<String>,
    /// Share of the versions that are read, from 1 to 100.
    pub percent: u8,
    /// [`DrillPlan::run`]; `None` in the first request, which only makes the plan.
    pub run: Option<u32>,
}

/// Response to a [`DrillRequest`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DrillStep {
    /// The point is found. Further requests name its number and the run.
    Planned(DrillPlan),
    /// The drill goes on for as long as the request is repeated.
    Running {
        /// Bytes of objects that were read so far.
        read_bytes: u64,
    },
    /// The drill has ended, and its files are removed.
    Done(DrillReport),
}

/// Point that a drill restores.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct DrillPlan {
    /// Random number that distinguishes drills of the same point.
    pub run: u32,
    /// Number of the point.
    pub point: u64,
    /// Time of the point, in milliseconds since 1970.
    pub time_ms: u64,
    /// Bytes that a restore of the point needs.
    pub len_bytes: u64,
}

/// Result of a drill, in the format of `--json`. Versions are the objects and their earlier versions, without delete
/// markers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DrillReport {
    /// Number of the point.
    pub point: u64,
    /// Time of the point, in milliseconds since 1970.
    pub time_ms: u64,
    /// Ids of the master keys that a restore needs.
    pub master_keys: Vec<String>,
    /// Whether the metadata could be restored. If not, no version was counted.
    pub has_metadata: bool,
    /// Descriptions of damage to the metadata, of objects that the point lacks altogether, and of failing cold tiers.
    pub defects: Vec<String>,
    /// Number of buckets.
    pub buckets: u64,
    /// Number of versions, whether or not they were in the share.
    pub versions: u64,
    /// Number of versions that were read to their end.
    pub read: u64,
    /// Bytes that were read from the backup for versions.
    pub read_bytes: u64,
    /// Number of those in `read` that were not decrypted, because only a client or an unreachable Vault has the key.
    pub undecrypted: u64,
    /// Number of versions in the share whose bytes are in a cold tier, and not in the backup.
    pub archived: u64,
    /// Number of versions in the share that are lost, and that an operator has given up.
    pub given_up: u64,
    /// Number of further versions in the share that cannot be restored.
    pub unreadable: u64,
    /// The first few of `unreadable`.
    pub failures: Vec<DrillFailure>,
}

/// Version that cannot be restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillFailure {
    /// Name of the bucket.
    pub bucket: String,
    /// Whole key.
    pub key: String,
    /// Id of the version; `None` if it was the current one.
    pub version: Option<String>,
    /// One line for humans.
    pub reason: String,
}

impl DrillReport {
    /// Whether all that the drill has tried can be restored, or was given up.
    pub const fn has_passed(&self) -> bool {
        self.defects.is_empty() && self.unreadable == 0
    }
}
