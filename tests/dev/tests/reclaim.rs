//! Deleted, overwritten and aborted data frees its disk space.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;
use tokio::runtime::Runtime;

use crate::fixture::{BUCKET, KIB, MIB, runtime, six_disks};

const OBJECTS: u64 = 24;
const LARGE_BYTES: u64 = 12 * MIB;
/// Timeout for disk space to be freed. It covers the read grace set below, garbage collection and hole
/// punching on a busy machine.
const TIMEOUT: Duration = Duration::from_mins(1);

struct Setup {
    runtime: Runtime,
    client: S3Client,
    options: Options,
    // Dropped after the client, and before its directories.
    server: Server,
    _scratch: cairn_dev_tests::scratch::Scratch,
}

fn setup(label: &str) -> Setup {
    let (scratch, options) = six_disks(label);
    let options = options.env("CAIRN_STORAGE_READ_GRACE_MS", "500");
    let server = Server::start(&options);
    let runtime = runtime();
    let client = server.client();
    let created = runtime.block_on(client.create_bucket(BUCKET)).unwrap();
    assert_eq!(created.status, 200);
    Setup {
        runtime,
        client,
        options,
        server,
        _scratch: scratch,
    }
}

impl Setup {
    fn put(&self, key: &str, len: u64) {
        let body = Pattern::of(key, 0, len).bytes();
        let put = self
            .runtime
            .block_on(self.client.put(BUCKET, key, body))
            .unwrap();
        assert_eq!(put.status, 200, "{}", put.text());
    }

    fn check(&self, key: &str, len: u64) {
        let get = self.runtime.block_on(self.client.get(BUCKET, key)).unwrap();
        assert_eq!(get.status, 200, "{key}");
        assert_eq!(get.body.len() as u64, len);
        assert_eq!(
            Pattern::of(key, 0, len).check(0, &get.body),
            Ok(()),
            "{key}"
        );
    }

    fn delete(&self, key: &str) {
        let delete = self
            .runtime
            .block_on(self.client.delete(BUCKET, key))
            .unwrap();
        assert_eq!(delete.status, 204);
    }

    /// Returns the bytes that the directories occupy, without holes, as `du` does.
    fn disk_usage(&self) -> u64 {
        self.options.disks.iter().map(|disk| disk_usage(disk)).sum()
    }

    /// Waits until at least four fifths of `written` are free again. The rest may stay in use, because
    /// segments reserve some space.
    #[track_caller]
    fn assert_reclaimed(&self, full: u64, written: u64) {
        let limit = full - written * 4 / 5;
        let reclaimed = wait::until(TIMEOUT, || self.disk_usage() <= limit);
        let disk_usage = self.disk_usage() / MIB;
        assert!(
            reclaimed,
            "{disk_usage} MiB are still used, of {} MiB",
            full / MIB
        );
        assert_eq!(self.server.error_lines(), Vec::<String>::new());
    }
}

pub(crate) fn disk_usage(path: &Path) -> u64 {
    // A file may disappear before its size is read, because RocksDB deletes files during compaction.
    let Ok(metadata) = path.symlink_metadata() else {
        return 0;
    };
    let own = metadata.blocks() * 512;
    if !metadata.is_dir() {
        return own;
    }
    let Ok(entries) = fs::read_dir(path) else {
        return own;
    };
    let entries = entries.filter_map(Result::ok);
    own + entries.map(|entry| disk_usage(&entry.path())).sum::<u64>()
}

/// Returns the disk space that `plain` bytes of large objects need with profile 4+2.
fn stored_bytes(plain: u64) -> u64 {
    plain * 6 / 4
}

#[test]
fn deleted_objects_free_their_disk_space() {
    let setup = setup("reclaim-delete");
    let empty = setup.disk_usage();
    for number in 0..OBJECTS {
        setup.put(&format!("{number}"), LARGE_BYTES);
    }
    setup.put("kept", LARGE_BYTES);
    let full = setup.disk_usage();
    let written = stored_bytes(OBJECTS * LARGE_BYTES);
    assert!(
        full - empty >= written,
        "{full} bytes do not hold what was written"
    );
    for number in 0..OBJECTS {
        setup.delete(&format!("{number}"));
    }
    setup.assert_reclaimed(full, written);
    setup.check("kept", LARGE_BYTES);
}

