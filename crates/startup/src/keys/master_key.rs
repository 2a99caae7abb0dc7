//! Loads or generates the cluster's master keys: one, or several during a rotation.
//!
//! The keys are in `CAIRN_MASTER_KEY` or in the file `cluster.master_key_file`. If neither is configured,
//! a single server generates a key. It stores the key as `D/master.key` beside each metadata replica (`D/meta`),
//! so that the key survives as long as the metadata does. `cairn serve` also creates a configured file.

mod copies;
pub mod directories;
mod file;
mod reload;
mod save;
mod stored;

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use cairn_cluster_client::Identities;
use cairn_config::{Config, Environment, RootKeys};
use cairn_crypto::{KeyRing, MasterKey, parse_keys};
use cairn_master_key::UnreadableKeys;
use cairn_runtime::Mutex;
use cairn_types::encryption::ClusterKey;

use crate::keys::file_modes::KeyFiles;
use crate::refusal::RefusalCause;
use crate::system::paths::canonical;

use copies::Copies;
use file::Content;
use stored::StoredCopies;

/// File name of the key in a directory of a single server.
pub const FILE: &str = "master.key";

/// Environment variable with the key, without the prefix `CAIRN_`.
const VARIABLE: &str = "MASTER_KEY";

/// Root keys and master keys of a process. Clones share the master keys.
#[derive(Debug, Clone)]
pub struct Secrets {
    /// Access keys of the root user, with their secret keys.
    pub root: RootKeys,
    /// Keys that encrypt users' secret keys and the cluster keys. Without a master key, users with access keys can be
    /// neither stored nor authenticated, and no object can be encrypted.
    pub master_key: Option<LoadedKeys>,
    /// Files whose modes the status checks.
    pub(crate) key_files: KeyFiles,
    /// Files that should contain the master key, but do not exist yet.
    missing_key_files: Vec<PathBuf>,
    /// Configured file or variable that has the master key, or is to get it.
    source: Option<PathBuf>,
    /// Copies of the key file that the start has found in the directories.
    stored: StoredCopies,
    /// Whether the loaded keys were configured, and neither found in the directories nor generated.
    is_configured: bool,
}

/// Master keys of a process, with their source.
#[derive(Debug, Clone)]
pub struct LoadedKeys {
    /// Keys in use, the one for new secrets first. A reload replaces them in all clones.
    pub ring: KeyRing,
    location: KeyLocation,
    /// Reason why a restart would not find these keys.
    error: Arc<Mutex<Option<String>>>,
}

/// Location from which the master keys are reloaded.
#[derive(Debug, Clone)]
enum KeyLocation {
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
    pub fn configured(root: RootKeys, config: &Config, environment: &Environment) -> Result<Self> {
        let file = &config.cluster.master_key_file;
        let file = (!file.as_os_str().is_empty()).then(|| canonical(file));
        let variable = environment
            .get(VARIABLE)
            .map(|_| PathBuf::from("CAIRN_MASTER_KEY"));
        let is_missing = file
            .as_ref()
            .is_some_and(|file| matches!(file.try_exists(), Ok(false)));
        let master_key =
            if config.mode().creates_master_key_file() && is_missing && variable.is_none() {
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

    /// Returns the master keys, if there are any.
    pub fn ring(&self) -> Option<&KeyRing> {
        self.master_key.as_ref().map(|loaded| &loaded.ring)
    }

    /// Checks the master key against the stored access keys and cluster keys. Any master key passes if
    /// `replaces_lost` is set.
    ///
    /// # Errors
    /// When there are such keys, and the master key decrypts none of them.
    pub fn check_master_key(
        &self,
        identities: &Identities,
        cluster_keys: &[ClusterKey],
        replaces_lost: bool,
    ) -> Result<()> {
        match UnreadableKeys::of_wrong_key(self.ring(), identities, cluster_keys) {
            Some(unreadable) if !replaces_lost => {
                let message = format!(
                    "this server {unreadable}: {}; if the key is lost for good, run `cairn recover --key-is-lost`, or in a cluster set \
                 cluster.replace_lost_master_key",
                    self.remedy_for_wrong_key()
                );
                Err(RefusalCause::MasterKey.error(message))
            }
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
    pub fn store_master_key(&self) -> Result<()> {
        let keys = self.ring().map_or_default(KeyRing::keys);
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

    /// Returns the reason why a restart would not find the master keys in use.
    fn master_key_error(&self) -> Option<String> {
        self.master_key.as_ref()?.error.lock().clone()
    }

    /// Returns the configured file or variable with the master key.
    pub fn master_key_source(&self) -> Option<String> {
        self.source
            .as_ref()
            .map(|source| source.display().to_string())
    }
}

impl LoadedKeys {
    fn new(keys: Vec<MasterKey>, location: KeyLocation) -> Self {
        Self {
            ring: KeyRing::new(keys),
            location,
            error: Arc::default(),
        }
    }
}

/// Returns the advice for a process whose key file is unusable. `options` select that process in `cairn admin`.
pub fn remedy_for_key_file(options: &str) -> String {
    format!(
        "do not stop it, because it has the key in memory: put the right file back, or run `cairn admin key \
         save-master{options}`"
    )
}

/// Returns the configured keys together with all those beside `disks`; `None` if there are none. Blocks.
///
/// # Errors
/// When the configured keys are invalid, or if there are none and all copies beside the disks are unusable.
pub fn existing_keys(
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

/// Reads the keys in a file. Blocks.
///
/// # Errors
/// When the file is missing, unreadable or invalid.
pub fn read_key_file(path: &Path) -> Result<Vec<MasterKey>> {
    let keys = Content::read(path).into_keys(path);
    keys.map_err(|reason| RefusalCause::MasterKey.error(reason))
}

/// Writes keys to a file. A present file that may have other keys gets a new name, which is returned. Blocks.
///
/// # Errors
/// When the file is a link, or cannot be written.
pub fn write_key_file(path: &Path, keys: &[MasterKey]) -> Result<Option<PathBuf>> {
    create_private(&path.with_file_name(""))?;
    file::replace(path, keys)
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
                Some(LoadedKeys::new(keys, KeyLocation::Fixed))
            }
            (None, false) => {
                let keys = read_key_file(file)?;
                let location = if file.is_file() {
                    KeyLocation::File(std::path::absolute(file)?)
                } else {
                    KeyLocation::Fixed
                };
                Some(LoadedKeys::new(keys, location))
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

    use super::*;
    use cairn_config::Aliases;

    fn secrets(config: &Config, variables: &[(&str, &str)]) -> Result<Secrets> {
        let environment = Environment::from_pairs(variables);
        let root = RootKeys::of_dev(config, &environment, &Aliases::default()).unwrap();
        Secrets::configured(root, config, &environment)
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
}
