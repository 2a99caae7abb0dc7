//! Reads of objects: ranges, damaged and unavailable disks, hedging, concurrent overwrites.

use std::time::Duration;

use cairn_engine::ReadError;
use cairn_testkit::wait::soon;
use cairn_types::encryption::EncryptionMode;
use cairn_types::object::Content;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

use super::cluster::{Cluster, Setup, disk, pattern, read};
use super::disks::DiskFault;

/// Object lengths around the boundaries of cells (64 KiB) and stripes (4 data cells).
const LENGTHS: [usize; 9] = [
    16_385, 65_535, 65_536, 65_537, 262_143, 262_144, 262_145, 262_208, 1_500_000,
];

#[tokio::test]
async fn every_profile_returns_the_written_bytes_for_all_lengths() {
    for profile in ["1+0", "1+1", "2+1", "2+2", "4+2", "8+4"] {
        let cluster = Cluster::start(Setup {
            profile,
            ..Setup::default()
        })
        .await;
        for len in LENGTHS {
            let bytes = pattern(len);
            cluster.put("key", &bytes).await.unwrap();
            assert!(
                cluster.get("key").await.unwrap() == bytes,
                "{profile} {len}"
            );
            assert!(matches!(
                cluster.record("key").await.content,
                Content::Extents(_)
            ));
        }
        assert_eq!(cluster.counter("cairn_engine_degraded_reads_total"), 0);
    }
}

#[tokio::test]
async fn any_range_is_correct_with_and_without_unavailable_disks() {
    let cluster = Cluster::start(Setup::default()).await;
    let bytes = pattern(700_000);
    cluster.put("large", &bytes).await.unwrap();
    cluster.put("small", &bytes[..1000]).await.unwrap();
    let check = async |key: &str, len: u64| {
        let mut runner = TestRunner::deterministic();
        for _ in 0..60 {
            let bounds = (0..=len, 0..=len).new_tree(&mut runner).unwrap().current();
            let start = bounds.0.min(bounds.1);
            let end = bounds.0.max(bounds.1);
            let expected = &bytes[usize::try_from(start).unwrap()..usize::try_from(end).unwrap()];
            let got = cluster.get_range(key, start, end).await.unwrap();
            assert!(got == expected, "{key} {start}..{end}");
        }
    };
    check("small", 1000).await;
    check("large", 700_000).await;
    for shard in [0, 3] {
        let unavailable = DiskFault {
            is_unavailable: true,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(shard), unavailable);
    }
    check("large", 700_000).await;
    assert!(cluster.counter("cairn_engine_degraded_reads_total") > 0);
}

#[tokio::test]
async fn range_beyond_the_end_is_rejected() {
    let cluster = Cluster::start(Setup::default()).await;
    cluster.put("key", b"0123456789").await.unwrap();
    let error = cluster.get_range("key", 3, 11).await.unwrap_err();
    assert!(matches!(
        error,
        ReadError::Range {
            start: 3,
            end: 11,
            len: 10
        }
    ));
    assert_eq!(cluster.get_range("key", 10, 10).await.unwrap(), b"");
}

#[tokio::test]
async fn m_lost_or_damaged_shards_are_decoded_from_the_others() {
    // An encrypted stripe is read twice, and the first attempt decodes the lost cell too. So do up to three reads
    // ahead, which are dropped when the second stripe fails to decrypt.
    for (skips_verification, encryption, decoded_cells) in [
        (false, None, 8..=8),
        (true, None, 8..=8),
        (false, Some(EncryptionMode::S3), 13..=15),
        (true, Some(EncryptionMode::S3), 13..=15),
    ] {
        let cluster = Cluster::start(Setup {
            has_remote_disks: skips_verification,
            encryption,
            ..Setup::default()
        })
        .await;
        let bytes = pattern(1_000_000);
        cluster.put("key", &bytes).await.unwrap();
        let (blob, _) = cluster.blob_of("key").await;
        let damaged = DiskFault {
            skips_verification,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(1), damaged);
        cluster.disks.damage(disk(1), blob, 12_345);
        cluster.disks.lose(disk(2), blob);
        assert!(cluster.get("key").await.unwrap() == bytes);
        // Each of the four stripes lacks two data cells.
        let decoded = cluster.counter("cairn_engine_degraded_reads_total");
        assert!(decoded_cells.contains(&decoded), "{decoded}");
    }
}

