//! File of `--ca-file`, at a path that the server can read during its restore and afterwards.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result};
use cairn_runtime::{atomic_file, random, text};

/// Maximum length of the file in bytes. A bundle of all public authorities fits.
const FILE_LEN_MAX: u64 = 1 << 20;

/// Certificates of the CA of the backup's server.
pub(super) struct CaFile {
    path: PathBuf,
    /// Whether the file is a copy that no restore has used, and that is removed on drop.
    is_unused_copy: AtomicBool,
}

impl CaFile {
    /// Uses the operator's own file, for a server that the operator starts.
    pub(super) fn named(file: &Path) -> Result<Self> {
        Ok(Self {
            path: std::path::absolute(file)?,
            is_unused_copy: AtomicBool::new(false),
        })
    }

    /// Copies the file beside `neighbor`, because the service cannot read the operator's directories. Blocks.
    pub(super) fn copied(file: &Path, neighbor: &Path) -> Result<Self> {
        let content = text::read_file(file, FILE_LEN_MAX);
        let content = content.with_context(|| format!("cannot read {}", file.display()))?;
        let path = neighbor.with_file_name(format!("backup-ca-{:08x}.pem", random::u32()));
        let written = atomic_file::write(&path, 0o644, certificates_of(&content))
            // The command's umask is private.
            .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o644)));
        written.with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Self {
            path,
            is_unused_copy: AtomicBool::new(true),
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Leaves a copy in place for the restored store.
    pub(super) fn keep(&self) {
        self.is_unused_copy.store(false, Ordering::Relaxed);
    }
}

impl Drop for CaFile {
    fn drop(&mut self) {
        if *self.is_unused_copy.get_mut() {
            // A copy that stays has only public certificates.
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Returns only the certificates of a PEM text, which may also have a private key.
fn certificates_of(pem: &str) -> String {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----\n";
    let blocks = pem.split(BEGIN).skip(1);
    let bodies = blocks.filter_map(|block| Some(block.split_once(END.trim_end())?.0));
    bodies.flat_map(|body| [BEGIN, body, END]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_has_only_certificates_and_stays_only_for_a_restore() {
        let directory = tempfile::tempdir().unwrap();
        let own = directory.path().join("own.pem");
        let certificate = "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n";
        fs::write(&own, format!("secret\n{certificate}secret")).unwrap();
        for is_kept in [false, true] {
            let copy = CaFile::copied(&own, &own).unwrap();
            let path = copy.path().to_owned();
            assert_eq!(fs::read_to_string(&path).unwrap(), certificate);
            if is_kept {
                copy.keep();
            }
            drop(copy);
            assert_eq!(path.exists(), is_kept);
        }
        drop(CaFile::named(&own).unwrap());
        assert!(own.exists());
    }
}
