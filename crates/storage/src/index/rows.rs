//! Rows of the index and their encoding.

use bytes::{Buf, BufMut};
use cairn_erasure::HASH_LEN;
use cairn_types::id::{BlobId, Epoch};

use crate::record::record_len;

/// Format version of the values.
const VERSION: u8 = 1;

/// Location of a cell on the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CellLocation {
    /// Number of the segment.
    pub segment: u32,
    /// Offset of the cell's record in the segment.
    pub offset: u32,
    /// Length of the data in bytes; 0 for a cell that was missing when the index was rebuilt.
    pub data_len: u32,
}

impl CellLocation {
    /// Length of the cell's record in bytes; 0 for a missing cell.
    pub fn record_len(&self) -> u64 {
        if self.data_len == 0 {
            0
        } else {
            record_len(self.data_len)
        }
    }
}

/// Shard with the locations of its cells.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardRow {
    /// Time of the removal in milliseconds since 1970; `None` if the shard is live.
    pub removed_at: Option<u64>,
    /// Epoch of the placement group that the writer used.
    pub epoch: Epoch,
    /// Sequence number of the write attempt that created the shard.
    pub sequence: u64,
    /// Root hash of the shard: the hash of all its frame hashes.
    pub root: [u8; HASH_LEN],
    /// Locations of the cells in stripe order.
    pub cells: Vec<CellLocation>,
}

impl ShardRow {
    /// Returns the locations of the cells in stripe order, or none if the shard was removed.
    pub(crate) fn live_cells(&self) -> &[CellLocation] {
        match self.removed_at {
            None => &self.cells,
            Some(_) => &[],
        }
    }

    /// Total length of the data of all cells in bytes.
    pub fn stored_bytes(&self) -> u64 {
        self.cells.iter().map(|cell| u64::from(cell.data_len)).sum()
    }
}

/// Index row for cells that are no longer needed and whose space is waiting to be freed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GarbageRow {
    /// Time when the cells became garbage, in milliseconds since 1970; 0 if they need no read grace.
    pub since: u64,
    /// Sequence number of the write attempt that stored the cells.
    pub sequence: u64,
    /// Blob that the cells belong to.
    pub blob: BlobId,
    /// Shard that the cells belong to.
    pub shard: u8,
    /// Segment that holds the shard's tombstone, if its blob was removed. The tombstone keeps an index
    /// rebuild from restoring the shard.
    pub tombstone_segment: Option<u32>,
    /// Locations of the cells in stripe order.
    pub cells: Vec<CellLocation>,
}

/// Progress of indexing a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentRow {
    /// Offset before which all records are reflected in the index.
    pub indexed_up_to: u32,
    /// Whether the segment is closed for writing.
    pub sealed: bool,
    /// Whether the segment is sealed and all its records are indexed, so that recovery need not look at it. Earlier
    /// releases ignore this byte of the row, and do not write it.
    pub is_final: bool,
    /// Length of the durable part. Cells before it may be in use, so a shorter file has lost data. It is stored only
    /// if it exceeds `indexed_up_to`, which that of a final row never does.
    pub synced_len: u32,
}

/// Sequence number and segment number that were assigned last on the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CounterRow {
    /// Sequence number of the most recent write attempt or removal.
    pub sequence: u64,
    /// Number of the last segment.
    pub segment: u32,
}

/// Keys of the rows. They are sorted by kind, and within a kind by blob, by age or by number.
///
/// The kind `p` is reserved: earlier releases wrote such rows, which are ignored.
pub mod key {
    use super::{BlobId, BufMut};

    /// First byte of the keys of shards.
    pub const SHARD: u8 = b's';
    /// First byte of the keys of garbage.
    pub const GARBAGE: u8 = b'd';
    /// First byte of the keys of segments.
    pub const SEGMENT: u8 = b'g';
    /// First byte of the keys of the live bytes of segments.
    pub const LIVE_BYTES: u8 = b'l';
    /// Key of the stamp that makes the live bytes valid.
    pub const STAMP: &[u8] = b"m";
    /// Key of the counters.
    pub const COUNTERS: &[u8] = b"n";
    /// Key that marks the index as complete.
    pub const COMPLETE: &[u8] = b"v";

