//! Format of segments.
//!
//! A segment is a sequence of records, each at a multiple of 64 bytes:
//!
//! ```text
//! header 64 bytes | frame hashes, 16 bytes each | data | zeros up to a multiple of 64
//! ```
//!
//! Only cells have hashes and data. The fields of the header, little endian:
//!
//! | bytes | field |
//! |---|---|
//! | 0–3 | magic `CRec` |
//! | 4 | format version, 1 |
//! | 5 | kind |
//! | 6 | shard: index of the cell in its stripe |
//! | 7 | id of the frame hash; 1 = XXH3-128 seeded with the position of the frame |
//! | 8–23 | blob |
//! | 24–27 | stripe |
//! | 28–31 | length of the data; in a dead record, length of everything after the header |
//! | 32–39 | cell: epoch of the placement group that the writer used; tombstone: time in ms since 1970 |
//! | 40–47 | sequence of the attempt or removal that wrote the record |
//! | 48–51 | number of the segment |
//! | 52–53 | number of frame hashes that follow |
//! | 54–55 | zero |
//! | 56–63 | XXH3-64 of the disk's secret, bytes 0–55 and frame hashes, seeded with the secret's lower half |
//!
//! A misplaced record is never mistaken for the right one, because the header binds it to its position in the
//! blob, to its segment and to its disk. Users cannot craft data that looks like a record, even if they have
//! the ids of disk, blob and segment: the secret is random and only stored in the disk's label.
//!
//! The data of a cell is protected by its frame hashes, which the writer of the blob computed. Sequence
//! numbers give all write attempts and removals on a disk a single order across its segments.

use bytes::{Buf, BufMut};
use cairn_erasure::frame::{FRAME_LEN, HASH_LEN, frame_count};
use cairn_types::id::BlobId;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Length of a header in bytes, and the alignment of records.
pub const HEADER_LEN: usize = 64;

/// Maximum length of a cell in bytes.
pub const CELL_LEN_MAX: usize = cairn_erasure::CELL_LEN_MAX as usize;

/// Maximum length of the frame hashes of a cell in bytes.
pub const TABLE_LEN_MAX: usize = CELL_LEN_MAX.div_ceil(FRAME_LEN) * HASH_LEN;

/// Maximum length of a record in bytes.
pub const RECORD_LEN_MAX: u64 = (HEADER_LEN + TABLE_LEN_MAX + CELL_LEN_MAX) as u64;

const MAGIC: &[u8; 4] = b"CRec";
const VERSION: u8 = 1;
const HASH_ID: u8 = 1;
const CHECKED_LEN: usize = 56;

/// Type of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordKind {
    /// Cell that is followed by other cells of its shard.
    Cell,
    /// Cell of the shard's last stripe. Writing it completes the write attempt.
    LastCell,
    /// Marker that removes all shards of the blob that were written with a lower sequence number.
    Tombstone,
    /// Placeholder for cells whose space was freed.
    Dead,
    /// End of a segment that is closed for writing; everything before it is durable.
    Seal,
}

impl RecordKind {
    const fn code(self) -> u8 {
        match self {
            Self::Cell => 1,
            Self::LastCell => 2,
            Self::Tombstone => 3,
            Self::Dead => 4,
            Self::Seal => 5,
        }
    }

    const fn from_code(code: u8) -> Option<Self> {
        Some(match code {
            1 => Self::Cell,
            2 => Self::LastCell,
            3 => Self::Tombstone,
            4 => Self::Dead,
            5 => Self::Seal,
            _ => return None,
        })
    }

    /// Returns whether the record has frame hashes and data.
    pub const fn is_cell(self) -> bool {
        matches!(self, Self::Cell | Self::LastCell)
    }
}

/// Secret of a disk that seeds the checksums of its records.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Seed(u128);

impl Seed {
    /// Creates a secret from random bits.
    pub const fn new(bits: u128) -> Self {
        Self(bits)
    }

    /// Returns the bits of the secret. They must not be written anywhere except to the label.
    pub(crate) const fn bits(self) -> u128 {
        self.0
    }
}

impl std::fmt::Debug for Seed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Seed(***)")
    }
}

/// Header of a record. The table in the module documentation describes the fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "documented in the table above")]
pub struct Header {
    pub kind: RecordKind,
    pub blob: BlobId,
    pub shard: u8,
    pub stripe: u32,
    pub data_len: u32,
    /// For a cell, the epoch that its writer used. For a tombstone, the time of removal in milliseconds since
    /// 1970.
    pub epoch: u64,
    pub sequence: u64,
    pub segment: u32,
}

