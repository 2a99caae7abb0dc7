//! `UploadPartCopy` with other part sizes than those of the source.

use std::ops::Range;
use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::checksum::{Algorithm, md5_hex, multipart_etag};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::{wait, xml};

use super::parts::{SSE, Upload, start, written};
use super::{copy, delete, move_in_parts, rename};
use crate::fixture::{BUCKET, KIB, MIB, six_disks};
use crate::quotas::provisioned;

const LEN: u64 = 10 * MIB + 100;
const FIRST: Range<u64> = 0..6 * MIB + 1;
const SECOND: Range<u64> = FIRST.end..LEN;

fn content() -> Pattern {
    Pattern::of("source", 0, LEN)
}

fn put_whole(server: &Server, headers: &[(&str, &str)]) {
    let mut put = Request::key("PUT", BUCKET, "source").body(content().bytes());
    for (name, value) in headers {
        put = put.header(name, *value);
    }
    server.root().send(put).ok();
}

/// The last part is so short that it is stored inline.
fn put_in_parts(server: &Server, headers: &[(&str, &str)]) {
    let upload = Upload::create(server, "source", headers);
    for (number, part) in (1..).zip(content().parts(5 * MIB)) {
        upload.put(number, part);
    }
    upload.complete();
}

/// Checks that clients see `key` as an upload of `FIRST` and `SECOND`.
fn assert_shows_slices(server: &Server, key: &str) {
    let get = || Request::key("GET", BUCKET, key).header("x-amz-checksum-mode", "ENABLED");
    let parts = [FIRST, SECOND].map(|range| content().range(range));
    let whole = server.root().send(get());
    assert!(whole.ok().body == content().bytes());
    let etag = format!("\"{}\"", multipart_etag(&[&parts[0], &parts[1]]));
    assert_eq!(whole.header("etag"), Some(etag.as_str()));
    let checksum = Algorithm::Crc64Nvme.value(&whole.body);
    assert_eq!(
        whole.header("x-amz-checksum-crc64nvme"),
        Some(checksum.as_str())
    );
    for (number, part) in ["1", "2"].into_iter().zip(parts) {
        let read = server.root().send(get().query("partNumber", number));
        assert!(read.ok().body == part);
        assert_eq!(read.header("x-amz-mp-parts-count"), Some("2"));
        assert_eq!(read.header("x-amz-checksum-crc64nvme"), None);
    }
    assert_eq!(
        server.root().send(get().query("partNumber", "3")).status,
        416
    );
    let attributes = get()
        .query("attributes", "")
        .header("x-amz-object-attributes", "ObjectParts");
    assert_eq!(server.root().send(attributes).ok().field("PartsCount"), "2");
    assert_needs_one_query(server, || get().header("range", "bytes=-200"));
}

/// Checks that a request needs one query of the metadata. Repeats it while background work adds queries.
fn assert_needs_one_query(server: &Server, request: impl Fn() -> Request) {
    let labels = [("method", "Query")];
    let queries = || server.scrape().count("cairn_rpc_requests_total", &labels);
    assert!(wait::until(Duration::from_secs(20), || {
        let before = queries();
        assert_eq!(server.root().send(request()).status, 206);
        queries() - before == 1
    }));
}

#[test]
fn move_with_any_part_size_writes_no_shards_and_looks_like_a_copy_of_the_bytes() {
    for is_encrypted in ["true", "false"] {
        let (_scratch, server) =
            start("slices-move", &[("CAIRN_ENCRYPTION_ENABLED", is_encrypted)]);
        for put_source in [put_whole, put_in_parts] {
            put_source(&server, &[]);
            let before = written(&server);
            let upload = Upload::create(&server, "target", &[]);
            for (number, range) in [(2, SECOND), (1, FIRST)] {
                let etag = format!("\"{}\"", md5_hex(&content().range(range.clone())));
                assert_eq!(upload.copy(number, &range).field("ETag"), etag);
            }
            let listed = upload.send(Request::key("GET", BUCKET, "target"));
            assert_eq!(xml::texts(&listed.body, "PartNumber"), ["1", "2"]);
            delete(&server, "source");

            upload.complete();

            assert_shows_slices(&server, "target");
            server.root().send(rename(BUCKET, "target", "renamed")).ok();
            assert_shows_slices(&server, "renamed");
            move_in_parts(&server, "renamed", "moved");
            let moved = server.root().send(Request::key("GET", BUCKET, "moved"));
            assert!(moved.ok().body == content().bytes());
            // The write probe may add a few small shards.
            let added = written(&server) - before;
            assert!(added < 200 * KIB, "{added}");
        }
    }
}

