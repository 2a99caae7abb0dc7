//! Finds the live files of a node's database, and reads them from the disk.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use cairn_runtime::io_fault::is_bad_block;
use rustix::fs::{Advice, fadvise};

use super::{records, table};
use crate::database::{Database, write_ahead_logs};

/// Kind of a file, which is also the cause under which its damage is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileKind {
    Table,
    Value,
    Log,
    Manifest,
    Label,
}

impl FileKind {
    pub(super) const ALL: [Self; 5] = [
        Self::Table,
        Self::Value,
        Self::Log,
        Self::Manifest,
        Self::Label,
    ];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Value => "value",
            Self::Log => "log",
            Self::Manifest => "manifest",
            Self::Label => "label",
        }
    }
}

/// File that a node depends on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LiveFile {
    /// Number in the name, which RocksDB counts up over all kinds; 0 for the label.
    pub(super) number: u64,
    pub(super) kind: FileKind,
    pub(super) path: PathBuf,
    pub(super) len: u64,
}

/// Reason why a file was not found intact.
#[derive(Debug, thiserror::Error)]
pub(super) enum VerifyError {
    #[error("the checksum of the bytes at offset {offset} does not match")]
    Damaged { offset: u64 },
    /// The checksums that were read match, but the layout is not the expected one.
    #[error("the file has an unknown layout")]
    Unsupported,
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl VerifyError {
    /// Whether the file has lost its content, as opposed to a failure of this attempt.
    pub(super) fn is_damage(&self) -> bool {
        match self {
            Self::Damaged { .. } => true,
            Self::Unsupported => false,
            Self::Io(error) => is_bad_block(error) || error.kind() == io::ErrorKind::NotFound,
        }
    }
}

/// Function that is called with the length of each read, and may block. An error ends the verification.
pub(super) type Pace<'a> = &'a mut dyn FnMut(u64) -> io::Result<()>;

/// Open file with the length that it had when it was opened.
pub(super) struct FileReader<'a> {
    file: File,
    len: u64,
    pace: Pace<'a>,
}

impl FileReader<'_> {
    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// Reads a range. A range beyond the end of the file counts as damage.
    pub(super) fn read(&mut self, offset: u64, len: u64) -> Result<Vec<u8>, VerifyError> {
        let is_inside = offset.saturating_add(len) <= self.len;
        let size = usize::try_from(len).ok().filter(|_| is_inside);
        let mut bytes = vec![0; size.ok_or(VerifyError::Damaged { offset })?];
        self.file.read_exact_at(&mut bytes, offset)?;
        (self.pace)(len)?;
        Ok(bytes)
    }
}

impl LiveFile {
    /// Reads the file and verifies all its checksums. Blocks.
    pub(super) fn verify(&self, pace: Pace<'_>) -> Result<(), VerifyError> {
        let verify = match self.kind {
            FileKind::Table => table::verify,
            FileKind::Value => records::verify_values,
            FileKind::Log | FileKind::Manifest => records::verify_log,
            FileKind::Label => return verify_label(&self.path),
        };
        let file = File::open(&self.path)?;
        // The page cache would hide damage on the disk. Without this advice, the cached bytes are verified.
        let _ = fadvise(&file, 0, None, Advice::DontNeed);
        let len = file.metadata()?.len();
        verify(&mut FileReader { file, len, pace })
    }
}

