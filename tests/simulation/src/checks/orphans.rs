//! No orphan stays: in the end, every shard belongs to a referenced blob, and is on a member of its placement group.

use anyhow::{Result, ensure};

use crate::inspector::Inventory;

pub(crate) fn check(inventory: &Inventory) -> Result<()> {
    for (disk, shard) in inventory
        .shards
        .iter()
        .filter(|(_, shard)| !shard.is_removed)
    {
        let blob = shard.blob;
        ensure!(
            inventory.referenced.contains_key(&blob),
            "orphans: disk {disk} keeps a shard of the unreferenced blob {blob}"
        );
        ensure!(
            inventory
                .layout
                .holders(blob.placement_group())
                .contains(disk),
            "orphans: disk {disk} keeps a shard of blob {blob}, but has left its placement group"
        );
    }
    Ok(())
}
