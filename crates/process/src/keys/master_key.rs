//! Loads or generates the cluster's master keys: one, or several during a rotation.
//!
//! The keys are in `CAIRN_MASTER_KEY` or in the file `cluster.master_key_file`. If neither is configured,
//! a single server generates a key. It stores the key as `D/master.key` beside each metadata replica (`D/meta`),
//! so that the key survives as long as the metadata does. `cairn serve` also creates a configured file.

mod copies;
mod file;
mod reload;
mod save;
mod stored;

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_machine::directories::{Directories, Directory};
use anyhow::{Context, Result, anyhow, bail};
use cairn_admin::master_key::{SecretCounts, UnreadableKeys};
use cairn_client::Identities;
use cairn_config::{Config, Environment, RootKeys};
use cairn_crypto::{KeyRing, MasterKey, parse_keys};
use cairn_runtime::Mutex;
use cairn_types::encryption::ClusterKey;

use crate::system::paths::canonical;
use crate::keys::file_modes::KeyFiles;

use copies::Copies;
use file::Content;
use stored::StoredCopies;

/// File name of the key in a directory of a single server.
pub(crate) const FILE: &str = "master.key";

/// Environment variable with the key, without the prefix `CAIRN_`.
const VARIABLE: &str = "MASTER_KEY";

/// Secret keys of a process.
#[derive(Debug, Clone)]
pub(crate) struct Secrets {
    pub(crate) root: RootKeys,
    /// Keys that encrypt users' secret keys and the cluster keys. Without them, users with access keys can be
    /// neither stored nor authenticated, and objects are not encrypted by default.
    pub(crate) master_key: Option<LoadedKeys>,
    /// Files whose modes the status checks.
    pub(crate) key_files: KeyFiles,
    /// Files that should contain the master key, but do not exist yet.
    missing_key_files: Vec<PathBuf>,
    /// Configured file or variable that has the master key, or is to get it.
    source: Option<PathBuf>,
    /// Copies that the start has found in the directories.
    stored: StoredCopies,
    /// Whether the loaded keys were configured, and not taken from those copies or generated.
    is_configured: bool,
}

/// Master keys of a process, with their source.
#[derive(Debug, Clone)]
pub(crate) struct LoadedKeys {
    pub(crate) ring: KeyRing,
    place: Place,
    /// Reason why a restart would not find these keys.
    error: Arc<Mutex<Option<String>>>,
}

/// Place from which the master keys are reloaded.
#[derive(Debug, Clone)]
enum Place {
    /// The environment or a pipe, which cannot be read again.
    Fixed,
    /// The configured file. Its links are not resolved, because Kubernetes replaces them.
    File(PathBuf),
    /// The directories of a single server.
    Directories(Arc<Copies>),
}

impl Secrets {
    /// Reads the configured master key, if there is one. Blocks if the key is in a file.
    ///
    /// # Errors
    /// When the configured key is invalid or cannot be read.
    pub(crate) fn configured(
        root: RootKeys,
        config: &Config,
        environment: &Environment,
    ) -> Result<Self> {
        let file = &config.cluster.master_key_file;
        let file = (!file.as_os_str().is_empty()).then(|| canonical(file));
        let variable = environment
            .get(VARIABLE)
            .map(|_| PathBuf::from("CAIRN_MASTER_KEY"));
        let is_missing = file
            .as_ref()
            .is_some_and(|file| matches!(file.try_exists(), Ok(false)));
        let master_key = if config.is_for_real_data && is_missing && variable.is_none() {
            None
        } else {
            configured_keys(config, environment)?
        };
        Ok(Self {
            key_files: KeyFiles::of(&root, config, environment),
            root,
            is_configured: master_key.is_some(),
            master_key,
            stored: StoredCopies::default(),
            missing_key_files: Vec::new(),
            source: file.or(variable),
        })
    }

    /// Ensures that there is a master key. Uses the configured keys or all that are stored in the directories, or
    /// else generates one. Blocks, but writes nothing: see `choose_master_key` and `store_master_key`.
    ///
    /// # Errors
    /// When the key is in the directories, and none of its copies can be read.
    pub(crate) fn with_stored_key(mut self, directories: &Directories) -> Result<Self> {
        let files = directories.responsive();
        self.stored = StoredCopies::read(files.map(|one| (one.path.join(FILE), one.is_present())));
        // A configured key is not written to the directories: the operator keeps it.
        if self.is_configured {
            return Ok(self);
        }
        let mut keys = self.stored.all_keys()?;
        let is_new = keys.is_empty();
        if is_new {
            keys.push(MasterKey::generate());
        }
        if let Some(file) = &self.source {
            let mut away = directories.expected().filter(|one| !one.is_present());
            if is_new || away.all(|one| !file.starts_with(&one.path)) {
                self.missing_key_files = vec![file.clone()];
            }
            self.master_key = Some(LoadedKeys::new(keys, Place::File(file.clone())));
            return Ok(self);
        }
        if is_new {
            let known = directories.replicas.iter().map(|(_, replica)| replica);
            let replicas = known.chain(&directories.damaged).chain(&directories.vacant);
            self.missing_key_files = replicas.map(|replica| key_path(replica)).collect();
        }
        self.master_key = Some(LoadedKeys::new(keys, Place::Directories(Arc::default())));
        Ok(self)
    }

