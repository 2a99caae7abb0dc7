//! Files of a CA and of the certificates that it issues. The names are those that cert-manager uses.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;

use anyhow::{Context, Result};
use cairn_runtime::random;

pub(super) const CA_CERTIFICATE: &str = "ca.crt";
pub(super) const CA_KEY: &str = "ca.key";
pub(super) const CERTIFICATE: &str = "tls.crt";
pub(super) const KEY: &str = "tls.key";

/// Mode of a file with a private key.
pub(super) const SECRET: u32 = 0o600;

/// Mode of a file with certificates.
pub(super) const PUBLIC: u32 = 0o644;

/// Creates or replaces a file atomically and durably. Creates `directory` if it is missing. Blocks.
pub(super) fn write(directory: &Path, name: &str, mode: u32, text: &str) -> Result<()> {
    let path = directory.join(name);
    let draft = directory.join(format!(".{name}.{:08x}", random::u32()));
    let written = fs::create_dir_all(directory)
        .and_then(|()| replace(&path, &draft, mode, text))
        .and_then(|()| File::open(directory)?.sync_all());
    if written.is_err() {
        // The draft may not exist, and the first error is the one to report.
        let _ = fs::remove_file(&draft);
    }
    written.with_context(|| format!("write {}", path.display()))
}

#[expect(clippy::disallowed_methods, reason = "the caller syncs the directory")]
fn replace(path: &Path, draft: &Path, mode: u32, text: &str) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(draft)?;
    if let Ok(old) = fs::metadata(path) {
        // A key that root renews must stay readable for the server's user. Others cannot give files away.
        let _ = fchown(&file, Some(old.uid()), Some(old.gid()));
    }
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(draft, path)
}
