//! Changes the conditions of disks, and retires disks. The functions that return a `bool` report whether
//! they have changed a row.

use std::collections::BTreeSet;

use cairn_types::cluster::{DiskCondition, DiskHealth};
use cairn_types::id::DiskId;

use super::moves;
use crate::apply::context::CommandContext;
use crate::apply::limits;
use crate::apply::topology::{MAX_DISKS_PER_NODE, conflict};
use crate::error::Error;
use crate::key;
use crate::store::StoreError;

pub(super) fn set_health(
    context: &mut CommandContext<'_>,
    disk: DiskId,
    health: DiskHealth,
    reason: &str,
) -> Result<bool, Error> {
    let now = context.date();
    let fitting = reason
        .char_indices()
        .take_while(|(at, next)| at + next.len_utf8() <= DiskCondition::MAX_REASON_LEN);
    let reason: String = fitting.map(|(_, next)| next).collect();
    edit(context, &[disk], |condition| {
        if condition.health != health {
            condition.since = now;
        }
        condition.health = health;
        condition.reason.clone_from(&reason);
    })
}

pub(super) fn set_draining(
    context: &mut CommandContext<'_>,
    disks: &[DiskId],
    is_draining: bool,
) -> Result<bool, Error> {
    let now = context.date();
    edit(context, disks, |condition| {
        let since = condition.draining_since.unwrap_or(now);
        condition.draining_since = is_draining.then_some(since);
    })
}

pub(super) fn set_weight(
    context: &mut CommandContext<'_>,
    disks: &[DiskId],
    weight_percent: u16,
) -> Result<bool, Error> {
    if !(1..=DiskCondition::MAX_WEIGHT_PERCENT).contains(&weight_percent) {
        return Err(limits::malformed("the weight of a disk must be 1 to 1000 percent").into());
    }
    edit(context, disks, |condition| {
        condition.weight_percent = weight_percent;
    })
}

/// Removes a disk, unless a placement group uses it.
///
/// Cost: one pass over all placement groups and moves.
pub(super) fn retire(context: &mut CommandContext<'_>, disk: DiskId) -> Result<bool, Error> {
    if context.get(&key::root::disk(disk))?.is_none() {
        return Ok(false);
    }
    if moves::is_any_in_use(context, &BTreeSet::from([disk]))? {
        return Err(conflict("a placement group uses the disk").into());
    }
    forget(context, disk)?;
    Ok(true)
}

/// Deletes the row of a disk, and its condition. Only the flag of a draining disk stays, so that a removed
/// disk gets no new data if its node registers it again.
pub(in crate::apply) fn forget(
    context: &mut CommandContext<'_>,
    disk: DiskId,
) -> Result<(), StoreError> {
    context.delete(key::root::disk(disk));
    let row_key = key::root::disk_condition(disk);
    match context.get(&row_key)? {
        Some(condition) if condition.is_draining() => {
            let flag = DiskCondition {
                draining_since: condition.draining_since,
                ..DiskCondition::initial(disk)
            };
            context.put(row_key, &flag);
        }
        Some(_) => context.delete(row_key),
        // Deleting a row that does not exist would change the state hash.
        None => {}
    }
    Ok(())
}

/// Applies `change` to the condition of each disk.
fn edit(
    context: &mut CommandContext<'_>,
    disks: &[DiskId],
    change: impl Fn(&mut DiskCondition),
) -> Result<bool, Error> {
    if !(1..=MAX_DISKS_PER_NODE).contains(&disks.len()) {
        return Err(limits::malformed("a request must name 1 to 1024 disks").into());
    }
    let mut is_changed = false;
    for &disk in disks {
        if context.get(&key::root::disk(disk))?.is_none() {
            return Err(conflict("a disk does not exist").into());
        }
        let before = context.get(&key::root::disk_condition(disk))?;
        let before = before.unwrap_or_else(|| DiskCondition::initial(disk));
        let mut condition = before.clone();
        change(&mut condition);
        if condition != before {
            context.put(key::root::disk_condition(disk), &condition);
            is_changed = true;
        }
    }
    Ok(is_changed)
}
