//! Compatibility with the formats that released versions have written.

use std::fs;
use std::path::{Path, PathBuf};

use cairn_storage::label::Label;

use crate::shard::{TestShard, blob};
use crate::store::{GRACE, Store, label};

fn golden(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/golden")
        .join(name)
}

/// Compares `content` with a golden file. If that is missing, the test fails and leaves a candidate beside it.
fn compare(name: &str, content: &[u8]) {
    let Ok(expected) = fs::read(golden(name)) else {
        fs::write(golden(&format!("{name}.new")), content).unwrap();
        panic!("the golden file {name} is missing; for a new format, rename {name}.new");
    };
    assert!(expected == content, "the format of {name} has changed");
}

fn shards() -> Vec<TestShard> {
    vec![
        TestShard::new(blob(1), 3, &[100]),
        TestShard::new(blob(2), 0, &[66_000, 64]),
        TestShard::new(blob(3), 1, &[5000]),
    ]
}

#[test]
fn label_format_is_unchanged() {
    compare("label-1", &label().encode());
    assert_eq!(
        Label::decode(&fs::read(golden("label-1")).unwrap()),
        Ok(label())
    );
}

#[tokio::test]
async fn segment_format_is_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open_dir(dir.path());
    for shard in shards() {
        store.write(&shard).await.unwrap();
    }
    store.shards.remove(vec![blob(1)]).await.unwrap();
    store.clock.advance(GRACE);
    store.collect_all().await;
    store.shards.remove(vec![blob(3)]).await.unwrap();
    store.close();
    let segment = fs::read(dir.path().join("segments/00000001.seg")).unwrap();
    compare("segment-1", &segment);
}

#[tokio::test]
async fn segment_of_version_1_is_readable() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("segments")).unwrap();
    fs::copy(
        golden("segment-1"),
        dir.path().join("segments/00000001.seg"),
    )
    .unwrap();
    let store = Store::open_dir(dir.path());
    let [dead, live, removed] = shards().try_into().unwrap();
    assert!(!store.has(&dead).await);
    assert!(store.has(&live).await);
    assert!(store.has(&removed).await);
    let list = store.list().await;
    assert_eq!(
        list.iter().map(|one| one.removed).collect::<Vec<_>>(),
        [false, true]
    );
    store.close();
}
