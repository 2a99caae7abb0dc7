//! Copies within a bucket and renames write no shards, and their data lives as long as its last version.

mod parts;
mod slices;

use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::wait;

use crate::fixture::{
    BUCKET, KIB, MIB, TestObject, check_all, one_disk_server, runtime, six_disks, write_all,
};
use crate::healing::{replace, wait_until_healed};
use crate::quotas::{provisioned, put};

const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) fn rename(bucket: &str, from: &str, to: &str) -> Request {
    Request::key("PUT", bucket, to)
        .query("renameObject", "")
        .header("x-amz-rename-source", from)
}

pub(crate) fn copy(from: &str, to: &str) -> Request {
    Request::key("PUT", BUCKET, to).header("x-amz-copy-source", format!("{BUCKET}/{from}"))
}

/// Moves an object in parts of 6 MiB, as `aws s3 mv` does with its own part size.
pub(crate) fn move_in_parts(server: &Server, from: &str, to: &str) {
    copy_in_parts(server, from, to);
    delete(server, from);
}

pub(crate) fn copy_in_parts(server: &Server, from: &str, to: &str) {
    const PART_LEN: u64 = 6 * MIB;
    let head = server.root().send(Request::key("HEAD", BUCKET, from));
    let len: u64 = head.ok().header("content-length").unwrap().parse().unwrap();
    let upload = parts::Upload::create(server, to, &[]);
    for (number, start) in (1..).zip((0..len.div_ceil(PART_LEN)).map(|index| index * PART_LEN)) {
        upload.copy_from(from, number, &(start..len.min(start + PART_LEN)));
    }
    upload.complete();
}

fn delete(server: &Server, key: &str) {
    assert_eq!(
        server
            .root()
            .send(Request::key("DELETE", BUCKET, key))
            .status,
        204
    );
}

/// Writes a narrow blob, a wide one and a multipart object. Copies each twice, renames one copy and deletes the
/// original. Returns the remaining objects, in pairs that share their data.
pub(crate) fn write_shared(server: &Server) -> Vec<TestObject> {
    let originals = [
        (100 * KIB, None),
        (3 * MIB, None),
        (17 * MIB, Some(9 * MIB)),
    ]
    .map(|(len, part_bytes)| TestObject {
        key: len.to_string(),
        pattern: Pattern::of("shared", len, len),
        part_bytes,
    });
    runtime().block_on(write_all(&server.client(), &originals));
    let written = || server.scrape().count("cairn_disk_written_bytes_total", &[]);
    let root = server.root();
    let before = written();
    let mut objects = Vec::new();
    for original in originals {
        let keys = ["copied", "renamed"].map(|kind| format!("{kind}/{}", original.key));
        root.send(copy(&original.key, &keys[0])).ok();
        root.send(copy(&keys[0], "temporary")).ok();
        root.send(rename(BUCKET, "temporary", &keys[1])).ok();
        delete(server, &original.key);
        objects.extend(keys.map(|key| TestObject {
            key,
            ..original.clone()
        }));
    }
    // The write probe may add a few small shards.
    let added = written() - before;
    assert!(added < 200 * KIB, "{added}");
    objects
}

#[test]
fn shared_data_survives_collection_and_repair_and_is_freed_with_its_last_version() {
    let (_scratch, options) = six_disks("shared-data");
    let options = options.env("CAIRN_STORAGE_READ_GRACE_MS", "100");
    let server = Server::start(&options);
    let objects = write_shared(&server);
    let server = replace(server, &options, [0, 5]);
    wait_until_healed(&server, 6);

    // Reads now need the new disks. The collector is eager only while nothing is uploaded.
    let options = options
        .env("CAIRN_WORKERS_COLLECT_INTERVAL_MS", "100")
        .env("CAIRN_WORKERS_COLLECT_AGE_MS", "1000");
    let server = replace(server, &options, [1, 2]);
    let (copied, renamed): (Vec<_>, Vec<_>) = objects
        .into_iter()
        .partition(|object| object.key.starts_with("copied"));
    for object in &copied {
        delete(&server, &object.key);
    }
    wait_until_healed(&server, 6);
    assert!(wait::until(TIMEOUT, || server
        .admin_status()
        .contains("\"freed_blobs\": 0,")));
    runtime().block_on(check_all(&server.client(), &renamed));

    for object in &renamed {
        delete(&server, &object.key);
    }
    let live = || server.scrape().count("cairn_disk_live_bytes", &[]);
    assert!(wait::until(TIMEOUT, || live() == 0), "{}", live());
}

#[test]
fn copies_count_in_full_and_renames_need_no_quota() {
    let (scratch, options) = six_disks("shared-quota");
    let bucket = "[[bucket]]\nname = 'bucket'\nquota = { bytes = 100000, objects = 2 }";
    let server = Server::start(&provisioned(&scratch, options, bucket));
    for (request, status) in [
        (put(BUCKET, "a", 50_000), 200),
        (copy("a", "b"), 200),
        (put(BUCKET, "a", 50_001), 403),
        (rename(BUCKET, "b", "c"), 200),
        (copy("a", "d"), 403),
        (rename(BUCKET, "c", "a"), 200),
        (put(BUCKET, "e", 50_001), 403),
        (put(BUCKET, "e", 50_000), 200),
        (put(BUCKET, "f", 0), 403),
    ] {
        let target = request.target();
        assert_eq!(server.root().send(request).status, status, "{target}");
    }
    let kept = server.root().send(Request::key("GET", BUCKET, "a"));
    assert_eq!(
        Pattern::of("a", 0, 50_000).check(0, &kept.ok().body),
        Ok(())
    );
}

#[test]
fn copy_onto_itself_rewrites_the_bytes() {
    let (scratch, options) = six_disks("shared-rewrite");
    let server = Server::start(&provisioned(
        &scratch,
        options,
        "[[bucket]]\nname = 'bucket'",
    ));
    server.root().send(put(BUCKET, "a", 1_000_000)).ok();
    let written = || server.scrape().count("cairn_disk_written_bytes_total", &[]);
    let before = written();
    let request = copy("a", "a").header("x-amz-server-side-encryption", "AES256");
    server.root().send(request).ok();
    assert!(wait::until(TIMEOUT, || written() > before + 1_000_000));
}

#[test]
fn copies_after_the_fifteenth_share_among_themselves() {
    let (_scratch, server) = one_disk_server("shared-many", &[]);
    let root = server.root();
    root.send(Request::new("PUT", format!("/{BUCKET}"))).ok();
    let content = Pattern::of("source", 0, MIB).bytes();
    let put = Request::key("PUT", BUCKET, "source").body(content.clone());
    root.send(put).ok();

    for number in 1..=35 {
        root.send(copy("source", &number.to_string())).ok();
    }

    let written = server.scrape().count("cairn_disk_written_bytes_total", &[]);
    assert_eq!(written / MIB, 3);
    for key in ["source", "15", "16", "35"] {
        let stored = root.send(Request::key("GET", BUCKET, key));
        assert!(stored.ok().body == content, "{key}");
    }
}
