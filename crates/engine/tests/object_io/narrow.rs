//! Small blobs on few disks.

use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::TopologyCache;
use cairn_engine::{DeclaredChecksums, Source};
use cairn_types::encryption::EncryptionMode;
use cairn_types::namespace::data::extents;
use cairn_types::namespace::{DataMutation, MaintenanceMutation, Mutation, NARROW_BLOB_VERSION};
use cairn_types::object::Extent;
use tokio::sync::{Notify, Semaphore};

use super::cluster::{Cluster, Cut, Pieces, Setup, disk, pattern};
use super::disks::DiskFault;
use super::reductions::check_sum;

const MIB: usize = 1 << 20;
const LEN: usize = 100 << 10;

/// Starts a cluster with the profile 8+4, in which no disk is ever late.
async fn start(adapt: impl FnOnce(&mut Setup)) -> Cluster {
    let mut setup = Setup {
        profile: "8+4",
        cell_len: 1 << 20,
        ..Setup::default()
    };
    let never = Duration::from_mins(1);
    setup.config.hedge_after = (never, never);
    setup.config.stragglers.grace = never;
    setup.config.pin_after = never;
    adapt(&mut setup);
    Cluster::start(setup).await
}

async fn extent(cluster: &Cluster) -> Extent {
    extents(&cluster.record("key").await.content)[0].clone()
}

async fn put(cluster: &Cluster, bytes: &[u8]) -> Extent {
    cluster.put("key", bytes).await.unwrap();
    extent(cluster).await
}

#[tokio::test]
async fn bodies_up_to_the_limit_are_read_with_two_requests() {
    for encryption in [None, Some(EncryptionMode::S3)] {
        let cluster = start(|setup| setup.encryption = encryption).await;
        for (len, k) in [(16_385, 2), (LEN, 2), (MIB, 2), (MIB + 1, 8)] {
            let bytes = pattern(len);
            for declared in [Some(len as u64), None] {
                cluster
                    .write("key", declared, Pieces::of(&bytes))
                    .await
                    .unwrap();
                let holders = cluster.disks.holders(extent(&cluster).await.blob);
                let before = cluster.disks.request_count();
                assert!(cluster.get("key").await.unwrap() == bytes);
                let reads = cluster.disks.request_count() - before;
                assert_eq!((reads, holders.len()), (k, k + 4), "{len} as {declared:?}");
            }
        }
    }
}

#[tokio::test]
async fn narrow_blobs_need_the_setting() {
    let off = start(|setup| setup.config.narrow_len_max = 0).await;
    for (cluster, is_narrow) in [(off, false), (start(|_| {}).await, true)] {
        let extent = put(&cluster, &pattern(LEN)).await;
        assert_eq!(extent.is_narrow(), is_narrow);
        let commit = Mutation::Data(DataMutation::ReplaceBlob {
            old: extent.blob,
            new: vec![extent],
        });
        assert_eq!(commit.min_apply_version() == NARROW_BLOB_VERSION, is_narrow);
    }
}

#[tokio::test]
async fn any_two_shards_restore_the_bytes_and_one_does_not() {
    let cluster = start(|_| {}).await;
    let bytes = pattern(20_000);
    for kept in (1..64_u8).filter(|cells| cells.count_ones() <= 2) {
        let extent = put(&cluster, &bytes).await;
        for (cell, shard) in extent.shards().enumerate() {
            match (kept >> cell & 1, cell % 2) {
                (0, 0) => cluster.disks.lose(disk(shard), extent.blob),
                (0, _) => cluster.disks.damage(disk(shard), extent.blob, 9),
                _ => {}
            }
        }
        let read = cluster.get("key").await.ok();
        assert!(
            read.as_ref() == (kept.count_ones() == 2).then_some(&bytes),
            "{kept:06b}"
        );
    }
}

#[tokio::test]
async fn failed_shards_are_recorded_by_member_and_later_blobs_avoid_their_disks() {
    let cluster = start(|_| {}).await;
    let bytes = pattern(LEN);
    // A blob takes every other member, so the first one meets one or two of these.
    let failed = [9, 10, 11];
    for shard in failed {
        let fault = DiskFault {
            is_unavailable: true,
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(shard), fault);
    }
    let first = put(&cluster, &bytes).await;
    assert!(
        matches!(first.missing_shards[..], [10] | [9, 11]),
        "{first:?}"
    );
    assert!(cluster.get("key").await.unwrap() == bytes);

    // A large blob meets all of them.
    assert_eq!(
        put(&cluster, &pattern(MIB + 1)).await.missing_shards,
        failed
    );
    let later = put(&cluster, &bytes).await;
    assert!(later.is_narrow() && later.missing_shards.is_empty());
    assert_eq!(cluster.disks.holders(later.blob).len(), 6);
}

