//! Signing keys: derived from a secret for one day, region and service, and cached.

use std::collections::HashMap;
use std::fmt;
use std::sync::RwLock;

use cairn_policy::SecretKey;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use subtle::ConstantTimeEq;

use super::claim::Scope;

/// Maximum number of cached signing keys (32 bytes each). When the cache is full, it is cleared: deriving a
/// key again costs only four HMACs.
const CACHE_LEN_MAX: usize = 4096;

/// Signing key for one scope: a day, a region and a service.
#[derive(Clone)]
pub(crate) struct SigningKey([u8; 32]);

impl SigningKey {
    pub(super) fn derive(secret: &SecretKey, scope: &Scope) -> Self {
        let start = format!("AWS4{}", secret.expose());
        let date = hmac(start.as_bytes(), scope.date.as_bytes());
        let region = hmac(&date, scope.region.as_bytes());
        let service = hmac(&region, scope.service.as_bytes());
        Self(hmac(&service, b"aws4_request"))
    }

    pub(super) fn sign(&self, text: &[u8]) -> [u8; 32] {
        hmac(&self.0, text)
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
    known: RwLock<HashMap<(String, Scope), (SecretKey, SigningKey)>>,
}

impl SigningKeyCache {
    /// Returns the signing key for a secret. A cached key is used only if it was derived from this secret.
    pub(super) fn get(&self, access_key: &str, secret: &SecretKey, scope: &Scope) -> SigningKey {
        self.cached(&(access_key.to_owned(), scope.clone()), secret)
            .unwrap_or_else(|| SigningKey::derive(secret, scope))
    }

    /// Caches a signing key. Call this only after the key has verified a signature; otherwise unauthenticated
    /// clients could fill the cache.
    pub(super) fn insert(
        &self,
        access_key: &str,
        secret: &SecretKey,
        scope: &Scope,
        key: &SigningKey,
    ) {
        let name = (access_key.to_owned(), scope.clone());
        if self.cached(&name, secret).is_some() {
            return;
        }
        let mut known = self.known.write().expect("nothing panics under this lock");
        if known.len() >= CACHE_LEN_MAX && !known.contains_key(&name) {
            known.clear();
        }
        known.insert(name, (secret.clone(), key.clone()));
    }

    fn cached(&self, name: &(String, Scope), secret: &SecretKey) -> Option<SigningKey> {
        let known = self.known.read().expect("nothing panics under this lock");
        let (known_secret, key) = known.get(name)?;
        let known_secret = known_secret.expose().as_bytes();
        bool::from(known_secret.ct_eq(secret.expose().as_bytes())).then(|| key.clone())
    }
}

fn hmac(key: &[u8], text: &[u8]) -> [u8; 32] {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts keys of any length");
    mac.update(text);
    mac.finalize().into_bytes().into()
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
        assert_eq!(
            hex::encode(key.0),
            "c4afb1cc5771d871763a393e44b703571b55cc28424d1a5e86da6ed3c154a4b9"
        );
        assert_eq!(format!("{key:?}"), "***");
    }

    #[test]
    fn changed_secret_derives_new_key() {
        let keys = SigningKeyCache::default();
        let old = SecretKey::new("old");
        let new = SecretKey::new("new");
        let scope = scope("r");
        let first = keys.get("k", &old, &scope);
        keys.insert("k", &old, &scope, &first);
        assert_eq!(keys.get("k", &old, &scope).0, first.0);
        let second = keys.get("k", &new, &scope);
        assert_eq!(second.0, SigningKey::derive(&new, &scope).0);
    }

    #[test]
    fn cache_is_bounded() {
        let keys = SigningKeyCache::default();
        let secret = SecretKey::new("s");
        let key = keys.get("k", &secret, &scope("r"));
        for number in 0..=CACHE_LEN_MAX {
            keys.insert("k", &secret, &scope(&number.to_string()), &key);
        }
        assert!(keys.known.read().unwrap().len() <= CACHE_LEN_MAX);
    }
}
