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
