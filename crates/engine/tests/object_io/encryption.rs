//! Encrypted bodies: all layouts read back, and nothing but the written bytes is ever returned.

use cairn_cluster_client::MutateError;
use cairn_crypto::DataKey;
use cairn_engine::{CopyFrom, ObjectMetadata, ReadError, StageError, StageOptions};
use cairn_testkit::wait::soon;
use cairn_types::encryption::{
    EncryptionMode, KmsParameters, PACKAGE_PLAIN_LEN as PACKAGE, encrypted_len,
};
use cairn_types::etag::ETag;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{WriteCondition, extents};
use cairn_types::object::{Content, ObjectVersion};

use super::cluster::{Cluster, Pieces, Setup, WriteError, disk, pattern, read};
use super::copies::{create_upload, upload};
use super::disks::DiskFault;
use super::puts::md5;

const MIB: usize = 1 << 20;

async fn start(profile: &'static str, cell_len: u32) -> Cluster {
    Cluster::start(Setup {
        profile,
        cell_len,
        ..Setup::encrypted()
    })
    .await
}

async fn assert_range(cluster: &Cluster, bytes: &[u8], start: usize, end: usize) {
    let got = cluster.get_range("key", start as u64, end as u64).await;
    assert!(
        got.unwrap() == bytes[start..end],
        "{start}..{end} of {}",
        bytes.len()
    );
}

async fn get_with(
    cluster: &Cluster,
    record: &ObjectVersion,
    key: Option<&DataKey>,
) -> Result<Vec<u8>, ReadError> {
    read(
        cluster
            .engine
            .get(&cluster.bucket, record, 0..record.len, key)
            .await?,
    )
    .await
}

#[tokio::test]
async fn bodies_of_known_and_unknown_length_read_back_with_any_cell_length() {
    let lens = [
        0,
        1,
        16_384,
        16_385,
        PACKAGE,
        PACKAGE + 1,
        200_064 - 4 * 32,
        4 * PACKAGE - 1,
        4 * PACKAGE,
        4 * PACKAGE + 1,
        700_001,
    ];
    for (profile, cell_len) in [
        ("4+2", 1 << 16),
        ("4+2", 1 << 20),
        ("2+1", 100_032),
        ("1+1", 4_160),
    ] {
        let cluster = start(profile, cell_len).await;
        for (len, is_declared) in lens.into_iter().flat_map(|len| [(len, true), (len, false)]) {
            let bytes = pattern(len);
            let declared = is_declared.then_some(len as u64);
            cluster
                .write("key", declared, Pieces::of(&bytes))
                .await
                .unwrap();
            let record = cluster.record("key").await;
            assert_eq!(record.etag, ETag::from_md5(md5(&bytes)));
            assert_eq!(matches!(record.content, Content::Inline(_)), len <= 16_384);
            let stored = cluster.get_stored(&record).await.unwrap();
            assert_eq!(stored.len() as u64, encrypted_len(len as u64));
            assert!(len < 16 || stored[16..32] != bytes[..16]);
            assert_range(&cluster, &bytes, 0, len).await;
            assert_range(&cluster, &bytes, len / 3, len - len / 5).await;
        }
        let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
        soon("all memory is returned", async || used.get() == 0).await;
    }
}

#[tokio::test]
async fn package_numbers_continue_in_the_next_blob() {
    let cluster = start("1+0", 64).await;
    let bytes = pattern(MIB + 1_000);
    for declared in [Some(bytes.len() as u64), None] {
        cluster
            .write("key", declared, Pieces::of(&bytes))
            .await
            .unwrap();
        assert_range(&cluster, &bytes, 16 * PACKAGE - 1, bytes.len()).await;
        let mut record = cluster.record("key").await;
        let [first, second] = extents(&record.content) else {
            panic!("not two blobs")
        };
        record.content = Content::Extents(vec![second.clone(), first.clone()]);
        let swapped = get_with(&cluster, &record, cluster.key()).await;
        assert!(matches!(swapped, Err(ReadError::Decrypt(_))));
    }
}

