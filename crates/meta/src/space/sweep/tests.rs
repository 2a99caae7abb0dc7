//! Listings after a mass deletion, before and after the sweep.

use std::ops::Range;
use std::path::Path;

use bytes::Bytes;
use cairn_catalog::{Store, StoreError};
use cairn_runtime::SystemClock;
use xxhash_rust::xxh3::xxh3_128;

use super::Sweeper;
use crate::database::{Database, Hint, MANY_DELETED_ROWS};
use crate::state::{Applied, ListingView, ReadCounters, Tables};

/// Prefix of the keys of the current objects of bucket 1.
const OBJECTS: [u8; 9] = [0x12, 0, 0, 0, 0, 0, 0, 0, 1];
const ROWS: u32 = 100_000;

fn open(dir: &Path) -> Tables {
    let database = Database::open_for_test(dir, Some(1)).unwrap();
    Tables::recover(1, database, ReadCounters::default()).unwrap()
}

/// Returns a key with a long common prefix, and an end that cannot be compressed.
fn key(number: u32) -> Vec<u8> {
    let number = number.to_be_bytes();
    [
        &OBJECTS,
        b"logs/2026/".as_slice(),
        &number,
        &xxh3_128(&number).to_be_bytes(),
    ]
    .concat()
}

fn write(tables: &Tables, numbers: impl Iterator<Item = u32>, value: Option<&Bytes>) {
    let writes = numbers.map(|number| (key(number), value.cloned()));
    tables.write(writes.collect(), Applied::default()).unwrap();
}

/// Stores `ROWS` rows in table files, and deletes those that `is_kept` rejects.
fn delete_all_but(dir: &Path, is_kept: fn(u32) -> bool) -> Tables {
    let tables = open(dir);
    write(&tables, 0..ROWS, Some(&Bytes::from_static(b"row")));
    tables.database().flush().unwrap();
    write(&tables, (0..ROWS).filter(|number| !is_kept(*number)), None);
    tables
}

/// Reads all rows as a client does. Returns their keys, and the number of deleted rows that each query passed.
fn list(tables: &Tables) -> (Vec<Vec<u8>>, Vec<u64>) {
    let Range { mut start, end } = cairn_catalog::listed_range(&OBJECTS).unwrap();
    let mut keys = Vec::new();
    let mut counts = Vec::new();
    let mut resume = Vec::new();
    loop {
        let before = tables.reads().deleted_rows.get();
        let listed = keys.len();
        let result = {
            let view = ListingView::new(tables, &resume);
            let mut cursor = view.cursor_before(&end);
            let mut result = cursor.seek(&start);
            while let Some((key, _)) = cursor.current() {
                start = [key, &[0]].concat();
                keys.push(key.to_vec());
                result = cursor.next();
            }
            result
        };
        counts.push(tables.reads().deleted_rows.get() - before);
        resume = match result {
            Ok(()) => return (keys, counts),
            Err(StoreError::OverBudget { position }) if keys.len() == listed => position,
            Err(StoreError::OverBudget { .. }) => Vec::new(),
            Err(error) => panic!("{error}"),
        };
    }
}

fn sweep(tables: &Tables) {
    let mut sweeper = Sweeper::new(SystemClock::shared());
    for _ in 0..5 {
        sweeper.step(tables.database()).unwrap();
    }
    assert_eq!(tables.database().hints(&Hint::default(), 1).unwrap(), []);
}

#[test]
fn listing_finds_every_row_with_bounded_work_and_has_the_deleted_rows_removed() {
    let patterns: [fn(u32) -> bool; 3] = [
        |_| false,
        |number| [3, 90_000].contains(&number),
        |number| number % 100 == 0,
    ];
    for is_kept in patterns {
        let dir = tempfile::tempdir().unwrap();
        let tables = delete_all_but(dir.path(), is_kept);
        let database = tables.database();
        database.flush().unwrap();
        // An earlier release leaves no hints.
        let hints = database.hints(&Hint::default(), usize::MAX).unwrap();
        database.remove_hints(&hints).unwrap();
        let kept: Vec<_> = (0..ROWS)
            .filter(|number| is_kept(*number))
            .map(key)
            .collect();

        let (keys, counts) = list(&tables);
        assert_eq!(keys, kept);
        assert!(
            counts.len() > 2 && counts.iter().all(|count| *count < 50_000),
            "{counts:?}"
        );

        sweep(&tables);
        assert_eq!(list(&tables), (kept, vec![0]));
    }
}

#[test]
fn deleted_rows_are_removed_after_a_restart_without_any_listing() {
    let dir = tempfile::tempdir().unwrap();
    drop(delete_all_but(dir.path(), |number| {
        (40_000..41_000).contains(&number)
    }));
    let tables = open(dir.path());
    sweep(&tables);
    let (keys, counts) = list(&tables);
    assert_eq!((keys.len(), counts), (1_000, vec![0]));
}

#[test]
fn slow_deletion_in_key_order_leaves_few_deleted_rows() {
    let dir = tempfile::tempdir().unwrap();
    let tables = delete_all_but(dir.path(), |_| true);
    for batch in 0..20 {
        write(&tables, batch * 1_000..(batch + 1) * 1_000, None);
        sweep(&tables);
    }
    let (_, counts) = list(&tables);
    assert!(counts[0] <= MANY_DELETED_ROWS + 1_000, "{counts:?}");
}

#[test]
fn scattered_deletions_cause_no_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let tables = delete_all_but(dir.path(), |number| number % 10 > 0);
    sweep(&tables);
    assert_eq!(list(&tables).1, [10_000]);
}

#[test]
fn deleted_rows_before_the_first_row_do_not_shorten_the_page() {
    let dir = tempfile::tempdir().unwrap();
    let tables = open(dir.path());
    // These deletions hide no values, as after a flush, so one move passes more of them than the budget.
    write(&tables, 0..30_000, None);
    write(&tables, 30_000..30_010, Some(&Bytes::from_static(b"row")));
    let (keys, counts) = list(&tables);
    assert_eq!((keys.len(), counts), (10, vec![30_000]));
}
