//! Client connections never use up the file descriptors that the disks need.

use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use rustix::process::{Resource, getrlimit, setrlimit};

use crate::fixture::{BUCKET, KIB, six_disks};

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
