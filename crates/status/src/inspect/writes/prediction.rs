//! Predicts from the states of disks whether shards can be written. Does no I/O.

use std::collections::BTreeSet;

use cairn_admin_api::status::{Finding, FindingKind, Writes};
use cairn_census::{planning, profiles};
use cairn_cluster_client::ShardClient;
use cairn_cluster_client::reports::ProcessReport;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{DiskId, NodeId};
use cairn_types::storage_class::StorageClass;

use crate::inspect::memo::Memo;

/// Last prediction for the default storage class, with the disks that were not writable.
pub(crate) type WritesMemo = Memo<BTreeSet<DiskId>, Writes>;

/// Returns whether objects of the default storage class can be written to the disks that `shards` takes for writable.
pub(crate) fn accepts_shards(layout: &Layout, shards: &ShardClient, memo: &WritesMemo) -> bool {
    let disks = layout.topology().disks.iter().map(|disk| disk.id);
    let unwritable = disks.filter(|disk| !shards.is_writable(*disk));
    let predicted = memo.get(layout, unwritable.collect(), |unwritable| {
        predict(layout, StorageClass::Standard, |disk| {
            !unwritable.contains(&disk)
        })
    });
    *predicted != Writes::Stopped
}

/// Returns the problem of a store that accepts no shards.
pub(crate) fn no_quorum(
    layout: &Layout,
    shards: &ShardClient,
    is_single_server: bool,
    meta_nodes: &[ProcessReport],
) -> Finding {
    let has_pool = layout.pool(layout.topology().write_pool).is_some();
    let kind = FindingKind::NoWriteQuorum;
    if !has_pool && !is_single_server {
        return no_pool(layout, shards, meta_nodes);
    }
    let finding = kind.about_store(
        "too few disks accept writes, so objects above the inline limit cannot be stored",
    );
    let mut disks = layout.disks_of_class("");
    let stopping = disks.find(|disk| shards.is_stopping(disk.id));
    match stopping.and_then(|disk| layout.node_of(disk.id)) {
        Some(node) => finding.cure(format!(
            "bring back the missing and failed disks, or run `cairn admin node prepare-stop --cancel` for {}, \
             which takes no writes while it is prepared to stop",
            node.name
        )),
        None => finding.cure("bring back the missing and failed disks, or make room on the full ones"),
    }
}

/// Returns the problem of a cluster that has not created its first pool.
fn no_pool(layout: &Layout, shards: &ShardClient, meta_nodes: &[ProcessReport]) -> Finding {
    let kind = FindingKind::NoWriteQuorum;
    let present = planning::present_disks(layout, shards);
    let joined = profiles::count_nodes(layout, &planning::of_class(layout, &present, ""));
    let settings = meta_nodes.iter().map(|node| node.expected_storage_nodes);
    let expected = settings.max().unwrap_or(0) as usize;
    if joined >= expected {
        let finding = kind.about_store("no pool accepts writes yet");
        return finding.cure("start more storage nodes");
    }
    let finding = kind.about_store(format!(
        "the new cluster waits for its storage nodes: {joined} of {expected} have joined"
    ));
    finding.cure(
        "start the others. If none joins for cluster.away_grace (20 minutes by default), the cluster goes on \
         with two or more. To go on sooner, lower bootstrap.storage_nodes on the metadata nodes, and restart them",
    )
}

/// Returns how shards of a storage class are written if `is_live` selects the writable disks. Either a placement
/// group of the class's pool must have enough writable disks for a write quorum, or there must be two writable
/// disks of the default class to form a fallback group. If several nodes have such disks, those two must be on
/// different nodes. A single server also writes to its last disk.
pub fn predict(layout: &Layout, class: StorageClass, is_live: impl Fn(DiskId) -> bool) -> Writes {
    let Some(pool) = layout.pool(layout.pool_of(class)) else {
        return Writes::Stopped;
    };
    let most_live = layout
        .groups(layout.active_groups(pool.id))
        .map(|group| group.members.iter().filter(|disk| is_live(**disk)).count())
        .max()
        .unwrap_or(0);
    let nodes: BTreeSet<NodeId> = layout.disks_of_class("").map(|disk| disk.node).collect();
    let live = layout.disks_of_class("").filter(|disk| is_live(disk.id));
    let fallback_width = if nodes.len() == 1 {
        live.count()
    } else {
        live.map(|disk| disk.node).collect::<BTreeSet<_>>().len()
    };
    let mut others = layout.disks_of_class("").filter(|disk| !is_live(disk.id));
    let is_last_disk = layout.is_one_server()
        && fallback_width == 1
        && others.all(|disk| layout.condition(disk.id).health != DiskHealth::Full);
    if most_live == pool.profile.width() {
        Writes::Full
    } else if most_live >= pool.profile.write_quorum() || fallback_width >= 2 || is_last_disk {
        Writes::Reduced
    } else {
        Writes::Stopped
    }
}
