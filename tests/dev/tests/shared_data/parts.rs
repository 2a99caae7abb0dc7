//! `UploadPartCopy` of whole parts, as clients send it to move a large object.

use std::ops::Range;

use bytes::Bytes;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::checksum::{Algorithm, md5_hex, multipart_etag};
use cairn_dev_tests::client::part_element;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::xml;

use super::{copy, delete};
use crate::fixture::{BUCKET, KIB, MIB, one_disk_server};

const FIRST: Range<u64> = 0..5 * MIB;
const SECOND: Range<u64> = 5 * MIB..6 * MIB;
pub(super) const SSE: &str = "x-amz-server-side-encryption";
const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";

/// Open multipart upload.
pub(super) struct Upload<'a> {
    server: &'a Server,
    key: &'a str,
    pub(super) id: String,
}

impl<'a> Upload<'a> {
    pub(super) fn create(server: &'a Server, key: &'a str, headers: &[(&str, &str)]) -> Self {
        let mut request = Request::key("POST", BUCKET, key).query("uploads", "");
        for (name, value) in headers {
            request = request.header(name, *value);
        }
        let id = server.root().send(request).ok().field("UploadId");
        Self { server, key, id }
    }

    pub(super) fn send(&self, request: Request) -> Response {
        let response = self.server.root().send(request.query("uploadId", &self.id));
        response.ok();
        response
    }

    pub(super) fn put(&self, number: u32, body: Bytes) {
        let request = Request::key("PUT", BUCKET, self.key).body(body);
        self.send(request.query("partNumber", number.to_string()));
    }

    pub(super) fn copy(&self, number: u32, range: &Range<u64>) -> Response {
        self.copy_from("source", number, range)
    }

    pub(super) fn copy_from(&self, from: &str, number: u32, range: &Range<u64>) -> Response {
        let range = format!("bytes={}-{}", range.start, range.end - 1);
        let request = copy(from, self.key).header("x-amz-copy-source-range", range);
        self.send(request.query("partNumber", number.to_string()))
    }

    /// Completes the upload with the parts that `ListParts` shows, and returns the response to a GET.
    pub(super) fn complete(&self) -> Response {
        let listed = self.send(Request::key("GET", BUCKET, self.key));
        let mut checksums = xml::texts(&listed.body, "ChecksumSHA256").into_iter();
        let mut list = String::new();
        for (number, etag) in (1..).zip(xml::texts(&listed.body, "ETag")) {
            let end = match checksums.next() {
                Some(sum) => format!("<ChecksumSHA256>{sum}</ChecksumSHA256></Part>"),
                None => "</Part>".to_owned(),
            };
            list += &part_element(number, &etag).replace("</Part>", &end);
        }
        let list = format!("<CompleteMultipartUpload>{list}</CompleteMultipartUpload>");
        self.send(Request::key("POST", BUCKET, self.key).body(list));
        let get = Request::key("GET", BUCKET, self.key).header("x-amz-checksum-mode", "ENABLED");
        self.server.root().send(get).ok().clone()
    }
}

fn content() -> Pattern {
    Pattern::of("source", 0, SECOND.end)
}

pub(super) fn start(label: &str, environment: &[(&str, &str)]) -> (Scratch, Server) {
    let (scratch, server) = one_disk_server(label, environment);
    let create = Request::new("PUT", format!("/{BUCKET}"));
    server.root().send(create).ok();
    (scratch, server)
}

/// Uploads the object `source` in two parts, and returns its ETag.
fn put_source(server: &Server, headers: &[(&str, &str)]) -> String {
    let upload = Upload::create(server, "source", headers);
    upload.put(1, content().range(FIRST));
    upload.put(2, content().range(SECOND));
    upload.complete().header("etag").unwrap().to_owned()
}

pub(super) fn written(server: &Server) -> u64 {
    server.scrape().count("cairn_disk_written_bytes_total", &[])
}

/// Moves a new source to `target`, and returns the response to a GET. The source is deleted even before the
/// completion.
fn move_without_writing(server: &Server, headers: &[(&str, &str)]) -> Response {
    let etag = put_source(server, headers);
    let before = written(server);
    let upload = Upload::create(server, "target", headers);
    upload.copy(2, &SECOND);
    upload.copy(1, &FIRST);
    delete(server, "source");
    let moved = upload.complete();
    // The write probe may add a few small shards.
    let added = written(server) - before;
    assert!(added < 200 * KIB, "{added}");
    assert!(moved.body == content().bytes());
    assert_eq!(moved.header("etag"), Some(etag.as_str()));
    moved
}

