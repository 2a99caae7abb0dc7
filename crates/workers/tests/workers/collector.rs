//! Workers remove garbage, and nothing that a commit or a download needs.

use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_cluster_client::{Blobs, MutateError};
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::rng::Rng;
use cairn_engine::{Engine, ObjectMetadata, StageOptions, StagedBody};
use cairn_testkit::topology::pool_creation;
use cairn_testkit::wait::until;
use cairn_types::cluster::{DiskHealth, Profile};
use cairn_types::id::{BlobId, PoolId};
use cairn_types::namespace::data::WriteCondition;
use cairn_types::namespace::{Control, MaintenanceMutation, Refusal, RootMutation};
use cairn_types::object::{Content, ObjectVersion};
use futures::future::join_all;
use tokio::time::sleep;

use crate::cluster::{Cluster, INTERVAL, READ_GRACE, SlowBody};

const LEN: u64 = 300_000;

impl Cluster {
    /// Returns `None` if the blob was removed during the write.
    pub(crate) async fn stage(
        &self,
        engine: &Engine,
        body: &Pattern,
        pause: Duration,
    ) -> Option<StagedBody> {
        let target = self.target("staged");
        let source = SlowBody::new(body, pause);
        engine
            .stage(&target, body.len_bytes(), source, &StageOptions::default())
            .await
            .ok()
    }

    /// Returns the new version, or `None` if the collector has overtaken the commit.
    pub(crate) async fn commit(
        &self,
        engine: &Engine,
        key: &str,
        body: &mut StagedBody,
    ) -> Option<ObjectVersion> {
        let target = self.target(key);
        let metadata = ObjectMetadata::default();
        match Box::pin(engine.commit(&target, body, &metadata, &WriteCondition::Always)).await {
            Err(MutateError::Refused(Refusal::BlobCondemned { .. })) => return None,
            committed => committed.unwrap(),
        };
        let version = engine.objects().get(&self.bucket, &target.key, None).await;
        Some(version.unwrap().value)
    }

    pub(crate) async fn put(
        &self,
        engine: &Engine,
        key: &str,
        body: &Pattern,
    ) -> Option<ObjectVersion> {
        let mut staged = self.stage(engine, body, Duration::ZERO).await?;
        self.commit(engine, key, &mut staged).await
    }

    /// Returns the number of disks that have a live shard of the blob.
    pub(crate) async fn shard_count(&self, blob: BlobId) -> usize {
        let lists = join_all(self.disks.iter().map(|disk| self.live_blobs(*disk))).await;
        lists.iter().filter(|blobs| blobs.contains(&blob)).count()
    }

    async fn is_empty(&self) -> bool {
        let lists = join_all(self.disks.iter().map(|disk| self.live_blobs(*disk))).await;
        lists.iter().flatten().next().is_none()
    }

    pub(crate) async fn maintain(&self, mutation: MaintenanceMutation) {
        self.meta.maintain(mutation).await.unwrap();
        self.topology.refresh().await.unwrap();
    }

    async fn group_status(&self) -> cairn_types::namespace::data::GroupStatus {
        let blobs = Blobs::new(self.meta.clone());
        blobs.status(self.bucket.group_of("")).await.unwrap()
    }
}

pub(crate) fn blob_of(version: &ObjectVersion) -> BlobId {
    let Content::Extents(extents) = &version.content else {
        panic!("the object is inline");
    };
    extents.first().unwrap().blob
}

/// Returns -1, 0 or 1.
fn hours(rng: &mut Rng) -> i64 {
    *rng.choose(&[-1, 0, 1])
}

/// Writes new keys, at random speeds up to several rounds of the collector. Returns the committed versions.
async fn write_slowly(cluster: &Cluster, writer: i64, mut rng: Rng) -> Vec<ObjectVersion> {
    let engine = cluster.engine(writer % 3 - 1);
    let mut versions = Vec::new();
    for number in 0..6 {
        let key = format!("{writer}/{number}");
        let mut pause = || *rng.choose(&[Duration::ZERO, INTERVAL / 4, INTERVAL * 4]);
        let staged = cluster
            .stage(&engine, &Pattern::of(&key, 0, LEN), pause() / 4)
            .await;
        sleep(pause()).await;
        if let Some(mut staged) = staged {
            versions.extend(cluster.commit(&engine, &key, &mut staged).await);
        }
    }
    versions
}

