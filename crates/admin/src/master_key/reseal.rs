//! Background task that seals stored secrets again under the newest master key.

use std::collections::HashSet;
use std::time::Duration;

use cairn_client::{Accounts, Identities, IdentityCache, MetaClient};
use cairn_kms::package::sealed_under;
use cairn_kms::{KeyRing, MasterKey, Purpose};
use cairn_types::account::{AccessKeyId, AccountEntry, IssuedKey, SealedSecret};
use cairn_types::namespace::{AccountMutation, ResealedKey};

use super::MasterKeys;

/// Pause between two batches. After each batch, every gateway reads all accounts again, and has to start over
/// if the next batch comes before it is done.
const BATCH_INTERVAL: Duration = Duration::from_secs(2);

impl MasterKeys {
    /// Seals stored secrets again whenever all processes have the same key first. Every gateway runs this,
    /// and one of them does the work. Makes no requests while the process has only one key. Runs forever.
    pub async fn keep_resealing(self, meta: MetaClient) {
        let (accounts, cache) = (Accounts::new(meta.clone()), IdentityCache::new(meta));
        let mut damaged = HashSet::new();
        loop {
            tokio::time::sleep(BATCH_INTERVAL).await;
            if self.ring.ids().len() == 1 {
                continue;
            }
            let target = self.holders().await.resealing_key();
            let Some(target) = target.and_then(|id| self.ring.get(id)) else {
                continue;
            };
            let identities = match cache.refresh().await {
                Ok(identities) => identities,
                Err(error) => {
                    tracing::warn!(%error, "failed to read the secrets to seal them again; retrying");
                    continue;
                }
            };
            let keys = next_batch(&self.ring, &target, &identities, &mut damaged);
            let (secrets, key) = (keys.len(), target.id());
            if secrets == 0 {
                continue;
            }
            match accounts.change(AccountMutation::ResealKeys { keys }).await {
                Ok(()) => tracing::info!(secrets, %key, "sealed secrets with the new master key"),
                Err(error) => tracing::warn!(%error, "failed to seal secrets again; retrying"),
            }
        }
    }
}

/// Seals some of the secrets that are under other keys with `target`. Secrets that cannot be opened are left
/// out, so that they do not hold up the others. Each is logged once, and then remembered in `damaged`.
fn next_batch(
    ring: &KeyRing,
    target: &MasterKey,
    identities: &Identities,
    damaged: &mut HashSet<AccessKeyId>,
) -> Vec<ResealedKey> {
    let mut batch = Vec::new();
    for entry in identities.entries() {
        let is_old = |key: &&IssuedKey| sealed_under(key.secret.as_bytes()) != Some(target.id());
        for key in entry.keys.iter().filter(is_old) {
            if let Some(resealed) = reseal(ring, target, entry, key) {
                batch.push(resealed);
            } else if damaged.insert(key.id.clone()) {
                let access_key = key.id.as_str();
                tracing::error!(
                    access_key,
                    "failed to decrypt a secret; replace its access key"
                );
            }
        }
        if batch.len() >= ResealedKey::MAX_PER_MUTATION {
            break;
        }
    }
    batch.truncate(ResealedKey::MAX_PER_MUTATION);
    batch
}

fn reseal(
    ring: &KeyRing,
    target: &MasterKey,
    owner: &AccountEntry,
    key: &IssuedKey,
) -> Option<ResealedKey> {
    let purpose = Purpose::AccessKeySecret {
        account: &owner.account.id,
        key: &key.id,
    };
    let secret = ring.open(purpose, key.secret.as_bytes()).ok()?;
    let sealed = target.seal(purpose, secret.expose());
    Some(ResealedKey {
        id: key.id.clone(),
        before: key.secret.clone(),
        after: SealedSecret::new(sealed.into()).ok()?,
    })
}
