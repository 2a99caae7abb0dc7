//! No referenced shard is removed: each is on its disk, with the hash that its commit has recorded.

use anyhow::{Context, Result, ensure};
use cairn_types::id::DiskId;
use cairn_types::namespace::data::BlobEntry;

use crate::inspector::Inventory;

/// In the end, every member of a placement group has its shard.
pub(crate) fn check(inventory: &Inventory) -> Result<()> {
    for (blob, entry) in &inventory.referenced {
        let group = inventory
            .layout
            .placement_group(blob.placement_group())
            .context("shards: a placement group is missing")?;
        for number in entry.extent.shards() {
            let member = group.members.get(usize::from(number));
            ensure!(
                holders(inventory, entry, number).any(|disk| Some(disk) == member),
                "shards: {} lacks shard {number} of blob {blob}",
                entry.key.as_str()
            );
        }
    }
    Ok(())
}

/// While repair is paused and cannot hide a loss, some disk has each shard that the commit has counted as durable.
/// Those shards survive the loss of any node that their group survives.
pub(crate) fn check_before_repair(inventory: &Inventory) -> Result<()> {
    for (blob, entry) in &inventory.referenced {
        for number in entry.extent.shards() {
            ensure!(
                entry.extent.missing_shards.contains(&number)
                    || holders(inventory, entry, number).next().is_some(),
                "shards: {} has lost shard {number} of blob {blob} since its commit",
                entry.key.as_str()
            );
        }
        check_loss_of_each_node(inventory, entry)?;
    }
    Ok(())
}

/// In the end, all blobs have returned from the fallback groups, and those groups are removed.
pub(crate) fn check_fallbacks_are_gone(inventory: &Inventory) -> Result<()> {
    let layout = &inventory.layout;
    let groups = layout.topology().placement_groups.iter();
    let left = groups.filter(|group| layout.is_fallback(group)).count();
    ensure!(left == 0, "shards: {left} fallback groups are left");
    Ok(())
}

fn check_loss_of_each_node(inventory: &Inventory, entry: &BlobEntry) -> Result<()> {
    let layout = &inventory.layout;
    let extent = &entry.extent;
    let group = layout.placement_group(extent.blob.placement_group());
    let members = &group
        .context("shards: a placement group is missing")?
        .members;
    let nodes: Vec<_> = members
        .iter()
        .map(|disk| layout.disk(*disk).map(|disk| disk.node))
        .collect();
    let count_on = |node| nodes.iter().filter(|other| *other == node).count();
    if nodes.iter().any(|node| count_on(node) > extent.profile.m()) {
        return Ok(());
    }
    for lost in &nodes {
        let left = extent.shards().filter(|number| {
            !extent.missing_shards.contains(number) && nodes.get(usize::from(*number)) != Some(lost)
        });
        ensure!(
            left.count() >= extent.profile.k(),
            "shards: {} was committed with shards that depend on one node",
            entry.key.as_str()
        );
    }
    Ok(())
}

fn holders<'a>(
    inventory: &'a Inventory,
    entry: &BlobEntry,
    number: u8,
) -> impl Iterator<Item = &'a DiskId> {
    let wanted = (entry.extent.blob, number, entry.extent.root_of(number));
    let shards = inventory.shards.iter();
    shards
        .filter(move |(_, shard)| {
            !shard.is_removed && (shard.blob, shard.shard, Some(shard.root)) == wanted
        })
        .map(|(disk, _)| disk)
}
