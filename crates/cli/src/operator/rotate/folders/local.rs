//! Directory of this computer.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use anyhow::{Result, anyhow};
use cairn_runtime::{atomic_file, text};

use super::{Folder, StoredFile};

/// Maximum length of a file in bytes.
const LEN_MAX: u64 = 1024 * 1024;

/// Directory whose files keep their owner and mode when they are replaced. Only its owner may read a new file.
pub(in super::super) struct LocalFolder(pub(in super::super) PathBuf);

/// Returns the file at a path.
pub(in super::super) fn file_at(path: &Path) -> StoredFile {
    let folder = LocalFolder(path.with_file_name(""));
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    StoredFile::new(Rc::new(folder), &name)
}

impl Folder for LocalFolder {
    fn describe(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    fn read(&self, name: &str) -> Result<Option<String>> {
        let path = self.0.join(name);
        match text::read_file(&path, LEN_MAX) {
            Ok(content) => Ok(Some(content)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(explain("read", &path, &error)),
        }
    }

    fn write(&self, files: &[(&str, &str)]) -> Result<()> {
        for (name, content) in files {
            let path = self.0.join(name);
            // A link stays, and its target is replaced.
            let path = path.canonicalize().unwrap_or(path);
            let mode = fs::metadata(&path).map_or(0o600, |old| old.permissions().mode() & 0o777);
            // The umask would take rights from a new file.
            atomic_file::write(&path, mode, content)
                .and_then(|()| fs::set_permissions(&path, PermissionsExt::from_mode(mode)))
                .map_err(|error| explain("write", &path, &error))?;
        }
        Ok(())
    }

    fn remove(&self, name: &str) -> Result<()> {
        let path = self.0.join(name);
        let removed = match fs::remove_file(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| File::open(path.with_file_name("."))?.sync_all()),
        };
        removed.map_err(|error| explain("delete", &path, &error))
    }
}

fn explain(action: &str, path: &Path, error: &io::Error) -> anyhow::Error {
    let advice = match error.kind() {
        ErrorKind::PermissionDenied => "; run the command as root, or as the owner of the file",
        ErrorKind::ReadOnlyFilesystem => {
            "; for a pod of Kubernetes, run the command on your own computer, with --kubernetes"
        }
        _ => "",
    };
    anyhow!("cannot {action} {}: {error}{advice}", path.display())
}
