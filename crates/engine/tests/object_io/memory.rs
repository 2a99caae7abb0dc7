//! Tests of memory use and of the number of disk reads while clients or disks are slow.

use std::sync::Arc;
use std::time::Duration;

use cairn_engine::CopyFrom;
use cairn_testkit::wait::soon;
use cairn_types::object::Content;

use super::cluster::{Cluster, Setup, disk, pattern};
use super::disks::DiskFault;

const CELL: usize = 64 * 1024;

fn slow(read_delay: Duration) -> DiskFault {
    DiskFault {
        read_delay,
        ..DiskFault::default()
    }
}

fn used(cluster: &Cluster) -> i64 {
    let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
    used.get()
}

fn bytes(len: usize) -> i64 {
    i64::try_from(len).unwrap()
}

#[tokio::test]
async fn slow_readers_do_not_block_other_requests() {
    let mut setup = Setup {
        cell_len: 256 * 1024,
        ..Setup::default()
    };
    setup.config.budget_bytes = 64 * 1024 * 1024;
    setup.config.budget_timeout = Duration::from_secs(5);
    let cluster = Cluster::start(setup).await;
    let large = pattern(12_000_000);
    cluster.put("large", &large).await.unwrap();
    let record = cluster.record("large").await;
    let downloads = (0..60).map(|_| async {
        let download = cluster
            .engine
            .get(&cluster.bucket, &record, 0..record.len, cluster.key());
        let mut download = download.await.unwrap();
        let first = download.next().await.unwrap().unwrap();
        (download, first)
    });
    let slow = futures::future::join_all(downloads).await;
    for _ in 0..3 {
        cluster.put("other", &large[..5_000_000]).await.unwrap();
        assert!(cluster.get("other").await.unwrap() == large[..5_000_000]);
    }
    // The slow clients receive everything in the end.
    for (at, (mut download, first)) in slow.into_iter().enumerate() {
        if at % 20 != 0 {
            continue;
        }
        let mut got = first.to_vec();
        drop(first);
        while let Some(piece) = download.next().await.unwrap() {
            got.extend_from_slice(&piece);
        }
        assert!(got == large);
    }
    soon("all memory is returned", async || used(&cluster) == 0).await;
}

#[tokio::test]
async fn few_reads_are_hedged_when_all_disks_are_slow() {
    let mut setup = Setup {
        profile: "8+4",
        ..Setup::default()
    };
    setup.config.hedge_after = (Duration::from_millis(5), Duration::from_millis(10));
    let cluster = Cluster::start(setup).await;
    cluster.put("key", &pattern(8 * CELL)).await.unwrap();
    for shard in 0..12 {
        cluster
            .disks
            .set_fault(disk(shard), slow(Duration::from_millis(60)));
    }
    let many = async |count: u64| {
        let before = cluster.disks.request_count();
        let reads = (0..count).map(|at| {
            let start = at % 8 * 65_536;
            cluster.get_range("key", start, start + 1_000)
        });
        for read in futures::future::join_all(reads).await {
            read.unwrap();
        }
        cluster.disks.request_count() - before
    };
    // Reads until the client has marked the disks as slow and has used up its saved hedge tokens.
    soon("the data disks count as slow", async || {
        many(50).await;
        !(0..8).any(|shard| cluster.shards.is_readable(disk(shard)))
    })
    .await;
    for _ in 0..3 {
        many(50).await;
    }
    let reads = many(200).await;
    assert!(reads <= 200 + 20 + 8, "{reads} reads of disks for 200");
    assert!(cluster.counter("cairn_engine_withheld_hedges_total") > 0);
}

