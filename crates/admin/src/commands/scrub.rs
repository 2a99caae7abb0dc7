//! `scrub`: progress of the verification of disks, metadata and cold tiers, and its controls.

use cairn_admin_api::{ChangeError, json};
use cairn_census::tiers::{TierCounts, TierState};
use cairn_cluster_client::shards::DiskSummary;
use cairn_cluster_client::topology::Layout;
use cairn_status::inspect::metadata::query::query_meta_nodes;
use cairn_status::inspect::metadata::scrub::{self, MetaScrub};
use cairn_types::cluster::{DiskHealth, StorageNode};
use cairn_types::id::DiskId;
use cairn_types::namespace::Control;
use cairn_types::time::Timestamp;
use futures::future::{join, join_all};
use serde::{Deserialize, Serialize};

use super::Admin;
use super::census::tiers;

/// Path of the endpoint that returns the [`ScrubStatus`].
pub const STATUS_PATH: &str = "/admin/v1/scrub";

/// Path of the endpoint that takes a [`ScrubChange`], and returns the [`ScrubStatus`] after it.
pub const CHANGE_PATH: &str = "/admin/v1/change-scrub";

/// Shortest period in milliseconds.
const PERIOD_MIN_MS: u64 = 1000;

/// Change to the scrub of the whole cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ScrubChange {
    /// Begins a pass everywhere.
    Start {},
    /// Sets the period.
    Period {
        /// Milliseconds; `None` means each node's own setting.
        period_ms: Option<u64>,
    },
}

/// State of the scrub, in the format of `cairn admin scrub --json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ScrubStatus {
    /// Period that was set for the whole cluster; `None` if each node's own setting applies.
    pub period_ms: Option<u64>,
    /// Time of the latest request for a pass, since 1970.
    pub requested_ms: Option<u64>,
    /// All registered disks.
    pub disks: Vec<DiskScrub>,
    /// All metadata nodes.
    pub metadata: Vec<MetaScrub>,
    /// Cold tiers that are in use.
    pub tiers: Vec<TierScrub>,
}

/// Last comparison of one cold tier with the metadata.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TierScrub {
    /// Name and totals.
    #[serde(flatten)]
    pub counts: TierCounts,
    /// End of the comparison, since 1970; `None` if there was none.
    pub last_finished_ms: Option<u64>,
    /// Latest request when the comparison began; 0 if there was none.
    pub served_request_ms: u64,
}

/// Activity of the scrub on one disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScrubActivity {
    /// A pass has begun and not finished.
    Running,
    /// The next pass has not begun.
    Idle,
    /// The disk is in memory.
    Off,
    /// The disk has failed or is gone, or its node does not reply.
    Unreachable,
}

/// State of the scrub of one disk.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DiskScrub {
    /// Id of the disk, in JSON as 32 hexadecimal digits.
    #[serde(with = "json")]
    pub disk: DiskId,
    /// Name of its node.
    pub node: String,
    /// Directory of the disk; empty if it is unknown.
    pub path: String,
    /// Whether a pass is running on this disk.
    pub state: ScrubActivity,
    /// Period that applies to the disk.
    pub period_ms: Option<u64>,
    /// Bytes that the running or the last pass has verified.
    pub done_bytes: u64,
    /// Bytes of all live shards.
    pub total_bytes: u64,
    /// Damaged cells that the running or the last pass has found.
    pub found: u64,
    /// Cells that are known to be damaged and are not repaired yet.
    pub damaged_cells: u64,
    /// Whether damage has called for a pass that has not ended.
    pub is_unconfirmed: bool,
    /// End of the last complete pass, since 1970.
    pub last_finished_ms: Option<u64>,
    /// Latest request when the last complete pass began; 0 if there was none.
    pub served_request_ms: u64,
}

impl ScrubStatus {
    /// Returns the bytes that are left and the bytes in all, until every tier, reachable disk and metadata node has
    /// finished a pass that began after the request at `requested_ms`. Returns `None` once all have.
    pub fn remaining(&self, requested_ms: u64) -> Option<(u64, u64)> {
        let is_scrubbed =
            |disk: &&DiskScrub| matches!(disk.state, ScrubActivity::Running | ScrubActivity::Idle);
        let mut is_pending = false;
        let mut left = 0;
        let mut total = 0;
        let mut add = |served_ms: u64, done_bytes: u64, total_bytes: u64| {
            total += total_bytes;
            if served_ms < requested_ms {
                is_pending = true;
                left += total_bytes.saturating_sub(done_bytes);
            }
        };
        for disk in self.disks.iter().filter(is_scrubbed) {
            let is_running = disk.state == ScrubActivity::Running;
            let done_bytes = if is_running { disk.done_bytes } else { 0 };
            add(disk.served_request_ms, done_bytes, disk.total_bytes);
        }
        for node in self.metadata.iter().filter(|node| node.is_reachable) {
            let done_bytes = if node.is_running { node.done_bytes } else { 0 };
            add(node.served_request_ms, done_bytes, node.total_bytes);
        }
        for tier in &self.tiers {
            add(tier.served_request_ms, 0, 0);
        }
        is_pending.then_some((left, total))
    }

