//! `cairn admin backup list`: the points of the running store.

use serde::{Deserialize, Serialize};

/// Path of the endpoint that takes a [`PointsRequest`] and returns a [`PointList`].
pub const POINTS_PATH: &str = "/admin/v1/backup-points";

/// Request for a page of points.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PointsRequest {
    /// Number below which the page begins; `None` for the newest point.
    pub before: Option<u64>,
    /// Maximum number of points, which is 100 by default and at most.
    pub limit: Option<usize>,
}

/// Points of all histories of the store, in the format of `cairn admin backup list --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PointList {
    /// Path or URL of the place.
    pub location: String,
    /// Number of points on all pages.
    pub total: u64,
    /// Points of this page, the newest first.
    pub points: Vec<PointSummary>,
    /// Value of `before` for the next page; `None` on the last one.
    pub next: Option<u64>,
}

/// State of the store that a backup can restore. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PointSummary {
    /// Name of the point, which `--point` takes.
    pub number: u64,
    /// Time before which all acknowledged changes are included.
    pub time_ms: u64,
    /// Bytes that a restore needs.
    pub len_bytes: u64,
    /// Number of objects; `None` if it is unknown.
    pub objects: Option<u64>,
    /// Bytes that were sent for this point.
    pub sent_bytes: u64,
    /// Beginning of the point's history; 0 for the first history.
    pub history_ms: u64,
    /// Whether the point is from after the store's last restore, if there was one.
    pub is_of_present_history: bool,
    /// Descriptions of damage, and of the objects that the point lacks.
    pub defects: Vec<String>,
    /// Ids of the master keys that the point needs, other than the one that the store now encrypts with.
    pub old_master_keys: Vec<String>,
    /// Time since which every file of the point has been read back; `None` if some never were, or are damaged.
    pub verified_ms: Option<u64>,
    /// Whether single buckets and files can be restored from the point. Those of earlier releases are restored whole.
    pub can_browse: bool,
    /// Time until which Object Lock protects the point; `None` if it does not.
    pub locked_until_ms: Option<u64>,
    /// Time at which the point expires; `None` in another history, and while it is not known.
    pub kept_until_ms: Option<u64>,
}

impl PointSummary {
    /// Whether the description of the point could be read. Otherwise its sizes are unknown.
    pub const fn is_readable(&self) -> bool {
        self.len_bytes > 0 || self.defects.is_empty()
    }
}
