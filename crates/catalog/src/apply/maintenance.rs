//! Changes the maintenance state of the root group, and stores work records.
//!
//! Commands of apply versions 1 to 4 call `disks::forget` and `moves::is_any_in_use`. These touch the
//! maintenance state only if a command of version 5 has stored a row before, so that the older commands keep
//! their effect and their state hash.

pub(super) mod disks;
pub(super) mod moves;

use bytes::Bytes;
use cairn_types::namespace::maintenance::MAX_BATCH_LEN;
use cairn_types::namespace::{Control, MaintenanceMutation, RootReply, WorkRecord};

use super::context::CommandContext;
use super::topology::{advance_epoch, cluster, conflict};
use super::{data_groups, limits};
use crate::error::Error;
use crate::record::cluster::ClusterRow;
use crate::record::maintenance::WorkRow;
use crate::{key, record};

/// Executes a mutation, and advances the topology epoch if the topology has changed.
pub(super) fn change(
    context: &mut CommandContext<'_>,
    mutation: &MaintenanceMutation,
) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    if execute(context, mutation, &mut cluster)? {
        advance_epoch(context, &mut cluster);
    }
    Ok(RootReply::Done)
}

/// Executes a mutation. Returns whether the topology has changed.
fn execute(
    context: &mut CommandContext<'_>,
    mutation: &MaintenanceMutation,
    cluster: &mut ClusterRow,
) -> Result<bool, Error> {
    Ok(match mutation {
        MaintenanceMutation::SetDiskHealth {
            disk,
            health,
            reason,
        } => disks::set_health(context, *disk, *health, reason)?,
        MaintenanceMutation::SetDraining {
            disks,
            is_draining,
            topology_epoch,
        } => {
            let is_changed = disks::set_draining(context, disks, *is_draining)?;
            if is_changed && *topology_epoch != cluster.topology_epoch {
                return Err(
                    conflict("the topology has changed since the drain was checked").into(),
                );
            }
            is_changed
        }
        MaintenanceMutation::SetWeight {
            disks,
            weight_percent,
        } => disks::set_weight(context, disks, *weight_percent)?,
        MaintenanceMutation::OpenMove {
            group,
            epoch,
            shard,
            to,
        } => moves::open(context, *group, *epoch, *shard, *to)?,
        MaintenanceMutation::CloseMove {
            group,
            epoch,
            shard,
        } => moves::close(context, *group, *epoch, *shard)?,
        MaintenanceMutation::RetirePlacementGroups {
            groups,
            topology_epoch,
        } => moves::retire_groups(context, groups, *topology_epoch, cluster)?,
        MaintenanceMutation::RemovePlacementGroup { group, epoch } => {
            moves::remove_group(context, *group, *epoch, cluster)?
        }
        MaintenanceMutation::AdvanceGroupEpoch { group, epoch } => {
            moves::skip_epoch(context, *group, *epoch)?;
            true
        }
        MaintenanceMutation::RetireDisk { disk } => disks::retire(context, *disk)?,
        MaintenanceMutation::AddDataGroups { total, voters } => {
            data_groups::add(context, cluster, *total, voters)?;
            false
        }
        MaintenanceMutation::OpenDataGroups { total } => data_groups::open(cluster, *total)?,
        MaintenanceMutation::SetControl(control) => set_control(context, *control)?,
        MaintenanceMutation::PutWorkRecord { name, value } => {
            put_work_record(context, name, value)?;
            false
        }
        MaintenanceMutation::ReplaceWorkRecord {
            name,
            expected,
            value,
        } => {
            require_work_record(context, name, expected)?;
            put_work_record(context, name, value)?;
            false
        }
        MaintenanceMutation::SetFilled { group, is_filled } => {
            moves::set_filled(context, *group, *is_filled)?
        }
        MaintenanceMutation::Batch(mutations) => execute_batch(context, mutations, cluster)?,
    })
}