    /// Returns whether any damage is not repaired or searched for yet, or anything cannot be scrubbed.
    pub fn has_problems(&self) -> bool {
        let mut disks = self.disks.iter();
        let mut nodes = self.metadata.iter();
        disks.any(|disk| {
            disk.damaged_cells > 0
                || disk.is_unconfirmed
                || disk.state == ScrubActivity::Unreachable
        }) || nodes.any(|node| node.damage.is_some() || !node.is_reachable)
            || self.tiers.iter().any(|tier| !tier.counts.is_whole())
    }

    /// Returns whether the pass that was requested in the state `before` has found damage, repaired or not.
    pub fn has_found_damage(&self, before: &Self) -> bool {
        let found = |status: &Self| status.metadata.iter().map(|node| node.found).sum::<u64>();
        self.disks.iter().any(|disk| disk.found > 0) || found(self) > found(before)
    }
}

pub(crate) async fn show(admin: &Admin) -> Result<ScrubStatus, ChangeError> {
    let manager = &admin.manager;
    let layout = manager.layout().await?;
    let topology = layout.topology();
    let nodes = topology.nodes.iter().map(|node| async move {
        let reported = manager.shards.describe(node).await.unwrap_or_default();
        let own = topology.disks.iter().filter(|disk| disk.node == node.id);
        let rows = own.map(|disk| {
            let summary = reported.iter().find(|summary| summary.disk == disk.id);
            disk_scrub(node, disk.id, summary)
        });
        rows.collect::<Vec<_>>()
    });
    let (disks, metadata) = join(join_all(nodes), query_meta_nodes(&manager.meta, &layout)).await;
    let mut disks = disks.concat();
    disks.sort_by(|one, other| (&one.node, &one.path).cmp(&(&other.node, &other.path)));
    let controls = layout.controls();
    let of_tiers = tiers::load(admin).await?;
    Ok(ScrubStatus {
        period_ms: controls.scrub_period_ms,
        requested_ms: controls.scrub_requested.map(Timestamp::as_millis),
        disks,
        metadata: scrub::all(&metadata),
        tiers: tier_scrubs(&of_tiers, &layout),
    })
}

fn tier_scrubs(state: &TierState, layout: &Layout) -> Vec<TierScrub> {
    let report = state.report.as_ref();
    let in_use = state.counts_in_use(layout).into_iter();
    let scrubs = in_use.map(|counts| TierScrub {
        counts,
        last_finished_ms: report.map(|report| report.finished_ms),
        served_request_ms: report.map_or(0, |report| report.scrub_request_ms),
    });
    scrubs.collect()
}

pub(crate) async fn change(admin: &Admin, change: ScrubChange) -> Result<ScrubStatus, ChangeError> {
    let control = match change {
        ScrubChange::Start {} => Control::RequestScrub,
        ScrubChange::Period {
            period_ms: Some(..PERIOD_MIN_MS),
        } => {
            let reason = "the period must be at least 1s";
            return Err(ChangeError::refused(reason));
        }
        ScrubChange::Period { period_ms } => Control::ScrubPeriod(period_ms),
    };
    admin.manager.set_control(control).await?;
    show(admin).await
}

fn disk_scrub(node: &StorageNode, disk: DiskId, summary: Option<&DiskSummary>) -> DiskScrub {
    let scrub = summary.map_or_default(|summary| summary.scrub);
    let state = match summary.map(|summary| summary.health) {
        None | Some(DiskHealth::Failed | DiskHealth::Gone) => ScrubActivity::Unreachable,
        Some(_) if scrub.period.is_none() => ScrubActivity::Off,
        Some(_) if scrub.is_running => ScrubActivity::Running,
        Some(_) => ScrubActivity::Idle,
    };
    DiskScrub {
        disk,
        node: node.name.clone(),
        path: summary.map_or_else(String::new, |summary| summary.path.clone()),
        state,
        period_ms: scrub
            .period
            .and_then(|period| period.as_millis().try_into().ok()),
        done_bytes: scrub.verified_bytes,
        total_bytes: summary.map_or(0, |summary| summary.live_bytes),
        found: scrub.damaged_cells,
        damaged_cells: summary.map_or(0, |summary| summary.damaged_cells),
        is_unconfirmed: scrub.is_unconfirmed,
        last_finished_ms: scrub.finished.map(Timestamp::as_millis),
        served_request_ms: scrub.served_request.map_or(0, Timestamp::as_millis),
    }
}
