//! Client connections never use up the file descriptors that the disks need, nor do idle ones use up the slots.

use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use rustix::process::{Resource, getrlimit, setrlimit};

use crate::fixture::{BUCKET, KIB, one_disk_server, six_disks};

/// Timeout for a connection. It is longer than the kernel's delay before it retries a connection attempt.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Starts a server with this limit on open files and opens `connections` connections. Writes and reads must
/// still work through a connection that was opened before.
#[track_caller]
fn assert_serves(mut options: Options, limit: &str, connections: usize) {
    let mut own = getrlimit(Resource::Nofile);
    own.current = own.maximum;
    setrlimit(Resource::Nofile, own).unwrap();
    options.prefix = vec!["prlimit".to_owned(), format!("--nofile={limit}")];
    let server = Server::start(&options);
    let host = options.s3.to_string();
    let mut first = Connection::connect(options.s3);
    let mut exchange = |request: Request| first.exchange(&request.signed(&server.signer(), &host));
    assert_eq!(
        exchange(Request::new("PUT", format!("/{BUCKET}"))).status,
        200
    );

    // The server does not accept more connections than its limit permits. The others wait in the backlog of
    // its socket, until that is full.
    let others: Vec<Connection> = (0..connections)
        .map_while(|_| Connection::try_connect(options.s3, TIMEOUT).ok())
        .collect();
    assert!(others.len() >= connections / 2, "{}", others.len());
    for number in 0..20 {
        let key = number.to_string();
        let body = Pattern::of(&key, 0, 300 * KIB);
        let put = exchange(Request::key("PUT", BUCKET, &key).body(body.bytes()));
        assert_eq!(put.status, 200, "{}", put.text());
        let get = exchange(Request::key("GET", BUCKET, &key));
        assert_eq!(get.status, 200, "{}", get.text());
        assert_eq!(body.check(0, &get.body), Ok(()));
    }
    drop(others);
    assert_eq!(server.error_lines(), Vec::<String>::new());
    assert!(server.is_ready());
}

#[test]
fn disks_stay_in_service_under_many_connections_with_low_soft_limit() {
    let (_scratch, options) = six_disks("soft-limit");
    assert_serves(options, "256:8192", 1_500);
}

#[test]
fn disk_stays_in_service_and_connections_wait_with_low_hard_limit() {
    let scratch = Scratch::new("hard-limit");
    let options = Options::new(&scratch, scratch.disks(1));
    assert_serves(options, "1024", 600);
}

#[test]
fn idle_anonymous_connections_give_way_and_signed_ones_stay() {
    let (_scratch, server) = one_disk_server("idle", &[("CAIRN_S3_MAX_CONNECTIONS", "10")]);
    let root = server.root();
    let list = root.sign(Request::new("GET", "/"));
    let mut signed = Connection::connect(root.address);
    signed.exchange(&list).ok();
    // Some send nothing, some half a request, and some a request that is denied.
    let unsigned = Request::new("GET", "/")
        .host(&root.address.to_string())
        .head();
    let mut idle = Vec::new();
    for len in [0, 10, unsigned.len()].repeat(5) {
        let mut connection = Connection::connect(root.address);
        connection.send(&unsigned[..len]);
        idle.push(connection);
    }

    // Without giving way, the others would keep their slots for 20 seconds.
    let mut late = Connection::connect(root.address);
    late.set_read_timeout(Duration::from_secs(12));
    late.exchange(&list).ok();
    signed.exchange(&list).ok();
}
