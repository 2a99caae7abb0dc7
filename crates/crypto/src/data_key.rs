//! Data keys, which encrypt the bytes of one version, and the keys that seal them.

use cairn_runtime::{Secret, random};
use cairn_types::encryption::KeyFingerprint;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::MasterKey;
use crate::aead::Cipher;

/// Length of the random salt at the start of a sealed data key in bytes.
const SALT_LEN: usize = 16;

/// Key that encrypts the bodies of one version or upload. `Debug` does not print it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataKey(Secret<[u8; 32]>);

/// Key that seals data keys: a version of a cluster key, a key from Vault, or a customer's key. `Debug` does
/// not print it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrappingKey(Secret<[u8; 32]>);

impl DataKey {
    /// Generates a key of 256 random bits.
    ///
    /// # Panics
    /// The system provides no randomness.
    pub fn generate() -> Self {
        Self::from_bytes(random::bytes())
    }

    /// Creates a key from the bytes that `expose` returns.
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(Secret::new(bytes))
    }

    /// Returns the bytes of the key, which must be neither stored nor logged.
    pub const fn expose(&self) -> &[u8; 32] {
        self.0.expose()
    }

    /// Returns the value that replaces an MD5 in an ETag. Without the key, it confirms no guess of the content.
    pub fn mask_md5(&self, md5: [u8; 16]) -> [u8; 16] {
        self.derive_prefix("etag", &md5)
    }

    /// Returns a hash that identifies the key and may be stored.
    pub fn fingerprint(&self) -> KeyFingerprint {
        KeyFingerprint::new(u64::from_be_bytes(self.derive_prefix("fingerprint", &[])))
    }

    fn derive_prefix<const LEN: usize>(&self, label: &str, input: &[u8]) -> [u8; LEN] {
        let mac = derive(self.expose(), label, input);
        *mac.first_chunk().expect("a MAC has 32 bytes")
    }
}

impl WrappingKey {
    /// Creates a key from 256 secret bits.
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(Secret::new(bytes))
    }

    /// Derives the key that encrypts the files of the metadata's backup.
    pub fn for_backup(master: &MasterKey) -> Self {
        Self::from_bytes(derive(master.bytes(), "metadata backup", &[]))
    }

    /// Encrypts a data key and binds it to `associated`. Returns 76 bytes: salt, nonce, ciphertext and tag.
    ///
    /// Each call derives its own AES key from the salt, so the limit of 2³² random nonces per key does not
    /// limit the number of objects.
    pub fn seal(&self, key: &DataKey, associated: &[u8]) -> Vec<u8> {
        self.seal_secret(key.expose(), associated)
    }

    /// Like `seal`, for a secret of any length.
    pub fn seal_secret(&self, plain: &[u8], associated: &[u8]) -> Vec<u8> {
        let salt: [u8; SALT_LEN] = random::bytes();
        self.cipher(&salt).seal(&salt, associated, plain)
    }

    /// Decrypts the result of `seal`. Returns `None` if this key, the associated data or any byte differs.
    pub fn open(&self, sealed: &[u8], associated: &[u8]) -> Option<DataKey> {
        let plain = self.open_secret(sealed, associated)?;
        let bytes = plain.expose().as_slice().try_into().ok()?;
        Some(DataKey::from_bytes(bytes))
    }

    /// Like `open`, for the result of `seal_secret`.
    pub fn open_secret(&self, sealed: &[u8], associated: &[u8]) -> Option<Secret<Vec<u8>>> {
        let (salt, sealed) = sealed.split_first_chunk()?;
        self.cipher(salt).open(associated, sealed)
    }

    fn cipher(&self, salt: &[u8; SALT_LEN]) -> Cipher {
        Cipher::new(&derive(self.0.expose(), "data key", salt))
    }
}

/// Returns the HMAC-SHA256 of a label, a zero byte and the input.
fn derive(key: &[u8; 32], label: &str, input: &[u8]) -> [u8; 32] {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    let mac = mac
        .chain_update(label)
        .chain_update([0])
        .chain_update(input);
    mac.finalize().into_bytes().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_key_opens_only_unchanged_and_with_the_same_key_and_associated_data() {
        let wrapping = WrappingKey::from_bytes([1; 32]);
        let key = DataKey::generate();
        let sealed = wrapping.seal(&key, b"context");

        assert_eq!(wrapping.open(&sealed, b"context"), Some(key));
        assert_eq!(wrapping.open(&sealed, b"other"), None);
        assert_eq!(
            WrappingKey::from_bytes([2; 32]).open(&sealed, b"context"),
            None
        );
        for at in 0..sealed.len() {
            let mut flipped = sealed.clone();
            flipped[at] ^= 1;
            assert_eq!(wrapping.open(&flipped, b"context"), None);
            assert_eq!(wrapping.open(&sealed[..at], b"context"), None);
        }
    }

    #[test]
    fn masked_md5_depends_on_the_key_and_on_the_md5() {
        let mask = |key, md5| DataKey::from_bytes([key; 32]).mask_md5([md5; 16]);
        assert_ne!(mask(1, 1), mask(2, 1));
        assert_ne!(mask(1, 1), mask(1, 2));
    }
}
