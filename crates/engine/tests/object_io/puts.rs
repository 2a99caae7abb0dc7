//! Writes of objects: quorum, faults of disks, declared lengths and checksums, memory.

use std::time::Duration;

use cairn_cluster_client::shards::ShardHeader;
use cairn_cluster_client::{MutateError, TopologyCache};
use cairn_engine::{ObjectMetadata, StageError};
use cairn_testkit::wait::soon;
use cairn_types::etag::ETag;
use cairn_types::id::{BlobId, Epoch};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::WriteCondition;
use cairn_types::object::Content;
use cairn_types::outcome::Outcome;

use super::cluster::{Cluster, Cut, End, Pieces, Setup, WriteError, disk, pattern};
use super::disks::DiskFault;

pub(crate) fn md5(bytes: &[u8]) -> [u8; 16] {
    use md5::Digest;
    md5::Md5::digest(bytes).into()
}

#[tokio::test]
async fn small_object_takes_one_commit_and_no_shard() {
    let cluster = Cluster::start(Setup::default()).await;
    cluster.metadata.take_log();
    for len in [0, 1, 16 * 1024] {
        let bytes = pattern(len);
        let committed = cluster.put("small", &bytes).await.unwrap();
        assert_eq!(committed.etag, ETag::from_md5(md5(&bytes)));
        assert_eq!(cluster.metadata.take_log(), ["put"]);
        assert_eq!(cluster.get("small").await.unwrap(), bytes);
    }
    assert_eq!(cluster.disks.request_count(), 0);
}

#[tokio::test]
async fn large_object_has_a_shard_on_every_disk_and_the_md5_of_its_bytes() {
    let cluster = Cluster::start(Setup::default()).await;
    let bytes = pattern(1_000_000);
    let committed = cluster.put("large", &bytes).await.unwrap();
    assert_eq!(committed.etag, ETag::from_md5(md5(&bytes)));
    assert_eq!(committed.len, 1_000_000);
    let (blob, missing) = cluster.blob_of("large").await;
    assert_eq!((cluster.disks.holders(blob).len(), missing), (6, vec![]));
    assert_eq!(cluster.get("large").await.unwrap(), bytes);
}

#[tokio::test]
async fn body_of_unknown_length_is_stored_like_one_of_known_length() {
    let cluster = Cluster::start(Setup::default()).await;
    let stripe = 4 * 1024 * 1024;
    for len in [
        0,
        1,
        16 * 1024,
        16 * 1024 + 1,
        300_000,
        stripe - 1,
        stripe,
        stripe + 1,
        2 * stripe + 777,
    ] {
        let bytes = pattern(len);
        let write = cluster.write("open", None, Pieces::of(&bytes));
        let committed = write.await.unwrap();
        assert_eq!(committed.etag, ETag::from_md5(md5(&bytes)));
        assert_eq!(committed.len, u64::try_from(len).unwrap());
        assert!(cluster.get("open").await.unwrap() == bytes, "{len}");
        cluster.put("known", &bytes).await.unwrap();
        let open = cluster.record("open").await;
        let known = cluster.record("known").await;
        match (open.content, known.content) {
            (Content::Inline(open), Content::Inline(known)) => assert_eq!(open, known),
            (Content::Extents(open), Content::Extents(known)) => {
                let shape = |extent: &cairn_types::object::Extent| {
                    (extent.plain_len, extent.stored_len, extent.cell_len)
                };
                let open: Vec<_> = open.iter().map(shape).collect();
                assert_eq!(open, known.iter().map(shape).collect::<Vec<_>>(), "{len}");
            }
            _ => panic!("{len} bytes are stored in two ways"),
        }
    }
}

#[tokio::test]
async fn body_of_unknown_length_that_is_cut_off_creates_no_object() {
    let cluster = Cluster::start(Setup::default()).await;
    for len in [100, 300_000, 5_000_000] {
        let bytes = pattern(len);
        let mut wrong_md5 = Pieces::of(&bytes);
        wrong_md5.declared.md5 = Some([1; 16]);
        for source in [wrong_md5, Pieces::ending(&bytes, End::Cut)] {
            let error = cluster.write("key", None, source).await.unwrap_err();
            assert_eq!(error.outcome(), Outcome::Refused);
            assert!(!cluster.exists("key").await);
        }
    }
}

