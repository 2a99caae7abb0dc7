//! Checks whether the stored access keys were encrypted with a given master key.

use std::fmt;

use cairn_client::Identities;
use cairn_kms::package::sealed_under;
use cairn_kms::{KeyId, MasterKey};

use crate::status::counted;

/// Maximum number of access keys that a message names.
const NAMED_KEYS_MAX: usize = 3;

/// Access keys that a process cannot decrypt. The `Display` text begins with "cannot decrypt", so that
/// callers can put the name of the process in front of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadableKeys {
    count: usize,
    /// Ids of up to `NAMED_KEYS_MAX` of the unreadable access keys.
    named: Vec<String>,
    /// Id of the master key that encrypted the first unreadable access key.
    needed: KeyId,
}

impl UnreadableKeys {
    /// Returns the access keys that are not encrypted with `master_key`; `None` if there are none.
    pub fn find(master_key: Option<&MasterKey>, identities: &Identities) -> Option<Self> {
        let own = master_key.map(MasterKey::id);
        let others = || access_keys(identities).filter(|(_, id)| Some(*id) != own);
        let (_, needed) = others().next()?;
        let named = others().take(NAMED_KEYS_MAX);
        Some(Self {
            count: others().count(),
            named: named.map(|(key, _)| key.to_owned()).collect(),
            needed,
        })
    }

    /// Like `find`, but returns `None` if `master_key` decrypts at least one access key. A result therefore
    /// means that `master_key` is not the cluster's key.
    pub fn of_wrong_key(master_key: Option<&MasterKey>, identities: &Identities) -> Option<Self> {
        let own = master_key.map(MasterKey::id);
        if access_keys(identities).any(|(_, id)| Some(id) == own) {
            return None;
        }
        Self::find(master_key, identities)
    }
}

impl fmt::Display for UnreadableKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let more = if self.count > self.named.len() {
            ", …"
        } else {
            ""
        };
        write!(
            f,
            "cannot decrypt {} ({}{more}), because it does not have master key {}",
            counted(self.count as u64, "access key"),
            self.named.join(", "),
            self.needed
        )
    }
}

/// Returns the id of each access key, with the id of its master key.
fn access_keys(identities: &Identities) -> impl Iterator<Item = (&str, KeyId)> {
    let keys = identities.entries().iter().flat_map(|entry| &entry.keys);
    keys.filter_map(|key| Some((key.id.as_str(), sealed_under(key.secret.as_bytes())?)))
}
