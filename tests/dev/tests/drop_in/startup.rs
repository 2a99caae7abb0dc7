//! Order of the start: default buckets, open ports, init scripts, readiness and the banner.

use std::fs;
use std::net::TcpStream;
use std::path::Path;

use cairn_dev_tests::connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{self, ACCESS_KEY, Options, SECRET_KEY, Server};
use cairn_dev_tests::wait;

use super::{TIMEOUT, accepts, buckets, output, send, with_variables};
use crate::typed_files::{assert_contains, one_disk, refusal};

/// Creates options for a server whose init directory has these files.
fn with_init_files(files: &[(&str, &str)]) -> (Scratch, Options) {
    let (scratch, options) = one_disk();
    let directory = options.home.join("init");
    fs::create_dir(&directory).unwrap();
    for (name, content) in files {
        fs::write(directory.join(name), content).unwrap();
    }
    (scratch, options.env("CAIRN_DEV_INIT_DIRECTORY", "init"))
}

/// Waits until a script has written a complete line to a file, and returns that line.
fn line_in(file: &Path) -> String {
    let read = || {
        Some(
            fs::read_to_string(file)
                .ok()?
                .strip_suffix('\n')?
                .to_owned(),
        )
    };
    wait::poll(TIMEOUT, read).unwrap()
}

/// Starts a server that has reserved its ports, and never opens its store: it reads its master key from a named pipe.
fn start_and_block(options: &Options) -> Server {
    fs::create_dir(&options.disks[0]).unwrap();
    let pipe = options.disks[0].join("master.key");
    rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
    let server = Server::spawn(options).unwrap();
    assert!(wait::until(TIMEOUT, || TcpStream::connect(options.console).is_ok()));
    server
}

#[test]
fn buckets_and_users_exist_as_soon_as_the_port_is_open() {
    let file = "users:\n  - {id: zoe, access_key: ZOE, secret_key: canary-0123}\nbuckets:\n  - name: from-file\n";
    let (_scratch, options) = with_init_files(&[("provisioning.yaml", file)]);
    fs::create_dir_all(options.disks[0].join("from-mkdir")).unwrap();
    let variables = [
        ("DEFAULT_BUCKETS", "one, two"),
        ("MINIO_DEFAULT_BUCKETS", "open:download three"),
        ("initialBuckets", "two"),
    ];
    let options = with_variables(options, &variables);
    let server = Server::spawn(&options).unwrap();
    assert!(
        wait::until(TIMEOUT, || TcpStream::connect(options.s3).is_ok()),
        "{}",
        server.log()
    );
    assert_eq!(
        buckets(&server),
        ["from-file", "from-mkdir", "one", "open", "three", "two"]
    );
    assert!(accepts(&server, "ZOE", "canary-0123"));
    for (bucket, status) in [("open", 200), ("one", 403)] {
        assert_eq!(
            send(&server, Request::key("PUT", bucket, "key")).status,
            200
        );
        let unsigned = connection::fetch(options.s3, &format!("/{bucket}/key"), TIMEOUT);
        assert_eq!(unsigned.unwrap().status, status);
    }
}

#[test]
fn port_refuses_connections_while_the_store_is_opened() {
    let (_scratch, options) = one_disk();
    // An earlier server has left a connection in TIME_WAIT.
    let earlier = std::net::TcpListener::bind(options.s3).unwrap();
    let client = TcpStream::connect(options.s3).unwrap();
    drop((earlier.accept().unwrap(), client, earlier));
    let _server = start_and_block(&options);
    assert!(TcpStream::connect(options.s3).is_err());
    assert!(std::net::TcpListener::bind(options.s3).is_err());
}

#[test]
fn caller_of_rustfs_can_connect_while_the_store_is_opened() {
    let (_scratch, options) = one_disk();
    let options = with_variables(options, &[("RUSTFS_REGION", "us-east-1")]);
    let _server = start_and_block(&options);
    TcpStream::connect(options.s3).unwrap();
}

