//! The rule that a secret belongs to its receiver: a new address gets no secret that was given for another. Does no I/O.

use cairn_config::store_wide::{login_name_of, receivers_of};

use crate::record::{Entry, Record};

/// Secret that has stayed in the settings while the address of its receiver has changed.
pub(crate) struct StraySecret {
    /// Setting with the secret, or with the path of its file.
    pub(crate) secret: String,
    /// Setting with the address.
    pub(crate) address: String,
}

impl Record {
    /// Returns the secrets of `before` that this record would send to another address.
    pub(crate) fn stray_secrets(&self, before: &Self) -> Vec<StraySecret> {
        let names = self.entries.keys();
        let kept = names.filter(|name| before.entries.contains_key(*name));
        let stray = |secret: &String| {
            let address = receivers_of(secret).find(|address| {
                !is_same_address(
                    address,
                    before.entries.get(address),
                    self.entries.get(address),
                )
            })?;
            let secret = secret.clone();
            Some(StraySecret { secret, address })
        };
        kept.filter_map(stray).collect()
    }

    /// Removes the stored secrets whose addresses have been changed by pins since `before`. A pinned secret stays,
    /// because the same files name both.
    pub(crate) fn drop_stray_secrets(&mut self, before: &Self) {
        for StraySecret { secret, .. } in self.stray_secrets(before) {
            if self.pins(&secret) {
                continue;
            }
            // A name without its secret would make the whole section invalid.
            for name in login_name_of(&secret).into_iter().chain([secret]) {
                if !self.pins(&name) {
                    self.entries.remove(&name);
                }
            }
        }
    }
}

impl StraySecret {
    /// Describes the refusal of a command that has changed the address.
    pub(crate) fn refusal(&self, record: &Record) -> String {
        let Self { secret, address } = self;
        let remedy = if record.pins(secret) {
            format!("change {address} where {secret} is pinned")
        } else if secret.ends_with("_file") {
            format!(
                "change {address} in the configuration file, or remove {secret} in the same step"
            )
        } else {
            format!("enter {secret} again in the same step, or remove it")
        };
        format!("{secret} was given for the present {address}, and goes to no other: {remedy}")
    }
}

fn is_same_address(name: &str, old: Option<&Entry>, new: Option<&Entry>) -> bool {
    match (old, new) {
        (None, None) => true,
        // The record may lack the text of a pinned address that is itself a secret.
        (Some(old), Some(new)) if old.text.is_none() => {
            old == new || (old.is_pinned && new.is_pinned)
        }
        // Each machine may keep a file at a path of its own.
        (Some(_), Some(_)) if name.ends_with("_file") => true,
        (Some(old), Some(new)) => {
            let [old, new] = [old, new].map(|entry| entry.text.as_deref());
            old.map(|text| text.trim_end_matches('/')) == new.map(|text| text.trim_end_matches('/'))
        }
        _ => false,
    }
}
