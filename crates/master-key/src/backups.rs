//! Compares the master keys with those that the backups need. Does no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_admin_api::status::{Finding, FindingKind, FullBackup, MasterKeyState, MasterKeyStatus};
use cairn_admin_api::units::listed;
use cairn_census::backup_places::BackupPlaces;
use cairn_census::deletion::{Evidence, Hold, Item};
use cairn_cluster_client::meta::MetaBackup;
use cairn_crypto::KeyId;
use cairn_runtime::Mutex;

/// Times since which keys have sealed no secret, as far as this process has seen. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct UnusedKeys(Arc<Mutex<BTreeMap<KeyId, u64>>>);

/// State of the backups of a store.
#[derive(Debug, Clone, Copy, Default)]
pub struct Backups<'a> {
    /// View of the node that writes the backup of the metadata, or else of any node; `None` without a backup.
    pub metadata: Option<&'a MetaBackup>,
    /// State of the backup of everything; `None` without one.
    pub full: Option<&'a FullBackup>,
    /// Places that have points; `None` if their record could not be read.
    pub places: Option<&'a BackupPlaces>,
}

impl Backups<'_> {
    /// Corrects the state of each key that seals no secret, but without which a backup would not be restored.
    pub fn hold_keys(&self, keys: &mut [MasterKeyStatus], unused: &UnusedKeys, now_ms: u64) {
        let mut since = unused.0.lock();
        let earlier = std::mem::take(&mut *since);
        for key in keys
            .iter_mut()
            .filter(|key| key.state == MasterKeyState::Unused)
        {
            let since_ms = earlier
                .get(&key.id)
                .map_or(now_ms, |time| now_ms.min(*time));
            since.insert(key.id, since_ms);
            if let Some(reason) = self.need_for(key.id, since_ms) {
                key.state = MasterKeyState::Needed;
                key.note = format!("keep it: {reason}");
            } else {
                self.hold_for_older_points(key);
            }
        }
    }

    /// Returns a problem for each key that the newest backup of everything needs, and that is not among `keys`.
    /// Those include the lost keys of the store itself, for which a new backup would be no cure.
    pub fn check_keys(&self, keys: &[MasterKeyStatus]) -> Vec<Finding> {
        let Some(full) = self.full else {
            return Vec::new();
        };
        let is_lacking = |id: &&KeyId| keys.iter().all(|key| key.id != **id);
        let findings = full.master_keys.iter().filter(is_lacking).map(|id| {
            let message = format!(
                "the newest backup at {} needs master key {id}, which the key file lacks",
                full.location
            );
            FindingKind::BackupStale
                .about(id.to_string(), message)
                .cure_with(
                    "add that key as the last line, or make a new backup",
                    "cairn admin backup now --wait",
                )
        });
        findings.collect()
    }

    /// Marks a key as needed if older points need it, and enters their places.
    fn hold_for_older_points(&self, key: &mut MasterKeyStatus) {
        let evidence = Evidence {
            places: self.places,
            destination: self.full.map(|full| full.location.as_str()),
            ..Evidence::default()
        };
        match evidence.may_go(Item::MasterKey(&key.id.to_string())) {
            Ok(()) => return,
            Err(Hold::Places(places)) => {
                key.needed_at = places.iter().map(|one| one.location.clone()).collect();
                key.needed_at.dedup();
                key.note = format!(
                    "keep it, here or in your safe place: older backups at {} still need it",
                    listed(&key.needed_at)
                );
            }
            Err(Hold::Unknown | Hold::NotDue) => {
                "keep it: the keys of the older backups are not known yet"
                    .clone_into(&mut key.note);
            }
        }
        key.state = MasterKeyState::Needed;
    }

    /// Returns the reason why a backup needs a key that has sealed no secret since `since_ms`.
    fn need_for(&self, id: KeyId, since_ms: u64) -> Option<String> {
        if let Some(full) = self.full
            && (full.master_keys.is_empty() || full.master_keys.contains(&id))
        {
            return Some(format!(
                "no backup at {} works without it yet",
                full.location
            ));
        }
        let metadata = self.metadata?;
        let mut of_files = metadata.master_keys.iter().copied().map(KeyId::from_u64);
        // The keys of the files are unknown until the writer has measured them.
        let encrypts_files = metadata.stored_bytes == 0 || of_files.any(|key| key == id);
        // Until then, a restore would bring back secrets that the key seals.
        let is_behind = metadata.restorable_ms < since_ms;
        (encrypts_files || is_behind)
            .then(|| "the backup of the metadata still needs it".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use cairn_census::backup_places::KnownPlace;

    use super::*;

    const OLD: KeyId = KeyId::from_u64(1);
    const NEW: KeyId = KeyId::from_u64(2);
    const LOST: KeyId = KeyId::from_u64(3);

    fn status(id: KeyId, state: MasterKeyState) -> MasterKeyStatus {
        MasterKeyStatus {
            id,
            secrets: 0,
            state,
            note: String::new(),
            needed_at: Vec::new(),
        }
    }

    /// Returns the status of the old key, which has been unused since the time 100.
    fn old_key(metadata: Option<&MetaBackup>, full: Option<&FullBackup>) -> MasterKeyStatus {
        let mut places = BackupPlaces::default();
        places.present = full.map(|full| KnownPlace {
            master_keys: (full.older_master_keys.iter().map(ToString::to_string)).collect(),
            ..KnownPlace::default()
        });
        let backups = Backups {
            metadata,
            full,
            places: Some(&places),
        };
        let unused = UnusedKeys::default();
        let check = |now_ms| {
            let mut keys = [status(OLD, MasterKeyState::Unused)];
            backups.hold_keys(&mut keys, &unused, now_ms);
            keys[0].clone()
        };
        check(100);
        check(200)
    }

    fn full(newest: &[KeyId], older: &[KeyId]) -> FullBackup {
        FullBackup {
            master_keys: newest.to_vec(),
            older_master_keys: older.to_vec(),
            ..FullBackup::default()
        }
    }

    #[test]
    fn key_is_needed_until_the_backup_of_the_metadata_has_left_it() {
        for (restorable_ms, keys, expected) in [
            (99, &[NEW][..], MasterKeyState::Needed),
            (150, &[OLD, NEW], MasterKeyState::Needed),
            (150, &[NEW], MasterKeyState::Unused),
        ] {
            let metadata = MetaBackup {
                stored_bytes: 1,
                restorable_ms,
                master_keys: keys.iter().map(|key| key.to_u64()).collect(),
                ..MetaBackup::default()
            };
            assert_eq!(old_key(Some(&metadata), None).state, expected);
        }
        assert_eq!(old_key(None, None).state, MasterKeyState::Unused);
    }

    #[test]
    fn key_is_needed_until_a_full_backup_is_known_to_work_without_it() {
        for backup in [full(&[], &[]), full(&[NEW, OLD], &[])] {
            assert_eq!(old_key(None, Some(&backup)).state, MasterKeyState::Needed);
        }
        let key = old_key(None, Some(&full(&[NEW], &[OLD])));
        assert_eq!(key.state, MasterKeyState::Needed);
        assert!(key.note.contains("older backups"), "{}", key.note);
        assert_eq!(key.needed_at.len(), 1);
    }

    #[test]
    fn key_is_needed_while_the_places_are_unknown() {
        let mut keys = [status(OLD, MasterKeyState::Unused)];
        Backups::default().hold_keys(&mut keys, &UnusedKeys::default(), 0);
        assert_eq!(keys[0].state, MasterKeyState::Needed);
    }

    #[test]
    fn only_the_newest_backup_is_a_problem_without_its_key() {
        let keys = [
            status(NEW, MasterKeyState::Current),
            status(LOST, MasterKeyState::Missing),
        ];
        let count = |backup: FullBackup| {
            let backups = Backups {
                full: Some(&backup),
                ..Backups::default()
            };
            backups.check_keys(&keys).len()
        };
        assert_eq!(count(full(&[OLD], &[])), 1);
        assert_eq!(count(full(&[NEW, LOST], &[OLD])), 0);
    }
}
