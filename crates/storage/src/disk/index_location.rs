//! Location of a disk's index: on the disk, or in a directory on another medium. All functions block.
//!
//! An outdated index must never be used, so the disk determines which one is current:
//!
//! 1. its own `index/`, if that exists. Earlier releases use no other.
//! 2. Otherwise `index/` in the *folder* that its file `index-location` names.
//!
//! A folder is named after the disk and a random number, which changes at each opening. So no copy of a folder or
//! of a disk from an earlier run matches. While a folder is renamed, the file has both paths, one in each line.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use cairn_runtime::io_fault::is_full;
use cairn_types::id::DiskId;

use super::Disk;
use super::posix::sync_dir;

/// Name of the file on the disk that has the path of the folder.
pub(crate) const FILE_NAME: &str = "index-location";

/// Name of the index, on the disk and in a folder.
pub(super) const INDEX: &str = "index";

/// Name of an index that is being copied or deleted.
const PARTIAL: &str = "index.tmp";

/// Disk whose index is looked for or moved.
pub(crate) struct IndexLocation<'a> {
    pub(crate) disk: &'a dyn Disk,
    pub(crate) id: DiskId,
    /// Directory of the disk.
    pub(crate) dir: &'a Path,
    /// Configured directory for the folders, as a canonical path.
    pub(crate) wanted: Option<&'a Path>,
}

/// Folder that is locked against other processes, which may have a copy of its disk.
#[derive(Debug)]
pub(super) struct Folder {
    path: PathBuf,
    pub(super) index_dir: PathBuf,
    lock: File,
}