#[tokio::test]
async fn body_that_differs_from_its_declaration_creates_no_object_and_leaves_no_shards() {
    let cluster = Cluster::start(Setup::default()).await;
    for len in [100, 300_000] {
        let bytes = pattern(len);
        let len = u64::try_from(len).unwrap();
        let mut wrong_md5 = Pieces::of(&bytes);
        wrong_md5.declared.md5 = Some([1; 16]);
        let cases = [
            (wrong_md5, len),
            (Pieces::ending(&bytes, End::Cut), len),
            (Pieces::ending(&bytes, End::Cut), len + 1),
            (Pieces::of(&bytes), len + 1),
            (Pieces::of(&bytes), len - 1),
        ];
        for (at, (source, declared_len)) in cases.into_iter().enumerate() {
            let write = cluster.write("key", declared_len, source);
            let error = write.await.unwrap_err();
            assert_eq!(error.outcome(), Outcome::Refused);
            let is_as_expected = match at {
                0 => matches!(
                    error,
                    WriteError::Stage(StageError::DigestMismatch { computed, .. }) if computed == md5(&bytes)
                ),
                1 | 2 => matches!(error, WriteError::Stage(StageError::Source(Cut))),
                _ => matches!(error, WriteError::Stage(StageError::Length { .. })),
            };
            assert!(is_as_expected, "case {at} of {len}: {error:?}");
            assert!(!cluster.exists("key").await);
        }
    }
    soon("the shards are removed", async || {
        cluster.disks.live_count() == 0
    })
    .await;
    assert!(cluster.metadata.has_received("condemn"));
    assert_eq!(cluster.counter("cairn_engine_abandoned_blobs_total"), 5);
}

#[tokio::test]
async fn body_with_the_declared_md5_is_accepted() {
    let cluster = Cluster::start(Setup::default()).await;
    for len in [10, 200_000] {
        let bytes = pattern(len);
        let mut source = Pieces::of(&bytes);
        source.declared.md5 = Some(md5(&bytes));
        let len = u64::try_from(len).unwrap();
        cluster.write("key", len, source).await.unwrap();
        assert_eq!(cluster.get("key").await.unwrap(), bytes);
    }
}

#[tokio::test]
async fn disconnected_client_leaves_no_object_shards_or_reserved_memory() {
    let cluster = Cluster::start(Setup::default()).await;
    let bytes = pattern(1_000_000);
    let stalled = Pieces::ending(&bytes, End::Stalled);
    let write = cluster.write("key", 1_000_001, stalled);
    let finished = tokio::time::timeout(Duration::from_millis(300), write).await;
    assert!(
        finished.is_err(),
        "the write waits for the rest of the body"
    );

    soon("the blob is condemned", async || {
        cluster.metadata.has_received("condemn")
    })
    .await;
    soon("the shards are removed", async || {
        cluster.disks.live_count() == 0
    })
    .await;
    assert!(!cluster.exists("key").await);
    soon("the memory is returned", async || {
        let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
        used.get() == 0
    })
    .await;
}

#[tokio::test]
async fn shard_of_a_failed_disk_is_recorded_as_missing() {
    let bytes = pattern(2_000_000);
    for (shard, fault) in [
        (
            1,
            DiskFault {
                is_unavailable: true,
                ..DiskFault::default()
            },
        ),
        (
            4,
            DiskFault {
                fails_after: Some(3),
                ..DiskFault::default()
            },
        ),
    ] {
        let cluster = Cluster::start(Setup::default()).await;
        cluster.disks.set_fault(disk(shard), fault);
        cluster.put("key", &bytes).await.unwrap();
        let (blob, missing) = cluster.blob_of("key").await;
        assert_eq!(missing, [shard]);
        assert_eq!(cluster.disks.holders(blob).len(), 5);
        assert!(cluster.get("key").await.unwrap() == bytes);
        assert_eq!(cluster.counter("cairn_engine_left_out_shards_total"), 1);
    }
}

