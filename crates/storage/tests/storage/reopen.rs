//! Tests of a single disk on real files: reading, recovery, garbage collection and conflicts.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{Metrics, SystemClock};
use cairn_storage::index::Index;
use cairn_storage::label::{Label, segment_len_bytes};
use cairn_storage::registry::WriteConflict;
use cairn_storage::shards::{CellSlice, ReadError, Shards, WriteError};
use cairn_testkit::simulated_disk::SimulatedDisk;
use cairn_types::id::{Epoch, PlacementGroupId};

use crate::shard::{TestShard, blob};
use crate::spacious_disk::SpaciousDisk;
use crate::store::{GRACE, Store, copy_dir, label};

/// Number of bytes that the file system has allocated for segments.
fn allocated(dir: &Path) -> u64 {
    let segments = fs::read_dir(dir.join("segments")).unwrap();
    segments
        .map(|entry| entry.unwrap().metadata().unwrap().blocks() * 512)
        .sum()
}

fn segment_count(dir: &Path) -> usize {
    fs::read_dir(dir.join("segments")).unwrap().count()
}

/// Returns shards of different shapes: small ones, lengths around frame boundaries, and several stripes.
fn shapes() -> Vec<TestShard> {
    let shapes: [&[usize]; 9] = [
        &[1],
        &[64],
        &[65_535],
        &[65_536],
        &[65_537],
        &[1 << 20],
        &[1 << 20, 1 << 20, 777],
        &[131_072, 64],
        &[200_000; 6],
    ];
    (0..)
        .zip(shapes)
        .map(|(number, lens)| TestShard::new(blob(number), u8::try_from(number).unwrap(), lens))
        .collect()
}

#[tokio::test]
async fn shards_read_back_before_and_after_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    for shard in shapes() {
        assert_eq!(store.write(&shard).await, Ok(shard.root()));
        assert!(store.has(&shard).await);
    }
    store.close();
    let store = Store::open_dir(dir.path());
    for shard in shapes() {
        assert!(store.has(&shard).await);
    }
    store.close();
}

#[tokio::test]
async fn any_range_of_frames_is_returned_with_its_hashes() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shard = TestShard::new(blob(1), 0, &[(1 << 20) - 100]);
    store.write(&shard).await.unwrap();
    let located = store.shards.locate(blob(1), 0).await.unwrap();
    for first_frame in 0..16_u32 {
        for frame_count in 0..=16 - first_frame {
            let slice = CellSlice {
                stripe: 0,
                first_frame,
                frame_count,
            };
            let frames = store.shards.read(located.clone(), slice).await.unwrap();
            let from = usize::try_from(first_frame).unwrap() * 65_536;
            let to = match frame_count {
                0 => usize::MAX,
                count => from + usize::try_from(count).unwrap() * 65_536,
            };
            let to = to.min(shard.cells[0].len());
            assert_eq!(frames.data, shard.cells[0][from..to]);
            assert_eq!(
                frames.hashes,
                shard.hashes(0)[from / 4096..to.div_ceil(65_536) * 16]
            );
        }
    }
    for (stripe, first_frame, frame_count) in
        [(0, 16, 0), (0, 0, 17), (1, 0, 0), (0, u32::MAX, u32::MAX)]
    {
        let slice = CellSlice {
            stripe,
            first_frame,
            frame_count,
        };
        let answer = store.shards.read(located.clone(), slice).await;
        assert_eq!(answer, Err(ReadError::OutOfRange));
    }
    store.close();
}

#[tokio::test]
async fn rebuilt_index_has_the_same_content() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    for shard in shapes() {
        store.write(&shard).await.unwrap();
    }
    // One shard is removed and collected, one is only removed, and one is written twice.
    store.shards.remove(vec![blob(0)]).await.unwrap();
    store.clock.advance(GRACE);
    store.collect_all().await;
    store.shards.remove(vec![blob(1), blob(999)]).await.unwrap();
    store.write(&shapes()[2]).await.unwrap();
    let before = store.list().await;
    let status_before = store.shards.status().await.unwrap();
    store.close();

    fs::remove_dir_all(dir.path().join("index")).unwrap();
    let store = Store::open_dir(dir.path());
    assert_eq!(store.list().await, before);
    let status = store.shards.status().await.unwrap();
    assert_eq!(status.totals, status_before.totals);
    for shard in &shapes()[1..] {
        assert!(store.has(shard).await);
    }
    assert_eq!(store.read(blob(0), 0, 0).await, Err(ReadError::Missing));
    // Opening the store resets the test clock, so the recorded removal time is one grace period in the
    // future. Advance the clock by two periods.
    store.clock.advance(GRACE * 2);
    store.collect_all().await;
    assert_eq!(store.read(blob(1), 1, 0).await, Err(ReadError::Missing));
    store.close();
}

