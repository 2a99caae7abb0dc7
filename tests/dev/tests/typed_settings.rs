//! Settings as people type them: in the configuration file, in variables and on the command line.

use std::fs;
use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{self, ACCESS_KEY, Options, SECRET_KEY, Server};
use cairn_dev_tests::tool;

use crate::fixture::{BUCKET, runtime};
use crate::typed_files::{assert_contains, can_sign, one_disk, refusal, saved_forms, with_file};

const EXIT_TIMEOUT: Duration = Duration::from_mins(1);

/// Creates a bucket unless it exists, and returns the region that the server reports for it.
fn region(server: &Server) -> String {
    let runtime = runtime();
    let client = server.client();
    runtime.block_on(client.create_bucket(BUCKET)).unwrap();
    let head = runtime.block_on(client.send(Request::new("HEAD", format!("/{BUCKET}"))));
    head.unwrap()
        .header("x-amz-bucket-region")
        .unwrap()
        .to_owned()
}

/// Runs a command that must fail, in `scratch`, and returns its standard error.
fn failure(scratch: &Scratch, arguments: &[&str]) -> String {
    let configure = |command: &mut Command| {
        command.args(arguments).current_dir(scratch.path());
    };
    let ran = tool::run(&server::binary().unwrap(), configure, EXIT_TIMEOUT);
    assert!(!ran.status.success());
    ran.stderr
}

#[test]
fn configuration_file_is_read_however_it_was_typed_and_saved() {
    let file = "# Zoë's server\n[s3]\nregion = ' eu-west-1 '\ndialect = 'AWS'\nsignature_v2 = false\n\
        domains = ['http://S3.Example.com:9000/']\nidle_timeout_ms = '1m30s'\nblock_public_access = True\n\
        [engine]\nbudget_bytes = 64 MiB # small\n[storage]\ndirectories = '/data'\n";
    for bytes in saved_forms(file) {
        let (_scratch, options) = one_disk();
        let server = Server::start(&with_file(options, "--config", &bytes));
        assert_eq!(region(&server), "eu-west-1");
        assert_contains(
            &server.log(),
            &[
                "engine.budget_bytes=67108864;",
                "s3.block_public_access=true",
                "s3.dialect=\"aws\"",
                "s3.domains=[\"s3.example.com\"]",
                "s3.idle_timeout_ms=90000;",
                "s3.signature_v2=\"off\"",
                "storage.directories=[\"/data\"]",
            ],
        );
    }
}

#[test]
fn mistakes_in_the_file_name_line_setting_value_and_remedy() {
    let cases: &[(&str, &[&str])] = &[
        (
            "[log]\nformat = 'xml'",
            &["log.format must be text or json, not 'xml'"],
        ),
        (
            "[engine]\nbudget_bytes = '64M'",
            &["engine.budget_bytes", "MiB (1024 KiB) or MB", "'64M'"],
        ),
        (
            "[s3]\naddress = 9170",
            &["s3.address", "127.0.0.1:9000", "not 9170"],
        ),
        (
            "[s3]\nidle_timeout_ms = 5",
            &["s3.idle_timeout_ms must be 100 or more, not 5"],
        ),
        ("[s3]\ndrain_delay_ms = 30.000", &["not 30.000"]),
        ("[meta]\ndata_groups = 70000", &["1 to 1000, not 70000"]),
        ("[s3]\ndomains = ['a b']", &["s3.domains", "'a b'"]),
        ("[s3]\nregion = 'eu west'", &["s3.region", "us-east-1"]),
        ("[s3]\nregion = “eu”", &["region", "typographic quotes"]),
        ("[s3]\nregion =\u{a0}'eu'", &["region", "no-break space"]),
        ("[s3]\nregoin = 'eu'", &["did you mean region in [s3]"]),
        ("\nregion = 'eu'", &["did you mean region in [s3]"]),
        ("\n```toml", &["Markdown"]),
        ("\n[S3]", &["[S3]", "s3, serve, storage"]),
        ("[s3]\nsecret_key = 'canary'", &["CAIRN_ROOT_SECRET_KEY"]),
    ];
    for (file, expected) in cases {
        let (_scratch, options) = one_disk();
        let error = refusal(&with_file(options, "--config", file.as_bytes()));
        assert_contains(&error, &["typed.toml: line 2,"]);
        assert_contains(&error, expected);
    }
}

#[test]
fn mistakes_in_the_settings_of_a_role_name_their_line() {
    let scratch = Scratch::new("typed");
    fs::write(scratch.path().join("meta.toml"), "[node]\nname = 'Meta 1'").unwrap();
    let error = failure(&scratch, &["meta", "--config", "meta.toml"]);
    assert_contains(&error, &["meta.toml: line 2,", "node.name", "Meta 1"]);
}

