//! Keeps the copies of the master key in the directories of a running server equal to the loaded keys.
//!
//! A copy that changes while its directory stays present is an *edit*. `reload` either loads its keys, which then
//! reach the other copies, or rejects it. Any other difference is outdated, so that a disk that returns with
//! earlier keys never turns a rotation back.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Result;
use cairn_crypto::{KeyRing, MasterKey};
use cairn_runtime::Mutex;

use super::FILE;
use super::file::{self, Content};

/// Number of equal reads after which an edit counts as complete.
const READS_TO_LOAD: u32 = 2;

/// Number of equal reads after which an unusable edit is undone. An editor may remove or empty a file briefly.
const READS_TO_UNDO: u32 = 5;

/// Last known state of the copies, by directory.
#[derive(Debug, Default)]
pub(super) struct Copies(Mutex<BTreeMap<PathBuf, KeyCopy>>);

#[derive(Debug, Clone)]
struct KeyCopy {
    content: Content,
    /// Number of consecutive reads that have returned `content`.
    reads: u32,
    standing: Standing,
    /// Reason why the last attempt to write the file has failed.
    failure: Option<String>,
    /// File with the last edit that was undone, and the reason why the edit was not loaded.
    undone: Option<(PathBuf, String)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Standing {
    /// The content was found at the first read, or was equal to the loaded keys at some time.
    Unchanged,
    Edited,
    /// The edit cannot be loaded, for this reason.
    Rejected(String),
}

/// Complete edit with valid keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Edit {
    directory: PathBuf,
    pub(super) keys: Vec<MasterKey>,
}

impl Copies {
    /// Reads the copy in a directory, and repairs it if that is due. A missing one is written only if `is_wanted`.
    /// `is_mounted` is called right before a write. Returns whether the copy has all keys. Blocks.
    pub(super) fn tend(
        &self,
        directory: &Path,
        ring: &KeyRing,
        is_wanted: bool,
        is_mounted: impl Fn() -> bool,
    ) -> bool {
        let (copy, loaded) = self.read(directory, ring);
        let is_expected = is_wanted || copy.content != Content::Missing;
        let is_due = is_expected && copy.is_due_for_repair(&loaded) && is_mounted();
        (is_due && self.repair(directory, &copy, &loaded).is_ok()) || copy.content.has_all(&loaded)
    }

    /// Ensures that a directory has all keys now. Blocks.
    pub(super) fn provide(&self, directory: &Path, ring: &KeyRing) -> Result<()> {
        let (copy, loaded) = self.read(directory, ring);
        if copy.content.has_all(&loaded) {
            return Ok(());
        }
        self.repair(directory, &copy, &loaded)
    }

    /// Forgets the directories that are away, so that their copies are no edits when they return.
    pub(super) fn retain(&self, is_present: impl Fn(&Path) -> bool) {
        self.0.lock().retain(|directory, _| is_present(directory));
    }

    /// Returns an edit that waits for a decision.
    pub(super) fn next_edit(&self) -> Option<Edit> {
        self.0.lock().iter().find_map(|(directory, copy)| {
            let Content::Keys(keys) = &copy.content else {
                return None;
            };
            (copy.standing == Standing::Edited && copy.reads >= READS_TO_LOAD).then(|| Edit {
                directory: directory.clone(),
                keys: keys.clone(),
            })
        })
    }

    /// Records the decision on an edit: its keys are loaded, unless there is a reason for a `rejection`.
    pub(super) fn decide(&self, edit: &Edit, rejection: Option<String>) {
        let mut copies = self.0.lock();
        if rejection.is_none() {
            copies.values_mut().for_each(|copy| copy.undone = None);
        }
        if let Some(copy) = copies.get_mut(&edit.directory)
            && copy.content.keys() == edit.keys
        {
            copy.standing = rejection.map_or(Standing::Unchanged, Standing::Rejected);
        }
    }