#[tokio::test]
async fn damaged_index_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    for shard in shapes() {
        store.write(&shard).await.unwrap();
    }
    store.close();
    let tables = fs::read_dir(dir.path().join("index")).unwrap();
    let mut damaged = 0;
    for path in tables.map(|entry| entry.unwrap().path()) {
        if path.extension().is_some_and(|extension| extension == "sst") {
            let mut content = fs::read(&path).unwrap();
            content[100] ^= 0x40;
            fs::write(&path, content).unwrap();
            damaged += 1;
        }
    }
    assert!(damaged > 0);
    let store = Store::open_dir(dir.path());
    for shard in shapes() {
        assert!(store.has(&shard).await);
    }
    store.close();
}

#[tokio::test]
async fn acknowledged_shards_survive_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    // Copying the files while the disk is open simulates a kill.
    let copy = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    for shard in shapes() {
        store.write(&shard).await.unwrap();
    }
    copy_dir(dir.path(), copy.path());
    store.close();
    let store = Store::open_dir(copy.path());
    for shard in shapes() {
        assert!(store.has(&shard).await);
    }
    store.close();
}

#[tokio::test]
async fn removed_shard_is_readable_until_the_grace_ends_and_its_space_is_freed() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shard = TestShard::new(blob(1), 0, &[1 << 20, 1 << 20, 1 << 20]);
    let other = TestShard::new(blob(2), 0, &[100_000]);
    store.write(&shard).await.unwrap();
    store.write(&other).await.unwrap();
    store.shards.remove(vec![blob(1)]).await.unwrap();
    let before = store.shards.status().await.unwrap().totals;
    assert!(before.garbage_bytes > 3 << 20);
    store.clock.advance(Duration::from_secs(29));
    store.collect_all().await;
    assert!(store.has(&shard).await);
    assert!(store.list().await[0].removed);
    let taken = allocated(dir.path());
    store.clock.advance(Duration::from_secs(1));
    store.collect_all().await;
    assert_eq!(store.read(blob(1), 0, 0).await, Err(ReadError::Missing));
    assert!(allocated(dir.path()) + (3 << 20) - 16_384 < taken);
    let after = store.shards.status().await.unwrap().totals;
    assert_eq!(after.garbage_bytes, 0);
    assert!(store.has(&other).await);
    store.close();
}

#[tokio::test]
async fn shard_that_was_removed_while_the_clock_was_ahead_is_freed() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shard = TestShard::new(blob(1), 0, &[100_000]);
    store.write(&shard).await.unwrap();
    store.clock.advance(Duration::from_hours(24));
    store.shards.remove(vec![blob(1)]).await.unwrap();
    store.close();

    // Opening the store resets the test clock.
    let store = Store::open_dir(dir.path());
    store.clock.advance(GRACE * 2);
    store.collect_all().await;
    let totals = store.shards.status().await.unwrap().totals;
    assert_eq!(totals.garbage_bytes, 0);
    store.close();
}

#[tokio::test]
async fn grace_gives_way_only_while_writes_are_about_to_fill_the_disk() {
    for (idle_seconds, stays_readable) in [(0, false), (6, true)] {
        let home = tempfile::tempdir().unwrap();
        let disk = SimulatedDisk::new(home.path().join("index"), 64 << 20);
        let store = Store::open(Arc::new(disk));
        store.clock.advance(GRACE);
        store.collect_all().await;
        // More than half of the disk stays free, but less than this shard and the reserve.
        let shard = TestShard::new(blob(1), 0, &[1 << 20; 26]);
        store.write(&shard).await.unwrap();
        for _ in 0..idle_seconds {
            store.clock.advance(Duration::from_secs(1));
            store.collect_all().await;
        }

        store.shards.remove(vec![blob(1)]).await.unwrap();
        store.clock.advance(Duration::from_secs(2));
        store.collect_all().await;

        let totals = store.shards.status().await.unwrap().totals;
        assert_eq!(totals.garbage_bytes > 0, stays_readable);
        assert_eq!(store.read(blob(1), 0, 0).await.is_ok(), stays_readable);
        store.close();
    }
}

