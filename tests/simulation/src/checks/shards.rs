//! No referenced shard is removed: in the end, each is on its disk, with the hash that its commit has recorded.

use anyhow::{Context, Result, ensure};

use crate::inspector::Inventory;

pub(crate) fn check(inventory: &Inventory) -> Result<()> {
    for (blob, entry) in &inventory.referenced {
        let group = inventory
            .layout
            .placement_group(blob.placement_group())
            .context("shards: a placement group is missing")?;
        for number in entry.extent.shards() {
            let member = group.members.get(usize::from(number));
            let mut copies = inventory.shards.iter().filter(|(disk, shard)| {
                shard.blob == *blob && shard.shard == number && Some(disk) == member
            });
            ensure!(
                copies.any(|(_, shard)| !shard.is_removed
                    && Some(shard.root) == entry.extent.root_of(number)),
                "shards: {} lacks shard {number} of blob {blob}",
                entry.key.as_str()
            );
        }
    }
    Ok(())
}
