//! Properties that all responses share.

use std::collections::BTreeSet;

use cairn_conformance::{Bucket, endpoint, unique_name};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

/// Returns requests for all kinds of responses, with the expected status.
fn requests(bucket: &Bucket) -> Vec<(Request, u16)> {
    let key = |method| Request::key(method, bucket.name(), "key");
    let bucket_path = format!("/{}", bucket.name());
    vec![
        (key("PUT").body("0123456789"), 200),
        (key("GET"), 200),
        (key("HEAD"), 200),
        (key("GET").header("range", "bytes=0-1"), 206),
        (key("GET").header("if-none-match", "*"), 304),
        (key("GET").header("if-match", "\"x\""), 412),
        (key("GET").header("range", "bytes=99-"), 416),
        (Request::key("GET", bucket.name(), "absent"), 404),
        (Request::key("HEAD", bucket.name(), "absent"), 404),
        (Request::new("GET", format!("/{}", unique_name())), 404),
        (Request::new("GET", bucket_path.clone()), 200),
        (Request::new("HEAD", bucket_path.clone()), 200),
        (Request::new("PUT", bucket_path.clone()), 200),
        (Request::new("DELETE", bucket_path.clone()), 409),
        (
            Request::new("DELETE", bucket_path.clone()).query("metadataConfiguration", ""),
            501,
        ),
        (
            Request::new("GET", bucket_path.clone()).query("max-keys", "x"),
            400,
        ),
        (
            Request::new("POST", bucket_path)
                .query("delete", "")
                .body("x"),
            400,
        ),
        (Request::new("GET", "/"), 200),
        (key("PATCH").header("content-length", "0"), 405),
        (key("DELETE"), 204),
    ]
}

#[test]
fn each_response_has_unique_request_id() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let requests = requests(&bucket);
    let count = requests.len();
    let mut ids = BTreeSet::new();
    for (request, status) in requests {
        let name = format!("{} {}", request.method, request.target());
        let response = endpoint.exchange(request);
        assert_eq!(response.status, status, "{name}: {}", response.text());
        let id = response.header("x-amz-request-id");
        let id = id.unwrap_or_else(|| panic!("{name}: no request id"));
        assert!(!id.is_empty() && id.is_ascii(), "{name}");
        ids.insert(id.to_owned());
        assert!(response.header("date").is_some(), "{name}");
    }
    assert_eq!(ids.len(), count);
    let anonymous = Request::new("GET", "/").host(&endpoint.host);
    let response = endpoint.connect().exchange(&anonymous);
    assert!(response.header("x-amz-request-id").is_some());
}

#[test]
fn error_document_has_code_message_and_request_id() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    for (request, status) in requests(&bucket) {
        let has_no_document = request.method == "HEAD" || status < 400;
        let name = format!("{} {}", request.method, request.target());
        let response = endpoint.exchange(request);
        if has_no_document {
            continue;
        }
        assert_eq!(
            response.header("content-type"),
            Some("application/xml"),
            "{name}"
        );
        assert!(
            response.text().starts_with("<?xml"),
            "{name}: {}",
            response.text()
        );
        for element in ["Code", "Message", "RequestId"] {
            let text = xml::text(&response.body, element);
            assert!(
                text.is_some_and(|text| !text.is_empty()),
                "{name}: {element}"
            );
        }
        let id = xml::text(&response.body, "RequestId");
        assert_eq!(id.as_deref(), response.header("x-amz-request-id"), "{name}");
    }
}

#[test]
fn all_requests_can_share_one_connection() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let mut connection = endpoint.connect();
    for (request, status) in requests(&bucket) {
        let name = format!("{} {}", request.method, request.target());
        let response = connection.exchange(&endpoint.sign(request));
        assert_eq!(response.status, status, "{name}: {}", response.text());
        if response.header("connection") == Some("close") {
            connection = endpoint.connect();
        }
    }
}

#[test]
fn pipelined_requests_are_answered_in_order() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let mut pipeline = Vec::new();
    for number in 0..10 {
        let put = Request::key("PUT", bucket.name(), &format!("{number}"));
        let put = endpoint.sign(put.body(format!("body {number}")));
        let get = endpoint.sign(Request::key("GET", bucket.name(), &format!("{number}")));
        pipeline.extend([put.head(), put.body.to_vec(), get.head()].concat());
    }
    let mut connection = endpoint.connect();
    connection.send(&pipeline);
    for number in 0..10 {
        assert_eq!(connection.read_response("PUT").unwrap().status, 200);
        let got = connection.read_response("GET").unwrap();
        assert_eq!(got.text(), format!("body {number}"));
    }
}

#[test]
fn overloaded_server_rejects_writes_without_effect() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    // Together, the declared lengths exceed the memory of a small machine. The server must reject what it
    // cannot serve.
    let mut connections = Vec::new();
    for number in 0..64 {
        let put = Request::key("PUT", bucket.name(), &format!("{number}")).unsigned();
        let put = endpoint.sign(put.header("content-length", "1073741824"));
        let mut connection = endpoint.connect();
        connection.send(&put.head());
        // A server that has already rejected the request may have stopped reading.
        let _ = connection.try_send(&vec![7; 1024 * 1024]);
        connections.push(connection);
    }
    for mut connection in connections {
        let _ = connection.finish_sending();
        if let Ok(response) = connection.read_response("PUT") {
            match response.status {
                // While a slow server works on the other bodies, this one may reach the idle timeout.
                400 if response.code().as_deref() == Some("RequestTimeout") => {}
                400 => assert_eq!(response.code().as_deref(), Some("IncompleteBody")),
                503 => {
                    assert_eq!(response.code().as_deref(), Some("SlowDown"));
                    assert_eq!(response.header("x-cairn-effect"), Some("none"));
                }
                other => panic!("{other}: {}", response.text()),
            }
        }
    }
    let list = endpoint.exchange(Request::new("GET", format!("/{}", bucket.name())));
    assert_eq!(list.status, 200);
    assert!(!list.text().contains("<Key>"));
}
