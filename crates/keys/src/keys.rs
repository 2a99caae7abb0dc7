//! Generation and opening of data keys.

use std::sync::Arc;

use cairn_cluster_client::{MetaClient, SealedKeys};
use cairn_crypto::{DataKey, WrappingKey};
use cairn_runtime::Metrics;
use cairn_types::encryption::{ClusterKey, Encryption, EncryptionMode};
use cairn_types::key_names::{DEFAULT_KEY, key_name};
use futures::future::BoxFuture;

use crate::envelope::{Envelope, KeyOrigin};
use crate::provider::{IssuedKey, KeyProvider, KeyRequest};
use crate::vault::Vault;
use crate::{ClusterKeys, KeyError, MasterKeys, TokenTrouble, VaultConfig};

/// Number of the account whose root is the cluster's root user.
const DEFAULT_ACCOUNT: &str = "000000000000";

/// Configuration of key management.
#[derive(Clone, Default)]
pub struct KeysConfig {
    /// Whether objects are encrypted if neither the request nor the bucket calls for it.
    pub encrypts_by_default: bool,
    /// Id of the key for SSE-KMS requests that name none; `None` means [`DEFAULT_KEY`].
    pub default_kms_key: Option<String>,
    /// Pairs of a key's name and an owner for whom the key is reserved.
    pub key_owners: Vec<(String, String)>,
    /// Whether a cluster key gets a new version if the master keys open none of its versions.
    pub replaces_lost_master_key: bool,
    /// Provider of the keys that the cluster does not have.
    pub vault: Option<VaultConfig>,
}

/// Extent to which a caller may use a key for SSE-KMS. Policies can narrow it further.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyAdmission {
    /// The caller may write and read with the key.
    Full,
    /// The caller may only read the objects that it owns already.
    OwnObjects,
    /// The caller may not use the key.
    Refused,
}

/// Access to all key providers. Clones share their caches.
#[derive(Clone)]
pub struct Keys {
    pub(crate) stored: SealedKeys,
    cluster: Arc<ClusterKeys>,
    vault: Option<Arc<Vault>>,
    encrypts_by_default: bool,
    default_kms_key: Arc<str>,
    key_owners: Arc<[(String, String)]>,
}

impl Keys {
    /// Creates the providers, without any request. Without `master`, only Vault and SSE-C are usable.
    pub fn new(
        meta: MetaClient,
        master: Option<Arc<dyn MasterKeys>>,
        config: KeysConfig,
        metrics: &Metrics,
    ) -> Self {
        let vault = config
            .vault
            .map(|vault| Vault::new(vault, Arc::clone(meta.clock()), metrics));
        Self {
            stored: SealedKeys::new(meta.clone()),
            encrypts_by_default: config.encrypts_by_default,
            cluster: Arc::new(ClusterKeys::new(
                meta,
                master,
                config.replaces_lost_master_key,
            )),
            vault: vault.map(Arc::new),
            key_owners: config.key_owners.as_slice().into(),
            default_kms_key: config
                .default_kms_key
                .as_deref()
                .unwrap_or(DEFAULT_KEY)
                .into(),
        }
    }

    /// Returns the id of the key for SSE-KMS requests that name none.
    pub fn default_kms_key(&self) -> &str {
        &self.default_kms_key
    }

    /// Returns the name of the key with an id. The empty id stands for the key of requests that name none.
    pub fn name_of<'a>(&'a self, id: &'a str) -> &'a str {
        let id = if id.is_empty() {
            self.default_kms_key()
        } else {
            id
        };
        key_name(id).unwrap_or(id)
    }

    /// Whether the configuration names the owners of a key.
    pub fn is_reserved(&self, name: &str) -> bool {
        self.key_owners.iter().any(|(key, _)| key == name)
    }

