//! Tests of the files of a backup, in a place in memory.

use std::sync::Arc;

use cairn_crypto::{KeyRing, MasterKey};
use cairn_types::id::ClusterId;

use super::Archive;
use super::inventory::{Inventory, KnownSizes};
use super::layout::ItemPosition;
use super::volume::{Reader, Writer};
use crate::archive::point::Point;
use crate::error::Error;
use crate::places::memory::MemoryStore;

/// Returns an empty place, and the first history of a server in it.
pub(crate) fn archive() -> (Arc<MemoryStore>, Archive) {
    let place = Arc::new(MemoryStore::default());
    let keys = KeyRing::new(vec![MasterKey::generate()]);
    let archive = Archive::new(
        Arc::<MemoryStore>::clone(&place),
        &keys,
        ClusterId::new(1),
        0,
    );
    (place, archive)
}

/// Stores a volume, and returns a point that needs it.
pub(crate) async fn draft(archive: &Archive, time_ms: u64) -> Point {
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

#[tokio::test]
async fn point_is_not_written_over_a_missing_or_truncated_file() {
    for (folder, len) in [("/packs/", 70), ("/packs/", 0), ("/volumes/", 61)] {
        let (place, archive) = archive();
        let point = draft(&archive, 1).await;
        place.files.lock().retain(|name, content| {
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
async fn items_are_read_back_and_no_file_shows_them() {
    let (place, archive) = archive();
    let texts = ["first secret", "", "second secret"];
    let mut writer = Writer::new(&archive);
    for text in texts {
        writer.append(text.into()).await.unwrap();
        writer.end_item(text.to_owned()).await.unwrap();
    }
    let volume = writer.finish().await.unwrap().remove(0);

    assert_eq!(volume.items.len(), texts.len());
    let mut reader = Reader::new(&archive);
    for (name, range) in volume.ranges() {
        reader.seek(&volume, range);
        assert_eq!(reader.read_all().await.unwrap().concat(), name.as_bytes());
    }
    for file in place.files.lock().values() {
        assert!(!String::from_utf8_lossy(file).contains("secret"));
    }
}

#[tokio::test]
async fn one_item_is_read_from_a_volume_with_or_without_frames() {
    let (_, archive) = archive();
    let content: Vec<u8> = (0..251).cycle().take(200_000).collect();
    for volume in ["1".repeat(32), "1".repeat(33)] {
        let pack = format!("packs/{volume}-0");
        archive.put(&pack, content.clone()).await.unwrap();
        for (offset, len) in [(0, 1), (65_535, 2), (131_072, 68_928), (199_999, 2)] {
            let volume = volume.clone();
            let place = ItemPosition {
                volume,
                offset,
                len,
            };
            let read = Reader::of_item(&archive, place).read_all().await;
            let read = read.ok().map(|parts| parts.concat());
            assert_eq!(read.as_deref(), content.get(offset..offset + len));
        }
    }
}

#[tokio::test]
async fn point_is_read_only_with_its_key_and_under_its_own_name() {
    let (place, archive) = archive();
    let point = archive.commit(draft(&archive, 1).await).await.unwrap();
    assert_eq!(archive.point(1).await.unwrap(), point);

    let file = place.files.lock()[&archive.path(&super::point::point_name(1))].clone();
    place
        .files
        .lock()
        .insert(archive.path(&super::point::point_name(2)), file);
    assert!(matches!(archive.point(2).await, Err(Error::Damaged(_))));

    let other_keys = KeyRing::new(vec![MasterKey::generate()]);
    let other = Archive::new(place, &other_keys, archive.cluster, 0);
    assert!(matches!(other.point(1).await, Err(Error::Key(id)) if id == archive.key_id()));
}
