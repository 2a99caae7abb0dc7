//! Minimum epoch that writers must use for each placement group. New writes with an older one are rejected.

use std::collections::BTreeMap;
use std::io;

use bytes::{Buf, BufMut};
use cairn_types::id::{Epoch, PlacementGroupId};

use crate::disk::Disk;

/// Name of the file in the directory of the disk.
pub const FILE_NAME: &str = "epochs";

const MAGIC: &[u8; 8] = b"CEpochs1";

/// Minimum epoch of each placement group on a disk, as set by `AdvanceEpoch`.
///
/// The table has a file of its own, because it must outlive the segments. Each change replaces the whole
/// file:
///
/// ```text
/// CEpochs1 | placement group (u32), epoch (u64) of each group in order | CRC-32C of everything before it
/// ```
///
/// Numbers are little endian.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EpochTable(BTreeMap<PlacementGroupId, Epoch>);

/// The content of the file is not a valid table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the file `{FILE_NAME}` is damaged")]
pub struct EpochTableError;

impl EpochTable {
    /// Returns the epoch of a group; 0 if it was never advanced.
    pub fn get(&self, group: PlacementGroupId) -> Epoch {
        self.0.get(&group).copied().unwrap_or(Epoch::new(0))
    }

    /// Raises the epoch of a group to `epoch`, unless it is already that high. Returns whether it changed.
    pub fn raise(&mut self, group: PlacementGroupId, epoch: Epoch) -> bool {
        let raised = self.get(group) < epoch;
        if raised {
            self.0.insert(group, epoch);
        }
        raised
    }

    /// Encodes the table as the content of the file.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        for (group, epoch) in &self.0 {
            bytes.put_u32_le(group.get());
            bytes.put_u64_le(epoch.get());
        }
        let crc = crc32c::crc32c(&bytes);
        bytes.put_u32_le(crc);
        bytes
    }

    /// Decodes the content of the file.
    ///
    /// # Errors
    /// The content is damaged or has another format.
    pub fn decode(content: &[u8]) -> Result<Self, EpochTableError> {
        let (body, mut crc) = content
            .split_last_chunk::<4>()
            .ok_or(EpochTableError)
            .map(|(body, crc)| (body, &crc[..]))?;
        let mut rows = body.strip_prefix(MAGIC).ok_or(EpochTableError)?;
        if crc.get_u32_le() != crc32c::crc32c(body) || !rows.len().is_multiple_of(12) {
            return Err(EpochTableError);
        }
        let mut table = BTreeMap::new();
        while rows.has_remaining() {
            let group = PlacementGroupId::new(rows.get_u32_le());
            table.insert(group, Epoch::new(rows.get_u64_le()));
        }
        Ok(Self(table))
    }
}

/// Empties the table of a disk if its file is damaged. That is safe only on a single server: its writers end with the
/// process, or fail as soon as the disk is closed. Blocks.
pub(crate) fn discard_if_damaged(disk: &dyn Disk) -> io::Result<()> {
    let content = disk.read_file(FILE_NAME)?;
    if content.is_some_and(|content| EpochTable::decode(&content).is_err()) {
        disk.replace_file(FILE_NAME, &EpochTable::default().encode())?;
        tracing::warn!("replaced the damaged file `epochs` of a disk");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epochs_only_grow_and_damage_is_detected() {
        let group = PlacementGroupId::new(7);
        let mut table = EpochTable::default();
        assert_eq!(EpochTable::decode(&table.encode()), Ok(table.clone()));
        assert!(table.raise(group, Epoch::new(3)));
        assert!(!table.raise(group, Epoch::new(3)));
        assert!(!table.raise(group, Epoch::new(2)));
        assert_eq!(table.get(group), Epoch::new(3));
        let content = table.encode();
        assert_eq!(EpochTable::decode(&content), Ok(table));
        for bit in 0..content.len() * 8 {
            let mut damaged = content.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(
                EpochTable::decode(&damaged),
                Err(EpochTableError),
                "bit {bit}"
            );
        }
        assert_eq!(EpochTable::decode(b""), Err(EpochTableError));
    }
}
