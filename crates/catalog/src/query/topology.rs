//! Queries for the cluster, its topology and its work records.

use cairn_types::cluster::{DiskCondition, Maintenance, MemberMove, Topology};
use cairn_types::id::{Epoch, GroupId, PlacementGroupId};
use cairn_types::namespace::{Refusal, RootView, WorkRecord};

use crate::error::Error;
use crate::key;
use crate::record::cluster::{DiskRow, MetaNodeRow, NodeRow, PlacementGroupRow, PoolRow};
use crate::record::maintenance::WorkRow;
use crate::record::{self, all};
use crate::store::Store;

/// Maximum number of placement groups in a page: less than 1 MiB with the widest profile.
const PAGE_GROUPS: usize = 4_096;

/// Returns the cluster's constants, or `None` before genesis.
pub(super) fn cluster<S: Store>(store: &S) -> Result<RootView, Error> {
    let row = record::get(store, &key::root::cluster())?;
    Ok(RootView::Cluster(row.map(|row| row.info)))
}

/// Returns the topology, or `None` if the client's cached copy is up to date. `known` is the epoch of that
/// copy. With `page`, returns only a page of placement groups from that id on, and their moves.
pub(super) fn topology<S: Store>(
    store: &S,
    known: Epoch,
    page: Option<PlacementGroupId>,
) -> Result<RootView, Error> {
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
    let from = page.unwrap_or(PlacementGroupId::new(0));
    let limit = page.map_or(usize::MAX, |_| PAGE_GROUPS + 1);
    let (table, first) = (
        key::root::placement_groups(),
        key::root::placement_group(from),
    );
    let mut groups: Vec<(_, PlacementGroupRow)> =
        record::scan(store, &table, first.as_bytes(), limit)?;
    let next = if groups.len() == limit {
        groups.pop().map(|(_, row)| row.0.id)
    } else {
        None
    };
    let mut moves: Vec<MemberMove> = all(store, &key::root::moves())?;
    moves.retain(|open| open.group >= from && next.is_none_or(|next| open.group < next));
    let meta_nodes: Vec<MetaNodeRow> = all(store, &key::root::meta_nodes())?;
    let mut conditions: Vec<DiskCondition> = all(store, &key::root::disk_conditions())?;
    // A retired disk may still have a condition.
    conditions.retain(|condition| {
        let found = disks.binary_search_by_key(&condition.disk, |row| row.0.id);
        found.is_ok()
    });
    let topology = Topology {
        cluster: row.info.cluster,
        epoch: row.topology_epoch,
        data_groups: (1..=row.info.data_group_count).map(GroupId::new).collect(),
        nodes: nodes.into_iter().map(|row| row.0).collect(),
        disks: disks.into_iter().map(|row| row.0).collect(),
        pools: pools.into_iter().map(|row| row.0).collect(),
        placement_groups: groups.into_iter().map(|(_, row)| row.0).collect(),
        meta_nodes: meta_nodes.into_iter().map(|row| row.0).collect(),
        write_pool: row.write_pool,
        storage_classes: row.storage_classes,
        maintenance: Maintenance {
            conditions,
            moves,
            controls: record::get(store, &key::root::controls())?.unwrap_or_default(),
        },
    };
    Ok(match next {
        Some(next) => RootView::TopologyPage { topology, next },
        None => RootView::Topology(Some(topology)),
    })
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
