//! Writes files so that a reader, also after a crash, finds either the old or the new content.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;

use crate::random;

/// Creates or replaces a file atomically and durably. A replaced file keeps its owner. Blocks.
///
/// # Errors
/// When the file cannot be written, or its directory does not exist.
pub fn write(path: &Path, mode: u32, content: impl AsRef<[u8]>) -> io::Result<()> {
    let name = path.file_name().unwrap_or_default().display();
    let draft = path.with_file_name(format!(".{name}.{:08x}", random::u32()));
    if let Err(error) = replace(path, &draft, mode, content.as_ref()) {
        // The draft may not exist, and the first error is the one to report.
        let _ = fs::remove_file(&draft);
        return Err(error);
    }
    File::open(path.with_file_name("."))?.sync_all()
}

#[expect(clippy::disallowed_methods, reason = "the caller syncs the directory")]
fn replace(path: &Path, draft: &Path, mode: u32, content: &[u8]) -> io::Result<()> {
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
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(draft, path)
}