#[tokio::test]
async fn pinned_blob_is_kept_until_its_lease_ends() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shard = TestShard::new(blob(1), 0, &[1000]);
    store.write(&shard).await.unwrap();
    store.shards.pin(&[blob(1)], GRACE * 2).unwrap();
    store.shards.remove(vec![blob(1)]).await.unwrap();
    store.clock.advance(GRACE);
    store.collect_all().await;
    assert!(store.has(&shard).await);
    store.clock.advance(GRACE);
    store.collect_all().await;
    assert_eq!(store.read(blob(1), 0, 0).await, Err(ReadError::Missing));
    store.close();
}

#[tokio::test]
async fn readers_can_renew_pins_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shard = TestShard::new(blob(1), 0, &[1000]);
    let other = TestShard::new(blob(2), 0, &[1000]);
    for shard in [&shard, &other] {
        store.write(shard).await.unwrap();
    }
    store.shards.remove(vec![blob(1), blob(2)]).await.unwrap();
    store.close();
    let disk = SpaciousDisk::open(dir.path());
    let store = Store::open_at(disk, Duration::from_secs(5000));
    store.collect_all().await;
    assert!(store.has(&shard).await);
    store.clock.advance(Duration::from_secs(20));
    store.shards.pin(&[blob(1)], GRACE).unwrap();
    store.clock.advance(Duration::from_secs(10));
    store.collect_all().await;
    assert!(store.has(&shard).await);
    assert_eq!(store.read(blob(2), 0, 0).await, Err(ReadError::Missing));
    store.close();
}

#[tokio::test]
async fn locked_index_is_not_rebuilt_but_incomplete_index_is() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shard = TestShard::new(blob(1), 0, &[1000]);
    store.write(&shard).await.unwrap();
    store.close();
    let disk = || SpaciousDisk::open(dir.path());
    let locked = Index::open(&dir.path().join("index")).unwrap();
    assert!(Store::try_open(disk()).is_err());
    assert!(locked.is_complete().unwrap());
    drop(locked);
    let tables = fs::read_dir(dir.path().join("index")).unwrap();
    let is_table = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "sst");
    let table = tables
        .map(|entry| entry.unwrap().path())
        .find(is_table)
        .unwrap();
    fs::remove_file(table).unwrap();
    let store = Store::open_dir(dir.path());
    assert!(store.has(&shard).await);
    store.close();
}

#[tokio::test]
async fn many_cells_are_collected_in_several_rounds() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    for number in 0..5 {
        let shard = TestShard::new(blob(number), 0, &[64; 400]);
        store.write(&shard).await.unwrap();
    }
    store
        .shards
        .remove((0..5).map(blob).collect())
        .await
        .unwrap();
    store.clock.advance(GRACE);
    let mut rounds = Vec::new();
    while rounds.last() != Some(&0) {
        rounds.push(store.shards.collect().await.unwrap());
    }
    assert_eq!(rounds, [2, 2, 1, 0]);
    store.close();
}

#[tokio::test]
async fn empty_segments_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shards: Vec<TestShard> = (0..40)
        .map(|number| TestShard::new(blob(number), 0, &[1 << 20]))
        .collect();
    for shard in &shards {
        store.write(shard).await.unwrap();
    }
    let full = segment_count(dir.path());
    assert!(full >= 5, "{full} segments of 8 MiB for 40 MiB");
    let all = shards.iter().map(|shard| shard.blob).collect();
    store.shards.remove(all).await.unwrap();
    store.clock.advance(GRACE);
    store.collect_all().await;
    assert!(segment_count(dir.path()) <= 2);
    assert!(allocated(dir.path()) < 1 << 20);
    store.close();
    let store = Store::open_dir(dir.path());
    assert!(store.list().await.is_empty());
    store.write(&shards[0]).await.unwrap();
    store.close();
}

