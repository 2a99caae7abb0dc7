//! Lists what a point of the backup contains, and restores one bucket, folder or file into the running store.
//!
//! Only metadata nodes reach the place of the backup, so the work is done by `cairn_backup`, on the leader of the root
//! group. The client drives a restore in steps, and sends the `Position` of each step with the next.

mod messages;

pub use self::messages::{
    Action, Change, Cursor, ListRequest, ListedBucket, ListedFile, Listing, Plan, Position,
    Restore, Stage, Step, StepRequest, Totals,
};
use super::Admin;
use super::backup::{BackupCall, repeat_during_election};
use crate::model::error::ChangeError;

/// Path that takes a [`ListRequest`] and returns a [`Listing`].
pub const LIST_PATH: &str = "/admin/v1/browse-backup";

/// Path that takes a [`StepRequest`] and returns a [`Step`].
pub const STEP_PATH: &str = "/admin/v1/restore-from-backup";

pub(crate) async fn list(admin: &Admin, request: ListRequest) -> Result<Listing, ChangeError> {
    let call = BackupCall::Browse(request);
    repeat_during_election(admin, || admin.manager.call_backup(&call)).await
}

pub(crate) async fn step(admin: &Admin, request: StepRequest) -> Result<Step, ChangeError> {
    let call = BackupCall::RestoreStep(Box::new(request));
    let step: Step = repeat_during_election(admin, || admin.manager.call_backup(&call)).await?;
    let plan = &step.position.plan;
    // The first step changes nothing, so this refusal is in time.
    if plan.creates_bucket && (admin.buckets.options().is_reserved_name)(&plan.to_bucket) {
        return Err(ChangeError::Refused(format!(
            "the server needs the name {} for a path of its own: restore under another name",
            plan.to_bucket
        )));
    }
    Ok(step)
}
