//! Condition of a disk: the recorded one, corrected by the report of its node. Does no I/O.

use cairn_types::cluster::{DiskCondition, DiskHealth, DiskState};
use cairn_types::id::DiskId;
use cairn_types::time::Timestamp;

use super::inventory::{Inventory, Presence};
use crate::model::status::{Finding, FindingKind};

/// Returns the recorded condition of a disk. A loss that the root group has not recorded yet, or cannot
/// record, is taken from the node's report, without a time.
pub(super) fn of(inventory: &Inventory<'_>, disk: DiskId) -> DiskCondition {
    let recorded = inventory.layout.condition(disk);
    let (health, reason) = match inventory.presence(disk) {
        Presence::Reported(summary) => match &summary.out_of_service {
            Some(reason) if summary.health == DiskHealth::In => {
                (DiskHealth::Failed, reason.as_str())
            }
            _ => (summary.health, summary.health_reason.as_str()),
        },
        Presence::NodeUnreachable => (DiskHealth::Gone, "its node is unreachable"),
        Presence::Missing | Presence::Replaced => (DiskHealth::Gone, "its node does not report it"),
    };
    let is_dead = |health| matches!(health, DiskHealth::Failed | DiskHealth::Gone);
    let is_news = health != recorded.health
        && (recorded.health == DiskHealth::In || is_dead(health) != is_dead(recorded.health));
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

/// Checks a disk that is in service for the conditions that no other finding covers.
pub(super) fn check(name: &str, condition: &DiskCondition) -> Option<Finding> {
    let (kind, state, action) = match condition.health {
        DiskHealth::Slow => (
            FindingKind::DiskSlow,
            "slow",
            "requests avoid it; if this persists, check it and run `cairn admin drain`",
        ),
        DiskHealth::ReadOnly => (
            FindingKind::DiskReadOnly,
            "read-only",
            "its shards move to other disks; check its file system, or replace it",
        ),
        DiskHealth::In | DiskHealth::Full | DiskHealth::Failed | DiskHealth::Gone => return None,
    };
    let id = condition.disk;
    let reason = &condition.reason;
    Some(kind.about(id, format!("{name} is {state} ({reason}): {action}")))
}

/// Returns the time at which a disk entered the state that operators see.
pub(super) fn since_ms(condition: &DiskCondition) -> Option<u64> {
    let draining_since = condition
        .draining_since
        .filter(|_| condition.state() == DiskState::Draining);
    Some(draining_since.unwrap_or(condition.since).as_millis()).filter(|since| *since > 0)
}
