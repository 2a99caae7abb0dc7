//! Writes to three nodes with two disks each, where 4+2 survives the loss of a node only with all six shards.

use std::time::Duration;

use cairn_testkit::wait::soon;
use cairn_types::id::DiskId;
use cairn_types::namespace::data::extents;

use super::cluster::{Cluster, Pieces, Setup, disk, pattern};
use super::disks::DiskFault;

/// Lengths of a narrow blob, of a wide blob with one stripe, and of a blob with many stripes.
const LENS: [usize; 3] = [20_000, 200_000, 3_000_000];

async fn start(mut setup: Setup) -> Cluster {
    setup.node_count = 3;
    // A write that waited for a hanging disk would not end.
    setup.config.stragglers.quorum_timeout = Duration::from_hours(1);
    Cluster::start(setup).await
}

/// Asserts that the object has these bytes, and that the loss of any node leaves enough shards.
async fn assert_survives_each_node(cluster: &Cluster, bytes: &[u8]) {
    assert!(cluster.get("key").await.unwrap() == bytes);
    let layout = cluster.topology.current();
    for extent in extents(&cluster.record("key").await.content) {
        let holders = cluster.disks.holders(extent.blob);
        for lost in &layout.topology().nodes {
            let is_left = |disk: &&_| layout.disk(**disk).unwrap().node != lost.id;
            let left = holders.iter().filter(is_left).count();
            assert!(left >= extent.profile.k(), "{extent:?} on {holders:?}");
        }
    }
}

#[tokio::test]
async fn write_goes_around_a_dead_or_hanging_disk_and_survives_each_node() {
    let dead = DiskFault {
        is_unavailable: true,
        ..DiskFault::default()
    };
    let hanging = DiskFault {
        never_syncs: true,
        ..DiskFault::default()
    };
    let cases = [dead, hanging].into_iter().flat_map(|fault| {
        LENS.map(|len| {
            let fault = fault.clone();
            async move {
                let cluster = start(Setup::default()).await;
                cluster.disks.set_fault(disk(0), fault);
                let bytes = pattern(len);
                cluster.put("key", &bytes).await.unwrap();
                assert_survives_each_node(&cluster, &bytes).await;
            }
        })
    });
    futures::future::join_all(cases).await;
}

/// Returns the disks of the node that has the first disk.
fn disks_of_first_node(cluster: &Cluster) -> Vec<DiskId> {
    let layout = cluster.topology.current();
    let node = layout.disk(disk(0)).unwrap().node;
    let disks = layout.topology().disks.iter();
    disks
        .filter(|disk| disk.node == node)
        .map(|disk| disk.id)
        .collect()
}

#[tokio::test]
async fn write_goes_on_without_a_node_that_hangs_or_dies_in_any_step() {
    let faults: [fn(&mut DiskFault); 4] = [
        |fault| fault.is_frozen = true,
        |fault| fault.stalls_after = Some(0),
        |fault| fault.never_syncs = true,
        |fault| fault.fails_after = Some(2),
    ];
    let bodies = [
        (20_000, true),
        (200_000, false),
        (3_000_000, true),
        (600_000, false),
    ];
    let cases = faults.into_iter().flat_map(|add_fault| {
        bodies.map(|(len, is_len_known)| async move {
            let cluster = start(Setup::default()).await;
            let mut fault = DiskFault::default();
            add_fault(&mut fault);
            for disk in disks_of_first_node(&cluster) {
                cluster.disks.set_fault(disk, fault.clone());
            }
            let bytes = pattern(len);
            let len = is_len_known.then_some(len as u64);
            cluster.write("key", len, Pieces::of(&bytes)).await.unwrap();
            assert_survives_each_node(&cluster, &bytes).await;
        })
    });
    futures::future::join_all(cases).await;
}

#[tokio::test]
async fn write_goes_on_without_a_hung_node_that_has_many_disks() {
    let cases = LENS.map(|len| async move {
        let setup = Setup {
            spare_disks: 30,
            ..Setup::default()
        };
        let cluster = start(setup).await;
        let hanging = DiskFault {
            never_syncs: true,
            ..DiskFault::default()
        };
        for disk in disks_of_first_node(&cluster) {
            cluster.disks.set_fault(disk, hanging.clone());
        }
        let bytes = pattern(len);
        cluster.put("key", &bytes).await.unwrap();
        assert_survives_each_node(&cluster, &bytes).await;
    });
    futures::future::join_all(cases).await;
}

#[tokio::test]
async fn write_waits_for_a_late_node_that_it_cannot_do_without() {
    let mut setup = Setup {
        profile: "1+1",
        node_count: 2,
        ..Setup::default()
    };
    setup.config.stragglers.grace = setup.config.stragglers.min_grace;
    let late = DiskFault {
        sync_delay: 3 * setup.config.stragglers.grace,
        ..DiskFault::default()
    };
    let cluster = Cluster::start(setup).await;
    cluster.disks.set_fault(disk(0), late);
    let bytes = pattern(200_000);
    cluster.put("key", &bytes).await.unwrap();
    assert_survives_each_node(&cluster, &bytes).await;
    assert_eq!(cluster.counter("cairn_engine_abandoned_blobs_total"), 0);
}

#[tokio::test]
async fn recovering_disks_are_written_to_only_if_the_others_are_too_few() {
    let cluster = start(Setup::default()).await;
    let recovering = disks_of_first_node(&cluster);
    for disk in &recovering {
        cluster.shards.report_late_write(*disk);
    }
    cluster.shards.recheck_unwritable().await;
    let bytes = pattern(200_000);
    cluster.put("key", &bytes).await.unwrap();
    let blob = extents(&cluster.record("key").await.content)[0].blob;
    let used = cluster.disks.holders(blob);
    assert!(!recovering.iter().any(|disk| used.contains(disk)));
    assert_survives_each_node(&cluster, &bytes).await;

    (0..6).for_each(|number| cluster.shards.report_late_write(disk(number)));
    cluster.shards.recheck_unwritable().await;
    cluster.put("key", &bytes).await.unwrap();
    assert_survives_each_node(&cluster, &bytes).await;
}

#[tokio::test]
async fn long_write_that_loses_a_disk_midway_is_rewritten_before_its_commit() {
    for setup in [Setup::default(), Setup::encrypted()] {
        let cluster = start(setup).await;
        let failing = DiskFault {
            fails_after: Some(2),
            ..DiskFault::default()
        };
        cluster.disks.set_fault(disk(0), failing);
        let bytes = pattern(2_000_000);
        cluster.put("key", &bytes).await.unwrap();
        assert_survives_each_node(&cluster, &bytes).await;
        cluster.disks.set_fault(disk(0), DiskFault::default());
        soon("only the copy in 2+2 is left", async || {
            cluster.disks.live_count() == 4
        })
        .await;
        assert!(cluster.get("key").await.unwrap() == bytes);
    }
}
