//! Orderly shutdown after `SIGTERM`: the server completes requests in flight.

use std::fmt::Write as _;
use std::fs;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::{self, Connection};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;

use crate::fixture::{BUCKET, MIB, runtime, six_disks};

const TIMEOUT: Duration = Duration::from_secs(10);

#[test]
fn idle_server_exits_promptly_without_errors() {
    let (_scratch, options) = six_disks("idle-end");
    let server = Server::start(&options);
    // An idle connection does not delay the shutdown.
    let _idle = Connection::connect(options.s3);
    let started = Instant::now();
    assert_eq!(server.terminate(TIMEOUT).code(), Some(0));
    assert!(
        started.elapsed() < Duration::from_secs(5),
        "{:?}",
        started.elapsed()
    );
    let again = Server::start(&options);
    assert_eq!(again.error_lines(), Vec::<String>::new());
}

#[test]
fn put_in_flight_completes_during_shutdown_and_persists() {
    let (_scratch, options) = six_disks("put-end");
    let server = Server::start(&options);
    let runtime = runtime();
    let created = runtime
        .block_on(server.client().create_bucket(BUCKET))
        .unwrap();
    assert_eq!(created.status, 200);
    let pattern = Pattern::of("key", 0, 8 * MIB);
    let put = Request::key("PUT", BUCKET, "key").body(pattern.bytes());
    let put = put.signed(&server.signer(), &options.s3.to_string());
    let mut connection = Connection::connect(options.s3);
    connection.send(&put.head());
    connection.send(&put.body[..put.body.len() / 2]);

    server.send_sigterm();
    assert_stops_accepting(&options);
    connection.send(&put.body[put.body.len() / 2..]);
    let response = connection.read_response("PUT").unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
    drop(connection);
    assert_eq!(server.wait(TIMEOUT).code(), Some(0));

    let server = Server::start(&options);
    let get = runtime
        .block_on(server.client().get(BUCKET, "key"))
        .unwrap();
    assert_eq!(get.status, 200);
    assert_eq!(pattern.check(0, &get.body), Ok(()));
    assert_eq!(get.body.len() as u64, pattern.len_bytes());
}

#[test]
fn get_in_flight_completes_during_shutdown() {
    let (_scratch, options) = six_disks("get-end");
    let server = Server::start(&options);
    let runtime = runtime();
    let client = server.client();
    let created = runtime.block_on(client.create_bucket(BUCKET)).unwrap();
    assert_eq!(created.status, 200);
    let pattern = Pattern::of("key", 0, 32 * MIB);
    let put = runtime
        .block_on(client.put(BUCKET, "key", pattern.bytes()))
        .unwrap();
    assert_eq!(put.status, 200);
    let get = Request::key("GET", BUCKET, "key");
    let get = get.signed(&server.signer(), &options.s3.to_string());
    let mut connection = Connection::connect(options.s3);
    connection.send(&get.head());
    let head = connection.read_head().unwrap();
    server.send_sigterm();
    assert_stops_accepting(&options);
    let body = connection.read_rest("GET", head).unwrap().body;
    assert_eq!(body.len() as u64, pattern.len_bytes());
    assert_eq!(pattern.check(0, &body), Ok(()));
    drop(connection);
    assert_eq!(server.wait(TIMEOUT).code(), Some(0));
}

#[test]
fn server_is_not_ready_during_shutdown() {
    let (_scratch, options) = six_disks("ready-end");
    let server = Server::start(&options);
    // A request in flight keeps the server alive for as long as this test needs.
    let (mut connection, body) = start_put(&server);
    assert!(server.is_ready());
    server.send_sigterm();
    assert_stops_accepting(&options);
    // Load balancers check this endpoint, and must see the shutdown before the process is gone.
    let response = connection::fetch(options.console, "/-/ready", TIMEOUT).unwrap();
    assert_eq!(response.status, 503, "{}", response.text());
    connection.send(&body);
    assert_eq!(connection.read_response("PUT").unwrap().status, 200);
    drop(connection);
    assert_eq!(server.wait(TIMEOUT).code(), Some(0));
}