impl IndexLocation<'_> {
    /// Returns the folder with the current index; `None` if the index is on the disk, or has yet to be built.
    ///
    /// A missing folder is the error `NotFound`: its medium is probably just not mounted, and a rebuild would read
    /// the whole disk and write to the wrong file system.
    pub(crate) fn find(&self) -> io::Result<Option<PathBuf>> {
        let Some(content) = self.disk.read_file(FILE_NAME)? else {
            return Ok(None);
        };
        if self.dir.join(INDEX).try_exists()? {
            return Ok(None);
        }
        let mut recorded = Path::new("");
        for line in content.split(|byte| *byte == b'\n') {
            recorded = Path::new(OsStr::from_bytes(line));
            let Some(name) = recorded.file_name().filter(|name| self.owns(name)) else {
                continue;
            };
            // The medium may be mounted elsewhere by now.
            let remounted = self.wanted.map(|wanted| wanted.join(name));
            let mut places = std::iter::once(recorded.to_owned()).chain(remounted);
            if let Some(found) = places.find(|place| place.is_dir()) {
                return Ok(Some(found));
            }
        }
        let message = format!("the index {} is missing", recorded.display());
        Err(io::Error::new(io::ErrorKind::NotFound, message))
    }

    /// Moves the index to the configured place, and returns its folder. If copying fails, the index stays.
    pub(super) fn settle(&self) -> io::Result<Option<Folder>> {
        let old = self.find()?.map(Folder::lock).transpose()?;
        let is_in_place = old.as_ref().and_then(|old| old.path.parent()) == self.wanted;
        remove_if_present(&self.dir.join(PARTIAL))?;
        if !is_in_place {
            if let Some(wanted) = self.wanted {
                // The new copy may need the space of interrupted ones.
                self.remove_outdated(wanted);
            }
            let from = old.as_ref().map_or(self.dir, |old| &old.path);
            let to = self.wanted.map_or_else(
                || self.dir.to_owned(),
                |wanted| wanted.join(self.new_name()),
            );
            match copy_index(from, &to) {
                Ok(()) => return self.switch_to(to, old),
                Err(error) => {
                    tracing::warn!(from = %from.display(), to = %to.display(), %error, "failed to move the index of a disk");
                    // The next opening removes what is left.
                    let _ = fs::remove_dir_all(to.join(PARTIAL));
                }
            }
        }
        match old {
            Some(old) => self.renew(old).map(Some),
            None => self.forget_folder().map(|()| None),
        }
    }

    /// Makes the copy in `to` the current index, and deletes the original.
    fn switch_to(&self, to: PathBuf, old: Option<Folder>) -> io::Result<Option<Folder>> {
        rename(&to.join(PARTIAL), &to.join(INDEX))?;
        tracing::info!(disk = %self.id, to = %to.display(), "placed the index of a disk");
        let folder = if let Some(wanted) = self.wanted {
            let folder = Folder::lock(to)?;
            sync_dir(wanted)?;
            self.record(&[&folder.path])?;
            if self.dir.join(INDEX).try_exists()? {
                rename(&self.dir.join(INDEX), &self.dir.join(PARTIAL))?;
                fs::remove_dir_all(self.dir.join(PARTIAL))?;
            }
            Some(folder)
        } else {
            self.forget_folder()?;
            None
        };
        if let Some(old) = old {
            // An outdated folder only takes space.
            let _ = fs::remove_dir_all(old.path);
        }
        Ok(folder)
    }

    /// Gives the current folder a new name, unless the disk has no room to record that.
    fn renew(&self, old: Folder) -> io::Result<Folder> {
        let path = old.path.with_file_name(self.new_name());
        match self.record(&[&old.path, &path]) {
            Err(error) if is_full(&error) => return Ok(old),
            recorded => recorded?,
        }
        rename(&old.path, &path)?;
        match self.record(&[&path]) {
            Err(error) if !is_full(&error) => Err(error),
            _ => Ok(Folder::new(path, old.lock)),
        }
    }

    fn record(&self, folders: &[&Path]) -> io::Result<()> {
        let lines: Vec<_> = folders
            .iter()
            .map(|path| path.as_os_str().as_bytes())
            .collect();
        self.disk.replace_file(FILE_NAME, &lines.join(&b'\n'))
    }

    fn forget_folder(&self) -> io::Result<()> {
        let file = self.dir.join(FILE_NAME);
        if file.try_exists()? {
            fs::remove_file(file)?;
            sync_dir(self.dir)?;
        }
        Ok(())
    }

    /// Deletes the folders of this disk that are not locked. Failures are ignored, because they only cost space.
    fn remove_outdated(&self, parent: &Path) {
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            if self.owns(&entry.file_name()) {
                let _ =
                    Folder::lock(entry.path()).and_then(|folder| fs::remove_dir_all(folder.path));
            }
        }
    }

    fn new_name(&self) -> String {
        format!("{}-{:016x}", self.id, cairn_runtime::random::u64())
    }

    fn owns(&self, name: &OsStr) -> bool {
        name.as_bytes()
            .starts_with(format!("{}-", self.id).as_bytes())
    }
}

impl Folder {
    fn new(path: PathBuf, lock: File) -> Self {
        let index_dir = path.join(INDEX);
        Self {
            path,
            index_dir,
            lock,
        }
    }

    fn lock(path: PathBuf) -> io::Result<Self> {
        let lock = File::open(&path)?;
        if let Err(error) = lock.try_lock() {
            let path = path.display();
            return Err(io::Error::other(format!(
                "lock the index in {path}: {error}; is a copy of this disk in use?"
            )));
        }
        Ok(Self::new(path, lock))
    }
}

/// Copies the index in `from` durably to [`PARTIAL`] in `to`. Without an index, the copy is empty.
fn copy_index(from: &Path, to: &Path) -> io::Result<()> {
    let from = from.join(INDEX);
    let to = to.join(PARTIAL);
    fs::create_dir_all(&to)?;
    if from.try_exists()? {
        for entry in fs::read_dir(&from)? {
            let name = entry?.file_name();
            fs::copy(from.join(&name), to.join(&name))?;
            File::open(to.join(&name))?.sync_all()?;
        }
    }
    sync_dir(&to)
}

#[expect(
    clippy::disallowed_methods,
    reason = "followed by a sync of the directory"
)]
fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    to.parent().map_or(Ok(()), sync_dir)
}

fn remove_if_present(dir: &Path) -> io::Result<()> {
    if dir.try_exists()? {
        fs::remove_dir_all(dir)?;
    }
    Ok(())
}
