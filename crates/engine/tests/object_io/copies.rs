//! Multipart uploads and copies of objects.

use std::sync::Arc;

use cairn_cluster_client::uploads::Completion;
use cairn_engine::{CopyFrom, ObjectMetadata, ReadError, Source, StageOptions, Target};
use cairn_testkit::wait::soon;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::id::UploadId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{CompletedPart, RequestedBytes, UploadKey, WriteCondition};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, NewUpload, ObjectHeaders};

use super::cluster::{Cluster, Pieces, Setup, pattern, read};

const MIB: usize = 1024 * 1024;

/// Creates and completes a multipart upload with parts of the given lengths. The resulting object contains
/// the bytes of `pattern`.
pub(crate) async fn upload(cluster: &Cluster, key: &str, lens: &[usize]) -> UploadId {
    let upload = create_upload(cluster, &cluster.bucket, key).await;
    let bytes = pattern(lens.iter().sum());
    let mut at = 0;
    let mut parts = Vec::new();
    for (index, len) in lens.iter().enumerate() {
        // The part numbers have gaps.
        let number = u16::try_from(index * 3 + 1).unwrap();
        let source = Pieces::of(&bytes[at..at + len]);
        at += len;
        let len = u64::try_from(*len).unwrap();
        parts.push(write_part(cluster, &upload, number, len, source).await);
    }
    let completion = Completion {
        parts,
        ..Completion::default()
    };
    let uploads = cluster.engine.uploads();
    uploads
        .complete(&cluster.bucket, &upload, completion)
        .await
        .unwrap();
    upload.upload
}

/// Stages and commits one part of an upload.
async fn write_part(
    cluster: &Cluster,
    upload: &UploadKey,
    number: u16,
    len: u64,
    source: impl Source,
) -> CompletedPart {
    let engine = &cluster.engine;
    let bucket = &cluster.bucket;
    let target = Target {
        bucket: Arc::clone(bucket),
        key: upload.key.clone(),
    };
    let options = StageOptions {
        part: number,
        ..cluster.options.clone()
    };
    let mut staged = engine.stage(&target, len, source, &options).await.unwrap();
    let committed = engine.commit_part(bucket, upload, number, &mut staged);
    CompletedPart {
        number,
        etag: committed.await.unwrap().value.etag,
        checksum: None,
    }
}

pub(crate) async fn create_upload(
    cluster: &Cluster,
    bucket: &Arc<BucketEntry>,
    key: &str,
) -> UploadKey {
    let key = ObjectKey::parse(key).unwrap();
    let new = NewUpload {
        settings: cairn_types::settings::ObjectSettings::default(),
        initiator: None,
        headers: cluster.headers(),
        checksum: None,
        ..NewUpload::default()
    };
    let uploads = cluster.engine.uploads();
    let created = uploads.create(bucket, &key, &new).await;
    UploadKey {
        bucket: bucket.bucket,
        key,
        upload: created.unwrap().value.upload,
    }
}

fn from(cluster: &Cluster, version: cairn_types::object::ObjectVersion) -> CopyFrom {
    CopyFrom {
        bucket: Arc::clone(&cluster.bucket),
        version,
        range: None,
        key: cluster.key().cloned(),
    }
}

#[tokio::test]
async fn range_may_span_the_parts_of_a_multipart_object() {
    let cluster = Cluster::start(Setup {
        cell_len: 1 << 20,
        ..Setup::default()
    })
    .await;
    let lens = [5 * MIB, 6 * MIB + 7, 5 * MIB, 1000];
    upload(&cluster, "key", &lens).await;
    let bytes = pattern(lens.iter().sum());
    assert!(cluster.get("key").await.unwrap() == bytes);
    let len = u64::try_from(bytes.len()).unwrap();
    let second_part = 5 * 1024 * 1024;
    for (start, end) in [
        (0, 1),
        (second_part - 1, second_part + 1),
        (second_part + 100, second_part + 200),
        (second_part - 10, len - 500),
        (len - 1001, len),
        (len - 10, len),
    ] {
        let range = usize::try_from(start).unwrap()..usize::try_from(end).unwrap();
        let got = cluster.get_range("key", start, end).await.unwrap();
        assert!(got == bytes[range], "{start}..{end}");
    }
}

#[tokio::test]
async fn parts_that_came_with_the_version_are_not_looked_up_again() {
    let cluster = Cluster::start(Setup {
        cell_len: 1 << 20,
        ..Setup::default()
    })
    .await;
    upload(&cluster, "key", &[5 * MIB, 10]).await;
    let bytes = pattern(5 * MIB + 10);
    let key = ObjectKey::parse("key").unwrap();
    let objects = cluster.engine.objects();
    let start = 5 * MIB - 10;
    for (requested, is_complete) in [
        (RequestedBytes::Part(1), false),
        (RequestedBytes::Part(2), false),
        (RequestedBytes::Suffix(20), true),
    ] {
        let record = objects.get_with_parts(&cluster.bucket, &key, None, requested);
        let record = record.await.unwrap().value;
        cluster.metadata.set_unavailable(is_complete);
        let range = start as u64..record.len;
        let download = cluster.engine.get(&cluster.bucket, &record, range, None);
        assert_eq!(read(download.await.unwrap()).await.unwrap(), bytes[start..]);
    }
}

