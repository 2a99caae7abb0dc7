//! Reads and writes one file with master keys. No file with a key that the process lacks is ever overwritten.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use cairn_crypto::{MasterKey, parse_keys};
use cairn_runtime::atomic_file;
use cairn_runtime::{Secret, text};

/// Maximum length of a key file in bytes.
const LEN_MAX: u64 = 4096;

/// Content of a key file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Content {
    Missing,
    /// Valid keys, in the order of the file. Never empty.
    Keys(Vec<MasterKey>),
    Unusable {
        /// Complete message with the path, and without any part of the text.
        reason: String,
        /// `None` if the file cannot be read.
        text: Option<Secret<String>>,
    },
}

impl Content {
    /// Reads a file. Blocks.
    pub(super) fn read(path: &Path) -> Self {
        let name = path.display();
        match text::read_file(path, LEN_MAX) {
            Ok(text) => match parse_keys(&text) {
                Ok(keys) => Self::Keys(keys),
                Err(error) => Self::Unusable {
                    reason: format!("invalid master key file {name}: {error}"),
                    text: Some(Secret::new(text)),
                },
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => Self::Missing,
            Err(error) => Self::Unusable {
                reason: format!("{}: {error}", unusable(path)),
                text: None,
            },
        }
    }

    /// Returns the valid keys, if there are any.
    pub(super) fn keys(&self) -> &[MasterKey] {
        match self {
            Self::Keys(keys) => keys,
            Self::Missing | Self::Unusable { .. } => &[],
        }
    }

    /// Returns the keys, or else the reason why the file at `path` has none.
    pub(super) fn into_keys(self, path: &Path) -> Result<Vec<MasterKey>, String> {
        match self {
            Self::Keys(keys) => Ok(keys),
            Self::Missing => Err(format!("{}: it does not exist", unusable(path))),
            Self::Unusable { reason, .. } => Err(reason),
        }
    }

    /// Whether the file has each of `keys`.
    pub(super) fn has_all(&self, keys: &[MasterKey]) -> bool {
        keys.iter().all(|key| self.keys().contains(key))
    }

    /// Whether the file may have a key besides `keys`. A truncated file with those keys has none.
    fn may_exceed(&self, keys: &[MasterKey]) -> bool {
        match self {
            Self::Missing => false,
            Self::Keys(own) => own.iter().any(|key| !keys.contains(key)),
            Self::Unusable { text: None, .. } => true,
            Self::Unusable {
                text: Some(text), ..
            } => !lines(keys).expose().contains(text.expose().trim()),
        }
    }
}

/// Writes `keys` to a file, durably and readable by its owner only. A file that may have other keys is first
/// renamed to `NAME.former-N`, and that path is returned. Blocks.
pub(super) fn replace(path: &Path, keys: &[MasterKey]) -> Result<Option<PathBuf>> {
    write(path, keys, Content::read(path).may_exceed(keys))
}

/// Writes `keys` like [`replace`]. The present file is renamed exactly if `keeps_present`. Blocks.
pub(super) fn write(
    path: &Path,
    keys: &[MasterKey],
    keeps_present: bool,
) -> Result<Option<PathBuf>> {
    // The target of a link may be on a medium that is away, and that the key is meant to stay on.
    ensure!(
        !path.is_symlink(),
        "{} is a link: restore the file that it leads to",
        path.display()
    );
    let written = if keeps_present {
        write_beside(path, keys).map(Some)
    } else {
        atomic_file::write(path, 0o600, lines(keys).expose()).map(|()| None)
    };
    written.with_context(|| format!("cannot write the master key file {}", path.display()))
}

/// Makes an operator's change of a file durable, so that a power cut cannot take away a key that already seals
/// secrets. Blocks.
pub(super) fn sync(path: &Path) {
    for path in [path, &path.with_file_name(".")] {
        // Read-only and virtual file systems may refuse this, and have nothing to write.
        let _ = File::open(path).and_then(|file| file.sync_all());
    }
}

/// Returns `path` with a suffix to its name.
pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Writes a new file, and then gives it the name of the present one. Returns the new path of the present file.
#[expect(clippy::disallowed_methods, reason = "the directory is synced below")]
fn write_beside(path: &Path, keys: &[MasterKey]) -> io::Result<PathBuf> {
    let mut names = (1..u32::MAX).map(|number| with_suffix(path, &format!(".former-{number}")));
    let former = names.find(|name| name.symlink_metadata().is_err());
    let former = former.ok_or(io::ErrorKind::AlreadyExists)?;
    // The draft comes first, so that a full disk leaves the present file in place.
    let draft = with_suffix(path, ".draft");
    atomic_file::write(&draft, 0o600, lines(keys).expose())?;
    fs::rename(path, &former)?;
    fs::rename(draft, path)?;
    File::open(path.with_file_name("."))?.sync_all()?;
    Ok(former)
}

fn lines(keys: &[MasterKey]) -> Secret<String> {
    let mut lines = String::new();
    for key in keys {
        lines.push_str(key.to_text().expose());
        lines.push('\n');
    }
    Secret::new(lines)
}

fn unusable(path: &Path) -> String {
    format!("cannot use the master key file {}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_kept_aside_exactly_if_it_may_have_another_key() {
        let own = "0a".repeat(32);
        let other = "0b".repeat(32);
        let keys = [MasterKey::parse(&own).unwrap()];
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("key");
        for (text, former) in [
            (String::new(), None),
            (own[..40].to_owned(), None),
            (format!("{other}\n{own}"), Some("key.former-1")),
            (format!("{other}\nswordfish"), Some("key.former-2")),
        ] {
            fs::write(&path, &text).unwrap();
            let kept = replace(&path, &keys).unwrap();
            assert_eq!(kept, former.map(|name| root.path().join(name)));
            assert!(kept.is_none_or(|kept| fs::read_to_string(kept).unwrap() == text));
            assert_eq!(Content::read(&path).keys(), keys);
        }
    }

    #[test]
    fn link_to_an_absent_medium_is_not_replaced() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("key");
        std::os::unix::fs::symlink(root.path().join("stick/key"), &path).unwrap();
        assert!(replace(&path, &[MasterKey::generate()]).is_err());
        assert!(path.is_symlink());
    }
}
