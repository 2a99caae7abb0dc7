//! Quotas of buckets are exact, whatever kind of write reaches them.

use std::fs;
use std::path::Path;
use std::process::Command;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::xml;

use crate::fixture::runtime;

const BUCKETS: &str = r#"
[[bucket]]
name = "objects"
quota = { objects = 5 }

[[bucket]]
name = "bytes"
quota = { bytes = 100000 }

[[bucket]]
name = "versions"
versioning = true
quota = { bytes = 100, objects = 1 }
"#;

/// Adds a provisioning file with the content `buckets` to the options of a server.
pub(crate) fn provisioned(scratch: &Scratch, options: Options, buckets: &str) -> Options {
    let file = scratch.path().join("provision.toml");
    fs::write(&file, buckets).unwrap();
    options.args(&["--provision", file.to_str().unwrap()])
}

fn start(scratch: &Scratch) -> Server {
    let options = Options::new(scratch, scratch.disks(1));
    Server::start(&provisioned(scratch, options, BUCKETS))
}

pub(crate) fn put(bucket: &str, key: &str, len: u64) -> Request {
    Request::key("PUT", bucket, key).body(Pattern::of(key, 0, len).bytes())
}

/// Sends a request. Returns the response if it succeeds, and `None` if the quota refuses it.
async fn send(client: &S3Client, request: Request) -> Option<Response> {
    let response = client.send(request).await.unwrap();
    if response.status < 300 {
        return Some(response);
    }
    let refusal = (403, "QuotaExceeded".to_owned());
    assert_eq!(response.status_and_code(), refusal, "{}", response.text());
    assert_eq!(response.header("x-cairn-effect"), Some("none"));
    None
}

async fn fits(client: &S3Client, request: Request) -> bool {
    send(client, request).await.is_some()
}

#[test]
fn concurrent_writers_fill_a_bucket_exactly_to_its_quota() {
    let scratch = Scratch::new("quota-writers");
    let server = start(&scratch);
    runtime().block_on(async {
        for (bucket, len, expected) in [("objects", 10, 5), ("bytes", 25_000, 4)] {
            let writers: Vec<_> = (0..24)
                .map(|number| {
                    let client = server.client();
                    let request = put(bucket, &format!("{number}"), len);
                    tokio::spawn(async move { fits(&client, request).await })
                })
                .collect();
            let mut accepted = 0;
            for writer in writers {
                accepted += usize::from(writer.await.unwrap());
            }
            let listed = server.client().list_keys(bucket).await.unwrap();
            assert_eq!((accepted, listed.len()), (expected, expected), "{bucket}");
        }
    });
}

#[test]
fn overwrites_and_copies_count_exactly_also_after_a_crash() {
    let scratch = Scratch::new("quota-overwrites");
    let runtime = runtime();
    let server = start(&scratch);
    runtime.block_on(async {
        let client = server.client();
        let copy = |key| Request::key("PUT", "bytes", key).header("x-amz-copy-source", "/bytes/a");
        assert!(fits(&client, put("bytes", "a", 100_000)).await);
        assert!(fits(&client, put("bytes", "a", 100_000)).await);
        assert!(!fits(&client, put("bytes", "a", 100_001)).await);
        assert!(!fits(&client, copy("b")).await);
        assert!(fits(&client, put("bytes", "a", 40_000)).await);
        assert!(fits(&client, copy("b")).await);
        assert!(!fits(&client, copy("c")).await);
    });
    server.kill();

    // This start has no provisioning file, so the quota must come from the stored settings.
    let server = Server::start(&Options::new(&scratch, scratch.disks(1)));
    runtime.block_on(async {
        let client = server.client();
        assert!(!fits(&client, put("bytes", "c", 20_001)).await);
        assert!(fits(&client, put("bytes", "c", 20_000)).await);
        assert_eq!(client.delete("bytes", "a").await.unwrap().status, 204);
        assert!(fits(&client, put("bytes", "d", 40_000)).await);
    });
}