#[tokio::test]
async fn abandoned_write_leaves_no_shard_and_frees_its_space() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shard = TestShard::new(blob(1), 0, &[500_000; 4]);
    {
        let mut writer = store.shards.begin(blob(1), 0, Epoch::new(1)).unwrap();
        for stripe in 0..3 {
            let cell = shard.cells[0].clone();
            let hashes = cairn_erasure::frame::frame_hashes(blob(1), stripe, 0, &cell);
            writer.write_cell(stripe, cell, hashes).await.unwrap();
        }
    }
    // Wait for the abandoned attempt to be processed by writing another shard. This write usually goes to the
    // same writer thread, which handles its commands in order.
    store
        .write(&TestShard::new(blob(2), 0, &[100]))
        .await
        .unwrap();
    assert_eq!(store.read(blob(1), 0, 0).await, Err(ReadError::Missing));
    store.close();
    let store = Store::open_dir(dir.path());
    assert_eq!(store.list().await.len(), 1);
    store.collect_all().await;
    assert_eq!(store.shards.status().await.unwrap().totals.garbage_bytes, 0);
    assert!(allocated(dir.path()) < 100_000);
    assert_eq!(store.write(&shard).await, Ok(shard.root()));
    store.close();
}

#[tokio::test]
async fn finished_write_becomes_a_shard_even_if_its_caller_is_cancelled() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shards: Vec<TestShard> = (0..200)
        .map(|number| TestShard::new(blob(number), 0, &[1000]))
        .collect();
    for shard in &shards {
        let mut writer = store.shards.begin(shard.blob, 0, Epoch::new(1)).unwrap();
        let cell = shard.cells[0].clone();
        let hashes = shard.hashes(0);
        writer.write_cell(0, cell, hashes).await.unwrap();
        let finishing = writer.finish();
        // The first poll queues the last cell; then the future is dropped.
        tokio::task::yield_now().await;
        let _ = futures::FutureExt::now_or_never(finishing);
    }
    store
        .write(&TestShard::new(blob(999), 0, &[100]))
        .await
        .unwrap();
    for shard in &shards {
        assert!(store.has(shard).await);
    }
    assert_eq!(store.shards.status().await.unwrap().totals.garbage_bytes, 0);
    store.close();
}

#[tokio::test]
async fn shard_can_be_rewritten_only_with_the_same_content() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shard = TestShard::new(blob(1), 0, &[1000, 10]);
    store.write(&shard).await.unwrap();
    assert_eq!(store.write(&shard).await, Ok(shard.root()));
    let other = TestShard::new(blob(1), 0, &[1000, 11]);
    let refused = Err(WriteError::Conflict(WriteConflict::DifferentContent));
    assert_eq!(store.write(&other).await, refused);
    assert!(store.has(&shard).await);
    store.shards.remove(vec![blob(1)]).await.unwrap();
    assert_eq!(store.write(&other).await, Ok(other.root()));
    store.clock.advance(GRACE);
    store.collect_all().await;
    assert!(store.has(&other).await);
    store.close();
    fs::remove_dir_all(dir.path().join("index")).unwrap();
    let store = Store::open_dir(dir.path());
    assert!(store.has(&other).await);
    assert_eq!(store.list().await.len(), 1);
    store.close();
}