fn execute_batch(
    context: &mut CommandContext<'_>,
    mutations: &[MaintenanceMutation],
    cluster: &mut ClusterRow,
) -> Result<bool, Error> {
    use MaintenanceMutation::{CloseMove, OpenMove, SetDiskHealth, SetFilled};
    let reason = "a batch can have at most 256 changes of health, moves and marks";
    limits::require(mutations.len() <= MAX_BATCH_LEN, reason)?;
    let mut is_changed = false;
    for mutation in mutations {
        let is_cheap = matches!(
            mutation,
            SetDiskHealth { .. } | OpenMove { .. } | CloseMove { .. } | SetFilled { .. }
        );
        limits::require(is_cheap, reason)?;
        is_changed |= execute(context, mutation, cluster)?;
    }
    Ok(is_changed)
}

/// Changes one control. Returns whether it had another value.
fn set_control(context: &mut CommandContext<'_>, control: Control) -> Result<bool, Error> {
    let before = context.get(&key::root::controls())?.unwrap_or_default();
    let mut controls = before;
    match control {
        Control::RepairShare(percent @ 1..=100) => controls.repair_share_percent = percent,
        Control::RepairShare(_) => {
            return Err(limits::malformed("the repair share must be 1 to 100 percent").into());
        }
        Control::RepairPaused(is_paused) => controls.is_repair_paused = is_paused,
        Control::RebalancingPaused(is_paused) => controls.is_rebalancing_paused = is_paused,
        Control::CollectorOff(is_off) => controls.is_collector_off = is_off,
        Control::Quiet(is_quiet) => controls.is_quiet = is_quiet,
        Control::ScrubPeriod(Some(0)) => {
            return Err(limits::malformed("the scrub period must not be 0").into());
        }
        Control::ScrubPeriod(period_ms) => controls.scrub_period_ms = period_ms,
        Control::RequestScrub => {
            // Nodes recognize a new request by its time, also if the group's clock has not advanced.
            let earliest = before.scrub_requested.map(|last| last.plus_millis(1));
            controls.scrub_requested = earliest.max(Some(context.clock()));
        }
    }
    if controls != before {
        context.put(key::root::controls(), &controls);
    }
    Ok(controls != before)
}

/// Refuses the command unless a work record has this value. A missing record counts as empty.
fn require_work_record(
    context: &mut CommandContext<'_>,
    name: &str,
    expected: &Bytes,
) -> Result<(), Error> {
    let present: Option<WorkRow> = context.get(&key::root::work_record(name))?;
    if present.map_or_default(|row| row.0) != *expected {
        return Err(conflict("the work record has changed since it was read").into());
    }
    Ok(())
}

/// Stores a work record, or deletes it if `value` is empty.
///
/// Cost: storing reads all work records, to check the limits.
fn put_work_record(
    context: &mut CommandContext<'_>,
    name: &str,
    value: &Bytes,
) -> Result<(), Error> {
    if !(1..=WorkRecord::MAX_NAME_LEN).contains(&name.len()) {
        return Err(limits::malformed("the name of a work record must have 1 to 255 bytes").into());
    }
    if value.len() > WorkRecord::MAX_VALUE_LEN {
        return Err(limits::malformed("a work record can have at most 256 KiB").into());
    }
    if value.is_empty() {
        context.delete(key::root::work_record(name));
        return Ok(());
    }
    let table = key::root::work_records("");
    let mut others: Vec<(_, WorkRow)> = record::scan(context.rows(), &table, &table, usize::MAX)?;
    others.retain(|(other, _)| other != name.as_bytes());
    let others_len: usize = others.iter().map(|(_, row)| row.0.len()).sum();
    if others.len() >= WorkRecord::MAX_COUNT || others_len + value.len() > WorkRecord::MAX_TOTAL_LEN
    {
        let reason = "a cluster can have at most 1024 work records, with 2 MiB in total";
        return Err(conflict(reason).into());
    }
    context.put(key::root::work_record(name), &WorkRow(value.clone()));
    Ok(())
}
