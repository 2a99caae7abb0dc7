//! Describes the directories to the code that keeps copies of the master key in them.

use cairn_startup::keys::master_key::Secrets;
use cairn_startup::keys::master_key::directories::{KeyDirectories, KeyFileAccess};

use super::{Directories, Directory};

impl Directories {
    /// Returns the places at which the start looks for the master key, and stores a new one.
    pub(crate) fn for_master_key(&self) -> KeyDirectories {
        let responsive = self
            .responsive()
            .map(|one| (one.path.clone(), one.is_present()));
        let away = self.expected().filter(|one| !one.is_present());
        let existing = self.replicas.iter().map(|(_, replica)| replica);
        let replicas = existing.chain(&self.damaged).chain(&self.vacant);
        KeyDirectories {
            responsive: responsive.collect(),
            away: away.map(|one| one.path.clone()).collect(),
            replicas: replicas.cloned().collect(),
        }
    }
}

impl Directory {
    /// Returns whether this present directory has the master keys in use. If `may_write`, first repairs its copy.
    /// Blocks.
    pub(crate) fn tend_master_key(&self, secrets: &Secrets, may_write: bool) -> bool {
        let access = if !may_write || self.is_removed {
            KeyFileAccess::Read
        } else if self.replica.is_some() {
            KeyFileAccess::Create
        } else {
            KeyFileAccess::Repair
        };
        let is_mounted = || {
            self.read_again()
                .is_some_and(|found| found.is_same_as(self))
        };
        secrets.tend_master_key_in(&self.path, access, is_mounted)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use std::path::PathBuf;

    use anyhow::Result;
    use cairn_config::{Aliases, Config, Environment, RootKeys};
    use cairn_crypto::MasterKey;
    use cairn_master_key::SecretCounts;
    use cairn_startup::keys::master_key::FILE;

    use super::*;

    fn master_key(paths: &[PathBuf], variables: &[(&str, &str)]) -> Result<Vec<MasterKey>> {
        let directories = Directories::at(paths).unwrap();
        let config = Config::default();
        let environment = Environment::from_pairs(variables);
        let root = RootKeys::of_dev(&config, &environment, &Aliases::default()).unwrap();
        let secrets = Secrets::configured(root, &config, &environment)?;
        let secrets = secrets.with_stored_key(&directories.for_master_key())?;
        secrets.choose_master_key(&SecretCounts::new())?;
        secrets.store_master_key()?;
        Ok(secrets.ring().unwrap().keys())
    }

    #[test]
    fn new_key_is_stored_beside_each_replica_and_survives_a_lost_directory() {
        let root = tempfile::tempdir().unwrap();
        let paths: Vec<PathBuf> = (1..=4).map(|n| root.path().join(n.to_string())).collect();
        let key = master_key(&paths, &[]).unwrap();
        let has_key = |path: &PathBuf| path.join(FILE).exists();
        assert_eq!(paths.iter().filter(|path| has_key(path)).count(), 4);
        let first = paths.iter().find(|path| has_key(path)).unwrap();
        let mode = fs::metadata(first.join(FILE)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        fs::remove_dir_all(first).unwrap();
        assert_eq!(master_key(&paths, &[]).unwrap(), key);
    }

    #[test]
    fn configured_keys_may_add_to_the_stored_one_and_are_not_stored() {
        let root = tempfile::tempdir().unwrap();
        let paths = vec![root.path().to_owned()];
        let stored = master_key(&paths, &[]).unwrap();
        let both = format!("{},{}", "0f".repeat(32), stored[0].to_text().expose());
        let keys = master_key(&paths, &[("CAIRN_MASTER_KEY", &both)]).unwrap();
        assert_eq!(keys[1..], stored);
        assert_eq!(master_key(&paths, &[]).unwrap(), stored);
    }

    #[test]
    fn start_needs_one_usable_copy_and_refuses_another_configured_key() {
        let root = tempfile::tempdir().unwrap();
        let paths = vec![root.path().join("a"), root.path().join("b")];
        let key = master_key(&paths, &[]).unwrap();
        let other = [("CAIRN_MASTER_KEY", &*"0f".repeat(32))];
        let error = master_key(&paths, &other).unwrap_err().to_string();
        assert!(error.contains("configured master key differs"), "{error}");
        fs::write(paths[0].join(FILE), "0f").unwrap();
        assert_eq!(master_key(&paths, &[]).unwrap(), key);
        fs::write(paths[1].join(FILE), "").unwrap();
        let error = master_key(&paths, &[]).unwrap_err().to_string();
        assert!(error.contains("invalid master key file"), "{error}");
    }
}
