//! Signing keys from a JSON Web Key Set (RFC 7517).

use std::io;

use jsonwebtoken::jwk::{Jwk, KeyAlgorithm, KeyOperations, PublicKeyUse};
use jsonwebtoken::{AlgorithmFamily, DecodingKey, DecodingKeyKind, Header};
use serde_json::Value;

/// Maximum number of signing keys of a provider.
const KEYS_MAX: usize = 100;

/// Maximum length of a key with its id, in bytes. The longest supported modulus has 1,024.
const KEY_LEN_MAX: usize = 1280;

/// Public keys of one provider.
pub(super) struct KeySet(Vec<Key>);

struct Key {
    id: Option<String>,
    /// `None` permits each algorithm for this type of key. Entra names no algorithm.
    algorithm: Option<KeyAlgorithm>,
    public: DecodingKey,
}

impl KeySet {
    /// Reads a key set. Skips the keys that cannot verify signatures, such as Keycloak's key for encryption.
    pub(super) fn parse(document: &Value) -> io::Result<Self> {
        let keys = document.get("keys").and_then(Value::as_array);
        let keys = keys.ok_or_else(|| io::Error::other("the key set has no list `keys`"))?;
        let keys: Vec<_> = keys.iter().filter_map(Key::parse).collect();
        if keys.len() > KEYS_MAX {
            let reason = format!("the key set has more than {KEYS_MAX} signing keys");
            return Err(io::Error::other(reason));
        }
        Ok(Self(keys))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the key for a token. A token may omit the key id only if the provider has a single key.
    pub(super) fn find(&self, header: &Header) -> Option<&DecodingKey> {
        let found = self.0.iter().find(|key| {
            let is_named = match header.kid {
                Some(_) => key.id == header.kid,
                None => self.0.len() == 1,
            };
            is_named
                && key.public.family() == header.alg.family()
                && key
                    .algorithm
                    .is_none_or(|only| only == KeyAlgorithm::from(header.alg))
        });
        found.map(|key| &key.public)
    }
}

impl Key {
    fn parse(value: &Value) -> Option<Self> {
        let jwk: Jwk = serde_json::from_value(value.clone()).ok()?;
        let public = DecodingKey::from_jwk(&jwk).ok()?;
        let common = jwk.common;
        let len = match public.kind() {
            DecodingKeyKind::SecretOrDer(point) => point.len(),
            DecodingKeyKind::RsaModulusExponent { n, e } => n.len() + e.len(),
        };
        let operations = common.key_operations;
        let is_usable = public.family() != AlgorithmFamily::Hmac
            && matches!(common.public_key_use, None | Some(PublicKeyUse::Signature))
            && operations.is_none_or(|all| all.contains(&KeyOperations::Verify))
            && len + common.key_id.as_ref().map_or(0, String::len) <= KEY_LEN_MAX;
        is_usable.then_some(Self {
            id: common.key_id,
            algorithm: common.key_algorithm,
            public,
        })
    }
}
