//! Reads volumes back, records the results, and spreads the reading over time.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use cairn_runtime::io_fault::is_bad_block;
use cairn_runtime::millis;
use serde::{Deserialize, Serialize};

use crate::archive::Archive;
use crate::archive::point::Point;
use crate::archive::volume::Volume;
use crate::error::Error;

const FILE: &str = "checks";

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Bytes below which a day's share in a directory is not divided further. A backup of this size is read every day.
const SHARE_BYTES_MIN: u64 = 1 << 30;

/// Results of checks. They are stored beside the files that they describe, so they never apply to another copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Checks {
    /// Number of a point whose trial restore has failed.
    #[serde(rename = "doubted_point_ms")]
    pub(crate) doubted_point: Option<u64>,
    /// Numbers of the points that were in doubt when a later one was added.
    pub(crate) earlier_doubted_points: BTreeSet<u64>,
    /// Number of the point that was written last, so that its loss is noticed.
    pub(crate) newest_point: Option<u64>,
    /// Number of the last point that has replaced a damaged one.
    pub(crate) mending_point: Option<u64>,
    /// Time at which each volume was last read back intact, in milliseconds since 1970.
    pub(crate) read_ms: BTreeMap<String, u64>,
}

/// Division of the volumes into shares, of which one is read in each step.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rotation {
    /// A day, unless the period is shorter.
    step_ms: u64,
    shares: u64,
}

impl Rotation {
    /// Divides `len_bytes` so that each volume is read within `period`; `None` if that is 0. Downloads from a bucket
    /// may cost money, so a volume there is not read more often than that.
    pub(crate) fn new(period: Duration, len_bytes: u64, is_bucket: bool) -> Option<Self> {
        let period_ms = millis(period);
        let step_ms = period_ms.min(DAY_MS);
        let steps = period_ms.checked_div(step_ms)?;
        let shares = if is_bucket {
            steps
        } else {
            len_bytes.div_ceil(SHARE_BYTES_MIN).clamp(1, steps)
        };
        Some(Self { step_ms, shares })
    }

    /// Returns the time in which each volume is read once, in milliseconds.
    pub(crate) const fn round_ms(self) -> u64 {
        self.step_ms * self.shares
    }

    /// Returns the number of the round that a volume is in. Its id assigns it the step in which its rounds begin, so
    /// that the steps get equal shares, and no position has to outlast a restart.
    fn round(self, id: &str, time_ms: u64) -> u64 {
        let mut hasher = DefaultHasher::new();
        id.hash(&mut hasher);
        (time_ms / self.step_ms + hasher.finish() % self.shares) / self.shares
    }
}

impl Checks {
    /// Records a new point.
    pub(crate) fn add_point(&mut self, point: &Point) {
        self.newest_point = Some(point.number);
        self.earlier_doubted_points
            .extend(self.doubted_point.take());
        self.earlier_doubted_points.remove(&point.number);
    }

    /// Whether the trial restore of a point has failed.
    pub(crate) fn doubts(&self, number: u64) -> bool {
        self.doubted_point == Some(number) || self.earlier_doubted_points.contains(&number)
    }

    /// Returns the time since which all these volumes have been read back; `None` if some never were.
    pub(crate) fn verified_ms<'a>(
        &self,
        volumes: impl Iterator<Item = (&'a str, u64)>,
    ) -> Option<u64> {
        let times = volumes.map(|(id, _)| self.read_ms.get(id).copied());
        times.min().flatten()
    }

    /// Whether a volume is new, or has not been read in its present round.
    pub(crate) fn is_due(&self, id: &str, rotation: Rotation, now_ms: u64) -> bool {
        let read_ms = self.read_ms.get(id);
        read_ms.is_none_or(|read_ms| rotation.round(id, *read_ms) != rotation.round(id, now_ms))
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
            Error::Io(cause) if is_bad_block(&cause) => Error::Damaged(self.path(name)),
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
    fn read(checks: &mut Checks, point: &Point, is_bucket: bool, now_ms: u64) -> usize {
        let rotation = Rotation::new(Duration::from_hours(30 * 24), point.len_bytes, is_bucket);
        let mut due = point.volumes.clone();
        due.retain(|id| checks.is_due(id, rotation.unwrap(), now_ms));
        let count = due.len();
        checks
            .read_ms
            .extend(due.into_iter().map(|id| (id, now_ms)));
        count
    }

    #[test]
    fn point_stays_in_doubt_after_later_backups() {
        let mut checks = Checks {
            doubted_point: Some(1),
            ..Checks::default()
        };
        for number in [2, 3] {
            checks.add_point(&Point {
                number,
                ..Point::default()
            });
            assert!(checks.doubts(1) && !checks.doubts(number));
        }
    }

    #[test]
    fn large_backup_is_read_in_daily_shares_within_the_period() {
        let mut checks = Checks::default();
        let point = point(900);
        assert_eq!(checks.verified_ms(point.volumes()), None);
        assert_eq!(read(&mut checks, &point, false, 0), 900);
        for now_ms in (1..35).map(|day| day * DAY_MS) {
            assert!((5..70).contains(&read(&mut checks, &point, false, now_ms)));
            assert_eq!(read(&mut checks, &point, false, now_ms + 1), 0);
            assert!(now_ms - checks.verified_ms(point.volumes()).unwrap() < 30 * DAY_MS);
        }
    }

    #[test]
    fn small_backup_in_a_directory_is_read_daily_and_a_new_volume_at_once() {
        let mut checks = Checks::default();
        assert_eq!(read(&mut checks, &point(3), false, 0), 3);
        assert_eq!(read(&mut checks, &point(3), false, DAY_MS), 3);
        assert_eq!(checks.verified_ms(point(4).volumes()), None);
        assert_eq!(read(&mut checks, &point(4), false, DAY_MS), 1);
        assert!(Rotation::new(Duration::ZERO, 1, false).is_none());
    }

    #[test]
    fn bucket_is_downloaded_once_in_each_period_however_small_the_backup() {
        let mut checks = Checks::default();
        let point = point(3);
        assert_eq!(read(&mut checks, &point, true, 0), 3);
        let counts = (1..=90).map(|day| read(&mut checks, &point, true, day * DAY_MS));
        assert_eq!(counts.sum::<usize>(), 3 * 3);
    }
}
