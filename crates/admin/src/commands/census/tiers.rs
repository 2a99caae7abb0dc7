//! Part of `cairn admin fsck` that has the cold tiers compared with the metadata.
//!
//! Only metadata nodes reach the tiers. So the command stores a request, and waits for the report.

use cairn_admin_api::ChangeError;
use cairn_census::tiers::{TierCounts, TierState};
use cairn_cluster_client::{Schedule, WorkRecords};
use serde::{Deserialize, Serialize};

use crate::commands::Admin;

/// Path of the endpoint that takes a [`ComparisonRequest`], and returns the [`ComparisonState`].
pub const PATH: &str = "/admin/v1/compare-tiers";

/// Body that begins a comparison, or follows one.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ComparisonRequest {
    /// Number from an earlier reply; `None` to begin a comparison.
    pub number: Option<u64>,
}

/// State of a requested comparison.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ComparisonState {
    /// The comparison with this number has not ended.
    Pending(u64),
    /// Results of the tiers that are in use.
    Finished(Vec<TierCounts>),
}

/// Requests a comparison unless no tier is in use, or returns the state of one. Repeating a call is harmless.
pub(crate) async fn compare(
    admin: &Admin,
    request: ComparisonRequest,
) -> Result<ComparisonState, ChangeError> {
    let state = load(admin).await?;
    let layout = admin.manager.layout().await?;
    let in_use = state.counts_in_use(&layout);
    let next = state.next_request();
    let number = request.number.map_or(next, |number| number.min(next));
    if in_use.is_empty() || state.served_request() >= number {
        return Ok(ComparisonState::Finished(in_use));
    }
    // No comparison ends while a group does not reply, and the command must not wait for it forever.
    let schedule = Schedule::new(admin.manager.meta.clone());
    for &group in &layout.topology().data_groups {
        schedule.unreferenced_copies(group, Some(u128::MAX)).await?;
    }
    // The late write of another command may have lowered the number.
    if state.request < number {
        let records = WorkRecords::new(admin.manager.meta.clone());
        TierState::store_request(&records, number).await?;
    }
    Ok(ComparisonState::Pending(number))
}

/// Reads the records of the tiers.
pub(crate) async fn load(admin: &Admin) -> Result<TierState, ChangeError> {
    let records = WorkRecords::new(admin.manager.meta.clone());
    Ok(TierState::load(&records).await?)
}