/// Overwrites an object during its download, which stalls for longer than the read grace.
async fn read_slowly(cluster: &Cluster, reader: u64, mut rng: Rng) {
    // The blobs of this engine are too young for the collector, so that its writes succeed.
    let engine = cluster.engine(1);
    let key = format!("read/{reader}");
    let body = Pattern::of(&key, 0, 2 << 20);
    let version = cluster.put(&engine, &key, &body).await.unwrap();
    let download = engine
        .get(&cluster.bucket, &version, 0..version.len, None)
        .await;
    let mut download = download.unwrap();
    let mut offset = 0;
    let mut overwrite_at = Some(rng.below(version.len / 4));
    while let Some(piece) = download.next().await.unwrap() {
        body.check(offset, &piece).unwrap();
        offset += piece.len() as u64;
        if overwrite_at.take_if(|at| *at < offset).is_some() {
            cluster
                .put(&engine, &key, &Pattern::of(&key, 1, LEN))
                .await
                .unwrap();
            let is_removed = async || cluster.shard_count(blob_of(&version)).await == 0;
            until("the old version is removed", is_removed).await;
            sleep(READ_GRACE + Duration::from_millis(1500)).await;
        }
    }
    assert_eq!(offset, version.len);
}

/// Runs slow writes against a collector at age 0. Returns the number of committed blobs that have lost shards.
async fn count_wrong_removals(cluster: &Cluster, rng: &mut Rng) -> usize {
    cluster.start_collecting(hours(rng), Duration::ZERO);
    let mut versions = Vec::new();
    // In the first half, only condemning protects the commits.
    for (writers, loses_horizons) in [(0..9, true), (9..18, false)] {
        cluster
            .metadata
            .loses_horizons
            .store(loses_horizons, Ordering::SeqCst);
        let writes = writers.map(|writer| write_slowly(cluster, writer, rng.fork()));
        versions.extend(join_all(writes).await.into_iter().flatten());
    }
    let condemned = cluster
        .metrics
        .counter("cairn_worker_condemned_blobs_total", &[]);
    println!(
        "{} commits, {} condemned blobs",
        versions.len(),
        condemned.get()
    );
    assert!(!versions.is_empty() && condemned.get() > 0);
    let counts = join_all(versions.iter().map(|one| cluster.shard_count(blob_of(one)))).await;
    counts
        .into_iter()
        .filter(|count| *count < cluster.disks.len())
        .count()
}

#[tokio::test]
async fn collector_at_age_0_removes_nothing_that_a_commit_or_a_download_needs() {
    let mut rng = Rng::from_environment("collector");
    let cluster = Cluster::start(hours(&mut rng)).await;
    let reads: Vec<_> = (0..3)
        .map(|reader| read_slowly(&cluster, reader, rng.fork()))
        .collect();
    let (wrong, _) = tokio::join!(count_wrong_removals(&cluster, &mut rng), join_all(reads));
    assert_eq!(wrong, 0);
}

#[tokio::test]
async fn same_writes_lose_shards_if_condemning_is_skipped() {
    let cluster = Cluster::start(0).await;
    cluster
        .metadata
        .skips_condemning
        .store(true, Ordering::SeqCst);
    assert_ne!(
        count_wrong_removals(&cluster, &mut Rng::from_seed(1)).await,
        0
    );
}

#[tokio::test]
async fn age_of_orphans_is_judged_by_the_clock_of_the_group() {
    let cluster = Cluster::start(0).await;
    let body = Pattern::of("key", 0, LEN);
    let engine = cluster.engine(0);
    let mut running = cluster.stage(&engine, &body, Duration::ZERO).await.unwrap();
    let _orphan = cluster
        .stage(&cluster.engine(-1), &body, Duration::ZERO)
        .await
        .unwrap();
    let disk = *cluster.disks.last().unwrap();

    cluster.start_collecting(1, Duration::from_mins(10));

    until("a blob is removed", async || {
        cluster.live_blobs(disk).await.len() < 2
    })
    .await;
    assert!(cluster.commit(&engine, "key", &mut running).await.is_some());
}

