//! Reads while members of the placement group move, and afterwards.

use std::time::Duration;

use cairn_cluster_client::TopologyCache;
use cairn_engine::{CopyFrom, Download, ReadError};
use cairn_testkit::wait::soon;
use cairn_types::cluster::{DiskCondition, DiskHealth, PlacementGroup};
use cairn_types::id::{BlobId, DiskId};
use cairn_types::namespace::MaintenanceMutation;

use super::cluster::{Cluster, Setup, disk, pattern, read};
use super::disks::DiskFault;
use super::reductions::check_sum;

const LEN: usize = 2 << 20;
const DEGRADED_READS: &str = "cairn_engine_degraded_reads_total";

/// Cluster with one object, whose downloads read one stripe at a time and never hedge.
struct Moving {
    cluster: Cluster,
    bytes: Vec<u8>,
    blob: BlobId,
}

impl Moving {
    async fn start(profile: &'static str) -> Self {
        Self::start_with(profile, |_| {}).await
    }

    async fn start_with(profile: &'static str, adapt: impl FnOnce(&mut Setup)) -> Self {
        let mut setup = Setup {
            profile,
            spare_disks: 4,
            ..Setup::default()
        };
        setup.config.read_ahead_bytes = 1;
        setup.config.hedge_after = (Duration::from_mins(1), Duration::from_mins(1));
        setup.config.stragglers.min_grace = Duration::from_secs(4);
        setup.config.stragglers.grace = Duration::from_secs(4);
        adapt(&mut setup);
        let cluster = Cluster::start(setup).await;
        let bytes = pattern(LEN);
        cluster.put("key", &bytes).await.unwrap();
        let (blob, _) = cluster.blob_of("key").await;
        Self {
            cluster,
            bytes,
            blob,
        }
    }

    /// Returns the placement group without refreshing the engine's topology.
    async fn group(&self) -> PlacementGroup {
        let topology = TopologyCache::load(self.cluster.meta.clone()).await;
        topology.unwrap().current().topology().placement_groups[0].clone()
    }

    async fn open(&self, shard: u8, to: DiskId) {
        let PlacementGroup { id, epoch, .. } = self.group().await;
        let open = MaintenanceMutation::OpenMove {
            group: id,
            epoch,
            shard,
            to,
        };
        self.cluster.meta.maintain(open).await.unwrap();
    }

    async fn close(&self, shard: u8) {
        let PlacementGroup { id, epoch, .. } = self.group().await;
        let close = MaintenanceMutation::CloseMove {
            group: id,
            epoch,
            shard,
        };
        self.cluster.meta.maintain(close).await.unwrap();
    }

    /// Performs a whole move of a shard that is still on its first disk.
    async fn move_member(&self, shard: u8, to: DiskId) {
        self.open(shard, to).await;
        self.cluster.disks.move_shard(self.blob, disk(shard), to);
        self.close(shard).await;
    }

    async fn refresh(&self) {
        self.cluster.topology.refresh().await.unwrap();
    }

    async fn download(&self) -> Download {
        let cluster = &self.cluster;
        let record = self.cluster.record("key").await;
        let download = cluster
            .engine
            .get(&cluster.bucket, &record, 0..record.len, cluster.key());
        download.await.unwrap()
    }

    async fn assert_readable(&self) {
        assert!(self.cluster.get("key").await.unwrap() == self.bytes);
    }

    fn make_unavailable(&self, disk: DiskId) {
        let fault = DiskFault {
            is_unavailable: true,
            ..DiskFault::default()
        };
        self.cluster.disks.set_fault(disk, fault);
    }
}

#[tokio::test]
async fn source_is_read_instead_of_parity_and_the_empty_member_gets_one_request() {
    let moving = Moving::start("4+2").await;
    let cluster = &moving.cluster;
    moving.open(1, disk(6)).await;
    moving.refresh().await;
    let before = cluster.disks.request_count();
    moving.assert_readable().await;
    assert_eq!(cluster.disks.request_count() - before, 8 * 4 + 1);
    let part = cluster.get_range("key", 70_000, 70_010).await.unwrap();
    assert_eq!(part, moving.bytes[70_000..70_010]);
    moving.make_unavailable(disk(6));
    moving.assert_readable().await;
    assert_eq!(cluster.counter(DEGRADED_READS), 0);
}

#[tokio::test]
async fn every_source_of_a_move_is_tried() {
    let moving = Moving::start("1+0").await;
    moving.open(0, disk(1)).await;
    moving.open(0, disk(2)).await;
    moving.refresh().await;
    moving.assert_readable().await;
    let disks = &moving.cluster.disks;
    disks.move_shard(moving.blob, disk(0), disk(1));
    moving.assert_readable().await;
}

