//! Schedule of the backup of everything. It runs in each process with metadata, and works while that process leads the
//! root group.
//!
//! `run` makes a point, and has `crate::verification` read it back and `clean_up` delete the old ones. Only
//! `crate::lookout` reports what can be restored. `agenda` passes unfinished work to the next leader.
//!
//! Two leaders never work against each other. A deposed one drops its work, and a majority confirms the term before
//! each change of the place. That leaves the requests that are already on their way. A late write only adds a file.
//! A late deletion hits a file that is gone anyway, because the successor first finishes an interrupted clean-up.

mod agenda;
mod clean_up;
mod run;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::status::FullBackup;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, JobResult, NoGroups, Outcome};
use cairn_runtime::{Backoff, Mutex, Tasks, millis, polling};

pub use crate::archive::point::KeptPeriods;
use crate::drill::Drills;
use crate::histories::SharedPlaces;
use crate::lookout::{Depth, Lookout};
use crate::partial::PartialRestores;
pub use crate::retention::Retention;
pub use crate::site::local::{LocalMetadata, LocalNode};
pub use crate::site::parts::{DeletionCheck, ScheduleParts};
use crate::site::progress::Progress;
use crate::site::{Site, scratch};
use crate::verification::{Share, Verification};
use agenda::Agenda;
pub(crate) use agenda::is_saving;

/// Interval at which requests are noticed, and progress is published.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Interval at which a change of the leader is noticed.
const TERM_INTERVAL: Duration = Duration::from_millis(100);

/// Pause between two searches for volumes that are due to be read back.
const READ_BACK_INTERVAL: Duration = Duration::from_secs(10);

/// Pauses after failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_hours(1));

/// Times of the backup of everything.
#[derive(Debug, Clone, Copy)]
pub struct ScheduleSettings {
    /// Time between two points.
    pub interval: Duration,
    /// Time for which new points stay, and existing ones at least.
    pub retention: Retention,
    /// Size that the backups may reach; `None` if it is unknown.
    pub capacity_bytes: Option<u64>,
    /// Time within which each file of all points is read back; 0 for only on request.
    pub verify_period: Duration,
}

/// Task that makes points when they are due or requested, and reads them back in between.
pub(crate) struct Schedule {
    pub(crate) site: Arc<Site>,
    pub(crate) lookout: Lookout,
    pub(crate) partial: PartialRestores,
    pub(crate) drills: Drills,
    pub(crate) tasks: Tasks,
    /// Reason why this node could not continue the backup as the leader.
    pub(crate) fault: Mutex<Option<String>>,
    /// Whether the last backup that has found the place full would fit without the points that the present retention
    /// would not keep.
    shortening_makes_room: Mutex<bool>,
    places: SharedPlaces,
    settings: ScheduleSettings,
    agenda: Agenda,
    may_delete: DeletionCheck,
}

/// Earliest times of the next backup and of the next read-back, on the monotonic clock.
struct Pace {
    backoff: Backoff,
    not_before: Duration,
    read_backoff: Backoff,
    next_read: Duration,
}

impl Schedule {
    /// Returns `None` if `places` has no place for backups.
    pub(crate) fn new(
        places: &SharedPlaces,
        settings: ScheduleSettings,
        parts: ScheduleParts,
    ) -> Option<Self> {
        let tasks = parts.tasks.clone();
        let may_delete = Arc::clone(&parts.may_delete);
        let partial = PartialRestores::new(&parts);
        let drills = Drills::new(&parts);
        let site = Arc::new(Site::new(places.backup()?, parts));
        let writer = Arc::downgrade(&site);
        places.fence_backup(Box::new(move || {
            let site = writer.upgrade();
            Box::pin(async move {
                match site {
                    Some(site) => site.is_writer().await,
                    None => false,
                }
            })
        }));
        Some(Self {
            lookout: Lookout::new(Arc::clone(&site), places, settings.verify_period),
            agenda: Agenda::new(Arc::clone(&site)),
            site,
            partial,
            drills,
            tasks,
            fault: Mutex::default(),
            shortening_makes_room: Mutex::default(),
            places: places.clone(),
            settings,
            may_delete,
        })
    }