#[tokio::test]
async fn collector_that_is_off_keeps_orphans_and_the_horizon() {
    let cluster = Cluster::start(0).await;
    let switch = |is_off| MaintenanceMutation::SetControl(Control::CollectorOff(is_off));
    cluster.maintain(switch(true)).await;
    let body = Pattern::of("key", 0, LEN);
    let engine = cluster.engine(0);
    let _orphan = cluster.stage(&engine, &body, Duration::ZERO).await.unwrap();

    cluster.start_collecting(0, Duration::ZERO);
    sleep(INTERVAL * 10).await;

    assert!(!cluster.is_empty().await);
    assert_eq!(cluster.group_status().await.horizon.as_millis(), 0);
    cluster.maintain(switch(false)).await;
    until("the orphan is removed", async || cluster.is_empty().await).await;
}

#[tokio::test]
async fn removal_does_not_wait_for_a_gone_disk_and_reaches_it_when_it_is_back() {
    let cluster = Cluster::start(0).await;
    let body = Pattern::of("key", 0, LEN);
    let engine = cluster.engine(0);
    let old = blob_of(&cluster.put(&engine, "key", &body).await.unwrap());
    cluster.put(&engine, "key", &body).await.unwrap();
    let report = |health| MaintenanceMutation::SetDiskHealth {
        disk: *cluster.disks.first().unwrap(),
        health,
        reason: String::new(),
    };
    cluster.maintain(report(DiskHealth::Gone)).await;

    cluster.start_workers(0, Duration::from_hours(24));

    until("the blob is forgotten", async || {
        cluster.group_status().await.freed_blobs == 0
    })
    .await;
    assert_eq!(cluster.shard_count(old).await, 1);
    cluster.maintain(report(DiskHealth::In)).await;
    until("the last shard is removed", async || {
        cluster.shard_count(old).await == 0
    })
    .await;
}

#[tokio::test]
async fn blobs_of_a_removed_placement_group_are_forgotten_and_collected() {
    let cluster = Cluster::start(0).await;
    let body = Pattern::of("key", 0, LEN);
    let engine = cluster.engine(0);
    let old = blob_of(&cluster.put(&engine, "key", &body).await.unwrap());
    let inline = Pattern::of("key", 1, 10);
    cluster.put(&engine, "key", &inline).await.unwrap();
    // Groups of the write pool cannot be removed.
    let pool = PoolId::new(2);
    let create = pool_creation(pool, Profile::new(1, 1).unwrap(), 64 << 10);
    for mutation in [create, RootMutation::SetWritePool { pool }] {
        cluster.meta.mutate_root(mutation).await.unwrap();
    }
    let group = old.placement_group();
    let epoch = cluster
        .topology
        .current()
        .placement_group(group)
        .unwrap()
        .epoch;
    cluster
        .maintain(MaintenanceMutation::RemovePlacementGroup { group, epoch })
        .await;

    cluster.start_workers(0, Duration::ZERO);

    until("the blob is forgotten", async || {
        cluster.group_status().await.freed_blobs == 0
    })
    .await;
    until("its shards are removed", async || cluster.is_empty().await).await;
}

#[tokio::test]
async fn census_fails_for_as_long_as_an_orphan_cannot_be_removed() {
    let cluster = Cluster::start(0).await;
    let engine = cluster.engine(-1);
    let body = Pattern::of("key", 0, LEN);
    let _orphan = cluster.stage(&engine, &body, Duration::ZERO).await.unwrap();
    let refuses = &cluster.metadata.refuses_condemning;
    refuses.store(true, Ordering::SeqCst);

    cluster.start_collecting(0, Duration::ZERO);

    until("the census reports the failure", async || {
        let error = cluster.error_of_job("take a census").await;
        error.is_some_and(|error| error.starts_with("collect orphans: condemn blobs"))
    })
    .await;
    refuses.store(false, Ordering::SeqCst);
    until("the orphan is removed", async || cluster.is_empty().await).await;
    until("the failure ends", async || {
        cluster.error_of_job("take a census").await.is_none()
    })
    .await;
}
