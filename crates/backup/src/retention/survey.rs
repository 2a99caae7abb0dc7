//! Reads all points of a history, and finds their condition and the volumes that each needs.

use std::collections::{BTreeMap, BTreeSet};

use cairn_census::deletion::StoreTime;
use cairn_crypto::KeyId;
use cairn_meta::VersionedFile;
use futures::{FutureExt, StreamExt, stream};

use super::growth::{Growth, SizeSample};
use super::plan::{Condition, Plan, Shortening, StoredState};
use super::rules::Retention;
use crate::archive::Archive;
use crate::archive::inventory::{Inventory, KnownSizes};
use crate::archive::layout::key_of;
use crate::archive::locks::VolumeLocks;
use crate::archive::point::Point;
use crate::archive::versions::{contents, is_hidden};
use crate::error::Error;

/// Number of points that are read at the same time.
const CONCURRENT_POINTS: usize = 8;

/// Points and volumes of one history. Takes 8 bytes for each volume of each point.
pub(crate) struct Survey {
    pub(super) archive: Archive,
    pub(super) points: BTreeMap<u64, SurveyedPoint>,
    pub(super) volumes: BTreeMap<String, VolumeUse>,
    /// Bytes of all volumes and packs.
    pub(crate) used_bytes: u64,
    /// Whether the history has ever had a point in this place.
    has_had_point: bool,
    samples: Vec<SizeSample>,
}

pub(super) struct SurveyedPoint {
    state: StoredState,
    /// Versions of the point's file; `None` in a place without Object Lock.
    pub(super) file: Option<VersionedFile>,
    /// Master key that the point needs, and that this process lacks.
    missing_key: Option<KeyId>,
    /// Whether the file is damaged, so that it may need any volume.
    may_need_all: bool,
}

#[derive(Default)]
pub(super) struct VolumeUse {
    len_bytes: u64,
    /// Whether the volume has its list, without which no backup can use it.
    pub(super) is_finished: bool,
    /// Whether a lock is known to keep the volume in the place.
    is_locked: bool,
    /// Numbers of the points that needed the volume at the time of the survey.
    pub(super) holders: Vec<u64>,
}

