//! Tests of `.ci/test` with a fake `cargo`: it must count results correctly and report every failure.
//!
//! These tests have their own binary, because they execute files that they have just written. That can fail
//! while another test forks.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Script of the fake `cargo`. It prints the output that the test prepared for the subcommand, and exits with
/// the prepared code.
const CARGO: &str =
    "#!/bin/sh\ncat \"$CARGO_HOME/$1.output\"\nexit \"$(cat \"$CARGO_HOME/$1.code\")\"\n";

const TWO_BINARIES: &str = "\
test a ... ok
test result: ok. 12 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.05s
test result: ok. 30 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.00s
";
const ONE_FAILURE: &str = "\
test a ... FAILED
test result: FAILED. 11 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.05s
test result: ok. 30 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.00s
error: 1 target failed:
";

/// Output and exit codes of the fake `cargo`, with the expected result of the script.
struct Case {
    name: &'static str,
    codes: [(&'static str, u8); 3],
    tests: &'static str,
    /// Output and exit code of the console's tests.
    browser: (&'static str, u8),
    last_line: &'static str,
    succeeds: bool,
}

const CASES: &[Case] = &[
    Case {
        name: "all is well",
        codes: [("fmt", 0), ("clippy", 0), ("test", 0)],
        tests: TWO_BINARIES,
        browser: ("", 0),
        last_line: "42 passed, 0 failed",
        succeeds: true,
    },
    Case {
        name: "a test fails",
        codes: [("fmt", 0), ("clippy", 0), ("test", 101)],
        tests: ONE_FAILURE,
        browser: ("", 0),
        last_line: "41 passed, 1 failed",
        succeeds: false,
    },
    Case {
        name: "a test binary crashes and leaves no line",
        codes: [("fmt", 0), ("clippy", 0), ("test", 101)],
        tests: TWO_BINARIES,
        browser: ("", 0),
        last_line: "42 passed, 1 failed",
        succeeds: false,
    },
    Case {
        name: "the tests do not compile",
        codes: [("fmt", 0), ("clippy", 0), ("test", 101)],
        tests: "error: could not compile\n",
        browser: ("", 0),
        last_line: "0 passed, 1 failed",
        succeeds: false,
    },
    Case {
        name: "there are no tests",
        codes: [("fmt", 0), ("clippy", 0), ("test", 0)],
        tests: "",
        browser: ("", 0),
        last_line: "0 passed, 0 failed",
        succeeds: false,
    },
    Case {
        name: "the formatting and a lint are off",
        codes: [("fmt", 1), ("clippy", 101), ("test", 0)],
        tests: TWO_BINARIES,
        browser: ("", 0),
        last_line: "42 passed, 2 failed",
        succeeds: false,
    },
    Case {
        name: "a test of the console fails",
        codes: [("fmt", 0), ("clippy", 0), ("test", 0)],
        tests: TWO_BINARIES,
        browser: ("test result: 5 passed; 1 failed;", 1),
        last_line: "47 passed, 1 failed",
        succeeds: false,
    },
    Case {
        name: "the tests of the console do not start",
        codes: [("fmt", 0), ("clippy", 0), ("test", 101)],
        tests: ONE_FAILURE,
        browser: ("", 2),
        last_line: "41 passed, 2 failed",
        succeeds: false,
    },
];

fn install(program: &Path, script: &str) {
    fs::create_dir_all(program.parent().expect("a parent")).expect("a directory");
    fs::write(program, script).expect("written");
    fs::set_permissions(program, fs::Permissions::from_mode(0o755)).expect("made executable");
}

#[test]
fn last_line_and_exit_code_report_every_failure() {
    let home = tempfile::tempdir().expect("a directory");
    install(&home.path().join("bin/cargo"), CARGO);
    for linter in [
        "venv/bin/ruff",
        "console-tools/node_modules/.bin/tsc",
        "console-tools/node_modules/.bin/prettier",
    ] {
        install(&home.path().join(linter), "#!/bin/sh\n");
    }

    for case in CASES {
        let (summary, exit_code) = case.browser;
        let python = format!("#!/bin/sh\necho '{summary}'\nexit {exit_code}\n");
        install(&home.path().join("venv-console/bin/python"), &python);
        for (subcommand, code) in case.codes {
            let output = if subcommand == "test" { case.tests } else { "" };
            fs::write(home.path().join(format!("{subcommand}.output")), output).expect("written");
            fs::write(
                home.path().join(format!("{subcommand}.code")),
                code.to_string(),
            )
            .expect("written");
        }

        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.ci/test");
        let output = Command::new("bash")
            .arg(script)
            .env("CARGO_HOME", home.path())
            .env("CARGO_TARGET_DIR", home.path().join("target"))
            .env("CAIRN_CACHE", home.path())
            .env("CAIRN_BIN", home.path().join("cairn"))
            .output()
            .expect("bash runs");

        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(
            text.lines().last(),
            Some(case.last_line),
            "{}:\n{text}",
            case.name
        );
        assert_eq!(
            output.status.success(),
            case.succeeds,
            "{}:\n{text}",
            case.name
        );
    }
}
