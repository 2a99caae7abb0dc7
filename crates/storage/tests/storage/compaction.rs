//! Replacement of shards and compaction of segments, with and without power cuts.

use std::path::Path;
use std::sync::Arc;

use cairn_runtime::{ManualClock, Metrics};
use cairn_storage::disk::Disk;
use cairn_storage::label::Label;
use cairn_storage::registry::WriteConflict;
use cairn_storage::shards::{CellSlice, ReadError, ShardWriter, Shards, WriteError};
use cairn_testkit::simulated_disk::{Faults, SimulatedDisk};
use cairn_types::id::Epoch;
use cairn_types::time::Timestamp;

use crate::shard::{TestShard, blob};
use crate::store::{GRACE, Store, copy_dir, label};

/// Opens a disk with segments of 128 KiB.
fn open(disk: &Arc<SimulatedDisk>) -> Store {
    open_with_segments(disk, 128 << 10)
}

pub(crate) fn open_with_segments(disk: &Arc<SimulatedDisk>, segment_len_bytes: u64) -> Store {
    let label = Label {
        segment_len_bytes,
        ..label()
    };
    let clock = ManualClock::new(Timestamp::from_millis(1_000_000));
    let metrics = Metrics::new();
    let opened = Shards::open(disk.clone(), label, GRACE, clock.clone(), &metrics);
    let (shards, report) = opened.unwrap();
    assert!(!report.miscounted);
    let shards = Arc::new(shards);
    Store {
        shards,
        clock,
        metrics,
    }
}

fn new_disk(home: &Path) -> Arc<SimulatedDisk> {
    Arc::new(SimulatedDisk::new(home.join("index"), 1 << 30))
}

/// Closes the disk, and opens it again without its index and its unsynced writes.
fn rebuild(store: Store, disk: &SimulatedDisk, index_dir: &Path) -> Store {
    store.close();
    open(&Arc::new(disk.power_cut(index_dir.to_owned(), |_| 0)))
}

fn allocated(disk: &SimulatedDisk) -> u64 {
    let segments = disk.segments().unwrap().into_iter();
    segments
        .map(|segment| disk.allocated_bytes(segment).unwrap())
        .sum()
}

async fn finish(mut writer: ShardWriter, shard: &TestShard) -> Result<[u8; 16], WriteError> {
    for (stripe, cell) in (0..).zip(&shard.cells) {
        writer
            .write_cell(stripe, cell.clone(), shard.hashes(stripe))
            .await?;
    }
    writer.finish().await
}

fn begin_replacement(store: &Store, shard: &TestShard) -> Result<ShardWriter, WriteError> {
    store
        .shards
        .begin_replacement(shard.blob, 0, Epoch::new(1), shard.root())
}

async fn replace(store: &Store, shard: &TestShard) -> Result<[u8; 16], WriteError> {
    finish(begin_replacement(store, shard)?, shard).await
}

/// Compacts until nothing is left to do, or the disk has failed.
async fn compact_all(store: &Store) {
    while store.shards.compact().await == Ok(true) {}
}

/// Writes 72 small shards and removes three of four, one by one, so that their blocks are not freed. Returns
/// the others. Tombstones lie between the shards.
async fn fragment(store: &Store) -> Vec<TestShard> {
    let mut kept = Vec::new();
    for number in 0..72 {
        let lens: &[usize] = [&[4300][..], &[100], &[5000, 900]][number as usize % 3];
        let shard = TestShard::new(blob(number), 0, lens);
        store.write(&shard).await.unwrap();
        if number % 4 == 0 {
            kept.push(shard);
        } else {
            store.shards.remove(vec![shard.blob]).await.unwrap();
            store.clock.advance(GRACE);
            store.collect_all().await;
        }
    }
    kept
}

/// Checks that exactly these shards are live, and intact.
async fn check_live(store: &Store, expected: &[TestShard]) {
    let list = store.list().await;
    let live = list.iter().filter(|one| !one.removed).map(|one| one.blob);
    let blobs = expected.iter().map(|shard| shard.blob);
    assert_eq!(live.collect::<Vec<_>>(), blobs.collect::<Vec<_>>());
    for shard in expected {
        assert!(store.has(shard).await, "{} is damaged", shard.blob);
    }
}

#[tokio::test]
async fn replacement_supersedes_a_different_or_removed_shard_only_with_the_announced_root() {
    let home = tempfile::tempdir().unwrap();
    let disk = new_disk(home.path());
    let store = open(&disk);
    let wrong = TestShard::new(blob(1), 0, &[5000, 10]);
    let right = [1, 2].map(|number| TestShard::new(blob(number), 0, &[6000, 20]));
    store.write(&wrong).await.unwrap();
    store.write(&right[1]).await.unwrap();
    store.shards.remove(vec![blob(2)]).await.unwrap();

    let other = TestShard::new(blob(1), 0, &[7]);
    let refused = finish(begin_replacement(&store, &right[0]).unwrap(), &other).await;
    assert_eq!(refused, Err(WriteConflict::WrongRoot.into()));
    assert!(store.has(&wrong).await);
    for shard in &right {
        assert_eq!(replace(&store, shard).await, Ok(shard.root()));
    }

    check_live(&store, &right).await;
    let store = rebuild(store, &disk, &home.path().join("rebuilt"));
    check_live(&store, &right).await;
    store.clock.advance(GRACE);
    store.collect_all().await;
    check_live(&store, &right).await;
}

