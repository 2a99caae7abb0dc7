//! Bodies that do not match their headers.

use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::request::Request;

use crate::samples::{assert_bytes, content};

#[track_caller]
fn assert_absent(bucket: &Bucket) {
    let head = endpoint().exchange(Request::key("HEAD", bucket.name(), "key"));
    assert_eq!(head.status, 404);
}

#[test]
fn truncated_body_creates_no_object() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    for (declared, sent) in [
        (10, 0),
        (10_000, 9_999),
        (1_000_000, 500_000),
        (9_000_000, 8_999_999),
        (9_000_000, 4_194_304),
    ] {
        let body = content("key", declared);
        let put = endpoint.sign(Request::key("PUT", bucket.name(), "key").body(body.clone()));
        let mut connection = endpoint.connect();
        connection.send(&put.head());
        connection.send(&body[..sent]);
        connection.finish_sending().unwrap();
        // The server may respond, but not with success.
        if let Ok(response) = connection.read_response("PUT") {
            assert_eq!(
                response.status_and_code(),
                (400, "IncompleteBody".to_owned())
            );
        }
        assert_absent(&bucket);
    }
    let list = endpoint.exchange(Request::new("GET", format!("/{}", bucket.name())));
    assert!(!list.text().contains("<Key>"));
}

#[test]
fn truncated_body_keeps_old_object() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let old = content("old", 2_000_000);
    let put = Request::key("PUT", bucket.name(), "key").body(old.clone());
    assert_eq!(endpoint.exchange(put).status, 200);
    for len in [10_000, 6_000_000] {
        let body = content("new", len);
        let put = endpoint.sign(Request::key("PUT", bucket.name(), "key").body(body.clone()));
        let mut connection = endpoint.connect();
        connection.send(&put.head());
        connection.send(&body[..body.len() / 2]);
        // The connection is dropped without a shutdown, as if the client had crashed.
        drop(connection);
        let get = endpoint.exchange(Request::key("GET", bucket.name(), "key"));
        assert_bytes(&get.body, &old);
    }
}

#[test]
fn bytes_beyond_declared_length_are_not_stored() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let put = endpoint.sign(Request::key("PUT", bucket.name(), "key").body("01234"));
    let mut connection = endpoint.connect();
    connection.send(&[put.head().as_slice(), b"0123456789\r\n\r\n"].concat());
    assert_eq!(connection.read_response("PUT").unwrap().status, 200);
    // The server reads the bytes after the declared length as the next request, which is invalid.
    if let Ok(response) = connection.read_response("GET") {
        assert_eq!(response.status, 400);
    }
    let get = endpoint.exchange(Request::key("GET", bucket.name(), "key"));
    assert_eq!(get.body, b"01234");
}

#[test]
fn put_without_length_is_rejected() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let put = endpoint.sign(Request::key("PUT", bucket.name(), "key"));
    let put = put.without("content-length");
    let response = endpoint.connect().exchange(&put);
    assert_eq!(
        response.status_and_code(),
        (411, "MissingContentLength".to_owned())
    );
    assert_absent(&bucket);
}

#[test]
fn invalid_content_length_is_rejected() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    for len in [
        "-1",
        "+5",
        "",
        "five",
        "5 5",
        "0x5",
        "99999999999999999999999",
    ] {
        let put = endpoint.sign(Request::key("PUT", bucket.name(), "key").body("12345"));
        let put = put.with("content-length", len);
        let mut connection = endpoint.connect();
        connection.send(&put.head());
        let response = connection.read_response("PUT").unwrap();
        assert_eq!(response.status, 400, "{len:?}");
        assert_absent(&bucket);
    }
    let put = endpoint.sign(Request::key("PUT", bucket.name(), "key").body("12345"));
    let put = put.header("content-length", "4");
    let mut connection = endpoint.connect();
    connection.send(&[put.head().as_slice(), b"12345"].concat());
    assert_eq!(connection.read_response("PUT").unwrap().status, 400);
    assert_absent(&bucket);
}