#[tokio::test]
async fn shard_of_a_late_disk_is_recorded_as_missing() {
    for fault in [
        DiskFault {
            never_syncs: true,
            ..DiskFault::default()
        },
        DiskFault {
            stalls_after: Some(2),
            ..DiskFault::default()
        },
    ] {
        // Large enough to fill the queue and the connection window of a stalled disk.
        let cluster = Cluster::start(Setup {
            cell_len: 1 << 20,
            ..Setup::default()
        })
        .await;
        cluster.disks.set_fault(disk(2), fault);
        let bytes = pattern(60_000_000);
        cluster.put("key", &bytes).await.unwrap();
        let (blob, missing) = cluster.blob_of("key").await;
        assert_eq!(missing, [2]);
        assert_eq!(cluster.disks.holders(blob).len(), 5);
        assert!(cluster.get("key").await.unwrap() == bytes);
    }
}

/// Data for a stalled disk fills its connection, which must not block the other disks.
#[tokio::test]
async fn concurrent_writes_finish_without_a_stalled_disk() {
    let mut setup = Setup {
        cell_len: 1 << 20,
        ..Setup::default()
    };
    // A busy machine may need seconds for so many bytes.
    setup.config.stragglers.quorum_timeout = Duration::from_secs(30);
    let cluster = Cluster::start(setup).await;
    let stalled = DiskFault {
        stalls_after: Some(0),
        ..DiskFault::default()
    };
    cluster.disks.set_fault(disk(2), stalled);
    let bytes = pattern(40_000_000);
    let keys: Vec<_> = (0..12).map(|at| format!("key-{at}")).collect();
    let puts = keys.iter().map(|key| cluster.put(key, &bytes));
    for put in futures::future::join_all(puts).await {
        put.unwrap();
    }
    for key in &keys {
        assert_eq!(cluster.blob_of(key).await.1, [2]);
    }
}

#[tokio::test]
async fn nothing_is_sent_to_a_disk_known_to_be_unavailable() {
    let cluster = Cluster::start(Setup::default()).await;
    let unavailable = DiskFault {
        is_unavailable: true,
        ..DiskFault::default()
    };
    cluster.disks.set_fault(disk(0), unavailable);
    cluster.put("first", &pattern(200_000)).await.unwrap();
    let before = cluster.disks.request_count();
    cluster.put("second", &pattern(200_000)).await.unwrap();
    assert_eq!(cluster.disks.request_count() - before, 5);
    assert_eq!(cluster.blob_of("second").await.1, [0]);
}

#[tokio::test]
async fn long_write_goes_around_disks_that_have_just_become_unavailable() {
    let cluster = Cluster::start(Setup::default()).await;
    let bytes = pattern(2_000_000);
    cluster.put("before", &bytes).await.unwrap();
    for shard in [1, 3] {
        let unavailable = DiskFault {
            is_unavailable: true,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(shard), unavailable);
    }
    cluster.put("key", &bytes).await.unwrap();
    assert_eq!(profile_of(&cluster, "key").await, "2+2");
    assert!(cluster.get("key").await.unwrap() == bytes);
}

/// Makes more disks than parity replaces fail during the second stripe of a write, when it can no longer be repeated.
fn fail_three_disks_midway(cluster: &Cluster) {
    for shard in [1, 3, 5] {
        let failing = DiskFault {
            fails_after: Some(1),
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(shard), failing);
    }
}

#[tokio::test]
async fn write_without_quorum_fails_and_leaves_no_object_or_shards() {
    let cluster = Cluster::start(Setup::default()).await;
    fail_three_disks_midway(&cluster);
    let error = cluster.put("key", &pattern(500_000)).await.unwrap_err();
    assert!(
        matches!(error, WriteError::Stage(StageError::Unavailable { .. })),
        "{error:?}"
    );
    let text = format!("{error:?}");
    assert!(text.contains("fewer than the 5 required shards"), "{text}");
    assert_eq!(error.outcome(), Outcome::Refused);
    assert!(!cluster.exists("key").await);

    for shard in [1, 3, 5] {
        cluster.disks.set_fault(disk(shard), DiskFault::default());
    }
    soon("the shards are removed", async || {
        cluster.disks.live_count() == 0
    })
    .await;
    cluster.put("key", &pattern(500_000)).await.unwrap();
}

