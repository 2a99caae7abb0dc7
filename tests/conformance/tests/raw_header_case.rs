//! Spelling of response headers over HTTP/1.1.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::request::Request;

/// Asserts that the response has the `expected` headers with exactly this capitalization. Also asserts that
/// all `x-` headers are in lower case, and that no others are.
#[track_caller]
fn assert_spelling(request: Request, expected: &[&str]) {
    let mut stream = TcpStream::connect(endpoint().address).unwrap();
    stream
        .set_read_timeout(Some(Duration::from_mins(1)))
        .unwrap();
    stream.write_all(&endpoint().sign(request).head()).unwrap();
    let lines = BufReader::new(stream).lines().skip(1);
    let names: Vec<String> = lines
        .map_while(|line| Some(line.unwrap().split_once(':')?.0.to_owned()))
        .collect();
    for name in expected {
        assert!(names.iter().any(|found| found == name), "{name}: {names:?}");
    }
    for name in names {
        assert_eq!(
            name.starts_with("x-"),
            name == name.to_lowercase(),
            "{name}"
        );
    }
}

#[test]
fn standard_headers_are_capitalized_and_amz_headers_are_not() {
    let bucket = Bucket::create_blocking();
    let request = |method| Request::key(method, bucket.name(), "key");
    assert_spelling(
        request("GET").header("connection", "close"),
        &[
            "Content-Type",
            "Connection",
            "Date",
            "Server",
            "x-amz-request-id",
        ],
    );
    assert_spelling(request("PUT"), &["ETag", "Content-Length"]);
    let put = request("PUT")
        .header("x-amz-meta-my-name", "value")
        .header("cache-control", "no-cache")
        .header("content-disposition", "inline")
        .header("content-encoding", "identity")
        .header("content-language", "en")
        .header("expires", "Tue, 01 Jan 2030 00:00:00 GMT");
    assert_eq!(endpoint().exchange(put.body("body")).status, 200);
    for method in ["GET", "HEAD"] {
        assert_spelling(
            request(method).header("range", "bytes=0-1"),
            &[
                "ETag",
                "Content-Range",
                "Last-Modified",
                "x-amz-meta-my-name",
            ],
        );
    }
}
