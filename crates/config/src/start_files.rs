//! Files whose settings a process reads only at its start, with a way to notice that one has changed.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use cairn_runtime::text;

use crate::toml_file;

/// Paths of the configuration file, the file of variables and the files of the root keys, each with a hash of its
/// content at the start.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct StartFiles(Vec<(PathBuf, Option<u64>)>);

impl StartFiles {
    /// Records the present content of the files. Blocks.
    pub(super) fn record(paths: impl Iterator<Item = PathBuf>) -> Self {
        let with_hash = |path: PathBuf| {
            let hash = content_hash(&path);
            (path, hash)
        };
        Self(paths.map(with_hash).collect())
    }

    /// Returns the first file that a new start would read differently. Blocks.
    pub fn first_changed(&self) -> Option<PathBuf> {
        let mut files = self.0.iter();
        let (path, _) = files.find(|(path, hash)| content_hash(path) != *hash)?;
        Some(path.clone())
    }
}

/// Leaves out the hashes, some of which are those of secrets.
impl std::fmt::Debug for StartFiles {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StartFiles").finish_non_exhaustive()
    }
}

/// Returns `None` for an unreadable file, and for a pipe, whose content can be read only once.
pub(super) fn content_hash(path: &Path) -> Option<u64> {
    if !path.is_file() {
        return None;
    }
    let mut hasher = DefaultHasher::new();
    text::read_file(path, toml_file::LEN_MAX)
        .ok()?
        .hash(&mut hasher);
    Some(hasher.finish())
}