#[tokio::test]
async fn ranges_and_copies_cross_packages_and_parts_with_two_disks_down() {
    let mut cluster = start("4+2", 1 << 20).await;
    let lens = [5 * MIB + 1, 5 * MIB, 1_000];
    upload(&cluster, "key", &lens).await;
    let bytes = pattern(lens.iter().sum());
    for shard in [0, 2] {
        cluster.disks.set_fault(
            disk(shard),
            DiskFault {
                is_unavailable: true,
                ..DiskFault::default()
            },
        );
    }
    for border in [
        PACKAGE,
        16 * PACKAGE,
        64 * PACKAGE,
        lens[0],
        lens[0] + lens[1],
    ] {
        for (before, after) in [(1, 0), (0, 1), (PACKAGE, 999)] {
            assert_range(&cluster, &bytes, border - before, border + after).await;
        }
    }
    let from = CopyFrom {
        bucket: cluster.bucket.clone(),
        version: cluster.record("key").await,
        range: Some(7..bytes.len() as u64),
        key: cluster.key().cloned(),
    };
    cluster.options.encryption.as_mut().unwrap().0 = DataKey::generate();
    cluster.copy(&from, "copy").await.unwrap();
    assert!(cluster.get("copy").await.unwrap() == bytes[7..]);
}

#[tokio::test]
async fn blob_is_encrypted_again_for_a_retry() {
    let cluster = start("4+2", 1 << 16).await;
    for shard in [1, 3] {
        cluster.disks.set_fault(
            disk(shard),
            DiskFault {
                is_unavailable: true,
                ..DiskFault::default()
            },
        );
    }
    let bytes = pattern(200_000);
    let committed = cluster.put("key", &bytes).await.unwrap();
    assert_eq!(committed.etag, ETag::from_md5(md5(&bytes)));
    assert_range(&cluster, &bytes, 0, bytes.len()).await;
    soon("the first attempt is abandoned", async || {
        cluster.counter("cairn_engine_abandoned_blobs_total") > 0
    })
    .await;
}

#[tokio::test]
async fn body_moves_to_the_group_of_a_recreated_bucket() {
    let cluster = start("4+2", 1 << 16).await;
    let buckets = cluster.engine.buckets();
    let name = &cluster.bucket.name;
    buckets.delete(name).await.unwrap();
    buckets.create(name, "somebody").await.unwrap();
    let bytes = pattern(300_000);
    let committed = cluster.put("key", &bytes).await.unwrap();
    assert_ne!(
        cluster.blob_of("key").await.0.group(),
        cluster.bucket.ranges[0].group
    );
    assert_eq!(committed.etag, ETag::from_md5(md5(&bytes)));
    assert_range(&cluster, &bytes, 0, bytes.len()).await;
}

#[tokio::test]
async fn ciphertext_is_not_served_without_the_right_key_and_record() {
    let cluster = start("4+2", 1 << 16).await;
    for len in [100, 100_000] {
        cluster.put("key", &pattern(len)).await.unwrap();
        let mut record = cluster.record("key").await;
        let keyless = get_with(&cluster, &record, None).await;
        assert!(matches!(keyless, Err(ReadError::KeyRequired)));
        let wrong = get_with(&cluster, &record, Some(&DataKey::generate())).await;
        assert!(matches!(wrong, Err(ReadError::Decrypt(_))));
        record.headers.encryption = None;
        let unmarked = get_with(&cluster, &record, None).await;
        assert!(matches!(unmarked, Err(ReadError::Record { .. })));
    }
}

#[tokio::test]
async fn altered_package_with_valid_frame_hashes_fails_only_the_reads_that_need_it() {
    let cluster = start("4+2", 1 << 16).await;
    let bytes = pattern(4 * PACKAGE);
    cluster.put("key", &bytes).await.unwrap();
    let (blob, _) = cluster.blob_of("key").await;
    cluster.disks.damage(disk(2), blob, 4_000);
    cluster.disks.rehash(disk(2), blob);
    assert!(matches!(
        cluster.get("key").await,
        Err(ReadError::Decrypt(_))
    ));
    assert_range(&cluster, &bytes, 0, 2 * PACKAGE).await;
}

