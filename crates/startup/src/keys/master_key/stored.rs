//! Chooses among the copies of the master key that a single server finds in its directories at its start.

use std::fs;
use std::path::PathBuf;
use std::time::SystemTime;

use anyhow::Result;
use cairn_crypto::MasterKey;
use cairn_master_key::SecretCounts;

use super::file::Content;
use crate::refusal::RefusalCause;

/// Valid copies of the key file.
#[derive(Debug, Clone, Default)]
pub(super) struct StoredCopies {
    copies: Vec<StoredCopy>,
    /// Error of the first copy that exists but is unusable.
    failure: Option<String>,
}

#[derive(Debug, Clone)]
struct StoredCopy {
    path: PathBuf,
    keys: Vec<MasterKey>,
    /// Whether the server uses the directory.
    is_in_use: bool,
    modified: Option<SystemTime>,
}

impl StoredCopies {
    /// Reads key files. The flag beside each path is set if the server uses the file's directory. Blocks.
    pub(super) fn read(files: impl IntoIterator<Item = (PathBuf, bool)>) -> Self {
        let mut found = Self::default();
        for (path, is_in_use) in files {
            match Content::read(&path) {
                Content::Missing => {}
                Content::Unusable { reason, .. } => found.failure = found.failure.or(Some(reason)),
                Content::Keys(keys) => found.copies.push(StoredCopy {
                    modified: fs::metadata(&path).and_then(|file| file.modified()).ok(),
                    path,
                    keys,
                    is_in_use,
                }),
            }
        }
        found
    }

    /// Returns the keys of all copies, each once; none if there is no copy.
    ///
    /// # Errors
    /// When there are copies, and all of them are unusable.
    pub(super) fn all_keys(&self) -> Result<Vec<MasterKey>> {
        if let (true, Some(reason)) = (self.copies.is_empty(), &self.failure) {
            return Err(RefusalCause::MasterKey.error(reason));
        }
        Ok(self.with_others(Vec::new(), |_| true))
    }

    /// Returns the keys of the copy that fits the stored secrets best, followed by the needed keys that only other
    /// copies have; `None` if there is no copy.
    ///
    /// Among copies that fit equally, the newest counts, because it may be the first step of a rotation.
    pub(super) fn choose(&self, secrets: &SecretCounts) -> Option<Vec<MasterKey>> {
        let is_needed = |key: &MasterKey| secrets.contains_key(&key.id());
        let best = self.copies.iter().max_by_key(|copy| {
            let needed = copy.keys.iter().filter(|key| is_needed(key)).count();
            let shares_key =
                |other: &&StoredCopy| other.keys.iter().any(|key| copy.keys.contains(key));
            let related = self.copies.iter().filter(shares_key).count();
            (
                needed,
                copy.is_in_use,
                related,
                copy.modified,
                copy.keys.len(),
            )
        })?;
        Some(self.with_others(best.keys.clone(), is_needed))
    }

    /// Returns a copy with a key that `configured` lacks, and that the store needs. Until the store has secrets,
    /// that may be any key, because it may encrypt the backup of the metadata.
    pub(super) fn needed_besides(
        &self,
        configured: &[MasterKey],
        secrets: &SecretCounts,
    ) -> Option<&PathBuf> {
        let is_lacking = |key: &MasterKey| {
            !configured.contains(key) && (secrets.is_empty() || secrets.contains_key(&key.id()))
        };
        let mut copies = self.copies.iter();
        let copy = copies.find(|copy| copy.keys.iter().any(is_lacking))?;
        Some(&copy.path)
    }

    /// Appends the selected keys of all copies to `keys`.
    fn with_others(
        &self,
        mut keys: Vec<MasterKey>,
        is_selected: impl Fn(&MasterKey) -> bool,
    ) -> Vec<MasterKey> {
        for key in self.copies.iter().flat_map(|copy| &copy.keys) {
            if is_selected(key) && !keys.contains(key) {
                keys.push(key.clone());
            }
        }
        keys
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn keys(digits: &str) -> Vec<MasterKey> {
        let key = |digit: char| MasterKey::parse(&digit.to_string().repeat(64)).unwrap();
        digits.chars().map(key).collect()
    }

    /// Creates copies, the oldest first. Each digit stands for a key.
    fn copies(files: &[&str]) -> StoredCopies {
        let copy = |(age, digits): (u64, &&str)| StoredCopy {
            path: PathBuf::from(digits),
            keys: keys(digits),
            is_in_use: true,
            modified: Some(SystemTime::UNIX_EPOCH + Duration::from_secs(age)),
        };
        StoredCopies {
            copies: (0..).zip(files).map(copy).collect(),
            failure: None,
        }
    }

    fn secrets(digits: &str) -> SecretCounts {
        keys(digits).iter().map(|key| (key.id(), 1)).collect()
    }

    #[test]
    fn start_uses_the_copy_that_fits_the_secrets() {
        for (case, files, needed, expected) in [
            ("stale copy, put back later", &["2", "1"][..], "2", "2"),
            ("rotation begun in one copy", &["1", "1", "21"], "1", "21"),
            ("old key removed from one copy", &["21", "2"], "2", "2"),
            ("old key removed too early", &["21", "2"], "1", "21"),
            ("copy from before the rotation", &["12", "21"], "2", "21"),
            ("needed keys in two copies", &["1", "2"], "12", "21"),
            ("changed digit, no secrets", &["1", "1", "9"], "", "1"),
        ] {
            let chosen = copies(files).choose(&secrets(needed));
            assert_eq!(chosen, Some(keys(expected)), "{case}");
        }
    }

    #[test]
    fn directory_that_is_kept_out_begins_no_rotation() {
        let mut found = copies(&["1", "21"]);
        found.copies[1].is_in_use = false;
        assert_eq!(found.choose(&secrets("1")), Some(keys("1")));
    }

    #[test]
    fn configured_keys_may_lack_only_a_stored_key_that_seals_nothing() {
        let found = copies(&["1"]);
        let is_refused = |own, needed| found.needed_besides(&keys(own), &secrets(needed)).is_some();
        assert!(!is_refused("21", "1") && !is_refused("2", "2"));
        assert!(is_refused("2", "12") && is_refused("2", ""));
    }
}
