//! Lists what a point of the backup contains, and restores one bucket, folder or file into the running store.
//!
//! Only metadata nodes reach the place of the backup, so the work is done by `cairn_backup`, on the leader of the root
//! group. The client drives a restore in steps, and sends the `Position` of each step with the next.

use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::BackupCall;
use cairn_admin_api::partial_restore::{ListRequest, Listing, Step, StepRequest};

use super::Admin;
use super::backup::repeat_during_election;

pub(crate) async fn list(admin: &Admin, request: ListRequest) -> Result<Listing, ChangeError> {
    let call = BackupCall::Browse(request);
    repeat_during_election(admin, || admin.manager.call_backup(&call)).await
}

pub(crate) async fn step(admin: &Admin, request: StepRequest) -> Result<Step, ChangeError> {
    let call = BackupCall::RestoreStep(Box::new(request));
    let step: Step = repeat_during_election(admin, || admin.manager.call_backup(&call)).await?;
    let plan = &step.position.plan;
    // The first step changes nothing, so this refusal is in time.
    if plan.creates_bucket && (admin.access.buckets.options().is_reserved_name)(&plan.to_bucket) {
        return Err(ChangeError::Refused(format!(
            "the server needs the name {} for a path of its own: restore under another name",
            plan.to_bucket
        )));
    }
    Ok(step)
}
