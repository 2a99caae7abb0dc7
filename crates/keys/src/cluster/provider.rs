//! Cluster keys as a provider. The wrapping key is a version's material, and the reference is its number.
//!
//! A failure with a cached key is never final: the key may have been enabled, rotated or sealed again since.

use cairn_crypto::WrappingKey;
use cairn_types::encryption::ClusterKey;
use futures::future::BoxFuture;

use super::{ClusterKeys, newest_version};
use crate::KeyError;
use crate::provider::{IssuedKey, KeyProvider, KeyRequest};

impl KeyProvider for ClusterKeys {
    fn issue<'a>(&'a self, request: KeyRequest<'a>) -> BoxFuture<'a, Result<IssuedKey, KeyError>> {
        Box::pin(async move {
            if let Some(key) = self.cache.for_sealing(request.name).await
                && let Ok(issued) = self.issue_from(&key)
            {
                return Ok(issued);
            }
            // Boxed, because this rare path has a large future.
            Box::pin(self.issue_from_stored(request.name)).await
        })
    }

    fn recover<'a>(
        &'a self,
        request: KeyRequest<'a>,
        reference: &'a [u8],
    ) -> BoxFuture<'a, Result<WrappingKey, KeyError>> {
        Box::pin(async move {
            let version = self.version(reference).ok_or(KeyError::Damaged)?;
            if let Some(key) = self.cache.for_opening(request.name)
                && let Ok(wrapping) = self.wrapping_key(&key, version)
            {
                return Ok(wrapping);
            }
            let key = self.cache.fetch(request.name).await?;
            self.wrapping_key(&key, version)
        })
    }

    fn version(&self, reference: &[u8]) -> Option<u32> {
        reference.try_into().ok().map(u32::from_be_bytes)
    }
}

impl ClusterKeys {
    async fn issue_from_stored(&self, name: &str) -> Result<IssuedKey, KeyError> {
        let is_lost =
            |key: &ClusterKey| matches!(self.issue_from(key), Err(KeyError::OtherMasterKey(_)));
        let key = self.fetch_or_create(name).await?;
        if !(self.replaces_lost_master_key && is_lost(&key)) {
            return self.issue_from(&key);
        }
        let master = self.sealing_key().await?;
        let renew = |key: &mut ClusterKey| {
            if is_lost(key) {
                self.add_version(key, &master);
            }
        };
        self.issue_from(&self.change(name, renew).await?)
    }

    /// Issues the newest version of a key. While a lost master key is being replaced, an older version will
    /// do, so that processes with different master keys do not add versions in turns.
    fn issue_from(&self, key: &ClusterKey) -> Result<IssuedKey, KeyError> {
        let issue = |version: u32| {
            let reference = version.to_be_bytes().to_vec();
            self.wrapping_key(key, version)
                .map(|key| IssuedKey { key, reference })
        };
        let newest = newest_version(key);
        match issue(newest) {
            Err(lost @ KeyError::OtherMasterKey(_)) if self.replaces_lost_master_key => (1..newest)
                .rev()
                .find_map(|older| issue(older).ok())
                .ok_or(lost),
            issued => issued,
        }
    }

    fn wrapping_key(&self, key: &ClusterKey, version: u32) -> Result<WrappingKey, KeyError> {
        if !key.is_enabled {
            return Err(KeyError::Disabled(key.name.clone()));
        }
        self.material_of(key, version)
    }

    /// Opens a version of a key, whether or not the key is enabled.
    pub(crate) fn material_of(
        &self,
        key: &ClusterKey,
        version: u32,
    ) -> Result<WrappingKey, KeyError> {
        let stored = version
            .checked_sub(1)
            .and_then(|index| key.versions.get(index as usize));
        let material = self.open_material(&key.name, version, stored.ok_or(KeyError::Damaged)?)?;
        let bytes = material.expose().as_slice().try_into();
        bytes
            .map(WrappingKey::from_bytes)
            .map_err(|_| KeyError::Damaged)
    }
}