    /// Narrows the keys from the directories down to those of the copy that fits the stored `secrets`.
    ///
    /// # Errors
    /// When the keys are configured, and lack a needed one that a directory has.
    pub(crate) fn choose_master_key(&self, secrets: &SecretCounts) -> Result<()> {
        let Some(ring) = self.ring() else {
            return Ok(());
        };
        if !self.is_configured {
            if let Some(keys) = self.stored.choose(secrets) {
                ring.replace(keys);
            }
        } else if let Some(path) = self.stored.needed_besides(&ring.keys(), secrets) {
            bail!(
                "the configured master key differs from {}, which may have encrypted objects and users' secret keys: \
                 add the lines of that file to the configured key, or configure no key at all",
                path.display()
            );
        }
        Ok(())
    }

    /// Returns the master keys, if there are any.
    pub(crate) fn ring(&self) -> Option<&KeyRing> {
        self.master_key.as_ref().map(|loaded| &loaded.ring)
    }

    /// Checks the master key against the stored access keys and cluster keys. Any master key passes if
    /// `replaces_lost` is set.
    ///
    /// # Errors
    /// When there are such keys, and the master key decrypts none of them.
    pub(crate) fn check_master_key(
        &self,
        identities: &Identities,
        cluster_keys: &[ClusterKey],
        replaces_lost: bool,
    ) -> Result<()> {
        match UnreadableKeys::of_wrong_key(self.ring(), identities, cluster_keys) {
            Some(unreadable) if !replaces_lost => bail!(
                "this server {unreadable}: {}; if the key is lost for good, set cluster.replace_lost_master_key",
                self.remedy_for_wrong_key()
            ),
            _ => Ok(()),
        }
    }

    fn remedy_for_wrong_key(&self) -> String {
        match &self.source {
            Some(file) if self.missing_key_files.contains(file) => format!(
                "{} does not exist; restore that file, or correct --master-key-file (cluster.master_key_file)",
                file.display()
            ),
            _ => "restore the file master.key, or set cluster.master_key_file or CAIRN_MASTER_KEY to that key"
                .to_owned(),
        }
    }

    /// Writes a generated master key to its files, and creates a configured file that is missing. Blocks, with a
    /// sync for each file.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub(crate) fn store_master_key(&self) -> Result<()> {
        let keys = self.ring().map(KeyRing::keys).unwrap_or_default();
        let Some(key) = keys.first() else {
            return Ok(());
        };
        for path in &self.missing_key_files {
            if let Some(directory) = path.parent().filter(|_| self.source.is_some()) {
                create_private(directory)?;
            }
            file::replace(path, &keys)?;
            tracing::info!(path = %path.display(), key = %key.id(), "stored the master key");
        }
        Ok(())
    }

    /// Stores the master key in a directory that gets a replica, unless the key is kept apart. Blocks.
    pub(crate) fn copy_master_key_to(&self, directory: &Path) -> Result<()> {
        match (self.copies(), self.ring()) {
            (Some(copies), Some(ring)) => copies.provide(directory, ring),
            _ => Ok(()),
        }
    }

    /// Reads the key file in a present directory, and returns whether it has the keys in use. Unless the key is
    /// kept apart, also repairs the file if `may_write`. Blocks.
    pub(crate) fn tend_master_key_in(&self, directory: &Directory, may_write: bool) -> bool {
        let Some(loaded) = &self.master_key else {
            return false;
        };
        let path = &directory.path;
        let keys = loaded.ring.keys();
        let Some(copies) = self.copies().filter(|_| may_write && !directory.is_removed) else {
            let is_source = self
                .source
                .as_ref()
                .is_some_and(|file| file.starts_with(path));
            let first = keys.get(..1).unwrap_or_default();
            return (is_source && self.master_key_error().is_none())
                || Content::read(&path.join(FILE)).has_all(first);
        };
        let is_mounted = || {
            let found = directory.read_again();
            found.is_some_and(|found| found.is_same_as(directory))
        };
        copies.tend(path, &loaded.ring, directory.replica.is_some(), is_mounted)
    }

    /// Forgets the key files in the directories that are away.
    pub(crate) fn forget_absent_copies(&self, is_present: impl Fn(&Path) -> bool) {
        if let Some(copies) = self.copies() {
            copies.retain(is_present);
        }
    }

    /// Returns the message for an operator about the key file in a directory.
    pub(crate) fn master_key_warning(&self, directory: &Path) -> Option<String> {
        self.copies()?.warning(directory)
    }

    /// Returns the reason why a restart would not find the master keys in use.
    pub(crate) fn master_key_error(&self) -> Option<String> {
        self.master_key.as_ref()?.error.lock().clone()
    }

    fn copies(&self) -> Option<&Copies> {
        match &self.master_key.as_ref()?.place {
            Place::Directories(copies) => Some(copies),
            Place::Fixed | Place::File(_) => None,
        }
    }

    /// Returns the configured file or variable with the master key.
    pub(crate) fn master_key_source(&self) -> Option<String> {
        self.source
            .as_ref()
            .map(|source| source.display().to_string())
    }
}