#[test]
fn variables_are_read_with_quotes_spaces_and_units() {
    let (_scratch, options) = one_disk();
    let options = with_file(
        options,
        "--config",
        b"[s3]\nregion = 'eu-west-1'\n[dev]\nprofile = '4+2'",
    )
    .env("CAIRN_ROOT_ACCESS_KEY", &format!("\"{ACCESS_KEY}\"\r"))
    .env("CAIRN_ROOT_SECRET_KEY", &format!("\"{SECRET_KEY}\"\r"))
    .env("CAIRN_MASTER_KEY", "")
    .env("CAIRN_S3_REGION", "")
    .env("CAIRN_DEV_PROFILE", "")
    .env("CAIRN_S3_DRAIN_DELAY_MS", "")
    .env("CAIRN_S3_MAX_CONNECTIONS", "\"100\"")
    .env("CAIRN_S3_SIGNATURE_V2", "ON")
    .env("CAIRN_S3_BLOCK_PUBLIC_ACCESS", "yes")
    .env("CAIRN_S3_DOMAINS", "[\"a\",\"b\"]")
    .env("CAIRN_WORKERS_COLLECT_AGE_MS", " 2d\r")
    .env("cairn_s3_region", "ap-south-1");
    let server = Server::start(&options);
    assert_eq!(region(&server), "eu-west-1");
    assert_contains(
        &server.log(),
        &[
            "s3.max_connections=100;",
            "s3.signature_v2=\"on\"",
            "s3.block_public_access=true",
            "s3.domains=[\"a\", \"b\"]",
            "workers.collect_age_ms=172800000\n",
            "name=\"cairn_s3_region\"",
        ],
    );
}

#[test]
fn mistakes_in_variables_name_the_remedy() {
    for (name, value, expected) in [
        ("CAIRN_LOG_FILTER", "verbose", "error, warn, info, debug"),
        ("CAIRN_LOG_LEVEL", "debug", "CAIRN_LOG_FILTER"),
        ("CAIRN_ROOT_USER", "canary", "mean CAIRN_ROOT_ACCESS_KEY"),
        (
            "CAIRN_ROOT_PASSWORD",
            "canary",
            "mean CAIRN_ROOT_SECRET_KEY",
        ),
        (
            "CAIRN_S3_REGION",
            "eu CAIRN_MASTER_KEY=canary",
            "separately",
        ),
        ("CAIRN_HOME", "/home", "no such setting"),
        ("CAIRN_REGION", "eu", "CAIRN_S3_REGION"),
        (
            "CAIRN_S3_TLS_CERTIFICATE_FILE",
            "a",
            "s3.tls_key_file is missing",
        ),
        ("CAIRN_S3_MAX_CONNECTIONS", "0", "1 or more, not 0"),
    ] {
        let (_scratch, options) = one_disk();
        assert_contains(&refusal(&options.env(name, value)), &[name, expected]);
    }
}

#[test]
fn empty_root_keys_do_not_select_the_default_keys() {
    let (_scratch, options) = one_disk();
    let options = options
        .env("CAIRN_ROOT_ACCESS_KEY", "")
        .env("CAIRN_ROOT_SECRET_KEY", "");
    assert_contains(&refusal(&options), &["CAIRN_ROOT_ACCESS_KEY"]);
}

#[test]
fn root_secret_with_quotes_stays_valid_with_a_warning() {
    let (_scratch, options) = one_disk();
    let server = Server::start(&options.env("CAIRN_ROOT_SECRET_KEY", "\"canary-0123\""));
    assert!(can_sign(&server, ACCESS_KEY, "\"canary-0123\""));
    assert_contains(
        &server.log(),
        &["spaces or quotes", "CAIRN_ROOT_SECRET_KEY"],
    );
    assert!(!server.log().contains("canary"));
}

#[test]
fn warnings_are_logged_however_the_level_is_typed() {
    for (filter, has_info) in [
        ("warning", false),
        ("", true),
        (" INFO ", true),
        ("cairn_gatewy=debug", false),
    ] {
        let (_scratch, options) = one_disk();
        let options = options
            .env("CAIRN_LOG_FILTER", filter)
            .env("CAIRN_LOG_FORMAT", " JSON")
            .env("cairn_home", "causes a warning");
        let log = Server::start(&options).log();
        assert_contains(&log, &["\"level\":\"WARN\""]);
        assert_eq!(log.contains("\"level\":\"INFO\""), has_info, "{filter}");
    }
}

#[test]
fn spelling_of_the_region_can_be_corrected_but_the_region_cannot_change() {
    let (_scratch, options) = one_disk();
    let with_region = |typed| options.clone().env("CAIRN_S3_REGION", typed);
    for (typed, reported) in [(" EU-West-1 ", "EU-West-1"), ("\"eu-west-1\"", "eu-west-1")] {
        let server = Server::start(&with_region(typed));
        assert_eq!(region(&server), reported);
        assert_eq!(server.log().matches("capital letters").count(), 1);
    }
    assert_contains(
        &refusal(&with_region("us-east-1")),
        &["cannot change", "set s3.region to EU-West-1"],
    );
}

#[test]
fn quotes_stay_part_of_a_directory_that_exists_with_them() {
    for name in ["data", "\"data\""] {
        let scratch = Scratch::new("typed");
        let options = Options::new(&scratch, Vec::new()).env("CAIRN_DEV_DIRECTORIES", "\"data\"");
        let directory = options.home.join(name);
        fs::create_dir(&directory).unwrap();
        let _server = Server::start(&options);
        assert!(directory.join("meta").exists(), "{name}");
    }
}

#[test]
fn address_flags_select_the_port_and_are_named_if_it_is_in_use() {
    let scratch = Scratch::new("typed");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    for (line, flag) in [
        (format!("dev --port {port}"), "--port"),
        (format!("dev --address localhost:{port}"), "--address"),
        (
            format!("dev --port 0 --console-port {port}"),
            "--console-port",
        ),
    ] {
        let error = failure(&scratch, &line.split(' ').collect::<Vec<_>>());
        assert_contains(
            &error,
            &[&format!("cannot listen on 127.0.0.1:{port}"), flag],
        );
    }
    let error = failure(&scratch, &["dev", "--bind", "9100"]);
    assert!(!error.contains("-- --bind"), "{error}");
}
