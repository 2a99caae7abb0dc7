//! Adds rows to a group's tables as whole files.

use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;

use rocksdb::{IngestExternalFileOptions, Options, SstFileWriter};

use super::options::draft_options;
use super::{AccessError, Database, family_name};

/// Table file that is being written. Dropping the value removes the file, unless it was added to the tables.
pub(crate) struct TableDraft {
    writer: SstFileWriter<'static>,
    path: PathBuf,
    group: u16,
    generation: u64,
}

impl TableDraft {
    /// Appends a row. The keys must ascend.
    pub(crate) fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), AccessError> {
        Ok(self.writer.put(key, value)?)
    }

    pub(crate) fn len_bytes(&self) -> u64 {
        self.writer.file_size()
    }
}

impl Drop for TableDraft {
    fn drop(&mut self) {
        // The file is already gone if RocksDB has moved it.
        let _ = fs::remove_file(&self.path);
    }
}

impl Database {
    /// Begins a file for a generation of tables that is not in use yet. A generation has one draft at a time.
    pub(crate) fn begin_table_file(
        &self,
        group: u16,
        generation: u64,
    ) -> Result<TableDraft, AccessError> {
        static OPTIONS: LazyLock<Options> = LazyLock::new(draft_options);
        let name = family_name(group, generation);
        // A draft that is left over may be a link to a file in use, so it must not be overwritten.
        self.remove_draft(&name)?;
        let writer = SstFileWriter::create(&OPTIONS);
        let path = self.draft_path(&name);
        writer.open(&path)?;
        Ok(TableDraft {
            writer,
            path,
            group,
            generation,
        })
    }

    /// Durably adds a file with at least one row to its tables. Blocks for a few syncs.
    pub(crate) fn add_table_file(&self, mut draft: TableDraft) -> Result<(), AccessError> {
        let group = draft.group;
        let family = self
            .tables_family(group, draft.generation)
            .ok_or(AccessError::TablesGone { group })?;
        draft.writer.finish()?;
        let ingest = |may_link| {
            let mut options = IngestExternalFileOptions::default();
            options.set_move_files(may_link);
            // Nothing reads these tables yet. By default, any running query would give the file a sequence number,
            // and RocksDB would later rewrite the whole file to remove that number.
            options.set_snapshot_consistency(false);
            self.rocks
                .ingest_external_file_cf_opts(&family, &options, vec![&draft.path])
        };
        // Some file systems have no hard links.
        Ok(ingest(true).or_else(|_| ingest(false))?)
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
