//! The master key in the directories of a single server, which keeps a copy beside each metadata replica unless
//! the key is configured.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Result;
use cairn_crypto::MasterKey;
use cairn_master_key::SecretCounts;

use super::copies::Copies;
use super::file::Content;
use super::stored::StoredCopies;
use super::{FILE, KeyLocation, LoadedKeys, Secrets, key_path};
use crate::refusal::RefusalCause;

/// Directories of a single server at its start.
#[derive(Debug)]
pub struct KeyDirectories {
    /// Directories that can be read, each with whether the server uses it.
    pub responsive: Vec<(PathBuf, bool)>,
    /// Directories that the server waits for. No configured key file is created in them.
    pub away: Vec<PathBuf>,
    /// Paths of the existing and the future metadata replicas, beside which a generated key is stored.
    pub replicas: Vec<PathBuf>,
}

/// Changes that the server may make to the key file in a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyFileAccess {
    /// The file is only read.
    Read,
    /// An existing file is repaired, but a missing one is not created.
    Repair,
    /// The file is repaired or created, because the directory has a metadata replica.
    Create,
}

impl Secrets {
    /// Ensures that there is a master key. Uses the configured keys or all that are stored in the directories, or
    /// else generates one. Blocks, but writes nothing: see `choose_master_key` and `store_master_key`.
    ///
    /// # Errors
    /// When the key is in the directories, and none of its copies can be read.
    pub fn with_stored_key(mut self, directories: &KeyDirectories) -> Result<Self> {
        let files = directories.responsive.iter();
        self.stored =
            StoredCopies::read(files.map(|(path, is_in_use)| (path.join(FILE), *is_in_use)));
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
            let mut away = directories.away.iter();
            if is_new || away.all(|path| !file.starts_with(path)) {
                self.missing_key_files = vec![file.clone()];
            }
            self.master_key = Some(LoadedKeys::new(keys, KeyLocation::File(file.clone())));
            return Ok(self);
        }
        if is_new {
            let replicas = directories.replicas.iter();
            self.missing_key_files = replicas.map(|replica| key_path(replica)).collect();
        }
        self.master_key = Some(LoadedKeys::new(
            keys,
            KeyLocation::Directories(Arc::default()),
        ));
        Ok(self)
    }

    /// Narrows the keys from the directories down to those of the copy that fits the stored `secrets`.
    ///
    /// # Errors
    /// When the keys are configured, and lack a needed one that a directory has.
    pub fn choose_master_key(&self, secrets: &SecretCounts) -> Result<()> {
        let Some(ring) = self.ring() else {
            return Ok(());
        };
        if !self.is_configured {
            if let Some(keys) = self.stored.choose(secrets) {
                ring.replace(keys);
            }
        } else if let Some(path) = self.stored.needed_besides(&ring.keys(), secrets) {
            let message = format!(
                "the configured master key differs from {}, which may have encrypted objects and users' secret keys: \
                 add the lines of that file to the configured key, or configure no key at all",
                path.display()
            );
            return Err(RefusalCause::MasterKey.error(message));
        }
        Ok(())
    }

    /// Stores the master key in a directory that gets a replica, unless a setting names another place. Blocks.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn copy_master_key_to(&self, directory: &Path) -> Result<()> {
        match (self.copies(), self.ring()) {
            (Some(copies), Some(ring)) => copies.provide(directory, ring),
            _ => Ok(()),
        }
    }

    /// Reads the key file in a present directory, and returns whether it has the keys in use. Unless a setting
    /// names another place for the key, also writes the file as `access` allows. `is_mounted` is called right before a
    /// write, and can prevent it. Blocks.
    pub fn tend_master_key_in(
        &self,
        path: &Path,
        access: KeyFileAccess,
        is_mounted: impl Fn() -> bool,
    ) -> bool {
        let Some(loaded) = &self.master_key else {
            return false;
        };
        let keys = loaded.ring.keys();
        let Some(copies) = self.copies().filter(|_| access != KeyFileAccess::Read) else {
            let is_source = self
                .source
                .as_ref()
                .is_some_and(|file| file.starts_with(path));
            let first = keys.get(..1).unwrap_or_default();
            return (is_source && self.master_key_error().is_none())
                || Content::read(&path.join(FILE)).has_all(first);
        };
        copies.tend(
            path,
            &loaded.ring,
            access == KeyFileAccess::Create,
            is_mounted,
        )
    }

    /// Forgets the key files in the directories that are away.
    pub fn forget_absent_copies(&self, is_present: impl Fn(&Path) -> bool) {
        if let Some(copies) = self.copies() {
            copies.retain(is_present);
        }
    }

    /// Returns the message for an operator about the key file in a directory.
    pub fn master_key_warning(&self, directory: &Path) -> Option<String> {
        self.copies()?.warning(directory)
    }

    fn copies(&self) -> Option<&Copies> {
        match &self.master_key.as_ref()?.location {
            KeyLocation::Directories(copies) => Some(copies),
            KeyLocation::Fixed | KeyLocation::File(_) => None,
        }
    }
}
