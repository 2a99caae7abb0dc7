//! Wrong wall clocks for processes, through libfaketime.

use std::fs;
use std::path::Path;

/// Returns the variables that shift the wall clock of a process by an offset such as `-5m`. Its monotonic clock
/// stays true.
///
/// # Panics
/// If libfaketime is not installed.
pub fn environment(offset: &str) -> [(String, String); 3] {
    let directories = fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    let mut candidates = directories.map(|entry| entry.path().join("faketime/libfaketimeMT.so.1"));
    let library = candidates.find(|path| path.exists());
    let library = library.expect("libfaketime is installed by .ci/setup");
    [
        ("LD_PRELOAD", library.display().to_string()),
        ("FAKETIME", offset.to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ]
    .map(|(name, value)| (name.to_owned(), value))
}

/// Like [`environment`], with the offset in a file, which may change while the process runs.
pub fn following(file: &Path) -> [(String, String); 4] {
    let [library, _, monotonic] = environment("");
    let file = (
        "FAKETIME_TIMESTAMP_FILE".to_owned(),
        file.display().to_string(),
    );
    [
        library,
        monotonic,
        file,
        ("FAKETIME_NO_CACHE".to_owned(), "1".to_owned()),
    ]
}
