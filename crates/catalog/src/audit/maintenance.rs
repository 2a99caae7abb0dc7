//! Consistency rules of the maintenance state and of work records.

use std::collections::BTreeSet;

use cairn_types::cluster::{ChangedIds, Controls, DiskCondition, MemberMove};
use cairn_types::id::PlacementGroupId;

use super::Row;
use crate::key::root::MaintenanceKey;
use crate::record::maintenance::WorkRow;
use crate::store::StoreError;
use crate::{key, record};

const OTHER_ID: &str = "the id in a row differs from the id in its key";

pub(super) fn check(row: &mut Row<'_, '_>, key: &MaintenanceKey) -> Result<(), StoreError> {
    match key {
        MaintenanceKey::DiskCondition(disk) => {
            let condition: DiskCondition = row.decode()?;
            row.require(condition.disk == *disk, OTHER_ID);
            // A retired disk keeps its condition only if it was draining.
            if !condition.is_draining() {
                let problem = "the disk of a condition is missing";
                row.require_row(&key::root::disk(*disk), problem)?;
            }
        }
        MaintenanceKey::Move(group, shard) => check_move(row, *group, *shard)?,
        MaintenanceKey::Controls => {
            row.decode::<Controls>()?;
        }
        MaintenanceKey::TopologyChanges => {
            row.decode::<ChangedIds>()?;
        }
        MaintenanceKey::WorkRecord(_) => {
            let WorkRow(value) = row.decode()?;
            row.require(!value.is_empty(), "a work record is empty");
        }
    }
    Ok(())
}

fn check_move(row: &mut Row<'_, '_>, group: PlacementGroupId, shard: u8) -> Result<(), StoreError> {
    let open: MemberMove = row.decode()?;
    row.require((open.group, open.shard) == (group, shard), OTHER_ID);
    row.require(!open.sources.is_empty(), "a move has no source");
    for &disk in &open.sources {
        row.require_row(&key::root::disk(disk), "a source of a move is missing")?;
    }
    let stored = row.get(&key::root::placement_group(group))?;
    let members = stored.map_or_default(|stored| stored.0.members);
    let has_member = usize::from(shard) < members.len();
    row.require(has_member, "the member of a move is missing");
    let moves: Vec<MemberMove> = record::all(row.audit.store, &key::root::moves_of(group))?;
    let mut holders = moves.iter().flat_map(|open| &open.sources).chain(&members);
    let mut seen = BTreeSet::new();
    let are_distinct = holders.all(|disk| seen.insert(disk));
    row.require(are_distinct, "a disk appears twice in a placement group");
    Ok(())
}