#[test]
fn admin_request_waits_for_the_buckets() {
    let (_scratch, options) = one_disk();
    let variables = [("RUSTFS_REGION", "us-east-1"), ("DEFAULT_BUCKETS", "one")];
    let options = with_variables(options, &variables);
    let server = Server::spawn(&options).unwrap();
    let is_open = wait::until(TIMEOUT, || TcpStream::connect(options.console).is_ok());
    assert!(is_open, "{}", server.log());

    let listed = server.admin(&["bucket", "list", "--json"]);

    assert!(listed.stdout.contains("\"one\""), "{}", listed.stderr);
}

#[test]
fn scripts_run_in_order_before_the_server_is_ready() {
    let first = "echo \"$AWS_ENDPOINT_URL $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY $AWS_REGION\" > first\n\
        echo noise\nfor _ in $(seq 3000); do [ -e continue ] && break; sleep 0.01; done";
    let second = "#!/usr/bin/env bash\n[[ -e continue ]] && \"$CAIRN_BIN\" admin user create --standalone zoe > /dev/null";
    let (_scratch, options) = with_init_files(&[
        ("2.sh", second),
        ("1.sh", first),
        (".hidden.sh", "false"),
        ("README", "false"),
    ]);
    let options = options.env("CAIRN_BIN", server::binary().unwrap().to_str().unwrap());
    let server = Server::spawn(&options).unwrap();
    let expected = format!("http://{} {ACCESS_KEY} {SECRET_KEY} us-east-1", options.s3);
    assert_eq!(line_in(&options.home.join("first")), expected);
    assert!(buckets(&server).is_empty());
    let health = || {
        connection::fetch(options.s3, "/minio/health/live", TIMEOUT)
            .unwrap()
            .status
    };
    assert_eq!(health(), 503);
    assert!(!server.is_ready() && !server.log().contains("API:"));

    fs::write(options.home.join("continue"), "").unwrap();
    assert!(output(&options, "stdout.log").starts_with("API: "));
    assert_eq!(health(), 200);
    assert_contains(&server.admin(&["user", "list"]).stdout, &["zoe"]);
}

#[test]
fn failing_script_or_missing_init_directory_stops_the_start() {
    let (_scratch, options) = with_init_files(&[("1.sh", "exit 3"), ("2.sh", "touch second")]);
    assert_contains(&refusal(&options), &["init/1.sh failed", "3"]);
    assert!(!options.home.join("second").exists());

    let (_scratch, options) = one_disk();
    let error = refusal(&options.env("CAIRN_DEV_INIT_DIRECTORY", "missing"));
    assert_contains(&error, &["cannot read the init directory missing"]);
}

#[test]
fn sigterm_ends_a_running_script_and_its_children() {
    let (_scratch, options) = with_init_files(&[("1.sh", "sleep 60 &\necho $! > child\nwait")]);
    let server = Server::spawn(&options).unwrap();
    let child = line_in(&options.home.join("child"));
    assert!(server.terminate(TIMEOUT).success());
    // A zombie has an empty command line.
    let has_ended = || {
        fs::read(format!("/proc/{child}/cmdline"))
            .unwrap_or_default()
            .is_empty()
    };
    assert!(wait::until(TIMEOUT, has_ended));
}

#[test]
fn sighup_restores_default_buckets_and_does_not_end_the_server() {
    let (_scratch, options) = one_disk();
    let server = Server::start(&options.env("DEFAULT_BUCKETS", "first"));
    assert_eq!(send(&server, Request::new("DELETE", "/first")).status, 204);
    server.send_sighup();
    assert!(wait::until(TIMEOUT, || buckets(&server) == ["first"]));
    assert!(server.terminate(TIMEOUT).success());
}

#[test]
fn banner_is_copied_to_stderr_unless_that_is_a_json_log() {
    for (format, copies) in [("text", 1), ("json", 0)] {
        let (_scratch, options) = one_disk();
        let options = options.env("CAIRN_LOG_FORMAT", format);
        let _server = Server::start(&options);
        let banner = output(&options, "stdout.log");
        let log = fs::read_to_string(options.home.join("stderr.log")).unwrap();
        assert_eq!(log.matches(&banner).count(), copies, "{log}");
    }
}
