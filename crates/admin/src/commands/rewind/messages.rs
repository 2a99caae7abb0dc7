//! Requests and responses of the steps of a rewind.

use serde::{Deserialize, Serialize};

/// Folder, and the time to which it is restored.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rewind {
    /// Name of a bucket with versioning enabled.
    pub bucket: String,
    /// Beginning of the keys; empty for the whole bucket.
    pub prefix: String,
    /// Milliseconds since 1970. All writes within that second count as earlier.
    pub time_ms: u64,
    /// Whether objects without a version of that time stay visible.
    pub keeps_new: bool,
    /// Whether the changes are only reported.
    pub is_dry_run: bool,
}

/// Body of a request to `STEP_PATH`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepRequest {
    /// Parameters, which are the same in all steps.
    pub rewind: Rewind,
    /// Result of the previous step; `None` in the first.
    pub position: Option<Position>,
}

/// State of a rewind between two steps. It grants no rights, so a client may hold it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Position {
    /// Time of the first step. A rewind to this time undoes the changes.
    pub started_ms: u64,
    /// Sums over all steps so far.
    pub totals: Totals,
    /// Last key that is finished.
    pub(super) after: String,
    pub(super) upload: Option<Upload>,
}

/// Numbers of keys by their outcome. Changes of a step whose response was lost count as `unchanged`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Totals {
    /// Keys with `Action::Restore`.
    pub restored: u64,
    /// Total size of the copies.
    pub restored_bytes: u64,
    /// Keys with `Action::Delete`.
    pub deleted: u64,
    /// Keys that need no change, including those that were and are deleted.
    pub unchanged: u64,
    /// Keys with `Action::Skip`.
    pub skipped: u64,
}

/// Unfinished copy of a multipart object.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Upload {
    pub(super) key: String,
    /// Version id of the source.
    pub(super) version: String,
    pub(super) id: String,
    pub(super) copied_bytes: u64,
    /// Number, ETag and checksum of each copied part.
    pub(super) parts: Vec<(u16, String, Option<String>)>,
}

/// Response to a `StepRequest`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Step {
    /// Input for the next step.
    pub position: Position,
    /// Keys of this step that differed from their earlier state, in order.
    pub changes: Vec<Change>,
    /// Whether the end of the folder is reached.
    pub is_done: bool,
}

/// Key that differed from its earlier state.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Change {
    /// Whole key, with the prefix.
    pub key: String,
    /// Treatment of the key.
    #[serde(flatten)]
    pub action: Action,
}

/// Treatment of one key.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum Action {
    /// A copy of an earlier version becomes current.
    Restore {
        /// Id of the earlier version.
        version: String,
        /// Time at which the earlier version was written.
        modified_ms: u64,
        /// Size of the object.
        bytes: u64,
    },
    /// A delete marker hides the object.
    Delete,
    /// The key cannot be restored, and stays as it is.
    Skip {
        /// One line for humans.
        reason: String,
    },
}

impl Change {
    /// Whether the key could not be restored.
    pub const fn is_skipped(&self) -> bool {
        matches!(self.action, Action::Skip { .. })
    }
}

impl Position {
    pub(super) fn at_start(started_ms: u64) -> Self {
        Self {
            started_ms,
            ..Self::default()
        }
    }

    /// Returns the size of all copies so far, including an unfinished one.
    pub fn copied_bytes(&self) -> u64 {
        let unfinished = self.upload.as_ref().map_or(0, |upload| upload.copied_bytes);
        self.totals.restored_bytes.saturating_add(unfinished)
    }
}

impl Step {
    /// Counts a finished key. `action` is `None` if the key needed no change.
    pub(super) fn record(&mut self, key: String, action: Option<Action>) {
        let totals = &mut self.position.totals;
        let count = match &action {
            None => &mut totals.unchanged,
            Some(Action::Delete) => &mut totals.deleted,
            Some(Action::Skip { .. }) => &mut totals.skipped,
            Some(Action::Restore { bytes, .. }) => {
                totals.restored_bytes = totals.restored_bytes.saturating_add(*bytes);
                &mut totals.restored
            }
        };
        *count = count.saturating_add(1);
        self.position.after.clone_from(&key);
        self.changes
            .extend(action.map(|action| Change { key, action }));
    }
}
