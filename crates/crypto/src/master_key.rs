//! Master key of a cluster.

use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cairn_runtime::{Secret, random};
use sha2::{Digest, Sha256};

/// Length of a master key in bytes.
const LEN: usize = 32;

/// Prefix that is hashed together with the key to derive its id.
const ID_CONTEXT: &[u8] = b"cairn master key id\0";

/// Master key of a cluster: 256 bits. `Debug` prints only its id.
#[derive(Clone, PartialEq, Eq)]
pub struct MasterKey {
    bytes: Secret<[u8; LEN]>,
    id: KeyId,
}

/// Id of a master key: the first 8 bytes of a SHA-256 hash of the key. It reveals nothing about the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyId([u8; 8]);

/// The text is not a valid master key. The error does not contain the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a master key is 32 bytes, written as 64 hexadecimal digits or in base64")]
pub struct MasterKeyError;

impl MasterKey {
    /// Generates a key of 256 random bits.
    ///
    /// # Panics
    /// The system provides no randomness.
    pub fn generate() -> Self {
        Self::new(random::bytes())
    }

    /// Parses a key: 32 bytes as 64 hexadecimal digits or in base64. Surrounding whitespace is ignored.
    ///
    /// # Errors
    /// The text has neither format.
    pub fn parse(text: &str) -> Result<Self, MasterKeyError> {
        let text = text.trim();
        let bytes = match hex::decode(text) {
            Ok(bytes) if text.len() == LEN * 2 => bytes,
            _ => BASE64_STANDARD.decode(text).map_err(|_| MasterKeyError)?,
        };
        let bytes = <[u8; LEN]>::try_from(bytes).map_err(|_| MasterKeyError)?;
        Ok(Self::new(bytes))
    }

    /// Returns the key as 64 hexadecimal digits, to be stored in a safe place.
    pub fn to_text(&self) -> Secret<String> {
        Secret::new(hex::encode(self.bytes.expose()))
    }

    /// Returns the id of the key. Every sealed package contains the id of its key.
    pub const fn id(&self) -> KeyId {
        self.id
    }

    pub(crate) const fn bytes(&self) -> &[u8; LEN] {
        self.bytes.expose()
    }

    fn new(bytes: [u8; LEN]) -> Self {
        let hash: [u8; 32] = Sha256::new()
            .chain_update(ID_CONTEXT)
            .chain_update(bytes)
            .finalize()
            .into();
        let (id, _) = hash.split_first_chunk::<8>().expect("a hash has 32 bytes");
        Self {
            bytes: Secret::new(bytes),
            id: KeyId(*id),
        }
    }
}

impl fmt::Debug for MasterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "master key {}", self.id)
    }
}

impl KeyId {
    /// Creates an id from the form that `to_u64` returns.
    pub const fn from_u64(bits: u64) -> Self {
        Self(bits.to_be_bytes())
    }

    /// Parses the 16 hexadecimal digits that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        hex::decode(text).ok()?.try_into().ok().map(Self)
    }

    /// Returns the id as a number, the form in which processes report it.
    pub const fn to_u64(self) -> u64 {
        u64::from_be_bytes(self.0)
    }

    pub(crate) const fn from_bytes(bytes: [u8; 8]) -> Self {
        Self(bytes)
    }

    pub(crate) const fn as_bytes(&self) -> &[u8; 8] {
        &self.0
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_parsed_from_hex_and_base64() {
        let key = MasterKey::generate();
        let text = key.to_text();
        assert_eq!(MasterKey::parse(text.expose()), Ok(key.clone()));
        let base64 = BASE64_STANDARD.encode(hex::decode(text.expose()).unwrap());
        assert_eq!(MasterKey::parse(&format!(" {base64}\n")), Ok(key));
    }

    #[test]
    fn key_id_is_parsed_from_its_text() {
        let id = KeyId::from_u64(0xab);
        assert_eq!(KeyId::parse(&id.to_string()), Some(id));
        assert_eq!(KeyId::parse("ab"), None);
    }

    #[test]
    fn other_text_is_rejected() {
        for bad in ["", "00", &"0".repeat(63), &"0".repeat(65), &"g".repeat(64)] {
            assert_eq!(MasterKey::parse(bad), Err(MasterKeyError), "{bad}");
        }
        let short = BASE64_STANDARD.encode([1; 31]);
        assert_eq!(MasterKey::parse(&short), Err(MasterKeyError));
    }

    #[test]
    fn debug_output_shows_only_the_key_id() {
        let key = MasterKey::parse(&"00".repeat(32)).unwrap();
        let printed = format!("{key:?}");
        assert_eq!(printed, format!("master key {}", key.id()));
        assert!(!printed.contains("0000000000000000"), "{printed}");
        assert_ne!(key.id(), MasterKey::parse(&"01".repeat(32)).unwrap().id());
    }
}