impl LoadedKeys {
    fn new(keys: Vec<MasterKey>, place: Place) -> Self {
        Self {
            ring: KeyRing::new(keys),
            place,
            error: Arc::default(),
        }
    }
}

/// Returns the advice for a process whose key file is unusable. `options` select that process in `cairn admin`.
pub(crate) fn remedy_for_key_file(options: &str) -> String {
    format!(
        "do not stop it, because it has the key in memory: put the right file back, or run `cairn admin key \
         save-master{options}`"
    )
}

/// Returns the configured keys together with all those beside `disks`; `None` if there are none. Blocks.
pub(crate) fn existing_keys(
    config: &Config,
    environment: &Environment,
    disks: &[PathBuf],
) -> Result<Option<KeyRing>> {
    let stored = StoredCopies::read(disks.iter().map(|disk| (key_path(disk), true))).all_keys();
    let keys = match configured_keys(config, environment)? {
        Some(loaded) => [loaded.ring.keys(), stored.unwrap_or_default()].concat(),
        None => stored?,
    };
    Ok((!keys.is_empty()).then(|| KeyRing::new(keys)))
}

fn configured_keys(config: &Config, environment: &Environment) -> Result<Option<LoadedKeys>> {
    let file = &config.cluster.master_key_file;
    Ok(
        match (environment.get(VARIABLE), file.as_os_str().is_empty()) {
            (Some(_), false) => bail!(
                "CAIRN_MASTER_KEY and cluster.master_key_file are both set: remove one of them"
            ),
            (Some(value), true) => {
                let invalid =
                    |error| anyhow!("invalid environment variable CAIRN_MASTER_KEY: {error}");
                let keys = parse_keys(value).map_err(invalid)?;
                Some(LoadedKeys::new(keys, Place::Fixed))
            }
            (None, false) => {
                let keys = Content::read(file)
                    .into_keys(file)
                    .map_err(|reason| anyhow!(reason))?;
                let place = if file.is_file() {
                    Place::File(std::path::absolute(file)?)
                } else {
                    Place::Fixed
                };
                Some(LoadedKeys::new(keys, place))
            }
            (None, true) => None,
        },
    )
}

/// Returns the path of the key in the directory that contains a disk or a replica.
fn key_path(part: &Path) -> PathBuf {
    part.with_file_name(FILE)
}

/// Creates a directory and its missing parents, accessible by their owner only. Blocks.
fn create_private(directory: &Path) -> Result<()> {
    let created = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory);
    created.with_context(|| format!("cannot create {} for the master key", directory.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use cairn_config::Aliases;

    fn secrets(config: &Config, variables: &[(&str, &str)]) -> Result<Secrets> {
        let environment = Environment::from_pairs(variables);
        let root = RootKeys::of_dev(config, &environment, &Aliases::default()).unwrap();
        Secrets::configured(root, config, &environment)
    }

    fn master_key(paths: &[PathBuf], variables: &[(&str, &str)]) -> Result<Vec<MasterKey>> {
        let directories = Directories::at(paths).unwrap();
        let secrets = secrets(&Config::default(), variables)?;
        let secrets = secrets.with_stored_key(&directories)?;
        secrets.choose_master_key(&SecretCounts::new())?;
        secrets.store_master_key()?;
        Ok(secrets.ring().unwrap().keys())
    }

    #[test]
    fn key_comes_from_a_variable_or_a_file_but_not_both() {
        let text = "0f".repeat(32);
        let root = tempfile::tempdir().unwrap();
        let mut config = Config::default();
        let keys = |config: &Config, variables: &[(&str, &str)]| {
            secrets(config, variables)
                .unwrap()
                .ring()
                .map(KeyRing::keys)
        };
        assert_eq!(keys(&config, &[]), None);
        let variable = [("CAIRN_MASTER_KEY", &*text)];
        let key = MasterKey::parse(&text).unwrap();
        assert_eq!(keys(&config, &variable), Some(vec![key.clone()]));
        config.cluster.master_key_file = root.path().join("key");
        fs::write(root.path().join("key"), format!("{text}\n")).unwrap();
        assert_eq!(keys(&config, &[]), Some(vec![key]));
        let twice = secrets(&config, &variable).unwrap_err().to_string();
        assert!(twice.contains("are both set"), "{twice}");
        fs::write(root.path().join("key"), "swordfish").unwrap();
        let refused = secrets(&config, &[]).unwrap_err().to_string();
        assert!(!refused.contains("swordfish"), "{refused}");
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
