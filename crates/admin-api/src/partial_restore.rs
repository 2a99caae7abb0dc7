//! Requests and responses for listing a point of the backup, and for restoring a part of it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Path that takes a [`ListRequest`] and returns a [`Listing`].
pub const LIST_PATH: &str = "/admin/v1/browse-backup";

/// Path that takes a [`StepRequest`] and returns a [`Step`].
pub const STEP_PATH: &str = "/admin/v1/restore-from-backup";

/// Body of a request to `LIST_PATH`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListRequest {
    /// Number or time of the point; `None` for the newest one.
    pub point: Option<String>,
    /// Bucket at the time of the point; empty to list the buckets.
    pub bucket: String,
    /// Folder or file in the bucket, as in [`Restore::path`].
    pub path: String,
    /// `Listing::next` of the previous page; empty for the first page.
    pub after: String,
    /// Maximum number of entries. Values outside 1 to 500 count as the nearest limit.
    pub limit: u32,
}

/// Page of the buckets of a point, or of the contents of one folder.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Listing {
    /// Number of the point.
    pub point: u64,
    /// Time of the point, in milliseconds since 1970.
    pub time_ms: u64,
    /// Buckets in the order of their names, if the request names none.
    pub buckets: Vec<ListedBucket>,
    /// Whole keys of the subfolders, with the final slash.
    pub folders: Vec<String>,
    /// Objects that were current.
    pub files: Vec<ListedFile>,
    /// Policy and configuration documents of the bucket by name, on the first page of its top folder.
    pub settings: BTreeMap<String, String>,
    /// Start of the next page; `None` on the last one.
    pub next: Option<String>,
}

/// Bucket at the time of a point.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ListedBucket {
    /// Name at that time.
    pub name: String,
    /// Number of current objects.
    pub objects: u64,
    /// Total size of the current objects.
    pub bytes: u64,
    /// Whether the running store has no bucket of this name.
    pub is_deleted: bool,
}

/// Object at the time of a point.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ListedFile {
    /// Whole key.
    pub key: String,
    /// Size of the object.
    pub bytes: u64,
    /// Time at which the object was written, in milliseconds since 1970.
    pub modified_ms: u64,
}

/// Bucket, folder or file of a point, and the name under which it is restored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Restore {
    /// Number or time of the point; `None` for the newest one.
    pub point: Option<String>,
    /// Bucket at the time of the point.
    pub bucket: String,
    /// Empty for the whole bucket. Without a final slash, it is the file of that key if there was one, and otherwise
    /// the folder.
    pub path: String,
    /// `BUCKET` keeps the keys. `BUCKET/PATH` is the new name of the folder or file, except that a file goes into a
    /// path with a final slash. `None` keeps all names.
    pub to: Option<String>,
    /// Whether an object that differs is replaced even if no version of it would remain.
    pub overwrites: bool,
    /// Whether missing earlier versions and delete markers come back too, with their ids and dates.
    pub has_all_versions: bool,
    /// Whether the files may go where somebody can read them who could not at the time of the point.
    #[serde(default)]
    pub allows_new_readers: bool,
    /// Whether the changes are only reported.
    pub is_dry_run: bool,
}

/// Body of a request to `STEP_PATH`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepRequest {
    /// Parameters, which are the same in all steps.
    pub restore: Restore,
    /// Result of the previous step; `None` in the first, which only makes the plan.
    pub position: Option<Position>,
}

/// State of a restore between two steps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Decisions of the first step.
    pub plan: Plan,
    /// Sums over all steps so far.
    pub totals: Totals,
    /// Progress, which only the server interprets.
    pub cursor: Cursor,
}

/// Decisions that hold for all steps of a restore.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Number of the point.
    pub point: u64,
    /// Time of the point, in milliseconds since 1970.
    pub time_ms: u64,
    /// Whether `from_path` and `to_path` are whole keys. Otherwise they are empty, or end with a slash.
    pub is_file: bool,
    /// Folder or file at the time of the point.
    pub from_path: String,
    /// Bucket that is written to.
    pub to_bucket: String,
    /// Replacement of `from_path` in each key.
    pub to_path: String,
    /// Whether earlier versions are requested, and the bucket of the point had versioning.
    pub has_all_versions: bool,
    /// Whether `to_bucket` does not exist, and is created.
    pub creates_bucket: bool,
    /// Total size of the objects to compare, if a whole bucket is restored.
    pub total_bytes: Option<u64>,
    /// Sentences for the operator: the settings of a new bucket, and things that do not come back.
    pub notes: Vec<String>,
}

/// Last piece of work that is finished.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// Random number that distinguishes runs with the same parameters.
    pub run: u32,
    /// Kind of work that comes next.
    pub stage: Stage,
    /// Key at the time of the point; empty at the start.
    pub after_key: String,
    /// Version of `after_key`, if further versions of that key may follow.
    pub after_version: Option<String>,
}

/// Part of a restore. The parts run in this order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Creation of the bucket.
    #[default]
    Bucket,
    /// Objects, with their earlier versions if those are requested.
    Objects,
    /// Nothing is left.
    Done,
}

/// Numbers of objects and versions by their outcome. Changes of a step that had to be repeated may count as
/// `unchanged`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Objects with `Action::Create`.
    pub created: u64,
    /// Objects with `Action::Replace`.
    pub replaced: u64,
    /// Versions and delete markers with `Action::AddVersion`.
    pub versions: u64,
    /// Objects and versions with `Action::Repair`.
    pub repaired: u64,
    /// Total size of all four.
    pub restored_bytes: u64,
    /// Objects and versions that are present and identical, and whose bytes could be read.
    pub unchanged: u64,
    /// Objects with `Action::Keep`.
    pub kept: u64,
    /// Objects and versions with `Action::Skip`.
    pub skipped: u64,
    /// Total size of everything that is counted here. It ends at `Plan::total_bytes`.
    pub compared_bytes: u64,
}

/// Response to a `StepRequest`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Step {
    /// Input for the next step. It is that of the request while a long copy goes on.
    pub position: Position,
    /// Objects and versions of this step that were missing or different, in the order of their keys.
    pub changes: Vec<Change>,
    /// Bytes of unfinished work, which the totals do not include yet.
    pub pending_bytes: u64,
    /// Whether the restore is finished.
    pub is_done: bool,
}

/// Object or version that was missing or different.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Change {
    /// Whole key in the bucket that is written to.
    pub key: String,
    /// Size at the time of the point; 0 for a delete marker.
    pub bytes: u64,
    /// Time at which the version in the point was written, in milliseconds since 1970.
    pub modified_ms: u64,
    /// Treatment of the object or version.
    #[serde(flatten)]
    pub action: Action,
}

/// Treatment of one object or version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum Action {
    /// The key has no current object, and gets that of the point.
    Create,
    /// The object of the point takes the place of a different one.
    Replace,
    /// An earlier version or a delete marker returns to its place among the versions of the key.
    AddVersion {
        /// Id of the version.
        version: String,
        /// Whether it is a delete marker.
        is_marker: bool,
    },
    /// The object or version is present, but its bytes cannot be read. Its bytes are written again in place.
    Repair,
    /// A different object stays, because it would be lost, and `Restore::overwrites` is not set.
    Keep,
    /// The object or version cannot be restored.
    Skip {
        /// One line for humans.
        reason: String,
    },
}

impl Change {
    /// Whether the object or version has not come back.
    pub const fn is_left_out(&self) -> bool {
        matches!(self.action, Action::Keep | Action::Skip { .. })
    }
}
