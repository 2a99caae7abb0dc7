//! Schedule of the backup of everything.
//!
//! This module makes the points, and has `verification` read them back and `retention` delete them. Only `lookout`
//! reports what can be restored, and only from the files that it has found in the place.

mod lookout;
mod site;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cairn_admin::status::{BackupActivity, FullBackup, ServerStatus};
use cairn_census::history::History;
use cairn_client::{Buckets, MetaClient, WorkRecords};
use cairn_crypto::KeyRing;
use cairn_meta::RestoreTarget;
use cairn_runtime::{Backoff, Metrics, millis, polling};
use futures::future::BoxFuture;
use tokio::sync::watch;

use crate::archive::Archive;
use crate::error::Error;
use crate::histories::SharedPlaces;
use crate::points::{LastPoint, Lineage, Origin, Point, dependencies};
use crate::verification::Verification;
pub(crate) use lookout::{Depth, Lookout};
pub(crate) use site::Site;
pub use site::{LocalMetadata, RootLeader};

/// Interval at which requests are noticed, and progress is published.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Pause between two searches for volumes that are due to be read back.
const READ_BACK_INTERVAL: Duration = Duration::from_secs(10);

/// Pauses after failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_hours(1));

/// Timeout for the metadata's backup to become current.
const FLUSH_TIMEOUT: Duration = Duration::from_mins(1);

/// Times of the backup of everything.
#[derive(Debug, Clone, Copy)]
pub struct ScheduleSettings {
    /// Time between two points.
    pub interval: Duration,
    /// Age at which a point is deleted, counted from the newest one.
    pub retention: Duration,
    /// Time within which each file of the newest point is read back; 0 for only on request.
    pub verify_period: Duration,
}

/// Parts of a running store that the schedule uses.
pub struct ScheduleParts {
    /// Source of the blobs and of the metadata's files.
    pub origin: Origin,
    /// Client for the records and settings that describe a point.
    pub meta: MetaClient,
    /// Metadata nodes of this process.
    pub local: Box<dyn LocalMetadata>,
    /// Master keys, of which the first encrypts new files.
    pub keys: KeyRing,
    /// Name under which the list of points shows this store: see [`crate::histories::server_name`].
    pub server_name: String,
    /// Status whose field `backup` shows the progress, and brings the requests of operators.
    pub status: watch::Sender<ServerStatus>,
    /// Registry for the backup's counters and gauges.
    pub metrics: Metrics,
}

/// Task that makes points when they are due or requested, and reads them back in between.
pub struct Schedule {
    site: Arc<Site>,
    settings: ScheduleSettings,
    server_name: String,
    origin: Origin,
    lookout: Lookout,
}

impl Schedule {
    /// Enters the backup in the status. Returns `None` if `places` has no place for backups.
    pub fn new(
        places: &SharedPlaces,
        settings: ScheduleSettings,
        parts: ScheduleParts,
    ) -> Option<Self> {
        let site = Arc::new(Site {
            store: places.backup()?,
            keys: parts.keys,
            clock: Arc::clone(parts.meta.clock()),
            meta: parts.meta,
            local: parts.local,
            status: parts.status,
            metrics: parts.metrics,
        });
        site.update(|backup| {
            *backup = FullBackup {
                location: site.store.location(),
                interval_ms: millis(settings.interval),
                ..FullBackup::default()
            };
        });
        Some(Self {
            lookout: Lookout::new(Arc::clone(&site), places.backup_directory()),
            site,
            settings,
            server_name: parts.server_name,
            origin: parts.origin,
        })
    }

