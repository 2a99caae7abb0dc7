//! The cluster's own keys, which the root group stores sealed by a master key: their creation and changes.

mod cache;
mod identity;
mod provider;

use std::sync::Arc;

use bytes::Bytes;
use cairn_cluster_client::{MetaClient, MutateError, SealedKeys};
use cairn_crypto::package::sealed_under;
use cairn_crypto::{KeyRing, MasterKey, OpenError, Purpose};
use cairn_runtime::{Secret, random};
use cairn_types::encryption::{ClusterKey, KeyVersion};
use cairn_types::key_names::{DEFAULT_KEY, IDENTITY_KEY, is_key_name};
use cairn_types::namespace::Refusal;
use futures::future::BoxFuture;

use crate::KeyError;
use cache::{KeyCache, LEASE_TIMEOUT};
pub use identity::IdentityKey;

/// Maximum number of attempts of a change that conflicts with other changes of the same key.
const ATTEMPTS: usize = 10;

/// Maximum number of keys per query.
const PAGE: u32 = 1000;

/// Master keys of a process. The layer above implements the choice among them, which depends on the other
/// processes.
pub trait MasterKeys: Send + Sync {
    /// Returns the keys that open stored secrets.
    fn ring(&self) -> &KeyRing;

    /// Returns the key for a new secret; `None` if it cannot be determined now.
    fn sealing_key(&self) -> BoxFuture<'_, Option<MasterKey>>;

    /// Returns false if a running gateway is known to have none of these keys; `None` if the gateways
    /// cannot be listed.
    fn is_shared(&self) -> BoxFuture<'_, Option<bool>>;
}

/// Keys that the root group stores. Neither keys nor their versions are ever removed, so no change can make
/// an object unreadable for good.
pub struct ClusterKeys {
    meta: MetaClient,
    stored: SealedKeys,
    cache: KeyCache,
    /// Held while the identity key is read.
    identity_query: tokio::sync::Mutex<()>,
    master: Option<Arc<dyn MasterKeys>>,
    replaces_lost_master_key: bool,
}

impl ClusterKeys {
    /// Creates the client, without any request. Without `master`, keys can only be listed, enabled and disabled.
    pub fn new(
        meta: MetaClient,
        master: Option<Arc<dyn MasterKeys>>,
        replaces_lost_master_key: bool,
    ) -> Self {
        let stored = SealedKeys::new(meta.clone());
        let clock = Arc::clone(meta.clock());
        Self {
            meta,
            cache: KeyCache::new(stored.clone(), clock),
            identity_query: tokio::sync::Mutex::default(),
            stored,
            master,
            replaces_lost_master_key,
        }
    }

    /// Reads all keys, in the order of their names.
    ///
    /// # Errors
    /// The root group does not reply.
    pub async fn list(&self) -> Result<Vec<ClusterKey>, KeyError> {
        let mut keys = Vec::new();
        let mut from = String::new();
        loop {
            let page = self.stored.cluster_keys(&from, PAGE).await?;
            let Some(last) = page.last() else {
                return Ok(keys);
            };
            // No character of a name sorts before the space.
            from = format!("{} ", last.name);
            keys.extend(page);
        }
    }

    /// Creates a key, which all gateways can use at once.
    ///
    /// # Errors
    /// `InvalidName`, `Exists`, `NoMasterKey`, or a metadata request fails.
    pub async fn create(&self, name: &str) -> Result<ClusterKey, KeyError> {
        if !is_key_name(name) {
            return Err(KeyError::InvalidName);
        }
        self.store_new(name).await
    }

