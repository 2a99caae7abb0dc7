//! Part bodies that consist of one repeated byte. Their checksums are computed over the actual bytes and
//! cached.

use std::collections::HashMap;
use std::sync::{LazyLock, Mutex};

use cairn_types::checksum::{Checksum, ChecksumAlgorithm};
use cairn_types::etag::ETag;
use cairn_types::object::NewPart;
use crc_fast::{CrcAlgorithm, Digest as Crc};
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha256, Sha512};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};
use xxhash_rust::xxh64::xxh64;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Body {
    pub(crate) byte: u8,
    pub(crate) len: u64,
}

type ChecksumCache = HashMap<(ChecksumAlgorithm, Vec<Body>), Checksum>;

static CACHE: LazyLock<Mutex<ChecksumCache>> = LazyLock::new(Mutex::default);

impl Body {
    /// Returns an ETag that is unique for each body, but not the MD5 of its bytes.
    pub(crate) fn etag(self) -> ETag {
        let mut md5 = [self.byte; 16];
        md5[8..].copy_from_slice(&self.len.to_be_bytes());
        ETag::from_md5(md5)
    }
}

/// Reconstructs a part's body from its ETag and length.
pub(crate) fn of_part(part: &NewPart) -> Body {
    Body {
        byte: part.etag.md5()[0],
        len: part.len,
    }
}

/// Returns the checksum of the concatenated bodies.
pub(crate) fn checksum(algorithm: ChecksumAlgorithm, bodies: &[Body]) -> Checksum {
    let mut cache = CACHE
        .lock()
        .expect("no thread panics while holding the lock");
    let entry = cache.entry((algorithm, bodies.to_vec()));
    entry
        .or_insert_with(|| {
            let bytes = bodies.iter().map(|body| {
                let len = usize::try_from(body.len).expect("a body fits in memory");
                vec![body.byte; len]
            });
            checksum_of_bytes(algorithm, &bytes.collect::<Vec<_>>().concat())
        })
        .clone()
}

/// Returns the checksum of the concatenated checksums of the bodies.
pub(crate) fn checksum_of_checksums(algorithm: ChecksumAlgorithm, bodies: &[Body]) -> Checksum {
    let sums = bodies.iter().map(|body| checksum(algorithm, &[*body]));
    let bytes: Vec<u8> = sums.flat_map(|sum| sum.value().to_vec()).collect();
    checksum_of_bytes(algorithm, &bytes)
}

fn checksum_of_bytes(algorithm: ChecksumAlgorithm, bytes: &[u8]) -> Checksum {
    let crc = |algorithm, len: usize| {
        let mut crc = Crc::new(algorithm);
        crc.update(bytes);
        crc.finalize().to_be_bytes()[8 - len..].to_vec()
    };
    let value = match algorithm {
        ChecksumAlgorithm::Crc32 => crc(CrcAlgorithm::Crc32IsoHdlc, 4),
        ChecksumAlgorithm::Crc32c => crc(CrcAlgorithm::Crc32Iscsi, 4),
        ChecksumAlgorithm::Crc64Nvme => crc(CrcAlgorithm::Crc64Nvme, 8),
        ChecksumAlgorithm::Sha1 => Sha1::digest(bytes).to_vec(),
        ChecksumAlgorithm::Sha256 => Sha256::digest(bytes).to_vec(),
        ChecksumAlgorithm::Sha512 => Sha512::digest(bytes).to_vec(),
        ChecksumAlgorithm::Md5 => Md5::digest(bytes).to_vec(),
        ChecksumAlgorithm::XxHash64 => xxh64(bytes, 0).to_be_bytes().to_vec(),
        ChecksumAlgorithm::XxHash3 => xxh3_64(bytes).to_be_bytes().to_vec(),
        ChecksumAlgorithm::XxHash128 => xxh3_128(bytes).to_be_bytes().to_vec(),
    };
    Checksum::new(algorithm, &value).expect("the length matches the algorithm")
}
