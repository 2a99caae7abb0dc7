//! Computes the checksum of a multipart object from the checksums of its parts.

mod crc;

use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use crc_fast::CrcAlgorithm;
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha256, Sha512};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};
use xxhash_rust::xxh64::xxh64;

use self::crc::Crc;
use super::upload::StoredPart;
use crate::store::StoreError;

/// Returns the checksum algorithm and kind to use for an upload that was created without an algorithm.
/// Returns `None` if any part lacks the default checksum, which can happen if an older release stored the
/// part.
pub(super) fn default_spec(parts: &[StoredPart]) -> Option<(ChecksumAlgorithm, ChecksumKind)> {
    let algorithm = ChecksumAlgorithm::DEFAULT;
    let has_checksum = |part| part_checksum(part, algorithm).is_some();
    parts
        .iter()
        .all(has_checksum)
        .then_some((algorithm, ChecksumKind::FullObject))
}

/// Returns the checksum of the object that consists of `parts`, with the algorithm and kind in `spec`. `None`
/// without a `spec`.
///
/// Cost: one pass over the parts' checksums; combining ten thousand CRCs takes a few milliseconds.
///
/// Source: AWS, "Checking object integrity in Amazon S3", "Full object and composite checksum types".
pub(super) fn compute(
    spec: Option<(ChecksumAlgorithm, ChecksumKind)>,
    parts: &[StoredPart],
) -> Result<Option<ObjectChecksum>, StoreError> {
    let Some((algorithm, kind)) = spec else {
        return Ok(None);
    };
    let mut sums = Vec::with_capacity(parts.len());
    for part in parts {
        let checksum = part_checksum(part, algorithm).ok_or(StoreError::Inconsistent {
            reason: "a part lacks the checksum that its upload requires",
        })?;
        sums.push((checksum.value(), part.row.len));
    }
    let value = match kind {
        ChecksumKind::Composite => composite(algorithm, &sums),
        ChecksumKind::FullObject => full_object(algorithm, &sums)?,
    };
    let checksum = Checksum::new(algorithm, &value)
        .expect("the computed checksum has the right length for its algorithm");
    Ok(Some(ObjectChecksum { checksum, kind }))
}

fn part_checksum(part: &StoredPart, algorithm: ChecksumAlgorithm) -> Option<&Checksum> {
    let shown = part.row.checksum.iter().map(|sum| &sum.checksum);
    shown
        .chain(&part.row.default_checksum)
        .find(|checksum| checksum.algorithm() == algorithm)
}

/// Computes the checksum of the concatenated checksums of the parts.
fn composite(algorithm: ChecksumAlgorithm, sums: &[(&[u8], u64)]) -> Vec<u8> {
    let values: Vec<u8> = sums.iter().flat_map(|(value, _)| *value).copied().collect();
    match algorithm {
        ChecksumAlgorithm::Sha1 => Sha1::digest(&values).to_vec(),
        ChecksumAlgorithm::Sha256 => Sha256::digest(&values).to_vec(),
        ChecksumAlgorithm::Sha512 => Sha512::digest(&values).to_vec(),
        ChecksumAlgorithm::Md5 => Md5::digest(&values).to_vec(),
        ChecksumAlgorithm::XxHash64 => xxh64(&values, 0).to_be_bytes().to_vec(),
        ChecksumAlgorithm::XxHash3 => xxh3_64(&values).to_be_bytes().to_vec(),
        ChecksumAlgorithm::XxHash128 => xxh3_128(&values).to_be_bytes().to_vec(),
        ChecksumAlgorithm::Crc32 => crc(CrcAlgorithm::Crc32IsoHdlc, &values, 4),
        ChecksumAlgorithm::Crc32c => crc(CrcAlgorithm::Crc32Iscsi, &values, 4),
        ChecksumAlgorithm::Crc64Nvme => crc(CrcAlgorithm::Crc64Nvme, &values, 8),
    }
}

fn crc(algorithm: CrcAlgorithm, bytes: &[u8], len: usize) -> Vec<u8> {
    crc_bytes(crc_fast::checksum(algorithm, bytes), len)
}

/// Computes the checksum of the whole object from the checksums and lengths of its parts. This is possible
/// only for CRCs.
fn full_object(algorithm: ChecksumAlgorithm, sums: &[(&[u8], u64)]) -> Result<Vec<u8>, StoreError> {
    let crc = Crc::of(algorithm).ok_or(StoreError::Inconsistent {
        reason: "an upload requires a full-object checksum of an algorithm that is not a CRC",
    })?;
    let combined = crc.combine(sums.iter().map(|(value, len)| (crc_value(value), *len)));
    Ok(crc_bytes(combined, algorithm.value_len()))
}