    async fn store_new(&self, name: &str) -> Result<ClusterKey, KeyError> {
        let mut key = ClusterKey {
            name: name.to_owned(),
            revision: 1,
            is_enabled: true,
            versions: Vec::new(),
        };
        self.add_version(&mut key, &self.sealing_key().await?);
        match self.stored.put_cluster_key(key.clone()).await {
            Ok(()) => Ok(key),
            Err(MutateError::Refused(Refusal::PreconditionFailed)) => {
                Err(KeyError::Exists(key.name))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Adds a version to a key, and waits until the gateways' copies of the key have expired.
    ///
    /// # Errors
    /// `NotFound`, `NoMasterKey`, or a metadata request fails.
    pub async fn rotate(&self, name: &str) -> Result<ClusterKey, KeyError> {
        let master = self.sealing_key().await?;
        let key = self
            .change(name, |key| self.add_version(key, &master))
            .await?;
        tokio::time::sleep(LEASE_TIMEOUT).await;
        Ok(key)
    }

    /// Enables or disables a key, and waits until the change holds for the next request at each gateway.
    ///
    /// # Errors
    /// `NotFound`, `BuiltIn`, `Reserved`, or a metadata request fails.
    pub async fn set_enabled(&self, name: &str, is_enabled: bool) -> Result<ClusterKey, KeyError> {
        if name == DEFAULT_KEY && !is_enabled {
            return Err(KeyError::BuiltIn);
        }
        if name == IDENTITY_KEY && !is_enabled {
            return Err(KeyError::Reserved);
        }
        let key = self.change(name, |key| key.is_enabled = is_enabled).await?;
        if !is_enabled {
            tokio::time::sleep(LEASE_TIMEOUT).await;
        }
        Ok(key)
    }

    /// Seals with `target` all versions that are under other master keys of this process. Returns the number
    /// of changed keys. Versions that cannot be opened stay as they are.
    ///
    /// # Errors
    /// A metadata request fails. Repeating the call is harmless.
    pub async fn reseal(&self, target: &MasterKey) -> Result<usize, KeyError> {
        let reseal = |key: &mut ClusterKey| {
            for (number, version) in (1..).zip(&mut key.versions) {
                if sealed_under(&version.sealed) != Some(target.id())
                    && let Ok(material) = self.open_material(&key.name, number, version)
                {
                    version.sealed = seal_material(target, &key.name, number, material.expose());
                }
            }
        };
        let mut count = 0;
        for key in self.list().await? {
            let mut resealed = key.clone();
            reseal(&mut resealed);
            if resealed != key {
                self.change(&key.name, reseal).await?;
                count += 1;
            }
        }
        Ok(count)
    }

    /// Applies `edit` to the stored key with compare-and-swap, and returns the result.
    async fn change(
        &self,
        name: &str,
        edit: impl Fn(&mut ClusterKey),
    ) -> Result<ClusterKey, KeyError> {
        for _ in 0..ATTEMPTS {
            let before = self.fetch_or_create(name).await?;
            let mut key = ClusterKey::clone(&before);
            edit(&mut key);
            if key == *before {
                return Ok(key);
            }
            key.revision += 1;
            match self.stored.put_cluster_key(key.clone()).await {
                Ok(()) => return Ok(key),
                Err(MutateError::Refused(Refusal::PreconditionFailed)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(KeyError::Unavailable(
            "other processes keep changing the key".to_owned(),
        ))
    }

    /// Reads a key from the root group. Creates it if it is the built-in key or the identity key, and does
    /// not exist yet.
    async fn fetch_or_create(&self, name: &str) -> Result<Arc<ClusterKey>, KeyError> {
        match self.cache.fetch(name).await {
            Err(KeyError::NotFound(_)) if name == DEFAULT_KEY || name == IDENTITY_KEY => {}
            fetched => return fetched,
        }
        // The new key would lock out each gateway that lacks its master key.
        if !self.is_master_key_shared().await? {
            return Err(KeyError::Unavailable(
                "the gateways have no common master key".to_owned(),
            ));
        }
        match self.store_new(name).await {
            Ok(_) | Err(KeyError::Exists(_)) => self.cache.fetch(name).await,
            Err(error) => Err(error),
        }
    }

    async fn is_master_key_shared(&self) -> Result<bool, KeyError> {
        self.master()?.is_shared().await.ok_or_else(unknown_holders)
    }

    fn add_version(&self, key: &mut ClusterKey, master: &MasterKey) {
        let material: [u8; 32] = random::bytes();
        key.versions.push(KeyVersion {
            created: self.meta.clock().now(),
            sealed: seal_material(master, &key.name, newest_version(key) + 1, &material),
        });
    }

    fn open_material(
        &self,
        name: &str,
        version: u32,
        stored: &KeyVersion,
    ) -> Result<Secret<Vec<u8>>, KeyError> {
        self.open_with_master_key(Purpose::ClusterKey { name, version }, &stored.sealed)
    }

    /// Decrypts a secret that a master key has sealed.
    ///
    /// # Errors
    /// `NoMasterKey`, `OtherMasterKey` or `Damaged`.
    pub fn open_with_master_key(
        &self,
        purpose: Purpose<'_>,
        sealed: &[u8],
    ) -> Result<Secret<Vec<u8>>, KeyError> {
        let opened = self.master()?.ring().open(purpose, sealed);
        opened.map_err(|error| match error {
            OpenError::OtherKey { sealed_under, .. } => KeyError::OtherMasterKey(sealed_under),
            OpenError::Short { .. } | OpenError::UnknownVersion { .. } | OpenError::Damaged => {
                KeyError::Damaged
            }
        })
    }

    /// Returns the master key for a new secret.
    ///
    /// # Errors
    /// `NoMasterKey`, or `Unavailable` if the keys of the other processes are not known.
    pub async fn sealing_key(&self) -> Result<MasterKey, KeyError> {
        self.master()?
            .sealing_key()
            .await
            .ok_or_else(unknown_holders)
    }

    fn master(&self) -> Result<&dyn MasterKeys, KeyError> {
        self.master.as_deref().ok_or(KeyError::NoMasterKey)
    }
}

fn unknown_holders() -> KeyError {
    KeyError::Unavailable("the master keys of the other processes are not known".to_owned())
}

fn seal_material(master: &MasterKey, name: &str, version: u32, material: &[u8]) -> Bytes {
    master
        .seal(Purpose::ClusterKey { name, version }, material)
        .into()
}

fn newest_version(key: &ClusterKey) -> u32 {
    u32::try_from(key.versions.len()).expect("the versions of a key are limited")
}
