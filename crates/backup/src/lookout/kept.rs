//! Points of one history and the volumes that they need, as the place has them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use cairn_census::backup_places::KnownPlace;
use cairn_crypto::KeyId;

use crate::archive::Archive;
use crate::archive::inventory::{Inventory, KnownSizes};
use crate::archive::layout::VolumeSize;
use crate::archive::point::Point;
use crate::error::Error;

/// Summary of all points of a history. Its memory grows with the sum of points and volumes, and not their product.
#[derive(Default)]
pub(crate) struct KeptPoints {
    points: BTreeMap<u64, PointFile>,
    volumes: BTreeMap<String, KeptVolume>,
    /// Master keys with which the files of the points were read.
    ring: Vec<KeyId>,
    /// Monotonic time since which all files of points have been read.
    read_at: Duration,
}

/// Result of reading the file of a point.
enum PointFile {
    Readable {
        /// Ids of the master keys that a restore needs.
        master_keys: BTreeSet<String>,
        locked_until_ms: Option<u64>,
    },
    NeedsKey(KeyId),
    Damaged,
}

#[derive(Default)]
struct KeptVolume {
    /// `None` if only points of earlier releases need the volume, until it is compared.
    size: Option<VolumeSize>,
    /// Numbers of the points that need the volume: each readable point within these ranges.
    needed_by: Vec<RangeInclusive<u64>>,
    is_damaged: bool,
}

impl KeptPoints {
    /// Makes this value describe exactly the points with these numbers. Reads the file of a point when it is new, and
    /// again after each `period`, unless that is 0. Returns whether anything was read, which `compare` must follow.
    ///
    /// # Errors
    /// When the place fails. No point that still exists is forgotten then.
    pub(crate) async fn update(
        &mut self,
        archive: &Archive,
        numbers: &BTreeSet<u64>,
        period: Duration,
        now: Duration,
    ) -> Result<bool, Error> {
        self.keep_only(numbers);
        let is_due = !period.is_zero() && now >= self.read_at.saturating_add(period);
        if is_due || Box::pin(self.is_outdated(archive, numbers)).await? {
            let mut fresh = Self {
                ring: archive.key_ids(),
                read_at: now,
                ..Self::default()
            };
            Box::pin(fresh.add_new(archive, numbers)).await?;
            *self = fresh;
            return Ok(true);
        }
        let known_count = self.points.len();
        Box::pin(self.add_new(archive, numbers)).await?;
        Ok(self.points.len() > known_count)
    }

