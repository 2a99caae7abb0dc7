//! Data that released versions wrote, from `tests/released`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::server::binary;
use cairn_dev_tests::tool;

/// Defines a test for each folder, and a test that no folder is left out.
macro_rules! test_each {
    ($($name:ident: $release:literal,)*) => {
        $(
            #[test]
            fn $name() {
                open_whole_and_write($release);
            }
        )*

        #[test]
        fn every_folder_has_a_test() {
            assert_eq!(releases(), [$($release),*]);
        }
    };
}

test_each! {
    data_of_11f11c7_opens_whole_and_accepts_writes: "11f11c7",
    data_of_23985c1_opens_whole_and_accepts_writes: "23985c1",
    data_of_3ae1e2a_opens_whole_and_accepts_writes: "3ae1e2a",
    stopped_cluster_of_3ae1e2a_opens_whole_and_accepts_writes: "3ae1e2a-cluster",
    data_of_402f1a90_opens_whole_and_accepts_writes: "402f1a90",
    cluster_of_402f1a90_opens_whole_and_accepts_writes: "402f1a90-cluster",
    data_of_52c9f28_opens_whole_and_accepts_writes: "52c9f28",
    data_of_67a0456_opens_whole_and_accepts_writes: "67a0456",
    stopped_cluster_of_67a0456_opens_whole_and_accepts_writes: "67a0456-cluster",
    data_of_7e8c088_opens_whole_and_accepts_writes: "7e8c088",
    stopped_cluster_of_7e8c088_opens_whole_and_accepts_writes: "7e8c088-cluster",
    data_of_8ceb42c_opens_whole_and_accepts_writes: "8ceb42c",
    data_of_95227ca_opens_whole_and_accepts_writes: "95227ca",
    data_of_a36d489c_opens_whole_and_accepts_writes: "a36d489c",
    stopped_cluster_of_a36d489c_opens_whole_and_accepts_writes: "a36d489c-cluster",
    histories_of_a36d489c_are_restored: "a36d489c-histories",
    locked_histories_of_a36d489c_are_restored: "a36d489c-locked",
    stopped_cluster_of_a36d489c_is_restored_from_a_backup_of_its_metadata: "a36d489c-metadata",
    data_of_a6c5149_opens_whole_and_accepts_writes: "a6c5149",
    data_of_aff5e2f_opens_whole_and_accepts_writes: "aff5e2f",
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../released")
}

/// Returns the sorted names of the folders that hold data.
fn releases() -> Vec<String> {
    let mut names: Vec<_> = fs::read_dir(folder())
        .unwrap()
        .map(|entry| entry.unwrap())
        .filter(|entry| entry.path().join("manifest.json").exists())
        .map(|entry| entry.file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

fn open_whole_and_write(release: &str) {
    let arguments = |command: &mut Command| {
        let check = folder().join("check.py");
        let data = folder().join(release);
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
