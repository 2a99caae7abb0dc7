//! `make install` and `make uninstall`, with the binary that is already built.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::binary;
use cairn_dev_tests::tool;

const TIMEOUT: Duration = Duration::from_mins(1);

/// Runs `make` in `checkout` without building anything, and returns its standard output.
#[track_caller]
fn make(checkout: &Path, arguments: &[&str]) -> String {
    let makefile = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../Makefile");
    let configure = |command: &mut Command| {
        command
            .args(["--silent", "--old-file=build", "--file"])
            .arg(makefile)
            .args(arguments)
            .current_dir(checkout)
            // `make test` passes its own options and variables on in this one.
            .env_remove("MAKEFLAGS");
    };
    let ran = tool::run(Path::new("make"), configure, TIMEOUT);
    assert!(ran.status.success(), "{}", ran.stderr);
    ran.stdout
}

#[test]
fn installed_binary_runs_without_the_checkout_and_uninstall_removes_only_that() {
    let checkout = Scratch::new("checkout");
    let root = Scratch::new("staging root");
    let release = checkout.path().join("target/release");
    fs::create_dir_all(&release).unwrap();
    symlink(binary().unwrap(), release.join("cairn")).unwrap();
    let destdir = format!("DESTDIR={}", root.path().display());
    let run = |target| make(checkout.path(), &[target, &destdir, "PREFIX=/opt/my cairn"]);

    let advice = run("install");
    assert!(advice.contains("PATH=\"/opt/my cairn/bin:"), "{advice}");
    fs::remove_dir_all(&release).unwrap();
    let installed = root.path().join("opt/my cairn/bin/cairn");
    let configure = |command: &mut Command| {
        command.arg("--help");
    };
    let help = tool::run(&installed, configure, TIMEOUT).stdout;
    assert!(help.starts_with("Cairn, an S3-compatible"), "{help}");

    let other = installed.with_file_name("other");
    fs::write(&other, "").unwrap();
    run("uninstall");
    assert!(!installed.exists() && other.exists());
}