/// Converts a CRC from big-endian bytes.
fn crc_value(value: &[u8]) -> u64 {
    value
        .iter()
        .fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Converts a CRC to `len` big-endian bytes.
fn crc_bytes(number: u64, len: usize) -> Vec<u8> {
    let bytes = number.to_be_bytes();
    bytes
        .get(bytes.len() - len..)
        .expect("a CRC has 4 or 8 bytes")
        .to_vec()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cairn_types::etag::ETag;
    use cairn_types::object::Content;
    use cairn_types::time::Timestamp;
    use proptest::collection::vec;
    use proptest::prelude::any;
    use proptest::proptest;

    use super::*;
    use crate::record::upload::PartRow;

    fn direct(algorithm: ChecksumAlgorithm, bytes: &[u8]) -> Checksum {
        let value = match algorithm {
            ChecksumAlgorithm::Crc32 => crc_fast::crc32_iso_hdlc(bytes).to_be_bytes().to_vec(),
            ChecksumAlgorithm::Crc32c => crc_fast::crc32_iscsi(bytes).to_be_bytes().to_vec(),
            ChecksumAlgorithm::Crc64Nvme => crc_fast::crc64_nvme(bytes).to_be_bytes().to_vec(),
            ChecksumAlgorithm::Sha1 => Sha1::digest(bytes).to_vec(),
            ChecksumAlgorithm::Sha256 => Sha256::digest(bytes).to_vec(),
            ChecksumAlgorithm::Sha512 => Sha512::digest(bytes).to_vec(),
            ChecksumAlgorithm::Md5 => Md5::digest(bytes).to_vec(),
            ChecksumAlgorithm::XxHash64 => xxh64(bytes, 0).to_be_bytes().to_vec(),
            ChecksumAlgorithm::XxHash3 => xxh3_64(bytes).to_be_bytes().to_vec(),
            ChecksumAlgorithm::XxHash128 => xxh3_128(bytes).to_be_bytes().to_vec(),
        };
        Checksum::new(algorithm, &value).unwrap()
    }

    fn part(algorithm: ChecksumAlgorithm, bytes: &[u8]) -> StoredPart {
        let checksum = ObjectChecksum {
            checksum: direct(algorithm, bytes),
            kind: ChecksumKind::FullObject,
        };
        StoredPart {
            number: 1,
            row: PartRow {
                len: bytes.len() as u64,
                etag: ETag::from_md5([0; 16]),
                checksum: Some(checksum),
                last_modified: Timestamp::default(),
                content: Content::Inline(Bytes::new()),
                default_checksum: None,
                slice_start: None,
            },
        }
    }

    fn compute_from_parts(
        algorithm: ChecksumAlgorithm,
        kind: ChecksumKind,
        parts: &[Vec<u8>],
    ) -> Result<Option<ObjectChecksum>, StoreError> {
        let parts: Vec<_> = parts.iter().map(|bytes| part(algorithm, bytes)).collect();
        compute(Some((algorithm, kind)), &parts)
    }

    #[test]
    fn full_object_checksum_requires_crc() {
        let result = compute_from_parts(
            ChecksumAlgorithm::Sha1,
            ChecksumKind::FullObject,
            &[vec![1], vec![2]],
        );
        assert!(matches!(result, Err(StoreError::Inconsistent { .. })));
    }

    proptest! {
        #[test]
        fn combined_crcs_equal_crc_of_all_bytes(parts in vec(vec(any::<u8>(), 0..300), 1..6)) {
            for algorithm in [
                ChecksumAlgorithm::Crc32,
                ChecksumAlgorithm::Crc32c,
                ChecksumAlgorithm::Crc64Nvme,
            ] {
                let kind = ChecksumKind::FullObject;
                let result = compute_from_parts(algorithm, kind, &parts).unwrap().unwrap();
                assert_eq!(result.checksum, direct(algorithm, &parts.concat()));
                assert_eq!(result.kind, kind);
            }
        }

        #[test]
        fn composite_is_checksum_of_part_checksums(parts in vec(vec(any::<u8>(), 0..30), 1..6)) {
            for algorithm in ChecksumAlgorithm::ALL {
                let sums: Vec<u8> = parts
                    .iter()
                    .flat_map(|bytes| direct(algorithm, bytes).value().to_vec())
                    .collect();
                let kind = ChecksumKind::Composite;
                let result = compute_from_parts(algorithm, kind, &parts).unwrap().unwrap();
                assert_eq!(result.checksum, direct(algorithm, &sums));
                assert_eq!(result.kind, kind);
            }
        }
    }
}