#[tokio::test]
async fn attempt_that_began_last_wins_even_if_it_finishes_first() {
    let home = tempfile::tempdir().unwrap();
    let disk = new_disk(home.path());
    let store = open(&disk);
    let shard = TestShard::new(blob(1), 0, &[20_000]);
    let other = TestShard::new(blob(1), 0, &[7]);
    let [same, different] = [&shard, &other].map(|one| begin_replacement(&store, one).unwrap());
    store.write(&shard).await.unwrap();
    copy_dir(&home.path().join("index"), &home.path().join("older"));

    assert_eq!(finish(same, &shard).await, Ok(shard.root()));
    let refused = finish(different, &other).await;
    assert_eq!(refused, Err(WriteConflict::DifferentContent.into()));
    store.collect_all().await;

    assert!(
        rebuild(store, &disk, &home.path().join("older"))
            .has(&shard)
            .await
    );
}

#[tokio::test]
async fn compaction_frees_the_blocks_between_small_shards_under_running_reads() {
    let home = tempfile::tempdir().unwrap();
    let disk = new_disk(home.path());
    let store = open(&disk);
    let kept = fragment(&store).await;
    let located = store.shards.locate(blob(0), 0).await.unwrap();
    let group = blob(0).placement_group();
    store
        .shards
        .advance_epoch(group, Epoch::new(9))
        .await
        .unwrap();
    assert!(disk.allocated_bytes(1).unwrap() > 100 << 10);

    compact_all(&store).await;

    assert!(!disk.segments().unwrap().contains(&1));
    let slice = CellSlice {
        stripe: 0,
        first_frame: 0,
        frame_count: 0,
    };
    assert_eq!(
        store.shards.read(located, slice).await.unwrap().data,
        kept[0].cells[0]
    );
    check_live(&store, &kept).await;
    assert_eq!(store.shards.status().await.unwrap().damaged_cells, 0);
}

#[tokio::test]
async fn waste_that_was_not_worth_copying_counts_again_after_further_removals() {
    let home = tempfile::tempdir().unwrap();
    let disk = new_disk(home.path());
    let store = open_with_segments(&disk, 2 << 20);
    let len = 17 << 10;
    let shards: Vec<_> = (0..240)
        .map(|number| TestShard::new(blob(number), 0, &[len]))
        .collect();
    for shard in &shards {
        store.write(shard).await.unwrap();
    }

    // After the second round, merging the dead records suffices. After the third, it does not.
    for round in 1..4 {
        let removed = shards.iter().skip(round).step_by(4).map(|shard| shard.blob);
        store.shards.remove(removed.collect()).await.unwrap();
        store.clock.advance(GRACE);
        store.collect_all().await;
        compact_all(&store).await;
    }

    let kept: Vec<_> = shards.into_iter().step_by(4).collect();
    check_live(&store, &kept).await;
    let live = (kept.len() * len) as u64;
    assert!(
        allocated(&disk) <= live * 7 / 6,
        "{} for {live}",
        allocated(&disk)
    );
}

#[tokio::test]
async fn compaction_leaves_a_damaged_shard_to_repair_and_comes_to_rest() {
    let home = tempfile::tempdir().unwrap();
    let disk = new_disk(home.path());
    let store = open(&disk);
    let kept = fragment(&store).await;
    disk.flip(1, 1000, 0);

    compact_all(&store).await;

    assert!(disk.allocated_bytes(1).unwrap() <= 16 << 10);
    assert_eq!(store.shards.status().await.unwrap().damaged_cells, 1);
    assert_eq!(
        store.read(blob(0), 0, 0).await,
        Err(ReadError::Damaged { stripe: 0 })
    );
    replace(&store, &kept[0]).await.unwrap();
    store.collect_all().await;
    assert!(!disk.segments().unwrap().contains(&1));
    check_live(&store, &kept).await;
}

#[tokio::test]
async fn compaction_uses_the_reserve_of_a_full_disk() {
    let home = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(
        home.path().join("index"),
        (16 << 20) + 300_000,
    ));
    let store = open(&disk);
    let kept = fragment(&store).await;
    let mut writer = store.shards.begin(blob(99), 0, Epoch::new(1)).unwrap();
    // Simulates another program, which takes a part of the reserve.
    disk.create_segment(1000)
        .unwrap()
        .write(0, &[&vec![1; 1 << 20]])
        .unwrap();
    let refused = TestShard::new(blob(99), 0, &[10]);
    writer
        .write_cell(0, refused.cells[0].clone(), refused.hashes(0))
        .await
        .unwrap();
    assert_eq!(writer.finish().await, Err(WriteError::Full));
    let before = allocated(&disk);

    compact_all(&store).await;

    assert!(!disk.segments().unwrap().contains(&1) && allocated(&disk) < before);
    check_live(&store, &kept).await;
}

