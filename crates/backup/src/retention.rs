//! Deletes the old points of one history, and the files that only they need.
//!
//! A place with Object Lock is the subject of `locked`.
//!
//! Old snapshots of the metadata's own backup are deleted by `cairn_meta::backup::retention`.

mod locked;

use std::collections::{BTreeSet, VecDeque};

use futures::TryStreamExt;

use crate::archive::Archive;
use crate::archive::point::{Point, point_name};
use crate::error::Error;

/// Folders of files that belong to a volume, whose id begins their names.
const VOLUME_FOLDERS: [&str; 3] = ["volumes/", "packs/", "damaged/"];

/// Number of the newest points that stay at any age.
const KEPT_MIN: usize = 2;

/// Number of points that are deleted at a time, so that a step of the clock does not end the history at once.
const DELETED_MAX: usize = 2;

impl Archive {
    /// Deletes the points that are `retention_ms` older than `newest`, and the volumes that no other point needs.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn expire(&self, newest: &Point, retention_ms: u64) -> Result<(), Error> {
        if let Some(versions) = self.versions().await? {
            return Box::pin(locked::expire(versions, newest, retention_ms)).await;
        }
        let oldest_ms = newest.time_ms.saturating_sub(retention_ms);
        let mut expired = VecDeque::new();
        let mut needed = Some(BTreeSet::new());
        for (age, number) in self.numbers().await?.into_iter().rev().enumerate() {
            let (time_ms, mut volumes) = match self.point(number).await {
                Ok(point) => (point.time_ms, Some(point.volumes)),
                Err(Error::Key(_) | Error::Damaged(_)) => (number, None),
                Err(error) => return Err(error),
            };
            // A point from a clock that was ahead is at least as old as the points that followed it.
            let is_old = time_ms < oldest_ms || (time_ms > newest.time_ms && !expired.is_empty());
            if is_old && age >= KEPT_MIN {
                expired.push_back((number, volumes));
                if expired.len() <= DELETED_MAX {
                    continue;
                }
                volumes = expired.pop_front().and_then(|(_, volumes)| volumes);
            }
            // The volumes of an unreadable point are unknown, so all stay until it expires.
            needed = needed.zip(volumes).map(|(mut needed, volumes)| {
                needed.extend(volumes);
                needed
            });
        }
        for (number, _) in expired {
            self.delete(&point_name(number)).await?;
        }
        match needed {
            Some(needed) if needed.is_superset(&newest.volumes) => self.keep_only(&needed).await,
            _ => Ok(()),
        }
    }

    async fn keep_only(&self, volumes: &BTreeSet<String>) -> Result<(), Error> {
        for folder in VOLUME_FOLDERS {
            let path = self.path(folder);
            let mut files = self.lengths(&path);
            while let Some((name, _)) = files.try_next().await? {
                if !volumes.contains(volume_of(&name)) {
                    self.delete(&format!("{folder}{name}")).await?;
                }
            }
        }
        Ok(())
    }
}

fn volume_of(file: &str) -> &str {
    file.split('-').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::tests::{archive, draft};

    /// Adds a point, deletes the old ones, and returns the numbers of the others.
    async fn back_up(archive: &Archive, time_ms: u64, retention_ms: u64) -> BTreeSet<u64> {
        let point = archive.commit(draft(archive, time_ms).await).await.unwrap();
        archive.expire(&point, retention_ms).await.unwrap();
        let numbers = archive.numbers().await.unwrap();
        assert_eq!(archive.list("packs/").await.unwrap().len(), numbers.len());
        numbers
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
}