    /// Returns the reason why no copy has all `loaded` keys, once a repair has failed.
    pub(super) fn error(&self, loaded: &[MasterKey]) -> Option<String> {
        let copies = self.0.lock();
        let failure = copies.values().find_map(|copy| copy.failure.clone());
        failure.filter(|_| !copies.values().any(|copy| copy.content.has_all(loaded)))
    }

    /// Returns the message for an operator about the copy in a directory.
    pub(super) fn warning(&self, directory: &Path) -> Option<String> {
        let copy = self.0.lock().get(directory).cloned()?;
        if let Some(failure) = copy.failure {
            return Some(format!(
                "{failure}; the copy there is outdated until the server can write it"
            ));
        }
        let (former, reason) = copy.undone?;
        Some(format!(
            "a change of {} was undone, and the master key is unchanged ({reason}): delete {} unless you need its content",
            directory.join(FILE).display(),
            former.display()
        ))
    }

    /// Reads a copy, and returns its new state with the loaded keys. Blocks, without holding the lock.
    fn read(&self, directory: &Path, ring: &KeyRing) -> (KeyCopy, Vec<MasterKey>) {
        let path = directory.join(FILE);
        let content = Content::read(&path);
        let known = self.0.lock().get(directory).cloned();
        if known.as_ref().is_none_or(|known| known.content != content) {
            file::sync(&path);
        }
        let undone = known.and_then(|known| known.undone);
        let is_acknowledged = undone.is_some_and(|(former, _)| !former.exists());

        let mut copies = self.0.lock();
        // Read under the lock, so that an edit that was just loaded is not compared with the earlier keys.
        let loaded = ring.keys();
        let copy = copies.entry(directory.to_owned()).or_insert(KeyCopy {
            content: content.clone(),
            reads: 0,
            standing: Standing::Unchanged,
            failure: None,
            undone: None,
        });
        if copy.content != content {
            copy.content = content;
            copy.reads = 0;
            copy.standing = Standing::Edited;
        }
        copy.reads = copy.reads.saturating_add(1);
        if copy.content.keys() == loaded {
            copy.standing = Standing::Unchanged;
            copy.failure = None;
        }
        if is_acknowledged {
            copy.undone = None;
        }
        (copy.clone(), loaded)
    }

    /// Writes the `loaded` keys over a copy whose state was `before`. Blocks.
    fn repair(&self, directory: &Path, before: &KeyCopy, loaded: &[MasterKey]) -> Result<()> {
        let path = directory.join(FILE);
        // A rejected edit is always kept, because its warning lasts until the operator deletes that file.
        let replaced = match before.standing {
            Standing::Rejected(_) => file::write(&path, loaded, true),
            Standing::Unchanged | Standing::Edited => file::replace(&path, loaded),
        };
        let name = path.display();
        let reason = before.flaw(&path);
        let mut after = before.clone();
        match &replaced {
            Ok(former) => {
                after.content = Content::Keys(loaded.to_vec());
                after.standing = Standing::Unchanged;
                after.failure = None;
                let kept_as = former.as_ref().map(|former| former.display().to_string());
                if before.standing == Standing::Unchanged {
                    tracing::info!(path = %name, kept_as, "stored the master key");
                } else {
                    tracing::warn!(path = %name, reason, kept_as, "undid a change of a master key file");
                    after.undone = former
                        .clone()
                        .map(|former| (former, reason))
                        .or(after.undone);
                }
            }
            Err(error) => {
                after.failure = Some(format!("{error:#}"));
                if before.failure.is_none() {
                    tracing::warn!(error = after.failure, "failed to repair a master key file");
                }
            }
        }
        self.0.lock().insert(directory.to_owned(), after);
        replaced.map(drop)
    }
}

impl KeyCopy {
    fn is_due_for_repair(&self, loaded: &[MasterKey]) -> bool {
        match (&self.standing, &self.content) {
            (_, Content::Keys(keys)) if keys == loaded => false,
            (Standing::Edited, Content::Keys(_)) => false,
            (Standing::Unchanged, Content::Keys(_) | Content::Missing) => true,
            _ => self.reads >= READS_TO_UNDO,
        }
    }

