//! Files of a CA and of the certificates that it issues. The names are those that cert-manager uses.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use cairn_runtime::atomic_file;

pub(crate) const CA_CERTIFICATE: &str = "ca.crt";
pub(crate) const CA_KEY: &str = "ca.key";
pub(super) const CERTIFICATE: &str = "tls.crt";
pub(super) const KEY: &str = "tls.key";

/// Mode of a file with a private key.
pub(super) const SECRET: u32 = 0o600;

/// Mode of a file with certificates.
pub(super) const PUBLIC: u32 = 0o644;

/// Creates or replaces a file atomically and durably. Creates `directory` if it is missing. Blocks.
pub(super) fn write(directory: &Path, name: &str, mode: u32, text: &str) -> Result<()> {
    let path = directory.join(name);
    fs::create_dir_all(directory)
        .and_then(|()| atomic_file::write(&path, mode, text))
        .with_context(|| format!("write {}", path.display()))
}