    /// Returns the key of a shard's row: `s`, the blob id and the shard index. The keys of one placement
    /// group form a contiguous range.
    pub fn shard(blob: BlobId, shard: u8) -> Vec<u8> {
        let mut key = Vec::with_capacity(18);
        key.put_u8(SHARD);
        key.put_u128(blob.get());
        key.put_u8(shard);
        key
    }

    /// Decodes the key of a shard.
    pub fn parse_shard(key: &[u8]) -> Option<(BlobId, u8)> {
        let bytes = <[u8; 18]>::try_from(key).ok()?;
        let [kind, blob @ .., shard] = bytes;
        (kind == SHARD).then(|| (BlobId::from_bits(u128::from_be_bytes(blob)), shard))
    }

    /// Returns the key of a garbage row: `d`, the time and the sequence number. The oldest garbage sorts
    /// first.
    pub fn garbage(since: u64, sequence: u64) -> Vec<u8> {
        let mut key = vec![GARBAGE];
        key.put_u64(since);
        key.put_u64(sequence);
        key
    }

    /// Returns the key of a segment's row: `g` and the segment number.
    pub fn segment(segment: u32) -> Vec<u8> {
        let mut key = vec![SEGMENT];
        key.put_u32(segment);
        key
    }

    /// Returns the key of a segment's live bytes: `l` and the segment number.
    pub fn live_bytes(segment: u32) -> Vec<u8> {
        let mut key = vec![LIVE_BYTES];
        key.put_u32(segment);
        key
    }

    /// Decodes the number in the key of a segment.
    pub fn parse_number(key: &[u8]) -> Option<u32> {
        let [_, number @ ..] = <[u8; 5]>::try_from(key).ok()?;
        Some(u32::from_be_bytes(number))
    }
}

impl ShardRow {
    /// Encodes the row as a RocksDB value.
    pub fn encode(&self) -> Vec<u8> {
        let mut value = Vec::with_capacity(42 + self.cells.len() * 12);
        value.put_u8(VERSION);
        value.put_u8(u8::from(self.removed_at.is_some()));
        value.put_u64_le(self.removed_at.unwrap_or(0));
        value.put_u64_le(self.epoch.get());
        value.put_u64_le(self.sequence);
        value.put_slice(&self.root);
        put_cells(&mut value, &self.cells);
        value
    }

    /// Decodes a row from its RocksDB value. Returns `None` if the value is damaged.
    pub fn decode(mut value: &[u8]) -> Option<Self> {
        if value.try_get_u8().ok()? != VERSION {
            return None;
        }
        let is_removed = value.try_get_u8().ok()? == 1;
        let removed_at = value.try_get_u64_le().ok()?;
        Some(Self {
            removed_at: is_removed.then_some(removed_at),
            epoch: Epoch::new(value.try_get_u64_le().ok()?),
            sequence: value.try_get_u64_le().ok()?,
            root: value.try_get_u128().ok()?.to_be_bytes(),
            cells: get_cells(value)?,
        })
    }
}

impl GarbageRow {
    /// Key of the row.
    pub fn key(&self) -> Vec<u8> {
        key::garbage(self.since, self.sequence)
    }

    /// Encodes the row as a RocksDB value.
    pub fn encode(&self) -> Vec<u8> {
        let mut value = Vec::with_capacity(39 + self.cells.len() * 12);
        value.put_u8(VERSION);
        value.put_u64_le(self.since);
        value.put_u64_le(self.sequence);
        value.put_u128(self.blob.get());
        value.put_u8(self.shard);
        value.put_u8(u8::from(self.tombstone_segment.is_some()));
        value.put_u32_le(self.tombstone_segment.unwrap_or(0));
        put_cells(&mut value, &self.cells);
        value
    }

    /// Decodes a row from its RocksDB value. Returns `None` if the value is damaged.
    pub fn decode(mut value: &[u8]) -> Option<Self> {
        if value.try_get_u8().ok()? != VERSION {
            return None;
        }
        let since = value.try_get_u64_le().ok()?;
        let sequence = value.try_get_u64_le().ok()?;
        let blob = BlobId::from_bits(value.try_get_u128().ok()?);
        let shard = value.try_get_u8().ok()?;
        let has_tombstone = value.try_get_u8().ok()? == 1;
        let tombstone_segment = value.try_get_u32_le().ok()?;
        Some(Self {
            since,
            sequence,
            blob,
            shard,
            tombstone_segment: has_tombstone.then_some(tombstone_segment),
            cells: get_cells(value)?,
        })
    }
}

