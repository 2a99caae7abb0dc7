//! Reports of tests that cannot run here. Rust's test harness counts such a test as passed, so `.ci/test`
//! corrects the counts by the file that `CAIRN_TEST_SKIPPED` names.

use std::fmt::Display;
use std::fs::OpenOptions;
use std::io::Write as _;

/// Reports the current test as skipped. The test then returns.
///
/// # Panics
/// If the file cannot be written.
pub fn report(reason: impl Display) {
    let thread = std::thread::current();
    let test = std::env::var("NEXTEST_TEST_NAME").ok();
    let test = test.as_deref().or(thread.name()).unwrap_or_default();
    let line = format!("{test}\t{}\n", reason.to_string().replace('\n', " "));
    print!("skipped: {line}");
    if let Some(path) = std::env::var_os("CAIRN_TEST_SKIPPED") {
        let file = OpenOptions::new().create(true).append(true).open(path);
        let written = file.and_then(|mut file| file.write_all(line.as_bytes()));
        written.expect("record a skipped test");
    }
}
