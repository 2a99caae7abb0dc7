//! Lists what a point of the backup contains, and restores one bucket, folder or file into the running store.
//!
//! Only metadata nodes reach the place of the backup, so the work is done by `cairn_backup`, on the leader of the root
//! group. The client drives a restore in steps, and sends the `Position` of each step with the next.

mod messages;

pub use self::messages::{
    Action, Change, Cursor, ListRequest, ListedBucket, ListedFile, Listing, Plan, Position,
    Restore, Stage, Step, StepRequest, Totals,
};

/// Path that takes a [`ListRequest`] and returns a [`Listing`].
pub const LIST_PATH: &str = "/admin/v1/browse-backup";

/// Path that takes a [`StepRequest`] and returns a [`Step`].
pub const STEP_PATH: &str = "/admin/v1/restore-from-backup";
