//! Corrects single flipped bits in RocksDB's write-ahead log and manifest, by means of their checksums.
//!
//! Both consist of blocks of 32 KiB with records that never cross the end of a block. A record has a masked
//! CRC-32C (u32), the length of its payload (u16), a type (u8) and the payload. Numbers are little endian, and
//! the checksum covers type and payload. Source: `db/log_writer.h` and `util/crc32c.h` of RocksDB.

pub(crate) const BLOCK_LEN: usize = 32 * 1024;

/// Size in bytes of the first two fields of a record: checksum and payload length.
const PREFIX_LEN: usize = 6;

/// Constant that RocksDB adds to a rotated checksum before storing it.
const MASK_DELTA: u32 = 0xa282_ead8;

/// Polynomial of CRC-32C, with its bits reversed.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// Corrects the records that have one flipped bit. Returns the offsets of the corrected bytes.
pub(crate) fn repair(file: &mut [u8]) -> Vec<usize> {
    let mut corrected = Vec::new();
    for (number, block) in file.chunks_mut(BLOCK_LEN).enumerate() {
        let mut start = 0;
        while let Some(record) = block.get_mut(start..) {
            if let Some((len, 0)) = check(record) {
                start += len;
            } else if let Some(bit) = correct(record) {
                corrected.push(number * BLOCK_LEN + start + bit / 8);
            } else {
                break;
            }
        }
    }
    corrected
}

/// Returns the length of the first record, and the XOR of its stored and its actual checksum.
pub(crate) fn check(bytes: &[u8]) -> Option<(usize, u32)> {
    let (masked, rest) = bytes.split_first_chunk()?;
    let (len, rest) = rest.split_first_chunk()?;
    let covered = rest.get(..=usize::from(u16::from_le_bytes(*len)))?;
    let stored = unmask(*masked);
    Some((PREFIX_LEN + covered.len(), stored ^ crc32c::crc32c(covered)))
}

/// Returns the CRC-32C that RocksDB has stored as these bytes.
pub(crate) fn unmask(stored: [u8; 4]) -> u32 {
    u32::from_le_bytes(stored)
        .wrapping_sub(MASK_DELTA)
        .rotate_left(15)
}

/// Looks for a single bit whose inversion makes the first record valid. If there is one, flips it and returns
/// its position.
fn correct(bytes: &mut [u8]) -> Option<usize> {
    // A CRC is linear, so the checksum difference caused by a flipped bit depends only on the bit's distance
    // from the end of the record.
    let in_covered = check(bytes).and_then(|(len, difference)| {
        let mut caused = 1_u32;
        (PREFIX_LEN * 8..len * 8).rev().find(|_| {
            caused = (caused >> 1) ^ ((caused & 1) * POLYNOMIAL);
            caused == difference
        })
    });
    for bit in (0..PREFIX_LEN * 8).chain(in_covered) {
        *bytes.get_mut(bit / 8)? ^= 1 << (bit % 8);
        if matches!(check(bytes), Some((_, 0))) {
            return Some(bit);
        }
        *bytes.get_mut(bit / 8)? ^= 1 << (bit % 8);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::{Database, write_ahead_logs};

    #[test]
    fn every_flipped_bit_of_a_log_is_corrected_and_worse_damage_is_left() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open_for_test(dir.path(), None).unwrap();
        for key in ["one", "two", "three"] {
            database.rocks().put(key, "value").unwrap();
        }
        let whole = std::fs::read(&write_ahead_logs(dir.path())[0]).unwrap();
        for bit in 0..whole.len() * 8 {
            let mut log = whole.clone();
            log[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(repair(&mut log), [bit / 8]);
            assert_eq!(log, whole);
        }
        let mut log = whole;
        log[10] ^= 3;
        let damaged = log.clone();
        assert!(repair(&mut log).is_empty());
        assert_eq!(log, damaged);
    }
}
