//! Deletes the old points of one history, and the files that only they need.

use std::collections::{BTreeSet, VecDeque};

use crate::archive::point_name;
use crate::{Archive, Error, Point};

/// Number of the newest points that stay at any age.
const KEPT_MIN: usize = 2;

/// Number of points that are deleted at a time, so that a step of the clock does not end the history at once.
const DELETED_MAX: usize = 2;

impl Archive {
    /// Deletes the points that are `retention_ms` older than `newest`, and the volumes that no other point needs.
    ///
    /// # Errors
    /// When the place fails.
    pub async fn expire(&self, newest: &Point, retention_ms: u64) -> Result<(), Error> {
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
        for folder in ["volumes/", "packs/", "damaged/"] {
            for name in self.list(folder).await? {
                let volume = name.split('-').next().unwrap_or_default();
                if !volumes.contains(volume) {
                    self.delete(&format!("{folder}{name}")).await?;
                }
            }
        }
        Ok(())
    }
}
