//! A released backup of the metadata alone that lies in a bucket. `released` restores the same one from a directory.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::server::binary;
use cairn_dev_tests::tool;

#[test]
fn backup_of_the_metadata_alone_is_restored_from_a_bucket_also_with_a_damaged_snapshot() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../released");
    let arguments = |command: &mut Command| {
        let check = folder.join("metadata_in_bucket.py");
        let data = folder.join("a36d489c-metadata");
        command.arg("-B").args([check, binary().unwrap(), data]);
    };
    let output = tool::run(&tool::python(), arguments, Duration::from_mins(5));
    assert!(
        output.status.success(),
        "{}{}",
        output.stdout,
        output.stderr
    );
}
