//! Command lines of other servers, and the commands that generate documentation.

use std::fs;
use std::process::Command;

use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{self, Server};
use cairn_dev_tests::tool::{self, ToolOutput};

use super::{TIMEOUT, accepts};
use crate::typed_files::{assert_contains, one_disk, refusal};

fn cairn(scratch: &Scratch, arguments: &[&str]) -> ToolOutput {
    let configure = |command: &mut Command| {
        server::remove_server_variables(command);
        command.args(arguments).current_dir(scratch.path());
    };
    tool::run(&server::binary().unwrap(), configure, TIMEOUT)
}

#[test]
fn commands_of_other_servers_start_a_server_on_the_given_directories() {
    for (line, directories) in [
        ("./data", &["data"][..]),
        ("rustfs ./data", &["data"]),
        ("minio server --quiet data", &["data"]),
        ("--console-enable ./data", &["data"]),
        ("server d{0...1} e", &["d0", "d1", "e"]),
    ] {
        let (_scratch, options) = one_disk();
        let s3 = options.s3.to_string();
        let console = options.console.to_string();
        let options = options
            .whole_command(&line.split(' ').collect::<Vec<_>>())
            .env("CAIRN_S3_ADDRESS", &s3)
            .env("CAIRN_CONSOLE_ADDRESS", &console);
        let _server = Server::start(&options);
        for directory in directories {
            assert!(options.home.join(directory).join("disk").exists(), "{line}");
        }
    }
}

#[test]
fn options_of_other_servers_override_all_variables() {
    let (_scratch, options) = one_disk();
    let s3 = options.s3;
    let console = options.console;
    let line = format!(
        "server --console-address {console} data --address {s3} --access-key flag --secret-key=canary --region eu-1"
    );
    let options = options
        .whole_command(&line.split(' ').collect::<Vec<_>>())
        .env("CAIRN_S3_REGION", "eu-2");
    let server = Server::start(&options);
    assert!(accepts(&server, "flag", "canary"));
    assert!(!accepts(&server, server::ACCESS_KEY, server::SECRET_KEY));
    assert_contains(&server.log(), &["s3.region=\"eu-1\""]);
    assert!(!server.log().contains("canary"));
}

#[test]
fn mistyped_or_missing_subcommand_starts_no_server() {
    let scratch = Scratch::new("commands");
    for (arguments, expected) in [
        (&["amdin"][..], "admin"),
        (&[], "Usage"),
        (&["--json", "amdin"], "--json"),
    ] {
        let ran = cairn(&scratch, arguments);
        assert_eq!(ran.status.code(), Some(2), "{arguments:?}");
        assert_contains(&ran.stderr, &[expected]);
    }
    assert_eq!(fs::read_dir(scratch.path()).unwrap().count(), 0);
}

#[test]
fn directories_on_other_machines_are_refused() {
    let (_scratch, options) = one_disk();
    let options = options.whole_command(&["server", "http://node{1...4}.invalid/data"]);
    assert_contains(&refusal(&options), &["is a URL", "local directories"]);
}

#[test]
fn manual_pages_and_completions_cover_the_subcommands() {
    let scratch = Scratch::new("manual");
    assert!(cairn(&scratch, &["manpage", "man"]).status.success());
    let page = |name: &str| fs::read_to_string(scratch.path().join("man").join(name)).unwrap();
    assert_contains(&page("cairn.1"), &["healthcheck"]);
    assert_contains(&page("cairn-dev.1"), &["in\\-memory"]);
    assert_contains(&page("cairn-admin-user-create.1"), &["tenant"]);
    for shell in ["bash", "zsh", "fish"] {
        assert_contains(
            &cairn(&scratch, &["completions", shell]).stdout,
            &["in-memory"],
        );
    }
}
