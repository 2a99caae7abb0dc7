//! Provisioning files and key files as people write them and as editors save them.

use std::fs;
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{self, ACCESS_KEY, Options, SECRET_KEY, Server, run_until_exit};
use cairn_dev_tests::sign::Signer;
use cairn_dev_tests::{tool, wait};

use crate::fixture::runtime;

const STEP_TIMEOUT: Duration = Duration::from_secs(30);

const USER: &str =
    "[[user]]\nid = 'zoe'\naccess_key = 'ZOE'\nsecret_key = 'canary-0123'\ndisplay_name = 'Zoë'\n";

/// Returns a text as Notepad saves it: with a byte-order mark and CRLF, in UTF-8 and in both kinds of UTF-16.
pub(crate) fn saved_forms(text: &str) -> [Vec<u8>; 3] {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [
        text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        text.into_bytes(),
    ]
}

pub(crate) fn one_disk() -> (Scratch, Options) {
    let scratch = Scratch::new("typed");
    let options = Options::new(&scratch, scratch.disks(1));
    (scratch, options)
}

/// Writes the file `typed.toml` and passes it with `flag`.
pub(crate) fn with_file(options: Options, flag: &str, bytes: &[u8]) -> Options {
    let path = write(&options, "typed.toml", bytes);
    options.args(&[flag, &path])
}

/// Starts a server that must fail, and returns its error line. Also asserts that the output leaks no secret,
/// by searching for `canary`, which all secrets in these tests contain.
pub(crate) fn refusal(options: &Options) -> String {
    let exit = run_until_exit(options, STEP_TIMEOUT).unwrap();
    assert_eq!(exit.status.code(), Some(1), "{}", exit.stderr);
    assert!(!exit.stderr.contains("canary"), "{}", exit.stderr);
    let error = exit.stderr.lines().find(|line| line.starts_with("cairn: "));
    error.unwrap().to_owned()
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in: {text}");
    }
}

/// Whether the server accepts a key, now or as soon as the gateway has loaded it.
pub(crate) fn can_sign(server: &Server, access_key: &str, secret_key: &str) -> bool {
    let signer = Signer {
        access_key: access_key.to_owned(),
        secret_key: secret_key.to_owned(),
        ..server.signer()
    };
    let runtime = runtime();
    let client = S3Client::new(server.options().s3.to_string(), signer);
    let accepted = wait::poll(STEP_TIMEOUT, || {
        let listed = runtime.block_on(client.send(Request::new("GET", "/")));
        listed.ok().filter(|response| response.status == 200)
    });
    accepted.is_some()
}

/// Writes a file into the server's working directory, and returns its path.
fn write(options: &Options, name: &str, bytes: &[u8]) -> String {
    let path = options.home.join(name);
    fs::write(&path, bytes).unwrap();
    path.display().to_string()
}

#[test]
fn provisioning_file_is_read_however_it_was_saved() {
    for bytes in saved_forms(&USER.replace("'ZOE'", "' ZOE '")) {
        let (_scratch, options) = one_disk();
        let server = Server::start(&with_file(options, "--provision", &bytes));
        assert!(can_sign(&server, "ZOE", "canary-0123"));
        assert_contains(&server.admin(&["user", "show", "zoe"]).stdout, &["Zoë"]);
    }
}

#[test]
fn provisioned_secret_with_a_space_stays_valid_with_a_warning() {
    let (_scratch, options) = one_disk();
    let path = write(
        &options,
        "users.toml",
        USER.replace("0123", "0123 ").as_bytes(),
    );
    let server = Server::start(&options.args(&["--provision", &path]));
    assert!(can_sign(&server, "ZOE", "canary-0123 "));
    for output in [server.log(), server.admin(&["provision", &path]).stderr] {
        assert_contains(&output, &["line 4,", "secret_key has spaces"]);
        assert!(!output.contains("canary"), "{output}");
    }
}

#[test]
fn mistakes_in_the_provisioning_file_name_line_and_remedy() {
    for (from, to, line, expected) in [
        ("[[user]]", "[user]", 1, "[[user]], with two brackets"),
        ("'zoe'", "“zoe”", 2, "typographic quotes"),
        ("'zoe'", "'z e'", 2, "found \"z e\""),
        (" 'ZOE'", "\u{a0}'ZOE'", 3, "no-break space"),
        ("'canary-0123'", "canary-0123", 4, "secret_key"),
        ("'canary-0123'", "'canary'", 4, "8 to 256"),
        ("'canary-0123'", "00123456", 4, "put the value in quotes"),
        ("secret_key", "secret", 4, "secret_key"),
    ] {
        let (_scratch, options) = one_disk();
        let file = USER.replace(from, to);
        let error = refusal(&with_file(options, "--provision", file.as_bytes()));
        assert_contains(&error, &[&format!("typed.toml: line {line},"), expected]);
    }
}

#[test]
fn files_in_an_older_encoding_are_refused_with_their_line() {
    for flag in ["--config", "--provision"] {
        let (_scratch, options) = one_disk();
        let error = refusal(&with_file(options, flag, b"\r\n# Zo\xeb\r\n"));
        assert_contains(
            &error,
            &["typed.toml: line 2, column 5", "save it as UTF-8"],
        );
    }
}

#[test]
fn master_key_is_the_same_however_it_was_saved() {
    let (_scratch, options) = one_disk();
    let key = "0f".repeat(32);
    let first = with_file(options.clone(), "--provision", USER.as_bytes());
    Server::start(&first.env("CAIRN_MASTER_KEY", &format!("\"{key}\"\r"))).terminate(STEP_TIMEOUT);
    for bytes in saved_forms(&format!("{key}\n")) {
        let path = write(&options, "master.key", &bytes);
        let server = Server::start(&options.clone().env("CAIRN_CLUSTER_MASTER_KEY_FILE", &path));
        assert!(can_sign(&server, "ZOE", "canary-0123"));
    }
}

#[test]
fn secret_key_file_is_read_however_it_was_saved() {
    let (_scratch, options) = one_disk();
    let server = Server::start(&options);
    for (key, bytes) in ["ONE", "TWO", "THREE"]
        .into_iter()
        .zip(saved_forms("canary-0123\n"))
    {
        let path = write(&options, "secret.txt", &bytes);
        let added = server.admin(&[
            "user",
            "create",
            "--standalone",
            key,
            "--access-key",
            key,
            "--secret-key-file",
            &path,
        ]);
        assert!(added.status.success(), "{}", added.stderr);
        assert!(can_sign(&server, key, "canary-0123"));
    }
}

#[test]
fn cluster_file_is_read_however_it_was_saved() {
    let (_scratch, options) = one_disk();
    let _server = Server::start(&options);
    let list_users = |bytes: &[u8]| {
        let path = write(&options, "cluster.json", bytes);
        let configure = |command: &mut Command| {
            command.args(["admin", "user", "list", "--cluster", &path]);
        };
        tool::run(&server::binary().unwrap(), configure, STEP_TIMEOUT)
    };
    let file = format!(
        r#"{{"region": "us-east-1", "access_key": "{ACCESS_KEY}", "secret_key": "{SECRET_KEY}",
        "processes": [{{"role": "gateway", "admin": "{}"}}]}}"#,
        options.console
    );
    for bytes in saved_forms(&file) {
        let listed = list_users(&bytes);
        assert!(listed.status.success(), "{}", listed.stderr);
    }
    let refused = list_users(file.replace("\"role\"", "“role”").as_bytes());
    assert_contains(
        &refused.stderr,
        &["cluster.json", "line 2", "typographic quotes"],
    );
}