#[tokio::test]
async fn advanced_epoch_rejects_stale_writers_after_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let group = PlacementGroupId::new(1);
    store
        .write_at_epoch(&TestShard::new(blob(1), 0, &[10]), 3)
        .await
        .unwrap();
    // A write does not raise the epoch.
    store
        .write_at_epoch(&TestShard::new(blob(4), 0, &[10]), 2)
        .await
        .unwrap();
    // This write starts with a valid epoch, and a later fence does not abort it.
    let late = TestShard::new(blob(3), 0, &[10]);
    let mut writer = store.shards.begin(blob(3), 0, Epoch::new(3)).unwrap();
    writer
        .write_cell(0, late.cells[0].clone(), late.hashes(0))
        .await
        .unwrap();
    store
        .shards
        .advance_epoch(group, Epoch::new(7))
        .await
        .unwrap();
    store
        .shards
        .advance_epoch(group, Epoch::new(5))
        .await
        .unwrap();
    assert_eq!(writer.finish().await, Ok(late.root()));
    store.close();
    fs::remove_dir_all(dir.path().join("index")).unwrap();
    let store = Store::open_dir(dir.path());
    let stale = store
        .write_at_epoch(&TestShard::new(blob(2), 0, &[10]), 6)
        .await;
    assert!(matches!(
        stale,
        Err(WriteError::Conflict(WriteConflict::StaleEpoch { .. }))
    ));
    store
        .write_at_epoch(&TestShard::new(blob(2), 0, &[10]), 7)
        .await
        .unwrap();
    store.close();
}

#[tokio::test]
async fn damaged_segment_never_yields_wrong_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shards: Vec<TestShard> = (0..4)
        .map(|number| TestShard::new(blob(number), 0, &[300, 66_000]))
        .collect();
    for shard in &shards {
        store.write(shard).await.unwrap();
    }
    let path = fs::read_dir(dir.path().join("segments"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let len = fs::metadata(&path).unwrap().len();
    let mut found = 0;
    for offset in (0..len).filter(|offset| offset % 641 == 0 || offset % 67_000 < 300) {
        flip_bit(&path, offset);
        let mut damaged = 0;
        for shard in &shards {
            for stripe in 0..2 {
                match store.read(shard.blob, 0, stripe).await {
                    Ok(frames) => {
                        assert_eq!(frames.data, shard.cells[usize::try_from(stripe).unwrap()]);
                    }
                    Err(ReadError::Damaged { .. }) => damaged += 1,
                    Err(other) => panic!("{other}"),
                }
            }
        }
        assert!(damaged <= 1);
        let counted = store.shards.status().await.unwrap().damaged_cells;
        assert_eq!(counted, damaged, "cells that are intact again do not count");
        found += damaged;
        flip_bit(&path, offset);
    }
    assert!(found > 500);
    assert!(store.metrics.render().contains(&format!(
        "damaged_cells_total{{disk=\"{:032x}\"}} {found}",
        3
    )));
    for shard in &shards {
        assert!(store.has(shard).await);
    }
    store.close();
}

fn flip_bit(path: &Path, offset: u64) {
    use std::os::unix::fs::FileExt;
    let file = fs::OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 0x10], offset).unwrap();
}

#[tokio::test]
async fn rewriting_a_shard_repairs_its_damaged_cell() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shard = TestShard::new(blob(1), 0, &[5000]);
    store.write(&shard).await.unwrap();
    let path = fs::read_dir(dir.path().join("segments"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    flip_bit(&path, 1000);
    assert_eq!(
        store.read(blob(1), 0, 0).await,
        Err(ReadError::Damaged { stripe: 0 })
    );
    store.write(&shard).await.unwrap();
    assert!(store.has(&shard).await);
    store.close();
}

#[tokio::test]
async fn rebuilt_index_uses_older_attempt_if_the_newer_one_is_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let shard = TestShard::new(blob(1), 0, &[1000, 10]);
    store.write(&shard).await.unwrap();
    store.write(&shard).await.unwrap();
    // Fill and close the segment that contains both attempts.
    for number in 2..12 {
        let other = TestShard::new(blob(number), 0, &[1 << 20]);
        store.write(&other).await.unwrap();
    }
    store.close();
    fs::remove_dir_all(dir.path().join("index")).unwrap();
    // Damage the header of the second attempt's first cell. It follows records of 1088 and 128 bytes.
    flip_bit(&dir.path().join("segments/00000001.seg"), 1088 + 128 + 20);
    let store = Store::open_dir(dir.path());
    assert!(store.has(&shard).await);
    store.close();
}

