//! Slow, idle and disconnected clients, and their effect on others.

use std::time::{Duration, Instant};

use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::wait;

use crate::samples::{assert_bytes, content};

/// Time to wait for the server to disconnect a stalled client. It exceeds the server's own timeout, which is
/// at most 30 seconds by default.
const TIMEOUT: Duration = Duration::from_secs(90);

#[test]
fn slowly_sent_body_is_stored_completely() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let body = content("key", 60_000);
    let put = endpoint.sign(Request::key("PUT", bucket.name(), "key").body(body.clone()));
    let mut connection = endpoint.connect();
    connection.send(&put.head());
    for piece in body.chunks(1_500) {
        connection.send(piece);
        // This sleep is part of the scenario: it simulates a slow sender.
        std::thread::sleep(Duration::from_millis(25));
    }
    assert_eq!(connection.read_response("PUT").unwrap().status, 200);
    let get = endpoint.exchange(Request::key("GET", bucket.name(), "key"));
    assert_bytes(&get.body, &body);
}

#[test]
fn slow_reader_gets_complete_object() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let body = content("key", 16 * 1024 * 1024);
    let put = Request::key("PUT", bucket.name(), "key").body(body.clone());
    assert_eq!(endpoint.exchange(put).status, 200);
    let get = endpoint.sign(Request::key("GET", bucket.name(), "key"));
    let mut connection = endpoint.connect();
    connection.send(&get.head());
    let head = connection.read_head().unwrap();
    // Long enough for all buffers between disk and socket to fill.
    std::thread::sleep(Duration::from_secs(2));
    assert_bytes(&connection.read_rest("GET", head).unwrap().body, &body);
}

#[test]
fn hundreds_of_idle_connections_do_not_block_others() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let idle: Vec<_> = (0..300).map(|_| endpoint.connect()).collect();
    let half: Vec<_> = (0..300)
        .map(|number| {
            let put = Request::key("PUT", bucket.name(), &format!("half-{number}"));
            let put = endpoint.sign(put.body(content("half", 100_000)));
            let mut connection = endpoint.connect();
            connection.send(&put.head());
            connection.send(&put.body[..50_000]);
            connection
        })
        .collect();
    for round in 0..10 {
        let body = content("whole", 1_000_000);
        let put = Request::key("PUT", bucket.name(), "whole").body(body.clone());
        assert_eq!(endpoint.exchange(put).status, 200, "{round}");
        let get = endpoint.exchange(Request::key("GET", bucket.name(), "whole"));
        assert_bytes(&get.body, &body);
    }
    drop((idle, half));
    let list = endpoint.exchange(Request::new("GET", format!("/{}", bucket.name())));
    assert!(!list.text().contains("half-"), "{}", list.text());
}

#[test]
fn slow_client_is_disconnected_after_idle_timeout() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let put = endpoint.sign(Request::key("PUT", bucket.name(), "key").body("0123456789"));
    // One client stops in the middle of the headers, the other in the middle of the body.
    let mut in_head = endpoint.connect();
    in_head.send(&put.head()[..40]);
    let mut in_body = endpoint.connect();
    in_body.send(&[put.head().as_slice(), b"01234"].concat());
    let started = Instant::now();
    for (what, connection) in [("headers", &mut in_head), ("body", &mut in_body)] {
        connection.set_read_timeout(Duration::from_secs(1));
        // The server may send an error response first. The test only requires that it closes the connection.
        let ended = wait::until(TIMEOUT, || connection.is_closed());
        assert!(ended, "{what}: still open after {:?}", started.elapsed());
    }
    let head = endpoint.exchange(Request::key("HEAD", bucket.name(), "key"));
    assert_eq!(head.status, 404);
}