#[test]
fn move_in_the_parts_of_the_source_writes_no_shards() {
    for is_encrypted in ["true", "false"] {
        let environment = [("CAIRN_ENCRYPTION_ENABLED", is_encrypted)];
        let (_scratch, server) = start("parts-move", &environment);

        let moved = move_without_writing(&server, &[]);

        let parts = [FIRST, SECOND].map(|range| content().range(range));
        let etag = format!("\"{}\"", multipart_etag(&[&parts[0], &parts[1]]));
        assert_eq!(moved.header("etag"), Some(etag.as_str()));
        let checksum = Algorithm::Crc64Nvme.value(&moved.body);
        let reported = moved.header("x-amz-checksum-crc64nvme");
        assert_eq!(reported, Some(checksum.as_str()));
        let second = Request::key("GET", BUCKET, "target").query("partNumber", "2");
        assert!(server.root().send(second).ok().body == parts[1]);
    }
}

#[test]
fn parts_are_shared_only_under_the_same_kms_key() {
    let (_scratch, server) = start("parts-kms", &[]);
    for name in ["one", "other"] {
        assert!(server.admin(&["key", "create", name]).status.success());
    }
    let with_key = |name| [(SSE, "aws:kms"), (KEY_ID, name)];
    move_without_writing(&server, &with_key("one"));

    let etag = put_source(&server, &with_key("one"));
    let upload = Upload::create(&server, "other", &with_key("other"));
    upload.copy(1, &FIRST);
    upload.copy(2, &SECOND);
    let copied = upload.complete();

    assert!(copied.body == content().bytes());
    // The data key masks the ETag.
    assert_ne!(copied.header("etag"), Some(etag.as_str()));
}

#[test]
fn checksum_that_the_source_lacks_is_computed_without_writing() {
    let (_scratch, server) = start("parts-checksum", &[]);
    put_source(&server, &[]);
    let before = written(&server);
    let upload = Upload::create(&server, "target", &[("x-amz-checksum-algorithm", "SHA256")]);

    for (number, range) in [(1, FIRST), (2, SECOND)] {
        let reported = upload.copy(number, &range).field("ChecksumSHA256");
        assert_eq!(reported, Algorithm::Sha256.value(&content().range(range)));
    }

    assert!(upload.complete().body == content().bytes());
    assert!(written(&server) - before < 200 * KIB);
}

#[test]
fn shared_and_written_parts_mix_in_any_order() {
    let (_scratch, server) = start("parts-mixed", &[]);
    put_source(&server, &[]);
    let expected = [content().range(FIRST), content().range(7..MIB)].concat();
    for steps in [
        [(1, FIRST), (2, SECOND), (2, 7..MIB)],
        [(2, 7..MIB), (1, FIRST), (1, FIRST)],
    ] {
        let upload = Upload::create(&server, "target", &[]);
        for (number, range) in &steps {
            upload.copy(*number, range);
        }
        assert!(upload.complete().body == expected);
    }
}

#[test]
fn part_in_flight_follows_the_data_key_that_its_upload_adopts() {
    let (_scratch, server) = start("parts-in-flight", &[]);
    put_source(&server, &[]);
    let address = server.options().s3;
    for len in [100, 300 * KIB] {
        let upload = Upload::create(&server, "target", &[]);
        let appended = Pattern::of("appended", 0, len).bytes();
        let put = Request::key("PUT", BUCKET, "target")
            .query("uploadId", &upload.id)
            .query("partNumber", "2")
            .header("expect", "100-continue")
            .body(appended.clone())
            .signed(&server.signer(), &address.to_string());
        let mut connection = Connection::connect(address);
        connection.send(&put.head());
        // The gateway has opened the upload's own data key by now.
        assert_eq!(connection.read_head().unwrap().status, 100);

        upload.copy(1, &FIRST);
        connection.send(&put.body);

        let stored = connection.read_response("PUT").unwrap();
        let etag = format!("\"{}\"", md5_hex(&appended));
        assert_eq!(stored.ok().header("etag"), Some(etag.as_str()));
        let whole = upload.complete();
        assert!(whole.body == [content().range(FIRST), appended].concat());
        let checksum = Algorithm::Crc64Nvme.value(&whole.body);
        let reported = whole.header("x-amz-checksum-crc64nvme");
        assert_eq!(reported, Some(checksum.as_str()));
    }
}

#[test]
fn parts_of_copies_after_the_fifteenth_share_among_themselves() {
    let (_scratch, server) = start("parts-many", &[]);
    put_source(&server, &[]);
    let before = written(&server);

    let uploads = [(); 20].map(|()| Upload::create(&server, "target", &[]));
    for upload in &uploads {
        upload.copy(2, &SECOND);
    }

    let added = written(&server) - before;
    assert!(added < 2 * MIB, "{added}");
    let last = &uploads[19];
    last.copy(1, &FIRST);
    assert!(last.complete().body == content().bytes());
}