#[tokio::test]
async fn concurrent_writes_share_syncs() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let writes = (0..200).map(|number| {
        let shard = TestShard::new(blob(number), 0, &[16_384]);
        let store = &store;
        async move { store.write(&shard).await.unwrap() }
    });
    futures::future::join_all(writes).await;
    let text = store.metrics.render();
    let line = text
        .lines()
        .find(|line| line.starts_with("cairn_disk_syncs_total{"))
        .unwrap();
    let syncs: u64 = line.split(' ').next_back().unwrap().parse().unwrap();
    assert!(syncs < 30, "{syncs} syncs for 200 writes");
    store.close();
}

#[tokio::test]
async fn small_store_has_little_space_overhead() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    for number in 0..20 {
        store
            .write(&TestShard::new(blob(number), 0, &[16_384]))
            .await
            .unwrap();
    }
    store.close();
    assert!(allocated(dir.path()) < 20 * 16_384 * 103 / 100 + 8192);
    let index: u64 = fs::read_dir(dir.path().join("index"))
        .unwrap()
        .map(|entry| entry.unwrap().metadata().unwrap().blocks() * 512)
        .sum();
    assert!(index < 256 << 10, "the index takes {index} bytes");
}

#[tokio::test]
async fn disk_with_100_000_shards_opens_without_reading_their_records() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    for round in 0..100 {
        let writes = (0..1000).map(|number| {
            let shard = TestShard::new(blob(round * 1000 + number), 0, &[64]);
            let store = &store;
            async move { store.write(&shard).await.unwrap() }
        });
        futures::future::join_all(writes).await;
    }
    store.close();
    let disk = SpaciousDisk::open(dir.path());
    let clock = SystemClock::shared();
    let (shards, report) = Shards::open(disk, label(), GRACE, clock, &Metrics::new()).unwrap();
    assert!(
        !report.rebuilt && !report.recounted && report.records < 1000,
        "{report:?}"
    );
    shards.close();
    drop(shards);
    let store = Store::open_dir(dir.path());
    assert_eq!(store.list().await.len(), 100_000);
    store.close();
}

#[tokio::test]
async fn removal_with_more_tombstones_than_fit_into_a_segment_ends() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 32 << 20));
    let label = Label {
        segment_len_bytes: segment_len_bytes(0),
        ..label()
    };
    let opened = Shards::open(disk, label, GRACE, SystemClock::shared(), &Metrics::new());
    let shards = Arc::new(opened.unwrap().0);
    // Only a blob that has a shard or a write in progress gets a tombstone.
    let blobs: Vec<_> = (0..65_536).map(blob).collect();
    let begin = |blob: &_| shards.begin(*blob, 0, Epoch::new(1)).unwrap();
    let _writes: Vec<_> = blobs.iter().map(begin).collect();

    assert_eq!(shards.remove(blobs).await, Ok(()));
    shards.close();
}

#[tokio::test]
async fn shards_written_after_a_kill_are_not_hidden_by_the_freed_cells_of_an_aborted_write() {
    let dir = tempfile::tempdir().unwrap();
    let killed = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    let syncs = || {
        let metrics = store.metrics.render();
        metrics
            .lines()
            .find(|line| line.starts_with("cairn_disk_syncs_total"))
            .unwrap()
            .to_owned()
    };
    let aborted = TestShard::new(blob(1), 0, &[200_000, 200_000]);
    let mut writer = store.shards.begin(aborted.blob, 0, Epoch::new(1)).unwrap();
    let at_start = syncs();
    for (stripe, cell) in (0..).zip(&aborted.cells) {
        writer
            .write_cell(stripe, cell.clone(), aborted.hashes(stripe))
            .await
            .unwrap();
        writer.send_held_cell().await.unwrap();
        // The idle writer syncs the first cell, but not yet the second.
        while syncs() == at_start {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    drop(writer);
    while store.shards.status().await.unwrap().totals.garbage_bytes == 0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    store.collect_all().await;
    copy_dir(dir.path(), killed.path());
    store.close();

    let later = [2, 3].map(|number| TestShard::new(blob(number), 0, &[150_000]));
    let store = Store::open_dir(killed.path());
    for shard in &later {
        store.write(shard).await.unwrap();
    }
    store.close();
    fs::remove_dir_all(killed.path().join("index")).unwrap();
    let store = Store::open_dir(killed.path());
    for shard in &later {
        assert!(store.has(shard).await);
    }
    store.close();
}
