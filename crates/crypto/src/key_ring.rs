//! Master keys of a process: several while the cluster changes from one key to another.

use std::sync::Arc;

use cairn_runtime::{RwLock, Secret, text};

use crate::package::sealed_under;
use crate::{KeyId, MasterKey, MasterKeyError, OpenError, Purpose};

/// Maximum number of keys of a process.
const KEYS_MAX: usize = 16;

/// Master keys of a process, newest first. Clones share the keys, and see each replacement.
#[derive(Debug, Clone)]
pub struct KeyRing {
    /// Never empty.
    keys: Arc<RwLock<Vec<MasterKey>>>,
}

/// The text is not a valid list of master keys. The error does not contain the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyRingError {
    /// The text is empty, or its only key is invalid.
    #[error(transparent)]
    Key(#[from] MasterKeyError),
    /// One of several keys is invalid.
    #[error("key {position} of {count}: {MasterKeyError}")]
    KeyAt {
        /// Place of the first invalid key, from 1.
        position: usize,
        /// Number of keys in the text.
        count: usize,
    },
    /// The text has too many keys.
    #[error("at most {KEYS_MAX} master keys are allowed: remove the unused ones")]
    TooMany,
}

/// Parses one or more keys that are separated by commas or white space. Quotes around a key or around the
/// whole text are ignored, and so are repetitions of a key.
///
/// # Errors
/// See [`KeyRingError`].
pub fn parse_keys(list: &str) -> Result<Vec<MasterKey>, KeyRingError> {
    let words = text::unquote(list).split(|c: char| c == ',' || c.is_whitespace());
    let words = words.map(text::unquote).filter(|word| !word.is_empty());
    let words: Vec<&str> = words.collect();
    let count = words.len();
    if count <= 1 {
        return Ok(vec![MasterKey::parse(words.first().unwrap_or(&""))?]);
    }
    let mut keys = Vec::new();
    for (position, word) in (1..).zip(words) {
        let key = MasterKey::parse(word).map_err(|_| KeyRingError::KeyAt { position, count })?;
        if !keys.contains(&key) {
            keys.push(key);
        }
        if keys.len() > KEYS_MAX {
            return Err(KeyRingError::TooMany);
        }
    }
    Ok(keys)
}

impl KeyRing {
    /// Creates a ring with these keys, newest first.
    ///
    /// # Panics
    /// If `keys` is empty.
    pub fn new(keys: Vec<MasterKey>) -> Self {
        assert!(!keys.is_empty(), "a ring has at least one key");
        let keys = Arc::new(RwLock::new(keys));
        Self { keys }
    }

    /// Replaces all keys.
    ///
    /// # Panics
    /// If `keys` is empty.
    pub fn replace(&self, keys: Vec<MasterKey>) {
        assert!(!keys.is_empty(), "a ring has at least one key");
        *self.keys.write() = keys;
    }

    /// Returns a copy of the keys, newest first.
    pub fn keys(&self) -> Vec<MasterKey> {
        self.keys.read().clone()
    }

    /// Returns the ids of the keys, newest first.
    pub fn ids(&self) -> Vec<KeyId> {
        self.keys.read().iter().map(MasterKey::id).collect()
    }

    /// Returns the key with this id.
    pub fn get(&self, id: KeyId) -> Option<MasterKey> {
        self.keys.read().iter().find(|key| key.id() == id).cloned()
    }

    /// Decrypts a package with the key that sealed it: see [`MasterKey::open`].
    ///
    /// # Errors
    /// See [`OpenError`]. If the ring lacks the key, `OtherKey` names the ring's first key as `own`.
    ///
    /// # Panics
    /// Never: a ring is not empty.
    pub fn open(&self, purpose: Purpose<'_>, package: &[u8]) -> Result<Secret<Vec<u8>>, OpenError> {
        let keys = self.keys.read();
        let needed = sealed_under(package);
        let key = keys.iter().find(|key| Some(key.id()) == needed);
        let key = key.or(keys.first()).expect("a ring has at least one key");
        key.open(purpose, package)
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::account::{AccessKeyId, CanonicalId};

    use super::*;

    #[test]
    fn keys_are_separated_by_lines_commas_or_spaces() {
        let new = "0a".repeat(32);
        let old = "0b".repeat(32);
        let expected = [&new, &old].map(|text| MasterKey::parse(text).unwrap());
        for list in [
            format!("{new}\r\n\r\n{old}\r\n"),
            format!("\"{new}, {old}\""),
            format!("'{new}' '{old}'"),
            format!("{new},{old},{new},"),
        ] {
            assert_eq!(parse_keys(&list).unwrap(), expected, "{list}");
        }
    }

    #[test]
    fn list_with_an_invalid_key_is_rejected_without_its_text() {
        assert_eq!(parse_keys(" ,\n"), Err(MasterKeyError.into()));
        let error = parse_keys(&format!("{}\nswordfish", "0a".repeat(32))).unwrap_err();
        assert!(error.to_string().starts_with("key 2 of 2: a master key is"));
        let many: Vec<String> = (0..=KEYS_MAX).map(|n| format!("{n:064x}")).collect();
        assert_eq!(parse_keys(&many.join(" ")), Err(KeyRingError::TooMany));
    }

    #[test]
    fn clone_opens_packages_of_exactly_the_current_keys() {
        let new = MasterKey::generate();
        let old = MasterKey::generate();
        let purpose = Purpose::AccessKeySecret {
            account: &CanonicalId::parse("zoe").unwrap(),
            key: &AccessKeyId::parse("KEY").unwrap(),
        };
        let package = old.seal(purpose, b"swordfish");
        let ring = KeyRing::new(vec![new.clone(), old]);
        let clone = ring.clone();
        assert_eq!(
            clone.open(purpose, &package).unwrap().expose(),
            b"swordfish"
        );
        ring.replace(vec![new]);
        let refused = clone.open(purpose, &package);
        assert!(matches!(refused, Err(OpenError::OtherKey { .. })));
    }
}
