//! Compares the points with the place, and publishes what can be restored in the status and the metrics.
//!
//! The report rests only on the files that were found in the place. `kept` lists the points and their volumes, and
//! `checks` decides which are due to be read back. `register` records what the place has, for the time when it is out of
//! sight.

mod checks;
mod kept;
mod register;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::Medium;
use cairn_admin_api::status::{FullBackup, ReadBack};
use cairn_admin_api::units::Time;
use cairn_census::backup_places::BackupPlaces;
use cairn_cluster_client::WorkRecords;
use cairn_crypto::KeyId;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{error_chain, file_system, polling, threads};
use cairn_s3_client::is_key_refusal;
use tokio::sync::{Mutex, watch};

use crate::archive::Archive;
use crate::archive::inventory::{Inventory, KnownSizes};
use crate::archive::point::{Dependencies, Point};
use crate::error::Error;
use crate::histories::SharedPlaces;
use crate::points::{LastPoint, dependencies};
use crate::site::Site;
pub(crate) use checks::Checks;
use checks::Rotation;
use kept::KeptPoints;
use register::Register;

/// Pause between two looks. In a directory, each look reads the newest point.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// Pause between two reads of the newest point in a bucket, whose requests may cost money.
const BUCKET_POINT_INTERVAL: Duration = Duration::from_mins(15);

/// Pause between two listings of all files in a bucket.
const BUCKET_FILES_INTERVAL: Duration = Duration::from_hours(6);

/// Pause before a bucket that has failed is tried again.
const BUCKET_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// A step that grows with the store pauses for this multiple of its duration.
const PAUSE_FACTOR: u32 = 100;

/// Duration up to which a step is repeated for each operator's command.
const CHEAP_DURATION: Duration = Duration::from_secs(1);

/// Steps of a look that run even if they are not due.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Depth {
    /// None: only the steps that are due run.
    Due,
    /// Reading the newest point.
    Point,
    /// Reading the newest point, and all steps that took little time when they last ran.
    Cheap,
    /// All steps.
    All,
}

/// State that lasts from one look to the next.
pub(crate) struct Lookout {
    site: Arc<Site>,
    places: SharedPlaces,
    /// Path of the place; `None` for a bucket.
    directory: Option<PathBuf>,
    /// See `ScheduleSettings::verify_period`.
    verify_period: Duration,
    /// Locked during a look, so that an earlier look never publishes after a later one.
    memory: Mutex<Memory>,
    tickets: watch::Sender<Tickets>,
}

/// Numbers of the operators' commands that need a look.
#[derive(Clone, Copy, Default)]
struct Tickets {
    requested: u64,
    /// Value of `requested` at the start of the last look that has ended.
    served: u64,
}

/// Newest point, whose files are in the place.
pub(crate) struct NewestPoint {
    pub(crate) archive: Archive,
    pub(crate) point: Point,
    pub(crate) checks: Checks,
    /// Name of a file that the place has archived.
    archived_file: Option<String>,
}

#[derive(Default)]
struct Memory {
    history_ms: Option<u64>,
    /// Time of the next read of the newest point, on the monotonic clock.
    next_point_read: Duration,
    /// Time of the last read of the newest point, in milliseconds since 1970.
    compared_ms: Option<u64>,
    files_pace: Pace,
    dependencies_pace: Pace,
    /// Dependencies of the running store.
    present: Dependencies,
    /// Number of the last point whose files were listed, with the outcome.
    compared: Option<(u64, Result<Arc<NewestPoint>, String>)>,
    /// Number of a point in which reading has found damage, with the reason. The place may not take a mark.
    read_damage: Option<(u64, String)>,
    /// Damaged volumes whose marks the place has refused.
    unmarked: BTreeSet<String>,
    /// Numbers of the points in the last listing.
    listed: BTreeSet<u64>,
    sizes: KnownSizes,
    kept: KeptPoints,
    register: Register,
    /// Volumes that a drill could not read. They are read back next.
    suspects: BTreeSet<String>,
    verdict: Verdict,
}

/// Outcome of a look at the place.
#[derive(Default)]
enum Verdict {
    /// The history has no point, and never had one in this place.
    #[default]
    Empty,
    Intact(Arc<NewestPoint>),
    /// Files of the newest point are missing or damaged.
    Damaged(String),
    /// The place is an older copy or another disk, or the point needs another master key.
    Superseded(String),
    /// The place fails, or is not the one that has the backups.
    Unreachable {
        reason: String,
        is_key_refused: bool,
    },
}

