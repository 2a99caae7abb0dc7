//! Loads or generates the cluster's master keys: one, or several during a rotation.
//!
//! The keys are in `CAIRN_MASTER_KEY` or in the file `cluster.master_key_file`. If neither is configured,
//! a single server generates a key. It stores the key as `D/master.key` beside each metadata replica (`D/meta`),
//! so that the key survives as long as the metadata does. `cairn serve` also creates a configured file.

mod reload;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail, ensure};
use cairn_admin::master_key::UnreadableKeys;
use cairn_client::Identities;
use cairn_config::{Config, Environment, RootKeys, atomic_file};
use cairn_crypto::{KeyRing, MasterKey, parse_keys};
use cairn_runtime::{Mutex, text};
use cairn_types::encryption::ClusterKey;

use crate::directories::{Directories, canonical};

/// File name of the key in a directory of `cairn dev`.
const FILE: &str = "master.key";

/// Environment variable with the key, without the prefix `CAIRN_`.
const VARIABLE: &str = "MASTER_KEY";

/// Maximum length of a key file in bytes.
const LEN_MAX: u64 = 4096;

/// Secret keys of a process.
#[derive(Debug, Clone)]
pub(crate) struct Secrets {
    pub(crate) root: RootKeys,
    /// Keys that encrypt users' secret keys and the cluster keys. Without them, users with access keys can be
    /// neither stored nor authenticated, and objects are not encrypted by default.
    pub(crate) master_key: Option<LoadedKeys>,
    /// Files that should contain the master key, but do not exist yet.
    missing_key_files: Vec<PathBuf>,
    /// Configured file or variable that has the master key, or is to get it.
    source: Option<PathBuf>,
}

/// Master keys of a process, with their source.
#[derive(Debug, Clone)]
pub(crate) struct LoadedKeys {
    pub(crate) ring: KeyRing,
    /// Files with equal contents that the keys are reloaded from; empty if the keys come from the
    /// environment.
    files: Arc<Mutex<Vec<PathBuf>>>,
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
            root,
            master_key,
            missing_key_files: Vec::new(),
            source: file.or(variable),
        })
    }

    /// Ensures that there is a master key. Uses the configured key or the one stored in the directories, or
    /// else generates one. Blocks, but writes nothing: see `store_master_key`.
    ///
    /// # Errors
    /// When there are different keys, or a file cannot be read.
    pub(crate) fn with_stored_key(mut self, directories: &Directories) -> Result<Self> {
        let mut files: Vec<PathBuf> = directories
            .responsive()
            .map(|one| one.path.join(FILE))
            .collect();
        let configured = self.ring().map(KeyRing::keys);
        let keys = match (configured, read_copies(&files)?) {
            (Some(configured), Some((path, stored))) => {
                // A rotation from the stored keys to configured ones begins with both in the configuration.
                ensure!(
                    stored.iter().all(|key| configured.contains(key)),
                    "the configured master key differs from {}, which may have encrypted objects and users' secret keys: \
                     configure the key from that file, or no key at all; after a completed rotation, delete that file",
                    path.display()
                );
                return Ok(self);
            }
            // A configured key is not written to the directories: the operator keeps it.
            (Some(_), None) => return Ok(self),
            (None, Some((_, keys))) => keys,
            (None, None) => vec![MasterKey::generate()],
        };
        if let Some(file) = &self.source {
            self.missing_key_files = vec![file.clone()];
            self.master_key = Some(LoadedKeys::new(keys, vec![file.clone()]));
            return Ok(self);
        }
        let known = directories.replicas.iter().map(|(_, replica)| replica);
        let replicas = known.chain(&directories.damaged).chain(&directories.vacant);
        let paths = replicas.map(|replica| key_path(replica));
        self.missing_key_files = paths.filter(|path| !path.exists()).collect();
        files.extend(self.missing_key_files.iter().cloned());
        self.master_key = Some(LoadedKeys::new(keys, files));
        Ok(self)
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

    /// Writes the master key to the files that should have it. Blocks, with a sync for each file.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub(crate) fn store_master_key(&self) -> Result<()> {
        let keys = self.ring().map(KeyRing::keys).unwrap_or_default();
        let Some(key) = keys.first() else {
            return Ok(());
        };
        for path in &self.missing_key_files {
            write(path, &keys).with_context(|| unusable(path))?;
            tracing::info!(path = %path.display(), key = %key.id(), "stored the master key");
        }
        Ok(())
    }

    /// Stores the master key in a directory that gets a replica, unless the key is kept apart. Blocks.
    pub(crate) fn copy_master_key_to(&self, directory: &Path) -> Result<()> {
        let (Some(loaded), None) = (&self.master_key, &self.source) else {
            return Ok(());
        };
        let path = directory.join(FILE);
        if !path.exists() {
            write(&path, &loaded.ring.keys()).with_context(|| unusable(&path))?;
        }
        let mut files = loaded.files.lock();
        if !files.contains(&path) {
            files.push(path);
        }
        Ok(())
    }

    /// Whether a directory has a file with the master key. Blocks.
    pub(crate) fn has_master_key_in(&self, directory: &Path) -> bool {
        directory.join(FILE).exists()
            || self
                .source
                .as_ref()
                .is_some_and(|file| file.starts_with(directory))
    }

    /// Returns the configured file or variable with the master key.
    pub(crate) fn master_key_source(&self) -> Option<String> {
        self.source
            .as_ref()
            .map(|source| source.display().to_string())
    }
}

