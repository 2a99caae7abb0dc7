//! Applies whole files inside a running server, and repeats steps while the metadata nodes are unavailable.
//!
//! A single server has a [`Provisioner`], and each gateway of a cluster has a [`WatchedFile`].

mod provisioner;
mod watch;

use std::time::Duration;

use anyhow::{Result, bail};
use cairn_access_admin::AccessAdmin;
use cairn_admin_api::ChangeError;
use cairn_runtime::timer_now;

use crate::apply::check;
use crate::apply::losses::{Review, review};
use crate::apply::preview::COUNT_TIMEOUT;
use crate::declaration::Declaration;
use crate::file::Plan;

pub use provisioner::{Provisioner, ProvisionerGuard};
pub use watch::WatchedFile;

/// Interval between attempts while the metadata nodes are unavailable.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Failure of one request to the cluster, after all its attempts.
#[derive(Debug, thiserror::Error)]
#[error("cannot {step}: {cause}")]
pub struct StepError {
    /// Purpose of the request, as it follows "cannot".
    step: String,
    /// Error of the last attempt.
    pub cause: ChangeError,
}

/// Changes that a server has left out, because they would destroy data or lower a protection.
#[derive(Debug, thiserror::Error)]
#[error("changes that need consent (cairn admin provision --yes) were left out: {}", .0.join("; "))]
pub(crate) struct MissingConsent(pub(crate) Vec<String>);

impl MissingConsent {
    fn add(&mut self, entry: &Declaration, review: &Review) {
        let subject = entry.subject();
        let losses = review.losses.iter();
        self.0
            .extend(losses.map(|loss| format!("{subject}: {loss}")));
    }

    fn into_result(self) -> Result<(), Self> {
        if self.0.is_empty() { Ok(()) } else { Err(self) }
    }
}

impl StepError {
    fn new(step: impl Into<String>, cause: ChangeError) -> Self {
        let step = step.into();
        Self { step, cause }
    }
}

fn log_warnings(plan: &Plan) {
    for warning in &plan.warnings {
        tracing::warn!(%warning, "the provisioning file has a suspicious value");
    }
}

/// Compares all entries with the cluster. The error for a conflict names the entry's file and line.
async fn check_plan(plan: &Plan, admin: &AccessAdmin, attempts: u32) -> Result<()> {
    if plan.declarations.is_empty() {
        return Ok(());
    }
    let checked = retry(attempts, || check(admin, &plan.declarations)).await;
    let step = "compare the provisioning files with the cluster";
    match checked.map_err(|cause| StepError::new(step, cause))? {
        Some(rejection) => bail!(plan.describe(&rejection)),
        None => Ok(()),
    }
}

/// Applies the entries in order, and waits until they hold on every gateway. Leaves out each change that would cause
/// a loss or needs such a change, and returns the losses as the inner error.
pub(crate) async fn apply_without_losses(
    entries: &[Declaration],
    admin: &AccessAdmin,
    attempts: u32,
) -> Result<Result<(), MissingConsent>, StepError> {
    let mut needs_barrier = false;
    let mut missing = MissingConsent(Vec::new());
    let mut lacks_owner = false;
    for entry in entries {
        let failed = |cause| StepError::new(format!("provision {}", entry.subject()), cause);
        let reviewed = retry(attempts, || {
            review(admin, entry, timer_now() + COUNT_TIMEOUT)
        })
        .await;
        let reviewed = reviewed.map_err(failed)?;
        missing.add(entry, &reviewed);
        lacks_owner |= reviewed.is_left_out();
        match retry(attempts, || reviewed.apply_rest(admin)).await {
            // The entries were checked as a whole, so this entry needs a user that was left out.
            Err(ChangeError::NoSuch(reason) | ChangeError::Refused(reason)) if lacks_owner => {
                missing.0.push(format!("{}: {reason}", entry.subject()));
                let closed = retry(attempts, || reviewed.apply_closed(admin)).await;
                closed.map_err(failed)?;
            }
            done => needs_barrier |= done.map_err(failed)?,
        }
    }
    if needs_barrier {
        admin.users.barrier().await;
    }
    Ok(missing.into_result())
}

/// Repeats a step while the metadata nodes are unavailable, at most `attempts` times in total.
async fn retry<T, F>(mut attempts: u32, step: impl Fn() -> F) -> Result<T, ChangeError>
where
    F: Future<Output = Result<T, ChangeError>>,
{
    loop {
        match step().await {
            Err(ChangeError::Unavailable(_) | ChangeError::Incomplete(_)) if attempts > 1 => {}
            result => return result,
        }
        attempts -= 1;
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests;
