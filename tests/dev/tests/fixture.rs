//! Server with six directories, and test objects for it.

use std::future::Future;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use tokio::runtime::Runtime;

pub(crate) const KIB: u64 = 1024;
pub(crate) const MIB: u64 = 1024 * KIB;
pub(crate) const BUCKET: &str = "bucket";

/// Creates options for a server with six new directories. This is the minimum for 4+2, the default erasure
/// profile of clusters.
pub(crate) fn six_disks(label: &str) -> (Scratch, Options) {
    let scratch = Scratch::new(label);
    let options = Options::new(&scratch, scratch.disks(6));
    (scratch, options)
}

/// Like `six_disks`, for tests that count on a shard of every blob on every disk.
pub(crate) fn six_disks_without_narrow_blobs(label: &str) -> (Scratch, Options) {
    let (scratch, options) = six_disks(label);
    (scratch, options.env("CAIRN_ENGINE_SMALL_LIMIT_BYTES", "0"))
}

/// Starts a server with one directory and these environment variables.
pub(crate) fn one_disk_server(label: &str, environment: &[(&str, &str)]) -> (Scratch, Server) {
    let scratch = Scratch::new(label);
    let mut options = Options::new(&scratch, scratch.disks(1));
    for (name, value) in environment {
        options = options.env(name, value);
    }
    let server = Server::start(&options);
    (scratch, server)
}

/// Creates a runtime for the clients of a test. It has only two threads, because the server needs the CPU
/// more.
pub(crate) fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap()
}

/// Test object. Together, the test objects cover inline storage, one stripe, several stripes and multipart
/// uploads.
#[derive(Clone, Debug)]
pub(crate) struct TestObject {
    pub(crate) key: String,
    pub(crate) pattern: Pattern,
    pub(crate) part_bytes: Option<u64>,
}

pub(crate) fn test_objects() -> Vec<TestObject> {
    let plain = [
        (0, 3),
        (1, 3),
        (KIB, 20),
        (16 * KIB, 10),
        (16 * KIB + 1, 20),
        (100 * KIB, 30),
        (MIB, 15),
        (5 * MIB + 7, 6),
        (33 * MIB, 2),
    ];
    let in_parts = [
        (18 * MIB, Some(6 * MIB), 2),
        (11 * MIB + 3, Some(5 * MIB), 3),
    ];
    let plain = plain.map(|(len, count)| (len, None, count));
    let mut test_objects = Vec::new();
    for (len, part_bytes, count) in plain.into_iter().chain(in_parts) {
        for number in 0..count {
            let kind = if part_bytes.is_some() {
                "parts"
            } else {
                "plain"
            };
            let key = format!("{kind}/{len}/{number}");
            test_objects.push(TestObject {
                pattern: Pattern::of(&key, 0, len),
                key,
                part_bytes,
            });
        }
    }
    test_objects
}

/// Writes all test objects into a new bucket.
pub(crate) async fn write_all(client: &S3Client, test_objects: &[TestObject]) {
    let created = client.create_bucket(BUCKET).await.unwrap();
    assert_eq!(created.status, 200, "{}", created.text());
    in_batches(test_objects, 4, |object| {
        let client = client.clone().with_unsigned_bodies();
        async move {
            let key = &object.key;
            let pattern = &object.pattern;
            let write = if let Some(part_bytes) = object.part_bytes {
                let parts = pattern.parts(part_bytes);
                let (upload, document) = client.upload_parts(BUCKET, key, &parts).await.unwrap();
                let complete = Request::key("POST", BUCKET, key);
                complete.query("uploadId", upload).body(document)
            } else {
                Request::key("PUT", BUCKET, key).body(pattern.bytes())
            };
            client.perform(write).await.unwrap();
        }
    })
    .await;
}

/// Reads all test objects, compares them byte by byte, and checks the listing.
pub(crate) async fn check_all(client: &S3Client, test_objects: &[TestObject]) {
    in_batches(test_objects, 4, |object| {
        let client = client.clone();
        async move {
            let response = client.get(BUCKET, &object.key).await.unwrap();
            assert_eq!(response.status, 200, "{}: {}", object.key, response.text());
            assert_eq!(response.body.len() as u64, object.pattern.len_bytes());
            let checked = object.pattern.check(0, &response.body);
            assert_eq!(checked, Ok(()), "{}", object.key);
        }
    })
    .await;
    let mut keys: Vec<String> = test_objects.iter().map(|one| one.key.clone()).collect();
    keys.sort();
    assert_eq!(client.list_keys(BUCKET).await, Some(keys));
}

/// Runs `work` for each test object, `batch_len` at a time.
pub(crate) async fn in_batches<Work, Done>(
    test_objects: &[TestObject],
    batch_len: usize,
    work: Work,
) where
    Work: Fn(TestObject) -> Done,
    Done: Future<Output = ()> + Send + 'static,
{
    for batch in test_objects.chunks(batch_len) {
        let running: Vec<_> = batch
            .iter()
            .map(|one| tokio::spawn(work(one.clone())))
            .collect();
        for one in running {
            one.await.unwrap();
        }
    }
}
