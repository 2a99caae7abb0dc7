//! Files of a disk that are deleted, shortened or replaced by older copies, during a stop or while the disk is open.

use std::fs;
use std::path::{Path, PathBuf};

use cairn_storage::label;
use cairn_storage::shards::ScrubSettings;
use cairn_types::id::Epoch;
use cairn_types::time::Timestamp;
use tempfile::TempDir;

use crate::shard::{TestShard, blob};
use crate::store::{GRACE, Store, copy_dir, label};

const MIB: usize = 1 << 20;

/// Segment, the length that is left of it unless it is deleted, and the numbers of the shards that are then lost.
type Loss = (u32, Option<u64>, &'static [u32]);

/// The sealed segment 1 has the shards 0 to 6, and the open segment 2 has the others.
const LOSSES: [Loss; 5] = [
    (1, None, &[0, 1, 2, 3, 4, 5, 6]),
    (1, Some(11 << 19), &[5, 6]),
    (2, None, &[7, 8, 9]),
    (2, Some(0), &[7, 8, 9]),
    (2, Some(3 << 19), &[8, 9]),
];

fn shard(number: u32) -> TestShard {
    TestShard::new(blob(number), 0, &[MIB])
}

async fn store_with_shards(count: u32) -> (TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(label::FILE_NAME), label().encode()).unwrap();
    let store = Store::open_dir(dir.path());
    for number in 0..count {
        store.write(&shard(number)).await.unwrap();
    }
    (dir, store)
}

fn segment(dir: &Path, number: u32) -> PathBuf {
    dir.join(format!("segments/{number:08}.seg"))
}

fn cut(path: &Path, len: Option<u64>) {
    match len {
        None => fs::remove_file(path).unwrap(),
        Some(len) => {
            let file = fs::File::options().write(true).open(path).unwrap();
            file.set_len(len).unwrap();
        }
    }
}

async fn check_twice(store: &Store) {
    for _ in 0..2 {
        store.shards.check().await.unwrap();
    }
}

/// Asserts that the list for repair, the status and the list for a census agree on these shards of one cell.
async fn assert_lost(store: &Store, numbers: &[u32]) {
    let expected: Vec<_> = numbers.iter().map(|number| (blob(*number), 0)).collect();
    assert_eq!(store.shards.damaged_shards().await.unwrap(), expected);
    let status = store.shards.status().await.unwrap();
    assert_eq!(status.damaged_cells, expected.len() as u64);
    let listed = store.list().await.into_iter();
    let listed = listed.filter(|one| !one.removed && !one.damaged_stripes.is_empty());
    let listed: Vec<_> = listed.map(|one| (one.blob, one.shard)).collect();
    assert_eq!(listed, expected);
}

async fn repair_and_reopen(dir: &Path, store: Store, lost: &[u32]) {
    for number in lost {
        store.write(&shard(*number)).await.unwrap();
    }
    check_twice(&store).await;
    assert_lost(&store, &[]).await;
    store.collect_all().await;
    store.close();
    let store = Store::open_dir(dir);
    assert_lost(&store, &[]).await;
    for number in 0..10 {
        assert!(store.has(&shard(number)).await, "{number} after {lost:?}");
    }
    store.close();
}

#[tokio::test]
async fn cells_that_were_lost_during_a_stop_count_at_each_start_until_their_repair() {
    for (number, len, lost) in LOSSES {
        let (dir, store) = store_with_shards(10).await;
        store.close();
        cut(&segment(dir.path(), number), len);

        let store = Store::open_dir(dir.path());
        assert_lost(&store, lost).await;
        assert!(store.shards.scrub_progress().is_unconfirmed);
        store.write(&shard(10)).await.unwrap();
        store.close();

        let store = Store::open_dir(dir.path());
        store.read(blob(lost[0]), 0, 0).await.unwrap_err();
        assert_lost(&store, lost).await;
        repair_and_reopen(dir.path(), store, lost).await;
    }
}

#[tokio::test]
async fn cells_that_are_lost_under_a_writer_count_after_two_checks() {
    for (number, len, lost) in LOSSES {
        let (dir, store) = store_with_shards(10).await;
        cut(&segment(dir.path(), number), len);
        store.write(&shard(10)).await.unwrap();
        check_twice(&store).await;

        assert_lost(&store, lost).await;
        assert!(store.has(&shard(10)).await);
        repair_and_reopen(dir.path(), store, lost).await;
    }
}

#[tokio::test]
async fn cells_count_again_when_their_file_is_put_back() {
    let (dir, store) = store_with_shards(1).await;
    let path = segment(dir.path(), 1);
    let older = fs::read(&path).unwrap();
    store.write(&shard(1)).await.unwrap();
    store.close();
    let whole = fs::read(&path).unwrap();
    fs::write(&path, older).unwrap();

    let store = Store::open_dir(dir.path());
    store.collect_all().await;
    assert_lost(&store, &[1]).await;
    fs::write(&path, whole).unwrap();
    check_twice(&store).await;

    assert_lost(&store, &[]).await;
    assert!(store.has(&shard(1)).await);
    store.close();
}

#[tokio::test]
async fn loss_behind_the_cell_of_an_unfinished_write_counts_after_a_kill() {
    let (dir, store) = store_with_shards(0).await;
    let unfinished = TestShard::new(blob(9), 0, &[1000, 1000]);
    let mut writer = store.shards.begin(blob(9), 0, Epoch::new(1)).unwrap();
    let cell = unfinished.cells[0].clone();
    let hashes = unfinished.hashes(0);
    writer.write_cell(0, cell, hashes).await.unwrap();
    writer.send_held_cell().await.unwrap();
    store.write(&shard(0)).await.unwrap();
    let killed = tempfile::tempdir().unwrap();
    copy_dir(dir.path(), killed.path());
    drop(writer);
    store.close();
    cut(&segment(killed.path(), 1), Some(5000));

    let store = Store::open_dir(killed.path());
    assert_lost(&store, &[0]).await;
    store.close();
}

#[tokio::test]
async fn missing_file_without_live_cells_is_no_loss() {
    let (dir, store) = store_with_shards(10).await;
    let first = (0..7).map(blob).collect();
    store.shards.remove(first).await.unwrap();
    store.close();
    cut(&segment(dir.path(), 1), None);

    let store = Store::open_dir(dir.path());
    store.clock.advance(GRACE * 2);
    store.collect_all().await;
    check_twice(&store).await;

    assert_lost(&store, &[]).await;
    assert!(!store.shards.scrub_progress().is_unconfirmed);
    store.close();
}

#[tokio::test]
async fn lost_list_of_damaged_cells_calls_for_a_scrub() {
    let settings = ScrubSettings {
        period: std::time::Duration::ZERO,
        requested: Some(Timestamp::from_millis(7)),
        share_percent: 100,
    };
    for len in [None, Some(9)] {
        let (dir, store) = store_with_shards(1).await;
        let mut content = fs::read(segment(dir.path(), 1)).unwrap();
        content[5000] ^= 1;
        fs::write(segment(dir.path(), 1), content).unwrap();
        store.shards.scrub(settings).await.unwrap();
        assert!(!store.shards.scrub_progress().is_unconfirmed);
        store.close();
        cut(&dir.path().join("damaged"), len);

        let store = Store::open_dir(dir.path());
        assert!(store.shards.scrub_progress().is_unconfirmed);
        store.shards.scrub(settings).await.unwrap();
        assert_lost(&store, &[0]).await;
        store.close();
    }
}