#[test]
fn deleted_small_objects_free_space_in_partly_live_segments() {
    let setup = setup("reclaim-small");
    let count = 1_500;
    let len = 128 * KIB;
    for number in 0..count {
        setup.put(&format!("{number}"), len);
    }
    let full = setup.disk_usage();
    // Every fourth object stays, so that no segment becomes empty.
    let gone = (0..count).filter(|number| number % 4 != 0);
    for number in gone.clone() {
        setup.delete(&format!("{number}"));
    }
    // Small objects are stored as 2+2.
    let gone_bytes = 2 * gone.count() as u64 * len;
    setup.assert_reclaimed(full, gone_bytes);
    for number in (0..count).step_by(4) {
        setup.check(&format!("{number}"), len);
    }
}

#[test]
fn overwritten_objects_free_their_disk_space() {
    let setup = setup("reclaim-overwrite");
    for number in 0..OBJECTS {
        setup.put(&format!("{number}"), LARGE_BYTES);
    }
    let full = setup.disk_usage();
    for number in 0..OBJECTS {
        setup.put(&format!("{number}"), 10);
    }
    setup.assert_reclaimed(full, stored_bytes(OBJECTS * LARGE_BYTES));
    setup.check("0", 10);
}

#[test]
fn aborted_uploads_and_replaced_parts_free_their_disk_space() {
    let setup = setup("reclaim-abort");
    let runtime = &setup.runtime;
    let client = &setup.client;
    let part = |number: u64| Pattern::of("part", number, LARGE_BYTES).bytes();
    let mut uploads = Vec::new();
    for number in 0..OBJECTS / 4 {
        // The first part of each upload is sent twice.
        let parts = [part(number), part(number + 100)];
        let key = format!("{number}");
        let upload = runtime.block_on(client.upload_parts(BUCKET, &key, &parts));
        let (upload, _) = upload.expect("upload two parts");
        let again = Request::key("PUT", BUCKET, &key)
            .query("partNumber", "1")
            .query("uploadId", &upload)
            .body(part(number + 200));
        assert_eq!(runtime.block_on(client.send(again)).unwrap().status, 200);
        uploads.push((key, upload));
    }
    let full = setup.disk_usage();
    for (key, upload) in uploads {
        let abort = Request::key("DELETE", BUCKET, &key).query("uploadId", upload);
        assert_eq!(runtime.block_on(client.send(abort)).unwrap().status, 204);
    }
    // Two parts per upload are expected to be freed. The replaced part is not counted, because it may have
    // been collected before `full` was measured.
    setup.assert_reclaimed(full, stored_bytes(OBJECTS / 4 * 2 * LARGE_BYTES));
}

#[test]
fn slow_reader_gets_complete_object_after_its_deletion() {
    let setup = setup("reclaim-reader");
    let len = 48 * MIB;
    setup.put("long", len);
    let full = setup.disk_usage();
    let address = setup.options.s3;
    let signer = setup.server.signer();
    let get = Request::key("GET", BUCKET, "long").signed(&signer, &address.to_string());
    let mut connection = cairn_dev_tests::connection::Connection::connect(address);
    connection.send(&get.head());
    let head = connection.read_head().unwrap();
    assert_eq!(head.status, 200);
    setup.delete("long");
    // This object is collected during the pause below, which is longer than the read grace and a collector
    // run.
    setup.put("other", LARGE_BYTES);
    setup.delete("other");
    // This sleep is part of the scenario: it simulates a reader that stalls for longer than the read grace.
    std::thread::sleep(Duration::from_secs(3));
    let body = connection.read_rest("GET", head).unwrap().body;
    assert_eq!(body.len() as u64, len);
    assert_eq!(Pattern::of("long", 0, len).check(0, &body), Ok(()));
    drop(connection);
    setup.assert_reclaimed(full, stored_bytes(len));
}
