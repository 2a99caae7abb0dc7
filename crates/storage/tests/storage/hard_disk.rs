//! Seeks and bytes of each kind of work, on a simulated hard disk whose index is on another medium.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::shards::FrameCheck;
use cairn_runtime::Clock;
use cairn_storage::disk::Disk;
use cairn_storage::index::{Batch, Index};
use cairn_storage::label::{self, Label};
use cairn_storage::shards::{CellSlice, ReadError, ScrubSettings, SourceCell};
use cairn_testkit::simulated_disk::{Faults, SimulatedDisk};
use cairn_types::time::Timestamp;
use futures::StreamExt;
use futures::future::join_all;
use tempfile::TempDir;

use crate::compaction::open_with_segments;
use crate::shard::{TestShard, blob};
use crate::store::{GRACE, Store, label};

const SCRUB: ScrubSettings = ScrubSettings {
    period: Duration::ZERO,
    requested: Some(Timestamp::from_millis(7)),
    share_percent: 30,
};

fn new_disk() -> (TempDir, Arc<SimulatedDisk>) {
    let home = tempfile::tempdir().unwrap();
    let disk = SimulatedDisk::new(home.path().join("index"), 1 << 40);
    (home, Arc::new(disk))
}

/// Writes shards whose order on the disk differs from that of their ids. A batch is too short for a second writer.
async fn fill(store: &Store, count: u32, len: usize) -> Vec<TestShard> {
    let cell = Bytes::from(vec![7; len]);
    let shard = |number| TestShard {
        blob: blob(number * 7919 % count),
        shard: 0,
        cells: vec![cell.clone()],
    };
    let shards: Vec<TestShard> = (0..count).map(shard).collect();
    for batch in shards.chunks(400_000 / len.max(4096)) {
        let written = join_all(batch.iter().map(|shard| store.write(shard))).await;
        assert!(written.iter().all(Result::is_ok));
    }
    shards
}

/// Runs a pass of the scrub, and returns its time with the pauses.
async fn scrub(store: &Store) -> Duration {
    let start = store.clock.monotonic();
    while store.shards.scrub_progress().served_request.is_none() {
        store
            .clock
            .advance(store.shards.scrub(SCRUB).await.unwrap());
    }
    store.clock.monotonic().saturating_sub(start)
}

async fn live_bytes(store: &Store) -> u64 {
    store.shards.status().await.unwrap().totals.live_bytes
}

fn tables(index: &Path) -> BTreeSet<PathBuf> {
    let paths = fs::read_dir(index)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.extension().is_some_and(|extension| extension == "sst"))
        .collect()
}

#[tokio::test]
async fn small_shards_are_read_with_one_seek_and_scrubbed_at_over_half_of_the_share() {
    for (count, len) in [(1400, 12 << 10), (340, 50 << 10)] {
        let (_home, disk) = new_disk();
        let store = Store::open(disk.clone());
        fill(&store, count, len).await;
        disk.take_cost();
        store.read(blob(9), 0, 0).await.unwrap();
        let cost = disk.take_cost();
        assert_eq!(
            (cost.seeks, cost.bytes, cost.lookups),
            (1, len as u64 + 80, 0)
        );

        disk.drive(store.clock.clone());
        let time = scrub(&store).await;
        let cost = disk.take_cost();
        let progress = store.shards.scrub_progress();
        assert_eq!(
            [cost.bytes, progress.verified_bytes],
            [live_bytes(&store).await; 2]
        );
        let megabytes_per_second = u128::from(cost.bytes) / time.as_micros();
        println!("scrub of {count} shards: {cost:?}, {megabytes_per_second} MB/s");
        assert!((30..=45).contains(&megabytes_per_second));
        assert!((100_000_000..150_000_000).contains(&progress.read_bytes_per_second));
    }
}

#[tokio::test]
async fn bad_block_in_a_long_read_counts_only_against_its_cell() {
    let (_home, disk) = new_disk();
    let store = Store::open(disk.clone());
    let shards = fill(&store, 20, 50 << 10).await;
    disk.set_faults(Faults {
        bad_block: Some((1, 64 << 10)),
        ..Faults::default()
    });
    scrub(&store).await;
    assert_eq!(
        store.shards.damaged_shards().await.unwrap(),
        [(shards[1].blob, 0)]
    );
}