#[test]
fn starting_server_reports_starting_and_exits_on_sigterm() {
    // Startup is quick, so the test repeats it until a readiness check arrives while the server is still
    // starting.
    let was_starting = wait::until(6 * TIMEOUT, || {
        let (_scratch, options) = six_disks("starting");
        let server = Server::spawn(&options).unwrap();
        let response = wait::poll(TIMEOUT, || {
            connection::fetch(options.console, "/-/ready", TIMEOUT).ok()
        });
        let response = response.unwrap_or_else(|| panic!("{}", server.log()));
        let ended = server.terminate(TIMEOUT);
        assert_eq!(ended.code(), Some(0), "{ended}");
        assert!(Server::start(&options).terminate(TIMEOUT).success());
        response.status == 503 && response.text().contains("starting")
    });
    assert!(was_starting);
}

#[test]
fn interrupted_start_does_not_wait_for_its_metadata_calls() {
    // So many users take long enough to provision that the signal always interrupts the start.
    let mut users = String::new();
    for id in 0..500 {
        writeln!(users, "[[user]]\nid = 'user{id}'\naccess_key = 'KEY{id}'").unwrap();
        writeln!(users, "secret_key = 'secret-{id}'").unwrap();
    }
    for (step, count) in [("opened disk", 6), ("provisioned a user", 1)] {
        let (scratch, options) = six_disks("interrupted");
        let file = scratch.path().join("users.toml");
        fs::write(&file, &users).unwrap();
        let provisioning = options
            .clone()
            .args(&["--provision", file.to_str().unwrap()]);
        let server = Server::spawn(&provisioning).unwrap();
        let has_reached = wait::until(6 * TIMEOUT, || server.log().matches(step).count() >= count);
        assert!(has_reached, "{}", server.log_tail());
        // A metadata call has a timeout of 10 s.
        assert_eq!(server.terminate(TIMEOUT / 2).code(), Some(0), "{step}");
        let again = Server::start(&options);
        assert!(again.log().contains("stopping during startup"), "{step}");
        assert_eq!(again.error_lines(), Vec::<String>::new());
    }
}

/// Sends the head of a small `PUT` without its body.
fn start_put(server: &Server) -> (Connection, Bytes) {
    let runtime = runtime();
    let created = runtime
        .block_on(server.client().create_bucket(BUCKET))
        .unwrap();
    assert_eq!(created.status, 200);
    let address = server.options().s3;
    let put = Request::key("PUT", BUCKET, "key").body(vec![0; 1_000]);
    let put = put.header("expect", "100-continue");
    let put = put.signed(&server.signer(), &address.to_string());
    let mut connection = Connection::connect(address);
    connection.send(&put.head());
    // The server has read the head and waits for the body: the request is in flight.
    assert_eq!(connection.read_head().unwrap().status, 100);
    (connection, put.body)
}

/// Waits until the server has handled the signal and accepts no more connections.
#[track_caller]
fn assert_stops_accepting(options: &Options) {
    let refuses = || Connection::try_connect(options.s3, TIMEOUT).is_err();
    let ends = wait::until(TIMEOUT, refuses);
    assert!(ends, "new connections are accepted after the signal");
}

#[test]
fn stalled_client_does_not_prevent_shutdown() {
    let (_scratch, options) = six_disks("stalled-end");
    // The idle timeout of bodies is set far beyond the duration of this test.
    let options = options.env("CAIRN_S3_IDLE_TIMEOUT_MS", "600000");
    let server = Server::start(&options);
    let (_connection, _body) = start_put(&server);
    // The body is never sent. The server may wait for it, but not forever.
    assert_eq!(server.terminate(Duration::from_mins(1)).code(), Some(0));
}
