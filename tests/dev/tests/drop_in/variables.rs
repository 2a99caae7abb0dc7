//! Variables of other servers that stand for settings.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use cairn_dev_tests::connection::{self, Connection};
use cairn_dev_tests::ports;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server};

use super::{TIMEOUT, buckets, output, send, with_variables};
use crate::typed_files::{assert_contains, one_disk, refusal, with_file};

/// Returns the region that the server reports for the bucket `first`.
fn region(server: &Server) -> String {
    let head = send(server, Request::new("HEAD", "/first"));
    head.header("x-amz-bucket-region").unwrap().to_owned()
}

/// Returns a loopback address that no other test uses, so that fixed ports such as 4566 are free on it.
fn private_loopback(options: &Options) -> Ipv4Addr {
    let [high, low] = options.s3.port().to_be_bytes();
    Ipv4Addr::new(127, 1, high, low)
}

#[test]
fn container_starts_without_arguments_from_variables_alone() {
    let (_scratch, options) = one_disk();
    let s3 = options.s3.to_string();
    let console = options.console.to_string();
    let variables = [
        ("CAIRN_DEV_CONTAINER", "true"),
        ("RUSTFS_ADDRESS", &s3),
        ("MINIO_ADDRESS", "127.0.0.1:1"),
        ("MINIO_CONSOLE_ADDRESS", &console),
        ("MINIO_VOLUMES", "a{1...2} b"),
        ("MINIO_REGION", ""),
        ("MINIO_UNKNOWN", "canary"),
        ("CAIRN_DEV_INIT_DIRECTORY", ""),
        ("CAIRN_LOG_FILTER", "info,cairn_config=debug,openraft=off"),
    ];
    let options = with_variables(options.whole_command(&[]), &variables);
    let _server = Server::start(&options);
    for directory in ["a1", "a2", "b"] {
        assert!(options.home.join(directory).join("disk").exists());
    }
    let banner = format!(
        "API: http://{s3}  http://{s3}\nConsole: http://{console}\nRustFS Http API: http://{s3}  http://localhost:{}\n\
         Status:         1 Online, 0 Offline.\nReady.\n",
        options.s3.port()
    );
    let stdout = output(&options, "stdout.log");
    assert_contains(&stdout, &[&banner, " INFO ", "MINIO_UNKNOWN"]);
    assert!(!stdout.contains("canary"));
    assert_eq!(output(&options, "stderr.log"), banner);
}

#[test]
fn aliases_override_the_file_and_yield_to_own_variables() {
    let (_scratch, options) = one_disk();
    let file = b"[s3]\nregion = 'from-file'\n[dev]\ndefault_buckets = ['first']";
    let options = with_file(options, "--config", file);
    let more = "# comment\nexport MINIO_REGION=\"from-alias\"\n\nMINIO_DEFAULT_BUCKETS='second'\n";
    fs::write(options.home.join("config.env"), more).unwrap();
    let variables = [
        ("MINIO_CONFIG_ENV_FILE", "config.env"),
        ("MINIO_REGION", "overridden-by-the-env-file"),
        ("MINIO_SERVER_URL", "http://alias.invalid"),
        ("CAIRN_DEV_PUBLIC_URL", "http://own.invalid"),
    ];
    let options = with_variables(options, &variables);
    let server = Server::start(&options);
    assert_eq!(region(&server), "from-alias");
    assert_eq!(buckets(&server), ["first", "second"]);
    assert!(output(&options, "stdout.log").starts_with("API: http://own.invalid  http://127"));
}

#[test]
fn invalid_aliases_are_named() {
    for (name, value, expected) in [
        ("MINIO_ADDRESS", "9000", "HOST:PORT"),
        ("MINIO_CONSOLE_PORT_NUMBER", "70000", "1 to 65535"),
        ("RUSTFS_CONSOLE_ENABLE", "maybe", "true or false"),
        ("MINIO_DEFAULT_BUCKETS", "good,bad:secret", ":download"),
        ("DEFAULT_BUCKETS", "Capital", "a-z"),
        ("MINIO_CONFIG_ENV_FILE", "missing", "cannot read missing"),
    ] {
        let (_scratch, options) = one_disk();
        assert_contains(&refusal(&options.env(name, value)), &[name, expected]);
    }
}

