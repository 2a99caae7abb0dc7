//! Reductions agree with `NumPy`, also with dead nodes and damaged cells. The comparison itself is
//! `tests/interop/active-storage/differential.py`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::server::binary;
use cairn_dev_tests::tool;

use crate::fixture::start_cluster;

const SCRIPT_TIMEOUT: Duration = Duration::from_mins(10);

/// In an array that is not aligned, an element straddles the end of each cell.
#[test]
fn reductions_over_cells_of_64_bytes_agree_with_numpy() {
    let settings = [
        "--set=pool.cell_len_bytes=64",
        "--set=engine.inline_limit_bytes=0",
    ];
    compare("tiny-cells", &settings, &["--tiny-cells"]);
}

#[test]
fn reductions_of_inline_striped_and_multipart_objects_agree_with_numpy() {
    compare("ordinary-cells", &[], &[]);
}

fn compare(label: &str, settings: &[&str], options: &[&str]) {
    let seed = Rng::from_environment(label).below(u64::MAX);
    let size = ["--meta=1", "--storage=6", "--gateways=1", "--profile=4+2"];
    // The script encrypts half of its arrays by header, so that both kinds of cells are reduced.
    let plain: &[&str] = &["--set=encryption.enabled=false"];
    let cluster = start_cluster(label, &[&size, plain, settings].concat());
    let script =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../interop/active-storage/differential.py");
    let configure = |command: &mut Command| {
        command.arg("-B").arg(script).arg(cluster.directory());
        command.arg(format!("--seed={seed}")).args(options);
        command.env("CAIRN_BIN", binary().unwrap());
    };
    let output = tool::run(&tool::python(), configure, SCRIPT_TIMEOUT);
    print!("{}", output.stdout);
    assert!(output.status.success(), "{}", output.stderr);
    cluster.finish(&[]);
}
