//! Requests that any process sends to the backup of everything. `cairn_backup` serves them beside the root group's
//! leader, because only metadata nodes can reach the backup's place.

mod drill;
mod points;
mod pruning;

use cairn_census::backup_places::KnownPlace;
use serde::{Deserialize, Serialize};

use crate::partial_restore::{ListRequest, StepRequest};
use crate::units::{Time, counted};

pub use drill::{DRILL_PATH, DrillFailure, DrillPlan, DrillReport, DrillRequest, DrillStep};
pub use points::{POINTS_PATH, PointList, PointSummary, PointsRequest};
pub use pruning::{
    PRUNE_PATH, PruneOrder, PruneRequest, PruneReview, PrunedPoint, REVIEW_PRUNING_PATH,
};

/// Request to the backup of everything. It travels as JSON, and so does its `Result<_, ChangeError>`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum BackupCall {
    /// Looks at the place, unless a requested backup is under way. Returns `()`.
    Look,
    /// Looks at the place, and repeats a failed backup, after an operator has removed an obstacle. Returns `()`.
    Resume,
    /// Stores a request for a backup, and returns its time in milliseconds since 1970.
    Request {
        /// Whether all of the new point is read back.
        verifies: bool,
    },
    /// Returns a [`PointList`].
    Points(PointsRequest),
    /// Returns a [`PruneReview`].
    ReviewPruning(PruneRequest),
    /// Stores an order to delete points. Returns `()`.
    Prune(PruneOrder),
    /// Returns a [`DrillStep`].
    Drill(DrillRequest),
    /// Returns a [`crate::partial_restore::Listing`].
    Browse(ListRequest),
    /// Returns a [`crate::partial_restore::Step`].
    RestoreStep(Box<StepRequest>),
}

/// Describes the points that a place had when it was last seen, as in `3 points at /mnt/a, the newest from …`.
pub fn describe_place(place: &KnownPlace) -> String {
    let bound = if place.is_outdated { "at least " } else { "" };
    let doubt = if place.has_unread_locks {
        "possibly "
    } else {
        ""
    };
    let lock = place.end_of_locks_ms();
    let lock = lock.map_or_default(|until_ms| format!(", {doubt}locked until {}", Time(until_ms)));
    format!(
        "{bound}{} at {}, the newest from {}{lock}",
        counted(place.points, "point"),
        place.location,
        Time(place.newest_point)
    )
}
