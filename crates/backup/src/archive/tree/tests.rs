//! Trees against a map in memory.

use std::collections::BTreeMap;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::{Leaves, NodeCache, Nodes, Row, TreeWriter};
use crate::archive::Archive;
use crate::archive::layout::Tree;
use crate::archive::stored_items::StoredItems;
use crate::archive::tests::archive;
use crate::error::Error;

type Rows = BTreeMap<Bytes, Bytes>;

/// Returns bytes that do not compress.
fn noise(seed: u64, len: usize) -> Bytes {
    let words = (0..).map(|index: u64| xxh3_64(&(seed << 32 | index).to_be_bytes()));
    words.flat_map(u64::to_be_bytes).take(len).collect()
}

/// Stores a tree as a backup does, and returns it with the number of bytes that were sent.
async fn write(archive: &Archive, rows: &Rows) -> (Tree, u64) {
    let before = archive.written_bytes();
    let scratch = tempfile::tempdir().unwrap();
    let stored = StoredItems::load(archive, scratch.path()).await.unwrap();
    let mut writer = TreeWriter::new(archive, &stored);
    writer.begin_tree(Leaves::Short);
    for batch in Vec::from_iter(rows.clone()).chunks(100) {
        writer.add(batch.to_vec()).await.unwrap();
    }
    let tree = writer.end_tree().await.unwrap();
    writer.finish().await.unwrap();
    drop(stored);
    assert_eq!(std::fs::read_dir(scratch.path()).unwrap().count(), 0);
    (tree, archive.written_bytes() - before)
}

/// Returns at most `limit` rows from each of the keys on.
async fn scan(
    archive: &Archive,
    tree: &Tree,
    starts: Vec<Bytes>,
    limit: usize,
) -> Result<Vec<Row>, Error> {
    let tree = tree.clone();
    let work = move |nodes: &Nodes| {
        let mut rows = Vec::new();
        let mut cursor = tree.cursor(nodes);
        for start in starts {
            cursor.seek(&start)?;
            let exact = cursor.current().filter(|(key, _)| *key == start);
            assert_eq!(tree.get(nodes, &start)?, exact.map(|row| row.1.clone()));
            for _ in 0..limit {
                let Some(row) = cursor.current() else { break };
                rows.push(row.clone());
                cursor.advance()?;
            }
        }
        Ok(rows)
    };
    NodeCache::new(archive).read(work).await
}

async fn assert_has(archive: &Archive, tree: &Tree, rows: &Rows) {
    let all = scan(archive, tree, vec![Bytes::new()], usize::MAX).await;
    assert!(all.unwrap() == Vec::from_iter(rows.clone()));
    let present = rows.keys().step_by(rows.len() / 30 + 1).cloned();
    let absent = (0..30)
        .map(|seed| noise(seed, 3))
        .chain([vec![255; 9].into()]);
    let starts: Vec<_> = present.chain(absent).collect();
    let from = |start: &Bytes| rows.range(start.clone()..).take(2);
    let expected = starts.iter().flat_map(from);
    let expected: Vec<_> = expected.map(|(k, v)| (k.clone(), v.clone())).collect();
    assert!(scan(archive, tree, starts, 2).await.unwrap() == expected);
}

#[tokio::test]
async fn trees_of_any_height_return_their_rows() {
    let mut heights = Vec::new();
    // The last shape has a row that is longer than a node's limit, and the one before it the longest keys.
    let shapes = [
        (0, 8, 0),
        (1, 8, 0),
        (900, 8, 50),
        (400, 2100, 0),
        (3, 8, 300_000),
    ];
    for (count, key_len, value_len) in shapes {
        let row = |seed| (noise(seed, key_len), noise(seed, value_len));
        let rows: Rows = (0..count).map(row).collect();
        let (_, archive) = archive();
        let (tree, _) = write(&archive, &rows).await;
        assert_has(&archive, &tree, &rows).await;
        heights.push(tree.height);
    }
    assert_eq!(heights, [0, 0, 1, 3, 1]);
}

#[tokio::test]
async fn later_tree_sends_little_more_than_its_changed_rows() {
    let (place, archive) = archive();
    // These rows fill more than one pack.
    let content = noise(1, 8192 + 1100);
    let row = |seed: u16| {
        (
            noise(seed.into(), 20),
            content.slice(usize::from(seed)..).slice(..8192),
        )
    };
    let mut rows: Rows = (0..1100).map(row).collect();
    let (first, first_bytes) = write(&archive, &rows).await;
    let original = rows.clone();
    assert_eq!(write(&archive, &rows).await, (first.clone(), 0));

    for seed in 0..4 {
        rows.insert(noise(seed, 20), noise(seed + 2, 8192));
        rows.remove(&noise(seed + 100, 20));
        rows.insert(noise(seed + 5000, 20), noise(seed + 9, 8192));
    }
    let (second, second_bytes) = write(&archive, &rows).await;
    assert!(
        second_bytes * 100 < first_bytes * 2,
        "{second_bytes} of {first_bytes}"
    );
    assert_has(&archive, &second, &rows).await;
    assert_has(&archive, &first, &original).await;

    place.files.lock().retain(|name, _| !name.ends_with("f-1"));
    let read = scan(&archive, &second, vec![Bytes::new()], usize::MAX).await;
    assert!(matches!(read, Err(Error::Damaged(_))));
}
