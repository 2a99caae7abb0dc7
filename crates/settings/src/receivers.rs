//! The rule that a secret belongs to its receiver: a new address gets no secret that was given for another. Does no I/O.

use std::collections::BTreeSet;

use cairn_config::store_wide::{Area, login_name_of, receivers_of};
use cairn_runtime::command_line_note::CommandLineNote;
use sha2::{Digest, Sha256};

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
        let sent = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.given_for.is_none());
        let names = sent.map(|(name, _)| name);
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

    /// Withholds the stored secrets whose addresses have been changed by pins since `before`, until those addresses
    /// return. A pinned secret stays in use, because the same files name both.
    pub(crate) fn withhold_stray_secrets(&mut self, before: &Self) {
        for StraySecret { secret, .. } in self.stray_secrets(before) {
            if let Some(entry) = self.entries.get_mut(&secret) {
                entry.given_for = Some(before.hash_of_receiver(&secret));
            }
        }
        self.release_secrets();
    }

    /// Ends the withholding of each secret that is pinned, or has its receiver again.
    pub(crate) fn release_secrets(&mut self) {
        let mut released = self.entries.clone();
        for (name, entry) in &mut released {
            let is_pinned = entry.is_pinned;
            entry
                .given_for
                .take_if(|hash| is_pinned || *hash == self.hash_of_receiver(name));
        }
        self.entries = released;
    }

    /// Returns the withheld secrets, and the stored user names that would be invalid without them.
    pub(crate) fn withheld(&self) -> BTreeSet<String> {
        let secrets = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.given_for.is_some());
        let with_login =
            secrets.flat_map(|(name, _)| login_name_of(name).into_iter().chain([name.clone()]));
        with_login.filter(|name| !self.pins(name)).collect()
    }

    /// Describes the first withheld secret of an area.
    pub(crate) fn describe_withheld(&self, area: Area) -> Option<String> {
        let mut entries = self.entries.iter();
        let (secret, _) =
            entries.find(|(name, entry)| area.has(name) && entry.given_for.is_some())?;
        let address = receivers_of(secret).next()?;
        let login = login_name_of(secret).map_or_default(|name| format!(" and {name}"));
        Some(format!(
            "{secret} is not used, because it was given for another {address}: put that address back, set the secret \
             again, or unset it{login}"
        ))
    }

    /// Returns a hash of the addresses that a secret goes to. An address may be a secret itself.
    fn hash_of_receiver(&self, secret: &str) -> String {
        let mut hash = Sha256::new();
        for name in receivers_of(secret).filter(|name| self.entries.contains_key(name)) {
            // Each machine may keep a file at a path of its own.
            let text = self.text(&name).filter(|_| !name.ends_with("_file"));
            let text = text.unwrap_or_default().trim_end_matches('/');
            hash.update(format!("{name}={text}\n"));
        }
        hex::encode(hash.finalize())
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
            format!(
                "enter {secret} again in the same step, or remove it{note}",
                note = CommandLineNote(format_args!("`{secret}=-` or `--unset {secret}`"))
            )
        };
        format!(
            "nothing was changed, because {secret} was given for the present {address}, and goes to no other: {remedy}"
        )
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