    /// Returns the reason why an edit of the file at `path` is not loaded.
    fn flaw(&self, path: &Path) -> String {
        match &self.standing {
            Standing::Rejected(reason) => reason.clone(),
            Standing::Unchanged | Standing::Edited => {
                let keys = self.content.clone().into_keys(path);
                keys.err().unwrap_or_else(|| "it lacks a key".to_owned())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;

    /// Directory whose copy has been read once, with the loaded keys.
    struct Watched {
        root: TempDir,
        copies: Copies,
        loaded: Vec<MasterKey>,
    }

    impl Watched {
        fn new() -> Self {
            let watched = Self {
                root: tempfile::tempdir().unwrap(),
                copies: Copies::default(),
                loaded: vec![MasterKey::generate()],
            };
            assert!(watched.tend(1));
            watched
        }

        fn tend(&self, rounds: u32) -> bool {
            let ring = KeyRing::new(self.loaded.clone());
            let tend = |_, _| self.copies.tend(self.root.path(), &ring, true, || true);
            (0..rounds).fold(false, tend)
        }

        fn put_above(&self, new: &MasterKey) -> Vec<MasterKey> {
            let keys = vec![new.clone(), self.loaded[0].clone()];
            file::replace(&self.root.path().join(FILE), &keys).unwrap();
            keys
        }

        fn keys_in(&self, name: &str) -> Vec<MasterKey> {
            Content::read(&self.root.path().join(name)).keys().to_vec()
        }
    }

    #[test]
    fn emptied_copy_is_written_again_once_it_stays_empty() {
        let watched = Watched::new();
        fs::write(watched.root.path().join(FILE), "").unwrap();
        assert!(!watched.tend(READS_TO_UNDO - 1));
        assert!(watched.tend(1));
        assert_eq!(watched.keys_in(FILE), watched.loaded);
        assert_eq!(watched.copies.warning(watched.root.path()), None);
    }

    #[test]
    fn edit_stays_until_it_is_rejected_and_is_then_reported_until_its_file_is_deleted() {
        let watched = Watched::new();
        let edited = watched.put_above(&MasterKey::generate());
        watched.tend(2 * READS_TO_UNDO);
        assert_eq!(watched.keys_in(FILE), edited);

        let edit = watched.copies.next_edit().unwrap();
        watched.copies.decide(&edit, Some("wrong".to_owned()));
        watched.tend(1);
        assert_eq!(watched.keys_in(FILE), watched.loaded);
        assert_eq!(watched.keys_in("master.key.former-1"), edited);
        assert!(watched.copies.warning(watched.root.path()).is_some());

        fs::remove_file(watched.root.path().join("master.key.former-1")).unwrap();
        watched.tend(1);
        assert_eq!(watched.copies.warning(watched.root.path()), None);
    }

    #[test]
    fn copy_that_returns_with_other_keys_is_no_edit() {
        let watched = Watched::new();
        watched.copies.retain(|_| false);
        let stale = watched.put_above(&MasterKey::generate());
        assert!(watched.tend(1));
        assert_eq!(watched.copies.next_edit(), None);
        assert_eq!(watched.keys_in(FILE), watched.loaded);
        assert_eq!(watched.keys_in("master.key.former-1"), stale);
        assert_eq!(watched.copies.warning(watched.root.path()), None);
    }

    #[test]
    fn nothing_is_written_to_an_empty_mount_point() {
        let root = tempfile::tempdir().unwrap();
        let ring = KeyRing::new(vec![MasterKey::generate()]);
        assert!(!Copies::default().tend(root.path(), &ring, true, || false));
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
    }

    #[test]
    fn only_copy_that_cannot_be_repaired_is_an_error() {
        let watched = Watched::new();
        let path = watched.root.path().join(FILE);
        fs::remove_file(&path).unwrap();
        std::os::unix::fs::symlink("away", path).unwrap();
        assert!(!watched.tend(READS_TO_UNDO));
        assert!(watched.copies.error(&watched.loaded).is_some());
    }
}
