//! `cairn admin repair`: shows the coordinator's report, and pauses or throttles its work.

use cairn_admin_api::ChangeError;
use cairn_census::RepairReport;
use cairn_census::reports::REPAIR_RECORD;
use cairn_cluster_client::WorkRecords;
use cairn_types::namespace::Control;
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of the endpoint that takes a [`RepairRequest`] and returns a [`RepairStatus`].
pub const PATH: &str = "/admin/v1/repair";

/// Request for the state of repair, with changes to make first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RepairRequest {
    /// Whether to pause or to resume; `None` changes nothing.
    pub is_paused: Option<bool>,
    /// New share, 1 to 100; `None` changes nothing.
    pub share_percent: Option<u8>,
}

/// State of repair, in the format of `cairn admin repair --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairStatus {
    /// Whether repair, moves and conversion are paused.
    pub is_paused: bool,
    /// Share of a disk's time that repair may use while clients use the disk.
    pub share_percent: u8,
    /// Last report of the coordinator.
    #[serde(flatten)]
    pub report: RepairReport,
}

pub(crate) async fn run(
    admin: &Admin,
    request: RepairRequest,
) -> Result<RepairStatus, ChangeError> {
    let manager = &admin.manager;
    let share = request.share_percent.map(Control::RepairShare);
    for control in share
        .into_iter()
        .chain(request.is_paused.map(Control::RepairPaused))
    {
        manager.set_control(control).await?;
        tracing::info!(?control, "changed a control of repair");
    }
    let layout = manager.layout().await?;
    let record = WorkRecords::new(manager.meta.clone())
        .get(REPAIR_RECORD)
        .await?;
    let report = record.and_then(|record| RepairReport::from_record(&record));
    Ok(RepairStatus {
        is_paused: layout.controls().is_repair_paused,
        share_percent: layout.controls().repair_share_percent,
        report: RepairReport {
            open_moves: layout.topology().maintenance.moves.len() as u64,
            ..report.unwrap_or_default().as_of(&layout)
        },
    })
}