#[test]
fn region_of_clients_applies_only_to_a_new_store_in_drop_in_mode() {
    let (_scratch, options) = one_disk();
    let options = options.env("DEFAULT_BUCKETS", "first");
    let plain = Server::start(&options.clone().env("AWS_REGION", "eu-west-1"));
    assert_eq!(region(&plain), "us-east-1");
    plain.kill();
    fs::remove_dir_all(&options.disks[0]).unwrap();
    for typed in ["eu-west-1", "ap-south-1", ""] {
        let variables = [("MINIO_BROWSER", "on"), ("AWS_DEFAULT_REGION", typed)];
        let server = Server::start(&with_variables(options.clone(), &variables));
        assert_eq!(region(&server), "eu-west-1", "{typed}");
        server.kill();
    }
    assert_contains(
        &refusal(&options.env("MINIO_REGION", "us-east-1")),
        &["cannot change"],
    );
}

#[test]
fn configured_domains_work_beside_the_default_ones() {
    let (_scratch, options) = one_disk();
    let variables = [
        ("MINIO_DOMAIN", "s3.example.test"),
        ("DEFAULT_BUCKETS", "first"),
    ];
    let server = Server::start(&with_variables(options, &variables));
    assert_eq!(
        send(&server, Request::key("PUT", "first", "key").body("data")).status,
        200
    );
    for domain in [
        "localhost:9000",
        "s3.localhost.localstack.cloud:4566",
        "s3.example.test",
    ] {
        let request =
            Request::new("GET", "/key").signed(&server.signer(), &format!("first.{domain}"));
        let response = Connection::connect(server.options().s3).exchange(&request);
        assert_eq!(response.text(), "data", "{domain}");
    }
}

#[test]
fn ports_of_other_servers_open_only_in_a_container_with_their_variables() {
    let container = ("CAIRN_DEV_CONTAINER", "true");
    let extra = ports::free().port();
    for (variables, open) in [
        (&[("SERVICES", "s3"), ("S3_BUCKET", "first")][..], None),
        (&[container], None),
        (
            &[container, ("SERVICES", "s3"), ("LOCALSTACK_HOST", "s3")],
            Some(4566),
        ),
        (
            &[
                container,
                ("AWS_ACCESS_KEY_ID", "testcontainers-localstack"),
            ],
            Some(4566),
        ),
        (&[container, ("S3_BUCKET", "first")], Some(8333)),
        (
            &[("CAIRN_DEV_EXTRA_PORTS", &extra.to_string())],
            Some(extra),
        ),
    ] {
        let (_scratch, mut options) = one_disk();
        let host = private_loopback(&options);
        options.s3.set_ip(host.into());
        let _server = Server::start(&with_variables(
            options.env("CAIRN_DEV_INIT_DIRECTORY", ""),
            variables,
        ));
        for port in [4566, 8333, extra] {
            let health = connection::fetch((host, port).into(), "/healthz", TIMEOUT);
            let status = health.ok().map(|response| response.status);
            assert_eq!(
                status,
                (open == Some(port)).then_some(200),
                "{variables:?} {port}"
            );
        }
    }
}

#[test]
fn disabled_console_listens_on_loopback_only() {
    let (_scratch, options) = one_disk();
    let elsewhere = SocketAddr::from((private_loopback(&options), options.console.port()));
    let s3 = options.s3.to_string();
    let options = options
        .whole_command(&[
            "server",
            "data",
            "--address",
            &s3,
            "--console-address",
            &elsewhere.to_string(),
        ])
        .env("MINIO_BROWSER", "off");
    let _server = Server::start(&options);
    assert!(TcpStream::connect(elsewhere).is_err());
}

#[test]
fn tls_directory_enables_https_if_it_has_a_certificate() {
    let (_scratch, options) = one_disk();
    let options = options.env("RUSTFS_TLS_PATH", ".");
    let plain = Server::start(&options);
    assert!(buckets(&plain).is_empty());
    assert_contains(&plain.log(), &["RUSTFS_TLS_PATH does not enable HTTPS"]);
    plain.kill();
    fs::remove_file(options.home.join("stdout.log")).unwrap();

    let pair = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    fs::write(options.home.join("rustfs_cert.pem"), pair.cert.pem()).unwrap();
    fs::write(
        options.home.join("rustfs_key.pem"),
        pair.signing_key.serialize_pem(),
    )
    .unwrap();
    let _server = Server::start(&options);
    assert!(output(&options, "stdout.log").starts_with("API: https://"));
    assert!(connection::fetch(options.s3, "/healthz", TIMEOUT).is_err());
}
