//! The periodic census reads rows only where digests differ, and continues where it was interrupted.

use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_census::reports::CENSUS_RECORD;
use cairn_census::{Census, GroupTotals, PASS_RECORD};
use cairn_cluster_client::shards::Rebuild;
use cairn_cluster_client::{Blobs, WorkRecords};
use cairn_dev_tests::body::Pattern;
use cairn_testkit::cluster::shard_client;
use cairn_testkit::wait::until;
use cairn_types::id::BlobId;
use cairn_types::namespace::{Control, MaintenanceMutation};

use crate::cluster::Cluster;
use crate::collector::blob_of;

const OBJECTS: u64 = 20;
const ROWS: &str = "cairn_census_rows_total";
const PASSES: &str = "cairn_census_passes_total";

/// Age of orphans that no blob of these tests reaches.
const NEVER: Duration = Duration::from_hours(1000);

fn body() -> Pattern {
    Pattern::of("key", 0, 20_000)
}

/// Starts a cluster without repair, whose blobs are too old to count as recent.
async fn filled_cluster() -> (Cluster, Vec<BlobId>) {
    let cluster = Cluster::start(0).await;
    let pause = MaintenanceMutation::SetControl(Control::RepairPaused(true));
    cluster.maintain(pause).await;
    let engine = cluster.engine(-100);
    let mut blobs = Vec::new();
    for key in 0..OBJECTS {
        let version = cluster.put(&engine, &key.to_string(), &body()).await;
        blobs.push(blob_of(&version.unwrap()));
    }
    (cluster, blobs)
}

impl Cluster {
    fn count_of(&self, name: &'static str) -> u64 {
        self.metrics.counter(name, &[]).get()
    }

    /// Returns a census that begins after this call.
    async fn next_census(&self) -> Census {
        let passes = self.count_of(PASSES) + 2;
        until("two passes end", async || self.count_of(PASSES) >= passes).await;
        let record = WorkRecords::new(self.meta.clone()).get(CENSUS_RECORD).await;
        Census::from_record(&record.unwrap().unwrap()).unwrap()
    }

    async fn lose_shard(&self, blob: BlobId) {
        let disk = *self.disks.first().unwrap();
        self.shards.remove_blobs(disk, &[blob]).await.unwrap();
    }
}

#[tokio::test]
async fn writes_deletions_and_young_orphans_cost_no_rows_but_a_lost_shard_is_found() {
    let (cluster, blobs) = filled_cluster().await;
    let engine = cluster.engine(0);
    let _orphan = cluster
        .stage(&cluster.engine(-1), &body(), Duration::ZERO)
        .await;
    cluster.start_collecting(0, NEVER);
    cluster.next_census().await;

    let mut keys = (1..OBJECTS).cycle();
    until("eight passes end", async || {
        let key = keys.next().unwrap().to_string();
        cluster.put(&engine, &key, &body()).await.unwrap();
        cluster.count_of(PASSES) >= 8
    })
    .await;
    let whole = cluster.next_census().await;

    assert_eq!(cluster.count_of(ROWS), 0);
    assert_eq!(whole.counts.versions_by_lost_shards, [OBJECTS]);
    cluster.lose_shard(blobs[0]).await;
    let short = cluster.next_census().await;
    assert_eq!(short.counts.versions_by_lost_shards, [OBJECTS - 1, 1]);
    assert_eq!(short.member_bytes(), whole.member_bytes());
}

#[tokio::test]
async fn old_orphan_costs_the_rows_of_its_group_once() {
    let (cluster, _) = filled_cluster().await;
    let engine = cluster.engine(-100);
    let mut late = cluster
        .stage(&engine, &body(), Duration::ZERO)
        .await
        .unwrap();

    cluster.start_collecting(0, NEVER);
    cluster.next_census().await;
    cluster.next_census().await;

    assert_eq!(cluster.count_of(ROWS), OBJECTS);
    let version = cluster.commit(&engine, "late", &mut late).await.unwrap();
    cluster.lose_shard(blob_of(&version)).await;
    assert_eq!(cluster.next_census().await.missing_shards, 1);
}

#[tokio::test]
async fn shard_from_an_earlier_place_of_a_member_is_removed() {
    let (cluster, blobs) = filled_cluster().await;
    let blob = blobs[0];
    let disk = cluster.disks[1];
    let layout = cluster.topology.current();
    let entries = Blobs::new(cluster.meta.clone())
        .entries(blob.group(), &[blob])
        .await;
    let copy = Rebuild {
        disk,
        epoch: layout.topology().placement_groups[0].epoch,
        extent: entries.unwrap().remove(0).extent,
        shard: 0,
        sources: vec![(0, cluster.disks[0])],
        is_urgent: false,
    };
    cluster.shards.rebuild_shard(&copy).await.unwrap();
    let numbers = async || -> Vec<u8> {
        let mut list = cluster.shards.list_blobs(disk, None, None).await.unwrap();
        let page = list.next().await.unwrap().unwrap().into_iter();
        let live = page.filter(|one| one.blob == blob && !one.is_removed);
        live.map(|one| one.shard).collect()
    };
    assert_eq!(numbers().await, [0, 1]);

    let resume = MaintenanceMutation::SetControl(Control::RepairPaused(false));
    cluster.maintain(resume).await;
    cluster.start_collecting(0, NEVER);

    until("only its own shard is left", async || {
        numbers().await == [1]
    })
    .await;
    let census = cluster.next_census().await;
    assert_eq!(census.counts.versions_by_lost_shards, [OBJECTS]);
}