#[tokio::test]
async fn upload_that_its_sender_aborts_does_not_count_against_the_disk() {
    let cluster = Cluster::start(Setup::default()).await;
    let header = ShardHeader {
        disk: disk(0),
        blob: BlobId::from_bits(1),
        shard: 0,
        epoch: Epoch::new(1),
    };
    let (cells, upload) = cluster.shards.write_shard(header, 1);
    drop(cells);
    assert!(upload.await.is_err());
    assert!(cluster.shards.is_writable(disk(0)));
}

/// Returns the profile of the only blob of an object.
async fn profile_of(cluster: &Cluster, key: &str) -> String {
    let Content::Extents(extents) = cluster.record(key).await.content else {
        panic!("the object is inline");
    };
    assert_eq!(extents.len(), 1);
    extents[0].profile.to_string()
}

#[tokio::test]
async fn without_a_write_quorum_blobs_go_to_one_fallback_group_over_the_live_disks() {
    let cluster = Cluster::start(Setup::default()).await;
    for shard in [1, 3] {
        let unavailable = DiskFault {
            is_unavailable: true,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(shard), unavailable);
    }
    // A blob with a single stripe is still in memory when the disk failures are detected, so the same request
    // retries it.
    let small = pattern(200_000);
    cluster.put("small", &small).await.unwrap();
    assert_eq!(profile_of(&cluster, "small").await, "2+2");
    assert_eq!(cluster.get("small").await.unwrap(), small);

    let large = pattern(1_000_000);
    let keys: Vec<_> = (0..8).map(|at| format!("key-{at}")).collect();
    let puts = keys.iter().map(|key| cluster.put(key, &large));
    for put in futures::future::join_all(puts).await {
        put.unwrap();
    }
    for key in &keys {
        assert_eq!(profile_of(&cluster, key).await, "2+2");
        assert!(cluster.get(key).await.unwrap() == large);
    }
    let topology = TopologyCache::load(cluster.meta.clone()).await.unwrap();
    let layout = topology.current();
    assert_eq!(layout.topology().pools.len(), 2);
    assert_eq!(layout.topology().placement_groups.len(), 2);
    assert_eq!(cluster.counter("cairn_engine_abandoned_blobs_total"), 1);
}

#[tokio::test]
async fn recheck_ends_the_fallback_only_if_the_disks_are_back() {
    let cluster = Cluster::start(Setup::default()).await;
    for (is_unavailable, profile) in [(true, "2+2"), (true, "2+2"), (false, "4+2")] {
        for shard in [1, 3] {
            let fault = DiskFault {
                is_unavailable,
                ..DiskFault::default()
            };
            cluster.disks.set_fault(disk(shard), fault);
        }
        cluster.shards.recheck_unwritable().await;
        cluster.put("key", &pattern(200_000)).await.unwrap();
        assert_eq!(profile_of(&cluster, "key").await, profile);
    }
}

#[tokio::test]
async fn writes_without_a_placement_fail_together_when_the_metadata_is_unavailable() {
    let cluster = Cluster::start(Setup::default()).await;
    fail_three_disks_midway(&cluster);
    // After this failed write, the shard client has marked the disks as unavailable.
    assert!(cluster.put("key", &pattern(500_000)).await.is_err());
    cluster.metadata.set_unavailable(true);
    let bytes = pattern(100_000);
    let keys: Vec<_> = (0..8).map(|at| format!("key-{at}")).collect();
    let puts = futures::future::join_all(keys.iter().map(|key| cluster.put(key, &bytes)));
    // Each failing query takes two seconds. The writes should share at most two queries; one query for each
    // of the eight would take sixteen seconds.
    let puts = tokio::time::timeout(Duration::from_secs(8), puts).await;
    for put in puts.expect("writes share their queries") {
        let is_unavailable = matches!(put, Err(WriteError::Stage(StageError::Unavailable { .. })));
        assert!(is_unavailable, "{put:?}");
    }
}

