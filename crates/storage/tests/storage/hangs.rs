//! A disk whose writes hang while its reads go on, like a frozen file system.

use std::sync::Arc;
use std::time::Duration;

use cairn_storage::disk::Disk;
use cairn_storage::label;
use cairn_testkit::simulated_disk::{Faults, SimulatedDisk};
use cairn_testkit::wait::soon;
use cairn_types::cluster::DiskHealth;

use crate::shard::{TestShard, blob};
use crate::store::{Store, label};

#[tokio::test]
async fn disk_is_hung_after_seconds_fails_after_minutes_and_recovers_through_probes() {
    let home = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(home.path().join("index"), 1 << 40));
    disk.replace_file(label::FILE_NAME, &label().encode())
        .unwrap();
    let store = Store::open(disk.clone());
    let shards = [0, 1].map(|number| TestShard::new(blob(number), 0, &[100]));
    store.write(&shards[0]).await.unwrap();
    let judge_after = |secs, other_secs| {
        store.clock.advance(Duration::from_secs(secs));
        let is_hung = store.shards.judge([Duration::from_secs(other_secs)]);
        (is_hung, store.shards.health().0)
    };

    disk.set_faults(Faults {
        writes_hang: true,
        ..Faults::default()
    });
    let meanwhile = async {
        soon("the write hangs", async || {
            store.clock.advance(Duration::from_millis(1));
            store.shards.delay() >= Duration::from_millis(10)
        })
        .await;
        store.read(blob(0), 0, 0).await.unwrap();
        assert_eq!(judge_after(3, 0), (false, DiskHealth::In), "a stall");
        assert_eq!(judge_after(3, 3), (false, DiskHealth::In), "an overload");
        assert_eq!(judge_after(0, 0), (true, DiskHealth::In));
        assert_eq!(judge_after(100, 100), (true, DiskHealth::In));
        assert_eq!(judge_after(20, 0), (true, DiskHealth::Failed));
        disk.set_faults(Faults::default());
    };
    futures::join!(store.write(&shards[1]), meanwhile)
        .0
        .unwrap();

    for _ in 0..2 {
        assert_eq!(judge_after(5, 0), (true, DiskHealth::In));
        disk.take_cost();
        store.shards.check().await.unwrap();
        assert!(disk.take_cost().syncs > 0, "the idle disk is probed");
    }
    assert_eq!(judge_after(5, 0), (false, DiskHealth::In));
}
