//! A URL names the right object of this cluster, or fails.

use std::io::ErrorKind;
use std::net::TcpListener;

use cairn_dev_tests::request::Request;
use serde_json::json;

use super::{ANN, BEN, SUM, Store, assert_error, scalar, sum_of_url};

const SETTING: &str = "active_storage.endpoints";

#[test]
fn other_servers_are_refused_and_never_contacted() {
    let store = Store::start(&[]);
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    other.set_nonblocking(true).unwrap();
    let port = other.local_addr().unwrap().port();
    for host in ["127.0.0.1", "localhost", "bucket.localhost"] {
        let url = format!("http://{host}:{port}/bucket/array");
        let forwarded = sum_of_url(&url).header("x-forwarded-host", format!("{host}:{port}"));
        for request in [sum_of_url(&url), forwarded] {
            assert_error(&store.send(ANN, request), 400, &[SETTING, host]);
        }
        let request = store.request("sum", &json!({"url": url, "interface_type": "http"}));
        assert_error(
            &store.send(ANN, request),
            400,
            &["unsupported interface type http"],
        );
    }
    let disguised = format!("http://{}@127.0.0.1:{port}/bucket/array", store.wire.host());
    assert_error(&store.send(ANN, sum_of_url(&disguised)), 400, &["url: "]);
    assert_eq!(other.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn all_names_of_the_cluster_are_accepted() {
    let store = Store::start(&[
        ("CAIRN_S3_DOMAINS", "s3.test"),
        ("CAIRN_S3_TRUSTED_PROXIES", "127.0.0.1"),
        (
            "CAIRN_ACTIVE_STORAGE_ENDPOINTS",
            "plain.test, http://port.test:7000, s3.test:8443",
        ),
    ]);
    let port = store.wire.server.options().s3.port();
    let send = |url: &str| {
        let request = sum_of_url(&url.replace("PORT", &port.to_string()));
        let request = request.header("host", "addressed.test:81");
        store.send(ANN, request.header("x-forwarded-host", "proxy.test"))
    };
    for url in [
        "http://127.0.0.1:PORT/bucket/array",
        "http://localhost:PORT/bucket/array",
        "http://[::1]:PORT/bucket/array",
        "HTTP://Addressed.test:81/bucket/array",
        "https://proxy.test/bucket/array",
        "https://plain.test:443/bucket/array",
        "http://port.test:7000/bucket/array",
        "http://s3.test:PORT/bucket/array",
        "https://bucket.s3.test/array",
        "https://bucket.s3.test:8443/array",
    ] {
        println!("{url}");
        assert_eq!(scalar(&send(url)), SUM);
    }
    for url in [
        "http://addressed.test/bucket/array",
        "http://addressed.test:PORT/bucket/array",
        "http://plain.test:7000/bucket/array",
        "http://port.test/bucket/array",
        "http://s3.test:7000/bucket/array",
        "http://nots3.test/bucket/array",
        "http://s3.test.other.test/bucket/array",
    ] {
        assert_error(&send(url), 400, &[SETTING]);
    }
}

#[test]
fn keys_are_taken_literally() {
    let store = Store::start(&[]);
    // Each key, and its form in a URL.
    let keys = [
        ("a", "a"),
        ("a b", "a b"),
        ("a+b", "a+b"),
        ("a%20b", "a%2520b"),
        ("a?b", "a%3Fb"),
        ("a#b", "a%23b"),
        ("50%.nc", "50%.nc"),
        ("{'x': [(1, 2)]}", "{'x': [(1, 2)]}"),
        ("größe", "größe"),
        ("温度", "%E6%B8%A9%E5%BA%A6"),
        ("b/../a", "b/../a"),
        ("./a", "%2e/a"),
        ("b/../bucket/a", "b/../bucket/a"),
        ("b/a", "b/a"),
        ("b//a", "b//a"),
        ("b\\a", "b\\a"),
        ("a/", "a/"),
        ("a ", "a "),
    ];
    for (number, (key, _)) in (1..).zip(keys) {
        store.put(key, [number]);
    }
    let send = |path: &str| store.send(ANN, store.sum(path));
    for (number, (key, written)) in (1..).zip(keys) {
        assert_eq!(scalar(&send(&format!("bucket/{written}"))), number, "{key}");
    }
    assert_error(&send("bucket/c/../a"), 400, &["NoSuchKey"]);
    let too_long = format!("bucket/{}", "k".repeat(1025));
    for path in [
        "bucket/a?b",
        "bucket/a?",
        "bucket/a#b",
        "bucket/a?versionId=",
        "bucket/a?versionId=null&x",
        "bucket/%ff",
        "bucket/a%20%",
        "bucket/a%00",
        "bucket/",
        "bucket",
        "",
        "Bucket/a",
        &too_long,
    ] {
        assert_error(&send(path), 400, &["url: "]);
    }
}

#[test]
fn extra_slashes_of_clients_are_accepted_if_unambiguous() {
    let store = Store::start(&[]);
    let send = |path| store.send(ANN, store.sum(path));
    for path in ["bucket//array", "/bucket/array", "/bucket//array"] {
        assert_eq!(scalar(&send(path)), SUM);
    }
    let mut request = store.sum("bucket/array");
    request.path = "//v2/sum/".to_owned();
    assert_eq!(scalar(&store.send(ANN, request)), SUM);
    assert_error(&send("bucket/%2Farray"), 400, &["NoSuchKey"]);

    store.put("/array", [7]);
    assert_error(&send("bucket//array"), 400, &["ambiguous"]);
    assert_error(
        &store.send(BEN, store.sum("bucket//array")),
        401,
        &["Access Denied"],
    );
    assert_eq!(scalar(&send("bucket/%2Farray")), 7);
    store.as_owner(Request::key("DELETE", "bucket", "array"));
    assert_eq!(scalar(&send("bucket//array")), 7);
}
