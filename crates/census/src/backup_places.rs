//! Record of the places that have points of the store's backup, also of those that the settings no longer name.
//!
//! The writer of the backup enters what it finds at its destination. An entry is replaced only by a look at the same
//! points, so another disk at the same path is another place. Only an operator removes an entry.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_cluster_client::{MutateError, QueryError, WorkRecords};
use cairn_types::id::GroupId;
use serde::{Deserialize, Serialize};

/// Name of the record of the last point that was written or restored. `cairn_backup` defines its content.
pub const LAST_POINT_RECORD: &str = "last-backup";

/// Name of the record with the [`BackupPlaces`].
pub const PLACES_RECORD: &str = "backup-places";

/// Maximum number of former places. Beyond it, the earliest ones share an entry.
const FORMER_MAX: usize = 100;

/// Time in milliseconds for which locks that were never read are assumed to last. It covers twelve monthly points.
const UNREAD_LOCK_MS: u64 = 366 * 24 * 60 * 60 * 1000;

/// Location of that shared entry.
const EARLIEST_PLACES: &str = "earliest-places";

/// Places of the backup of everything. A store that never had one has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupPlaces {
    /// Last destination; `None` after an operator has ended the backups.
    pub present: Option<KnownPlace>,
    /// Other places that had points when they were last seen, the earliest first.
    pub former: Vec<KnownPlace>,
    /// Number of the point in `LAST_POINT_RECORD` that the entries include.
    last_point: u64,
    /// Content of the record when it was read.
    #[serde(skip)]
    stored: Bytes,
}

/// Points of all histories at one place, when it was last seen. A point's number is usually its time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KnownPlace {
    /// Path or URL, without a final slash.
    pub location: String,
    /// Number of the points; a lower bound if `is_outdated`.
    pub points: u64,
    /// Number of the last point.
    pub newest_point: u64,
    /// End of the last lock on a point, in milliseconds since 1970.
    pub locked_until_ms: Option<u64>,
    /// Whether an earlier release has written a point to a bucket, and its lock was never read.
    pub has_unread_locks: bool,
    /// Ids of the master keys that the points are known to need.
    pub master_keys: BTreeSet<String>,
    /// Whether some points could not be read, and so may need any key.
    pub has_unread_points: bool,
    /// Whether a point was written or restored since the place was last seen.
    pub is_outdated: bool,
    /// Folders of the other histories, whose points never expire, each with the number of its last point.
    pub other_histories: BTreeMap<String, u64>,
}

/// Part of `LAST_POINT_RECORD`.
#[derive(Deserialize)]
struct LastPoint {
    location: String,
    id: LastPointId,
    /// 0 without a lock; `None` in the record of an earlier release.
    locked_until_ms: Option<u64>,
}

#[derive(Deserialize)]
struct LastPointId {
    number: u64,
}

impl BackupPlaces {
    /// Reads the record, and adds the last point if its writer has not entered it.
    ///
    /// # Errors
    /// When the root group does not reply, or the record is malformed.
    pub async fn load(records: &WorkRecords) -> Result<Self, QueryError> {
        let (stored, last) =
            futures::future::try_join(records.get(PLACES_RECORD), records.get(LAST_POINT_RECORD))
                .await?;
        Self::parse(stored.as_deref(), last.as_deref()).map_err(|error| QueryError::Unavailable {
            group: GroupId::ROOT,
            reason: format!("read the record of the backup's places: {error}"),
        })
    }

    /// Like `load`, with the contents of `PLACES_RECORD` and `LAST_POINT_RECORD`.
    ///
    /// # Errors
    /// When the first is malformed.
    pub fn parse(stored: Option<&[u8]>, last: Option<&[u8]>) -> serde_json::Result<Self> {
        let mut places = Self::default();
        if let Some(stored) = stored {
            places = serde_json::from_slice(stored)?;
            places.stored = Bytes::copy_from_slice(stored);
        }
        if let Some(last) = last.and_then(|last| serde_json::from_slice::<LastPoint>(last).ok()) {
            places.add_last_point(&last.location, last.id.number, last.locked_until_ms);
        }
        // An earlier release has recorded only the last point, and no decision to end the backups.
        if !places.is_stored() {
            places.present = places.former.pop();
        }
        Ok(places)
    }

    /// Whether the record existed when it was read.
    pub fn is_stored(&self) -> bool {
        !self.stored.is_empty()
    }

