//! Tests of the scrub of a single disk.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use cairn_storage::shards::ScrubSettings;
use cairn_testkit::simulated_disk::{Faults, SimulatedDisk};
use cairn_types::time::Timestamp;

use crate::shard::{TestShard, blob};
use crate::store::Store;

const REQUESTED: ScrubSettings = ScrubSettings {
    period: Duration::ZERO,
    requested: Some(Timestamp::from_millis(7)),
    share_percent: 100,
};

const MIB: usize = 1 << 20;

async fn finish_pass(store: &Store) {
    for _ in 0..100 {
        store.shards.scrub(REQUESTED).await.unwrap();
    }
    assert_eq!(
        store.shards.scrub_progress().served_request,
        REQUESTED.requested
    );
}

#[tokio::test]
async fn pass_continues_after_a_restart_and_finds_a_short_segment() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    for number in 0..4 {
        store
            .write(&TestShard::new(blob(number), 0, &[MIB; 3]))
            .await
            .unwrap();
    }
    let live_bytes = store.shards.status().await.unwrap().totals.live_bytes;
    store.shards.scrub(REQUESTED).await.unwrap();
    let before = store.shards.scrub_progress();
    assert_eq!(before.verified_bytes, live_bytes / 3);
    store.close();

    let store = Store::open_dir(dir.path());
    assert_eq!(store.shards.scrub_progress(), before);
    // The first segment has seven cells. This cuts off a part of the fifth, and the two after it.
    let segment = dir.path().join("segments/00000001.seg");
    let segment = fs::OpenOptions::new().write(true).open(segment).unwrap();
    segment.set_len(9 << 19).unwrap();
    finish_pass(&store).await;

    let progress = store.shards.scrub_progress();
    assert_eq!(
        (progress.verified_bytes, progress.damaged_cells),
        (live_bytes, 3)
    );
    let listed = store
        .list()
        .await
        .into_iter()
        .map(|shard| shard.damaged_stripes);
    assert_eq!(
        listed.collect::<Vec<_>>(),
        [vec![], vec![1, 2], vec![0], vec![]]
    );
    assert!(
        store
            .metrics
            .render()
            .contains("finder=\"scrub\",cause=\"missing\"} 3")
    );

    store
        .write(&TestShard::new(blob(1), 0, &[MIB; 3]))
        .await
        .unwrap();
    assert_eq!(store.shards.damaged_shards().await.unwrap(), [(blob(2), 0)]);
    store.close();
}

#[tokio::test]
async fn damage_that_a_read_finds_causes_one_pass_even_after_its_repair_and_a_power_cut() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    let shards = [0, 1, 2].map(|number| TestShard::new(blob(number), 0, &[1000]));
    for shard in &shards {
        store.write(shard).await.unwrap();
    }
    // Each record has 1088 bytes.
    for offset in [500, 2 * 1088 + 500] {
        disk.flip(1, offset, 0);
    }
    assert!(!store.shards.scrub_progress().is_unconfirmed);
    store.read(blob(2), 0, 0).await.unwrap_err();
    store.write(&shards[2]).await.unwrap();
    let after_cut = disk.power_cut(dir.path().join("index"), |_| 0);
    store.close();

    let store = Store::open(Arc::new(after_cut));
    assert!(store.shards.scrub_progress().is_unconfirmed);
    let never = ScrubSettings {
        requested: None,
        ..REQUESTED
    };
    store.shards.scrub(never).await.unwrap();
    assert_eq!(store.shards.damaged_shards().await.unwrap(), [(blob(0), 0)]);

    // Damage that is known already calls for no pass.
    store.read(blob(0), 0, 0).await.unwrap_err();
    let progress = store.shards.scrub_progress();
    assert!(!progress.is_unconfirmed && !progress.is_running);
    store.close();
}

#[tokio::test]
async fn cells_leave_the_list_of_damage_once_they_can_be_read_again() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    for number in 0..5 {
        let shard = TestShard::new(blob(number), 0, &[1000]);
        store.write(&shard).await.unwrap();
    }
    let damaged_after_a_minute = async || {
        for _ in 0..2 {
            store.clock.advance(Duration::from_secs(30));
            finish_pass(&store).await;
        }
        store.shards.damaged_shards().await.unwrap().len()
    };
    disk.set_faults(Faults {
        read_fails: true,
        ..Faults::default()
    });
    assert_eq!(damaged_after_a_minute().await, 5);

    disk.set_faults(Faults::default());
    finish_pass(&store).await;
    let damaged = store.shards.damaged_shards().await.unwrap();
    assert_eq!(damaged.len(), 5, "a failed read is followed by a pause");
    assert_eq!(damaged_after_a_minute().await, 0);
    store.close();
}