/// Schedule of a step whose duration grows with the store.
#[derive(Default)]
struct Pace {
    next: Duration,
    duration: Duration,
}

impl Pace {
    fn is_due(&self, depth: Depth, now: Duration) -> bool {
        depth == Depth::All
            || now >= self.next
            || (depth == Depth::Cheap && self.duration <= CHEAP_DURATION)
    }

    fn record(&mut self, start: Duration, end: Duration, shortest_pause: Duration) {
        self.duration = end.saturating_sub(start);
        self.next = end + polling::scaled(shortest_pause.max(self.duration * PAUSE_FACTOR));
    }
}

impl Lookout {
    pub(crate) fn new(site: Arc<Site>, places: &SharedPlaces, verify_period: Duration) -> Self {
        Self {
            site,
            places: places.clone(),
            directory: places.backup_directory(),
            verify_period,
            memory: Mutex::default(),
            tickets: watch::Sender::default(),
        }
    }

    /// Discards the results of earlier looks, because another leader may have changed the place since.
    pub(crate) async fn forget(&self) {
        *self.memory.lock().await = Memory::default();
    }

    /// Waits for a look that begins after this call. If the future is dropped, the look goes on.
    pub(crate) async fn look_soon(&self) {
        let mut ticket = 0;
        self.tickets.send_modify(|tickets| {
            tickets.requested += 1;
            ticket = tickets.requested;
        });
        self.tickets_when(|tickets| tickets.served >= ticket).await;
    }

    async fn tickets_when(&self, holds: impl FnMut(&Tickets) -> bool) {
        let mut changes = self.tickets.subscribe();
        drop(changes.wait_for(holds).await);
    }

    /// Returns the newest point if the last look has found it intact.
    pub(crate) async fn newest(&self) -> Option<Arc<NewestPoint>> {
        match &self.memory.lock().await.verdict {
            Verdict::Intact(newest) => Some(Arc::clone(newest)),
            _ => None,
        }
    }

    /// Whether the last look has found damage.
    pub(crate) async fn has_damage(&self) -> bool {
        matches!(self.memory.lock().await.verdict, Verdict::Damaged(_))
    }

    /// Returns the number of the last point in which reading has found damage.
    pub(crate) async fn damaged_point(&self) -> Option<u64> {
        let memory = self.memory.lock().await;
        memory.read_damage.as_ref().map(|(number, _)| *number)
    }

    /// Returns the ids of the damaged volumes whose marks the place has refused.
    pub(crate) async fn unmarked_volumes(&self) -> BTreeSet<String> {
        self.memory.lock().await.unmarked.clone()
    }

    /// Marks a volume as damaged. If the place fails, the damage is remembered until a later call succeeds.
    pub(crate) async fn mark_damaged(&self, archive: &Archive, volume: &str) -> Result<(), Error> {
        self.memory.lock().await.unmarked.insert(volume.to_owned());
        archive.mark_damaged(volume).await?;
        self.memory.lock().await.unmarked.remove(volume);
        Ok(())
    }

    /// Returns the ids of the volumes that any point needs, except those that are known to be damaged.
    pub(crate) async fn intact_volumes(&self) -> BTreeSet<String> {
        let memory = self.memory.lock().await;
        let volumes = memory.kept.intact_volumes();
        volumes.map(|(id, _)| id.to_owned()).collect()
    }

    /// Has these volumes read back soon, whether or not they are due.
    pub(crate) async fn suspect(&self, volumes: BTreeSet<String>) {
        self.memory.lock().await.suspects.extend(volumes);
    }

    /// Returns the id and the bytes of each volume that is to be read back now. A suspect is returned only once.
    pub(crate) async fn take_due(&self, checks: &Checks) -> Vec<(String, u64)> {
        let mut memory = self.memory.lock().await;
        let suspects = std::mem::take(&mut memory.suspects);
        let rotation = self.rotation(&memory.kept);
        let now_ms = self.site.now_ms();
        let due = memory.kept.intact_volumes().filter(|(id, _)| {
            suspects.contains(*id)
                || rotation.is_some_and(|rotation| checks.is_due(id, rotation, now_ms))
        });
        due.map(|(id, len)| (id.to_owned(), len)).collect()
    }