impl SegmentRow {
    /// Encodes the row as a RocksDB value.
    pub fn encode(&self) -> Vec<u8> {
        let mut value = vec![VERSION, u8::from(self.sealed)];
        value.put_u32_le(self.indexed_up_to);
        value.put_u8(u8::from(self.is_final));
        if self.synced_len > self.indexed_up_to {
            value.put_u32_le(self.synced_len);
        }
        value
    }

    /// Decodes a row from its RocksDB value. Returns `None` if the value is damaged.
    pub fn decode(mut value: &[u8]) -> Option<Self> {
        if value.try_get_u8().ok()? != VERSION {
            return None;
        }
        let sealed = value.try_get_u8().ok()? == 1;
        let indexed_up_to = value.try_get_u32_le().ok()?;
        Some(Self {
            sealed,
            indexed_up_to,
            is_final: value.try_get_u8().is_ok_and(|byte| byte == 1),
            synced_len: value.try_get_u32_le().unwrap_or(indexed_up_to),
        })
    }
}

impl CounterRow {
    /// Encodes the row as a RocksDB value.
    pub fn encode(&self) -> Vec<u8> {
        let mut value = vec![VERSION];
        value.put_u64_le(self.sequence);
        value.put_u32_le(self.segment);
        value
    }

    /// Decodes a row from its RocksDB value. Returns `None` if the value is damaged.
    pub fn decode(mut value: &[u8]) -> Option<Self> {
        if value.try_get_u8().ok()? != VERSION {
            return None;
        }
        Some(Self {
            sequence: value.try_get_u64_le().ok()?,
            segment: value.try_get_u32_le().ok()?,
        })
    }
}

fn put_cells(value: &mut Vec<u8>, cells: &[CellLocation]) {
    for cell in cells {
        value.put_u32_le(cell.segment);
        value.put_u32_le(cell.offset);
        value.put_u32_le(cell.data_len);
    }
}

fn get_cells(mut value: &[u8]) -> Option<Vec<CellLocation>> {
    if !value.len().is_multiple_of(12) {
        return None;
    }
    let mut cells = Vec::with_capacity(value.len() / 12);
    while value.has_remaining() {
        cells.push(CellLocation {
            segment: value.get_u32_le(),
            offset: value.get_u32_le(),
            data_len: value.get_u32_le(),
        });
    }
    Some(cells)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_round_trip() {
        let cells = vec![
            CellLocation {
                segment: 1,
                offset: 64,
                data_len: 1 << 20,
            },
            CellLocation {
                segment: 2,
                offset: 0,
                data_len: 0,
            },
        ];
        for removed_at in [None, Some(0), Some(9)] {
            let row = ShardRow {
                removed_at,
                epoch: Epoch::new(4),
                sequence: 5,
                root: [6; 16],
                cells: cells.clone(),
            };
            assert_eq!(ShardRow::decode(&row.encode()), Some(row.clone()));
            assert_eq!(ShardRow::decode(&row.encode()[..50]), None);
            assert_eq!(row.stored_bytes(), 1 << 20);
        }
        for tombstone_segment in [None, Some(3)] {
            let row = GarbageRow {
                since: 1,
                sequence: 2,
                blob: BlobId::from_bits(3),
                shard: 4,
                tombstone_segment,
                cells: cells.clone(),
            };
            assert_eq!(GarbageRow::decode(&row.encode()), Some(row));
        }
        for (is_final, synced_len, encoded_len) in [(true, 77, 7), (false, 99, 11)] {
            let segment = SegmentRow {
                indexed_up_to: 77,
                sealed: true,
                is_final,
                synced_len,
            };
            assert_eq!(segment.encode().len(), encoded_len);
            assert_eq!(SegmentRow::decode(&segment.encode()), Some(segment));
        }
        let counters = CounterRow {
            sequence: 8,
            segment: 9,
        };
        assert_eq!(CounterRow::decode(&counters.encode()), Some(counters));
        let blob = BlobId::from_bits(u128::MAX - 5);
        assert_eq!(key::parse_shard(&key::shard(blob, 7)), Some((blob, 7)));
        assert_eq!(key::parse_number(&key::segment(1234)), Some(1234));
    }
}