#[test]
fn length_with_chunked_coding_does_not_smuggle_request() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    for coding in ["chunked", "Chunked", "identity, chunked"] {
        let put = endpoint.sign(Request::key("PUT", bucket.name(), "key").body("12345"));
        let put = put.header("transfer-encoding", coding);
        let smuggled = endpoint.sign(Request::key("PUT", bucket.name(), "smuggled"));
        let mut connection = endpoint.connect();
        connection.send(
            &[
                put.head().as_slice(),
                b"5\r\n12345\r\n0\r\n\r\n",
                &smuggled.head(),
            ]
            .concat(),
        );
        let response = connection.read_response("PUT").unwrap();
        // The server may reject the request, or read the body by its transfer coding and ignore the length
        // (RFC 9112, section 6.3).
        match response.status {
            200 => {
                let get = endpoint.exchange(Request::key("GET", bucket.name(), "key"));
                assert_bytes(&get.body, b"12345");
            }
            status => assert!(matches!(status, 400 | 501), "{coding}: {}", response.text()),
        }
        // The server must not process the bytes that follow, because they may be a smuggled request.
        assert!(connection.read_response("PUT").is_err(), "{coding}");
        let head = endpoint.exchange(Request::key("HEAD", bucket.name(), "smuggled"));
        assert_eq!(head.status, 404);
    }
}

#[test]
fn chunked_body_is_stored_exactly_or_rejected() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let put = Request::key("PUT", bucket.name(), "key").unsigned();
    let put = endpoint.sign(put.header("transfer-encoding", "chunked"));
    let mut connection = endpoint.connect();
    connection.send(
        &[
            put.head().as_slice(),
            b"5\r\n12345\r\n3\r\n678\r\n0\r\n\r\n",
        ]
        .concat(),
    );
    let response = connection.read_response("PUT").unwrap();
    let get = endpoint.exchange(Request::key("GET", bucket.name(), "key"));
    match response.status {
        200 => assert_eq!(get.body, b"12345678"),
        400 | 411 | 501 => assert_eq!(get.status, 404),
        other => panic!("{other}: {}", response.text()),
    }
}

#[test]
fn connection_continues_or_closes_cleanly_after_rejected_body() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    // The rejected body is small: the server may read the rest and continue, or close the connection.
    let bad = endpoint.sign(Request::key("PUT", bucket.name(), "key").body("body"));
    let bad = bad.with("x-amz-date", "20200101T000000Z");
    let mut connection = endpoint.connect();
    let response = connection.exchange(&bad);
    // The date does not match the credential scope.
    assert_eq!(
        response.status_and_code(),
        (400, "AuthorizationHeaderMalformed".to_owned())
    );
    let closes = response.header("connection") == Some("close");
    let next = endpoint.sign(Request::new("GET", format!("/{}", bucket.name())));
    if closes {
        assert!(connection.is_closed());
    } else {
        assert_eq!(connection.exchange(&next).status, 200);
    }
}

#[test]
fn client_that_sends_whole_body_first_can_read_error() {
    let endpoint = endpoint();
    let absent = cairn_conformance::unique_name();
    let body = content("key", 8 * 1024 * 1024);
    for _ in 0..5 {
        let put = Request::key("PUT", &absent, "key").unsigned();
        let put = endpoint.sign(put.body(body.clone()));
        let mut connection = endpoint.connect();
        connection.send(&put.head());
        connection.send(&put.body);
        let response = connection.read_response("PUT").unwrap();
        assert_eq!(response.status_and_code(), (404, "NoSuchBucket".to_owned()));
    }
}