    /// Returns the accounts and standalone users for whom [`Self::admission`] is `Full`: their ids, `*` for everybody,
    /// or `all who sign`.
    pub fn owners(&self, name: &str) -> Vec<&str> {
        if self.is_reserved(name) {
            let pairs = self.key_owners.iter().filter(|(key, _)| key == name);
            return pairs.map(|(_, owner)| owner.as_str()).collect();
        }
        let admits = |owner| self.admission(name, owner) == KeyAdmission::Full;
        if admits(None) {
            vec!["*"]
        } else if admits(Some("any other owner")) {
            vec!["all who sign"]
        } else {
            vec![DEFAULT_ACCOUNT]
        }
    }

    /// Whether any key is reserved for this account or standalone user by name.
    pub fn has_owner(&self, owner: &str) -> bool {
        self.key_owners.iter().any(|(_, named)| named == owner)
    }

    /// Decides how an account or standalone user, or for `None` an anonymous caller, may use a key for SSE-KMS.
    ///
    /// A key without owners belongs to the default account. Two are open even so: the built-in key to everybody, and
    /// the key for requests that name none to all who sign.
    pub fn admission(&self, name: &str, owner: Option<&str>) -> KeyAdmission {
        if self.is_reserved(name) {
            let mut pairs = self.key_owners.iter().filter(|(key, _)| key == name);
            let is_named = pairs.any(|(_, named)| named == "*" || Some(named.as_str()) == owner);
            return if is_named {
                KeyAdmission::Full
            } else {
                KeyAdmission::Refused
            };
        }
        match owner {
            _ if name == DEFAULT_KEY => KeyAdmission::Full,
            None => KeyAdmission::Refused,
            Some(DEFAULT_ACCOUNT) => KeyAdmission::Full,
            Some(_) if key_name(&self.default_kms_key) == Some(name) => KeyAdmission::Full,
            Some(_) => KeyAdmission::OwnObjects,
        }
    }

