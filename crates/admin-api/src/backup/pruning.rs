//! `cairn admin backup forget` and `prune`: a review, and then an order to delete exactly the reviewed points.

use serde::{Deserialize, Serialize};

/// Path of the endpoint that takes a [`PruneRequest`] and returns a [`PruneReview`]. It changes nothing.
pub const REVIEW_PRUNING_PATH: &str = "/admin/v1/review-backup-pruning";

/// Path of the endpoint that takes a [`PruneOrder`] and returns at once. The state of the backup shows its progress.
pub const PRUNE_PATH: &str = "/admin/v1/prune-backup";

/// Request for the consequences of a deletion.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PruneRequest {
    /// Numbers or times of the points to delete; none for the expired points.
    pub forget: Vec<String>,
    /// Whether the present retention replaces the one that each point was made with.
    pub shortens: bool,
    /// Ignored. Processes of the previous release send the field with each request.
    #[serde(skip_serializing)]
    pub makes_room: bool,
}

/// Consequences of a deletion, in the format of `--json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PruneReview {
    /// Path or URL of the place.
    pub location: String,
    /// Points that go, the oldest first.
    pub points: Vec<PrunedPoint>,
    /// Number of the points that stay.
    pub kept_points: u64,
    /// Name of the newest point; `None` if there is none.
    pub newest_point: Option<u64>,
    /// Number of the points whose own retention outlasts the present one.
    pub longer_kept_points: u64,
    /// Bytes that no remaining point needs. Object Lock may keep some of them for a while.
    pub freed_bytes: u64,
}

/// Point that a deletion removes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PrunedPoint {
    /// Name of the point.
    pub number: u64,
    /// Time of the point, in milliseconds since 1970.
    pub time_ms: u64,
}

/// Order to delete points, and all files that the others do not need. It may be repeated.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PruneOrder {
    /// Names of the points.
    pub points: Vec<u64>,
    /// Name of the newest point that gets the present retention in place of its own; `None` if no point does.
    pub shortens_through: Option<u64>,
    /// Path or URL of a former place, whose points the store gives up in place of deleting any. `points` then has the
    /// newest point of each disk that is meant, or is empty for all that were there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub former_place: Option<String>,
}
