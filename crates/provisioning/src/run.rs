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

use crate::apply::losses::losses;
use crate::apply::preview::COUNT_TIMEOUT;
use crate::apply::{apply, check};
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

/// Entry that a server has left out, because it would destroy data or lower a protection.
#[derive(Debug, thiserror::Error)]
#[error(
    "{subject} stays as it is, because its entry needs consent: {losses}. Correct the file, or apply it once with \
     `cairn admin provision FILE --yes`"
)]
struct MissingConsent {
    subject: String,
    losses: String,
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

/// Applies the entries in order, and waits until they hold on every gateway. A server cannot consent to a loss, so it
/// leaves out each entry that would cause one or needs such an entry, and returns the first of these as the inner error.
async fn apply_plan(
    plan: &Plan,
    admin: &AccessAdmin,
    attempts: u32,
) -> Result<Result<(), MissingConsent>, StepError> {
    let mut needs_barrier = false;
    let mut consent = Ok(());
    for entry in &plan.declarations {
        let failed = |cause| StepError::new(format!("provision {}", entry.subject()), cause);
        let found = retry(attempts, || {
            losses(admin, entry, timer_now() + COUNT_TIMEOUT)
        })
        .await;
        let found = found.map_err(failed)?;
        if !found.is_empty() {
            consent = consent.and(Err(MissingConsent {
                subject: entry.subject(),
                losses: found.join("; "),
            }));
            continue;
        }
        match retry(attempts, || apply(admin, entry)).await {
            // The plan was checked as a whole, so this entry needs a user that was left out.
            Err(ChangeError::NoSuch(_) | ChangeError::Refused(_)) if consent.is_err() => {}
            done => needs_barrier |= done.map_err(failed)?.needs_barrier(),
        }
    }
    if needs_barrier {
        admin.users.barrier().await;
    }
    Ok(consent)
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
