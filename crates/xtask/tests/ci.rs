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
const CARGO: &str = r#"#!/bin/sh
[ "$1" != nextest ] || cat "$CARGO_HOME/skipped" >>"$CAIRN_TEST_SKIPPED"
cat "$CARGO_HOME/$1.output"
exit "$(cat "$CARGO_HOME/$1.code")"
"#;

const ALL_PASS: &str = "     Summary [   9.1s] 42 tests run: 42 passed (1 slow), 9 skipped\n";
const TWO_FAIL: &str =
    "     Summary [   9.1s] 42 tests run: 40 passed, 1 failed, 1 timed out, 9 skipped\n";

/// Output and exit codes of the fake `cargo`, with the expected result of the script.
struct Case {
    name: &'static str,
    /// Exit codes of `fmt`, `clippy` and `nextest`.
    codes: [u8; 3],
    tests: &'static str,
    /// Lines of tests that report that they cannot run.
    skipped: &'static str,
    /// Output and exit code of the console's tests.
    browser: (&'static str, u8),
    last_line: &'static str,
    succeeds: bool,
}

const SUCCESS: Case = Case {
    name: "all is well",
    codes: [0, 0, 0],
    tests: ALL_PASS,
    skipped: "",
    browser: ("", 0),
    last_line: "42 passed, 0 failed, 0 skipped",
    succeeds: true,
};
const FAILURE: Case = Case {
    name: "a test fails and another hangs",
    codes: [0, 0, 100],
    tests: TWO_FAIL,
    last_line: "40 passed, 2 failed, 0 skipped",
    succeeds: false,
    ..SUCCESS
};

const CASES: &[Case] = &[
    SUCCESS,
    FAILURE,
    Case {
        name: "tests cannot run on this machine",
        skipped: "a\tno mounts\na\tno namespaces\nb\tno mounts\n",
        browser: ("test result: 5 passed; 0 failed; 1 skipped;", 0),
        last_line: "45 passed, 0 failed, 3 skipped",
        ..SUCCESS
    },
    Case {
        name: "the tests do not compile",
        tests: "error: could not compile\n",
        last_line: "0 passed, 1 failed, 0 skipped",
        ..FAILURE
    },
    Case {
        name: "there are no tests",
        codes: [0, 0, 0],
        tests: "",
        last_line: "0 passed, 0 failed, 0 skipped",
        ..FAILURE
    },
    Case {
        name: "the formatting and a lint are off",
        codes: [1, 101, 0],
        tests: ALL_PASS,
        last_line: "42 passed, 2 failed, 0 skipped",
        ..FAILURE
    },
    Case {
        name: "a test of the console fails",
        browser: ("test result: 5 passed; 1 failed; 0 skipped;", 1),
        last_line: "47 passed, 1 failed, 0 skipped",
        succeeds: false,
        ..SUCCESS
    },
    Case {
        name: "the tests of the console do not start",
        browser: ("", 2),
        last_line: "40 passed, 3 failed, 0 skipped",
        ..FAILURE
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
        "venv/bin/python",
        "console-tools/node_modules/.bin/tsc",
        "console-tools/node_modules/.bin/prettier",
    ] {
        install(&home.path().join(linter), "#!/bin/sh\n");
    }

    for case in CASES {
        let (summary, exit_code) = case.browser;
        let python = format!("#!/bin/sh\necho '{summary}'\nexit {exit_code}\n");
        install(&home.path().join("venv-console/bin/python"), &python);
        fs::write(home.path().join("skipped"), case.skipped).expect("written");
        for (subcommand, code) in ["fmt", "clippy", "nextest"].into_iter().zip(case.codes) {
            let output = if subcommand == "nextest" {
                case.tests
            } else {
                ""
            };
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
            .env_remove("CAIRN_TEST_PYTHON")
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
