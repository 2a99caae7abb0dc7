//! Moves the members of placement groups, and retires and removes placement groups. `open`, `close`,
//! `retire_groups` and `remove_group` report whether they have changed a row.
//!
//! A disk appears at most once among the members and sources of a placement group, so it never holds two
//! shards of one blob.

use std::collections::BTreeSet;

use cairn_types::cluster::{MemberMove, PlacementGroup};
use cairn_types::id::{DiskId, Epoch, PlacementGroupId};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::maintenance::{MAX_MOVE_SOURCES, MAX_RETIRED_GROUPS};
use cairn_types::storage_class::ClassTarget;

use crate::apply::context::CommandContext;
use crate::apply::limits;
use crate::apply::topology::conflict;
use crate::error::Error;
use crate::record::cluster::{ClusterRow, PlacementGroupRow};
use crate::store::StoreError;
use crate::{key, record};

pub(super) fn open(
    context: &mut CommandContext<'_>,
    id: PlacementGroupId,
    epoch: Epoch,
    shard: u8,
    to: DiskId,
) -> Result<bool, Error> {
    let mut group = existing_group(context, id)?;
    let from = group.members.get(usize::from(shard)).copied();
    let from = from.ok_or_else(|| conflict("the placement group has no such shard"))?;
    if from == to {
        return Ok(false);
    }
    check_epoch(&group, epoch)?;
    if context.get(&key::root::disk(to))?.is_none() {
        return Err(conflict("a disk does not exist").into());
    }
    let moves: Vec<MemberMove> = record::all(context.rows(), &key::root::moves_of(id))?;
    let (own, others): (Vec<_>, Vec<_>) = moves.into_iter().partition(|open| open.shard == shard);
    if group.members.contains(&to) || others.iter().any(|open| open.sources.contains(&to)) {
        return Err(conflict("the disk holds another shard of the placement group").into());
    }
    let earlier = own.into_iter().flat_map(|open| open.sources);
    let sources: Vec<DiskId> = earlier.filter(|&disk| disk != to).chain([from]).collect();
    if sources.len() > MAX_MOVE_SOURCES {
        return Err(conflict("a move can have at most 64 sources").into());
    }
    let open = MemberMove {
        group: id,
        shard,
        sources,
        since: context.date(),
    };
    context.put(key::root::member_move(id, shard), &open);
    if let Some(member) = group.members.get_mut(usize::from(shard)) {
        *member = to;
    }
    advance(context, group);
    Ok(true)
}

pub(super) fn close(
    context: &mut CommandContext<'_>,
    id: PlacementGroupId,
    epoch: Epoch,
    shard: u8,
) -> Result<bool, Error> {
    let group = existing_group(context, id)?;
    let row_key = key::root::member_move(id, shard);
    if context.get(&row_key)?.is_none() {
        return Ok(false);
    }
    check_epoch(&group, epoch)?;
    context.delete(row_key);
    advance(context, group);
    Ok(true)
}

/// Advances the epoch of a placement group and changes nothing else.
pub(super) fn skip_epoch(
    context: &mut CommandContext<'_>,
    id: PlacementGroupId,
    epoch: Epoch,
) -> Result<(), Error> {
    let group = existing_group(context, id)?;
    check_epoch(&group, epoch)?;
    advance(context, group);
    Ok(())
}

/// Sets or clears the flag of a filled placement group. Returns whether it had the other value.
pub(super) fn set_filled(
    context: &mut CommandContext<'_>,
    id: PlacementGroupId,
    is_filled: bool,
) -> Result<bool, Error> {
    let mut group = existing_group(context, id)?;
    if group.is_filled == is_filled {
        return Ok(false);
    }
    group.is_filled = is_filled;
    context.put(key::root::placement_group(id), &PlacementGroupRow(group));
    Ok(true)
}