#[test]
fn move_of_which_only_some_parts_equal_those_of_the_source_writes_no_shards() {
    const MIDDLE: u64 = 10 * MIB;
    const END: u64 = 16 * MIB;
    let content = Pattern::of("source", 0, END + 100);
    let (_scratch, server) = start("slices-mixed", &[]);
    let source = Upload::create(&server, "source", &[]);
    let parts = [0..5 * MIB, 5 * MIB..MIDDLE, MIDDLE..END, END..END + 100];
    for (number, range) in (1..).zip(parts) {
        source.put(number, content.range(range));
    }
    source.complete();
    let before = written(&server);
    let cut = MIDDLE + MIB;
    let ranges = [0..5 * MIB, 5 * MIB..cut, cut..END, END..END + 100];
    let uploads = [[1, 2, 3, 4], [3, 4, 2, 1]].map(|order| {
        let upload = Upload::create(&server, "target", &[]);
        for number in order {
            upload.copy(number, &ranges[number as usize - 1]);
        }
        upload
    });
    delete(&server, "source");

    for upload in uploads {
        assert!(upload.complete().body == content.bytes());
    }

    let second = Request::key("GET", BUCKET, "target").query("partNumber", "2");
    assert!(server.root().send(second).ok().body == content.range(5 * MIB..cut));
    let added = written(&server) - before;
    assert!(added < 200 * KIB, "{added}");
}

#[test]
fn slices_that_are_not_the_whole_source_are_written_at_the_completion() {
    let (_scratch, server) = start("slices-written", &[]);
    let kms = [(SSE, "aws:kms")];
    for (put_source, headers) in [
        (put_whole as fn(&Server, &[(&str, &str)]), &kms[..]),
        (put_in_parts, &[]),
    ] {
        put_source(&server, headers);
        let [prefix, overlap, appended] =
            [(); 3].map(|()| Upload::create(&server, "target", headers));
        prefix.copy(1, &FIRST);
        overlap.copy(1, &FIRST);
        overlap.copy(2, &(4 * MIB..LEN));
        appended.copy(1, &(0..LEN));
        appended.put(2, content().range(0..9));
        delete(&server, "source");

        for (upload, ranges) in [
            (prefix, [FIRST, 0..0]),
            (overlap, [FIRST, 4 * MIB..LEN]),
            (appended, [0..LEN, 0..9]),
        ] {
            let whole = upload.complete();
            assert!(whole.body == ranges.map(|range| content().range(range)).concat());
            let checksum = Algorithm::Crc64Nvme.value(&whole.body);
            assert_eq!(
                whole.header("x-amz-checksum-crc64nvme"),
                Some(checksum.as_str())
            );
        }
    }
}

#[test]
fn held_source_is_freed_with_its_last_upload_or_version() {
    let environment = [
        ("CAIRN_STORAGE_READ_GRACE_MS", "100"),
        ("CAIRN_WORKERS_COLLECT_INTERVAL_MS", "100"),
    ];
    let (_scratch, server) = start("slices-freed", &environment);
    put_whole(&server, &[]);
    let aborted = Upload::create(&server, "aborted", &[]);
    aborted.copy(1, &FIRST);
    move_in_parts(&server, "source", "moved");

    delete(&server, "moved");
    aborted.send(Request::key("DELETE", BUCKET, "aborted"));

    let live = || server.scrape().count("cairn_disk_live_bytes", &[]);
    assert!(
        wait::until(Duration::from_mins(1), || live() == 0),
        "{}",
        live()
    );
}

#[test]
fn copies_fit_the_same_quota_as_written_parts() {
    let (scratch, options) = six_disks("slices-quota");
    let bucket = format!(
        "[[bucket]]\nname = 'bucket'\nquota = {{ bytes = {} }}",
        2 * LEN
    );
    let server = Server::start(&provisioned(&scratch, options, &bucket));
    put_whole(&server, &[]);
    move_in_parts(&server, "source", "moved");

    server
        .root()
        .send(Request::key("PUT", BUCKET, "other").body("1"))
        .ok();
    let upload = Upload::create(&server, "prefix", &[]);
    upload.copy_from("moved", 1, &FIRST);
    assert!(upload.complete().body == content().range(FIRST));
}

#[test]
fn source_with_the_most_sharers_is_written_once_for_later_slices() {
    let (_scratch, server) = start("slices-many", &[]);
    put_whole(&server, &[]);
    for number in 1..16 {
        server.root().send(copy("source", &number.to_string())).ok();
    }
    let before = written(&server);

    for key in ["one", "two", "three"] {
        let upload = Upload::create(&server, key, &[]);
        upload.copy(1, &FIRST);
        upload.copy(2, &SECOND);
        upload.complete();
        assert_shows_slices(&server, key);
    }

    let added = written(&server) - before;
    assert!((LEN..LEN + MIB).contains(&added), "{added}");
}
