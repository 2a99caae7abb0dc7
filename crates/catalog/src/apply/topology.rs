//! Creates the cluster and changes its storage nodes, disks, pools, placement groups and storage classes.

use std::collections::{BTreeMap, BTreeSet};

use cairn_types::cluster::{
    ChangedIds, Disk, DiskSite, MetaNode, PlacementGroup, Pool, Profile, StorageNode, is_node_name,
};
use cairn_types::id::{BucketId, DiskId, Epoch, NodeId, PlacementGroupId, PoolId};
use cairn_types::namespace::root::ClusterInfo;
use cairn_types::namespace::{LARGE_TOPOLOGY_VERSION, MAX_DATA_GROUPS, Refusal, RootReply};
use cairn_types::storage_class::{ClassTarget, StorageClass};

use super::context::CommandContext;
use super::{limits, maintenance, meta_node};
use crate::error::Error;
use crate::key;
use crate::record;
use crate::record::cluster::{ClusterRow, DiskRow, NodeRow, PlacementGroupRow, PoolRow};

pub(super) const MAX_DISKS_PER_NODE: usize = 1_024;

/// Maximum number of placement groups that one mutation creates.
const MAX_NEW_PLACEMENT_GROUPS: usize = 1_024;

const MAX_POOLS: usize = 1_024;

/// Maximum length in bytes of a region name, pool name, zone, host or address.
const MAX_TEXT_LEN: usize = 255;

const MAX_CELL_LEN: u32 = 64 << 20;

/// Returns the cluster's row. Refused if `Genesis` has not created the cluster yet.
pub(super) fn cluster(context: &CommandContext<'_>) -> Result<ClusterRow, Error> {
    let row = context.get(&key::root::cluster())?;
    Ok(row.ok_or_else(|| conflict("the cluster does not exist yet"))?)
}

/// Creates the cluster and its first metadata nodes. Creating the same cluster again has no effect.
pub(super) fn genesis(
    context: &mut CommandContext<'_>,
    info: ClusterInfo,
    members: &[MetaNode],
) -> Result<RootReply, Error> {
    if let Some(row) = context.get(&key::root::cluster())? {
        let is_same = row.info.cluster == info.cluster
            && row.info.data_group_count == info.data_group_count
            && row.info.region == info.region;
        return if is_same {
            Ok(RootReply::Done)
        } else {
            Err(Refusal::GenesisConflict.into())
        };
    }
    if !(1..=MAX_DATA_GROUPS).contains(&info.data_group_count) {
        return Err(limits::malformed("a cluster must have 1 to 1000 data groups").into());
    }
    if info.region.is_empty() || info.region.len() > MAX_TEXT_LEN {
        return Err(limits::malformed("region name must have 1 to 255 bytes").into());
    }
    let row = ClusterRow {
        info,
        topology_epoch: Epoch::new(1),
        last_placement_group: PlacementGroupId::new(0),
        last_bucket: BucketId::new(0),
        write_pool: PoolId::new(0),
        storage_classes: BTreeMap::new(),
        cluster_key_count: 0,
        founding: None,
        bucket_counts: Vec::new(),
    };
    context.put(key::root::cluster(), &row);
    meta_node::register_initial(context, members)?;
    Ok(RootReply::Done)
}

/// Adds or updates a storage node and its disks. Disks that are not listed are kept. The topology epoch is
/// incremented only if a row changed.
pub(super) fn register(
    context: &mut CommandContext<'_>,
    node: &StorageNode,
    disks: &[Disk],
) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    check_registration(node, disks)?;
    let mut is_changed = false;
    let row_key = key::root::node(node.id);
    let row = NodeRow(node.clone());
    let existing = context.get(&row_key)?;
    if existing
        .as_ref()
        .is_some_and(|existing| existing.0.incarnation > node.incarnation)
    {
        return Err(conflict("the node has been restarted since this registration").into());
    }
    if existing.as_ref() != Some(&row) {
        context.put(row_key, &row);
        is_changed = true;
    }
    for disk in disks {
        let row_key = key::root::disk(disk.id);
        let existing = context.get(&row_key)?;
        let mut row = DiskRow(disk.clone());
        // A node cannot look up a disk that has failed, and that is when the site is needed.
        if disk.site.is_none() {
            row.0.site = existing.as_ref().and_then(|old| old.0.site.clone());
        }
        if existing.as_ref() != Some(&row) {
            context.put(row_key, &row);
            is_changed = true;
        }
    }
    if is_changed {
        advance_epoch(context, &mut cluster);
    }
    Ok(RootReply::Done)
}

fn check_registration(node: &StorageNode, disks: &[Disk]) -> Result<(), Refusal> {
    check_node(&node.name, &node.address, &node.admin_address)?;
    let texts = [&node.location.zone, &node.location.host];
    if texts.into_iter().any(|text| text.len() > MAX_TEXT_LEN) {
        return Err(limits::malformed(
            "zone and host can have at most 255 bytes",
        ));
    }
    if disks.len() > MAX_DISKS_PER_NODE {
        return Err(limits::malformed("a node can have at most 1024 disks"));
    }
    let mut seen = BTreeSet::new();
    for disk in disks {
        if disk.node != node.id {
            return Err(limits::malformed("the disk belongs to another node"));
        }
        check_disk_class(&disk.class)?;
        limits::require(
            disk.site.as_ref().is_none_or(DiskSite::is_within_limits),
            "the path or the devices of the disk are too long",
        )?;
        if !seen.insert(disk.id) {
            return Err(limits::malformed("the disk is listed twice"));
        }
    }
    Ok(())
}