/// Marks placement groups as retiring.
///
/// Cost: one pass over all placement groups.
pub(super) fn retire_groups(
    context: &mut CommandContext<'_>,
    ids: &[PlacementGroupId],
    topology_epoch: Epoch,
    cluster: &ClusterRow,
) -> Result<bool, Error> {
    let reason = "a request must retire 1 to 1024 placement groups";
    limits::require((1..=MAX_RETIRED_GROUPS).contains(&ids.len()), reason)?;
    if topology_epoch != cluster.topology_epoch {
        return Err(conflict("the topology has changed since the groups were chosen").into());
    }
    let ids: BTreeSet<_> = ids.iter().collect();
    let all: Vec<PlacementGroupRow> = record::all(context.rows(), &key::root::placement_groups())?;
    let (mut named, others): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|row| ids.contains(&row.0.id));
    if named.len() < ids.len() {
        return Err(conflict("the placement group does not exist").into());
    }
    named.retain(|row| !row.0.is_retiring);
    let active = others.iter().filter(|row| !row.0.is_retiring);
    let pools: BTreeSet<_> = active.map(|row| row.0.pool).collect();
    if named.iter().any(|row| !pools.contains(&row.0.pool)) {
        return Err(conflict("a pool must keep a placement group that is not retiring").into());
    }
    for row in &mut named {
        row.0.is_retiring = true;
        context.put(key::root::placement_group(row.0.id), row);
    }
    Ok(!named.is_empty())
}

pub(super) fn remove_group(
    context: &mut CommandContext<'_>,
    id: PlacementGroupId,
    epoch: Epoch,
    cluster: &ClusterRow,
) -> Result<bool, Error> {
    let row_key = key::root::placement_group(id);
    let Some(PlacementGroupRow(group)) = context.get(&row_key)? else {
        return Ok(false);
    };
    check_epoch(&group, epoch)?;
    if !group.is_retiring && group.pool == cluster.write_pool {
        return Err(conflict("a placement group of the write pool cannot be removed").into());
    }
    let mut targets = cluster.storage_classes.values();
    if !group.is_retiring && targets.any(|target| *target == ClassTarget::Pool(group.pool)) {
        return Err(conflict("a storage class is mapped to the placement group's pool").into());
    }
    let moves: Vec<MemberMove> = record::all(context.rows(), &key::root::moves_of(id))?;
    for open in moves {
        context.delete(key::root::member_move(id, open.shard));
    }
    context.delete(row_key);
    Ok(true)
}

/// Whether one of `disks` is a member or a source in a placement group.
///
/// Cost: one pass over all placement groups and moves.
pub(in crate::apply) fn is_any_in_use(
    context: &CommandContext<'_>,
    disks: &BTreeSet<DiskId>,
) -> Result<bool, StoreError> {
    let rows = context.rows();
    let groups: Vec<PlacementGroupRow> = record::all(rows, &key::root::placement_groups())?;
    let moves: Vec<MemberMove> = record::all(rows, &key::root::moves())?;
    let members = groups.iter().flat_map(|row| &row.0.members);
    let sources = moves.iter().flat_map(|open| &open.sources);
    Ok(members.chain(sources).any(|disk| disks.contains(disk)))
}

fn existing_group(
    context: &CommandContext<'_>,
    id: PlacementGroupId,
) -> Result<PlacementGroup, Error> {
    let row = context.get(&key::root::placement_group(id))?;
    let row = row.ok_or_else(|| conflict("the placement group does not exist"))?;
    Ok(row.0)
}

fn check_epoch(group: &PlacementGroup, epoch: Epoch) -> Result<(), Refusal> {
    if group.epoch == epoch {
        Ok(())
    } else {
        Err(conflict("the placement group has changed meanwhile"))
    }
}

/// Increments the epoch of a placement group and writes its row.
fn advance(context: &mut CommandContext<'_>, mut group: PlacementGroup) {
    group.epoch = Epoch::new(group.epoch.get() + 1);
    let row_key = key::root::placement_group(group.id);
    context.put(row_key, &PlacementGroupRow(group));
}
