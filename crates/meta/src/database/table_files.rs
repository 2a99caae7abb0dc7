//! Adds rows to a group's tables as whole files.

use std::fs;
use std::path::PathBuf;

use bytes::Bytes;
use rocksdb::{IngestExternalFileOptions, SstFileWriter};

use super::{AccessError, Database, family_name};

impl Database {
    /// Durably adds keys and values to one generation of tables. The keys must ascend. Blocks for a few syncs.
    pub(crate) fn add_table_file(
        &self,
        group: u16,
        generation: u64,
        rows: &[(Bytes, Bytes)],
    ) -> Result<(), AccessError> {
        if rows.is_empty() {
            return Ok(());
        }
        let name = family_name(group, generation);
        let family = self
            .rocks
            .cf_handle(&name)
            .ok_or(AccessError::TablesGone { group })?;
        let (path, options) = (self.draft_path(&name), self.tuning().family_options(&name));
        let ingest = |may_link| {
            let mut options = IngestExternalFileOptions::default();
            options.set_move_files(may_link);
            self.rocks
                .ingest_external_file_cf_opts(&family, &options, vec![&path])
        };
        let add = || {
            let mut writer = SstFileWriter::create(&options);
            writer.open(&path)?;
            rows.iter()
                .try_for_each(|(key, value)| writer.put(key, value))?;
            writer.finish()?;
            // Some file systems have no hard links.
            ingest(true).or_else(|_| ingest(false))
        };
        // A draft that is left over may be a link to a file in use, so it must not be overwritten.
        self.remove_draft(&name)?;
        let added = add();
        self.remove_draft(&name)?;
        Ok(added?)
    }

    /// Removes the file that was being written for a column family, if there is one.
    pub(super) fn remove_draft(&self, family: &str) -> Result<(), AccessError> {
        match fs::remove_file(self.draft_path(family)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(AccessError::Draft(error))
            }
            _ => Ok(()),
        }
    }

    fn draft_path(&self, family: &str) -> PathBuf {
        self.rocks.path().join(format!("{family}.draft"))
    }
}
