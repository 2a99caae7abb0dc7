//! Checks whether the stored access keys and cluster keys were encrypted with the master keys of a process.

use std::fmt;

use cairn_admin_api::units::counted;
use cairn_cluster_client::Identities;
use cairn_crypto::{KeyId, KeyRing};
use cairn_types::encryption::ClusterKey;
use cairn_types::key_names::IDENTITY_KEY;

use super::secrets::{access_keys, master_keys_in_use, master_keys_of};

/// Maximum number of keys of one kind that a message names.
const NAMED_KEYS_MAX: usize = 3;

/// Access keys and cluster keys that a process cannot decrypt. The `Display` text begins with "cannot
/// decrypt", so that callers can put the name of the process in front of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadableKeys {
    /// Number and first names of the access keys; `None` if all are readable.
    access_keys: Option<String>,
    /// Number and first names of the cluster keys with an unreadable version; `None` if there are none.
    cluster_keys: Option<String>,
    /// Whether the key that seals the secrets of IAM users has an unreadable version.
    has_identity_key: bool,
    /// Id of the master key that encrypted the first unreadable key.
    needed: KeyId,
}

impl UnreadableKeys {
    /// Returns the keys that are not encrypted with a key of `ring`; `None` if there are none. Leaves out
    /// versions of cluster keys that have a successor and whose master key is among `lost`.
    pub fn find(
        ring: Option<&KeyRing>,
        identities: &Identities,
        cluster_keys: &[ClusterKey],
        lost: &[KeyId],
    ) -> Option<Self> {
        let own = ring.map_or_default(KeyRing::ids);
        let access_keys = access_keys(identities).filter(|(_, id)| !own.contains(id));
        let access_keys: Vec<_> = access_keys.collect();
        let cluster_keys = cluster_keys.iter().filter_map(|key| {
            let recoverable = master_keys_of(key).filter(|id| !lost.contains(id));
            let mut needed = recoverable.chain(master_keys_of(key).last());
            Some((key.name.as_str(), needed.find(|id| !own.contains(id))?))
        });
        let cluster_keys: Vec<_> = cluster_keys.collect();
        let (_, needed) = *access_keys.first().or(cluster_keys.first())?;
        let (identity_key, cluster_keys): (Vec<_>, Vec<_>) = cluster_keys
            .into_iter()
            .partition(|(name, _)| *name == IDENTITY_KEY);
        Some(Self {
            has_identity_key: !identity_key.is_empty(),
            access_keys: describe("access key", &access_keys),
            cluster_keys: describe("cluster key", &cluster_keys),
            needed,
        })
    }

    /// Returns the stored keys if there are some, and `ring` decrypts none of them. A result therefore means
    /// that `ring` lacks the cluster's master key.
    pub fn of_wrong_key(
        ring: Option<&KeyRing>,
        identities: &Identities,
        cluster_keys: &[ClusterKey],
    ) -> Option<Self> {
        let own = ring.map_or_default(KeyRing::ids);
        if master_keys_in_use(identities, cluster_keys).any(|id| own.contains(&id)) {
            return None;
        }
        Self::find(ring, identities, cluster_keys, &[])
    }

    /// Returns the action to take if the master key is lost for good.
    pub fn remedy(&self) -> &'static str {
        match (&self.access_keys, &self.cluster_keys) {
            _ if self.has_identity_key => {
                "rotate these cluster keys, and then replace these access keys"
            }
            (_, None) => "replace these access keys",
            (None, Some(_)) => "rotate these cluster keys",
            (Some(_), Some(_)) => "replace these access keys, and rotate these cluster keys",
        }
    }
}

impl fmt::Display for UnreadableKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let objects = self.cluster_keys.iter();
        let objects = objects.map(|keys| format!("the objects of {keys}"));
        let iam = self
            .has_identity_key
            .then(|| format!("the access keys of IAM users (cluster key {IDENTITY_KEY})"));
        let parts: Vec<String> = self
            .access_keys
            .iter()
            .cloned()
            .chain(iam)
            .chain(objects)
            .collect();
        write!(
            f,
            "cannot decrypt {}, because it does not have master key {}",
            parts.join(" and "),
            self.needed
        )
    }
}

/// Returns a text such as `2 access keys (A, B)`; `None` if there are no keys.
fn describe(noun: &str, keys: &[(&str, KeyId)]) -> Option<String> {
    let names = keys.iter().map(|(name, _)| *name).take(NAMED_KEYS_MAX);
    let more = (keys.len() > NAMED_KEYS_MAX).then_some("…");
    let names: Vec<&str> = names.chain(more).collect();
    let count = counted(keys.len() as u64, noun);
    (!keys.is_empty()).then(|| format!("{count} ({})", names.join(", ")))
}
