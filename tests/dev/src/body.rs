//! Object content that is generated from a seed. It can be checked at any offset, so tests keep no copy in
//! memory.

use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::ops::Range;

const WORD_BYTES: u64 = 8;

/// The bytes of one version of one object: a sequence of little-endian `SplitMix64` words, cut at the
/// object's length.
///
/// Shifted, mixed or zero-filled data is detected, because two words are almost never equal (probability
/// 2⁻⁶⁴).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pattern {
    seed: u64,
    len_bytes: u64,
}

/// First difference between the bytes read and the pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("byte {offset} of the object is {found:#04x}, expected {expected:#04x}")]
pub struct Mismatch {
    /// Offset in the object, from its first byte.
    pub offset: u64,
    /// Byte of the pattern.
    pub expected: u8,
    /// Byte that was read.
    pub found: u8,
}

impl Pattern {
    /// Creates the pattern of a version of a key. The same arguments give the same bytes in any process.
    ///
    /// # Panics
    /// Never: a SHA-256 is longer than eight bytes.
    pub fn of(key: &str, version: u64, len_bytes: u64) -> Self {
        let mut hash = Sha256::new();
        hash.update(key.as_bytes());
        hash.update(version.to_le_bytes());
        let digest = hash.finalize();
        let head: [u8; 8] = digest
            .first_chunk()
            .copied()
            .expect("a SHA-256 has 32 bytes");
        Self {
            seed: u64::from_le_bytes(head),
            len_bytes,
        }
    }

    /// Object length in bytes.
    pub fn len_bytes(&self) -> u64 {
        self.len_bytes
    }

    /// Returns all bytes of the object, in newly allocated memory.
    pub fn bytes(&self) -> Bytes {
        self.range(0..self.len_bytes)
    }

    /// Returns the bytes in `range`, up to the end of the object, in newly allocated memory.
    ///
    /// # Panics
    /// If the range does not fit into memory.
    pub fn range(&self, range: Range<u64>) -> Bytes {
        let end = range.end.min(self.len_bytes);
        let len = usize::try_from(end.saturating_sub(range.start)).expect("a test's range fits");
        let mut out = vec![0; len];
        self.fill(range.start, &mut out);
        Bytes::from(out)
    }

    /// Splits the object into parts of `part_bytes`; the last part may be shorter.
    pub fn parts(&self, part_bytes: u64) -> Vec<Bytes> {
        let mut parts = Vec::new();
        let mut offset = 0;
        while offset < self.len_bytes() {
            parts.push(self.range(offset..offset + part_bytes));
            offset += part_bytes;
        }
        parts
    }

    /// Fills `out` with the bytes that start at `offset`.
    pub fn fill(&self, offset: u64, out: &mut [u8]) {
        let first = self.word(offset / WORD_BYTES).to_le_bytes();
        let skip = (offset % WORD_BYTES) as usize;
        let (head, rest) = out.split_at_mut(out.len().min(first.len() - skip));
        for (byte, value) in head.iter_mut().zip(first.into_iter().skip(skip)) {
            *byte = value;
        }
        let mut index = offset / WORD_BYTES + 1;
        let (words, tail) = rest.as_chunks_mut();
        for word in words {
            *word = self.word(index).to_le_bytes();
            index += 1;
        }
        for (byte, value) in tail.iter_mut().zip(self.word(index).to_le_bytes()) {
            *byte = value;
        }
    }

    /// Checks a piece that was read at `offset`.
    ///
    /// # Errors
    /// The first byte that differs. A piece that ends beyond the object differs at the object's end.
    pub fn check(&self, offset: u64, piece: &[u8]) -> Result<(), Mismatch> {
        let expected = self.range(offset..offset.saturating_add(len_u64(piece)));
        if expected == piece {
            return Ok(());
        }
        let equal = expected
            .iter()
            .zip(piece)
            .take_while(|(left, right)| left == right)
            .count();
        Err(Mismatch {
            offset: offset + u64::try_from(equal).unwrap_or(u64::MAX),
            expected: expected.get(equal).copied().unwrap_or_default(),
            found: piece.get(equal).copied().unwrap_or_default(),
        })
    }

    fn word(&self, index: u64) -> u64 {
        // SplitMix64 (Steele, Lea, Flood 2014): computes the word at any index without state.
        let step = index.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.seed.wrapping_add(step);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

fn len_u64(piece: &[u8]) -> u64 {
    u64::try_from(piece.len()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_equals_same_slice_of_whole_object() {
        let pattern = Pattern::of("some/key", 3, 1_000);
        let whole = pattern.bytes();
        for (start, end) in [(0, 1), (1, 9), (7, 8), (8, 16), (13, 999), (999, 1_000)] {
            let piece = pattern.range(start..end);
            let from = usize::try_from(start).unwrap();
            let to = usize::try_from(end).unwrap();
            assert_eq!(piece, whole.slice(from..to), "{start}..{end}");
            assert_eq!(pattern.check(start, &piece), Ok(()));
        }
    }

    #[test]
    fn check_detects_changed_byte_shift_and_extra_byte() {
        let pattern = Pattern::of("key", 1, 100);
        let mut bytes = pattern.bytes().to_vec();
        bytes[57] ^= 1;
        assert_eq!(pattern.check(0, &bytes).unwrap_err().offset, 57);
        assert!(pattern.check(0, &pattern.range(1..100)).is_err());
        bytes[57] ^= 1;
        bytes.push(0);
        assert_eq!(pattern.check(0, &bytes).unwrap_err().offset, 100);
    }

    #[test]
    fn patterns_differ_by_key_and_version() {
        let first = Pattern::of("key", 1, 64).bytes();
        assert_ne!(first, Pattern::of("key", 2, 64).bytes());
        assert_ne!(first, Pattern::of("other", 1, 64).bytes());
    }
}
