//! `cairn admin rebalance` and `disk weight`. The coordinator plans and performs the moves.

use std::sync::Arc;

use cairn_admin_api::units::{Size, counted};
use cairn_admin_api::{ChangeError, json};
use cairn_census::placement::{balance, is_working};
use cairn_census::reports::Obstacle;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{DiskCondition, DiskState};
use cairn_types::namespace::{Control, MaintenanceMutation};
use cairn_types::word::Extensible;
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::manage::outlook::{Move, Outlook, node_name};

/// Path of the endpoint that takes a [`RebalanceRequest`] and returns a [`Balance`].
pub const PATH: &str = "/admin/v1/rebalance";

/// Path of the endpoint that takes a [`WeightChange`] and returns a [`Balance`].
pub const SET_WEIGHT_PATH: &str = "/admin/v1/set-weight";

/// Amount of data that is too small to make a census outdated.
const UNCOUNTED_MAX_BYTES: u64 = 64 << 20;

/// Request for the state of rebalancing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RebalanceRequest {
    /// Whether to pause or to resume first; `None` changes nothing.
    pub is_paused: Option<bool>,
}

/// Request to set the weight of disks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WeightChange {
    /// Disks and storage nodes as the operator has entered them.
    pub targets: Vec<String>,
    /// New weight, 1 to 1,000.
    pub weight_percent: u16,
    /// Whether to return the effect without changing anything.
    pub is_dry_run: bool,
}

/// State of rebalancing, in the format of `cairn admin rebalance --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balance {
    /// Whether no move is open or planned, and no member is unavailable or draining.
    pub is_balanced: bool,
    /// Whether rebalancing, or repair as a whole, is paused.
    pub is_paused: bool,
    /// Whether most of the stored data is newer than the last periodic census, so that the next one may lead
    /// to more moves.
    pub is_census_outdated: bool,
    /// Moves that have begun, including those of repair and of drains.
    pub open_moves: u64,
    /// Estimate of the bytes that open and planned moves still have to copy.
    pub bytes: u64,
    /// Forecast of the moves that have not begun.
    pub moves: Vec<Move>,
    /// Registered disks.
    pub disks: Vec<DiskShare>,
    /// Reasons why repair or a move cannot go on.
    pub stuck: Vec<Obstacle>,
    /// One line that describes the state for humans.
    pub done: String,
}

/// Weight and use of a disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskShare {
    /// Id of the disk.
    pub disk: String,
    /// Name of the disk's node.
    pub node: String,
    /// State such as `in` or `draining`.
    #[serde(with = "json")]
    pub state: Extensible<DiskState>,
    /// Share of the capacity that placement assumes.
    pub weight_percent: u16,
    /// Size of the file system.
    pub capacity_bytes: u64,
    /// Bytes in shards that have not been removed; `None` if the disk is not in service.
    pub live_bytes: Option<u64>,
    /// Class of the disk; empty for the default class. Data is balanced only within a class.
    pub class: String,
}

pub(crate) async fn run(admin: &Admin, request: RebalanceRequest) -> Result<Balance, ChangeError> {
    if let Some(is_paused) = request.is_paused {
        let control = Control::RebalancingPaused(is_paused);
        admin.manager.set_control(control).await?;
        tracing::info!(is_paused, "paused or resumed rebalancing");
    }
    Ok(forecast(&admin.manager.outlook().await?))
}

pub(crate) async fn set_weight(
    admin: &Admin,
    request: WeightChange,
) -> Result<Balance, ChangeError> {
    let manager = &admin.manager;
    let weight_percent = request.weight_percent;
    if !(1..=DiskCondition::MAX_WEIGHT_PERCENT).contains(&weight_percent) {
        return Err(ChangeError::Refused(format!(
            "the weight must be 1 to {} percent; to empty a disk, use `cairn admin disk drain`",
            DiskCondition::MAX_WEIGHT_PERCENT
        )));
    }
    let mut outlook = manager.outlook().await?;
    let disks = manager
        .find_all_disks(&outlook.layout, &request.targets)
        .await?;
    let mut topology = outlook.layout.topology().clone();
    let conditions = &mut topology.maintenance.conditions;
    conditions.retain(|condition| !disks.contains(&condition.disk));
    conditions.extend(disks.iter().map(|disk| DiskCondition {
        weight_percent,
        ..outlook.layout.condition(*disk)
    }));
    outlook.layout = Arc::new(Layout::new(topology));
    let mut state = forecast(&outlook);
    let verb = if request.is_dry_run { "would be" } else { "is" };
    let count = counted(disks.len() as u64, "disk");
    state.done = format!(
        "the weight of {count} {verb} {weight_percent} %; {}",
        state.done
    );
    if !request.is_dry_run {
        tracing::info!(?disks, weight_percent, "setting the weight of disks");
        manager
            .maintain(MaintenanceMutation::SetWeight {
                disks,
                weight_percent,
            })
            .await?;
    }
    Ok(state)
}

