//! `cairn admin disk drain`: marks disks as draining. The coordinator then moves their members to other disks.

mod losses;
mod narrowing;

use cairn_admin_api::ChangeError;
use cairn_admin_api::units::{Size, counted};
use cairn_census::placement::{PlannedMove, drain_plan};
use cairn_census::reports::Obstacle;
use cairn_types::cluster::DiskState;
use cairn_types::id::DiskId;
use serde::{Deserialize, Serialize};

use super::Admin;
pub use crate::manage::outlook::Move;
use crate::manage::outlook::{Outlook, groups_on, node_name};

/// Path of the endpoint that takes a [`DrainRequest`] and returns a [`DrainStatus`].
pub const PATH: &str = "/admin/v1/drain";

/// Request about the drain of some disks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DrainRequest {
    /// Disks and storage nodes as the operator has entered them; for `Status`, whole ids of disks.
    pub targets: Vec<String>,
    /// Step to perform.
    pub action: DrainAction,
    /// Whether the operator has agreed to the losses that [`ChangeError::Unconfirmed`] lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub yes: bool,
}

/// Step of a drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DrainAction {
    /// Checks that all members have another place, and marks the disks as draining.
    Start,
    /// Only checks.
    DryRun,
    /// Returns the disks to normal use.
    Cancel,
    /// Reports the progress. Ignores disks that have been removed, and fails if the drain was cancelled.
    Status,
}

/// State of a drain, in the format of `cairn admin disk drain --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainStatus {
    /// Ids of the disks.
    pub disks: Vec<String>,
    /// Placement groups that still depend on the disks.
    pub placement_groups: u64,
    /// Estimate of the bytes that still have to move off the disks.
    pub bytes: u64,
    /// Forecast of the moves that have not begun; empty except at the start. The coordinator may choose other
    /// disks.
    pub moves: Vec<Move>,
    /// Ways in which the cluster is less safe after the drain, and reasons why the drain will wait.
    pub warnings: Vec<String>,
    /// Those of the warnings that need the operator's consent, because objects would survive fewer failures. Empty if
    /// the disks are draining already.
    #[serde(default)]
    pub losses: Vec<String>,
    /// Whether repair, which performs the moves, is paused.
    pub is_paused: bool,
    /// Reasons why repair or a move cannot go on.
    pub stuck: Vec<Obstacle>,
    /// One line that describes the result for humans.
    pub done: String,
}

pub(crate) async fn run(admin: &Admin, request: DrainRequest) -> Result<DrainStatus, ChangeError> {
    let manager = &admin.manager;
    let mut outlook = manager.outlook().await?;
    if request.action == DrainAction::Status {
        return progress(&outlook, &request.targets);
    }
    let disks = manager
        .find_all_disks(&outlook.layout, &request.targets)
        .await?;
    let count = counted(disks.len() as u64, "disk");
    if request.action == DrainAction::Cancel {
        manager.set_draining(&disks, false).await?;
        let done = format!("{count} may take data again; moves that have begun are completed");
        return Ok(DrainStatus {
            done,
            ..status(&outlook, &disks)
        });
    }
    let mut attempt = 1;
    loop {
        count_recent_writes(&mut outlook, &disks);
        let narrowing = narrowing::check(admin, &outlook, &disks).await?;
        let moves = if narrowing.is_some() {
            Vec::new()
        } else {
            check(&outlook, &disks)?
        };
        let mut status = status(&outlook, &disks);
        let own = moves.iter().filter(|planned| disks.contains(&planned.from));
        status.moves = outlook.describe(&own.copied().collect::<Vec<_>>());
        status.losses = losses::of_moves(&outlook.layout, &moves);
        status.warnings.clone_from(&status.losses);
        if let Some(narrowing) = narrowing {
            if narrowing.lowers_parity {
                status.losses.push(narrowing.warning.clone());
            }
            status.warnings.push(narrowing.warning);
        }
        let is_draining = |disk: &DiskId| outlook.layout.condition(*disk).is_draining();
        if disks.iter().all(is_draining) {
            status.losses.clear();
        }
        if request.action == DrainAction::DryRun {
            let groups = counted(status.placement_groups, "placement group");
            let size = Size(status.bytes);
            status.done = format!("{count} can be drained: {groups} with about {size} would move");
            return Ok(status);
        }
        ChangeError::require_consent(request.yes, &status.losses)?;
        if manager
            .try_set_draining(&outlook.layout, &disks, true, attempt)
            .await?
        {
            tracing::info!(?disks, "started to drain disks");
            return Ok(status);
        }
        attempt += 1;
        outlook = manager.outlook().await?;
    }
}

