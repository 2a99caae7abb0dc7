//! An index whose file system has no free byte. The segments are elsewhere, so only the index fails.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_dev_tests::small_disk::SmallDisk;
use cairn_erasure::frame::frame_hashes;
use cairn_runtime::{Metrics, SystemClock};
use cairn_storage::label::Label;
use cairn_storage::record::Seed;
use cairn_storage::shards::{Shards, WriteError};
use cairn_testkit::simulated_disk::SimulatedDisk;
use cairn_types::id::{BlobId, ClusterId, DiskId, Epoch, NodeId};

fn open(disk: &Arc<SimulatedDisk>) -> Arc<Shards> {
    let label = Label {
        cluster: ClusterId::new(1),
        node: NodeId::new(2),
        disk: DiskId::new(3),
        seed: Seed::new(4),
        segment_len_bytes: 4 << 20,
    };
    let grace = Duration::ZERO;
    let clock = SystemClock::shared();
    let opened = Shards::open(disk.clone(), label, grace, clock, &Metrics::new());
    Arc::new(opened.unwrap().0)
}

async fn write(shards: &Arc<Shards>, number: u128) -> Result<(), WriteError> {
    let blob = BlobId::from_bits(number);
    let cell = Bytes::from_static(b"bytes");
    let mut writer = shards.begin(blob, 0, Epoch::new(1))?;
    let hashes = frame_hashes(blob, 0, 0, &cell);
    writer.write_cell(0, cell, hashes).await?;
    writer.finish().await.map(drop)
}

async fn live_blobs(shards: &Shards) -> Vec<u128> {
    let list = shards.list(None, None, usize::MAX).await.unwrap();
    let live = list.iter().filter(|one| !one.removed);
    live.map(|one| one.blob.get()).collect()
}

#[tokio::test]
async fn index_that_ran_out_of_space_resumes_without_a_restart_and_loses_nothing() {
    let Some(small) = SmallDisk::mount(16 << 20) else {
        return;
    };
    let disk = Arc::new(SimulatedDisk::new(small.path().join("index"), 1 << 30));
    let shards = open(&disk);
    let mut next = 0;
    for _ in 0..2 {
        write(&shards, next).await.unwrap();
        small.fill(0);
        // Writes succeed until the last block of the index's log is full.
        let failure = loop {
            next += 1;
            if let Err(error) = write(&shards, next).await {
                break error;
            }
        };
        assert_eq!(failure, WriteError::Full);
        // The attempt to resume fails too, and must leave the index readable.
        shards.collect().await.unwrap();
        assert_eq!(write(&shards, next + 1).await, Err(WriteError::Full));
        assert_eq!(live_blobs(&shards).await, (0..next).collect::<Vec<_>>());

        small.remove_filler();
        shards.collect().await.unwrap();
        next += 1;
    }
    shards.remove(vec![BlobId::from_bits(0)]).await.unwrap();
    assert_eq!(live_blobs(&shards).await, (1..next).collect::<Vec<_>>());
    shards.close();
    drop(shards);
    assert_eq!(
        live_blobs(&open(&disk)).await,
        (1..next).collect::<Vec<_>>()
    );
}

#[tokio::test]
async fn disk_opens_without_room_for_its_index_and_catches_up_later() {
    let Some(small) = SmallDisk::mount(16 << 20) else {
        return;
    };
    let index = small.path().join("index");
    let older = small.path().join("older");
    let disk = Arc::new(SimulatedDisk::new(index.clone(), 1 << 30));
    let shards = open(&disk);
    for number in 0..2 {
        write(&shards, number).await.unwrap();
    }
    // After a power cut, the index lacks the last changes.
    let copy = Command::new("cp").arg("-r").args([&index, &older]).status();
    assert!(copy.unwrap().success());
    for number in 2..4 {
        write(&shards, number).await.unwrap();
    }
    let removed = [1, 3].map(BlobId::from_bits);
    shards.remove(removed.to_vec()).await.unwrap();
    shards.close();
    small.fill(0);

    let disk = Arc::new(disk.power_cut(older, |_| 0));
    let shards = open(&disk);
    assert_eq!(live_blobs(&shards).await, [0, 1]);
    assert_eq!(write(&shards, 4).await, Err(WriteError::Full));

    small.remove_filler();
    shards.collect().await.unwrap();
    write(&shards, 4).await.unwrap();
    assert_eq!(live_blobs(&shards).await, [0, 2, 4]);
    let totals = shards.status().await.unwrap().totals;
    shards.close();
    drop(shards);
    assert_eq!(open(&disk).status().await.unwrap().totals, totals);
}