    fn rotation(&self, kept: &KeptPoints) -> Option<Rotation> {
        let len_bytes = kept.intact_volumes().map(|(_, len)| len).sum();
        Rotation::new(self.verify_period, len_bytes, self.directory.is_none())
    }

    /// Returns `pause` for a bucket, and no pause for a directory.
    fn in_bucket(&self, pause: Duration) -> Duration {
        match self.directory {
            Some(_) => Duration::ZERO,
            None => pause,
        }
    }

    /// Looks at the place periodically and for each operator's command, forever.
    pub(crate) async fn keep_looking(&self) {
        let interval = Interval::Pause(polling::scaled(LOOK_INTERVAL));
        let job = Job::new("check the backup place", interval, NoGroups, DiskNeed::None)
            .at_once()
            .with_own_finding();
        job.repeat_or_wake(
            self,
            |lookout| {
                Box::pin(async move {
                    lookout
                        .tickets_when(|tickets| tickets.requested > tickets.served)
                        .await;
                })
            },
            |lookout, _| {
                Box::pin(async move {
                    let Tickets { requested, served } = *lookout.tickets.borrow();
                    lookout
                        .look(if requested > served {
                            Depth::Cheap
                        } else {
                            Depth::Due
                        })
                        .await;
                    lookout
                        .tickets
                        .send_modify(|tickets| tickets.served = requested);
                    if let Verdict::Unreachable { reason, .. } =
                        &lookout.memory.lock().await.verdict
                    {
                        return Err(reason.as_str().into());
                    }
                    Ok(Outcome::Done)
                })
            },
        )
        .await;
    }

    /// Looks at the place, and publishes the result. Changes nothing while the metadata does not reply.
    pub(crate) async fn look(&self, depth: Depth) {
        let mut memory = self.memory.lock().await;
        let Ok(archive) = self.site.archive() else {
            return;
        };
        if self.site.store.is_paused() {
            *memory = Memory::default();
            return self.publish(&memory);
        }
        if memory.history_ms != Some(archive.history_ms) {
            *memory = Memory {
                history_ms: Some(archive.history_ms),
                ..Memory::default()
            };
        }
        let start = self.site.clock.monotonic();
        if memory.dependencies_pace.is_due(depth, start)
            && let Ok(present) =
                Box::pin(dependencies::read(&self.site.meta, &self.site.keys)).await
        {
            memory.present = present;
            let end = self.site.clock.monotonic();
            memory.dependencies_pace.record(start, end, Duration::ZERO);
        }
        let is_key_gone =
            matches!(&memory.verdict, Verdict::Intact(newest) if !newest.archive.has_key());
        if depth >= Depth::Point || start >= memory.next_point_read || is_key_gone {
            // The records are written after their points, so they are read before the points are listed.
            let records = WorkRecords::new(self.site.meta.clone());
            let (Ok(last), Ok(places)) = tokio::join!(
                LastPoint::load(&self.site.meta),
                BackupPlaces::load(&records)
            ) else {
                return;
            };
            let expected = last.and_then(|last| last.number_in(&archive));
            let found = Box::pin(self.examine(&mut memory, &archive, expected, depth)).await;
            let (verdict, pause) = match found {
                Ok(verdict) => {
                    let Memory { register, kept, .. } = &mut *memory;
                    Box::pin(register.update(&self.site, places, archive.history_ms, kept)).await;
                    (verdict, BUCKET_POINT_INTERVAL)
                }
                Err(error) => {
                    // On a deposed leader, the check of the mark fails even if the place is fine.
                    if !self.site.is_writer().await {
                        return;
                    }
                    memory.compared = None;
                    let verdict = Verdict::Unreachable {
                        reason: error_chain(&error),
                        is_key_refused: matches!(&error, Error::Io(cause) if is_key_refusal(cause)),
                    };
                    (verdict, BUCKET_RETRY_INTERVAL)
                }
            };
            memory.verdict = verdict;
            memory.next_point_read =
                self.site.clock.monotonic() + polling::scaled(self.in_bucket(pause));
            memory.compared_ms = Some(self.site.now_ms());
        }
        self.publish(&memory);
    }

