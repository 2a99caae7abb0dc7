//! Serves the requests that the admin API of any process sends to the leader of the root group.

mod points;
mod pruning;

use bytes::Bytes;
use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::BackupCall;
use cairn_s3_client::promptly;
use serde::Serialize;

use crate::schedule::Schedule;

/// Returns the encoded result of a call.
pub(crate) async fn serve(schedule: &Schedule, call: BackupCall) -> Bytes {
    let site = &schedule.site;
    match call {
        BackupCall::Look => {
            look(schedule).await;
            encode(&Ok(()))
        }
        BackupCall::Resume => encode(&resume(schedule).await),
        BackupCall::Request { verifies } => encode(&schedule.request(verifies).await),
        BackupCall::Browse(request) => {
            encode(&promptly(schedule.partial.list(site, request)).await)
        }
        BackupCall::RestoreStep(request) => encode(&schedule.partial.step(site, *request).await),
        BackupCall::Drill(request) => {
            encode(&schedule.drills.step(site, &schedule.lookout, request).await)
        }
        BackupCall::Points(request) => encode(&promptly(points::list(site, request)).await),
        BackupCall::ReviewPruning(request) => {
            encode(&promptly(pruning::review(schedule, request)).await)
        }
        BackupCall::Prune(order) => encode(&pruning::order(schedule, order).await),
    }
}

/// Encodes a reply. One that JSON cannot hold is empty, which the caller reports as malformed.
pub(crate) fn encode<T: Serialize>(result: &Result<T, ChangeError>) -> Bytes {
    serde_json::to_vec(result).unwrap_or_default().into()
}

async fn look(schedule: &Schedule) {
    // Behind an obstacle, the lookout does not run.
    if schedule.site.state().obstacle.is_none() {
        schedule.lookout.look_soon().await;
    }
}

async fn resume(schedule: &Schedule) -> Result<(), ChangeError> {
    let site = &schedule.site;
    // Another process may have promoted the store a moment ago.
    site.origin.topology.refresh().await?;
    look(schedule).await;
    site.update(|backup| backup.repeat_failed(site.now_ms()));
    Ok(())
}
