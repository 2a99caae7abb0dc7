//! The API on the S3 address and on its own listener.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use cairn_dev_tests::connection::{self, Connection, Response};
use cairn_dev_tests::metrics::Scrape;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::{ports, wait};

use super::{ANN, ROOT, SUM, Store, assert_error, post, scalar, sum_of_url, with_basic};
use crate::wire::{Protocol, Wire};

const ADDRESS: &str = "CAIRN_ACTIVE_STORAGE_ADDRESS";
const TIMEOUT: Duration = Duration::from_mins(1);

fn start_with_listener() -> (Store, SocketAddr) {
    let address = ports::free();
    (Store::start(&[(ADDRESS, &address.to_string())]), address)
}

fn send(address: SocketAddr, request: Request) -> Response {
    let request = with_basic(ANN, request).host(&address.to_string());
    Connection::connect(address).exchange(&request)
}

#[test]
fn s3_requests_keep_their_meaning() {
    let store = Store::start(&[]);
    let sum = || store.sum("bucket/array");
    let form =
        Request::new("POST", "/v2/").header("content-type", "multipart/form-data; boundary=b");
    for request in [
        Request::new("PUT", "/v2"),
        Request::new("PUT", "/v2/sum"),
        Request::new("GET", "/v2/sum"),
        sum().query("uploads", ""),
        sum().query("uploadId", "1"),
        post("sum/more", String::new()),
        form,
    ] {
        let response = store.wire.send(request);
        assert_eq!(response.code().as_deref(), Some("InvalidBucketName"));
    }
    let metrics = store.wire.send(Request::new("GET", "/metrics"));
    assert_eq!(metrics.code().as_deref(), Some("NoSuchBucket"));

    let hosted = |request: Request| store.wire.send(request.header("host", "bucket.localhost"));
    assert_eq!(
        hosted(Request::new("PUT", "/v2/sum").body("text")).status,
        200
    );
    assert_eq!(hosted(Request::new("GET", "/v2/sum")).text(), "text");
    assert!(
        hosted(sum().query("uploads", ""))
            .text()
            .contains("<Key>v2/sum</Key>")
    );
    assert_eq!(hosted(sum()).code().as_deref(), Some("MethodNotAllowed"));
}

#[test]
fn own_listener_serves_only_the_api() {
    let (store, own) = start_with_listener();
    assert_eq!(scalar(&send(own, store.sum("bucket/array"))), SUM);
    assert_eq!(scalar(&store.send(ANN, store.sum("bucket/array"))), SUM);
    let by_name = |port: u16| {
        let request = sum_of_url(&format!("http://store.test:{port}/bucket/array"));
        send(
            own,
            request.header("host", format!("store.test:{}", own.port())),
        )
    };
    assert_eq!(scalar(&by_name(store.wire.server.options().s3.port())), SUM);
    assert_error(&by_name(1), 400, &["active_storage.endpoints"]);
    assert_error(&send(own, post("mean", String::new())), 404, &["operation"]);
    let with_query = store.sum("bucket/array").query("versionId", "null");
    assert_error(&send(own, with_query), 400, &["query"]);
    for (method, path, status) in [
        ("GET", "/v2/sum", 405),
        ("DELETE", "/metrics", 405),
        ("POST", "/v1/sum", 404),
        ("GET", "/bucket/array", 404),
        ("GET", "/_cairn/faults", 404),
    ] {
        let response = send(own, Request::new(method, path));
        assert_eq!(
            (response.status, response.body.len()),
            (status, 0),
            "{path}"
        );
    }
    let schema = connection::fetch(own, "/.well-known/reductionist-schema", TIMEOUT);
    assert_eq!(schema.unwrap().status, 200);
}