#[test]
fn older_versions_count_as_bytes_but_not_as_objects() {
    let scratch = Scratch::new("quota-versions");
    let server = start(&scratch);
    runtime().block_on(async {
        let client = server.client();
        let delete = || Request::key("DELETE", "versions", "a");
        let delete_version = |created: &Response| {
            delete().query("versionId", created.header("x-amz-version-id").unwrap())
        };
        let first = send(&client, put("versions", "a", 60)).await.unwrap();
        assert!(!fits(&client, put("versions", "a", 41)).await);
        assert!(fits(&client, put("versions", "a", 40)).await);
        assert!(!fits(&client, put("versions", "b", 0)).await);

        let marker = send(&client, delete()).await.unwrap();
        assert!(!fits(&client, put("versions", "b", 1)).await);
        assert!(fits(&client, delete_version(&first)).await);
        assert!(fits(&client, put("versions", "b", 60)).await);
        assert!(!fits(&client, delete_version(&marker)).await);
    });
}

#[test]
fn parts_count_as_bytes_and_their_completion_counts_as_an_object() {
    let scratch = Scratch::new("quota-parts");
    let server = start(&scratch);
    runtime().block_on(async {
        let client = server.client();
        let create = Request::key("POST", "bytes", "a").query("uploads", "");
        let upload = xml::text(&send(&client, create).await.unwrap().body, "UploadId").unwrap();
        let part = |number: &str, len| {
            let request = put("bytes", "a", len).query("uploadId", &upload);
            request.query("partNumber", number)
        };
        assert!(fits(&client, part("1", 70_000)).await);
        assert!(!fits(&client, part("2", 30_001)).await);
        assert!(fits(&client, part("1", 100_000)).await);
        assert!(!fits(&client, put("bytes", "b", 1)).await);
        let abort = Request::key("DELETE", "bytes", "a").query("uploadId", &upload);
        assert!(fits(&client, abort).await);
        assert!(fits(&client, put("bytes", "b", 100_000)).await);

        for key in ["1", "2", "3", "4", "5"] {
            assert!(fits(&client, put("objects", key, 1)).await);
        }
        let parts = [Pattern::of("6", 0, 10).bytes()];
        let (upload, document) = client.upload_parts("objects", "6", &parts).await.unwrap();
        let complete = Request::key("POST", "objects", "6").query("uploadId", upload);
        let complete = complete.body(document);
        assert!(!fits(&client, complete.clone()).await);
        assert_eq!(client.delete("objects", "1").await.unwrap().status, 204);
        assert!(fits(&client, complete).await);
    });
}

#[test]
fn first_start_on_data_of_apply_version_2_can_set_a_quota_and_reset() {
    let scratch = Scratch::new("quota-upgrade");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("../released/52c9f28/data.tar.xz");
    let mut tar = Command::new("tar");
    tar.arg("-xJf").arg(archive).arg("-C").arg(scratch.path());
    assert!(tar.status().unwrap().success());
    let disks = ["disk-1", "disk-2", "disk-3"].map(|name| scratch.path().join(name));
    let options = Options::new(&scratch, disks.into()).env("CAIRN_DEV_TEST_CONTROLS", "on");
    // The bucket holds an object of 16,385 bytes, and two parts of 30,000 bytes each.
    let quota = "[[bucket]]\nname = \"objects\"\nquota = { bytes = 76400 }\n";
    let server = Server::start(&provisioned(&scratch, options, quota));

    runtime().block_on(async {
        let client = server.client();
        assert!(!fits(&client, put("objects", "new", 16)).await);
        assert!(fits(&client, put("objects", "new", 15)).await);

        let reset = server.admin(&["reset"]);
        assert!(reset.status.success(), "{}", reset.stderr);
        let locked = client.get("locked", "held").await.unwrap();
        assert_eq!(locked.code().as_deref(), Some("NoSuchBucket"));
        assert!(fits(&client, put("objects", "new", 76_400)).await);
    });
}