#[tokio::test]
async fn reads_and_reductions_follow_a_moving_member() {
    let cluster = start(|setup| setup.spare_disks = 1).await;
    let bytes = pattern(LEN);
    let extent = put(&cluster, &bytes).await;
    let group = extent.blob.placement_group();
    let shard = extent.narrow_shards[1];
    let to = disk(12);
    let epoch = cluster
        .topology
        .current()
        .placement_group(group)
        .unwrap()
        .epoch;
    let open = MaintenanceMutation::OpenMove {
        group,
        epoch,
        shard,
        to,
    };
    cluster.meta.maintain(open).await.unwrap();
    cluster.topology.refresh().await.unwrap();
    assert!(cluster.get("key").await.unwrap() == bytes);

    cluster.disks.move_shard(extent.blob, disk(shard), to);
    assert!(cluster.get("key").await.unwrap() == bytes);
    assert_eq!(
        check_sum(&cluster, &bytes).await.pushed_down_bytes,
        LEN as u64 - 8
    );
    assert_eq!(cluster.counter("cairn_engine_degraded_reads_total"), 0);
}

/// Body that pauses after 50,000 bytes, when the engine has chosen the placement group but not the members.
struct PausingBody<'a> {
    pieces: Pieces,
    sent_count: usize,
    paused: &'a Notify,
    resumed: &'a Semaphore,
}

impl Source for PausingBody<'_> {
    type Error = Cut;

    async fn next(&mut self) -> Result<Option<Bytes>, Cut> {
        if self.sent_count == 5 {
            self.paused.notify_one();
            self.resumed.acquire().await.unwrap().forget();
        }
        self.sent_count += 1;
        self.pieces.next().await
    }

    fn declared(&self) -> DeclaredChecksums {
        self.pieces.declared()
    }
}

/// Opens moves of the members 0 and 1 to the disks 12 and 13, without refreshing the engine's topology.
async fn open_two_moves(cluster: &Cluster) {
    for shard in [0, 1] {
        let topology = TopologyCache::load(cluster.meta.clone()).await;
        let group = topology.unwrap().current().topology().placement_groups[0].clone();
        let open = MaintenanceMutation::OpenMove {
            group: group.id,
            epoch: group.epoch,
            shard,
            to: disk(12 + shard),
        };
        cluster.meta.maintain(open).await.unwrap();
    }
}

#[tokio::test]
async fn write_during_a_move_uses_the_old_members_until_the_disks_are_fenced() {
    for (is_refreshed, is_fenced) in [(false, false), (true, false), (false, true), (true, true)] {
        let cluster = start(|setup| {
            setup.spare_disks = 2;
            setup.config.stragglers.min_grace = setup.config.stragglers.grace;
        })
        .await;
        let old_epoch = cluster.topology.current().topology().placement_groups[0].epoch;
        let bytes = pattern(LEN);
        let paused = Notify::new();
        let resumed = Semaphore::new(0);
        let body = PausingBody {
            pieces: Pieces::of(&bytes),
            sent_count: 0,
            paused: &paused,
            resumed: &resumed,
        };
        let change = async {
            paused.notified().await;
            open_two_moves(&cluster).await;
            if is_refreshed {
                cluster.topology.refresh().await.unwrap();
            }
            if is_fenced {
                cluster.disks.fence(old_epoch);
            }
            resumed.add_permits(1);
        };
        let write = async {
            cluster.write("key", LEN as u64, body).await.unwrap();
        };
        futures::join!(write, change);

        // A blob takes every other member, so one of its members has moved.
        let extent = extent(&cluster).await;
        assert_eq!(extent.shards().filter(|shard| *shard < 2).count(), 1);
        let holder = |shard: u8| match shard {
            0 | 1 if is_fenced => disk(12 + shard),
            _ => disk(shard),
        };
        let mut expected: Vec<_> = extent.shards().map(holder).collect();
        expected.sort_unstable();
        let case = format!("refreshed: {is_refreshed}, fenced: {is_fenced}");
        assert_eq!(cluster.disks.holders(extent.blob), expected, "{case}");
        assert!(extent.missing_shards.is_empty(), "{case}");
        cluster.topology.refresh().await.unwrap();
        assert!(cluster.get("key").await.unwrap() == bytes, "{case}");
    }
}

#[tokio::test]
async fn long_write_with_an_outdated_topology_goes_to_the_new_members() {
    let cluster = start(|setup| setup.spare_disks = 2).await;
    let old_epoch = cluster.topology.current().topology().placement_groups[0].epoch;
    open_two_moves(&cluster).await;
    cluster.disks.fence(old_epoch);
    let bytes = pattern(9 * MIB);
    let extent = put(&cluster, &bytes).await;
    let expected: Vec<_> = (2..14).map(disk).collect();
    assert_eq!(cluster.disks.holders(extent.blob), expected);
    assert!(cluster.get("key").await.unwrap() == bytes);
}