#[tokio::test]
async fn pass_continues_after_failed_queries_and_under_the_next_coordinator() {
    let (cluster, blobs) = filled_cluster().await;
    cluster.lose_shard(blobs[0]).await;
    let records = WorkRecords::new(cluster.meta.clone());
    let allow_pages = |count| *cluster.metadata.pages_left.lock() = Some(count);
    let mut saved = None;
    let mut run_until_saved = async |pages| {
        allow_pages(pages);
        let before = saved.clone();
        until("the position is saved", async || {
            saved = records.get(PASS_RECORD).await.unwrap();
            saved != before
        })
        .await;
    };

    // Ten pages suffice only if none is read twice.
    allow_pages(0);
    tokio::select! {
        () = cluster.coordinator(None).run() => {}
        () = async { run_until_saved(3).await; run_until_saved(3).await; } => {}
    }
    tokio::select! {
        () = cluster.coordinator(None).run() => {}
        () = run_until_saved(4) => {}
    }

    assert_eq!((saved, cluster.count_of(ROWS)), (None, OBJECTS));
    let census = Census::from_record(&records.get(CENSUS_RECORD).await.unwrap().unwrap()).unwrap();
    assert_eq!(census.counts.versions_by_lost_shards, [OBJECTS - 1, 1]);
    assert_eq!(census.placement_groups[0].blobs, OBJECTS);
}

#[tokio::test]
async fn buckets_are_read_again_only_after_their_data_group_has_changed() {
    let (cluster, _) = filled_cluster().await;
    let totals = GroupTotals::default();
    let group = cluster.bucket.group_of("");
    let versions_and_pages = async || {
        let total = totals.read(&cluster.meta, group).await.unwrap();
        (
            total.versions,
            cluster.metadata.counter_pages.load(Ordering::SeqCst),
        )
    };

    assert_eq!(versions_and_pages().await, (OBJECTS, 1));
    assert_eq!(versions_and_pages().await, (OBJECTS, 1));
    cluster
        .put(&cluster.engine(0), "new", &body())
        .await
        .unwrap();
    assert_eq!(versions_and_pages().await, (OBJECTS + 1, 2));
}

#[tokio::test]
async fn scan_without_members_is_replaced_by_a_comparison_after_their_return() {
    for (lost, further_rows) in [(0, 0), (1, OBJECTS)] {
        let (cluster, blobs) = filled_cluster().await;
        if lost > 0 {
            cluster.lose_shard(blobs[0]).await;
        }
        let records = WorkRecords::new(cluster.meta.clone());
        let read = async |name: &'static str| records.get(name).await.unwrap();
        let mut isolated = cluster.coordinator(None);
        let clock = isolated.clock.clone();
        isolated.shards = shard_client(&cluster.topology, [], clock, &cluster.metrics);
        *cluster.metadata.pages_left.lock() = Some(3);
        tokio::select! {
            () = isolated.run() => {}
            () = until("the pass is saved", async || read(PASS_RECORD).await.is_some()) => {}
        }
        assert_eq!(cluster.count_of(ROWS), 6);

        *cluster.metadata.pages_left.lock() = Some(if lost > 0 { 10 } else { 0 });
        tokio::select! {
            () = cluster.coordinator(None).run() => {}
            () = until("the pass ends", async || cluster.count_of(PASSES) > 0) => {}
        }

        assert_eq!(cluster.count_of(ROWS), 6 + further_rows);
        let census = Census::from_record(&read(CENSUS_RECORD).await.unwrap()).unwrap();
        assert_eq!(census.counts.under_replicated_versions, lost);
        assert_eq!(census.placement_groups[0].blobs, OBJECTS);
    }
}

#[tokio::test]
async fn running_scan_returns_to_digests_and_counts_no_blob_twice() {
    let (cluster, _) = filled_cluster().await;
    let metadata = &cluster.metadata;
    *metadata.pages_left.lock() = Some(u32::MAX);
    *metadata.page_delay.lock() = Some(Duration::from_secs(1));
    metadata.lacks_digests.store(true, Ordering::SeqCst);

    let observing = async {
        until("rows are read", async || cluster.count_of(ROWS) > 0).await;
        metadata.lacks_digests.store(false, Ordering::SeqCst);
        until("the pass ends", async || cluster.count_of(PASSES) > 0).await;
    };
    tokio::select! {
        () = cluster.coordinator(None).run() => {}
        () = observing => {}
    }

    assert!(cluster.count_of(ROWS) < OBJECTS);
    let record = WorkRecords::new(cluster.meta.clone())
        .get(CENSUS_RECORD)
        .await;
    let census = Census::from_record(&record.unwrap().unwrap()).unwrap();
    assert_eq!(census.counts.versions_by_lost_shards, [OBJECTS]);
    assert_eq!(census.placement_groups[0].blobs, OBJECTS);
}
