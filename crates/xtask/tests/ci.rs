//! Tests of the scripts of CI. `.ci/test`, with a fake `cargo`, must count results correctly and report every
//! failure. `.ci/phase` must warn of a slower phase.
//!
//! These tests have their own binary, because they execute files that they have just written. That can fail
//! while another test forks.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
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
    /// Argument of the script.
    group: &'static str,
    /// Subcommands of `cargo` that fail.
    failing: &'static [&'static str],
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
    group: "first",
    failing: &[],
    tests: ALL_PASS,
    skipped: "",
    browser: ("", 0),
    last_line: "42 passed, 0 failed, 0 skipped",
    succeeds: true,
};
const FAILURE: Case = Case {
    name: "a test fails and another hangs",
    failing: &["nextest"],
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
        group: "rest",
        skipped: "a\tno mounts\na\tno namespaces\nb\tno mounts\n",
        browser: ("test result: 5 passed; 0 failed; 1 skipped;", 0),
        last_line: "48 passed, 0 failed, 3 skipped",
        ..SUCCESS
    },
    Case {
        name: "the tests do not compile",
        failing: &["test"],
        last_line: "0 passed, 1 failed, 0 skipped",
        ..FAILURE
    },
    Case {
        name: "the runner of the tests does not start",
        tests: "error: no such command\n",
        last_line: "0 passed, 1 failed, 0 skipped",
        ..FAILURE
    },
    Case {
        name: "there are no tests",
        failing: &[],
        tests: "",
        last_line: "0 passed, 0 failed, 0 skipped",
        ..FAILURE
    },
    Case {
        name: "all lints pass",
        group: "lint",
        last_line: "8 passed, 0 failed, 0 skipped",
        ..SUCCESS
    },
    Case {
        name: "the formatting and a lint are off",
        group: "lint",
        failing: &["fmt", "clippy"],
        last_line: "6 passed, 2 failed, 0 skipped",
        ..FAILURE
    },
    Case {
        name: "a test of the console fails",
        group: "rest",
        browser: ("test result: 5 passed; 1 failed; 0 skipped;", 1),
        last_line: "50 passed, 1 failed, 0 skipped",
        succeeds: false,
        ..SUCCESS
    },
    Case {
        name: "the tests of the console do not start",
        group: "rest",
        browser: ("", 2),
        last_line: "43 passed, 3 failed, 0 skipped",
        ..FAILURE
    },
];

fn install(program: &Path, script: &str) {
    fs::create_dir_all(program.parent().expect("a parent")).expect("a directory");
    fs::write(program, script).expect("written");
    fs::set_permissions(program, fs::Permissions::from_mode(0o755)).expect("made executable");
}

fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../.ci")
        .join(name)
}

#[test]
fn last_line_and_exit_code_report_every_failure() {
    let home = tempfile::tempdir().expect("a directory");
    install(&home.path().join("bin/cargo"), CARGO);
    for linter in [
        "bin/go",
        "bin/gofmt",
        "venv/bin/ruff",
        "venv/bin/python",
        "console-tools/node_modules/.bin/tsc",
        "console-tools/node_modules/.bin/prettier",
    ] {
        install(&home.path().join(linter), "#!/bin/sh\n");
    }

    install(&home.path().join("target/debug/xtask"), "#!/bin/sh\n");

    for case in CASES {
        let (summary, exit_code) = case.browser;
        let python = format!("#!/bin/sh\necho '{summary}'\nexit {exit_code}\n");
        install(&home.path().join("venv-console/bin/python"), &python);
        fs::write(home.path().join("skipped"), case.skipped).expect("written");
        for subcommand in ["fmt", "clippy", "build", "test", "nextest"] {
            let code = u8::from(case.failing.contains(&subcommand));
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

        let output = Command::new(script("test"))
            .arg(case.group)
            .env("BUILD_PROFILE", "quick")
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

#[test]
fn phase_is_recorded_and_keeps_its_exit_code() {
    let home = tempfile::tempdir().expect("a directory");
    let log = home.path().join("phases");

    let status = Command::new(script("phase"))
        .args(["first tier", "sh", "-c", "exit 3"])
        .env("PHASE_LOG", &log)
        .status();

    assert_eq!(status.expect("the script runs").code(), Some(3));
    let line = fs::read_to_string(log).expect("a log");
    assert!(line.starts_with("first tier\t"), "{line}");
}

#[test]
fn phase_that_takes_a_tenth_more_than_recorded_causes_a_warning() {
    let home = tempfile::tempdir().expect("a directory");
    let phase = home.path().join("phase");
    let log = home.path().join("phases");
    install(&phase, &fs::read_to_string(script("phase")).expect("read"));
    let recorded = "# comment\nbuild\t1000\ntests\t1000\nshort\t10\n";
    fs::write(home.path().join("recorded-times.tsv"), recorded).expect("written");
    let measured = "build\t1\t600\ntests\t1\t1100\nbuild\t1\t501\nshort\t1\t20\n";
    fs::write(&log, measured).expect("written");

    let output = Command::new(phase)
        .arg("--report")
        .env("PHASE_LOG", &log)
        .output()
        .expect("the script runs");

    let text = String::from_utf8_lossy(&output.stdout);
    let warnings: Vec<&str> = text
        .lines()
        .filter(|line| line.starts_with("warning"))
        .collect();
    assert_eq!(
        warnings,
        ["warning: the phase \"build\" took over a tenth more CPU time than recorded"],
        "{text}"
    );
}