impl LoadedKeys {
    fn new(keys: Vec<MasterKey>, files: Vec<PathBuf>) -> Self {
        let ring = KeyRing::new(keys);
        let files = Arc::new(Mutex::new(files));
        Self { ring, files }
    }
}

/// Returns the configured keys together with those beside `disks`; `None` if there are none. Blocks.
pub(crate) fn existing_keys(
    config: &Config,
    environment: &Environment,
    disks: &[PathBuf],
) -> Result<Option<KeyRing>> {
    let files: Vec<_> = disks.iter().map(|disk| key_path(disk)).collect();
    let configured = configured_keys(config, environment)?.map(|loaded| loaded.ring.keys());
    let stored = read_copies(&files)?.map(|(_, keys)| keys);
    let keys: Vec<_> = configured.into_iter().chain(stored).flatten().collect();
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
                Some(LoadedKeys::new(keys, Vec::new()))
            }
            (None, false) => Some(LoadedKeys::new(read(file)?, vec![file.clone()])),
            (None, true) => None,
        },
    )
}

/// Returns the path of the key in the directory that contains a disk or a replica.
fn key_path(part: &Path) -> PathBuf {
    part.with_file_name(FILE)
}

/// Reads those of `files` that exist, and checks that they are equal. Returns the first one with its keys;
/// `None` if none exists. Blocks.
fn read_copies(files: &[PathBuf]) -> Result<Option<(PathBuf, Vec<MasterKey>)>> {
    let mut existing = files.iter().filter(|path| path.exists());
    let Some(first) = existing.next() else {
        return Ok(None);
    };
    let keys = read(first)?;
    for second in existing {
        ensure!(
            read(second)? == keys,
            "{} and {} contain different master keys: leave out a directory that belongs to another server; otherwise \
             keep a copy of both files, and give both the same, right lines",
            first.display(),
            second.display()
        );
    }
    Ok(Some((first.clone(), keys)))
}

fn read(path: &Path) -> Result<Vec<MasterKey>> {
    let content = text::read_file(path, LEN_MAX).with_context(|| unusable(path))?;
    let invalid = |reason| anyhow!("invalid master key file {}: {reason}", path.display());
    parse_keys(&content).map_err(invalid)
}

fn unusable(path: &Path) -> String {
    format!("cannot use the master key file {}", path.display())
}

/// Writes keys atomically and durably, readable by its owner only.
fn write(path: &Path, keys: &[MasterKey]) -> io::Result<()> {
    let mut lines = String::new();
    for key in keys {
        lines.push_str(key.to_text().expose());
        lines.push('\n');
    }
    atomic_file::write(path, 0o600, &lines)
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
        assert!(has_key(first));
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
    fn different_keys_are_refused() {
        let root = tempfile::tempdir().unwrap();
        let paths = vec![root.path().join("a"), root.path().join("b")];
        master_key(&paths, &[]).unwrap();
        let other = [("CAIRN_MASTER_KEY", &*"0f".repeat(32))];
        let error = master_key(&paths, &other).unwrap_err().to_string();
        assert!(error.contains("configured master key differs"), "{error}");
        fs::write(paths[1].join(FILE), "0f".repeat(32)).unwrap();
        let error = master_key(&paths, &[]).unwrap_err().to_string();
        assert!(error.contains("contain different master keys"), "{error}");
    }
}
