//! No orphan stays: in the end, every shard belongs to a referenced blob, and is on the member for its number.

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
        let group = inventory.layout.placement_group(blob.placement_group());
        let number = shard.shard;
        ensure!(
            group.and_then(|group| group.members.get(usize::from(number))) == Some(disk),
            "orphans: disk {disk} keeps shard {number} of blob {blob}, but is not its member"
        );
    }
    Ok(())
}
