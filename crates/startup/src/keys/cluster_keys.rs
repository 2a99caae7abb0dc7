//! Start of key management: missing keys, and the recovery from a lost master key.

use cairn_config::Config;
use cairn_keys::{KeyError, Keys};
use cairn_master_key::is_opened_by;
use cairn_runtime::Tasks;
use cairn_types::account::CanonicalId;
use cairn_types::key_names::IDENTITY_KEY;
use futures::future::BoxFuture;

use crate::clients::Clients;
use crate::keys::master_key::Secrets;
use crate::services::Services;

impl Clients {
    /// Gives a new version to each enabled cluster key whose master key is lost. A write would do the same, but
    /// the operator may remove `cluster.replace_lost_master_key` before each key has been used for a write.
    pub fn renew_lost_keys<'a>(
        &'a self,
        keys: &'a Keys,
        secrets: &'a Secrets,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(ring) = secrets.ring() else {
                return;
            };
            for key in self.cluster_keys.last_known().iter() {
                if !key.is_enabled || is_opened_by(key, ring) {
                    continue;
                }
                let key = key.name.as_str();
                let renewed = match key {
                    IDENTITY_KEY => keys.cluster_keys().identity_key().await.map(drop),
                    _ => keys.check(key).await,
                };
                match renewed {
                    Ok(()) => tracing::info!(key, "renewed a cluster key whose master key is lost"),
                    Err(error) => tracing::warn!(key, %error, "failed to renew a cluster key"),
                }
            }
        })
    }
}

/// Creates a cluster key called `name`, unless a provider has such a key already. A failure does not stop the start.
pub async fn create_missing_key(keys: &Keys, name: &str) {
    if keys.check(name).await.is_ok() {
        return;
    }
    match keys.cluster_keys().create(name).await {
        Ok(_) => tracing::info!(key = name, "created a cluster key"),
        Err(KeyError::Exists(_)) => {}
        Err(error) => tracing::warn!(%error, "failed to create a cluster key"),
    }
}

/// Warns in the background about each entry of `encryption.key_owners` whose key or owner does not exist. A key
/// whose name is misspelled there stays with the default account.
pub fn check_key_owners(services: &Services, config: &Config, tasks: &Tasks) {
    let keys = services.keys.clone();
    let identities = services.identities.clone();
    let entries = config.encryption.owners_by_key();
    tasks.spawn("check the owners of keys", async move {
        for (key, owner) in entries {
            if let Err(error) = keys.check(&key).await {
                tracing::warn!(key, %error, "encryption.key_owners names a key that cannot be used");
            }
            let directory = identities.last_known();
            let is_user =
                CanonicalId::parse(&owner).is_ok_and(|id| directory.stored_user(&id).is_some());
            if owner != "*" && !is_user && !directory.has_account(&owner) {
                tracing::warn!(
                    key,
                    owner,
                    "encryption.key_owners names neither an account's number nor a standalone user"
                );
            }
        }
    });
}
