//! Encryption at rest: the sealed data key of a version, the length of encrypted bodies, and cluster keys.
//!
//! A *body* is an object that was written in one request, or a part. An encrypted body is a sequence of
//! packages, each of which can be decrypted alone. All packages but the last one are full.

use bytes::Bytes;

use crate::time::Timestamp;

/// Value of `Extent::cipher` for a blob that consists of whole AES-256-GCM packages.
pub const AES_256_GCM: u8 = 1;

/// Stored length of a full package in bytes. It equals the length of a frame, the unit of reads from disks.
pub const PACKAGE_LEN: usize = 64 * 1024;

/// Bytes of a package that are not object data: a header of 16 bytes before it, and a tag of 16 after it.
pub const PACKAGE_OVERHEAD: usize = 32;

/// Bytes of object data in a full package.
pub const PACKAGE_PLAIN_LEN: usize = PACKAGE_LEN - PACKAGE_OVERHEAD;

/// Encryption of a version or an upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Encryption {
    /// Form of encryption that clients see.
    pub mode: EncryptionMode,
    /// Sealed data key, 1 to [`Self::SEALED_KEY_LEN_MAX`] bytes. The metadata does not interpret it.
    pub sealed_key: Bytes,
}

/// Form of server-side encryption (SSE).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EncryptionMode {
    /// Same as `S3`, but neither the request nor the bucket's configuration called for encryption.
    ClusterDefault,
    /// SSE-S3: the data key is sealed by a key of the cluster.
    S3,
    /// SSE-KMS: the data key is sealed by a named key.
    Kms(KmsParameters),
    /// SSE-C: the data key is sealed by a key that the client sends with each request.
    Customer,
}

/// Parameters of SSE-KMS.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KmsParameters {
    /// Name, alias or ARN of the key, at most [`Self::KEY_ID_LEN_MAX`] bytes. In a request, the empty text
    /// selects the default key.
    pub key_id: String,
    /// Encryption context as the client sent it (JSON in base64), at most [`Self::CONTEXT_LEN_MAX`] bytes;
    /// empty if there is none.
    pub context: String,
    /// Whether gateways may reuse a reply of the key provider for several objects.
    pub is_bucket_key_enabled: bool,
}

/// One-way hash of a data key, by which the metadata compares keys that it cannot open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyFingerprint(u64);

/// Named key in the root group that seals data keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterKey {
    /// Name of 1 to [`Self::NAME_LEN_MAX`] bytes, unique in the cluster.
    pub name: String,
    /// Counter that starts at 1 and grows by 1 with each change of the key.
    pub revision: u64,
    /// Whether the key may seal and open data keys.
    pub is_enabled: bool,
    /// 1 to [`Self::VERSIONS_MAX`] versions, oldest first and numbered from 1. The last one seals new data keys.
    pub versions: Vec<KeyVersion>,
}

/// Key material of a cluster key between two rotations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyVersion {
    /// Creation time.
    pub created: Timestamp,
    /// Key material, sealed by a master key; 1 to [`Self::SEALED_LEN_MAX`] bytes.
    pub sealed: Bytes,
}

impl Encryption {
    /// Maximum length of a sealed data key in bytes.
    pub const SEALED_KEY_LEN_MAX: usize = 2048;
}

impl KeyFingerprint {
    /// Creates a fingerprint from the bits that `get` returns.
    pub const fn new(bits: u64) -> Self {
        Self(bits)
    }

    /// Returns the bits of the hash.
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl KmsParameters {
    /// Maximum length of a key id in bytes, as on AWS.
    pub const KEY_ID_LEN_MAX: usize = 2048;
    /// Maximum length of an encoded encryption context in bytes.
    pub const CONTEXT_LEN_MAX: usize = 8192;
}

impl ClusterKey {
    /// Maximum length of a name in bytes.
    pub const NAME_LEN_MAX: usize = 128;
    /// Maximum number of versions of a key.
    pub const VERSIONS_MAX: usize = 1000;
    /// Maximum number of keys in a cluster.
    pub const COUNT_MAX: usize = 10_000;
}

impl KeyVersion {
    /// Maximum length of sealed key material in bytes.
    pub const SEALED_LEN_MAX: usize = 128;
}

/// Returns the length of `plain_len` bytes after encryption. An empty body stays empty. Saturates.
pub const fn encrypted_len(plain_len: u64) -> u64 {
    let packages = plain_len.div_ceil(PACKAGE_PLAIN_LEN as u64);
    plain_len.saturating_add(packages * PACKAGE_OVERHEAD as u64)
}

/// Returns the length that `encrypted_len` maps to `stored_len`, if there is one.
pub fn decrypted_len(stored_len: u64) -> Option<u64> {
    let packages = stored_len.div_ceil(PACKAGE_LEN as u64);
    let plain_len = stored_len.checked_sub(packages * PACKAGE_OVERHEAD as u64)?;
    (encrypted_len(plain_len) == stored_len).then_some(plain_len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_convert_in_both_directions() {
        for (plain, stored) in [(0, 0), (1, 33), (65_504, 65_536), (65_505, 65_569)] {
            assert_eq!(encrypted_len(plain), stored);
            assert_eq!(decrypted_len(stored), Some(plain));
        }
        for impossible in [1, 32, 65_537, 65_568] {
            assert_eq!(decrypted_len(impossible), None);
        }
    }
}