    /// Watches the place, and makes and reads back backups, forever.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::join!(
                Box::pin(self.lookout.keep_looking()),
                Box::pin(self.keep_working())
            );
        })
    }

    async fn keep_working(&self) {
        let mut backoff = BACKOFF;
        let mut not_before = Duration::ZERO;
        let mut read_backoff = BACKOFF;
        let mut next_read = Duration::ZERO;
        loop {
            polling::pause(POLL_INTERVAL).await;
            let state = self.site.state();
            if state.is_unreachable {
                // A backup that has failed for this reason is repeated as soon as the place is back.
                backoff = BACKOFF;
                not_before = Duration::ZERO;
            }
            if self.has_work(&state, not_before) {
                if Box::pin(self.serve(&state)).await {
                    backoff.reset();
                } else {
                    not_before = self.site.clock.monotonic() + backoff.next_delay();
                }
                next_read = Duration::ZERO;
            } else if state.restorable_ms.is_some() && self.site.clock.monotonic() >= next_read {
                let gives_way = || self.has_work(&self.site.state(), not_before);
                let pause = if Box::pin(self.verification().read_share(gives_way)).await {
                    read_backoff.reset();
                    polling::scaled(READ_BACK_INTERVAL)
                } else {
                    read_backoff.next_delay()
                };
                next_read = self.site.clock.monotonic() + pause;
            }
        }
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
        state.requested_ms != state.served_ms || (is_due && may_start)
    }

    /// Makes a backup for the requests in `state`, publishes the outcome, and returns whether it has succeeded.
    async fn serve(&self, state: &FullBackup) -> bool {
        let result = self
            .back_up(state.check_requested_ms > state.served_ms)
            .await;
        let error = result.err().map(|error| format!("{error:#}"));
        let has_succeeded = error.is_none();
        if let Some(error) = &error {
            tracing::warn!(error, "failed to back up everything");
            self.site.count_failure();
            self.lookout.look(Depth::All).await;
        }
        self.site.update(|backup| {
            backup.served_ms = state.requested_ms;
            backup.error = error;
            backup.activity = None;
        });
        has_succeeded
    }

    async fn back_up(&self, is_verify: bool) -> Result<()> {
        self.lookout.look(Depth::All).await;
        let mends = self.lookout.has_damage().await;
        let archive = self.site.archive()?;
        let trial = self.site.trial_target()?;
        let saved = Box::pin(self.save(&archive, &trial)).await;
        self.site.count_written(archive.written_bytes());
        let point = saved?;
        let mut checks = archive.checks().await?;
        checks.add_point(&point);
        if mends {
            checks.mending_point = Some(point.number);
        }
        archive.set_checks(&checks).await?;
        LastPoint::record(&self.site.meta, &archive, &point).await?;
        self.lookout.look(Depth::All).await;
        self.site
            .update(|backup| backup.sent_bytes = point.sent_bytes);
        if let Some(defect) = self.site.state().defect {
            bail!(defect);
        }
        ensure!(
            point.unreadable_blobs == 0,
            "it lacks {} unreadable blobs, so older backups are kept: see `cairn admin fsck`",
            point.unreadable_blobs
        );
        tracing::info!(
            bytes = point.len_bytes,
            sent_bytes = point.sent_bytes,
            "backed up everything"
        );
        if is_verify {
            let verified = Box::pin(self.verification().verify(&archive, &point, &trial)).await;
            verified.context("its check has failed")?;
        }
        let expired = archive
            .expire(&point, millis(self.settings.retention))
            .await;
        self.lookout.look(Depth::Point).await;
        expired.context("delete old backups")
    }

    /// Writes a point, and publishes the progress meanwhile.
    async fn save(&self, archive: &Archive, trial: &RestoreTarget) -> Result<Point> {
        // An import counts as finished only if it was so before the point's time.
        let mut needs = dependencies::read(&self.site.meta, &self.site.keys).await?;
        let objects = OnceLock::new();
        // The count precedes the point's time, so that a point without objects never claims some.
        let flush = async {
            if let Ok(count) = Buckets::new(self.site.meta.clone()).count_objects().await {
                objects.get_or_init(|| count);
            }
            self.flush().await
        };
        let mut saving = self.origin.save(archive, trial, Box::pin(flush));
        let mut point = loop {
            self.site.update(|backup| {
                backup.activity = Some(BackupActivity::Snapshot.into());
                backup.sent_bytes = archive.written_bytes();
                backup.activity_bytes = backup.sent_bytes;
                backup.activity_total_bytes = self.origin.activity.planned_bytes();
            });
            if let Ok(point) = tokio::time::timeout(POLL_INTERVAL, &mut saving).await {
                break point?;
            }
        };
        let later = dependencies::read(&self.site.meta, &self.site.keys).await?;
        needs.master_keys.extend(later.master_keys);
        needs.open_imports.extend(later.open_imports);
        point.dependencies = Some(needs);
        point.objects = objects.get().copied();
        let last = LastPoint::load(&self.site.meta).await?;
        let history = History::load(&WorkRecords::new(self.site.meta.clone())).await?;
        point.lineage = Lineage {
            cause: history.cause.map(|cause| cause.name().to_owned()),
            server: self.server_name.clone(),
            parent: last.and_then(|last| last.parent_of(archive)),
        };
        Ok(archive.commit(point).await?)
    }

    /// Waits until the metadata's backup has all changes from before this call, and returns the time of the call.
    async fn flush(&self) -> Result<u64, Error> {
        let now_ms = self.site.now_ms();
        let deadline = self.site.clock.monotonic() + FLUSH_TIMEOUT;
        loop {
            self.site.local.flush_backup().await;
            let backup = self.origin.blobs.backup().await;
            match backup.map_err(|error| Error::Behind(error.to_string()))? {
                Some(backup) if backup.restorable_ms >= now_ms => return Ok(now_ms),
                _ if self.site.clock.monotonic() > deadline => {
                    return Err(Error::Behind("see `cairn admin status`".to_owned()));
                }
                _ => polling::pause(POLL_INTERVAL).await,
            }
        }
    }

    fn verification(&self) -> Verification<'_> {
        Verification {
            site: &self.site,
            lookout: &self.lookout,
            period: self.settings.verify_period,
        }
    }
}
