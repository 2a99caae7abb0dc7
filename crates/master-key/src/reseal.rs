//! Background task that seals stored secrets again under the newest master key.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Accounts, IdentityCache};
use cairn_crypto::package::sealed_under;
use cairn_crypto::{KeyRing, MasterKey, Purpose};
use cairn_keys::ClusterKeys;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups};
use cairn_types::account::{AccessKeyId, AccountEntry, IssuedKey, SealedSecret};
use cairn_types::namespace::{AccountMutation, ResealedKey};
use futures::future::BoxFuture;

use super::MasterKeys;

/// Pause between two batches. After each batch, every gateway reads all accounts again, and has to start over
/// if the next batch comes before it is done.
const BATCH_INTERVAL: Duration = Duration::from_secs(2);

impl MasterKeys {
    /// Seals stored secrets again whenever all processes have the same key first. Every gateway runs this,
    /// and one of them does the work. Makes no requests while the process has only one key. Runs forever.
    pub fn keep_resealing(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let meta = self.meta.clone();
            let cluster_keys = ClusterKeys::new(meta.clone(), Some(Arc::new(self.clone())), false);
            let accounts = Accounts::new(meta.clone());
            let cache = IdentityCache::new(meta);
            let mut damaged = HashSet::new();
            let mut job = Job::new(
                "reseal secrets",
                Interval::Beat(BATCH_INTERVAL),
                NoGroups,
                DiskNeed::None,
            );
            loop {
                let mut run = job.due().await;
                if self.ring.ids().len() == 1 {
                    run.stand_by();
                    continue;
                }
                let target = self.holders().await.resealing_key();
                let Some(target) = target.and_then(|id| self.ring.get(id)) else {
                    run.stand_by();
                    continue;
                };
                let key = target.id();
                match run.perform(cluster_keys.reseal(&target)).await {
                    Ok(0) => {}
                    Ok(count) => {
                        tracing::info!(count, %key, "sealed cluster keys with the new master key");
                    }
                    Err(error) => {
                        tracing::warn!(%error, "failed to seal cluster keys again; retrying");
                    }
                }
                let identities = match run.perform(cache.refresh()).await {
                    Ok(identities) => identities,
                    Err(error) => {
                        tracing::warn!(%error, "failed to read the secrets to seal them again; retrying");
                        continue;
                    }
                };
                let keys = next_batch(&self.ring, &target, identities.entries(), &mut damaged);
                let secrets = keys.len();
                if secrets == 0 {
                    continue;
                }
                match run
                    .perform(accounts.change(AccountMutation::ResealKeys { keys }))
                    .await
                {
                    Ok(()) => {
                        tracing::info!(secrets, %key, "sealed secrets with the new master key");
                    }
                    Err(error) => tracing::warn!(%error, "failed to seal secrets again; retrying"),
                }
            }
        })
    }
}

/// Seals some of the secrets that are under other keys with `target`. Secrets that cannot be opened are left
/// out, so that they do not hold up the others. Each is logged once, and then remembered in `damaged`.
fn next_batch(
    ring: &KeyRing,
    target: &MasterKey,
    entries: &[AccountEntry],
    damaged: &mut HashSet<AccessKeyId>,
) -> Vec<ResealedKey> {
    let mut batch = Vec::new();
    for entry in entries {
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

#[cfg(test)]
mod tests {
    use std::io;

    use cairn_types::account::{Account, CanonicalId};
    use cairn_types::time::Timestamp;

    use super::*;

    /// Returns an account with one access key for each pair of an id and the master key that seals it.
    fn account(keys: &[(&str, &MasterKey)]) -> AccountEntry {
        let account = Account {
            id: CanonicalId::parse("alice").unwrap(),
            tenant: String::new(),
            display_name: String::new(),
            email: None,
            created: Timestamp::default(),
            is_suspended: false,
            is_account_root: false,
        };
        let issue = |(id, master): &(&str, &MasterKey)| {
            let id = AccessKeyId::parse(id).unwrap();
            let purpose = Purpose::AccessKeySecret {
                account: &account.id,
                key: &id,
            };
            let secret = SealedSecret::new(master.seal(purpose, b"swordfish").into()).unwrap();
            IssuedKey {
                id,
                secret,
                created: Timestamp::default(),
                is_active: true,
            }
        };
        let keys = keys.iter().map(issue).collect();
        AccountEntry { account, keys }
    }

    #[test]
    fn secret_that_cannot_be_decrypted_is_logged_once_and_holds_up_no_other() {
        let [new, old, lost] = std::array::from_fn(|_| MasterKey::generate());
        let entries = [account(&[("LOSTKEY", &lost), ("OLDKEY", &old)])];
        let ring = KeyRing::new(vec![new.clone(), old]);
        let (reader, writer) = io::pipe().unwrap();
        let logger = tracing_subscriber::fmt().with_writer(Arc::new(writer));

        tracing::subscriber::with_default(logger.with_ansi(false).finish(), || {
            let mut damaged = HashSet::new();
            for _ in 0..2 {
                let batch = next_batch(&ring, &new, &entries, &mut damaged);
                let ids: Vec<&str> = batch.iter().map(|key| key.id.as_str()).collect();
                assert_eq!(ids, ["OLDKEY"]);
            }
        });

        let log = io::read_to_string(reader).unwrap();
        assert_eq!(log.lines().count(), 1, "{log}");
        for part in ["ERROR", "failed to decrypt a secret", "LOSTKEY"] {
            assert!(log.contains(part), "{log}");
        }
    }
}
