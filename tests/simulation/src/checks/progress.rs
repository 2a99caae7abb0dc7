//! While only one machine of a redundant store is ill, requests succeed in time, and the status names the machine.

use std::time::Duration;

use anyhow::{Result, ensure};

use crate::cluster::Cluster;
use crate::history::{Operation, Outcome};
use crate::plan::Plan;
use crate::{operator, world};

/// Longest time of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Start of an illness in which nothing is promised if the plan has a long election timeout.
const SLOW_ELECTION_GRACE: Duration = Duration::from_secs(15);

/// Time from the start of an illness within which the status must name it.
const NAMING_TIMEOUT: Duration = Duration::from_secs(30);

/// Checks a request during an illness that has begun at `onset`.
pub(crate) fn check(plan: &Plan, onset: Duration, operation: &Operation) -> Result<()> {
    let start = operation.times.start.saturating_sub(onset);
    let took = operation.times.end.saturating_sub(operation.times.start);
    if plan.has_slow_elections() && start < SLOW_ELECTION_GRACE {
        return Ok(());
    }
    let has_succeeded = match &operation.outcome {
        Outcome::Written | Outcome::Read(_) => true,
        // Plans set `workers.collect_age_ms` to less than the time that a write may take.
        Outcome::Refused(reason) => reason == "overtaken",
        _ => false,
    };
    ensure!(
        has_succeeded && took <= REQUEST_TIMEOUT,
        "progress: {start:?} after the onset, a request took {took:?}: {operation}"
    );
    Ok(())
}

/// Waits until a problem of the status has one of the names.
pub(crate) async fn check_status(cluster: &Cluster, onset: Duration, names: &[&str]) -> Result<()> {
    loop {
        let problems = operator::status(cluster).await?.problems.join("; ");
        if names.iter().any(|name| problems.contains(name)) {
            tracing::info!("the status names the ill part: {problems}");
            return Ok(());
        }
        ensure!(
            world::elapsed() < onset + NAMING_TIMEOUT,
            "progress: no problem of the status names the ill part: [{problems}]"
        );
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
}
