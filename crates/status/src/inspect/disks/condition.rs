//! Condition of a disk: the recorded one, corrected by the report of its node. Does no I/O.

use cairn_admin_api::status::{DiskStateName, Finding, FindingKind};
use cairn_admin_api::units::counted;
use cairn_cluster_client::shards::DiskSummary;
use cairn_types::cluster::{DiskCondition, DiskHealth, DiskState};
use cairn_types::id::DiskId;
use cairn_types::time::Timestamp;

use super::inventory::{Inventory, Presence};

/// Returns the recorded condition of a disk. A loss that the root group has not recorded yet, or cannot
/// record, is taken from the node's report, without a time.
pub(super) fn of(inventory: &Inventory<'_>, disk: DiskId) -> DiskCondition {
    let recorded = inventory.layout.condition(disk);
    let (health, reason) = match inventory.presence(disk) {
        Presence::Reported(summary) => match &summary.out_of_service {
            Some(reason) if summary.health == DiskHealth::In || summary.is_hung => {
                (DiskHealth::Failed, reason.as_str())
            }
            _ => (summary.health, summary.health_reason.as_str()),
        },
        Presence::NodeUnreachable => (DiskHealth::Gone, "its node is unreachable"),
        Presence::Missing => (DiskHealth::Gone, "its node does not report it"),
        Presence::Replaced => (DiskHealth::Failed, DiskCondition::REPLACED),
    };
    let is_dead = |health| matches!(health, DiskHealth::Failed | DiskHealth::Gone);
    let is_news = health != recorded.health
        && (recorded.health == DiskHealth::In
            || is_dead(health) != is_dead(recorded.health)
            || reason == DiskCondition::REPLACED);
    if !is_news {
        return recorded;
    }
    DiskCondition {
        health,
        reason: reason.to_owned(),
        since: Timestamp::from_millis(0),
        ..recorded
    }
}

/// Checks a disk that is in service for the conditions that no other finding covers. `target` stands for the disk in
/// a command.
pub(super) fn check(name: &str, target: &str, condition: &DiskCondition) -> Option<Finding> {
    let (kind, state, action, command) = match condition.health {
        DiskHealth::Slow => (
            FindingKind::DiskSlow,
            DiskStateName::Slow,
            "see `cairn admin top` for the load, and `cairn admin requests` for the delays; if this persists, check the disk, and move its data away",
            "disk drain",
        ),
        DiskHealth::ReadOnly => (
            FindingKind::DiskReadOnly,
            DiskStateName::ReadOnly,
            "check its file system; if that cannot be repaired, unmount it, mount an empty disk in its place, and replace the disk",
            "disk replace",
        ),
        DiskHealth::In | DiskHealth::Full | DiskHealth::Failed | DiskHealth::Gone => return None,
    };
    let cause = format!("{name} is {state} ({})", condition.reason);
    let finding = kind.about(condition.disk, cause);
    Some(finding.cure_with(action, format!("cairn admin {command} {target}")))
}

/// Checks a disk that is in service for damage.
pub(super) fn check_damage(name: &str, summary: &DiskSummary) -> Vec<Finding> {
    let mut findings = Vec::new();
    if summary.damaged_cells > 0 {
        let cells = counted(summary.damaged_cells, "damaged or lost cell");
        let cause = format!("{name} has {cells}, so redundancy is not confirmed");
        findings.push(FindingKind::DamagedCells.about(summary.disk, cause).cure_with(
            "check the disk for hardware errors, and the log for lost files; repair rewrites the cells if parity is \
             left, so wait for it",
            "cairn admin repair --wait",
        ));
    }
    if summary.scrub.is_unconfirmed {
        let cause =
            format!("{name} had damage, so redundancy is not confirmed until its scrub has ended");
        let finding = FindingKind::RedundancyUnconfirmed.about(summary.disk, cause);
        findings
            .push(finding.cure("take no other disk away; `cairn admin scrub` shows the progress"));
    }
    findings
}

/// Returns the time at which a disk entered the state that operators see.
pub(super) fn since_ms(condition: &DiskCondition) -> Option<u64> {
    let draining_since = condition
        .draining_since
        .filter(|_| condition.state() == DiskState::Draining);
    Some(draining_since.unwrap_or(condition.since).as_millis()).filter(|since| *since > 0)
}