fn is_census_outdated(Outlook { layout, usage, .. }: &Outlook) -> bool {
    let groups = layout.topology().placement_groups.iter();
    let counted = groups.map(|group| usage.member_bytes(group.id) * group.members.len() as u64);
    let stored: u64 = usage.disks.values().map(|disk| disk.live_bytes).sum();
    stored > 2 * counted.sum::<u64>() + UNCOUNTED_MAX_BYTES
}

fn obstacles(outlook: &Outlook) -> Vec<Obstacle> {
    let groups = outlook.layout.topology().placement_groups.iter();
    let mut members = groups.flat_map(|group| &group.members);
    let absent = members.find(|disk| !is_working(&outlook.layout, &outlook.usage, **disk));
    let absent = absent.map(|disk| Obstacle {
        reason: format!(
            "rebalancing leaves out the groups of disk {disk} of {}, which is unavailable",
            node_name(&outlook.layout, *disk)
        ),
        advice: "bring it back, or drain it".to_owned(),
    });
    outlook.report.stuck.iter().cloned().chain(absent).collect()
}

fn forecast(outlook: &Outlook) -> Balance {
    let Outlook { layout, usage, .. } = outlook;
    let topology = layout.topology();
    let controls = layout.controls();
    let planned = balance(layout, usage, |disk| outlook.is_usable(disk));
    let open = &topology.maintenance.moves;
    let open_bytes = open.iter().map(|open| usage.member_bytes(open.group)).sum();
    let bytes = outlook.uncopied(open_bytes) + planned.iter().map(|one| one.bytes).sum::<u64>();
    let mut disks: Vec<DiskShare> = (topology.disks.iter())
        .map(|disk| {
            let condition = layout.condition(disk.id);
            DiskShare {
                disk: disk.id.to_string(),
                node: node_name(layout, disk.id),
                state: condition.state().into(),
                weight_percent: condition.weight_percent,
                capacity_bytes: disk.capacity_bytes,
                live_bytes: usage.disks.get(&disk.id).map(|usage| usage.live_bytes),
                class: disk.class.clone(),
            }
        })
        .collect();
    disks.sort_by_key(|disk| (disk.node.len(), disk.node.clone()));
    let count = (open.len() + planned.len()) as u64;
    let mut members = topology
        .placement_groups
        .iter()
        .flat_map(|group| &group.members);
    let is_settled = members
        .all(|disk| is_working(layout, usage, *disk) && !layout.condition(*disk).is_draining());
    let work = match count {
        0 if !is_settled => {
            "no move can be planned while a member is unavailable or draining".to_owned()
        }
        0 => "nothing to move".to_owned(),
        _ => format!(
            "{} with about {} to go",
            counted(count, "move"),
            Size(bytes)
        ),
    };
    let done = if controls.is_repair_paused {
        format!("{work}; all moves are paused until `cairn admin repair resume`")
    } else if controls.is_rebalancing_paused {
        format!("{work}; rebalancing is paused until `cairn admin rebalance resume`")
    } else {
        work
    };
    Balance {
        is_balanced: count == 0 && is_settled,
        is_paused: controls.is_repair_paused || controls.is_rebalancing_paused,
        is_census_outdated: is_census_outdated(outlook),
        open_moves: open.len() as u64,
        bytes,
        moves: outlook.describe(&planned),
        disks,
        stuck: obstacles(outlook),
        done,
    }
}
