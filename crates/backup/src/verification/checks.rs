//! Reads volumes back, records the results, and spreads the reading over time.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde::{Deserialize, Serialize};

use crate::archive::Archive;
use crate::archive::point::Point;
use crate::archive::volume::Volume;
use crate::error::Error;

const FILE: &str = "checks";

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Bytes below which a day's share is not divided further. A backup of this size is read completely every day.
const SHARE_BYTES_MIN: u64 = 1 << 30;

/// Error numbers with which Linux reports a bad sector (`EIO`) or a wrong checksum (`EBADMSG`, `EUCLEAN`).
const MEDIA_ERRORS: [i32; 3] = [5, 74, 117];

/// Results of checks. They are stored beside the files that they describe, so they never apply to another copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Checks {
    /// Number of a point whose trial restore has failed.
    #[serde(rename = "doubted_point_ms")]
    pub(crate) doubted_point: Option<u64>,
    /// Time at which a requested check of any point has last passed, in milliseconds since 1970.
    pub(crate) passed_ms: Option<u64>,
    /// Number of the point that was written last, so that its loss is noticed.
    pub(crate) newest_point: Option<u64>,
    /// Number of the last point that has replaced a damaged one.
    pub(crate) mending_point: Option<u64>,
    /// Time at which each volume was last read back intact, in milliseconds since 1970.
    pub(crate) read_ms: BTreeMap<String, u64>,
}

impl Checks {
    /// Records a new point, and forgets the volumes that only earlier points need.
    pub(crate) fn add_point(&mut self, point: &Point) {
        self.newest_point = Some(point.number);
        self.doubted_point = None;
        self.read_ms.retain(|id, _| point.volumes.contains(id));
    }

    /// Returns the time since which every file of a point has been read back; `None` if some never were.
    pub(crate) fn verified_ms(&self, point: &Point) -> Option<u64> {
        let times = point.volumes.iter().map(|id| self.read_ms.get(id).copied());
        times.min().flatten()
    }

    /// Returns the volumes to read now, with their bytes, so that each is read within `period_ms`; none if that is 0.
    ///
    /// A new volume is due at once. After that, its id assigns it one day of the period, so that the days get equal
    /// shares, and no position has to outlast a restart.
    pub(crate) fn due<'a>(
        &self,
        point: &'a Point,
        period_ms: u64,
        now_ms: u64,
    ) -> Vec<(&'a str, u64)> {
        let step_ms = period_ms.min(DAY_MS);
        let Some(steps) = period_ms.checked_div(step_ms) else {
            return Vec::new();
        };
        let shares = point.len_bytes.div_ceil(SHARE_BYTES_MIN).clamp(1, steps);
        let is_due = |id: &str| {
            let mut hasher = DefaultHasher::new();
            id.hash(&mut hasher);
            let round = |time_ms: u64| (time_ms / step_ms + hasher.finish() % shares) / shares;
            let read_ms = self.read_ms.get(id);
            read_ms.is_none_or(|read_ms| round(*read_ms) != round(now_ms))
        };
        point.volumes().filter(|(id, _)| is_due(id)).collect()
    }
}

impl Archive {
    /// Returns the results of checks. If their file is missing or damaged, nothing counts as read.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn checks(&self) -> Result<Checks, Error> {
        match self.get_json(FILE).await {
            Err(Error::Damaged(_)) => Ok(Checks::default()),
            read => read,
        }
    }

    /// Replaces the results of checks.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn set_checks(&self, checks: &Checks) -> Result<(), Error> {
        self.put_json(FILE, checks).await.map(drop)
    }

    /// Reads and decrypts all files of a volume.
    ///
    /// # Errors
    /// `Damaged` with the first file that cannot be read or decrypted, or the failure of the place.
    pub(crate) async fn read_back(&self, volume: &str) -> Result<(), Error> {
        let as_damage = |name: &str, error| match error {
            Error::Io(cause) if MEDIA_ERRORS.map(Some).contains(&cause.raw_os_error()) => {
                Error::Damaged(self.path(name))
            }
            error => error,
        };
        let list = Volume::load(self, volume).await;
        let list = list.map_err(|error| as_damage(&format!("volumes/{volume}"), error))?;
        for (pack, _) in list.size().packs(volume) {
            let name = format!("packs/{pack}");
            let content = self.get(&name).await;
            content.map_err(|error| as_damage(&name, error))?;
        }
        Ok(())
    }

    /// Marks a volume as damaged, so that the next point stores its items again.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn mark_damaged(&self, volume: &str) -> Result<(), Error> {
        self.put(&format!("damaged/{volume}"), Vec::new()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(volumes: u64) -> Point {
        Point {
            len_bytes: volumes << 27,
            volumes: (0..volumes).map(|id| id.to_string()).collect(),
            ..Point::default()
        }
    }

    /// Reads what is due, and returns the number of volumes.
    fn read(checks: &mut Checks, point: &Point, now_ms: u64) -> usize {
        let due = checks.due(point, 30 * DAY_MS, now_ms);
        let times = due.iter().map(|(id, _)| ((*id).to_owned(), now_ms));
        checks.read_ms.extend(times);
        due.len()
    }

    #[test]
    fn large_backup_is_read_in_daily_shares_within_the_period() {
        let mut checks = Checks::default();
        let point = point(900);
        assert_eq!(checks.verified_ms(&point), None);
        assert_eq!(read(&mut checks, &point, 0), 900);
        for now_ms in (1..35).map(|day| day * DAY_MS) {
            assert!((5..70).contains(&read(&mut checks, &point, now_ms)));
            assert_eq!(read(&mut checks, &point, now_ms + 1), 0);
            assert!(now_ms - checks.verified_ms(&point).unwrap() < 30 * DAY_MS);
        }
    }

    #[test]
    fn small_backup_is_read_daily_and_a_new_volume_at_once() {
        let mut checks = Checks::default();
        assert_eq!(read(&mut checks, &point(3), 0), 3);
        assert_eq!(read(&mut checks, &point(3), DAY_MS), 3);
        assert_eq!(checks.verified_ms(&point(4)), None);
        assert!(checks.due(&point(4), 0, DAY_MS).is_empty());
        assert_eq!(read(&mut checks, &point(4), DAY_MS), 1);
    }
}