#[tokio::test]
async fn damage_in_cells_that_were_read_ahead_is_replaced_or_ends_the_download() {
    for cell_len in [1 << 16, 100_032] {
        let cluster = start("4+2", cell_len).await;
        let bytes = pattern(2 * MIB);
        cluster.put("key", &bytes).await.unwrap();
        let (blob, _) = cluster.blob_of("key").await;
        // The first read of this range lies behind the damaged cell of its stripe.
        let first = 3 * cell_len as usize + 1_000;
        cluster.disks.damage(disk(1), blob, 4_000);
        assert_range(&cluster, &bytes, first, bytes.len()).await;
        assert_range(&cluster, &bytes, 0, bytes.len()).await;

        cluster.disks.rehash(disk(1), blob);
        let altered = cluster.get_range("key", first as u64, bytes.len() as u64);
        assert!(matches!(altered.await, Err(ReadError::Decrypt(_))));
        let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
        soon("all memory is returned", async || used.get() == 0).await;
    }
}

#[tokio::test]
async fn etag_hides_the_md5_for_kms_and_customer_keys_but_digest_and_length_are_checked() {
    for mode in [
        EncryptionMode::Kms(KmsParameters {
            key_id: "key".to_owned(),
            ..KmsParameters::default()
        }),
        EncryptionMode::Customer,
    ] {
        let cluster = Cluster::start(Setup {
            encryption: Some(mode),
            ..Setup::default()
        })
        .await;
        let bytes = pattern(100_000);
        let put = async |len: u64, md5| {
            let mut source = Pieces::of(&bytes);
            source.declared.md5 = Some(md5);
            cluster.write("key", len, source).await
        };
        let masked = cluster.key().unwrap().mask_md5(md5(&bytes));
        assert_eq!(
            put(100_000, md5(&bytes)).await.unwrap().etag,
            ETag::from_md5(masked)
        );
        let wrong = put(100_000, masked).await;
        assert!(matches!(
            wrong,
            Err(WriteError::Stage(StageError::DigestMismatch { .. }))
        ));
        for len in [99_999, 100_001] {
            let wrong = put(len, md5(&bytes)).await;
            assert!(matches!(
                wrong,
                Err(WriteError::Stage(StageError::Length { .. }))
            ));
        }
    }
}

#[tokio::test]
async fn body_is_committed_only_with_the_encryption_that_it_has() {
    let cluster = start("4+2", 1 << 16).await;
    let engine = &cluster.engine;
    let target = cluster.target("key");
    let (key, sealed) = cluster.options.encryption.clone().unwrap();
    let stage = async |len: usize, options: &StageOptions| {
        engine
            .stage(&target, len as u64, Pieces::of(&pattern(len)), options)
            .await
            .unwrap()
    };
    let commit = async |staged: &mut _, metadata: &ObjectMetadata| {
        Box::pin(engine.commit(&target, staged, metadata, &WriteCondition::Always)).await
    };
    let is_malformed = |error| matches!(error, MutateError::Refused(Refusal::Malformed { .. }));
    let claim = ObjectMetadata::from(cluster.headers());

    let mut encrypted = stage(100, &cluster.options).await;
    assert!(
        commit(&mut encrypted, &ObjectMetadata::default())
            .await
            .is_err_and(is_malformed)
    );
    assert!(!encrypted.set_encryption(&DataKey::generate(), sealed.clone()));
    assert!(encrypted.set_encryption(&key, sealed.clone()));
    let upload = create_upload(&cluster, &cluster.bucket, "key").await;
    let as_part = engine.commit_part(&cluster.bucket, &upload, 1, &mut encrypted);
    assert!(as_part.await.is_err_and(is_malformed));

    for (len, is_inline) in [(100, true), (100_000, false)] {
        let mut plain = stage(len, &StageOptions::default()).await;
        assert!(commit(&mut plain, &claim).await.is_err_and(is_malformed));
        assert_eq!(plain.set_encryption(&key, sealed.clone()), is_inline);
        assert_eq!(commit(&mut plain, &claim).await.is_ok(), is_inline);
    }
    assert_eq!(cluster.get("key").await.unwrap(), pattern(100));
}