/// Parsed header whose checksum has not been verified yet.
#[derive(Debug, Clone, Copy)]
pub struct UnverifiedHeader {
    header: Header,
    checked: [u8; CHECKED_LEN],
    checksum: u64,
}

impl Header {
    /// Creates the header of a dead record, the placeholder for `record_len` bytes of freed space.
    /// `record_len` must be a positive multiple of 64.
    pub fn dead(segment: u32, record_len: u64) -> Self {
        let header_len = u64::try_from(HEADER_LEN).expect("64");
        Self {
            kind: RecordKind::Dead,
            blob: BlobId::from_bits(0),
            shard: 0,
            stripe: 0,
            data_len: u32::try_from(record_len.saturating_sub(header_len))
                .expect("segments are at most 1 GiB"),
            epoch: 0,
            sequence: 0,
            segment,
        }
    }

    /// Creates the seal at the end of a segment.
    pub fn seal(segment: u32) -> Self {
        Self {
            kind: RecordKind::Seal,
            ..Self::dead(segment, 0)
        }
    }

    /// Number of frame hashes that follow the header.
    pub fn frame_count(&self) -> usize {
        if self.kind.is_cell() {
            frame_count(self.data_len())
        } else {
            0
        }
    }

    /// Length in bytes of the frame hashes that follow the header.
    pub fn table_len(&self) -> usize {
        self.frame_count() * HASH_LEN
    }

    /// Offset of the data in the record.
    pub fn data_start(&self) -> usize {
        HEADER_LEN + self.table_len()
    }

    /// Length of the data in bytes.
    pub fn data_len(&self) -> usize {
        usize::try_from(self.data_len).expect("32 bits fit")
    }

    /// Length of the whole record in bytes, including padding.
    pub fn record_len(&self) -> u64 {
        match self.kind {
            RecordKind::Cell | RecordKind::LastCell => record_len(self.data_len),
            RecordKind::Dead => u64::from(self.data_len) + 64,
            RecordKind::Tombstone | RecordKind::Seal => 64,
        }
    }

    /// Encodes the header. `table` holds the frame hashes that follow it.
    ///
    /// # Panics
    /// The length of `table` does not match the length of the data.
    pub fn encode(&self, seed: Seed, table: &[u8]) -> [u8; HEADER_LEN] {
        assert_eq!(table.len(), self.table_len(), "16 bytes for each frame");
        let mut bytes = [0; HEADER_LEN];
        let mut rest = &mut bytes[..];
        rest.put_slice(MAGIC);
        rest.put_u8(VERSION);
        rest.put_u8(self.kind.code());
        rest.put_u8(self.shard);
        rest.put_u8(HASH_ID);
        rest.put_u128_le(self.blob.get());
        rest.put_u32_le(self.stripe);
        rest.put_u32_le(self.data_len);
        rest.put_u64_le(self.epoch);
        rest.put_u64_le(self.sequence);
        rest.put_u32_le(self.segment);
        rest.put_u16_le(u16::try_from(self.frame_count()).expect("at most 16 frames"));
        rest.put_u16_le(0);
        let (checked, rest) = bytes.split_at_mut(CHECKED_LEN);
        rest.copy_from_slice(&checksum(seed, checked, table).to_le_bytes());
        bytes
    }

    /// Parses a header; returns `None` if the bytes are not a header. Use the fields only after
    /// [`UnverifiedHeader::verify`].
    pub fn parse(bytes: &[u8]) -> Option<UnverifiedHeader> {
        let (mut bytes, _) = bytes.split_at_checked(HEADER_LEN)?;
        let checked = <[u8; CHECKED_LEN]>::try_from(bytes.get(..CHECKED_LEN)?).ok()?;
        if bytes.get(..4)? != MAGIC {
            return None;
        }
        bytes.advance(4);
        let version = bytes.get_u8();
        let kind = RecordKind::from_code(bytes.get_u8())?;
        let shard = bytes.get_u8();
        let hash_id = bytes.get_u8();
        let header = Self {
            kind,
            shard,
            blob: BlobId::from_bits(bytes.get_u128_le()),
            stripe: bytes.get_u32_le(),
            data_len: bytes.get_u32_le(),
            epoch: bytes.get_u64_le(),
            sequence: bytes.get_u64_le(),
            segment: bytes.get_u32_le(),
        };
        let frames = bytes.get_u16_le();
        let zero = bytes.get_u16_le();
        let is_complete = !kind.is_cell() || (1..=CELL_LEN_MAX).contains(&header.data_len());
        let is_format = version == VERSION && hash_id == HASH_ID && zero == 0 && is_complete;
        (is_format && usize::from(frames) == header.frame_count()).then(|| UnverifiedHeader {
            header,
            checked,
            checksum: bytes.get_u64_le(),
        })
    }
}