#[tokio::test]
async fn retried_writes_do_not_wait_for_each_others_memory() {
    let mut setup = Setup::default();
    // Enough for the stripes of two writes. Each write holds its stripe until its retry has reserved the same
    // amount again.
    setup.config.budget_bytes = 4 * 262_144;
    setup.config.stragglers.quorum_timeout = Duration::from_secs(1);
    let cluster = Cluster::start(setup).await;
    for shard in [1, 3] {
        let stalled = DiskFault {
            never_syncs: true,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(shard), stalled);
    }
    let bytes = pattern(200_000);
    let keys: Vec<_> = (0..3).map(|at| format!("key-{at}")).collect();
    let puts = futures::future::join_all(keys.iter().map(|key| cluster.put(key, &bytes)));
    let puts = tokio::time::timeout(Duration::from_secs(20), puts).await;
    for put in puts.expect("one write after the other gets memory") {
        put.unwrap();
    }
    for key in &keys {
        assert_eq!(cluster.get(key).await.unwrap(), bytes);
    }
    let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
    soon("all memory is returned", async || used.get() == 0).await;
}

#[tokio::test]
async fn server_with_two_disks_needs_both_for_a_write_unless_one_is_away() {
    let cluster = Cluster::start(Setup {
        profile: "1+1",
        ..Setup::default()
    })
    .await;
    cluster.put("both", &pattern(100_000)).await.unwrap();
    let failing = DiskFault {
        fails_after: Some(0),
        ..DiskFault::default()
    };
    cluster.disks.set_fault(disk(0), failing);
    for len in [50_000, 100_000] {
        assert!(cluster.put("one", &pattern(len)).await.is_err());
    }
    let unavailable = DiskFault {
        is_unavailable: true,
        ..DiskFault::default()
    };
    cluster.disks.set_fault(disk(0), unavailable);
    cluster.put("one", &pattern(100_000)).await.unwrap();
    assert_eq!(profile_of(&cluster, "one").await, "1+0");
    assert_eq!(cluster.get("both").await.unwrap(), pattern(100_000));
}

#[tokio::test]
async fn blobs_of_a_commit_with_unknown_outcome_are_kept_if_it_was_applied() {
    let cluster = Cluster::start(Setup::default()).await;
    let bytes = pattern(300_000);
    cluster.metadata.lose_replies(true);
    let error = cluster.put("key", &bytes).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown);
    assert!(matches!(
        error,
        WriteError::Commit(MutateError::Unknown { .. })
    ));
    cluster.metadata.lose_replies(false);

    soon("the engine tries to condemn the blob", async || {
        cluster.metadata.has_received("condemn")
    })
    .await;
    assert_eq!(cluster.get("key").await.unwrap(), bytes);
    let (blob, _) = cluster.blob_of("key").await;
    assert_eq!(cluster.disks.holders(blob).len(), 6);
}

#[tokio::test]
async fn refused_commit_leaves_no_object_or_shards() {
    let cluster = Cluster::start(Setup::default()).await;
    cluster.metadata.set_unavailable(true);
    let error = cluster.put("key", &pattern(300_000)).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Refused);
    cluster.metadata.set_unavailable(false);
    soon("the shards are removed", async || {
        cluster.disks.live_count() == 0
    })
    .await;
    assert!(!cluster.exists("key").await);
}

#[tokio::test]
async fn commit_with_a_false_condition_is_refused() {
    let cluster = Cluster::start(Setup::default()).await;
    cluster.put("key", b"first").await.unwrap();
    let options = (&ObjectMetadata::default(), &WriteCondition::IfAbsent);
    for len in [10, 100_000] {
        let source = Pieces::of(&pattern(usize::try_from(len).unwrap()));
        let write = cluster.write_with("key", len, source, options);
        let error = write.await.unwrap_err();
        let WriteError::Commit(MutateError::Refused(refusal)) = error else {
            panic!("{error:?}");
        };
        assert_eq!(refusal, Refusal::PreconditionFailed);
    }
    assert_eq!(cluster.get("key").await.unwrap(), b"first");
}

