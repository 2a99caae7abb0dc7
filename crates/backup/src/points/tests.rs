//! The list of the points at a place, and the selection of one.

use std::sync::Arc;

use cairn_admin_api::units::Time;
use cairn_crypto::{KeyRing, MasterKey};
use cairn_meta::BackupStore;
use cairn_types::id::ClusterId;

use super::{Histories, has_other_server, list};
use crate::archive::Archive;
use crate::archive::point::{Point, point_name};
use crate::archive::tests::draft;
use crate::places::memory::MemoryStore;

struct Place {
    memory: Arc<MemoryStore>,
    store: Arc<dyn BackupStore>,
    keys: KeyRing,
}

impl Place {
    fn new() -> Self {
        let memory = Arc::new(MemoryStore::default());
        Self {
            store: Arc::<MemoryStore>::clone(&memory),
            memory,
            keys: KeyRing::new(vec![MasterKey::generate()]),
        }
    }

    fn archive(&self, cluster: u128, history_ms: u64) -> Archive {
        let store = Arc::clone(&self.store);
        Archive::new(store, &self.keys, ClusterId::new(cluster), history_ms)
    }

    /// Returns the number of the selected point, or the refusal.
    async fn select(&self, name: Option<&str>) -> Result<u64, String> {
        let selecting = async {
            let histories = Histories::read(&self.store, &self.keys).await?;
            histories.select(name).await
        };
        let selected = selecting.await.map(|(_, point)| point.number);
        selected.map_err(|error| error.to_string())
    }
}

/// Adds a point to a history, as the schedule does.
async fn add(archive: &Archive, time_ms: u64, change: impl FnOnce(&mut Point)) {
    let mut point = draft(archive, time_ms).await;
    change(&mut point);
    let point = archive.commit(point).await.unwrap();
    let mut checks = archive.checks().await.unwrap();
    checks.add_point(&point);
    archive.set_checks(&checks).await.unwrap();
}

#[tokio::test]
async fn point_is_named_by_its_number_or_its_time() {
    let place = Place::new();
    let refusal = place.select(None).await.unwrap_err();
    assert!(refusal.contains("found no backup"), "{refusal}");

    for time_ms in [1000, 2000, 2500, 3000] {
        add(&place.archive(1, 0), time_ms, |_| {}).await;
    }
    assert_eq!(place.select(None).await, Ok(3000));
    assert_eq!(place.select(Some(" 2000 ")).await, Ok(2000));
    assert_eq!(place.select(Some(&Time(2000).to_string())).await, Ok(2500));
    let refusal = place.select(Some("1001")).await.unwrap_err();
    assert!(refusal.contains("no such point"), "{refusal}");
}

#[tokio::test]
async fn failed_read_is_not_taken_for_a_point_that_does_not_exist() {
    let place = Place::new();
    let archive = place.archive(1, 0);
    // The clock goes back, so the second point gets the number 9001.
    add(&archive, 9000, |_| {}).await;
    add(&archive, 2000, |_| {}).await;
    add(&archive, 20_000, |_| {}).await;
    let time = Time(2000).to_string();
    assert_eq!(place.select(Some(&time)).await, Ok(9001));

    *place.memory.failing.lock() = Some(archive.path(&point_name(9001)));
    let refusal = place.select(Some(&time)).await.unwrap_err();
    assert!(refusal.contains("cannot read all points"), "{refusal}");
    assert_eq!(place.select(Some("9000")).await, Ok(9000));
}

#[tokio::test]
async fn older_point_does_not_pass_for_a_newest_one_that_is_gone() {
    let place = Place::new();
    let archive = place.archive(1, 0);
    add(&archive, 1000, |_| {}).await;
    add(&archive, 2000, |_| {}).await;
    archive.delete(&point_name(2000)).await.unwrap();

    let refusal = place.select(None).await.unwrap_err();
    assert!(refusal.contains("damaged or gone"), "{refusal}");
    assert_eq!(place.select(Some("1000")).await, Ok(1000));
}

#[tokio::test]
async fn restored_history_is_taken_only_while_its_original_has_not_gone_on() {
    let place = Place::new();
    let original = place.archive(1, 0);
    add(&original, 1000, |_| {}).await;
    let parent = Some(original.id_of(1000));
    add(&place.archive(1, 1500), 2000, |point| {
        point.lineage.parent = parent;
    })
    .await;
    assert_eq!(place.select(None).await, Ok(2000));

    add(&original, 3000, |_| {}).await;
    let refusal = place.select(None).await.unwrap_err();
    assert!(refusal.contains("--point 2000"), "{refusal}");
    assert!(refusal.contains("--point 3000"), "{refusal}");
}

#[tokio::test]
async fn empty_store_is_not_taken_beside_the_folder_of_another_server() {
    let place = Place::new();
    let own = place.archive(1, 0);
    add(&own, 1000, |point| point.objects = Some(0)).await;
    assert_eq!(place.select(None).await, Ok(1000));
    assert!(!has_other_server(&place.store, &place.keys, own.cluster).await);

    draft(&place.archive(2, 0), 500).await;
    assert!(place.select(None).await.is_err());
    assert!(has_other_server(&place.store, &place.keys, own.cluster).await);
}

#[tokio::test]
async fn list_has_one_line_for_each_point_with_its_defects() {
    let place = Place::new();
    let archive = place.archive(1, 0);
    add(&archive, 1000, |_| {}).await;
    for pack in archive.list("packs/").await.unwrap() {
        archive.delete(&format!("packs/{pack}")).await.unwrap();
    }
    add(&archive, 2000, |point| point.unreadable_blobs = 2).await;
    add(&archive, 3000, |point| point.objects = Some(5)).await;

    let points = list(&place.store, &place.keys).await.unwrap().lines;
    let text = points.join("\n");
    assert_eq!(points.len(), 3, "{text}");
    assert!(points[0].ends_with("is missing or damaged"), "{text}");
    assert!(points[1].ends_with("lacks 2 objects or parts"), "{text}");
    assert!(points[2].ends_with("B  5 objects"), "{text}");
    let columns = format!("3000  {}  server {}  ", Time(3000), archive.cluster);
    assert!(points[2].starts_with(&columns), "{text}");

    add(&place.archive(1, 1200), 1500, |_| {}).await;
    let listing = list(&place.store, &place.keys).await.unwrap();
    let second = &listing.lines[1];
    assert!(
        second.starts_with("1500 ") && second.ends_with("[history 1]"),
        "{second}"
    );
    assert!(listing.lines[3].ends_with("[history 2]"));
    assert!(listing.has_several_histories);
    assert!(
        listing.notes.contains("[history 2] Server"),
        "{}",
        listing.notes
    );
}