#[test]
fn rejected_write_reports_no_effect() {
    let endpoint = endpoint();
    if endpoint.server().is_none() {
        return cairn_dev_tests::skip::report("needs a server of its own");
    }
    let bucket = Bucket::create_blocking();
    let absent = cairn_conformance::unique_name();
    let source = format!("/{absent}/original");
    let key = |method| Request::key(method, bucket.name(), "key");
    let forged = endpoint.sign(key("PUT").body("x"));
    let forged = forged.with("authorization", "AWS4-HMAC-SHA256 x");
    for (request, status) in [
        (forged, 400),
        (
            endpoint.sign(Request::key("PUT", &absent, "key").body("x")),
            404,
        ),
        (
            endpoint.sign(key("PUT").body("x").header("if-match", "\"x\"")),
            404,
        ),
        (
            endpoint.sign(key("PUT").header("x-amz-server-side-encryption", "aws:kms:dsse")),
            501,
        ),
        (
            endpoint.sign(key("PUT").header("x-amz-copy-source", source)),
            404,
        ),
        (endpoint.sign(key("DELETE").query("uploadId", "x")), 404),
        (
            endpoint.sign(Request::new("DELETE", format!("/{absent}"))),
            404,
        ),
    ] {
        let response = endpoint.connect().exchange(&request);
        let effect = response.header("x-cairn-effect");
        let what = (response.status, effect);
        assert_eq!(what, (status, Some("none")), "{}", response.text());
    }
    assert_absent(&bucket);
}

#[test]
fn chunked_body_without_length_is_stored_completely() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    for len in [0, 10, 20_000, 4_194_305] {
        let body = content("open", len);
        let put = Request::key("PUT", bucket.name(), "key").unsigned();
        let put = put
            .header("transfer-encoding", "chunked")
            .header("content-md5", md5_base64(&body));
        let put = endpoint.sign(put);
        let mut connection = endpoint.connect();
        connection.send(&put.head());
        for piece in body.chunks(100_000) {
            connection.send(format!("{:x}\r\n", piece.len()).as_bytes());
            connection.send(piece);
            connection.send(b"\r\n");
        }
        connection.send(b"0\r\n\r\n");
        let response = connection.read_response("PUT").unwrap();
        assert_eq!(response.status, 200, "{}", response.text());
        // The server closes the connection after a body with chunked transfer coding, so later data is never
        // read as a request.
        assert_eq!(response.header("connection"), Some("close"));
        let get = endpoint.exchange(Request::key("GET", bucket.name(), "key"));
        assert_bytes(&get.body, &body);
    }
}

#[test]
fn truncated_chunked_body_creates_no_object() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    for len in [10, 5_000_000] {
        let body = content("open", len);
        let put = Request::key("PUT", bucket.name(), "key").unsigned();
        let put = endpoint.sign(put.header("transfer-encoding", "chunked"));
        let mut connection = endpoint.connect();
        connection.send(&put.head());
        connection.send(format!("{len:x}\r\n").as_bytes());
        connection.send(&body);
        connection.finish_sending().unwrap();
        if let Ok(response) = connection.read_response("PUT") {
            assert_eq!(
                response.status_and_code(),
                (400, "IncompleteBody".to_owned())
            );
        }
        let head = endpoint.exchange(Request::key("HEAD", bucket.name(), "key"));
        assert_eq!(head.status, 404);
    }
}

#[test]
fn content_length_with_chunked_coding_is_rejected() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let length = ("content-length", "5");
    let coding = ("transfer-encoding", "chunked");
    for headers in [[length, coding], [coding, length]] {
        let put = Request::key("PUT", bucket.name(), "key").unsigned();
        let put = headers
            .into_iter()
            .fold(put, |put, (name, value)| put.header(name, value));
        let put = endpoint.sign(put);
        let smuggled = endpoint.sign(Request::key("PUT", bucket.name(), "smuggled"));
        let mut connection = endpoint.connect();
        // A valid request is sent first, so that the bad one is not the first on its connection.
        connection.send(&endpoint.sign(Request::new("GET", "/")).head());
        assert_eq!(connection.read_response("GET").unwrap().status, 200);
        let head = put.head();
        connection.send(&[head.as_slice(), b"0\r\n\r\n", &smuggled.head()].concat());
        let response = connection.read_response("PUT").unwrap();
        assert_eq!(
            response.status_and_code(),
            (400, "InvalidRequest".to_owned())
        );
        assert_eq!(response.header("connection"), Some("close"));
        assert!(connection.read_response("PUT").is_err());
        for key in ["key", "smuggled"] {
            let head = endpoint.exchange(Request::key("HEAD", bucket.name(), key));
            assert_eq!(head.status, 404);
        }
    }
}