#[tokio::test]
async fn scattered_sources_are_read_in_one_sweep() {
    let (_home, disk) = new_disk();
    let store = Store::open(disk.clone());
    let shards = fill(&store, 250, 12 << 10).await;
    let wanted: Vec<_> = shards.iter().step_by(5).rev().collect();
    let source = |one: &&TestShard| SourceCell {
        blob: one.blob,
        shard: 0,
        root: one.root(),
        stripe: 0,
    };
    let mut cells: Vec<_> = wanted.iter().map(source).collect();
    disk.take_cost();
    for (frames, shard) in store
        .shards
        .read_sources(cells.clone())
        .await
        .into_iter()
        .zip(wanted)
    {
        let frames = frames.unwrap();
        assert!(frames.data == shard.cells[0] && frames.hashes == shard.hashes(0));
    }
    assert_eq!(disk.take_cost().seeks, 1);

    cells[0].root = [0; 16];
    cells[1].stripe = 1;
    disk.flip(1, 500, 0);
    let results = store.shards.read_sources(cells).await.into_iter();
    let errors: Vec<_> = results.filter_map(Result::err).collect();
    assert_eq!(
        errors,
        [
            ReadError::Missing,
            ReadError::OutOfRange,
            ReadError::Damaged { stripe: 0 }
        ]
    );
}

#[tokio::test]
async fn adjacent_cells_are_read_with_one_seek_and_damage_counts_only_against_its_cell() {
    const CELL_LEN: usize = 100_000;
    let (_home, disk) = new_disk();
    let store = Store::open(disk.clone());
    let shard = TestShard::new(blob(0), 0, &[CELL_LEN; 4]);
    store.write(&shard).await.unwrap();
    let read = async |stripes: [u32; 4], first_frame| {
        let slices = stripes.map(|stripe| CellSlice {
            stripe,
            first_frame,
            frame_count: 0,
        });
        let shards = Arc::clone(&store.shards);
        let results = shards.read_slices(shard.blob, 0, slices.into(), FrameCheck::Hashes);
        let cells = results.map(|result| result.map(|frames| frames.data));
        cells.collect::<Vec<_>>().await
    };
    let cell = |stripe: usize| Ok(shard.cells[stripe].clone());
    disk.take_cost();
    // One read at a time would seek back for each of these.
    assert!(read([3, 2, 1, 0], 0).await == [3, 2, 1, 0].map(cell));
    assert_eq!(disk.take_cost().seeks, 1);
    let second_frames = [0, 1, 2, 3].map(|stripe| Ok(shard.cells[stripe].slice(1 << 16..)));
    assert!(read([0, 1, 2, 3], 1).await == second_frames);

    disk.flip(1, 250_000, 0);
    let damaged = Err(ReadError::Damaged { stripe: 2 });
    assert!(read([0, 1, 2, 3], 0).await == [cell(0), cell(1), damaged]);
    assert_eq!(store.list().await[0].damaged_stripes, [2]);
}

#[tokio::test]
async fn cells_that_are_not_in_the_cache_are_joined_however_often_they_were_read() {
    let (_home, disk) = new_disk();
    let store = Store::open(disk.clone());
    let shard = TestShard::new(blob(0), 0, &[300_000; 2]);
    store.write(&shard).await.unwrap();
    for _ in 0..3 {
        let slices = [1, 0].map(|stripe| CellSlice {
            stripe,
            first_frame: 0,
            frame_count: 0,
        });
        disk.take_cost();
        let shards = Arc::clone(&store.shards);
        let results = shards.read_slices(shard.blob, 0, slices.into(), FrameCheck::Tags);
        let cells: Vec<_> = results.map(|result| result.unwrap().data).collect().await;
        assert!(cells.iter().eq(shard.cells.iter().rev()));
        assert_eq!(disk.take_cost().seeks, 1);
    }
}

#[tokio::test]
async fn shards_that_were_deleted_in_any_order_are_freed_together() {
    let (_home, disk) = new_disk();
    let store = Store::open(disk.clone());
    fill(&store, 1200, 5000).await;
    for first in (0..1200).step_by(40) {
        store
            .shards
            .remove((first..first + 40).map(blob).collect())
            .await
            .unwrap();
        store.clock.advance(GRACE);
    }
    disk.take_cost();
    store.shards.reclaim(30).await.unwrap();
    let cost = disk.take_cost();
    println!("freeing of 1200 shards: {cost:?}");
    assert!(cost.seeks + cost.syncs + cost.lookups <= 12);
    assert!(store.list().await.is_empty() && disk.allocated_bytes(1).unwrap() < 100_000);
}

