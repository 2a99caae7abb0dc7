//! Removes the machines of the original from the root group's rows, for a restore onto new ones.

use cairn_types::cluster::{DiskCondition, MemberMove};
use cairn_types::id::PoolId;
use cairn_types::storage_class::ClassTarget;

use super::{all, put};
use crate::key;
use crate::record::cluster::{DiskRow, NodeRow, PlacementGroupRow, PoolRow};
use crate::record::{self, Record};
use crate::store::{StoreError, Txn};

/// Removes all storage nodes, disks, pools and placement groups, as they are before the first storage node joins a new
/// cluster. The ids of the placement groups are never used again, so their blobs stay recognizable.
///
/// Also puts all `data_groups` into use, because an unfinished addition has the addresses of the original's nodes.
///
/// # Errors
/// The rows cannot be read, or contain no cluster.
pub fn forget_storage(txn: &mut dyn Txn, data_groups: u16) -> Result<(), StoreError> {
    let cluster = record::get(txn, &key::root::cluster())?;
    let mut cluster = cluster.ok_or(StoreError::Inconsistent {
        reason: "the root group has no cluster",
    })?;
    cluster.write_pool = PoolId::new(0);
    let classes = &mut cluster.storage_classes;
    classes.retain(|_, target| matches!(target, ClassTarget::Tier(_)));
    cluster.founding = None;
    cluster.info.data_group_count = data_groups;
    put(txn, key::root::cluster(), &cluster);
    clear::<MemberMove>(txn, &key::root::moves())?;
    clear::<PlacementGroupRow>(txn, &key::root::placement_groups())?;
    clear::<PoolRow>(txn, &key::root::pools())?;
    clear::<DiskCondition>(txn, &key::root::disk_conditions())?;
    clear::<DiskRow>(txn, &key::root::disks())?;
    clear::<NodeRow>(txn, &key::root::nodes())
}

fn clear<R: Record>(txn: &mut dyn Txn, table: &[u8]) -> Result<(), StoreError> {
    for (suffix, _) in all::<R>(txn, table)? {
        txn.delete([table, &suffix].concat());
    }
    Ok(())
}