/// Adds the bytes that the disks have received since the last census to their groups, in equal parts.
fn count_recent_writes(outlook: &mut Outlook, disks: &[DiskId]) {
    let Outlook { layout, usage, .. } = outlook;
    // A disk that is draining already also has the old copies of the groups that have left it.
    for disk in disks
        .iter()
        .filter(|disk| !layout.condition(**disk).is_draining())
    {
        let groups = groups_on(layout, &[*disk]);
        let counted: u64 = groups.iter().map(|group| usage.member_bytes(*group)).sum();
        let live_bytes = usage.disks.get(disk).map_or(0, |disk| disk.live_bytes);
        for group in &groups {
            let share = live_bytes.saturating_sub(counted) / groups.len() as u64;
            *usage.groups.entry(*group).or_default() += share;
        }
    }
}

/// Returns the moves of these disks and of those that are draining already, or the reason for a refusal.
fn check(outlook: &Outlook, disks: &[DiskId]) -> Result<Vec<PlannedMove>, ChangeError> {
    let Outlook { layout, usage, .. } = outlook;
    let is_draining = |disk: &DiskId| layout.condition(*disk).is_draining();
    let error = match drain_plan(layout, usage, disks, |disk| outlook.is_usable(disk)) {
        Ok(moves) => return Ok(moves),
        // The request changes nothing for the worse; the status shows why a drain is stuck.
        Err(_) if disks.iter().all(is_draining) || groups_on(layout, disks).is_empty() => {
            return Ok(Vec::new());
        }
        Err(error) => error,
    };
    let others = layout.topology().disks.iter().map(|disk| disk.id);
    let mut unusable: Vec<String> = others
        .filter(|disk| !disks.contains(disk))
        .filter_map(|disk| {
            let state = match layout.condition(disk).state() {
                DiskState::In if usage.disks.contains_key(&disk) => return None,
                DiskState::In => "unreachable",
                state => state.name(),
            };
            Some(format!("{} ({state})", node_name(layout, disk)))
        })
        .collect();
    unusable.sort();
    unusable.dedup();
    let note = match unusable.as_slice() {
        [] => String::new(),
        nodes => format!("; disks of these nodes take no data: {}", nodes.join(", ")),
    };
    Err(ChangeError::Refused(format!(
        "cannot drain, because {error}{note}"
    )))
}

fn progress(outlook: &Outlook, ids: &[String]) -> Result<DrainStatus, ChangeError> {
    let disks = outlook.layout.topology().disks.iter().map(|disk| disk.id);
    let disks: Vec<DiskId> = disks
        .filter(|disk| ids.contains(&disk.to_string()))
        .collect();
    match disks
        .iter()
        .find(|disk| !outlook.layout.condition(**disk).is_draining())
    {
        Some(disk) => Err(ChangeError::Refused(format!(
            "the drain of disk {disk} was cancelled"
        ))),
        None => Ok(status(outlook, &disks)),
    }
}

fn status(outlook: &Outlook, disks: &[DiskId]) -> DrainStatus {
    let Outlook { layout, usage, .. } = outlook;
    let topology = layout.topology();
    let waiting = topology.placement_groups.iter().flat_map(|group| {
        let members = group.members.iter().filter(|disk| disks.contains(disk));
        members.map(|_| usage.member_bytes(group.id))
    });
    let moves = topology.maintenance.moves.iter();
    let moving = moves.filter(|open| open.sources.iter().any(|disk| disks.contains(disk)));
    let moving = moving.map(|open| usage.member_bytes(open.group));
    let bytes = waiting.sum::<u64>() + outlook.uncopied(moving.sum());
    let placement_groups = groups_on(layout, disks).len() as u64;
    let count = counted(disks.len() as u64, "disk");
    let done = match placement_groups {
        0 => format!(
            "{count} drained: no data depends on them; `disk remove` or `node remove` can follow"
        ),
        _ => format!(
            "draining {count}: {} with about {} left to move",
            counted(placement_groups, "placement group"),
            Size(bytes)
        ),
    };
    DrainStatus {
        disks: disks.iter().map(DiskId::to_string).collect(),
        placement_groups,
        bytes,
        moves: Vec::new(),
        warnings: Vec::new(),
        losses: Vec::new(),
        is_paused: layout.controls().is_repair_paused,
        stuck: outlook.report.stuck.clone(),
        done,
    }
}