#[tokio::test]
async fn scrub_waits_for_the_time_that_deletion_has_taken_from_clients() {
    let (_home, disk) = new_disk();
    let store = Store::open(disk.clone());
    fill(&store, 2, 1000).await;
    store.shards.remove(vec![blob(0)]).await.unwrap();
    store.clock.advance(GRACE);
    disk.drive(store.clock.clone());
    let start = store.clock.monotonic();
    store.shards.record_client_use();
    // The pause of the deletion does not advance the clock.
    store.shards.reclaim(25).await.unwrap();
    assert!(store.clock.monotonic() > start);
    let settings = ScrubSettings {
        share_percent: 25,
        ..SCRUB
    };
    let pause = store.shards.scrub(settings).await.unwrap();
    assert_eq!(pause, store.clock.monotonic().saturating_sub(start) * 3);
}

#[tokio::test]
async fn restarts_read_no_segment_and_checks_do_not_visit_all() {
    let (_home, disk) = new_disk();
    let segment_len_bytes = 2048;
    let label = Label {
        segment_len_bytes,
        ..label()
    };
    disk.replace_file(label::FILE_NAME, &label.encode())
        .unwrap();
    let open = || open_with_segments(&disk, segment_len_bytes);
    let store = open();
    fill(&store, 500, 1000).await;
    store.close();
    // This opening seals the last segment.
    open().close();
    let before = tables(disk.index_dir());

    disk.take_cost();
    let store = open();
    store.shards.reclaim(30).await.unwrap();
    store.close();
    let cost = disk.take_cost();
    assert_eq!(
        (cost.time(), cost.lookups),
        (Duration::ZERO, 1000),
        "one listing, and the length of each file"
    );
    assert_eq!(tables(disk.index_dir()), before);

    let store = open();
    disk.take_cost();
    store.shards.check().await.unwrap();
    assert_eq!(disk.take_cost().lookups, 64);
    disk.remove_segment(1).unwrap();
    for _ in 0..8 {
        store.shards.check().await.unwrap();
    }
    assert_eq!(store.shards.damaged_shards().await.unwrap(), [(blob(0), 0)]);
}

#[tokio::test]
async fn probes_take_thirteen_accesses_of_a_hard_disk_in_fifteen_seconds() {
    let (_home, disk) = new_disk();
    disk.replace_file(label::FILE_NAME, &label().encode())
        .unwrap();
    let store = Store::open(disk.clone());
    fill(&store, 1, 1000).await;
    disk.drive(store.clock.clone());
    store.shards.check().await.unwrap();
    disk.take_cost();
    for _ in 0..20 {
        store.clock.advance(Duration::from_secs(3));
        store.read(blob(0), 0, 0).await.unwrap();
        store.shards.check().await.unwrap();
    }
    let cost = disk.take_cost();
    // A probe has six writes, each with its sync, and one read.
    assert_eq!(cost.seeks + cost.syncs, 20 + 4 * 13);
}

#[tokio::test]
async fn large_index_is_scrubbed_in_parts_and_read_at_opening_only_after_foreign_changes_or_damage()
{
    const COUNT: u32 = 60_000;
    const RECORD_LEN: u64 = 128;
    let (_home, disk) = new_disk();
    let store = Store::open(disk.clone());
    fill(&store, COUNT, 10).await;
    disk.take_cost();
    scrub(&store).await;
    let cost = disk.take_cost();
    let total = u64::from(COUNT) * RECORD_LEN;
    assert_eq!((cost.seeks, cost.bytes), (1, total));
    store.close();

    // Like an earlier release, this changes a shard without the sums.
    let mut batch = Batch::default();
    batch.delete_shard(blob(0), 0);
    Index::open(disk.index_dir()).unwrap().write(batch).unwrap();
    let store = Store::open(disk.clone());
    assert_eq!(live_bytes(&store).await, total - RECORD_LEN);
    store.close();

    let tables = tables(disk.index_dir()).into_iter();
    let table = tables
        .max_by_key(|path| path.metadata().unwrap().len())
        .unwrap();
    let mut content = fs::read(&table).unwrap();
    let late_row = content.len() / 4 * 3;
    content[late_row] ^= 1;
    fs::write(table, content).unwrap();
    let store = Store::open(disk.clone());
    assert_eq!(live_bytes(&store).await, total - RECORD_LEN);
    assert!(store.shards.list(None, None, usize::MAX).await.is_err());
    store.close();

    let store = Store::open(disk.clone());
    assert_eq!(live_bytes(&store).await, total);
    assert_eq!(store.list().await.len(), COUNT as usize);
}
