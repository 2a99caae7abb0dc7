//! Checks whether the stored access keys were encrypted with the master keys of a process.

use std::fmt;

use cairn_client::Identities;
use cairn_kms::{KeyId, KeyRing};

use super::access_keys;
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
    /// Returns the access keys that are not encrypted with a key of `ring`; `None` if there are none.
    pub fn find(ring: Option<&KeyRing>, identities: &Identities) -> Option<Self> {
        let own = ring.map(KeyRing::ids).unwrap_or_default();
        let others = || access_keys(identities).filter(|(_, id)| !own.contains(id));
        let (_, needed) = others().next()?;
        let named = others().take(NAMED_KEYS_MAX);
        Some(Self {
            count: others().count(),
            named: named.map(|(key, _)| key.to_owned()).collect(),
            needed,
        })
    }

    /// Like `find`, but returns `None` if `ring` decrypts at least one access key. A result therefore
    /// means that `ring` lacks the cluster's key.
    pub fn of_wrong_key(ring: Option<&KeyRing>, identities: &Identities) -> Option<Self> {
        let own = ring.map(KeyRing::ids).unwrap_or_default();
        if access_keys(identities).any(|(_, id)| own.contains(&id)) {
            return None;
        }
        Self::find(ring, identities)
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
