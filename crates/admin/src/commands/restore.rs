//! `cairn admin restore`: the progress of a restore of everything.

use cairn_admin_api::ChangeError;
use cairn_census::restore::RestoreState;
use cairn_cluster_client::WorkRecords;
use cairn_status::inspect::backup::restore::describe;
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of the endpoint that returns the [`RestoreStatus`].
pub const PATH: &str = "/admin/v1/restore";

/// Last restore of everything, in the format of `cairn admin restore --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoreStatus {
    /// Whether objects are still to be written.
    pub is_running: bool,
    /// Number of the point; `None` if the store was never restored.
    pub point: Option<u64>,
    /// Time whose state the point has, in milliseconds since 1970.
    pub time_ms: Option<u64>,
    /// Path or URL of the backup's place.
    pub source: Option<String>,
    /// Bytes of the backup that the restore goes through.
    pub total_bytes: u64,
    /// Share of `total_bytes` that is done.
    pub done_bytes: u64,
    /// Estimate of the remaining time.
    pub seconds_left: Option<u64>,
    /// Reason why the restore waits or will have to, with the remedy.
    pub obstacle: Option<String>,
    /// Number of blobs that the backup has lacked.
    pub missing_blobs: u64,
    /// Differences from the original, one sentence each.
    pub notes: Vec<String>,
}

pub(crate) async fn show(admin: &Admin) -> Result<RestoreStatus, ChangeError> {
    let Some(state) = load(admin).await? else {
        return Ok(RestoreStatus::default());
    };
    let RestoreState {
        plan,
        progress,
        is_running,
    } = state;
    Ok(RestoreStatus {
        is_running,
        point: Some(plan.point),
        time_ms: Some(plan.time_ms),
        source: Some(plan.source),
        total_bytes: plan.total_bytes,
        done_bytes: progress.done_bytes,
        seconds_left: progress.seconds_left,
        obstacle: progress.obstacle,
        missing_blobs: progress.missing_blobs,
        notes: progress.notes,
    })
}

/// Refuses a command that needs all objects while a restore still writes them.
pub(super) async fn require_ended(admin: &Admin) -> Result<(), ChangeError> {
    match load(admin).await? {
        Some(state) if state.is_running => Err(ChangeError::Refused(describe(&state))),
        _ => Ok(()),
    }
}

async fn load(admin: &Admin) -> Result<Option<RestoreState>, ChangeError> {
    let meta = &admin.manager.meta;
    Ok(RestoreState::load(&WorkRecords::new(meta.clone())).await?)
}
