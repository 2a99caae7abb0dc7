//! Storage classes that are mapped to pools, or to a second server as a cold tier.

mod pools;
mod relay;
mod tier;

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cairn_dev_tests::client::part_element;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::{wait, xml};
use md5::{Digest, Md5};

use crate::fixture::BUCKET;

const TIMEOUT: Duration = Duration::from_mins(1);

const CLASS: &str = "x-amz-storage-class";

fn with_short_days(options: Options) -> Options {
    options
        .env("CAIRN_LIFECYCLE_DAY", "200ms")
        .env("CAIRN_TEST_SHORT_DAYS", "1")
        .env("CAIRN_STORAGE_READ_GRACE_MS", "1500")
}

fn start_with_bucket(options: &Options) -> Server {
    let server = Server::start(options);
    succeed(&server, bucket("PUT"));
    server
}

fn bucket(method: &'static str) -> Request {
    Request::new(method, format!("/{BUCKET}"))
}

fn object(method: &'static str, key: &str) -> Request {
    Request::key(method, BUCKET, key)
}

fn send(server: &Server, request: Request) -> Response {
    let address = server.options().s3;
    Connection::connect(address).exchange(&request.signed(&server.signer(), &address.to_string()))
}

#[track_caller]
fn succeed(server: &Server, request: Request) -> Response {
    let response = send(server, request);
    assert_eq!(response.status / 100, 2, "{}", response.text());
    response
}

/// Runs a command of `cairn admin` that must succeed, and returns its output.
#[track_caller]
fn admin(server: &Server, command: &str) -> String {
    let ran = server.admin(&command.split(' ').collect::<Vec<_>>());
    assert!(ran.status.success(), "{}{}", ran.stdout, ran.stderr);
    ran.stdout
}

#[track_caller]
fn eventually(server: &Server, condition: impl FnMut() -> bool) {
    assert!(wait::until(TIMEOUT, condition), "{}", server.log_tail());
}

/// Stores a multipart object whose part numbers have gaps.
fn put_parts(server: &Server, key: &str, class: &str, parts: Vec<Bytes>) {
    let created = succeed(
        server,
        object("POST", key)
            .query("uploads", "")
            .header(CLASS, class),
    );
    let id = xml::text(&created.body, "UploadId").unwrap();
    let mut list = String::new();
    for (number, part) in (2_u32..).step_by(3).zip(parts) {
        let put = object("PUT", key)
            .query("uploadId", &id)
            .query("partNumber", number.to_string());
        let stored = succeed(server, put.body(part));
        list += &part_element(number, stored.header("etag").unwrap());
    }
    let list = format!("<CompleteMultipartUpload>{list}</CompleteMultipartUpload>");
    succeed(server, object("POST", key).query("uploadId", id).body(list));
}

/// Stores a rule that moves objects of all sizes to `class` at once.
fn transition_all(server: &Server, class: &str) {
    let filter = "<ObjectSizeLessThan>1000000000</ObjectSizeLessThan>";
    transition(server, filter, class);
}

fn transition(server: &Server, filter: &str, class: &str) {
    let rules = format!(
        "<LifecycleConfiguration><Rule><Status>Enabled</Status>\
         <Filter>{filter}</Filter>\
         <Transition><Days>0</Days><StorageClass>{class}</StorageClass></Transition>\
         </Rule></LifecycleConfiguration>"
    );
    let put = bucket("PUT")
        .query("lifecycle", "")
        .header("content-md5", md5(rules.as_bytes()));
    succeed(server, put.body(rules));
}

/// Whether the listing shows `class` for all objects.
fn all_have_class(server: &Server, class: &str) -> bool {
    let listed = xml::texts(&succeed(server, bucket("GET")).body, "StorageClass");
    !listed.is_empty() && listed.iter().all(|listed| listed == class)
}

fn md5(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(Md5::digest(bytes))
}