#[tokio::test]
async fn bodies_in_flight_stay_within_the_memory_budget() {
    let mut setup = Setup {
        cell_len: 256 * 1024,
        ..Setup::default()
    };
    // Memory for two stripes of profile 4+2, and the same amount for data in flight.
    setup.config.budget_bytes = 2 * 2 * 6 * 256 * 1024;
    setup.config.budget_timeout = Duration::from_secs(30);
    let cluster = Cluster::start(setup).await;
    let bytes = pattern(5_000_000);
    let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
    let keys: Vec<_> = (0..8).map(|at| format!("key-{at}")).collect();
    let puts = keys.iter().map(|key| cluster.put(key, &bytes));
    let watching = async {
        let mut most = 0;
        loop {
            most = most.max(used.get());
            assert!(most <= 2 * 2 * 6 * 256 * 1024, "{most} bytes in flight");
            tokio::time::sleep(Duration::from_micros(200)).await;
        }
    };
    tokio::select! {
        done = futures::future::join_all(puts) => {
            for put in done {
                put.unwrap();
            }
        }
        () = watching => unreachable!("the watcher never ends"),
    }
    for key in &keys {
        assert!(cluster.get(key).await.unwrap() == bytes);
    }
    soon("all memory is returned", async || used.get() == 0).await;
}

#[tokio::test]
async fn slow_clients_do_not_block_other_writes() {
    let mut setup = Setup {
        cell_len: 256 * 1024,
        ..Setup::default()
    };
    setup.config.budget_bytes = 24 * 1024 * 1024;
    setup.config.budget_timeout = Duration::from_secs(5);
    let cluster = Cluster::start(setup).await;
    let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
    let sent = pattern(100_000);
    let slow = (0..12).map(|_| {
        let stalled = Pieces::ending(&sent, End::Stalled);
        cluster.write("key", 5_000_000, stalled)
    });
    let others = async {
        soon("all slow writes have begun", async || {
            used.get() >= 12 * 256 * 1024
        })
        .await;
        for _ in 0..3 {
            cluster.put("other", &pattern(5_000_000)).await.unwrap();
        }
    };
    tokio::select! {
        _ = futures::future::join_all(slow) => unreachable!("the clients stall"),
        () = others => {}
    }
    assert!(cluster.get("other").await.unwrap() == pattern(5_000_000));
    soon("all memory is returned", async || used.get() == 0).await;
}

#[tokio::test]
async fn memory_for_a_stalled_disk_is_returned_while_the_write_waits_for_its_client() {
    let mut setup = Setup {
        cell_len: 1 << 20,
        ..Setup::default()
    };
    setup.config.stragglers.quorum_timeout = Duration::from_secs(1);
    let cluster = Cluster::start(setup).await;
    let stalled = DiskFault {
        stalls_after: Some(0),
        ..DiskFault::default()
    };
    cluster.disks.set_fault(disk(2), stalled);
    // Four stripes are more than the connection to the stalled disk can buffer, but not enough to block the
    // other disks.
    let bytes = pattern(4 * 4 * 1024 * 1024);
    let len = u64::try_from(bytes.len()).unwrap();
    let stalled = Pieces::ending(&bytes, End::Stalled);
    let slow = cluster.write("key", len + 1, stalled);
    let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
    let others = async {
        soon("the write has begun", async || used.get() > 0).await;
        soon("all memory is returned", async || used.get() == 0).await;
    };
    tokio::select! {
        _ = slow => unreachable!("the client stalls"),
        () = others => {}
    }
}

#[tokio::test]
async fn write_without_memory_is_rejected_before_its_body_is_read() {
    let mut setup = Setup::default();
    setup.config.budget_bytes = 800_000;
    setup.config.budget_timeout = Duration::from_millis(50);
    let cluster = Cluster::start(setup).await;
    // The first write holds its stripe while it waits for the disks.
    for shard in 0..6 {
        let stalled = DiskFault {
            never_syncs: true,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(shard), stalled);
    }
    let bytes = pattern(200_000);
    let first = cluster.put("key", &bytes);
    let second = async {
        let used = cluster.metrics.gauge("cairn_engine_budget_used_bytes", &[]);
        soon("the first write holds a stripe", async || {
            used.get() >= 300_000
        })
        .await;
        let unreadable = Pieces::ending(&[], End::Cut);
        cluster.write("other", 200_000, unreadable).await
    };
    tokio::select! {
        _ = first => unreachable!("the disks stall"),
        put = second => {
            assert!(matches!(put, Err(WriteError::Stage(StageError::Busy(_)))), "{put:?}");
        }
    }
}
