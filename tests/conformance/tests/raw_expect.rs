//! `Expect: 100-continue`: clients that wait for the server's consent before they send a large body. Also the
//! other headers that a client may sign and a proxy remove.

use cairn_conformance::{Bucket, endpoint, unique_name};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::{CanonicalRequest, SigningTime};

use crate::samples::{assert_bytes, content};

const LEN: u64 = 2_000_000;

fn put_with_expect(bucket: &str) -> Request {
    let put = Request::key("PUT", bucket, "key").body(content("key", LEN));
    put.header("expect", "100-continue")
}

#[test]
fn waiting_client_gets_100_continue_and_stores_object() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let put = endpoint.sign(put_with_expect(bucket.name()));
    let mut connection = endpoint.connect();
    connection.send(&put.head());
    assert_eq!(connection.read_head().unwrap().status, 100);
    connection.send(&put.body);
    assert_eq!(connection.read_response("PUT").unwrap().status, 200);
    let get = endpoint.exchange(Request::key("GET", bucket.name(), "key"));
    assert_bytes(&get.body, &put.body);
}

/// Signs a request together with a header that it lacks.
fn signed_with_removed(request: Request, name: &str, value: &str) -> Request {
    let endpoint = endpoint();
    let time = SigningTime::now();
    let request = request.unsigned();
    let (request, _) = request.signed_at(&endpoint.signer, &endpoint.host, time);
    let mut headers = vec![(name.to_owned(), value.to_owned())];
    for signed in ["host", "x-amz-content-sha256", "x-amz-date"] {
        headers.push((signed.to_owned(), request.value(signed).unwrap().to_owned()));
    }
    let canonical = CanonicalRequest {
        service: "s3",
        method: request.method,
        path: &request.path,
        query: &request.query,
        headers: &headers,
        payload: "UNSIGNED-PAYLOAD",
    };
    let (authorization, _) = endpoint.signer.authorization(time, canonical);
    request.with("authorization", authorization)
}

#[test]
fn signature_survives_a_proxy_that_removes_headers_of_the_transport() {
    let bucket = Bucket::create_blocking();
    let object = |method| Request::key(method, bucket.name(), "key");
    let put = || object("PUT").body("data");
    let chunked = object("PUT")
        .header("transfer-encoding", "chunked")
        .body("4\r\ndata\r\n0\r\n\r\n");
    for (request, name, value, status) in [
        (put(), "expect", "100-continue", 200),
        (put(), "expect", "", 200),
        (put(), "transfer-encoding", "chunked", 200),
        (object("DELETE"), "content-length", "0", 204),
        // A signed length or condition still binds the request.
        (put(), "content-length", "0", 403),
        (chunked.clone(), "content-length", "0", 403),
        (chunked, "content-length", "4", 403),
        (put(), "if-none-match", "*", 403),
    ] {
        let request = signed_with_removed(request, name, value);
        let response = endpoint().connect().exchange(&request);
        assert_eq!(response.status, status, "{name}: {value}");
    }
}

#[test]
fn invalid_request_is_rejected_before_its_body() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let mut wrong_signer = endpoint.signer.clone();
    wrong_signer.secret_key.push('x');
    let old = SigningTime::now().shifted(-3_600);
    let long = Request::key("PUT", bucket.name(), &"k".repeat(1_025)).body(content("key", LEN));
    let long = long.header("expect", "100-continue");
    let encrypted =
        put_with_expect(bucket.name()).header("x-amz-server-side-encryption", "aws:kms:dsse");
    let anonymous = put_with_expect(bucket.name()).host(&endpoint.host);
    let anonymous = anonymous.header("content-length", LEN.to_string());
    let host = &endpoint.host;
    for (request, status, code) in [
        (
            put_with_expect(bucket.name()).signed(&wrong_signer, host),
            403,
            "SignatureDoesNotMatch",
        ),
        (anonymous, 403, "AccessDenied"),
        (
            put_with_expect(bucket.name())
                .signed_at(&endpoint.signer, host, old)
                .0,
            403,
            "RequestTimeTooSkewed",
        ),
        (
            endpoint.sign(put_with_expect(&unique_name())),
            404,
            "NoSuchBucket",
        ),
        (endpoint.sign(long), 400, "KeyTooLongError"),
        (endpoint.sign(encrypted), 501, "NotImplemented"),
    ] {
        let mut connection = endpoint.connect();
        connection.send(&request.head());
        let first = connection.read_head().unwrap();
        assert_eq!(first.status, status, "{code}: no interim response");
        let response = connection.read_rest("PUT", first).unwrap();
        assert_eq!(response.status_and_code(), (status, code.to_owned()));
    }
}

#[test]
fn client_may_send_body_without_waiting() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let put = endpoint.sign(put_with_expect(bucket.name()));
    let mut connection = endpoint.connect();
    connection.send(&[put.head().as_slice(), &put.body].concat());
    assert_eq!(connection.read_response("PUT").unwrap().status, 200);
    let get = endpoint.exchange(Request::key("GET", bucket.name(), "key"));
    assert_bytes(&get.body, &put.body);
}

/// AWS CLI version 1 misreads later responses on a connection if the server did not respond with 100.
#[test]
fn expect_without_body_closes_connection() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    for (expects, connection) in [(false, None), (true, Some("close"))] {
        let mut put = Request::key("PUT", bucket.name(), "key").header("content-length", "0");
        if expects {
            put = put.header("expect", "100-continue");
        }
        let response = endpoint.exchange(put);
        assert_eq!(response.status, 200);
        assert_eq!(response.header("connection"), connection);
    }
}