    /// Withdraws a point in which reading has found damage.
    pub(crate) async fn report_damage(&self, point: &Point, error: &Error) {
        let damage = (point.number, error.to_string());
        self.memory.lock().await.read_damage = Some(damage);
        self.look(Depth::Point).await;
    }

    /// Examines the newest point. `expected` is the number of the last one that was written to this place.
    async fn examine(
        &self,
        memory: &mut Memory,
        archive: &Archive,
        expected: Option<u64>,
        depth: Depth,
    ) -> Result<Verdict, Error> {
        self.site.store.confirm().await?;
        self.examine_medium().await;
        let numbers = archive.numbers().await?;
        memory.listed.clone_from(&numbers);
        let newest = numbers.last().copied();
        let now = self.site.clock.monotonic();
        let kept = &mut memory.kept;
        if kept
            .update(archive, &numbers, self.verify_period, now)
            .await?
        {
            memory.compared = None;
        }
        if let Some(expected) = expected.filter(|expected| Some(*expected) > newest) {
            let reason = format!("the backup of {} is gone from there", Time(expected));
            return Ok(Verdict::Superseded(reason));
        }
        let Some(number) = newest else {
            return Ok(Verdict::Empty);
        };
        if let Some((_, reason)) = memory.read_damage.as_ref().filter(|one| one.0 == number) {
            return Ok(Verdict::Damaged(reason.clone()));
        }
        let point = match archive.point(number).await {
            Err(error @ Error::Damaged(_)) => return Ok(Verdict::Damaged(error.to_string())),
            Err(error @ Error::Key(_)) => return Ok(Verdict::Superseded(error.to_string())),
            read => read?,
        };
        let start = self.site.clock.monotonic();
        let outcome = match memory.compared.take() {
            Some((compared, outcome))
                if compared == number && !memory.files_pace.is_due(depth, start) =>
            {
                outcome
            }
            _ => {
                let outcome = Box::pin(compare(archive, point, memory)).await?;
                let pause = self.in_bucket(BUCKET_FILES_INTERVAL);
                memory
                    .files_pace
                    .record(start, self.site.clock.monotonic(), pause);
                outcome
            }
        };
        memory.compared = Some((number, outcome.clone()));
        Ok(outcome.map_or_else(Verdict::Damaged, Verdict::Intact))
    }

    /// Publishes the storage below a directory, and its free space.
    async fn examine_medium(&self) {
        let Some(path) = self.directory.clone() else {
            return;
        };
        let examine = move || (Medium::of(&path), file_system::measure(&path).ok());
        let found = tokio::time::timeout(LOOK_INTERVAL, threads::spawn_blocking(examine)).await;
        if let Ok(Ok((medium, sizes))) = found {
            let available_bytes = sizes.map(|(_, available_bytes)| available_bytes);
            self.site.update(|backup| {
                backup.medium = medium;
                // The forecast applies to the space between two backups.
                if backup.activity.is_none() {
                    backup.available_bytes = available_bytes.filter(|bytes| *bytes < u64::MAX);
                }
            });
        }
    }

    fn publish(&self, memory: &Memory) {
        let (newest, defect) = match &memory.verdict {
            Verdict::Empty => (None, None),
            Verdict::Intact(newest) => (Some(newest.as_ref()), None),
            Verdict::Damaged(reason)
            | Verdict::Superseded(reason)
            | Verdict::Unreachable { reason, .. } => (None, Some(reason)),
        };
        if let (Some(reason), None) = (defect, self.site.state().defect) {
            tracing::warn!(reason, "the newest backup cannot be restored");
            self.site.count_failure();
        }
        let is_quiet = self.site.store.is_paused();
        self.site.update(|backup| {
            let is_unreachable = matches!(memory.verdict, Verdict::Unreachable { .. });
            if (backup.is_quiet || backup.is_unreachable) && !is_quiet && !is_unreachable {
                backup.repeat_failed(self.site.now_ms());
            }
            backup.compared_ms = memory.compared_ms.or(backup.compared_ms);
            backup.is_quiet = is_quiet;
            backup.is_unreachable = is_unreachable;
            backup.is_key_refused = matches!(
                memory.verdict,
                Verdict::Unreachable {
                    is_key_refused: true,
                    ..
                }
            );
            backup.mark_error = self.places.backup_mark_failure();
            backup.defect = defect.cloned();
            backup.open_imports = Vec::from_iter(memory.present.open_imports.clone());
            self.describe(backup, newest, memory);
        });
        self.site.export_times();
    }