#[tokio::test]
async fn background_read_is_not_hedged_and_takes_no_memory_of_clients() {
    let mut setup = Setup::default();
    setup.config.hedge_after = (Duration::from_millis(2), Duration::from_millis(4));
    let cluster = Cluster::start(setup).await;
    let body = pattern(32 * CELL);
    cluster.put("key", &body).await.unwrap();
    soon("the write has returned its memory", async || {
        used(&cluster) == 0
    })
    .await;
    let Content::Extents(extents) = cluster.record("key").await.content else {
        panic!("the object is inline");
    };
    cluster
        .disks
        .set_fault(disk(0), slow(Duration::from_millis(30)));

    let reader = cluster.engine.read_blob(extents.first().unwrap()).await;
    let mut reader = reader.unwrap();
    let mut bytes = Vec::new();
    while let Some(piece) = reader.next().await.unwrap() {
        assert_eq!(used(&cluster), 0);
        bytes.extend_from_slice(&piece);
    }

    assert!(bytes == body);
    assert_eq!(cluster.counter("cairn_engine_hedged_reads_total"), 0);
    assert!(cluster.shards.is_readable(disk(0)));
}

#[tokio::test]
async fn degraded_read_reserves_memory_for_all_its_cells() {
    let cluster = Cluster::start(Setup {
        profile: "8+4",
        ..Setup::default()
    })
    .await;
    let object = pattern(8 * CELL);
    cluster.put("key", &object).await.unwrap();
    soon("all memory is returned", async || used(&cluster) == 0).await;
    let unavailable = DiskFault {
        is_unavailable: true,
        ..DiskFault::default()
    };
    cluster.disks.set_fault(disk(0), unavailable);
    for shard in 1..12 {
        cluster
            .disks
            .set_fault(disk(shard), slow(Duration::from_millis(300)));
    }
    let before = cluster.disks.request_count();
    let reading = cluster.get_range("key", 0, 1_000);
    let watching = async {
        soon("eight other cells are requested", async || {
            cluster.disks.request_count() >= before + 9
        })
        .await;
        used(&cluster)
    };
    let (got, most) = tokio::join!(reading, watching);
    assert!(got.unwrap() == object[..1_000]);
    assert!(most >= bytes(9 * CELL), "{most} bytes reserved");
    soon("all memory is returned", async || used(&cluster) == 0).await;
}

#[tokio::test]
async fn degraded_reads_larger_than_the_budget_run_one_after_the_other() {
    let mut setup = Setup {
        profile: "8+4",
        ..Setup::default()
    };
    setup.config.budget_bytes = 600_000;
    let cluster = Cluster::start(setup).await;
    let object = pattern(20 * CELL);
    cluster.put("key", &object).await.unwrap();
    let (blob, _) = cluster.blob_of("key").await;
    for shard in [1, 3, 6] {
        cluster.disks.lose(disk(shard), blob);
    }
    let reads = futures::future::join_all((0..10).map(|_| cluster.get("key")));
    let reads = tokio::time::timeout(Duration::from_secs(30), reads).await;
    for got in reads.expect("no read waits for ever") {
        assert!(got.unwrap() == object);
    }
    soon("all memory is returned", async || used(&cluster) == 0).await;
}

#[tokio::test]
async fn copy_reserves_memory_for_reading_and_writing() {
    let cluster = Cluster::start(Setup::default()).await;
    let object = pattern(4 * CELL);
    cluster.put("original", &object).await.unwrap();
    soon("all memory is returned", async || used(&cluster) == 0).await;
    let original = CopyFrom {
        bucket: Arc::clone(&cluster.bucket),
        version: cluster.record("original").await,
        range: None,
        key: cluster.key().cloned(),
    };
    for shard in 0..6 {
        cluster
            .disks
            .set_fault(disk(shard), slow(Duration::from_millis(300)));
    }
    let before = cluster.disks.request_count();
    let copying = cluster.copy(&original, "copy");
    let watching = async {
        soon("the copy has started to read", async || {
            cluster.disks.request_count() >= before + 4
        })
        .await;
        used(&cluster)
    };
    let (copied, most) = tokio::join!(copying, watching);
    copied.unwrap();
    assert!(most >= bytes(2 * 4 * CELL), "{most} bytes reserved");
    assert!(cluster.get("copy").await.unwrap() == object);
    soon("all memory is returned", async || used(&cluster) == 0).await;
}
