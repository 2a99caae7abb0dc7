//! Segment files that a disk keeps open between reads.

use std::collections::HashMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::path::Path;
use std::sync::Arc;

use cairn_runtime::Mutex;
use rustix::fs::{Advice, OFlags};

use super::direct;

/// Most recently used files of a disk's segments.
#[derive(Debug)]
pub(super) struct OpenFiles {
    limit: usize,
    /// Held from the opening of a file until it is in the table, so that `close` cannot miss a file and leave the space
    /// of a deleted segment in use. Taken before `table`.
    opening: Mutex<()>,
    /// Never held during a system call, because async threads take it too.
    table: Mutex<FileTable>,
}

/// Way in which a file is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Access {
    /// For reads and writes through the page cache.
    Cached,
    /// For reads that bypass the page cache.
    Direct,
}

/// Open file of a segment.
#[derive(Debug)]
pub(super) struct OpenFile {
    pub(super) file: File,
    /// Whether reads record their time in the inode, for which they may wait for the file system's journal.
    pub(super) records_access: bool,
}

#[derive(Debug, Default)]
struct FileTable {
    /// Each file with the value that `uses` had at its last use.
    files: HashMap<(u32, Access), (Arc<OpenFile>, u64)>,
    uses: u64,
}

impl OpenFiles {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            opening: Mutex::default(),
            table: Mutex::default(),
        }
    }

    /// Returns the file of a segment if it is open. Does not block.
    pub(super) fn get(&self, segment: u32, access: Access) -> Option<Arc<OpenFile>> {
        let table = &mut *self.table.lock();
        let (file, used) = table.files.get_mut(&(segment, access))?;
        table.uses += 1;
        *used = table.uses;
        Some(Arc::clone(file))
    }

    /// Returns the file of a segment, and keeps it open in place of the one that was unused for longest.
    pub(super) fn open(
        &self,
        segment: u32,
        access: Access,
        path: &Path,
    ) -> io::Result<Arc<OpenFile>> {
        let _opening = self.opening.lock();
        if let Some(file) = self.get(segment, access) {
            return Ok(file);
        }
        let file = Arc::new(OpenFile::open(path, access)?);
        let mut table = self.table.lock();
        let is_full = table.files.len() >= self.limit;
        let oldest = is_full.then(|| table.remove_oldest());
        table.uses += 1;
        let entry = (Arc::clone(&file), table.uses);
        table.files.insert((segment, access), entry);
        drop(table);
        drop(oldest);
        Ok(file)
    }

    /// Closes the files of a segment, as soon as the reads that use them have ended.
    pub(super) fn close(&self, segment: u32) {
        let _opening = self.opening.lock();
        for access in [Access::Cached, Access::Direct] {
            let removed = self.table.lock().files.remove(&(segment, access));
            drop(removed);
        }
    }

    #[cfg(test)]
    pub(super) fn count(&self) -> usize {
        self.table.lock().files.len()
    }
}

impl OpenFile {
    fn open(path: &Path, access: Access) -> io::Result<Self> {
        let file = match access {
            Access::Cached => open_cached(path)?,
            Access::Direct => direct::open(path, OFlags::RDONLY)?,
        };
        // Only the owner of a file may set this flag.
        let flags = rustix::fs::fcntl_getfl(&file)? | OFlags::NOATIME;
        let records_access = rustix::fs::fcntl_setfl(&file, flags).is_err();
        Ok(Self {
            file,
            records_access,
        })
    }
}

impl FileTable {
    fn remove_oldest(&mut self) -> Option<Arc<OpenFile>> {
        let (&key, _) = self.files.iter().min_by_key(|(_, (_, used))| *used)?;
        self.files.remove(&key).map(|(file, _)| file)
    }
}

fn open_cached(path: &Path) -> io::Result<File> {
    let file = match OpenOptions::new().read(true).write(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => File::open(path)?,
        opened => opened?,
    };
    // Readers request all that they need at once, and the next bytes belong to another object. Reading ahead
    // would cost a further seek. The advice is optional for a file system.
    let _ = rustix::fs::fadvise(&file, 0, None, Advice::Random);
    Ok(file)
}
