//! Use and rotation of the master keys.
//!
//! No state of a rotation is stored. Each decision follows from the key ids in the stored secrets and in the
//! reports of the running processes:
//!
//! - A new secret is sealed with the first key that all processes have, so all of them can open it.
//! - Stored secrets are sealed again once all processes have the same key first. While their files differ,
//!   nothing is sealed again.
//! - A key is unused once it seals no secret, and no process has had it first for a while.

mod holders;
mod reseal;
mod unreadable;

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_client::{Identities, Reports};
use cairn_kms::package::sealed_under;
use cairn_kms::{KeyId, KeyRing, MasterKey};

pub(crate) use holders::KeyHolders;
pub use unreadable::UnreadableKeys;

/// Pause between two attempts to choose the key for a new secret.
const CHOICE_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum number of such attempts. They outlast the ten seconds that a new leader needs to list all
/// processes.
const CHOICE_ATTEMPTS: u32 = 30;

/// Number of stored secrets that each master key seals.
pub type SecretCounts = BTreeMap<KeyId, u64>;

/// Master keys of this process, with access to the key ids of the other processes.
#[derive(Clone)]
pub struct MasterKeys {
    /// Keys of this process.
    pub ring: KeyRing,
    /// Source of the other processes' key ids; `None` if this process runs all roles.
    pub reports: Option<Reports>,
}

impl MasterKeys {
    /// Returns the key for a new secret; `None` if the running processes cannot be listed in time. With only
    /// one key, this needs no request.
    pub(crate) async fn sealing_key(&self, identities: &Identities) -> Option<MasterKey> {
        if let [only] = self.ring.keys().as_slice() {
            return Some(only.clone());
        }
        let counts = secret_counts(identities);
        for _ in 0..CHOICE_ATTEMPTS {
            let chosen = self.holders().await.sealing_key(&self.ring.ids(), &counts);
            if let Some(key) = chosen.and_then(|id| self.ring.get(id)) {
                return Some(key);
            }
            tokio::time::sleep(CHOICE_INTERVAL).await;
        }
        None
    }

    async fn holders(&self) -> KeyHolders {
        match &self.reports {
            Some(reports) => KeyHolders::listed(&reports.list().await.unwrap_or_default()),
            None => KeyHolders::alone(self.ring.ids()),
        }
    }
}

/// Counts the stored secrets by their master key.
pub fn secret_counts(identities: &Identities) -> SecretCounts {
    let mut counts = SecretCounts::new();
    for (_, id) in access_keys(identities) {
        *counts.entry(id).or_default() += 1;
    }
    counts
}

/// Returns the id of each access key, with the id of its master key.
fn access_keys(identities: &Identities) -> impl Iterator<Item = (&str, KeyId)> {
    let keys = identities.entries().iter().flat_map(|entry| &entry.keys);
    keys.filter_map(|key| Some((key.id.as_str(), sealed_under(key.secret.as_bytes())?)))
}