    /// Finds the volumes whose files are missing, have another length, or are marked as damaged.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn compare(
        &mut self,
        inventory: &Inventory,
        known: &mut KnownSizes,
    ) -> Result<(), Error> {
        for (id, volume) in &mut self.volumes {
            let checked = match inventory.check_volume(id, volume.size, known).await {
                Err(Error::Damaged(_) | Error::Key(_)) => None,
                checked => Some(checked?),
            };
            volume.is_damaged = checked.is_none();
            volume.size = checked.or(volume.size);
        }
        Ok(())
    }

    /// Returns the number of points.
    pub(crate) fn count(&self) -> u64 {
        self.points.len() as u64
    }

    /// Returns the number of the oldest point.
    pub(crate) fn oldest(&self) -> Option<u64> {
        self.points.keys().next().copied()
    }

    /// Returns the id and the bytes of each volume that is needed, and not known to be damaged.
    pub(crate) fn intact_volumes(&self) -> impl Iterator<Item = (&str, u64)> {
        let intact = self.volumes.iter().filter(|(_, volume)| !volume.is_damaged);
        intact.map(|(id, volume)| {
            let len = volume.size.map_or(0, |size| size.items_len);
            (id.as_str(), len as u64)
        })
    }

    /// Returns the numbers of the points that are damaged, or need a damaged volume, in ascending order.
    pub(crate) fn damaged(&self) -> Vec<u64> {
        let volumes = self.volumes.values().filter(|volume| volume.is_damaged);
        let ranges: Vec<_> = volumes.flat_map(|volume| &volume.needed_by).collect();
        let damaged = self.points.iter().filter(|(number, file)| match file {
            PointFile::Readable { .. } => ranges.iter().any(|range| range.contains(*number)),
            PointFile::NeedsKey(_) => false,
            PointFile::Damaged => true,
        });
        damaged.map(|(number, _)| *number).collect()
    }

    /// Returns the number of points whose master key this process lacks.
    pub(crate) fn count_without_key(&self) -> u64 {
        let files = self.points.values();
        let sealed = files.filter(|file| matches!(file, PointFile::NeedsKey(_)));
        sealed.count() as u64
    }

    /// Adds the keys and the locks of the points to `place`, and their numbers to `listed`.
    pub(crate) fn add_to(&self, place: &mut KnownPlace, listed: &mut BTreeSet<u64>) {
        listed.extend(self.points.keys());
        for file in self.points.values() {
            match file {
                PointFile::Readable {
                    master_keys,
                    locked_until_ms,
                } => {
                    place.master_keys.extend(master_keys.iter().cloned());
                    place.locked_until_ms = place.locked_until_ms.max(*locked_until_ms);
                }
                PointFile::NeedsKey(id) => place.master_keys.extend([id.to_string()]),
                PointFile::Damaged => place.has_unread_points = true,
            }
        }
    }

    fn keep_only(&mut self, numbers: &BTreeSet<u64>) {
        let known_count = self.points.len();
        self.points.retain(|number, _| numbers.contains(number));
        if self.points.len() == known_count {
            return;
        }
        let points = &self.points;
        self.volumes.retain(|_, volume| {
            let ranges = volume.needed_by.iter().cloned();
            let mut files = ranges.flat_map(|range| points.range(range));
            files.any(|(_, file)| matches!(file, PointFile::Readable { .. }))
        });
    }

    /// Whether adding the points after the last known one would give a wrong result.
    async fn is_outdated(&self, archive: &Archive, numbers: &BTreeSet<u64>) -> Result<bool, Error> {
        let is_prefix = numbers
            .iter()
            .zip(self.points.keys())
            .all(|(stored, known)| stored == known);
        if !is_prefix || self.ring != archive.key_ids() {
            return Ok(true);
        }
        // The file may have been missing only for a moment.
        for (number, file) in &self.points {
            if matches!(file, PointFile::Damaged) && archive.point(*number).await.is_ok() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads the points that follow the known ones.
    async fn add_new(&mut self, archive: &Archive, numbers: &BTreeSet<u64>) -> Result<(), Error> {
        let known_count = self.points.len();
        for &number in numbers.iter().skip(known_count) {
            let file = match archive.point(number).await {
                Ok(point) => {
                    self.add_volumes(&point);
                    PointFile::Readable {
                        master_keys: point.master_keys(),
                        locked_until_ms: point.lock.until_ms,
                    }
                }
                Err(Error::Key(id)) => PointFile::NeedsKey(id),
                Err(Error::Damaged(_)) => PointFile::Damaged,
                Err(error) => return Err(error),
            };
            self.points.insert(number, file);
        }
        Ok(())
    }

    /// Enters the volumes of a point that follows all known ones.
    fn add_volumes(&mut self, point: &Point) {
        let previous = self.points.keys().next_back().copied();
        for id in &point.volumes {
            let volume = self.volumes.entry(id.clone()).or_default();
            volume.size = point.sizes.get(id).copied().or(volume.size);
            match volume.needed_by.last_mut() {
                Some(range) if Some(*range.end()) == previous => {
                    *range = *range.start()..=point.number;
                }
                _ => volume.needed_by.push(point.number..=point.number),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::point::point_name;
    use crate::archive::tests::{archive, draft};

    const PERIOD: Duration = Duration::from_hours(1);

    async fn look(kept: &mut KeptPoints, archive: &Archive, now: Duration) {
        let numbers = archive.numbers().await.unwrap();
        kept.update(archive, &numbers, PERIOD, now).await.unwrap();
        let inventory = Inventory::take(archive).await.unwrap();
        let mut known = KnownSizes::default();
        kept.compare(&inventory, &mut known).await.unwrap();
    }

    #[tokio::test]
    async fn damage_is_attributed_to_exactly_the_points_that_need_the_volume() {
        let (_, archive) = archive();
        let first = archive.commit(draft(&archive, 1).await).await.unwrap();
        let mut kept = KeptPoints::default();
        for (time_ms, shares_volume) in [(2, true), (3, false), (4, true), (5, false)] {
            let mut point = draft(&archive, time_ms).await;
            if shares_volume {
                point.volumes.extend(first.volumes.clone());
            }
            archive.commit(point).await.unwrap();
            look(&mut kept, &archive, Duration::ZERO).await;
        }
        assert_eq!(kept.intact_volumes().count(), 5);

        let shared = first.volumes.first().unwrap();
        archive.mark_damaged(shared).await.unwrap();
        look(&mut kept, &archive, Duration::ZERO).await;
        assert_eq!(kept.damaged(), [1, 2, 4]);

        for number in [1, 2, 4] {
            archive.delete(&point_name(number)).await.unwrap();
        }
        look(&mut kept, &archive, Duration::ZERO).await;
        assert!(kept.damaged().is_empty());
        assert_eq!((kept.count(), kept.volumes.len()), (2, 2));
    }

    #[tokio::test]
    async fn file_of_a_point_is_read_again_after_the_period_and_while_it_is_damaged() {
        let (place, archive) = archive();
        for time_ms in [1, 2] {
            let point = draft(&archive, time_ms).await;
            archive.commit(point).await.unwrap();
        }
        let mut kept = KeptPoints::default();
        look(&mut kept, &archive, Duration::ZERO).await;
        let name = archive.path(&point_name(1));
        let intact = place.files.lock().insert(name.clone(), "damaged".into());

        look(&mut kept, &archive, PERIOD).await;
        assert_eq!(kept.damaged(), [1]);

        place.files.lock().insert(name, intact.unwrap());
        look(&mut kept, &archive, PERIOD).await;
        assert!(kept.damaged().is_empty());
    }
}