    /// Enters the facts about the newest point, or their absence.
    fn describe(&self, backup: &mut FullBackup, newest: Option<&NewestPoint>, memory: &Memory) {
        let point = newest.map(|newest| &newest.point);
        backup.restorable_ms = point.map(|point| point.time_ms);
        backup.verified_ms =
            newest.and_then(|newest| newest.checks.verified_ms(newest.point.volumes()));
        backup.read_back = newest.map(|newest| self.summarize(memory, &newest.checks));
        backup.archived_file = newest.and_then(|newest| newest.archived_file.clone());
        backup.len_bytes = point.map_or(0, |point| point.len_bytes);
        backup.objects = point.and_then(|point| point.objects);
        backup.locked_until_ms = point.and_then(|point| point.lock.until_ms);
        backup.lock_obstacle = point.and_then(|point| point.lock.obstacle.clone());
        backup.unreadable_blobs = point.map_or(0, |point| point.unreadable_blobs);
        backup.given_up_blobs = point.map_or(0, |point| point.given_up_blobs);
        let unsaved = point.map(|point| dependencies::unsaved_imports(point, &memory.present));
        backup.unsaved_imports = unsaved.unwrap_or_default();
        let is_rotated =
            |point| dependencies::needs_retired_key(point, &memory.present, &self.site.keys);
        backup.is_outdated = point.is_some_and(is_rotated)
            || !backup.unsaved_imports.is_empty()
            || backup.unreadable_blobs > 0;
        let oldest = memory.kept.oldest();
        let mending = newest.and_then(|newest| newest.checks.mending_point);
        backup.mended_ms = mending.filter(|number| oldest.is_some_and(|oldest| oldest < *number));
        if let (Some(point), None) = (point, &backup.activity) {
            backup.sent_bytes = point.sent_bytes;
        }
        // A backup that is away or damaged still needs the keys that it needed before.
        if point.is_some() || backup.defect.is_none() {
            let needed = point.map_or_default(Point::master_keys);
            let lost = dependencies::lost_keys(&memory.present, &self.site.keys);
            backup.master_keys = key_ids(needed.difference(&lost));
        }
        let mut older = key_ids(memory.register.master_keys.iter());
        older.retain(|id| !backup.master_keys.contains(id));
        backup.older_master_keys = older;
    }

    fn summarize(&self, memory: &Memory, checks: &Checks) -> ReadBack {
        let kept = &memory.kept;
        let mut damaged_points = kept.damaged();
        damaged_points.extend(self.site.vanished_points(&memory.listed));
        damaged_points.sort_unstable();
        ReadBack {
            points: kept.count(),
            len_bytes: kept.intact_volumes().map(|(_, len)| len).sum(),
            period_ms: self.rotation(kept).map(Rotation::round_ms),
            verified_ms: checks.verified_ms(kept.intact_volumes()),
            damaged_points,
            points_without_key: kept.count_without_key(),
        }
    }
}

/// Reads the ids of master keys, which points store as text.
fn key_ids<'a>(stored: impl Iterator<Item = &'a String>) -> Vec<KeyId> {
    stored.filter_map(|text| KeyId::parse(text)).collect()
}

/// Compares the files of all points with the place. The inner error describes a defect of `point`, the newest one.
async fn compare(
    archive: &Archive,
    mut point: Point,
    memory: &mut Memory,
) -> Result<Result<Arc<NewestPoint>, String>, Error> {
    let mut inventory = Inventory::take(archive).await?;
    inventory.add_damaged(&memory.unmarked);
    memory.kept.compare(&inventory, &mut memory.sizes).await?;
    match inventory.check(&mut point, &mut memory.sizes).await {
        Err(error @ Error::Damaged(_)) => return Ok(Err(error.to_string())),
        checked => checked?,
    }
    let checks = archive.checks().await?;
    if checks.doubted_point == Some(point.number) {
        return Ok(Err("its last check has not passed".to_owned()));
    }
    archive.confirm_locks(&mut point).await?;
    Ok(Ok(Arc::new(NewestPoint {
        archive: archive.clone(),
        point,
        checks,
        archived_file: archive.find_archived().await?,
    })))
}
