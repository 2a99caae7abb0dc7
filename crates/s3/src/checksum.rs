//! Object checksums: computation, and their names and encoding in headers and XML.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm};
use crc_fast::CrcAlgorithm;
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha512};
use xxhash_rust::xxh3::Xxh3Default;
use xxhash_rust::xxh64::Xxh64;

/// Length of the longest encoded checksum: base64 of the 64 bytes of SHA-512.
const MAX_ENCODED_LEN: usize = 88;

/// Incremental computation of a checksum.
///
/// Cost: CPU-bound. On CPUs with the matching instructions, one core processes about 20 GB/s for the CRCs
/// (with carry-less multiplication), and 1 to 2 GB/s for SHA-1 and SHA-256.
#[derive(Clone)]
pub struct Hasher {
    algorithm: ChecksumAlgorithm,
    /// State of the algorithm. It is boxed to keep request futures small: they contain hashers, and some
    /// states take several hundred bytes.
    state: Box<HashState>,
}

#[derive(Clone)]
enum HashState {
    Crc(crc_fast::Digest),
    Sha1(Sha1),
    Sha256(Sha256),
    Sha512(Sha512),
    Md5(Md5),
    XxHash64(Xxh64),
    XxHash3(Xxh3Default),
    XxHash128(Xxh3Default),
}

/// SHA-256 of one stream. On processors without SHA instructions, `ring` uses AVX, and `sha2` does not.
#[derive(Clone)]
pub(crate) struct Sha256(Box<ring::digest::Context>);

impl Hasher {
    /// Creates a hasher that has processed no bytes yet.
    pub fn new(algorithm: ChecksumAlgorithm) -> Self {
        let crc = |variant| HashState::Crc(crc_fast::Digest::new(variant));
        let state = Box::new(match algorithm {
            ChecksumAlgorithm::Crc32 => crc(CrcAlgorithm::Crc32IsoHdlc),
            ChecksumAlgorithm::Crc32c => crc(CrcAlgorithm::Crc32Iscsi),
            ChecksumAlgorithm::Crc64Nvme => crc(CrcAlgorithm::Crc64Nvme),
            ChecksumAlgorithm::Sha1 => HashState::Sha1(Sha1::new()),
            ChecksumAlgorithm::Sha256 => HashState::Sha256(Sha256::new()),
            ChecksumAlgorithm::Sha512 => HashState::Sha512(Sha512::new()),
            ChecksumAlgorithm::Md5 => HashState::Md5(Md5::new()),
            ChecksumAlgorithm::XxHash64 => HashState::XxHash64(Xxh64::new(0)),
            ChecksumAlgorithm::XxHash3 => HashState::XxHash3(Xxh3Default::new()),
            ChecksumAlgorithm::XxHash128 => HashState::XxHash128(Xxh3Default::new()),
        });
        Self { algorithm, state }
    }

    /// Adds bytes to the checksum.
    pub fn update(&mut self, bytes: &[u8]) {
        match &mut *self.state {
            HashState::Crc(digest) => digest.update(bytes),
            HashState::Sha1(digest) => digest.update(bytes),
            HashState::Sha256(digest) => digest.update(bytes),
            HashState::Sha512(digest) => digest.update(bytes),
            HashState::Md5(digest) => digest.update(bytes),
            HashState::XxHash64(digest) => digest.update(bytes),
            HashState::XxHash3(digest) | HashState::XxHash128(digest) => digest.update(bytes),
        }
    }

    /// Returns the checksum of all bytes added so far.
    pub fn finish(self) -> Checksum {
        let checksum_of = |value: &[u8]| Checksum::new(self.algorithm, value);
        let checksum = match *self.state {
            HashState::Crc(digest) => {
                let value = digest.finalize().to_be_bytes();
                let from = value.len() - self.algorithm.value_len();
                checksum_of(value.get(from..).unwrap_or_default())
            }
            HashState::Sha1(digest) => checksum_of(&digest.finalize()),
            HashState::Sha256(digest) => checksum_of(&digest.finish()),
            HashState::Sha512(digest) => checksum_of(&digest.finalize()),
            HashState::Md5(digest) => checksum_of(&digest.finalize()),
            HashState::XxHash64(digest) => checksum_of(&digest.digest().to_be_bytes()),
            HashState::XxHash3(digest) => checksum_of(&digest.digest().to_be_bytes()),
            HashState::XxHash128(digest) => checksum_of(&digest.digest128().to_be_bytes()),
        };
        checksum.expect("each algorithm returns as many bytes as its checksum has")
    }
}

impl fmt::Debug for Hasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Hasher({})", self.algorithm.name())
    }
}

impl Sha256 {
    pub(crate) fn new() -> Self {
        Self(Box::new(ring::digest::Context::new(&ring::digest::SHA256)))
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub(crate) fn finish(self) -> [u8; 32] {
        let digest = self.0.finish();
        digest.as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}

impl fmt::Debug for Sha256 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sha256").finish_non_exhaustive()
    }
}

