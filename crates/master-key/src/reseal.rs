//! Background task that seals stored secrets again under the newest master key.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Accounts, IdentityCache};
use cairn_crypto::package::sealed_under;
use cairn_crypto::{KeyRing, MasterKey, Purpose};
use cairn_keys::ClusterKeys;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, NoGroups, Outcome};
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
            let resealer = Resealer {
                cluster_keys: ClusterKeys::new(meta.clone(), Some(Arc::new(self.clone())), false),
                accounts: Accounts::new(meta.clone()),
                cache: IdentityCache::new(meta),
                keys: self,
            };
            let job = Job::new(
                "reseal secrets",
                Interval::Beat(BATCH_INTERVAL),
                NoGroups,
                DiskNeed::None,
            )
            .with_warning("failed to seal secrets again; retrying");
            job.repeat((resealer, HashSet::new()), |(resealer, damaged), _| {
                Box::pin(resealer.reseal_batch(damaged))
            })
            .await;
        })
    }
}

/// Clients with which a gateway seals secrets again.
struct Resealer {
    keys: MasterKeys,
    cluster_keys: ClusterKeys,
    accounts: Accounts,
    cache: IdentityCache,
}

impl Resealer {
    async fn reseal_batch(&self, damaged: &mut HashSet<AccessKeyId>) -> JobResult {
        let ring = &self.keys.ring;
        if ring.ids().len() == 1 {
            return Ok(Outcome::StandBy);
        }
        let target = self.keys.holders().await.resealing_key();
        let Some(target) = target.and_then(|id| ring.get(id)) else {
            return Ok(Outcome::StandBy);
        };
        let key = target.id();
        // A failure of the cluster keys does not hold up the other secrets.
        let of_cluster = self.cluster_keys.reseal(&target).await;
        if let Ok(count @ 1..) = of_cluster {
            tracing::info!(count, %key, "sealed cluster keys with the new master key");
        }
        let identities = self.cache.refresh().await?;
        let keys = next_batch(ring, &target, identities.entries(), damaged);
        let secrets = keys.len();
        if secrets > 0 {
            self.accounts
                .change(AccountMutation::ResealKeys { keys })
                .await?;
            tracing::info!(secrets, %key, "sealed secrets with the new master key");
        }
        of_cluster.map_err(|error| Failure::of("cluster keys", error))?;
        Ok(Outcome::Done)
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
