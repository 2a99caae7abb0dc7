//! Deletion of points and volumes, in a place in memory.

use std::collections::BTreeSet;

use cairn_census::deletion::StoreTime;
use cairn_crypto::{KeyRing, MasterKey};

use super::{Retention, Survey, Sweep};
use crate::archive::Archive;
use crate::archive::point::{Point, point_name};
use crate::archive::tests::{archive, draft};
use crate::error::Error;

impl Archive {
    /// Deletes all points that have expired at the time of `newest`.
    pub(crate) async fn expire(&self, newest: &Point, retention_ms: u64) -> Result<(), Error> {
        let retention = Retention {
            all_ms: retention_ms,
            ..Retention::default()
        };
        let mut survey = Box::pin(Survey::take(self, None, &BTreeSet::new())).await?;
        let expired = survey
            .plan(retention, None, StoreTime::exactly(newest.time_ms))
            .expired();
        Box::pin(survey.remove(&expired, Sweep::All)).await
    }
}

/// Adds a point, deletes the old ones, and returns the numbers of the others.
async fn back_up(archive: &Archive, time_ms: u64, retention_ms: u64) -> BTreeSet<u64> {
    let point = archive.commit(draft(archive, time_ms).await).await.unwrap();
    archive.expire(&point, retention_ms).await.unwrap();
    let numbers = archive.numbers().await.unwrap();
    assert_eq!(count_packs(archive).await, numbers.len());
    numbers
}

async fn count_packs(archive: &Archive) -> usize {
    archive.list("packs/").await.unwrap().len()
}

#[tokio::test]
async fn two_newest_points_stay_at_any_age() {
    let (_, archive) = archive();
    back_up(&archive, 1, 10).await;
    assert_eq!(back_up(&archive, 1000, 10).await, [1, 1000].into());
    assert_eq!(back_up(&archive, 2000, 10).await, [1000, 2000].into());
}

#[tokio::test]
async fn no_volume_is_deleted_until_an_unreadable_point_has_expired() {
    let (place, archive) = archive();
    back_up(&archive, 1, 100).await;
    back_up(&archive, 2, 100).await;
    place
        .files
        .lock()
        .insert(archive.path(&point_name(1)), "damaged".into());

    assert_eq!(back_up(&archive, 3, 100).await, [1, 2, 3].into());
    assert_eq!(back_up(&archive, 900, 100).await, [3, 900].into());
}

#[tokio::test]
async fn point_under_another_key_keeps_only_the_volumes_of_that_key() {
    let (place, archive) = archive();
    back_up(&archive, 1, 100).await;
    let keys = KeyRing::new(vec![MasterKey::generate()]);
    let rotated = Archive::new(place, &keys, archive.cluster, 0);
    draft(&rotated, 2).await;

    assert_eq!(back_up(&rotated, 3, 100).await, [1, 3].into());
    let survey = Survey::take(&rotated, None, &BTreeSet::new())
        .await
        .unwrap();
    assert_eq!(survey.missing_keys(), [archive.key_id()].into());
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

#[tokio::test]
async fn last_intact_point_stays_behind_damaged_ones() {
    let (_, archive) = archive();
    let mut newest = Point::default();
    for time_ms in [1, 2, 3, 4, 900] {
        newest = archive
            .commit(draft(&archive, time_ms).await)
            .await
            .unwrap();
        if time_ms > 2 {
            let volume = newest.volumes.first().unwrap();
            archive.mark_damaged(volume).await.unwrap();
        }
    }
    archive.expire(&newest, 10).await.unwrap();
    assert_eq!(archive.numbers().await.unwrap(), [2, 4, 900].into());
}

#[tokio::test]
async fn damage_without_a_mark_counts_for_all_points_that_share_the_volume() {
    let (_, archive) = archive();
    archive.commit(draft(&archive, 1).await).await.unwrap();
    let shared = archive.commit(draft(&archive, 2).await).await.unwrap();
    let mut newest = draft(&archive, 3).await;
    newest.volumes.extend(shared.volumes.clone());
    archive.commit(newest).await.unwrap();

    let unmarked: BTreeSet<String> = shared.volumes.iter().cloned().collect();
    let survey = Survey::take(&archive, Some(3), &unmarked).await.unwrap();
    let retention = Retention {
        all_ms: 10,
        ..Retention::default()
    };
    assert_eq!(
        survey
            .plan(retention, None, StoreTime::exactly(900))
            .expendable_if_shortened(),
        [2]
    );
}

#[tokio::test]
async fn failed_backup_keeps_its_finished_volumes_until_all_is_swept() {
    let (_, archive) = archive();
    back_up(&archive, 1, 100).await;
    back_up(&archive, 2, 100).await;
    draft(&archive, 3).await;
    let unfinished = format!("packs/{}-0", "1".repeat(33));
    archive.put(&unfinished, vec![7; 100]).await.unwrap();

    for (numbers, sweep, pack_count) in [
        (&[1][..], Sweep::SparingUnfinishedBackup, 2),
        (&[], Sweep::All, 1),
    ] {
        let mut survey = Survey::take(&archive, None, &BTreeSet::new())
            .await
            .unwrap();
        let needed_bytes = survey.used_bytes - survey.unneeded_bytes(numbers);
        survey.remove(numbers, sweep).await.unwrap();
        assert_eq!(count_packs(&archive).await, pack_count);
        assert_eq!(survey.used_bytes == needed_bytes, sweep == Sweep::All);
    }
}

#[tokio::test]
async fn no_volume_is_deleted_if_all_points_have_vanished() {
    let (_, archive) = archive();
    let point = archive.commit(draft(&archive, 1).await).await.unwrap();
    let mut checks = archive.checks().await.unwrap();
    checks.add_point(&point);
    archive.set_checks(&checks).await.unwrap();
    archive.delete(&point_name(1)).await.unwrap();

    archive.expire(&point, 100).await.unwrap();
    assert_eq!(count_packs(&archive).await, 1);
}