#[tokio::test]
async fn more_than_m_damaged_shards_cause_an_error_and_never_wrong_bytes() {
    let cluster = Cluster::start(Setup::remote()).await;
    let bytes = pattern(1_000_000);
    cluster.put("key", &bytes).await.unwrap();
    let (blob, _) = cluster.blob_of("key").await;
    for shard in [0, 2, 5] {
        let damaged = DiskFault {
            skips_verification: true,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(shard), damaged);
        cluster.disks.damage(disk(shard), blob, 77);
    }
    let error = cluster.get("key").await.unwrap_err();
    assert!(
        matches!(error, ReadError::Stripe { stripe: 0, .. }),
        "{error:?}"
    );
    // A range without damaged cells is still readable.
    let whole_cells = cluster.get_range("key", 65_536, 2 * 65_536).await.unwrap();
    assert!(whole_cells == bytes[65_536..2 * 65_536]);
}

#[tokio::test]
async fn read_waits_for_unavailable_disks_until_the_disk_timeout() {
    let mut setup = Setup::default();
    setup.config.disk_timeout = Duration::from_millis(400);
    let cluster = Cluster::start(setup.clone()).await;
    cluster.put("key", &pattern(1_000_000)).await.unwrap();
    set_unavailable(&cluster, [0, 1, 2, 3], true);
    let before = cluster.disks.request_count();
    let error = cluster.get("key").await.unwrap_err();
    assert!(
        matches!(
            error,
            ReadError::Stripe {
                may_recover: true,
                ..
            }
        ),
        "{error:?}"
    );
    let requests = cluster.disks.request_count() - before;
    assert!(
        requests > 4 * 6,
        "unavailable disks are tried more than once for each stripe"
    );

    setup.config.disk_timeout = Duration::from_mins(1);
    let cluster = Cluster::start(setup).await;
    let bytes = pattern(1_000_000);
    cluster.put("key", &bytes).await.unwrap();
    let (blob, _) = cluster.blob_of("key").await;
    set_unavailable(&cluster, [0, 1, 2, 3], true);
    let before = cluster.disks.request_count();
    let back = async {
        soon("every disk has received a request", async || {
            cluster.disks.request_count() >= before + 12
        })
        .await;
        // One disk has lost its shard and is not tried again.
        cluster.disks.lose(disk(2), blob);
        set_unavailable(&cluster, [0, 1, 2, 3], false);
    };
    let (read, ()) = futures::join!(cluster.get("key"), back);
    assert!(read.unwrap() == bytes);

    // With too many lost shards, waiting for the unavailable disk is pointless.
    cluster.disks.lose(disk(3), blob);
    cluster.disks.lose(disk(4), blob);
    set_unavailable(&cluster, [0], true);
    let error = tokio::time::timeout(Duration::from_secs(30), cluster.get("key"));
    let error = error.await.expect("the read fails at once").unwrap_err();
    assert!(
        matches!(
            error,
            ReadError::Stripe {
                may_recover: false,
                ..
            }
        ),
        "{error:?}"
    );
}

fn set_unavailable(cluster: &Cluster, shards: impl IntoIterator<Item = u8>, is_unavailable: bool) {
    for shard in shards {
        let fault = DiskFault {
            is_unavailable,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(shard), fault);
    }
}

#[tokio::test]
async fn failed_download_never_ends_as_if_it_were_complete() {
    let mut setup = Setup::default();
    setup.config.read_ahead_bytes = 1;
    let cluster = Cluster::start(setup).await;
    cluster.put("key", &pattern(2_000_000)).await.unwrap();
    let (blob, _) = cluster.blob_of("key").await;
    let record = cluster.record("key").await;
    let download = cluster
        .engine
        .get(&cluster.bucket, &record, 0..record.len, cluster.key());
    let mut download = download.await.unwrap();
    for shard in [0, 2, 5] {
        cluster.disks.damage(disk(shard), blob, 77);
    }
    let mut len = 0;
    let error = loop {
        match download.next().await {
            Ok(piece) => len += piece.expect("the download must not end").len(),
            Err(error) => break error,
        }
    };
    assert!(len > 0 && matches!(error, ReadError::Stripe { .. }));
    for _ in 0..3 {
        assert!(download.next().await.is_err());
    }
}

#[tokio::test]
async fn flipped_bit_in_any_shard_never_reaches_the_reader() {
    let cluster = Cluster::start(Setup::remote()).await;
    let bytes = pattern(300_000);
    cluster.put("key", &bytes).await.unwrap();
    let (blob, _) = cluster.blob_of("key").await;
    for bit in (0..40).map(|at| at * 13_109) {
        let disk = disk(u8::try_from(bit % 6).unwrap());
        let damaged = DiskFault {
            skips_verification: true,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk, damaged);
        cluster.disks.damage(disk, blob, bit);
        assert!(cluster.get("key").await.unwrap() == bytes, "bit {bit}");
        // Flips the bit back.
        cluster.disks.damage(disk, blob, bit);
    }
}

