//! Signing keys: derived from a secret for one day, region and service, and cached.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex};

use cairn_policy::SecretKey;
use ring::hmac::{self, HMAC_SHA256};
use subtle::ConstantTimeEq;

use super::claim::Scope;

/// Maximum number of cached signing keys. When the cache is full, it is cleared: deriving a
/// key again costs only four HMACs.
const CACHE_LEN_MAX: usize = 4096;

/// Signing key for one scope: a day, a region and a service. The padded key is already hashed, which
/// saves two SHA-256 blocks per signature.
#[derive(Clone)]
pub(crate) struct SigningKey(Arc<hmac::Key>);

impl SigningKey {
    pub(super) fn derive(secret: &SecretKey, scope: &Scope) -> Self {
        let start = format!("AWS4{}", secret.expose());
        let mut key = hmac::Key::new(HMAC_SHA256, start.as_bytes());
        for text in [
            scope.date.as_str(),
            scope.region.as_str(),
            scope.service.as_str(),
            "aws4_request",
        ] {
            key = hmac::Key::new(HMAC_SHA256, hmac::sign(&key, text.as_bytes()).as_ref());
        }
        Self(Arc::new(key))
    }

    pub(super) fn sign(&self, text: &[u8]) -> [u8; 32] {
        let tag = hmac::sign(&self.0, text);
        tag.as_ref().try_into().expect("a MAC has 32 bytes")
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Cache of the signing keys of verified requests.
#[derive(Debug, Default)]
pub(super) struct SigningKeyCache {
    known: Mutex<HashMap<(String, Scope), (SecretKey, SigningKey)>>,
}

impl SigningKeyCache {
    /// Returns the signing key for a secret, if `has_signed` accepts the key. A cached key is used only if it
    /// was derived from this secret. Only accepted keys are cached; otherwise unauthenticated clients could
    /// fill the cache.
    pub(super) fn verify(
        &self,
        access_key: &str,
        secret: &SecretKey,
        scope: &Scope,
        has_signed: impl FnOnce(&SigningKey) -> bool,
    ) -> Option<SigningKey> {
        let name = (access_key.to_owned(), scope.clone());
        if let Some(key) = self.get(&name, secret) {
            return has_signed(&key).then_some(key);
        }
        let key = SigningKey::derive(secret, scope);
        if !has_signed(&key) {
            return None;
        }
        let mut known = self.known.lock().expect("nothing panics under this lock");
        if known.len() >= CACHE_LEN_MAX && !known.contains_key(&name) {
            known.clear();
        }
        known.insert(name, (secret.clone(), key.clone()));
        Some(key)
    }

    fn get(&self, name: &(String, Scope), secret: &SecretKey) -> Option<SigningKey> {
        let known = self.known.lock().expect("nothing panics under this lock");
        let (known_secret, key) = known.get(name)?;
        let known_secret = known_secret.expose().as_bytes();
        bool::from(known_secret.ct_eq(secret.expose().as_bytes())).then(|| key.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scope(region: &str) -> Scope {
        Scope {
            date: "20150830".to_owned(),
            region: region.to_owned(),
            service: "iam".to_owned(),
        }
    }

    #[test]
    fn derived_key_matches_published_example() {
        let secret = SecretKey::new("wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY");
        let key = SigningKey::derive(&secret, &scope("us-east-1"));
        let published = "c4afb1cc5771d871763a393e44b703571b55cc28424d1a5e86da6ed3c154a4b9";
        let published = hmac::Key::new(HMAC_SHA256, &hex::decode(published).unwrap());
        assert!(hmac::verify(&published, b"text", &key.sign(b"text")).is_ok());
        assert_eq!(format!("{key:?}"), "***");
    }

    #[test]
    fn changed_secret_derives_new_key() {
        let keys = SigningKeyCache::default();
        let (old, new) = (SecretKey::new("old"), SecretKey::new("new"));
        let scope = scope("r");
        let key_of = |secret: &SecretKey| keys.verify("k", secret, &scope, |_| true).unwrap();
        assert!(Arc::ptr_eq(&key_of(&old).0, &key_of(&old).0));
        assert_eq!(
            key_of(&new).sign(b""),
            SigningKey::derive(&new, &scope).sign(b"")
        );
    }

    #[test]
    fn rejected_key_is_neither_returned_nor_cached() {
        let (keys, secret) = (SigningKeyCache::default(), SecretKey::new("s"));
        let verify = |is_valid: bool| keys.verify("k", &secret, &scope("r"), |_| is_valid);
        assert!(verify(false).is_none());
        assert!(keys.known.lock().unwrap().is_empty());
        assert!(verify(true).is_some());
        assert!(verify(false).is_none());
    }

    #[test]
    fn cache_is_bounded() {
        let keys = SigningKeyCache::default();
        let secret = SecretKey::new("s");
        for number in 0..=CACHE_LEN_MAX {
            keys.verify("k", &secret, &scope(&number.to_string()), |_| true);
        }
        assert!(keys.known.lock().unwrap().len() <= CACHE_LEN_MAX);
    }
}
