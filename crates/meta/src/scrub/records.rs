//! Verifies the files of RocksDB that are sequences of records: value files, write-ahead logs and the manifest.

use super::reader::{FileReader, VerifyError};
use crate::salvage::bit_repair::{BLOCK_LEN, check, repair, unmask};

const VALUE_HEADER_LEN: u64 = 30;
const VALUE_FOOTER_LEN: u64 = 32;
const RECORD_HEADER_LEN: u64 = 32;

/// First bytes of a value file: the magic number and the version.
const VALUE_SIGNATURE: [u8; 8] = [0x37, 0x8f, 0x24, 0, 1, 0, 0, 0];

/// Length of checksum, length and type of a log record.
const LOG_HEADER_LEN: usize = 7;

/// Verifies a value file (`*.blob`).
///
/// Each record has the lengths of key and value, an expiry time (u64 each), the checksum of these, the checksum
/// of key and value (u32 each), and then key and value. The footer ends with its own checksum. Numbers are little
/// endian. Source: `db/blob/blob_log_format.h` of RocksDB.
pub(super) fn verify_values(file: &mut FileReader<'_>) -> Result<(), VerifyError> {
    // The header has no checksum. After the signature it has the column family, and then only zeros: no
    // compression and no expiry.
    let header = file.read(0, VALUE_HEADER_LEN)?;
    if !header.starts_with(&VALUE_SIGNATURE) || header.iter().skip(12).any(|byte| *byte != 0) {
        return Err(VerifyError::Damaged { offset: 0 });
    }
    let footer_at = file.len().saturating_sub(VALUE_FOOTER_LEN);
    let mut offset = VALUE_HEADER_LEN;
    while offset < footer_at {
        let header = file.read(offset, RECORD_HEADER_LEN)?;
        let (len, checksum) = record_header(&header).ok_or(VerifyError::Damaged { offset })?;
        if crc32c::crc32c(&file.read(offset + RECORD_HEADER_LEN, len)?) != checksum {
            return Err(VerifyError::Damaged { offset });
        }
        offset += RECORD_HEADER_LEN + len;
    }
    match checked(&file.read(offset, VALUE_FOOTER_LEN)?) {
        Some(_) => Ok(()),
        None => Err(VerifyError::Damaged { offset }),
    }
}

/// Verifies a write-ahead log or a manifest, whose format `salvage::bit_repair` describes. The file may be
/// growing, so its last record may be incomplete.
pub(super) fn verify_log(file: &mut FileReader<'_>) -> Result<(), VerifyError> {
    for start in (0..file.len()).step_by(BLOCK_LEN) {
        let block = file.read(start, (file.len() - start).min(BLOCK_LEN as u64))?;
        let mut at = 0;
        while let Some(rest) = block.get(at..).filter(|rest| rest.len() >= LOG_HEADER_LEN) {
            match check(rest) {
                Some((len, 0)) => at += len,
                // A record whose length has a flipped bit also looks incomplete.
                None if block.len() < BLOCK_LEN && repair(&mut rest.to_vec()).is_empty() => break,
                _ => {
                    let offset = start + at as u64;
                    return Err(VerifyError::Damaged { offset });
                }
            }
        }
    }
    Ok(())
}

/// Returns the length and the checksum of a record's key and value.
fn record_header(header: &[u8]) -> Option<(u64, u32)> {
    let (fields, checksum) = header.split_last_chunk()?;
    let (key_len, rest) = checked(fields)?.split_first_chunk()?;
    let len = u64::from_le_bytes(*key_len).checked_add(u64::from_le_bytes(*rest.first_chunk()?))?;
    Some((len, unmask(*checksum)))
}

/// Returns the bytes before a trailing checksum, if it matches.
fn checked(bytes: &[u8]) -> Option<&[u8]> {
    let (covered, checksum) = bytes.split_last_chunk()?;
    (crc32c::crc32c(covered) == unmask(*checksum)).then_some(covered)
}
