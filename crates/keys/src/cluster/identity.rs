//! The reserved cluster key that seals the secrets of IAM users and session tokens.
//!
//! A sealed value is the number of the key's version (4 bytes, big-endian), followed by the result of
//! `WrappingKey::seal_secret`.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::Secret;
use cairn_types::encryption::ClusterKey;
use cairn_types::key_names::IDENTITY_KEY;

use super::{ClusterKeys, LEASE_TIMEOUT, newest_version};
use crate::KeyError;
use crate::provider::{IssuedKey, KeyProvider, KeyRequest};

/// Maximum wait for the queries of other requests.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

const REQUEST: KeyRequest<'static> = KeyRequest {
    name: IDENTITY_KEY,
    may_reuse: false,
};

/// Newest version of the identity key.
pub struct IdentityKey(IssuedKey);

impl IdentityKey {
    /// Encrypts `plain` under a key of its own, and binds it to `associated`. The result is 48 bytes longer.
    pub fn seal(&self, plain: &[u8], associated: &[u8]) -> Vec<u8> {
        [
            self.0.reference.as_slice(),
            &self.0.key.seal_secret(plain, associated),
        ]
        .concat()
    }

    /// Returns the version that a sealed value names; `None` if the value is too short.
    pub fn version_of(sealed: &[u8]) -> Option<u32> {
        sealed.first_chunk().copied().map(u32::from_be_bytes)
    }
}

impl ClusterKeys {
    /// Returns the identity key, and creates it at the first call.
    ///
    /// # Errors
    /// The gateways have no common master key, or a metadata request fails.
    pub async fn identity_key(&self) -> Result<IdentityKey, KeyError> {
        self.issue(REQUEST).await.map(IdentityKey)
    }

    /// Decrypts a value that any version of the identity key has sealed.
    ///
    /// # Errors
    /// `Damaged` if the value or `associated` differs; otherwise the key is not available.
    pub async fn open_identity_secret(
        &self,
        sealed: &[u8],
        associated: &[u8],
    ) -> Result<Secret<Vec<u8>>, KeyError> {
        let (version, sealed) = sealed.split_first_chunk::<4>().ok_or(KeyError::Damaged)?;
        self.leased_identity_key().await?;
        let key = self.recover(REQUEST, version).await?;
        key.open_secret(sealed, associated).ok_or(KeyError::Damaged)
    }

    /// Whether `version` is the newest version of the identity key. Once `rotate` has returned, this is false
    /// for all earlier versions in every process. Cost: one query per second for all callers together.
    ///
    /// # Errors
    /// The root group does not reply.
    pub async fn is_newest_identity_version(&self, version: u32) -> Result<bool, KeyError> {
        let mut key = match self.leased_identity_key().await {
            Err(KeyError::NotFound(_)) => return Ok(false),
            leased => leased?,
        };
        if version > newest_version(&key) && version as usize <= ClusterKey::VERSIONS_MAX {
            // The version may be new or forged. Waiting for the next copy keeps forgeries from causing queries.
            tokio::time::sleep(LEASE_TIMEOUT).await;
            key = self.leased_identity_key().await?;
        }
        Ok(version == newest_version(&key))
    }

    /// Returns the newest version of the identity key if that is known without a query.
    pub fn leased_identity_version(&self) -> Option<u32> {
        self.cache
            .for_opening(IDENTITY_KEY)
            .map(|key| newest_version(&key))
    }

    /// Returns a current copy of the key. Concurrent callers share one query.
    async fn leased_identity_key(&self) -> Result<Arc<ClusterKey>, KeyError> {
        if let Some(key) = self.cache.for_opening(IDENTITY_KEY) {
            return Ok(key);
        }
        let turn = tokio::time::timeout(QUEUE_TIMEOUT, self.identity_query.lock()).await;
        let _turn =
            turn.map_err(|_| KeyError::Unavailable("the root group does not reply".to_owned()))?;
        match self.cache.for_opening(IDENTITY_KEY) {
            Some(key) => Ok(key),
            None => self.cache.fetch(IDENTITY_KEY).await,
        }
    }
}
