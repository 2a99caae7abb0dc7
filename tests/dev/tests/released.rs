//! Data that released versions wrote, from `tests/released`.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::server::binary;
use cairn_dev_tests::tool;

#[test]
fn data_of_every_release_opens_whole_and_accepts_writes() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../released");
    let entries = fs::read_dir(&folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let releases: Vec<_> = entries
        .filter(|path| path.join("manifest.json").exists())
        .collect();
    assert!(!releases.is_empty());

    for release in releases {
        let arguments = |command: &mut Command| {
            command
                .arg("-B")
                .args([folder.join("check.py"), binary().unwrap(), release]);
        };
        let output = tool::run(&tool::python(), arguments, Duration::from_mins(5));
        assert!(
            output.status.success(),
            "{}{}",
            output.stdout,
            output.stderr
        );
    }
}