impl UnverifiedHeader {
    /// Length in bytes of the frame hashes that follow the header, at most [`TABLE_LEN_MAX`]. These bytes
    /// must be passed to `verify`, because the header's checksum covers them.
    pub fn table_len(&self) -> usize {
        self.header.table_len()
    }

    /// Returns the header if its checksum is correct and it belongs to this segment.
    pub fn verify(&self, seed: Seed, segment: u32, table: &[u8]) -> Option<Header> {
        let is_right = self.header.segment == segment
            && table.len() == self.table_len()
            && checksum(seed, &self.checked, table) == self.checksum;
        is_right.then_some(self.header)
    }
}

/// Length in bytes of the record of a cell, including padding.
pub fn record_len(data_len: u32) -> u64 {
    let frames = u64::from(data_len).div_ceil(FRAME_LEN as u64);
    (64 + frames * HASH_LEN as u64 + u64::from(data_len)).next_multiple_of(64)
}

fn checksum(seed: Seed, checked: &[u8], table: &[u8]) -> u64 {
    const SEED_LEN: usize = 16;
    let mut all = [0; SEED_LEN + CHECKED_LEN + TABLE_LEN_MAX];
    let mut rest = &mut all[..];
    rest.put_u128_le(seed.0);
    rest.put_slice(checked);
    rest.put_slice(table);
    let unused = rest.len();
    let (used, _) = all.split_at(all.len() - unused);
    let lower_half = seed.0 & u128::from(u64::MAX);
    let lower_half = u64::try_from(lower_half).expect("the upper half is masked");
    xxh3_64_with_seed(used, lower_half)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SEED: Seed = Seed(7 << 64);

    fn cell(data_len: u32) -> Header {
        Header {
            kind: RecordKind::Cell,
            blob: BlobId::from_bits(0x1234_5678_9abc_def0_1122_3344_5566_7788),
            shard: 3,
            stripe: 9,
            data_len,
            epoch: 4,
            sequence: 77,
            segment: 5,
        }
    }

    #[test]
    fn header_round_trips_only_with_its_disk_and_segment() {
        for header in [
            cell(1),
            cell(1 << 20),
            Header {
                kind: RecordKind::LastCell,
                ..cell(65_536)
            },
            Header::dead(5, 4096),
            Header::seal(5),
        ] {
            let table = vec![9; header.table_len()];
            let bytes = header.encode(SEED, &table);
            let parsed = Header::parse(&bytes).unwrap();
            assert_eq!(parsed.verify(SEED, 5, &table), Some(header));
            assert_eq!(parsed.verify(SEED, 6, &table), None, "another segment");
            assert_eq!(
                parsed.verify(Seed(8 << 64), 5, &table),
                None,
                "another disk"
            );
            assert!(header.record_len().is_multiple_of(64));
            assert!(header.record_len() <= RECORD_LEN_MAX);
        }
    }

    #[test]
    fn invalid_headers_are_rejected() {
        assert!(Header::parse(&[0; 64]).is_none());
        assert!(Header::parse(&cell(1).encode(SEED, &[0; 16])[..63]).is_none());
        let too_long = Header {
            kind: RecordKind::Dead,
            ..cell((1 << 20) + 1)
        };
        let mut bytes = too_long.encode(SEED, &[]);
        bytes[5] = RecordKind::Cell.code();
        assert!(Header::parse(&bytes).is_none());
    }

    proptest! {
        #[test]
        fn any_flipped_bit_of_header_or_hashes_is_detected(
            data_len in 1_u32..=1 << 20,
            bit in any::<prop::sample::Index>(),
        ) {
            let header = cell(data_len);
            let mut bytes = vec![0; HEADER_LEN];
            bytes.resize(header.data_start(), 0x5a);
            let head = header.encode(SEED, &bytes[HEADER_LEN..]);
            bytes[..HEADER_LEN].copy_from_slice(&head);
            let bit = bit.index(bytes.len() * 8);
            bytes[bit / 8] ^= 1 << (bit % 8);
            let found = Header::parse(&bytes).and_then(|parsed| {
                let table = bytes.get(HEADER_LEN..HEADER_LEN + parsed.table_len())?;
                parsed.verify(SEED, 5, table)
            });
            prop_assert_eq!(found, None);
        }
    }
}