#[tokio::test]
async fn read_of_a_multipart_object_that_was_replaced_is_superseded() {
    let cluster = Cluster::start(Setup {
        cell_len: 1 << 20,
        ..Setup::default()
    })
    .await;
    upload(&cluster, "key", &[5 * MIB, 10]).await;
    let record = cluster.record("key").await;
    cluster.put("key", b"newer").await.unwrap();
    soon("the parts are removed", async || {
        cluster.put("other", b"other").await.unwrap();
        let download = cluster
            .engine
            .get(&cluster.bucket, &record, 0..record.len, cluster.key())
            .await;
        matches!(download, Err(ReadError::Superseded))
    })
    .await;
}

#[tokio::test]
async fn copy_has_the_bytes_of_the_original_and_its_own_shards() {
    let cluster = Cluster::start(Setup::default()).await;
    let bytes = pattern(800_000);
    cluster.put("original", &bytes).await.unwrap();
    let original = from(&cluster, cluster.record("original").await);
    let metadata = ObjectMetadata::from(ObjectHeaders {
        content_type: Some("text/plain".to_owned()),
        ..ObjectHeaders::default()
    });
    let source = cluster.engine.copy_source(&original).await.unwrap();
    let options = (&metadata, &WriteCondition::Always);
    let copy = cluster.write_with("copy", source.len(), source, options);
    let committed = copy.await.unwrap();
    assert_eq!(committed.etag, original.version.etag);
    assert_eq!(cluster.record("copy").await.headers, metadata.headers);
    assert_ne!(
        cluster.blob_of("copy").await.0,
        cluster.blob_of("original").await.0
    );

    let key = ObjectKey::parse("original").unwrap();
    let deletion = cluster.engine.delete(&cluster.bucket, &[key.into()]).await;
    deletion.unwrap();
    assert!(cluster.get("copy").await.unwrap() == bytes);
}

#[tokio::test]
async fn copy_of_a_small_object_is_inline_and_keeps_its_checksum() {
    let cluster = Cluster::start(Setup::default()).await;
    let mut source = Pieces::of(b"bytes");
    source.declared.checksum = Some(ObjectChecksum {
        checksum: Checksum::new(ChecksumAlgorithm::Crc32, &[1, 2, 3, 4]).unwrap(),
        kind: ChecksumKind::FullObject,
    });
    let declared = source.declared.checksum.clone();
    let write = cluster.write("original", 5, source);
    assert_eq!(write.await.unwrap().checksum, declared);

    let mut original = from(&cluster, cluster.record("original").await);
    let copy = cluster.copy(&original, "copy");
    assert_eq!(copy.await.unwrap().checksum, declared);
    let record = cluster.record("copy").await;
    assert!(matches!(record.content, Content::Inline(bytes) if bytes == "bytes"));

    original.range = Some(1..3);
    let copy = cluster.copy(&original, "copy");
    assert_eq!(copy.await.unwrap().checksum, None);
    assert_eq!(cluster.get("copy").await.unwrap(), b"yt");
}

#[tokio::test]
async fn object_can_be_copied_onto_itself() {
    let cluster = Cluster::start(Setup::default()).await;
    for len in [10, 500_000] {
        cluster.put("key", &pattern(len)).await.unwrap();
        let original = from(&cluster, cluster.record("key").await);
        cluster.copy(&original, "key").await.unwrap();
        assert!(cluster.get("key").await.unwrap() == pattern(len));
    }
}

#[tokio::test]
async fn parts_can_be_copied_from_ranges_of_an_object() {
    let cluster = Cluster::start(Setup {
        cell_len: 1 << 20,
        ..Setup::default()
    })
    .await;
    let bytes = pattern(12 * MIB);
    cluster.put("original", &bytes).await.unwrap();
    let upload = create_upload(&cluster, &cluster.bucket, "key").await;
    let uploads = cluster.engine.uploads();
    let mut original = from(&cluster, cluster.record("original").await);
    let six = 6 * 1024 * 1024;
    let mut parts = Vec::new();
    for (number, range) in [(1, six..2 * six), (2, 0..six)] {
        original.range = Some(range);
        let source = cluster.engine.copy_source(&original).await.unwrap();
        let len = source.len();
        parts.push(write_part(&cluster, &upload, number, len, source).await);
    }
    let completion = Completion {
        parts,
        ..Completion::default()
    };
    let completed = uploads.complete(&cluster.bucket, &upload, completion);
    completed.await.unwrap();
    let record = cluster.record("key").await;
    let download = cluster
        .engine
        .get(&cluster.bucket, &record, 0..record.len, cluster.key());
    let got = read(download.await.unwrap()).await.unwrap();
    assert!(got[..6 * MIB] == bytes[6 * MIB..] && got[6 * MIB..] == bytes[..6 * MIB]);
}

/// A copy reserves memory for reading and for writing. If copies reserved the two in different orders, they
/// could wait for each other forever.
#[tokio::test]
async fn concurrent_copies_never_wait_for_each_other_for_ever() {
    let mut setup = Setup::default();
    setup.config.budget_bytes = 1_000_000;
    setup.config.budget_timeout = std::time::Duration::from_secs(30);
    let cluster = Cluster::start(setup).await;
    let bytes = pattern(900_000);
    cluster.put("original", &bytes).await.unwrap();
    let original = from(&cluster, cluster.record("original").await);
    let keys: Vec<_> = (0..10).map(|at| format!("copy-{at}")).collect();
    let copies = keys.iter().map(|key| cluster.copy(&original, key));
    let all = futures::future::join_all(copies);
    let done = tokio::time::timeout(std::time::Duration::from_secs(20), all).await;
    for copy in done.expect("the copies do not block each other") {
        copy.unwrap();
    }
    for key in &keys {
        assert!(cluster.get(key).await.unwrap() == bytes);
    }
}