fn check_disk_class(class: &str) -> Result<(), Refusal> {
    limits::require(
        class.is_empty() || is_node_name(class),
        "disk class can have at most 63 characters of a-z, 0-9, '.' and '-'",
    )
}

/// Checks the name and the addresses of a storage or metadata node.
pub(super) fn check_node(name: &str, address: &str, admin: &str) -> Result<(), Refusal> {
    if !is_node_name(name) {
        return Err(limits::malformed(
            "node name must have 1 to 63 characters of a-z, 0-9, '.' and '-'",
        ));
    }
    if address.len() > MAX_TEXT_LEN || admin.len() > MAX_TEXT_LEN {
        return Err(limits::malformed("an address can have at most 255 bytes"));
    }
    Ok(())
}

/// Removes a storage node and its disks, unless a placement group uses one of the disks.
///
/// Cost: one pass over all disks, placement groups and moves.
pub(super) fn retire(context: &mut CommandContext<'_>, node: NodeId) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    let row_key = key::root::node(node);
    if context.get(&row_key)?.is_none() {
        return Ok(RootReply::Done);
    }
    let prefix = key::root::disks();
    let disks: Vec<(_, DiskRow)> = record::scan(context.rows(), &prefix, &prefix, usize::MAX)?;
    let own = disks.into_iter().map(|(_, row)| row.0);
    let own: BTreeSet<DiskId> = own
        .filter(|disk| disk.node == node)
        .map(|disk| disk.id)
        .collect();
    if maintenance::moves::is_any_in_use(context, &own)? {
        return Err(conflict("a placement group uses a disk of the node").into());
    }
    for disk in own {
        maintenance::disks::forget(context, disk)?;
    }
    context.delete(row_key);
    advance_epoch(context, &mut cluster);
    Ok(RootReply::Done)
}

/// Creates a pool. Creating the same pool again has no effect.
pub(super) fn create_pool(
    context: &mut CommandContext<'_>,
    pool: Pool,
) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    let row = PoolRow(pool);
    let pool = &row.0;
    let row_key = key::root::pool(pool.id);
    if let Some(existing) = context.get(&row_key)? {
        return if existing == row {
            Ok(RootReply::Done)
        } else {
            Err(conflict("a pool with this id already exists with other settings").into())
        };
    }
    if pool.id.get() == 0 || pool.name.is_empty() || pool.name.len() > MAX_TEXT_LEN {
        let reason = "a pool must have an id above 0 and a name of 1 to 255 bytes";
        return Err(limits::malformed(reason).into());
    }
    if !(1..=MAX_CELL_LEN).contains(&pool.cell_len) {
        return Err(limits::malformed("cell length must be from 1 byte to 64 MiB").into());
    }
    if let Some(class) = &pool.disk_class {
        check_disk_class(class)?;
        limits::require(
            !pool.is_fallback,
            "a fallback pool cannot have a disk class",
        )?;
    }
    let prefix = key::root::pools();
    let pools: Vec<(_, PoolRow)> = record::scan(context.rows(), &prefix, &prefix, MAX_POOLS)?;
    if pools.len() == MAX_POOLS {
        return Err(conflict("a cluster can have at most 1024 pools").into());
    }
    if pools.iter().any(|(_, other)| other.0.name == pool.name) {
        return Err(conflict("another pool has this name").into());
    }
    context.put(row_key, &row);
    advance_epoch(context, &mut cluster);
    Ok(RootReply::Done)
}

/// Selects the pool in which new blobs are stored.
pub(super) fn set_write_pool(
    context: &mut CommandContext<'_>,
    pool: PoolId,
) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    let row = context
        .get(&key::root::pool(pool))?
        .ok_or_else(|| conflict("the pool does not exist"))?;
    if row.0.is_fallback {
        return Err(conflict("a fallback pool cannot be the write pool").into());
    }
    if row.0.disk_class.is_some() {
        return Err(conflict("a pool for storage classes cannot be the write pool").into());
    }
    if cluster.write_pool != pool {
        cluster.write_pool = pool;
        advance_epoch(context, &mut cluster);
    }
    Ok(RootReply::Done)
}

/// Sets or removes the target of a storage class.
///
/// Cost: one pass over all placement groups if the target is a pool.
pub(super) fn map_storage_class(
    context: &mut CommandContext<'_>,
    class: StorageClass,
    target: Option<&ClassTarget>,
) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    let reason = "STANDARD always uses the write pool";
    limits::require(class != StorageClass::Standard, reason)?;
    match target {
        Some(ClassTarget::Pool(pool)) => check_class_pool(context, *pool)?,
        Some(ClassTarget::Tier(name)) => limits::check_tier_name(name)?,
        None => {}
    }
    let before = match target {
        Some(target) => cluster.storage_classes.insert(class, target.clone()),
        None => cluster.storage_classes.remove(&class),
    };
    if before.as_ref() != target {
        advance_epoch(context, &mut cluster);
    }
    Ok(RootReply::Done)
}

