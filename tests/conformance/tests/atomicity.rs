//! Atomicity of objects for concurrent readers and writers.

use cairn_conformance::Bucket;
use cairn_dev_tests::body::Pattern;

use crate::samples::assert_bytes;

const LEN: u64 = 3_000_000;

/// Returns which of the first `versions` versions has these bytes; `None` if no version matches completely.
fn version_of(body: &[u8], versions: u64) -> Option<u64> {
    (0..versions).find(|version| {
        let pattern = Pattern::of("key", *version, LEN);
        let begins = pattern.check(0, &body[..64.min(body.len())]).is_ok();
        begins && u64::try_from(body.len()) == Ok(LEN) && pattern.check(0, body).is_ok()
    })
}

#[tokio::test]
async fn readers_during_overwrites_get_complete_versions_in_order() {
    const VERSIONS: u64 = 12;
    let bucket = Bucket::create().await;
    bucket.put("key", Pattern::of("key", 0, LEN).bytes()).await;
    let readers: Vec<_> = (0..3)
        .map(|_| {
            let client = bucket.client().clone();
            let name = bucket.name().to_owned();
            tokio::spawn(async move {
                let mut newest = 0;
                let mut reads = 0;
                while newest < VERSIONS - 1 {
                    let get = client.get_object().bucket(&name).key("key");
                    let body = get.send().await.unwrap().body.collect().await.unwrap();
                    let version = version_of(&body.to_vec(), VERSIONS).expect("one whole version");
                    assert!(version >= newest, "version {version} after {newest}");
                    newest = version;
                    reads += 1;
                }
                reads
            })
        })
        .collect();
    for version in 1..VERSIONS {
        bucket
            .put("key", Pattern::of("key", version, LEN).bytes())
            .await;
    }
    for reader in readers {
        assert!(reader.await.unwrap() > 0);
    }
}

#[tokio::test]
async fn concurrent_writes_leave_one_complete_version() {
    let bucket = Bucket::create().await;
    for _ in 0..5 {
        let writers: Vec<_> = (0..6)
            .map(|version| {
                let put = bucket.put_object("key");
                let body = Pattern::of("key", version, LEN).bytes();
                tokio::spawn(put.body(body.into()).send())
            })
            .collect();
        for writer in writers {
            writer.await.unwrap().unwrap();
        }
        let body = bucket.get("key").await;
        let version = version_of(&body, 6).expect("one whole version");
        // A second read returns the same version.
        let again = bucket.get("key").await;
        assert_bytes(&again, &Pattern::of("key", version, LEN).bytes());
    }
}

#[tokio::test]
async fn long_read_completes_despite_overwrite_or_delete() {
    let bucket = Bucket::create().await;
    let len = 24 * 1024 * 1024;
    for deletes in [false, true] {
        let pattern = Pattern::of("long", 0, len);
        bucket.put("key", pattern.bytes()).await;
        let mut body = bucket.get_object("key").send().await.unwrap().body;
        let first = body.next().await.unwrap().unwrap();
        pattern.check(0, &first).unwrap();
        // The server cannot have sent the whole body yet, because 24 MiB do not fit into socket buffers.
        if deletes {
            bucket.delete_object("key").send().await.unwrap();
        } else {
            bucket.put("key", b"new".to_vec()).await;
        }
        let mut offset = u64::try_from(first.len()).unwrap();
        while let Some(piece) = body.next().await {
            let piece = piece.unwrap();
            pattern.check(offset, &piece).unwrap();
            offset += u64::try_from(piece.len()).unwrap();
        }
        assert_eq!(offset, len);
    }
}
