//! `cairn admin key save-master`: writes the master keys from memory to a file.
//!
//! The process never writes a configured file by itself, whose medium may just be unmounted.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use cairn_admin::keys::{MasterKeySaver, SavedMasterKeys};

use super::file::{self, Content};
use super::{FILE, KeyLocation, LoadedKeys, create_private};
use crate::system::paths::canonical;

impl LoadedKeys {
    /// Returns the function of the admin API. A spare copy goes into `own_directory`.
    pub(crate) fn saver(&self, own_directory: Option<PathBuf>) -> MasterKeySaver {
        let keys = self.clone();
        Arc::new(move |is_spare| {
            let saved = keys.save(is_spare, own_directory.as_deref());
            saved.map_err(|error| format!("{error:#}"))
        })
    }

    /// Writes the keys to the configured file, or to a spare file in `own_directory`. Blocks.
    fn save(&self, is_spare: bool, own_directory: Option<&Path>) -> Result<SavedMasterKeys> {
        let path = match (&self.location, is_spare) {
            (KeyLocation::Fixed, _) => bail!(
                "this process has no key file: its master key comes from CAIRN_MASTER_KEY or from a pipe"
            ),
            (_, true) => {
                let directory = own_directory
                    .context("this process has no directory of its own: use a metadata node")?;
                create_private(directory)?;
                file::with_suffix(&canonical(directory).join(FILE), ".spare")
            }
            (KeyLocation::File(path), false) => canonical(path),
            (KeyLocation::Directories(_), false) => bail!(
                "the server writes {FILE} in its directories by itself: add --spare for a copy in its state directory"
            ),
        };
        let keys = self.ring.keys();
        let mut former = None;
        if Content::read(&path).keys() != keys {
            let advice = if is_spare {
                ""
            } else {
                "; mount or create its directory, or add --spare"
            };
            former = file::replace(&path, &keys).map_err(|error| anyhow!("{error:#}{advice}"))?;
            tracing::info!(path = %path.display(), "saved the master key on request");
        }
        Ok(SavedMasterKeys {
            path: path.display().to_string(),
            master_keys: keys.iter().map(|key| key.id().to_string()).collect(),
            former_file: former.map(|former| former.display().to_string()),
        })
    }
}