/// Returns the live files of the node in `dir`, in the order of their numbers. Blocks.
pub(super) fn live_files(dir: &Path, database: &Database) -> io::Result<Vec<LiveFile>> {
    let db = dir.join("db");
    let mut paths = vec![(FileKind::Label, dir.join(crate::label::FILE))];
    for table in database.rocks().live_files().map_err(io::Error::other)? {
        paths.push((FileKind::Table, db.join(table.name.trim_start_matches('/'))));
    }
    for family in database.families()? {
        for file in database.value_files(&family.name)? {
            paths.push((FileKind::Value, db.join(format!("{:06}.blob", file.number))));
        }
    }
    let logs = write_ahead_logs(&db).into_iter();
    paths.extend(logs.map(|path| (FileKind::Log, path)));
    let current = fs::read(db.join("CURRENT"))?;
    let manifest = db.join(String::from_utf8_lossy(&current).trim_end());
    paths.push((FileKind::Manifest, manifest));
    let describe = |(kind, path): (FileKind, PathBuf)| {
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        LiveFile {
            number: name.trim_start_matches("MANIFEST-").parse().unwrap_or(0),
            len: fs::metadata(&path).map_or(0, |file| file.len()),
            kind,
            path,
        }
    };
    let mut files: Vec<LiveFile> = paths.into_iter().map(describe).collect();
    files.sort();
    Ok(files)
}

/// Returns the numbers of all rows and of deletions in a table file; `None` if it cannot be read. Blocks.
pub(crate) fn count_rows(path: &Path) -> Option<(u64, u64)> {
    let file = File::open(path).ok()?;
    let len = file.metadata().ok()?.len();
    table::row_counts(&mut FileReader {
        file,
        len,
        pace: &mut |_| Ok(()),
    })
}

fn verify_label(path: &Path) -> Result<(), VerifyError> {
    use crate::label::{Label, LabelError};
    match Label::read(path.parent().unwrap_or(path)) {
        Ok(Some(_)) => Ok(()),
        Err(LabelError::Io { source, .. }) => Err(source.into()),
        Ok(None) | Err(_) => Err(VerifyError::Damaged { offset: 0 }),
    }
}

#[cfg(test)]
mod tests {
    use rocksdb::WriteBatch;

    use super::*;

    /// Creates table files with several index partitions, a value file, a range deletion and a log.
    fn filled(dir: &Path) -> std::sync::Arc<Database> {
        let database = Database::open_for_test(&dir.join("db"), Some(0)).unwrap();
        for round in 0..2_u32 {
            let mut batch = WriteBatch::default();
            let tables = database.tables_family(0, 0).unwrap();
            let log = database.log_family();
            for row in 0..if round == 0 { 12_000_u32 } else { 400 } {
                let len = if row % 500 == 0 { 2_000 } else { 150 };
                let key = format!("key-{round}-{row:08}");
                batch.put_cf(&tables, &key, key.repeat(len / key.len()));
            }
            batch.delete_range_cf(&log, "a", "b");
            database.write(batch).unwrap();
            if round == 0 {
                database.flush().unwrap();
            }
        }
        database.sync().unwrap();
        database
    }

    #[test]
    fn every_kind_of_file_is_intact_until_a_bit_flips() {
        let dir = tempfile::tempdir().unwrap();
        let database = filled(dir.path());
        database.stop_background_work();
        let mut files = live_files(dir.path(), &database).unwrap();
        files.retain(|file| file.kind != FileKind::Label);
        for kind in [
            FileKind::Table,
            FileKind::Value,
            FileKind::Log,
            FileKind::Manifest,
        ] {
            assert!(files.iter().any(|file| file.kind == kind), "{kind:?}");
        }
        for file in files {
            let mut read = 0;
            let mut count = |len| {
                read += len;
                Ok(())
            };
            file.verify(&mut count)
                .unwrap_or_else(|error| panic!("{file:?}: {error}"));
            assert_eq!(read, file.len, "{file:?}");
            let original = fs::read(&file.path).unwrap();
            let handle = File::options().write(true).open(&file.path).unwrap();
            // The padding in a table's footer has no checksum.
            let end = original.len() - 53;
            for at in (20..end).step_by(end / 40 + 1).chain([original.len() - 1]) {
                handle
                    .write_all_at(&[original[at] ^ 16], at as u64)
                    .unwrap();
                let found = file.verify(&mut |_| Ok(()));
                assert!(
                    found.is_err_and(|error| error.is_damage()),
                    "{file:?} at {at}"
                );
                handle.write_all_at(&[original[at]], at as u64).unwrap();
            }
        }
    }
}