#[test]
fn metrics_count_requests_by_route() {
    let (store, own) = start_with_listener();
    send(own, store.sum("bucket/array"));
    store.send(ANN, store.sum("bucket/absent"));
    send(own, post("chosen-by-client", String::new()));
    send(own, Request::new("CHOSEN", "/v2/min"));

    let public = || connection::fetch(own, "/metrics", TIMEOUT).unwrap().text();
    let sum = [("http_method", "POST"), ("path", "/v2/sum")];
    let is_timed = || Scrape::parse(&public()).count("response_time_count", &sum) == 2;
    assert!(wait::until(TIMEOUT, is_timed), "{}", public());
    let text = public();
    let scrape = Scrape::parse(&text);
    assert_eq!(scrape.count("incoming_requests", &sum), 2);
    for status in ["200", "400", "404", "405"] {
        let labels = [("status_code", status), ("path", "/metrics")];
        let count = |labels| scrape.count("outgoing_response", labels);
        assert_eq!(count(&labels[..1]) - count(&labels), 1, "{status}");
    }
    for private in ["cairn_", "process_", "chosen", "CHOSEN"] {
        assert!(!text.contains(private), "{text}");
    }
    let console = store.wire.server.scrape();
    assert_eq!(
        console.count("cairn_active_storage_incoming_requests_total", &sum),
        2
    );
    assert!(console.count("cairn_active_storage_sent_bytes_total", &[]) > 0);
}

#[test]
fn own_listener_has_the_certificate_of_s3() {
    let s3 = ports::free().to_string();
    // The client connects to the address in the options, so that becomes the API's own.
    let wire = Wire::start_with("active-tls", Protocol::Http2OverTls, |options| {
        let own = options.s3.to_string();
        let console = options.console.to_string();
        options
            .env(ADDRESS, &own)
            .env("CAIRN_ACTIVE_STORAGE_ALLOW_BASIC_WITHOUT_TLS", "false")
            .whole_command(&[
                "dev",
                "--in-memory",
                "--address",
                &s3,
                "--console-address",
                &console,
            ])
    });
    let request = with_basic(ROOT, sum_of_url(&format!("https://{s3}/bucket/array")));
    assert_error(&wire.send_unsigned(request), 400, &["NoSuchBucket"]);
}

#[test]
fn request_in_flight_completes_during_shutdown() {
    let (store, own) = start_with_listener();
    let request = with_basic(ANN, store.sum("bucket/array")).host(&own.to_string());
    let request = request.header("expect", "100-continue");
    let mut connection = Connection::connect(own);
    connection.send(&request.head());
    assert_eq!(connection.read_head().unwrap().status, 100);
    store.wire.server.send_sigterm();
    assert!(wait::until(TIMEOUT, || Connection::try_connect(
        own, TIMEOUT
    )
    .is_err()));
    connection.send(&request.body);
    let response = connection.read_response("POST").unwrap();
    assert_eq!(scalar(&response), SUM);
    assert_eq!(response.header("connection"), Some("close"));
    drop(connection);
    assert!(store.wire.server.wait(TIMEOUT).success());
}

#[test]
fn gateway_without_a_cluster_is_unavailable_on_both_addresses() {
    let scratch = Scratch::new("active-starting");
    let silent_member = TcpListener::bind("127.0.0.1:0").unwrap();
    let members = format!("meta-1={}", silent_member.local_addr().unwrap());
    let options = Options::new(&scratch, Vec::new());
    let s3 = options.s3;
    let console = options.console;
    let own = ports::free();
    let options = options
        .whole_command(&["gateway"])
        .env("CAIRN_NODE_NAME", "gateway-1")
        .env("CAIRN_CLUSTER_MEMBERS", &members)
        .env("CAIRN_S3_ADDRESS", &s3.to_string())
        .env("CAIRN_CONSOLE_ADDRESS", &console.to_string())
        .env(ADDRESS, &own.to_string());
    let server = Server::spawn(&options).unwrap();
    let is_listening = || Connection::try_connect(own, TIMEOUT).is_ok();
    assert!(wait::until(TIMEOUT, is_listening), "{}", server.log());
    for address in [s3, own] {
        let response = send(address, sum_of_url(&format!("http://{s3}/bucket/array")));
        assert_error(&response, 503, &["ServiceUnavailable"]);
        assert_eq!(response.header("x-cairn-reason"), Some("starting"));
    }
    assert!(server.terminate(TIMEOUT).success());
}