#[tokio::test]
async fn torn_copy_does_not_supersede_its_original_in_a_later_rebuild() {
    let home = tempfile::tempdir().unwrap();
    let disk = new_disk(home.path());
    let store = open(&disk);
    let shards = [1, 2].map(|number| TestShard::new(blob(number), 0, &[5000]));
    store.write(&shards[0]).await.unwrap();
    replace(&store, &shards[0]).await.unwrap();
    store.write(&shards[1]).await.unwrap();
    // As if a sector of the copy had not reached the disk.
    disk.flip(1, 7000, 0);
    store.close();
    let found = Arc::new(disk.power_cut(home.path().join("second"), |_| 0));

    // The first recovery verifies the cells and seals the segment; the next one trusts the seal.
    check_live(
        &rebuild(open(&found), &found, &home.path().join("third")),
        &shards,
    )
    .await;
}

/// Replaces one shard, removes another and compacts, until the power goes off after `changes` changes. Then
/// checks the disk with the index in `index`. Returns whether all the work was done before the cut.
async fn cut_power(
    fragmented: &SimulatedDisk,
    kept: &[TestShard],
    changes: u64,
    index: &str,
) -> bool {
    let home = tempfile::tempdir().unwrap();
    let dir = |name: &str| home.path().join(name);
    copy_dir(fragmented.index_dir(), &dir("current"));
    copy_dir(fragmented.index_dir(), &dir("older"));
    let disk = Arc::new(fragmented.power_cut(dir("current"), |_| 1));
    let store = open(&disk);
    disk.set_faults(Faults {
        power_off_after: Some(disk.mutations() + changes),
        ..Faults::default()
    });
    let new = TestShard::new(kept[1].blob, 0, &[3000, 3000]);
    let is_replaced = replace(&store, &new).await.is_ok();
    let is_removed = store.shards.remove(vec![kept[2].blob]).await.is_ok();
    compact_all(&store).await;
    let is_done = disk.space().is_ok();
    store.close();

    let mut state = changes;
    let found = Arc::new(disk.power_cut(dir(index), |below| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        usize::try_from(state >> 33).unwrap() % below
    }));
    let store = open(&found);
    let mut expected = kept.to_vec();
    if is_replaced || store.has_root(&new).await {
        expected[1] = new;
    }
    if is_removed || !store.has_root(&kept[2]).await {
        expected.remove(2);
    }
    println!("power cut after {changes} changes, {index} index");
    check_live(&store, &expected).await;
    store.clock.advance(GRACE);
    store.collect_all().await;
    compact_all(&store).await;
    check_live(&rebuild(store, &found, &dir("rebuilt")), &expected).await;
    is_done
}

impl Store {
    async fn has_root(&self, shard: &TestShard) -> bool {
        let mut list = self.list().await.into_iter();
        list.any(|one| one.blob == shard.blob && one.root == shard.root() && !one.removed)
    }
}

#[tokio::test]
async fn power_cut_at_any_point_of_replacement_and_compaction_loses_and_revives_nothing() {
    let home = tempfile::tempdir().unwrap();
    let disk = new_disk(home.path());
    let store = open(&disk);
    let kept = fragment(&store).await;
    store.close();
    // The index may be current, from before all the work, or lost.
    for (changes, index) in (0..).zip(["current", "older", "lost"].iter().cycle()) {
        if Box::pin(cut_power(&disk, &kept, changes, index)).await {
            assert!(changes > 40, "only {changes} changes");
            break;
        }
    }
}

#[tokio::test]
async fn space_between_large_shards_is_freed_without_holes() {
    let home = tempfile::tempdir().unwrap();
    let disk = new_disk(home.path());
    disk.set_faults(Faults {
        lacks_holes: true,
        ..Faults::default()
    });
    let store = open_with_segments(&disk, 2 << 20);
    let mut kept = Vec::new();
    for number in 0..80 {
        let shard = TestShard::new(blob(number), 0, &[100_000; 3]);
        store.write(&shard).await.unwrap();
        if number % 3 == 0 {
            store.shards.remove(vec![shard.blob]).await.unwrap();
        } else {
            kept.push(shard);
        }
    }
    store.clock.advance(GRACE);
    store.collect_all().await;
    compact_all(&store).await;
    store.collect_all().await;
    let used = allocated(&disk);
    let live = kept.len() as u64 * 300_000;
    assert!(used < live * 5 / 4, "{used} bytes for {live}");
    check_live(&store, &kept).await;
}
