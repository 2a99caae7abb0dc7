//! Tests of the files of a backup, in a place in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_crypto::{KeyRing, MasterKey};
use cairn_meta::BackupStore;
use cairn_runtime::Mutex;
use cairn_types::id::ClusterId;

use crate::volume::Writer;
use crate::{Archive, Error, Inventory, KnownSizes, Point};

#[derive(Default)]
struct Place(Mutex<BTreeMap<String, Bytes>>);

#[tonic::async_trait]
impl BackupStore for Place {
    fn location(&self) -> String {
        "memory".to_owned()
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.0.lock().insert(name.to_owned(), content);
        Ok(())
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        Ok(self.0.lock().get(name).cloned())
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let files = self.0.lock();
        let names = files.keys().filter_map(|name| name.strip_prefix(folder));
        Ok(names.map(str::to_owned).collect())
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.0.lock().remove(name);
        Ok(())
    }
}

fn archive() -> (Arc<Place>, Archive) {
    let place = Arc::new(Place::default());
    let keys = KeyRing::new(vec![MasterKey::generate()]);
    let archive = Archive::new(Arc::<Place>::clone(&place), &keys, ClusterId::new(1), 0);
    (place, archive)
}

/// Stores a volume, and returns a point that needs it.
async fn draft(archive: &Archive, time_ms: u64) -> Point {
    let mut writer = Writer::new(archive);
    writer.append(vec![7; 100].into()).await.unwrap();
    writer.end_item("item".to_owned()).await.unwrap();
    let volume = writer.finish().await.unwrap().remove(0);
    Point {
        time_ms,
        volumes: [volume.id.clone()].into(),
        sizes: [(volume.id.clone(), volume.size())].into(),
        ..Point::default()
    }
}

async fn back_up(archive: &Archive, time_ms: u64, retention_ms: u64) -> BTreeSet<u64> {
    let point = archive.commit(draft(archive, time_ms).await).await.unwrap();
    archive.expire(&point, retention_ms).await.unwrap();
    let numbers = archive.numbers().await.unwrap();
    assert_eq!(archive.list("packs/").await.unwrap().len(), numbers.len());
    numbers
}

#[tokio::test]
async fn point_is_not_written_over_a_missing_or_truncated_file() {
    for (folder, len) in [("/packs/", 70), ("/packs/", 0), ("/volumes/", 61)] {
        let (place, archive) = archive();
        let point = draft(&archive, 1).await;
        place.0.lock().retain(|name, content| {
            if name.contains(folder) {
                content.truncate(len);
            }
            !content.is_empty()
        });
        let result = archive.commit(point).await;
        assert!(matches!(result, Err(Error::Damaged(name)) if name.contains(folder)));
        assert!(archive.numbers().await.unwrap().is_empty());
    }
}

#[tokio::test]
async fn point_of_an_earlier_release_is_checked_by_its_lists() {
    let (_, archive) = archive();
    let point = draft(&archive, 1).await;
    let earlier = serde_json::json!({
        "time_ms": 1, "len_bytes": 100, "sent_bytes": 0, "unreadable_blobs": 0,
        "metadata_files": [], "volumes": point.volumes,
    });
    let mut read: Point = serde_json::from_value(earlier).unwrap();
    let inventory = Inventory::take(&archive).await.unwrap();
    let mut known = KnownSizes::default();
    inventory.check(&mut read, &mut known).await.unwrap();
    assert_eq!(read.sizes, point.sizes);
    assert_eq!(read.master_keys(), [archive.key_id().to_string()].into());
}

#[tokio::test]
async fn step_of_the_clock_deletes_two_points_at_most() {
    let (_, archive) = archive();
    for time_ms in 1..=5 {
        back_up(&archive, time_ms, 100).await;
    }
    assert_eq!(back_up(&archive, 900, 100).await, [3, 4, 5, 900].into());
}

#[tokio::test]
async fn point_from_a_clock_that_was_ahead_is_followed_and_expires() {
    let (_, archive) = archive();
    back_up(&archive, 900, 15).await;
    assert_eq!(back_up(&archive, 10, 15).await, [900, 901].into());
    assert_eq!(archive.point(901).await.unwrap().time_ms, 10);
    assert_eq!(back_up(&archive, 20, 15).await, [900, 901, 902].into());
    assert_eq!(back_up(&archive, 30, 15).await, [902, 903].into());
}
