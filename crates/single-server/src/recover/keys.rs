//! The master keys that a recovery works with.

use std::path::PathBuf;

use anyhow::Result;
use cairn_crypto::package::sealed_under;
use cairn_crypto::{KeyId, KeyRing, MasterKey};
use cairn_startup::keys::master_key::{FILE, existing_keys, read_key_file, write_key_file};

use super::server::Server;
use crate::directories::DISK;

/// Keys that the server is going to have.
#[derive(Clone)]
pub(super) struct MasterKeys {
    pub(super) ring: Option<KeyRing>,
    /// Key file of the service with its new content, if it lacks keys of the operator's copy.
    pub(super) replacement: Option<(PathBuf, Vec<MasterKey>)>,
    /// Keys of the present file that the replacement lacks.
    displaced: Vec<KeyId>,
}

impl MasterKeys {
    /// Reads the keys in the settings and in `directories`. Unusable files count as empty. Blocks.
    pub(super) fn find(server: &Server<'_>, directories: &[PathBuf]) -> Self {
        let mut config = server.config.clone();
        let mut file = std::mem::take(&mut config.cluster.master_key_file);
        if let Some(first) = directories.first().filter(|_| file.as_os_str().is_empty()) {
            file = first.join(FILE);
        }
        let present = read_key_file(&file).unwrap_or_default();
        let mut keys = merged(&present, server.key_copy.as_deref().unwrap_or_default());
        let replacement = (keys != present).then(|| (file, keys.clone()));
        let gone = present.iter().filter(|key| !keys.contains(key));
        let displaced = gone.map(MasterKey::id).collect();
        let disks: Vec<_> = directories.iter().map(|path| path.join(DISK)).collect();
        let others = existing_keys(&config, &server.environment, &disks);
        for key in others.ok().flatten().iter().flat_map(KeyRing::keys) {
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        let ring = (!keys.is_empty()).then(|| KeyRing::new(keys));
        Self {
            ring,
            replacement,
            displaced,
        }
    }

    /// Whether the replacement would take away the key of a sealed secret.
    pub(super) fn displace_key_of(&self, sealed: &[u8]) -> bool {
        sealed_under(sealed).is_some_and(|id| self.displaced.contains(&id))
    }

    /// Writes the replacement, if there is one. Returns the new name of the former file. Blocks.
    pub(super) fn put_in_place(&self) -> Result<Option<PathBuf>> {
        let replacement = self.replacement.as_ref();
        replacement.map_or(Ok(None), |(file, keys)| write_key_file(file, keys))
    }
}

/// Returns the content of a key file after the operator's `copy` has joined the `present` keys.
///
/// The first key seals new secrets. So the keys of another store go, because the operator may have no copy of them.
fn merged(present: &[MasterKey], copy: &[MasterKey]) -> Vec<MasterKey> {
    if !copy.is_empty() && !copy.iter().any(|key| present.contains(key)) {
        return copy.to_vec();
    }
    let lacking = copy.iter().filter(|key| !present.contains(key));
    present.iter().chain(lacking).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_extends_the_keys_of_its_store_and_replaces_others() {
        let keys = [(); 3].map(|()| MasterKey::generate());
        let pick = |indexes: &[usize]| -> Vec<MasterKey> {
            indexes.iter().map(|index| keys[*index].clone()).collect()
        };
        let cases: [[&[usize]; 3]; 5] = [
            [&[0], &[], &[0]],
            [&[], &[1], &[1]],
            [&[0], &[1], &[1]],
            [&[0, 1], &[1], &[0, 1]],
            [&[0, 1], &[1, 2], &[0, 1, 2]],
        ];
        for [present, copy, result] in cases {
            assert_eq!(merged(&pick(present), &pick(copy)), pick(result));
        }
    }
}