/// Checks that a pool can receive the blobs of a storage class.
fn check_class_pool(context: &CommandContext<'_>, pool: PoolId) -> Result<(), Error> {
    let row = context.get(&key::root::pool(pool))?;
    let row = row.ok_or_else(|| conflict("the pool does not exist"))?;
    if row.0.disk_class.is_none() {
        return Err(conflict("the pool is not for storage classes").into());
    }
    let groups: Vec<PlacementGroupRow> =
        record::all(context.rows(), &key::root::placement_groups())?;
    if !groups.iter().any(|group| group.0.pool == pool) {
        return Err(conflict("the pool has no placement groups").into());
    }
    Ok(())
}

/// Creates placement groups. `topology_epoch` is the epoch of the topology from which the caller chose the
/// disks; the request is refused if the topology has changed since.
pub(super) fn create_placement_groups(
    context: &mut CommandContext<'_>,
    pool: PoolId,
    topology_epoch: Epoch,
    members: &[Vec<DiskId>],
) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    if cluster.topology_epoch != topology_epoch {
        return Err(conflict("the topology has changed since the disks were chosen").into());
    }
    if !(1..=MAX_NEW_PLACEMENT_GROUPS).contains(&members.len()) {
        let reason = "a request must create 1 to 1024 placement groups";
        return Err(limits::malformed(reason).into());
    }
    let pool = context
        .get(&key::root::pool(pool))?
        .ok_or_else(|| conflict("the pool does not exist"))?;
    let mut ids = Vec::with_capacity(members.len());
    for members in members {
        check_members(context, pool.0.profile, members)?;
        let last = cluster.last_placement_group.get();
        let next = last
            .checked_add(1)
            .ok_or_else(|| conflict("all placement group ids are in use"))?;
        let group = PlacementGroup {
            id: PlacementGroupId::new(next),
            pool: pool.0.id,
            epoch: Epoch::new(1),
            members: members.clone(),
            is_retiring: false,
            is_filled: false,
        };
        cluster.last_placement_group = group.id;
        ids.push(group.id);
        context.put(
            key::root::placement_group(group.id),
            &PlacementGroupRow(group),
        );
    }
    advance_epoch(context, &mut cluster);
    Ok(RootReply::PlacementGroups(ids))
}

fn check_members(
    context: &CommandContext<'_>,
    profile: Profile,
    members: &[DiskId],
) -> Result<(), Error> {
    if members.len() != profile.width() {
        let reason = "a placement group must have as many disks as its pool's profile has shards";
        return Err(conflict(reason).into());
    }
    let mut seen = BTreeSet::new();
    for &disk in members {
        if !seen.insert(disk) {
            return Err(conflict("a placement group lists a disk twice").into());
        }
        if context.get(&key::root::disk(disk))?.is_none() {
            return Err(conflict("a disk does not exist").into());
        }
    }
    Ok(())
}

/// Permits proposers to use the next apply version.
pub(super) fn activate_apply_version(
    context: &mut CommandContext<'_>,
    version: u32,
) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    let current = cluster.info.apply_version;
    if version == current {
        return Ok(RootReply::Done);
    }
    // An activation cannot be undone, so only the next version is accepted. If a much higher one were activated
    // by mistake, an upgraded leader could later propose commands that stop all older nodes.
    if current.checked_add(1) != Some(version) {
        return Err(conflict("only the next apply version can be activated").into());
    }
    cluster.info.apply_version = version;
    context.put(key::root::cluster(), &cluster);
    Ok(RootReply::Done)
}

/// Increments the topology epoch and writes the cluster's row.
pub(super) fn advance_epoch(context: &mut CommandContext<'_>, cluster: &mut ClusterRow) {
    cluster.topology_epoch = Epoch::new(cluster.topology_epoch.get() + 1);
    context.put(key::root::cluster(), cluster);
}

/// Records the parts of the topology that the command has written, if it has advanced the epoch. An epoch that
/// begins in any other way, as in a restore, has no such row, so that caches read the whole topology.
pub(super) fn record_changes(context: &mut CommandContext<'_>) -> Result<(), Error> {
    if context.apply_version() < LARGE_TOPOLOGY_VERSION {
        return Ok(());
    }
    let since = crate::topology_epoch(context.stored())?;
    if since > 0 && crate::topology_epoch(context.rows())? == since + 1 {
        let mut changed = ChangedIds::none(Epoch::new(since));
        for row_key in context.rows().written_keys() {
            key::root::add_owner(row_key, &mut changed)?;
        }
        context.put(key::root::topology_changes(changed.since), &changed);
    }
    Ok(())
}

pub(super) fn conflict(reason: &str) -> Refusal {
    Refusal::TopologyConflict {
        reason: reason.to_owned(),
    }
}