    /// Returns a task that renews Vault's token forever, and passes the token's state to `report` every few
    /// seconds; `None` if Vault is not configured.
    pub fn keep_vault_token(
        &self,
        report: Box<dyn Fn(Option<TokenTrouble>) + Send + Sync>,
    ) -> Option<BoxFuture<'static, ()>> {
        let vault = Arc::clone(self.vault.as_ref()?);
        Some(Box::pin(async move { vault.keep_token(&*report).await }))
    }

    /// Returns the cluster's own keys.
    pub fn cluster_keys(&self) -> &ClusterKeys {
        &self.cluster
    }

    /// Whether objects are encrypted if neither the request nor the bucket calls for it.
    /// Without a master key that all gateways have, such writes fail.
    pub fn encrypts_by_default(&self) -> bool {
        self.encrypts_by_default
    }

    /// Generates the data key of a new version or upload, and seals it: see [`Self::seal`].
    ///
    /// # Errors
    /// See [`KeyError`].
    pub fn generate<'a>(
        &'a self,
        mode: EncryptionMode,
        customer: Option<&'a WrappingKey>,
    ) -> BoxFuture<'a, Result<(DataKey, Encryption), KeyError>> {
        Box::pin(async move {
            let key = DataKey::generate();
            let encryption = self.seal(&key, mode, customer).await?;
            Ok((key, encryption))
        })
    }

    /// Seals a data key. An empty id of a KMS key is replaced by that of the default key; other ids are kept
    /// as they are. `customer` is used for SSE-C only. Cancel safe.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub fn seal<'a>(
        &'a self,
        key: &'a DataKey,
        mut mode: EncryptionMode,
        customer: Option<&'a WrappingKey>,
    ) -> BoxFuture<'a, Result<Encryption, KeyError>> {
        Box::pin(async move {
            if let EncryptionMode::Kms(kms) = &mut mode
                && kms.key_id.is_empty()
            {
                kms.key_id = self.default_kms_key.to_string();
            }
            let name = match &mode {
                EncryptionMode::ClusterDefault | EncryptionMode::S3 => DEFAULT_KEY,
                EncryptionMode::Kms(kms) => {
                    key_name(&kms.key_id).ok_or_else(|| KeyError::NotFound(kms.key_id.clone()))?
                }
                EncryptionMode::Customer => "",
            };
            let (origin, issued) = if mode == EncryptionMode::Customer {
                let key = customer.ok_or(KeyError::NoCustomerKey)?.clone();
                let reference = Vec::new();
                (KeyOrigin::Customer, IssuedKey { key, reference })
            } else {
                self.issue(request(name, &mode)).await?
            };
            let sealed_key = Envelope::seal(origin, name, &issued, key, context(&mode));
            Ok(Encryption { mode, sealed_key })
        })
    }

    /// Returns the data key of a version or upload. `customer` is used for SSE-C only. Cancel safe.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub fn open<'a>(
        &'a self,
        encryption: &'a Encryption,
        customer: Option<&'a WrappingKey>,
    ) -> BoxFuture<'a, Result<DataKey, KeyError>> {
        Box::pin(async move {
            let envelope = Envelope::parse(&encryption.sealed_key).ok_or(KeyError::Damaged)?;
            let context = context(&encryption.mode);
            if encryption.mode == EncryptionMode::Customer {
                let key = envelope.open(customer.ok_or(KeyError::NoCustomerKey)?, context);
                return key.ok_or(KeyError::WrongCustomerKey);
            }
            let request = request(envelope.name, &encryption.mode);
            let provider = self.provider(envelope.origin)?;
            let wrapping = provider.recover(request, envelope.reference).await?;
            envelope.open(&wrapping, context).ok_or(KeyError::Damaged)
        })
    }

    /// Like [`Self::open`] without a customer's key, but takes the cluster keys from `saved`, as a store would that is
    /// restored from a backup with them. A key that was disabled counts as enabled.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub fn open_saved<'a>(
        &'a self,
        encryption: &'a Encryption,
        saved: &'a [ClusterKey],
    ) -> BoxFuture<'a, Result<DataKey, KeyError>> {
        Box::pin(async move {
            let envelope = Envelope::parse(&encryption.sealed_key).ok_or(KeyError::Damaged)?;
            if envelope.origin != KeyOrigin::Cluster {
                return self.open(encryption, None).await;
            }
            let key = saved.iter().find(|key| key.name == envelope.name);
            let key = key.ok_or_else(|| KeyError::NotFound(envelope.name.to_owned()))?;
            let version = self.cluster.version(envelope.reference);
            let wrapping = self
                .cluster
                .material_of(key, version.ok_or(KeyError::Damaged)?)?;
            let opened = envelope.open(&wrapping, context(&encryption.mode));
            opened.ok_or(KeyError::Damaged)
        })
    }

    pub(crate) fn provider(&self, origin: KeyOrigin) -> Result<&dyn KeyProvider, KeyError> {
        match (origin, &self.vault) {
            (KeyOrigin::Cluster, _) => Ok(&*self.cluster),
            (KeyOrigin::Vault, Some(vault)) => Ok(&**vault),
            (KeyOrigin::Vault, None) => Err(KeyError::Unavailable(
                "the key is in Vault, but vault.address is not set".to_owned(),
            )),
            (KeyOrigin::Customer, _) => Err(KeyError::NoCustomerKey),
        }
    }

    /// Returns a wrapping key from the cluster key of this name, or from Vault if there is none.
    pub(crate) async fn issue(
        &self,
        request: KeyRequest<'_>,
    ) -> Result<(KeyOrigin, IssuedKey), KeyError> {
        match (self.cluster.issue(request).await, &self.vault) {
            (Err(KeyError::NotFound(_)), Some(vault)) => {
                Ok((KeyOrigin::Vault, vault.issue(request).await?))
            }
            (issued, _) => Ok((KeyOrigin::Cluster, issued?)),
        }
    }
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Keys").finish_non_exhaustive()
    }
}

/// Returns the encryption context that a data key is bound to.
pub(crate) fn context(mode: &EncryptionMode) -> &str {
    match mode {
        EncryptionMode::Kms(kms) => &kms.context,
        EncryptionMode::ClusterDefault | EncryptionMode::S3 | EncryptionMode::Customer => "",
    }
}

fn request<'a>(name: &'a str, mode: &EncryptionMode) -> KeyRequest<'a> {
    let may_reuse = matches!(mode, EncryptionMode::Kms(kms) if kms.is_bucket_key_enabled);
    KeyRequest { name, may_reuse }
}