    /// Works until its tasks are stopped, and then withdraws its gauges, because the process may go on without a backup.
    pub(crate) async fn run(&self) {
        tokio::select! {
            biased;
            () = self.tasks.stopped() => {}
            () = Box::pin(self.take_turns()) => {}
        }
        self.site.stand_down();
    }

    /// Leads and follows in turn, forever.
    async fn take_turns(&self) {
        scratch::remove_drills(&self.site).await;
        loop {
            self.site.stand_down();
            scratch::remove_all(&self.site.local).await;
            let term = self.site.local.term();
            let work = async {
                match term {
                    Some(term) => Box::pin(self.lead(term)).await,
                    None => Box::pin(self.follow()).await,
                }
            };
            let change = async {
                while self.site.local.term() == term {
                    polling::beat(TERM_INTERVAL).await;
                }
            };
            tokio::select! {
                biased;
                () = change => {}
                () = work => {}
            }
        }
    }

    /// Stores a request for a backup, and returns its time.
    pub(crate) async fn request(&self, verifies: bool) -> Result<u64, ChangeError> {
        if let Some(obstacle) = self.site.state().obstacle {
            let reason = format!("the backup cannot begin: {obstacle}");
            return Err(ChangeError::Refused(reason));
        }
        let stored = self.agenda.request(verifies).await;
        stored.map_err(|error| ChangeError::Unavailable(format!("{error:#}")))
    }

    /// Checks that this node reaches the place that the leader writes to, forever.
    async fn follow(&self) {
        let report = |fault| *self.fault.lock() = fault;
        self.places.watch_backup_as_follower(report).await;
    }

    /// Watches the place, and makes and reads back backups, forever.
    async fn lead(&self, term: u64) {
        *self.fault.lock() = None;
        self.lookout.forget().await;
        while self.take_over(term).await.is_none() {
            polling::pause(POLL_INTERVAL).await;
        }
        tokio::join!(
            Box::pin(self.lookout.keep_looking()),
            Box::pin(self.keep_working())
        );
    }

    /// Publishes the state that the former leader has left. Returns `None` if the work cannot begin yet.
    async fn take_over(&self, term: u64) -> Option<()> {
        let site = &self.site;
        site.local.confirm_term().await?;
        let mut state = FullBackup {
            location: site.store.location(),
            interval_ms: millis(self.settings.interval),
            retention_ms: Some(self.settings.retention.all_ms),
            keep: self.settings.retention.describe_periods(),
            ..FullBackup::default()
        };
        match site.key_guard.check().await {
            Ok(()) => {}
            Err(ChangeError::Refused(reason)) => {
                Box::pin(self.publish_obstacle(term, state, reason)).await;
                return None;
            }
            Err(_) => return None,
        }
        self.agenda.load(&mut state).await.ok()?;
        site.take_over(term, state);
        Some(())
    }

    /// Publishes why the work cannot begin. An operator who waits for a deletion learns that it is not done.
    async fn publish_obstacle(&self, term: u64, mut state: FullBackup, obstacle: String) {
        let mut recorded = FullBackup::default();
        let is_known = self.agenda.load(&mut recorded).await.is_ok();
        state.pruning_error = if is_known && !recorded.is_pruning {
            recorded.pruning_error
        } else {
            Some(format!("the backup cannot begin: {obstacle}"))
        };
        state.obstacle = Some(obstacle);
        self.site.take_over(term, state);
    }

    async fn keep_working(&self) {
        let pace = Pace {
            backoff: BACKOFF,
            not_before: Duration::ZERO,
            read_backoff: BACKOFF,
            next_read: Duration::ZERO,
        };
        let job = Job::new(
            "back up and verify everything",
            Interval::ScaledBeat(POLL_INTERVAL),
            NoGroups,
            DiskNeed::None,
        )
        .with_own_finding();
        Box::pin(self.measure_place()).await;
        job.repeat((self, pace), |(schedule, pace), _| {
            Box::pin(schedule.work_if_due(pace))
        })
        .await;
    }

