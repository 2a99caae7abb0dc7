//! S3 checksums as header values, computed without the product's own code.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use crc_fast::CrcAlgorithm;
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha256, Sha512};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};
use xxhash_rust::xxh64::xxh64;

/// Checksum algorithm of the `x-amz-checksum-…` headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    /// CRC-32/ISO-HDLC, as in zip.
    Crc32,
    /// CRC-32C (Castagnoli), as in iSCSI.
    Crc32c,
    /// CRC-64 of the NVM Express base specification.
    Crc64Nvme,
    /// 160-bit digest.
    Sha1,
    /// 256-bit digest.
    Sha256,
    /// 512-bit digest.
    Sha512,
    /// 128-bit digest.
    Md5,
    /// XXH64.
    XxHash64,
    /// XXH3 with 64 bits.
    XxHash3,
    /// XXH3 with 128 bits.
    XxHash128,
}

impl Algorithm {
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

    /// Name of the header that carries the checksum.
    pub fn header(self) -> &'static str {
        match self {
            Self::Crc32 => "x-amz-checksum-crc32",
            Self::Crc32c => "x-amz-checksum-crc32c",
            Self::Crc64Nvme => "x-amz-checksum-crc64nvme",
            Self::Sha1 => "x-amz-checksum-sha1",
            Self::Sha256 => "x-amz-checksum-sha256",
            Self::Sha512 => "x-amz-checksum-sha512",
            Self::Md5 => "x-amz-checksum-md5",
            Self::XxHash64 => "x-amz-checksum-xxhash64",
            Self::XxHash3 => "x-amz-checksum-xxhash3",
            Self::XxHash128 => "x-amz-checksum-xxhash128",
        }
    }

    /// Algorithm name in `x-amz-checksum-algorithm`.
    pub fn name(self) -> &'static str {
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

    /// Computes the raw checksum of `bytes`, most significant byte first.
    pub fn raw(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Self::Crc32 => crc32(CrcAlgorithm::Crc32IsoHdlc, bytes),
            Self::Crc32c => crc32(CrcAlgorithm::Crc32Iscsi, bytes),
            Self::Crc64Nvme => crc_fast::checksum(CrcAlgorithm::Crc64Nvme, bytes)
                .to_be_bytes()
                .to_vec(),
            Self::Sha1 => Sha1::digest(bytes).to_vec(),
            Self::Sha256 => Sha256::digest(bytes).to_vec(),
            Self::Sha512 => Sha512::digest(bytes).to_vec(),
            Self::Md5 => Md5::digest(bytes).to_vec(),
            Self::XxHash64 => xxh64(bytes, 0).to_be_bytes().to_vec(),
            Self::XxHash3 => xxh3_64(bytes).to_be_bytes().to_vec(),
            Self::XxHash128 => xxh3_128(bytes).to_be_bytes().to_vec(),
        }
    }

    /// Computes the header value for `bytes`: Base64 of [`Algorithm::raw`].
    pub fn value(self, bytes: &[u8]) -> String {
        STANDARD.encode(self.raw(bytes))
    }

    /// Computes the composite checksum of a multipart object: the checksum of its parts' checksums, then `-`
    /// and the number of parts.
    pub fn composite(self, parts: &[&[u8]]) -> String {
        let joined: Vec<u8> = parts.iter().flat_map(|part| self.raw(part)).collect();
        format!("{}-{}", self.value(&joined), parts.len())
    }
}

/// Computes the value of `Content-MD5`.
pub fn md5_base64(bytes: &[u8]) -> String {
    STANDARD.encode(Md5::digest(bytes))
}

/// Computes the MD5 in hexadecimal: the unquoted `ETag` of an object written in one request.
pub fn md5_hex(bytes: &[u8]) -> String {
    hex::encode(Md5::digest(bytes))
}

/// Computes the unquoted `ETag` of a multipart object.
pub fn multipart_etag(parts: &[&[u8]]) -> String {
    let joined: Vec<u8> = parts.iter().flat_map(Md5::digest).collect();
    format!("{}-{}", md5_hex(&joined), parts.len())
}

/// Computes the SHA-256 in hexadecimal, as in `x-amz-content-sha256`.
pub fn sha256_hex(bytes: &[u8]) -> String {
    // Every signed body passes through here. Without SHA instructions, `ring` is faster than `sha2`.
    hex::encode(ring::digest::digest(&ring::digest::SHA256, bytes))
}

fn crc32(algorithm: CrcAlgorithm, bytes: &[u8]) -> Vec<u8> {
    let value = crc_fast::checksum(algorithm, bytes);
    let low = u32::try_from(value).expect("a CRC of 32 bits");
    low.to_be_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_match_published_check_values() {
        // All values are for "123456789". The CRCs are from the catalogue of parametrised CRC algorithms. The
        // digests are defined by RFC 1321 (MD5), 3174 (SHA-1) and 6234 (SHA-256).
        let hex_of = |algorithm: Algorithm| hex::encode(algorithm.raw(b"123456789"));
        assert_eq!(hex_of(Algorithm::Crc32), "cbf43926");
        assert_eq!(hex_of(Algorithm::Crc32c), "e3069283");
        assert_eq!(hex_of(Algorithm::Crc64Nvme), "ae8b14860a799888");
        assert_eq!(
            hex_of(Algorithm::Sha1),
            "f7c3bc1d808e04732adf679965ccc34ca7ae3441"
        );
        assert_eq!(
            hex_of(Algorithm::Sha256),
            "15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225"
        );
        assert_eq!(md5_hex(b"123456789"), "25f9e794323b453885f5181f1b624d0b");
    }
}