#[tokio::test]
async fn old_topology_fails_no_read_after_more_than_m_members_have_moved() {
    for (profile, width, moved) in [("1+0", 1, 1), ("4+2", 6, 4)] {
        let moving = Moving::start(profile).await;
        for shard in 0..moved {
            moving.move_member(shard, disk(width + shard)).await;
        }
        moving.assert_readable().await;
    }
}

#[tokio::test]
async fn old_topology_fails_no_read_when_the_old_member_is_gone() {
    let moving = Moving::start("1+0").await;
    moving.move_member(0, disk(1)).await;
    moving.make_unavailable(disk(0));
    moving.assert_readable().await;
}

#[tokio::test]
async fn read_with_an_old_topology_waits_for_the_root_group() {
    let moving = Moving::start("1+0").await;
    let cluster = &moving.cluster;
    let download = moving.download().await;
    moving.move_member(0, disk(1)).await;
    cluster.metadata.set_unavailable(true);
    let back = async {
        // Longer than one attempt to refresh the topology.
        tokio::time::sleep(Duration::from_millis(2500)).await;
        cluster.metadata.set_unavailable(false);
    };
    let (bytes, ()) = futures::join!(read(download), back);
    assert!(bytes.unwrap() == moving.bytes);
}

#[tokio::test]
async fn download_returns_to_a_member_that_was_filled_meanwhile() {
    for is_refreshed in [false, true] {
        let moving = Moving::start("1+0").await;
        moving.open(0, disk(1)).await;
        moving.refresh().await;
        let download = moving.download().await;
        moving.move_member(0, disk(1)).await;
        if is_refreshed {
            moving.refresh().await;
        }
        assert!(read(download).await.unwrap() == moving.bytes);
    }
}

#[tokio::test]
async fn download_of_a_replaced_object_stays_pinned_on_a_former_member() {
    let pins_early = |setup: &mut Setup| setup.config.pin_after = Duration::from_millis(500);
    let moving = Moving::start_with("1+0", pins_early).await;
    let cluster = &moving.cluster;
    let download = moving.download().await;
    cluster.put("key", b"other").await.unwrap();
    moving.open(0, disk(1)).await;
    moving.close(0).await;
    moving.refresh().await;
    soon("the former member has a pin", async || {
        cluster.disks.is_pinned(disk(0), moving.blob)
    })
    .await;
    assert!(read(download).await.unwrap() == moving.bytes);
}

#[tokio::test]
async fn copies_and_reductions_follow_a_move() {
    let moving = Moving::start("1+0").await;
    let cluster = &moving.cluster;
    moving.open(0, disk(1)).await;
    moving.refresh().await;
    check_sum(cluster, &moving.bytes).await;
    let from = CopyFrom {
        bucket: cluster.bucket.clone(),
        version: cluster.record("key").await,
        range: None,
        key: cluster.key().cloned(),
    };
    cluster.copy(&from, "copy").await.unwrap();
    assert!(cluster.get("copy").await.unwrap() == moving.bytes);
    moving.move_member(0, disk(1)).await;
    moving.open(0, disk(2)).await;
    cluster.disks.move_shard(moving.blob, disk(1), disk(2));
    moving.close(0).await;
    check_sum(cluster, &moving.bytes).await;
    let cost = check_sum(cluster, &moving.bytes).await;
    assert!(cost.pushed_down_bytes > 0, "{cost:?}");
}

#[tokio::test]
async fn read_does_not_wait_for_replaced_disks() {
    let is_patient = |setup: &mut Setup| setup.config.disk_timeout = Duration::from_hours(1);
    let moving = Moving::start_with("4+2", is_patient).await;
    for disk in (0..3).map(disk) {
        moving.make_unavailable(disk);
        let replace = MaintenanceMutation::SetDiskHealth {
            disk,
            health: DiskHealth::Failed,
            reason: DiskCondition::REPLACED.to_owned(),
        };
        moving.cluster.meta.maintain(replace).await.unwrap();
    }
    moving.refresh().await;
    let read = tokio::time::timeout(Duration::from_secs(30), moving.cluster.get("key")).await;
    assert!(matches!(read, Ok(Err(ReadError::Stripe { .. }))));
}

#[tokio::test]
async fn too_few_cells_during_a_move_are_reported_as_such() {
    let is_brief = |setup: &mut Setup| setup.config.disk_timeout = Duration::from_millis(200);
    let moving = Moving::start_with("4+2", is_brief).await;
    for shard in 0..3 {
        moving.open(shard, disk(6 + shard)).await;
        moving.make_unavailable(disk(shard));
    }
    let error = moving.cluster.get("key").await.unwrap_err();
    assert!(matches!(error, ReadError::Stripe { .. }), "{error:?}");
}