/// Returns the name of the header and trailer that carry a checksum, such as `x-amz-checksum-crc32c`.
pub const fn header_name(algorithm: ChecksumAlgorithm) -> &'static str {
    match algorithm {
        ChecksumAlgorithm::Crc32 => "x-amz-checksum-crc32",
        ChecksumAlgorithm::Crc32c => "x-amz-checksum-crc32c",
        ChecksumAlgorithm::Crc64Nvme => "x-amz-checksum-crc64nvme",
        ChecksumAlgorithm::Sha1 => "x-amz-checksum-sha1",
        ChecksumAlgorithm::Sha256 => "x-amz-checksum-sha256",
        ChecksumAlgorithm::Sha512 => "x-amz-checksum-sha512",
        ChecksumAlgorithm::Md5 => "x-amz-checksum-md5",
        ChecksumAlgorithm::XxHash64 => "x-amz-checksum-xxhash64",
        ChecksumAlgorithm::XxHash3 => "x-amz-checksum-xxhash3",
        ChecksumAlgorithm::XxHash128 => "x-amz-checksum-xxhash128",
    }
}

/// Returns the name of the XML element that carries a checksum, such as `ChecksumCRC32C`.
pub const fn element_name(algorithm: ChecksumAlgorithm) -> &'static str {
    match algorithm {
        ChecksumAlgorithm::Crc32 => "ChecksumCRC32",
        ChecksumAlgorithm::Crc32c => "ChecksumCRC32C",
        ChecksumAlgorithm::Crc64Nvme => "ChecksumCRC64NVME",
        ChecksumAlgorithm::Sha1 => "ChecksumSHA1",
        ChecksumAlgorithm::Sha256 => "ChecksumSHA256",
        ChecksumAlgorithm::Sha512 => "ChecksumSHA512",
        ChecksumAlgorithm::Md5 => "ChecksumMD5",
        ChecksumAlgorithm::XxHash64 => "ChecksumXXHASH64",
        ChecksumAlgorithm::XxHash3 => "ChecksumXXHASH3",
        ChecksumAlgorithm::XxHash128 => "ChecksumXXHASH128",
    }
}

/// Encodes a checksum for headers and XML: base64 of its big-endian bytes.
pub fn encode(checksum: &Checksum) -> String {
    STANDARD.encode(checksum.value())
}

/// Decodes the output of `encode`. `None` if the text is not base64 or has the wrong length.
pub fn decode(algorithm: ChecksumAlgorithm, text: &str) -> Option<Checksum> {
    if text.len() > MAX_ENCODED_LEN {
        return None;
    }
    Checksum::new(algorithm, &STANDARD.decode(text).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_match_the_published_check_values() {
        for (algorithm, expected) in [
            (ChecksumAlgorithm::Crc32, "cbf43926"),
            (ChecksumAlgorithm::Crc32c, "e3069283"),
            (ChecksumAlgorithm::Crc64Nvme, "ae8b14860a799888"),
            (
                ChecksumAlgorithm::Sha1,
                "f7c3bc1d808e04732adf679965ccc34ca7ae3441",
            ),
            (
                ChecksumAlgorithm::Sha256,
                "15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225",
            ),
            (
                ChecksumAlgorithm::Sha512,
                "d9e6762dd1c8eaf6d61b3c6192fc408d4d6d5f1176d0c29169bc24e71c3f274a\
                 d27fcd5811b313d681f7e55ec02d73d499c95455b6b5bb503acf574fba8ffe85",
            ),
            (ChecksumAlgorithm::Md5, "25f9e794323b453885f5181f1b624d0b"),
            // The xxHash values are from the reference library, libxxhash.
            (ChecksumAlgorithm::XxHash64, "8cb841db40e6ae83"),
            (ChecksumAlgorithm::XxHash3, "72dcb18b67a17dff"),
            (
                ChecksumAlgorithm::XxHash128,
                "33119477ede5dcd5e9716427681d5860",
            ),
        ] {
            let mut hasher = Hasher::new(algorithm);
            hasher.update(b"1234");
            hasher.update(b"");
            hasher.update(b"56789");
            let checksum = hasher.finish();
            assert_eq!(hex::encode(checksum.value()), expected);
            assert_eq!(decode(algorithm, &encode(&checksum)), Some(checksum));
        }
    }

    #[test]
    fn values_with_wrong_length_or_encoding_are_rejected() {
        for bad in [
            "",
            "AAAA",
            "AAAAAA",
            "AAAAAAA=",
            "!!!!!!==",
            &"A".repeat(1000),
        ] {
            assert_eq!(decode(ChecksumAlgorithm::Crc32, bad), None, "{bad}");
        }
        assert!(decode(ChecksumAlgorithm::Crc32, "AAAAAA==").is_some());
    }
}
