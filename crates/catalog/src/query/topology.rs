//! Queries for the cluster, its topology and its work records.

use cairn_types::cluster::{DiskCondition, Maintenance, Topology};
use cairn_types::id::{Epoch, GroupId};
use cairn_types::namespace::{Refusal, RootView, WorkRecord};

use crate::error::Error;
use crate::key;
use crate::record::cluster::{DiskRow, MetaNodeRow, NodeRow, PlacementGroupRow, PoolRow};
use crate::record::maintenance::WorkRow;
use crate::record::{self, all};
use crate::store::Store;

/// Returns the cluster's constants, or `None` before genesis.
pub(super) fn cluster<S: Store>(store: &S) -> Result<RootView, Error> {
    let row = record::get(store, &key::root::cluster())?;
    Ok(RootView::Cluster(row.map(|row| row.info)))
}

/// Returns the topology, or `None` if the client's cached copy is up to date. `known` is the epoch of that
/// copy.
pub(super) fn topology<S: Store>(store: &S, known: Epoch) -> Result<RootView, Error> {
    let row = record::get(store, &key::root::cluster())?;
    let row = row.ok_or_else(|| Refusal::TopologyConflict {
        reason: "the cluster does not exist yet".to_owned(),
    })?;
    if row.topology_epoch == known {
        return Ok(RootView::Topology(None));
    }
    let nodes: Vec<NodeRow> = all(store, &key::root::nodes())?;
    let disks: Vec<DiskRow> = all(store, &key::root::disks())?;
    let pools: Vec<PoolRow> = all(store, &key::root::pools())?;
    let groups: Vec<PlacementGroupRow> = all(store, &key::root::placement_groups())?;
    let meta_nodes: Vec<MetaNodeRow> = all(store, &key::root::meta_nodes())?;
    let mut conditions: Vec<DiskCondition> = all(store, &key::root::disk_conditions())?;
    // A retired disk may still have a condition.
    conditions.retain(|condition| {
        let found = disks.binary_search_by_key(&condition.disk, |row| row.0.id);
        found.is_ok()
    });
    Ok(RootView::Topology(Some(Topology {
        cluster: row.info.cluster,
        epoch: row.topology_epoch,
        data_groups: (1..=row.info.data_group_count).map(GroupId::new).collect(),
        nodes: nodes.into_iter().map(|row| row.0).collect(),
        disks: disks.into_iter().map(|row| row.0).collect(),
        pools: pools.into_iter().map(|row| row.0).collect(),
        placement_groups: groups.into_iter().map(|row| row.0).collect(),
        meta_nodes: meta_nodes.into_iter().map(|row| row.0).collect(),
        write_pool: row.write_pool,
        storage_classes: row.storage_classes,
        maintenance: Maintenance {
            conditions,
            moves: all(store, &key::root::moves())?,
            controls: record::get(store, &key::root::controls())?.unwrap_or_default(),
        },
    })))
}

/// Returns the work records whose names start with `prefix`. The limits of `WorkRecord` bound the reply.
pub(super) fn work_records<S: Store>(store: &S, prefix: &str) -> Result<RootView, Error> {
    let first = key::root::work_records(prefix);
    let mut records = Vec::new();
    for (suffix, WorkRow(value)) in record::scan(store, &first, &first, usize::MAX)? {
        let name = key::root::parse_work_record(prefix, &suffix)?;
        records.push(WorkRecord { name, value });
    }
    Ok(RootView::WorkRecords(records))
}