impl Survey {
    /// Reads the place. `suspect` is the number of a point in which reading has found damage, and `unmarked`
    /// has the damaged volumes whose marks the place has refused.
    ///
    /// Cost: a listing of all files, and a read of each point.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn take(
        archive: &Archive,
        suspect: Option<u64>,
        unmarked: &BTreeSet<String>,
    ) -> Result<Self, Error> {
        let listed = archive.numbers().await?;
        let files: Vec<(u64, Option<VersionedFile>)> = match archive.versions().await? {
            Some(versions) => {
                let files = Box::pin(versions.point_files()).await?.into_iter();
                files.map(|(number, file)| (number, Some(file))).collect()
            }
            None => listed.iter().map(|number| (*number, None)).collect(),
        };
        let mut inventory = Inventory::take(archive).await?;
        inventory.add_damaged(unmarked);
        let checks = archive.checks().await?;
        let mut survey = Self::of_volumes(archive, &inventory);
        survey.has_had_point = checks.newest_point.is_some();
        let read = |(number, file): (u64, Option<VersionedFile>)| {
            async move {
                (
                    read_point(archive, number, file.as_ref()).await,
                    number,
                    file,
                )
            }
            .boxed()
        };
        let mut reads = stream::iter(files).map(read).buffered(CONCURRENT_POINTS);
        let mut sizes = KnownSizes::default();
        while let Some((read, number, file)) = reads.next().await {
            let mut surveyed = SurveyedPoint::unread(number, file);
            match read {
                Ok(mut point) => {
                    let is_intact = match inventory.check(&mut point, &mut sizes).await {
                        Err(Error::Damaged(_) | Error::Key(_)) => false,
                        checked => checked.map(|()| true)?,
                    };
                    let is_doubted = suspect == Some(number) || checks.doubts(number);
                    surveyed.state = state_of(&point, is_intact && !is_doubted);
                    survey.add_needs(point);
                }
                Err(Error::Key(id)) => {
                    surveyed.state.condition = Condition::OtherKey;
                    surveyed.missing_key = Some(id);
                    survey.add_needs_of_key(number, id);
                }
                Err(Error::Damaged(_)) => {
                    surveyed.may_need_all = !surveyed.file.as_ref().is_some_and(is_hidden);
                }
                Err(error) => return Err(error),
            }
            if !listed.contains(&number) {
                surveyed.state.condition = Condition::Remnant;
            }
            survey.points.insert(number, surveyed);
        }
        if let Some(now_ms) = survey.place_now_ms() {
            survey.add_locks(&Box::pin(VolumeLocks::load(archive)).await?, now_ms);
        }
        Ok(survey)
    }

    /// Returns the fates of the points. A place with Object Lock has a clock of its own, which must agree to an age.
    pub(crate) fn plan(
        &self,
        present: Retention,
        shortening: Option<Shortening>,
        mut time: StoreTime,
    ) -> Plan {
        let states: Vec<_> = self.points.values().map(|point| point.state).collect();
        time.earliest_ms = (time.earliest_ms).min(self.place_now_ms().unwrap_or(u64::MAX));
        Plan::new(&states, present, shortening, time)
    }

    /// Returns the present time on the clock by which the place has dated the points; `None` if there is none.
    fn place_now_ms(&self) -> Option<u64> {
        let has_versions = self.points.values().any(|point| point.file.is_some());
        self.archive.place_now_ms().filter(|_| has_versions)
    }

    pub(crate) fn contains(&self, number: u64) -> bool {
        self.points.contains_key(&number)
    }

    /// Whether a delete marker is on top of a point's file in a place with Object Lock.
    pub(crate) fn has_delete_marker(&self, number: u64) -> bool {
        let point = self.points.get(&number);
        point
            .and_then(|point| point.file.as_ref())
            .is_some_and(is_hidden)
    }

    /// Returns the master keys that listed points need, and that this process lacks.
    pub(crate) fn missing_keys(&self) -> BTreeSet<KeyId> {
        let points = self.points.values();
        let listed = points.filter(|point| point.state.condition != Condition::Remnant);
        listed.filter_map(|point| point.missing_key).collect()
    }

    /// Returns the bytes that are not needed once these points are gone, including those that no point needs now.
    /// Volumes that are known to be locked do not count.
    pub(crate) fn unneeded_bytes(&self, deleted: &[u64]) -> u64 {
        if !self.are_needs_known_without(deleted) {
            return 0;
        }
        let deleted: BTreeSet<u64> = deleted.iter().copied().collect();
        let stays = |number: &u64| !deleted.contains(number) && self.contains(*number);
        let volumes = self.volumes.values().filter(|volume| !volume.is_locked);
        let unneeded = volumes.filter(|volume| !volume.holders.iter().any(stays));
        unneeded.map(|volume| volume.len_bytes).sum()
    }

    /// Returns the first of `candidates`, as many as have to go to free `lacking_bytes`; `None` if all are too few.
    pub(crate) fn first_to_free(&self, candidates: &[u64], lacking_bytes: u64) -> Option<Vec<u64>> {
        // The files of a failed attempt make no room, because the next one sends them again.
        let needed_bytes = self.unneeded_bytes(&[]).saturating_add(lacking_bytes);
        let counts: Vec<usize> = (0..=candidates.len()).collect();
        let count = counts.partition_point(|count| {
            self.unneeded_bytes(candidates.split_at(*count).0) < needed_bytes
        });
        candidates.get(..count).map(<[u64]>::to_vec)
    }

    pub(crate) fn growth(&self) -> Growth {
        Growth::of(&self.samples)
    }

    /// Whether the other points show which volumes are needed. They do not if one is damaged, or all have vanished.
    pub(super) fn are_needs_known_without(&self, deleted: &[u64]) -> bool {
        let have_vanished = self.points.is_empty() && self.has_had_point;
        let mut points = self.points.iter();
        !have_vanished
            && !points.any(|(number, point)| point.may_need_all && !deleted.contains(number))
    }

    fn of_volumes(archive: &Archive, inventory: &Inventory) -> Self {
        let finished: BTreeSet<&String> = inventory.volumes().collect();
        let unused = |(id, len_bytes): (&String, u64)| {
            let volume = VolumeUse {
                len_bytes,
                is_finished: finished.contains(id),
                is_locked: false,
                holders: Vec::new(),
            };
            (id.clone(), volume)
        };
        Self {
            archive: archive.clone(),
            points: BTreeMap::new(),
            volumes: inventory.volume_lengths().map(unused).collect(),
            used_bytes: inventory.len_bytes(),
            has_had_point: false,
            samples: Vec::new(),
        }
    }

    fn add_locks(&mut self, locks: &VolumeLocks, now_ms: u64) {
        for (id, volume) in &mut self.volumes {
            volume.is_locked = locks.is_locked_after(id, now_ms);
        }
    }

    fn add_needs(&mut self, point: Point) {
        self.samples
            .extend(point.place_bytes.map(|place_bytes| SizeSample {
                time_ms: point.time_ms,
                place_bytes,
                sent_bytes: point.sent_bytes,
            }));
        for id in point.volumes {
            let volume = self.volumes.entry(id).or_default();
            volume.holders.push(point.number);
        }
    }

    /// Enters that a point which cannot be opened may need any volume that has its key.
    fn add_needs_of_key(&mut self, number: u64, key: KeyId) {
        let key = key.to_string();
        for (id, volume) in &mut self.volumes {
            if key_of(id) == key {
                volume.holders.push(number);
            }
        }
    }
}

impl SurveyedPoint {
    /// Describes a file by what is known without reading it.
    fn unread(number: u64, file: Option<VersionedFile>) -> Self {
        let last_stored_ms = |file: &VersionedFile| {
            let times = contents(file).map(|version| version.created_ms);
            times.max().unwrap_or(0)
        };
        Self {
            state: StoredState {
                number,
                time_ms: file.as_ref().map_or(number, last_stored_ms),
                condition: Condition::Unreadable,
                is_empty: false,
                retention: None,
                locked_until_ms: None,
            },
            file,
            missing_key: None,
            may_need_all: false,
        }
    }
}

async fn read_point(
    archive: &Archive,
    number: u64,
    file: Option<&VersionedFile>,
) -> Result<Point, Error> {
    match (archive.versions().await?, file) {
        (Some(versions), Some(file)) => versions.point(number, file).await,
        _ => archive.point(number).await,
    }
}

fn state_of(point: &Point, is_intact: bool) -> StoredState {
    StoredState {
        number: point.number,
        time_ms: point
            .time_ms
            .min(point.lock.received_ms.unwrap_or(u64::MAX)),
        condition: match (is_intact, point.unreadable_blobs) {
            (false, _) => Condition::Damaged,
            (true, 0) => Condition::Good,
            (true, _) => Condition::Incomplete,
        },
        is_empty: point.objects == Some(0),
        retention: Retention::of(point),
        locked_until_ms: point.lock.until_ms,
    }
}
