//! Checksums that clients send in addition to the MD5.

use std::fmt;

/// Checksum algorithm of the `x-amz-checksum-*` headers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ChecksumAlgorithm {
    /// CRC-32 (ISO HDLC), 4 bytes.
    Crc32,
    /// CRC-32C (Castagnoli), 4 bytes.
    Crc32c,
    /// CRC-64/NVME, 8 bytes.
    Crc64Nvme,
    /// SHA-1, 20 bytes.
    Sha1,
    /// SHA-256, 32 bytes.
    Sha256,
    /// SHA-512, 64 bytes.
    Sha512,
    /// MD5, 16 bytes. Independent of `Content-MD5` and of the ETag.
    Md5,
    /// XXH64 with seed 0, 8 bytes.
    XxHash64,
    /// XXH3 with 64 bits, 8 bytes.
    XxHash3,
    /// XXH3 with 128 bits, 16 bytes.
    XxHash128,
}

impl ChecksumAlgorithm {
    /// Algorithm that is used when the client does not select one.
    pub const DEFAULT: Self = Self::Crc64Nvme;

    /// All algorithms.
    pub const ALL: [Self; 10] = [
        Self::Crc32,
        Self::Crc32c,
        Self::Crc64Nvme,
        Self::Sha1,
        Self::Sha256,
        Self::Sha512,
        Self::Md5,
        Self::XxHash64,
        Self::XxHash3,
        Self::XxHash128,
    ];

    /// Returns the length of a checksum value in bytes.
    pub const fn value_len(self) -> usize {
        match self {
            Self::Crc32 | Self::Crc32c => 4,
            Self::Crc64Nvme | Self::XxHash64 | Self::XxHash3 => 8,
            Self::Md5 | Self::XxHash128 => 16,
            Self::Sha1 => 20,
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }

    /// Returns the name in header values and XML, such as `CRC32C`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Crc32 => "CRC32",
            Self::Crc32c => "CRC32C",
            Self::Crc64Nvme => "CRC64NVME",
            Self::Sha1 => "SHA1",
            Self::Sha256 => "SHA256",
            Self::Sha512 => "SHA512",
            Self::Md5 => "MD5",
            Self::XxHash64 => "XXHASH64",
            Self::XxHash3 => "XXHASH3",
            Self::XxHash128 => "XXHASH128",
        }
    }

    /// Whether a multipart object can have a checksum of this algorithm and kind. A full-object checksum
    /// requires a CRC, because only CRCs can be combined from the checksums of the parts. A composite
    /// checksum can use any algorithm except CRC64NVME, as in S3.
    pub const fn supports(self, kind: ChecksumKind) -> bool {
        match kind {
            ChecksumKind::FullObject => {
                matches!(self, Self::Crc32 | Self::Crc32c | Self::Crc64Nvme)
            }
            ChecksumKind::Composite => !matches!(self, Self::Crc64Nvme),
        }
    }

    /// Returns the algorithm with this name, ignoring case.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|algorithm| algorithm.name().eq_ignore_ascii_case(name))
    }
}

/// S3's checksum type: the data that a multipart object's checksum is computed over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ChecksumKind {
    /// The checksum covers the bytes of the whole object.
    FullObject,
    /// The checksum covers the checksums of the parts. It is shown with the suffix `-<number of parts>`.
    Composite,
}

/// Checksum value together with its algorithm.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Checksum {
    algorithm: ChecksumAlgorithm,
    /// Boxed, because an inline array of 64 bytes would enlarge every mutation and reply.
    value: Box<[u8]>,
}

impl Checksum {
    /// Creates a checksum; `None` if `value` has the wrong length for `algorithm`.
    pub fn new(algorithm: ChecksumAlgorithm, value: &[u8]) -> Option<Self> {
        if value.len() != algorithm.value_len() {
            return None;
        }
        Some(Self {
            algorithm,
            value: value.into(),
        })
    }

    /// Returns the algorithm that computed the value.
    pub const fn algorithm(&self) -> ChecksumAlgorithm {
        self.algorithm
    }

    /// Returns the value in big-endian byte order.
    pub fn value(&self) -> &[u8] {
        &self.value
    }
}

impl fmt::Debug for Checksum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.algorithm.name(), hex::encode(self.value()))
    }
}

/// Checksum of an object, as stored and as shown to clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectChecksum {
    /// Value and algorithm.
    pub checksum: Checksum,
    /// Checksum type; always `FullObject` unless the object was uploaded in parts.
    pub kind: ChecksumKind,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksum_requires_value_length_of_its_algorithm() {
        for algorithm in ChecksumAlgorithm::ALL {
            let value = vec![9; algorithm.value_len()];
            assert_eq!(
                Checksum::new(algorithm, &value)
                    .expect("right length")
                    .value(),
                value
            );
            assert_eq!(Checksum::new(algorithm, &value[1..]), None);
            assert_eq!(ChecksumAlgorithm::parse(algorithm.name()), Some(algorithm));
        }
    }
}
