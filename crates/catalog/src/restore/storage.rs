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
pub fn forget_storage<T: Txn>(txn: &mut T, data_groups: u16) -> Result<(), StoreError> {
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
    clear::<_, MemberMove>(txn, &key::root::moves())?;
    clear::<_, PlacementGroupRow>(txn, &key::root::placement_groups())?;
    clear::<_, PoolRow>(txn, &key::root::pools())?;
    clear::<_, DiskCondition>(txn, &key::root::disk_conditions())?;
    clear::<_, DiskRow>(txn, &key::root::disks())?;
    clear::<_, NodeRow>(txn, &key::root::nodes())
}

fn clear<T: Txn, R: Record>(txn: &mut T, table: &[u8]) -> Result<(), StoreError> {
    for (suffix, _) in all::<_, R>(txn, table)? {
        txn.delete([table, &suffix].concat());
    }
    Ok(())
}