#[tokio::test]
async fn late_cell_is_decoded_from_others() {
    let mut setup = Setup::default();
    setup.config.hedge_after = (Duration::from_millis(20), Duration::from_millis(40));
    let cluster = Cluster::start(setup).await;
    let bytes = pattern(500_000);
    cluster.put("key", &bytes).await.unwrap();
    let slow = DiskFault {
        read_delay: Duration::from_mins(1),
        ..DiskFault::default()
    };
    cluster.disks.set_fault(disk(3), slow);
    let reading = cluster.get("key");
    let got = tokio::time::timeout(Duration::from_secs(5), reading).await;
    assert!(
        got.expect("the read does not wait for the slow disk")
            .unwrap()
            == bytes
    );
    assert!(cluster.counter("cairn_engine_hedged_reads_total") > 0);
    assert!(cluster.counter("cairn_engine_degraded_reads_total") > 0);
}

#[tokio::test]
async fn hanging_disk_is_avoided_but_disks_that_hang_together_are_not() {
    let mut setup = Setup::default();
    setup.config.hedge_after = (Duration::from_millis(20), Duration::from_millis(40));
    let cluster = Cluster::start(setup).await;
    let bytes = pattern(4 * 65_536);
    cluster.put("key", &bytes).await.unwrap();
    let delay = |shard, read_delay| {
        let fault = DiskFault {
            read_delay,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(shard), fault);
    };
    let forty_reads = async || {
        for got in futures::future::join_all((0..40).map(|_| cluster.get("key"))).await {
            assert!(got.unwrap() == bytes);
        }
    };
    for shard in 0..4 {
        delay(shard, Duration::from_millis(500));
    }
    forty_reads().await;
    for shard in 0..4 {
        assert!(cluster.shards.is_readable(disk(shard)));
        delay(shard, Duration::ZERO);
    }

    delay(3, Duration::from_mins(1));
    soon("the hanging disk is avoided", async || {
        forty_reads().await;
        !cluster.shards.is_readable(disk(3))
    })
    .await;
}

#[tokio::test]
async fn encrypted_object_of_short_cells_is_delivered_in_one_buffer() {
    let cluster = Cluster::start(Setup::encrypted()).await;
    let bytes = pattern(128 * 1024);
    cluster.put("key", &bytes).await.unwrap();
    let record = cluster.record("key").await;
    let download = cluster
        .engine
        .get(&cluster.bucket, &record, 0..record.len, cluster.key());
    assert!(download.await.unwrap().next().await.unwrap().unwrap() == bytes);
}

#[tokio::test]
async fn download_survives_the_replacement_of_the_object() {
    let mut setup = Setup::default();
    setup.config.read_ahead_bytes = 1;
    setup.config.pin_after = Duration::from_millis(20);
    Box::pin(assert_download_survives_replacement(setup)).await;
}

#[tokio::test]
async fn download_survives_the_replacement_on_nodes_with_a_short_grace() {
    let mut setup = Setup::default();
    setup.config.read_ahead_bytes = 1;
    setup.config.pin_after = Duration::from_hours(1);
    setup.read_grace = Some(Duration::from_millis(60));
    Box::pin(assert_download_survives_replacement(setup)).await;
}

async fn assert_download_survives_replacement(setup: Setup) {
    let cluster = Cluster::start(setup).await;
    let bytes = pattern(2_000_000);
    cluster.put("key", &bytes).await.unwrap();
    let record = cluster.record("key").await;
    let download = cluster
        .engine
        .get(&cluster.bucket, &record, 0..record.len, cluster.key());
    let download = download.await.unwrap();
    cluster.put("key", b"other").await.unwrap();
    soon("the blob is pinned on all disks", async || {
        cluster.disks.pin_count() == 6
    })
    .await;
    assert!(read(download).await.unwrap() == bytes);
    assert_eq!(cluster.get("key").await.unwrap(), b"other");
}

#[tokio::test]
async fn dropped_download_returns_its_memory() {
    let cluster = Cluster::start(Setup::default()).await;
    cluster.put("key", &pattern(3_000_000)).await.unwrap();
    let record = cluster.record("key").await;
    let download = cluster
        .engine
        .get(&cluster.bucket, &record, 0..record.len, cluster.key());
    let mut download = download.await.unwrap();
    let first = download.next().await.unwrap().unwrap();
    let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
    assert!(used.get() > 0);
    drop(download);
    drop(first);
    soon("the memory is returned", async || used.get() == 0).await;
}

#[tokio::test]
async fn reads_share_a_small_budget_one_stripe_at_a_time() {
    let mut setup = Setup::default();
    // Half of the budget is for stripes: a little more than one stripe of 4 cells.
    setup.config.budget_bytes = 600_000;
    setup.config.budget_timeout = Duration::from_secs(30);
    let cluster = Cluster::start(setup).await;
    let bytes = pattern(1_500_000);
    cluster.put("key", &bytes).await.unwrap();
    let reads = (0..6).map(|_| cluster.get("key"));
    for got in futures::future::join_all(reads).await {
        assert!(got.unwrap() == bytes);
    }
}
