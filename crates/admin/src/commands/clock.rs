//! Steps of the system clock, for `cairn admin clock`.

use cairn_admin_api::ChangeError;
use cairn_cluster_client::Blobs;
use cairn_s3::date::parse_iso8601;
use cairn_status::inspect::metadata::clock::ClockReport;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of the endpoint that returns the [`ClockReport`].
pub const PATH: &str = "/admin/v1/clock";

/// Path of the endpoint that takes a [`Confirmation`], and returns the [`ClockReport`].
pub const CONFIRM_PATH: &str = "/admin/v1/confirm-clock";

/// Statement of an operator that the system clock is right.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmation {
    /// Date in the operator's time zone, as `YYYY-MM-DD`.
    pub today: String,
    /// Whether the clock was behind before its step forward, so that the time of the step has not passed.
    pub was_behind: bool,
}

pub(crate) async fn show(admin: &Admin) -> Result<ClockReport, ChangeError> {
    let layout = admin.manager.layout().await?;
    let blobs = Blobs::new(admin.manager.meta.clone());
    let groups = layout.topology().data_groups.iter();
    let statuses = try_join_all(groups.map(|group| blobs.status(*group))).await?;
    Ok(ClockReport::of(&statuses))
}

pub(crate) async fn confirm(
    admin: &Admin,
    request: Confirmation,
) -> Result<ClockReport, ChangeError> {
    let today = parse_iso8601(&format!("{}T00:00:00Z", request.today)).ok_or_else(|| {
        ChangeError::refused("give today's date as YYYY-MM-DD, from a calendar that you trust")
    })?;
    let blobs = Blobs::new(admin.manager.meta.clone());
    for group in &admin.manager.layout().await?.topology().data_groups {
        let confirmed = blobs.confirm_clock(*group, today, request.was_behind);
        confirmed.await?;
    }
    let Confirmation { today, was_behind } = request;
    tracing::info!(today, was_behind, "an operator confirmed the clock");
    show(admin).await
}