    /// Stores the changes since `load`, if there are any.
    ///
    /// # Errors
    /// Refused if the record has changed since then; otherwise see `MutateError`.
    pub async fn store(self, records: &WorkRecords) -> Result<(), MutateError> {
        let value = crate::reports::encode(&self);
        if value == self.stored {
            return Ok(());
        }
        records.replace(PLACES_RECORD, self.stored, value).await
    }

    /// Returns the places with points, for a store that is restored from `source` in place of this one.
    pub fn into_others(mut self, source: &str) -> Vec<KnownPlace> {
        self.present.take_if(|place| place.is_at(source));
        self.leave();
        self.former
    }

    /// Stores those places as former ones, unless they are known. Only a running restore may call this, because it
    /// overwrites a concurrent change.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn inherit(
        mut self,
        others: &[KnownPlace],
        records: &WorkRecords,
    ) -> Result<(), MutateError> {
        self.former.retain(|place| {
            let mut others = others.iter();
            !others.any(|other| {
                other.is_at(&place.location) && other.newest_point == place.newest_point
            })
        });
        self.former.extend_from_slice(others);
        self.limit();
        records
            .put(PLACES_RECORD, crate::reports::encode(&self))
            .await
    }

    /// Returns the former places, and then the present one.
    pub fn all(&self) -> impl Iterator<Item = &KnownPlace> {
        self.former.iter().chain(&self.present)
    }

    /// Makes `found` the present place. `listed` has the numbers of its points, from after `load`.
    ///
    /// Anybody can make up a listing, but not a lock, which is read from an encrypted point. So an entry with a lock
    /// beyond `now_ms` is replaced only by one that is locked for as long.
    pub fn enter(&mut self, found: KnownPlace, listed: &BTreeSet<u64>, now_ms: u64) {
        let covered_ms = found.locked_until_ms.unwrap_or(0).max(now_ms);
        let is_replaced = |place: &KnownPlace| {
            place.is_seen_in(&found.location, listed)
                && place.locked_until_ms.unwrap_or(0) <= covered_ms
        };
        self.former.extend(self.present.take());
        self.former
            .retain(|place| place.points > 0 && !is_replaced(place));
        self.present = Some(found);
        self.limit();
    }

    /// Makes the entry of the configured destination the present one, if only the last point has revealed it so far.
    pub fn assume_destination(&mut self, location: &str) {
        let is_unseen = |place: &KnownPlace| place.is_outdated && place.is_at(location);
        let present = self.present.as_ref();
        if !present.is_some_and(|place| place.is_at(location))
            && let Some(position) = self.former.iter().rposition(is_unseen)
        {
            let place = self.former.remove(position);
            self.leave();
            self.present = Some(place);
        }
    }

    /// Records the end of the backups. The points at the last destination still count.
    pub fn leave(&mut self) {
        let left = self.present.take();
        self.former.extend(left.filter(|place| place.points > 0));
        self.limit();
    }

    fn add_last_point(&mut self, location: &str, number: u64, locked_until_ms: Option<u64>) {
        if std::mem::replace(&mut self.last_point, number) == number {
            return;
        }
        let mut added = KnownPlace::at(location);
        let present = self.present.as_mut().filter(|place| place.is_at(location));
        let place = present.unwrap_or(&mut added);
        let lock = locked_until_ms.filter(|until_ms| *until_ms > 0);
        place.locked_until_ms = place.locked_until_ms.max(lock);
        place.has_unread_locks |= locked_until_ms.is_none() && location.starts_with("s3://");
        place.points += 1;
        place.newest_point = number;
        place.is_outdated = true;
        if added.points > 0 {
            self.former.push(added);
        }
    }

    fn limit(&mut self) {
        let excess = self.former.len().saturating_sub(FORMER_MAX);
        if excess == 0 {
            return;
        }
        let mut shared = KnownPlace::at(EARLIEST_PLACES);
        for place in self.former.drain(..=excess) {
            shared.points += place.points;
            shared.newest_point = shared.newest_point.max(place.newest_point);
            shared.locked_until_ms = shared.locked_until_ms.max(place.end_of_locks_ms());
            shared.master_keys.extend(place.master_keys);
            shared.has_unread_points |= place.has_unread_points || place.is_outdated;
        }
        self.former.insert(0, shared);
    }
}

impl KnownPlace {
    /// Describes a place without points.
    pub fn at(location: &str) -> Self {
        Self {
            location: location.trim_end_matches('/').to_owned(),
            ..Self::default()
        }
    }

    /// Returns the time until which a point is locked, or may be.
    pub fn end_of_locks_ms(&self) -> Option<u64> {
        let assumed_ms = self.newest_point.saturating_add(UNREAD_LOCK_MS);
        let assumed_ms = self.has_unread_locks.then_some(assumed_ms);
        self.locked_until_ms.max(assumed_ms)
    }