    async fn work_if_due(&self, pace: &mut Pace) -> JobResult {
        if self.site.state().is_pruning {
            Box::pin(self.prune()).await;
            // A backup that has failed may fit now.
            pace.not_before = Duration::ZERO;
        }
        let state = self.site.state();
        if state.is_unreachable {
            // A backup that has failed for this reason is repeated as soon as the place is back.
            pace.backoff = BACKOFF;
            pace.not_before = Duration::ZERO;
        }
        let not_before = pace.not_before;
        if self.has_work(&state, not_before) {
            if Box::pin(self.serve(&state)).await {
                pace.backoff.reset();
            } else {
                pace.not_before = self.site.clock.monotonic() + pace.backoff.next_delay();
            }
            pace.next_read = Duration::ZERO;
        } else if state.restorable_ms.is_some() && self.site.clock.monotonic() >= pace.next_read {
            let gives_way = || {
                let state = self.site.state();
                state.is_pruning || self.has_work(&state, not_before)
            };
            let share = Box::pin(self.verification().read_share(gives_way)).await;
            let pause = if share == Share::Failed {
                pace.read_backoff.next_delay()
            } else {
                pace.read_backoff.reset();
                polling::scaled(READ_BACK_INTERVAL)
            };
            pace.next_read = self.site.clock.monotonic() + pause;
            if share == Share::NotDue {
                // The failure of a backup stays until the next backup.
                return Ok(if state.error.is_some() {
                    Outcome::NotDue
                } else {
                    Outcome::StandBy
                });
            }
        } else {
            return Ok(Outcome::NotDue);
        }
        let state = self.site.state();
        let error = state.error.or(state.verify_error);
        error.map_or(Ok(Outcome::Done), |error| Err(error.into()))
    }

    /// Whether a backup is requested, or is due and may start by itself.
    fn has_work(&self, state: &FullBackup, not_before: Duration) -> bool {
        let is_old = |time: u64| self.site.now_ms().abs_diff(time) >= state.interval_ms;
        let is_due =
            state.restorable_ms.is_none_or(is_old) || state.is_outdated || state.error.is_some();
        let may_start = state.compared_ms.is_some()
            && !state.is_unreachable
            && !self.site.store.is_paused()
            && self.site.clock.monotonic() >= not_before;
        state.is_requested() || (is_due && may_start)
    }

    /// Makes a backup for the requests in `state`, publishes the outcome, and returns whether it has succeeded.
    async fn serve(&self, state: &FullBackup) -> bool {
        let result = Box::pin(self.back_up(state)).await;
        let shortening_makes_room = *self.shortening_makes_room.lock();
        scratch::remove_all(&self.site.local).await;
        let is_full = result.as_ref().is_err_and(run::is_lack_of_space);
        let error = result.err().map(|error| format!("{error:#}"));
        let has_succeeded = error.is_none();
        if let Some(error) = &error {
            if !self.site.is_writer().await {
                // The request stays open, for this node if it still leads, and else for its successor.
                tracing::info!(error, "a change of the leader interrupted the backup");
                self.site.update(Progress::clear);
                return false;
            }
            tracing::warn!(error, "failed to back up everything");
            self.site.count_failure();
            self.lookout.look(Depth::All).await;
        }
        self.site.update(|backup| {
            backup.served_ms = state.requested_ms;
            backup.error = error;
            backup.is_full = is_full;
            backup.shortening_makes_room = is_full && shortening_makes_room;
            Progress::clear(backup);
        });
        has_succeeded
    }

    fn verification(&self) -> Verification<'_> {
        Verification {
            site: &self.site,
            lookout: &self.lookout,
        }
    }
}
