//! Queries for the cluster, its topology and its work records.

use cairn_types::cluster::{ChangedIds, DiskCondition, Maintenance, MemberMove, Topology};
use cairn_types::id::{Epoch, GroupId, PlacementGroupId};
use cairn_types::namespace::{Refusal, RootView, WorkRecord};

use crate::error::Error;
use crate::key;
use crate::record::cluster::{
    ClusterRow, DiskRow, MetaNodeRow, NodeRow, PlacementGroupRow, PoolRow,
};
use crate::record::maintenance::WorkRow;
use crate::record::{self, all};
use crate::store::Store;

/// Maximum number of placement groups in a page, and of changed ids in a reply: about half a MiB with the widest
/// profile.
const PAGE_GROUPS: usize = 2_048;

/// Returns the cluster's constants, or `None` before genesis.
pub(super) fn cluster(store: &dyn Store) -> Result<RootView, Error> {
    let row = record::get(store, &key::root::cluster())?;
    Ok(RootView::Cluster(row.map(|row| row.info)))
}

/// Returns the topology, or `None` if the client's cached copy is up to date. `known` is the epoch of that
/// copy. With `page`, returns only a page of placement groups from that id on, and their moves. Only the
/// last page has the storage nodes, disks and conditions.
pub(super) fn topology(
    store: &dyn Store,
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
    let from = page.unwrap_or(PlacementGroupId::new(0));
    let limit = page.map_or(usize::MAX, |_| PAGE_GROUPS + 1);
    let table = key::root::placement_groups();
    let first = key::root::placement_group(from);
    let mut groups: Vec<(_, PlacementGroupRow)> =
        record::scan(store, &table, first.as_bytes(), limit)?;
    let next = if groups.len() == limit {
        groups.pop().map(|(_, row)| row.0.id)
    } else {
        None
    };
    let mut moves: Vec<MemberMove> = all(store, &key::root::moves())?;
    moves.retain(|open| open.group >= from && next.is_none_or(|next| open.group < next));
    let mut topology = small_parts(store, row)?;
    topology.placement_groups = groups.into_iter().map(|(_, row)| row.0).collect();
    topology.maintenance.moves = moves;
    if let Some(next) = next {
        return Ok(RootView::TopologyPage { topology, next });
    }
    let nodes: Vec<NodeRow> = all(store, &key::root::nodes())?;
    let disks: Vec<DiskRow> = all(store, &key::root::disks())?;
    let mut conditions: Vec<DiskCondition> = all(store, &key::root::disk_conditions())?;
    // A retired disk may still have a condition.
    conditions.retain(|condition| {
        let found = disks.binary_search_by_key(&condition.disk, |row| row.0.id);
        found.is_ok()
    });
    topology.nodes = nodes.into_iter().map(|row| row.0).collect();
    topology.disks = disks.into_iter().map(|row| row.0).collect();
    topology.maintenance.conditions = conditions;
    Ok(RootView::Topology(Some(topology)))
}

/// Returns the changes of the topology after the epoch `known`, or else the first page.
pub(super) fn changes(store: &dyn Store, known: Epoch) -> Result<RootView, Error> {
    let row = record::get(store, &key::root::cluster())?;
    let changed = match &row {
        Some(row) if known < row.topology_epoch => changed_ids(store, known, row.topology_epoch)?,
        _ => None,
    };
    let Some((row, changed)) = row.zip(changed) else {
        return topology(store, known, Some(PlacementGroupId::new(0)));
    };
    let mut topology = small_parts(store, row)?;
    for &id in &changed.nodes {
        let row = record::get(store, &key::root::node(id))?;
        topology.nodes.extend(row.map(|row| row.0));
    }
    for &id in &changed.disks {
        if let Some(DiskRow(disk)) = record::get(store, &key::root::disk(id))? {
            topology.disks.push(disk);
            let condition = record::get(store, &key::root::disk_condition(id))?;
            topology.maintenance.conditions.extend(condition);
        }
    }
    for &id in &changed.groups {
        let row = record::get(store, &key::root::placement_group(id))?;
        topology.placement_groups.extend(row.map(|row| row.0));
        let moves: Vec<MemberMove> = all(store, &key::root::moves_of(id))?;
        topology.maintenance.moves.extend(moves);
    }
    let changed = Box::new(changed);
    Ok(RootView::TopologyChanges { topology, changed })
}

/// Returns the ids that have changed between two epochs; `None` if they are too many, or not all recorded.
fn changed_ids(
    store: &dyn Store,
    known: Epoch,
    current: Epoch,
) -> Result<Option<ChangedIds>, Error> {
    let mut sum = ChangedIds::none(known);
    for since in (known.get()..current.get()).map(Epoch::new) {
        let row = record::get(store, &key::root::topology_changes(since))?;
        let Some(changed) = row.filter(|changed| changed.since == since) else {
            return Ok(None);
        };
        sum.nodes.extend(changed.nodes);
        sum.disks.extend(changed.disks);
        sum.groups.extend(changed.groups);
        if sum.nodes.len() + sum.disks.len() + sum.groups.len() > PAGE_GROUPS {
            return Ok(None);
        }
    }
    Ok(Some(sum))
}

/// Returns the topology without storage nodes, disks, conditions, placement groups and moves.
fn small_parts(store: &dyn Store, row: ClusterRow) -> Result<Topology, Error> {
    let pools: Vec<PoolRow> = all(store, &key::root::pools())?;
    let meta_nodes: Vec<MetaNodeRow> = all(store, &key::root::meta_nodes())?;
    Ok(Topology {
        cluster: row.info.cluster,
        epoch: row.topology_epoch,
        data_groups: (1..=row.info.data_group_count).map(GroupId::new).collect(),
        nodes: Vec::new(),
        disks: Vec::new(),
        pools: pools.into_iter().map(|row| row.0).collect(),
        placement_groups: Vec::new(),
        meta_nodes: meta_nodes.into_iter().map(|row| row.0).collect(),
        write_pool: row.write_pool,
        storage_classes: row.storage_classes,
        maintenance: Maintenance {
            controls: record::get(store, &key::root::controls())?.unwrap_or_default(),
            ..Maintenance::default()
        },
    })
}

/// Returns the work records whose names start with `prefix`. The limits of `WorkRecord` bound the reply.
pub(super) fn work_records(store: &dyn Store, prefix: &str) -> Result<RootView, Error> {
    let first = key::root::work_records(prefix);
    let mut records = Vec::new();
    for (suffix, WorkRow(value)) in record::scan(store, &first, &first, usize::MAX)? {
        let name = key::root::parse_work_record(prefix, &suffix)?;
        records.push(WorkRecord { name, value });
    }
    Ok(RootView::WorkRecords(records))
}