    /// Whether the place has this path or URL.
    pub fn is_at(&self, location: &str) -> bool {
        self.location == location.trim_end_matches('/')
    }

    /// Whether a listing of the points at `location` is one of this place. Older points prove nothing, because an
    /// earlier copy of the place has them too.
    pub(crate) fn is_seen_in(&self, location: &str, listed: &BTreeSet<u64>) -> bool {
        self.is_at(location) && (self.points == 0 || listed.contains(&self.newest_point))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(places: &mut BackupPlaces, location: &str, numbers: &[u64]) {
        let found = KnownPlace {
            points: numbers.len() as u64,
            newest_point: numbers.last().copied().unwrap_or(0),
            locked_until_ms: numbers.last().copied(),
            ..KnownPlace::at(location)
        };
        places.enter(found, &numbers.iter().copied().collect(), 0);
    }

    fn former(places: &BackupPlaces) -> Vec<u64> {
        let all = places.former.iter();
        all.map(|place| place.newest_point).collect()
    }

    #[test]
    fn place_is_remembered_until_its_own_points_are_seen_again() {
        let mut places = BackupPlaces::default();
        for (location, numbers, expected) in [
            ("/typo", &[][..], &[][..]),
            ("/a", &[1, 2], &[]),
            ("/a/", &[2, 3], &[]),
            ("/copy", &[2, 3], &[3]),
            ("/a", &[], &[3, 3]),
            ("/a", &[4], &[3, 3]),
            ("/a", &[2, 3], &[3, 4]),
            ("/a", &[2], &[3, 4, 3]),
            ("/a", &[2, 3], &[3, 4]),
        ] {
            look(&mut places, location, numbers);
            assert_eq!(former(&places), expected, "{location} {numbers:?}");
        }
        places.leave();
        assert_eq!(former(&places), [3, 4, 3]);
        assert_eq!(places.present, None);
    }

    #[test]
    fn point_that_its_writer_has_not_entered_counts_once() {
        let mut places = BackupPlaces::default();
        places.add_last_point("/a", 1, Some(7));
        assert_eq!(places.former[0].locked_until_ms, Some(7));
        places.assume_destination("/b");
        assert_eq!(former(&places), [1]);
        places.assume_destination("/a");
        assert!(places.former.is_empty() && places.present.take().is_some());
        places.add_last_point("/a", 1, None);
        assert_eq!(places.all().count(), 0);

        look(&mut places, "/a", &[]);
        places.add_last_point("/a/", 2, None);
        let present = places.present.unwrap();
        assert!(present.is_outdated && present.points == 1 && places.former.is_empty());
    }

    #[test]
    fn same_names_without_the_locks_are_another_place_until_those_have_ended() {
        for (now_ms, expected) in [(1, &[2][..]), (2, &[])] {
            let mut places = BackupPlaces::default();
            look(&mut places, "s3://backups", &[1, 2]);
            places.enter(KnownPlace::at("s3://backups"), &[1, 2].into(), now_ms);
            assert_eq!(former(&places), expected);
        }
    }

    #[test]
    fn bucket_of_an_earlier_release_counts_as_locked_until_it_is_seen() {
        for (location, lock, expected) in [
            ("s3://a", None, Some(1 + UNREAD_LOCK_MS)),
            ("s3://a", Some(0), None),
            ("/a", None, None),
        ] {
            let mut places = BackupPlaces::default();
            places.add_last_point(location, 1, lock);
            assert_eq!(places.former[0].end_of_locks_ms(), expected);
            places.enter(KnownPlace::at(location), &[1].into(), 0);
            assert!(places.former.is_empty());
        }
    }

    #[test]
    fn restore_inherits_all_places_but_the_destination_that_it_reads() {
        let mut places = BackupPlaces::default();
        look(&mut places, "/a", &[1]);
        look(&mut places, "/b", &[2]);
        assert_eq!(places.clone().into_others("/a").len(), 2);
        assert_eq!(places.into_others("/b/").len(), 1);
    }

    #[test]
    fn many_changes_of_the_destination_push_no_lock_out() {
        let mut places = BackupPlaces::default();
        look(&mut places, "/locked", &[9_000]);
        for number in 1..300 {
            look(&mut places, &format!("/{number}"), &[number]);
        }
        assert_eq!(places.former.len(), FORMER_MAX);
        assert_eq!(places.former[0].locked_until_ms, Some(9_000));
    }
}
