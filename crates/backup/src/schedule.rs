//! Schedule of a single server's backup of everything.
//!
//! This module makes the backups, and `verify` reads them back. Only `lookout` reports what can be restored, and only
//! from the files that it has found in the place.

mod dependencies;
pub(crate) mod last_point;
mod lookout;
mod verify;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cairn_admin::status::{FullBackup, ServerStatus};
use cairn_census::history::History;
use cairn_client::{Blobs, MetaClient, WorkRecords};
use cairn_config::BackupSection;
use cairn_crypto::KeyRing;
use cairn_full_backup::{Activity, Archive, Error, Lineage, Origin, Point};
use cairn_meta::{BackupStore, RestoreTarget};
use cairn_process::backup::new_target;
use cairn_process::history::server_name;
use cairn_process::keys::master_key::Secrets;
use cairn_runtime::{Backoff, Metrics, SharedClock, millis, polling};
use tokio::sync::watch;

use crate::composition::Roles;
use crate::objects::count_objects;
use crate::replicas::Replicas;

use last_point::LastPoint;
use lookout::{Depth, Lookout};

/// Interval at which requests are noticed, and progress is published.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Pause between two searches for volumes that are due to be read back.
const READ_BACK_INTERVAL: Duration = Duration::from_secs(10);

/// Pauses after failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_hours(1));

/// Timeout for the metadata's backup to become current.
const FLUSH_TIMEOUT: Duration = Duration::from_mins(1);

/// Labels of the counters of this backup.
const LABELS: &[(&str, &str)] = &[("kind", "everything")];

pub(crate) struct Schedule {
    store: Arc<dyn BackupStore>,
    keys: KeyRing,
    retention: Duration,
    verify_period: Duration,
    /// Host name and first directory.
    server_name: String,
    origin: Origin,
    lookout: Lookout,
    meta: MetaClient,
    replicas: watch::Receiver<Replicas>,
    status: watch::Sender<ServerStatus>,
    clock: SharedClock,
    metrics: Metrics,
}

impl Schedule {
    /// Returns `None` if `backup.url` is not set, so that there is no `place`.
    pub(crate) fn new(
        section: &BackupSection,
        place: Option<Arc<dyn BackupStore>>,
        roles: &Roles,
        secrets: &Secrets,
        activity: Arc<Activity>,
    ) -> Option<Self> {
        let machine = &roles.supervisor;
        let clients = &roles.clients;
        let (Some(store), Some(keys), Some(metadata)) =
            (place, secrets.ring(), machine.replicas.backup_store())
        else {
            return None;
        };
        machine.status.send_modify(|status| {
            status.backup = Some(FullBackup {
                location: store.location(),
                interval_ms: millis(section.full_interval.get()),
                ..FullBackup::default()
            });
        });
        let first = machine.directories.data().next();
        Some(Self {
            lookout: Lookout::new(section.location().ok().flatten()),
            store,
            keys: keys.clone(),
            retention: section.retention.get(),
            verify_period: section.verify_period.get(),
            server_name: server_name(first.map(|one| one.path.as_path())),
            origin: Origin {
                engine: roles.engine.clone(),
                blobs: Blobs::new(clients.meta.clone()),
                topology: clients.topology.clone(),
                metadata,
                activity,
            },
            meta: clients.meta.clone(),
            replicas: machine.running.subscribe(),
            status: machine.status.clone(),
            clock: Arc::clone(&clients.context.clock),
            metrics: clients.context.metrics.clone(),
        })
    }

    /// Watches the place, and makes and reads back backups, forever.
    pub(crate) async fn run(self) {
        tokio::join!(Box::pin(self.keep_looking()), Box::pin(self.keep_working()));
    }

    async fn keep_working(&self) {
        let mut backoff = BACKOFF;
        let mut not_before = Duration::ZERO;
        let mut read_backoff = BACKOFF;
        let mut next_read = Duration::ZERO;
        loop {
            polling::pause(POLL_INTERVAL).await;
            let state = self.state();
            if state.is_unreachable {
                // A backup that has failed for this reason is repeated as soon as the place is back.
                backoff = BACKOFF;
                not_before = Duration::ZERO;
            }
            if self.has_work(&state, not_before) {
                if Box::pin(self.serve(&state)).await {
                    backoff.reset();
                } else {
                    not_before = self.clock.monotonic() + backoff.next_delay();
                }
                next_read = Duration::ZERO;
            } else if state.restorable_ms.is_some() && self.clock.monotonic() >= next_read {
                let gives_way = || self.has_work(&self.state(), not_before);
                let pause = if Box::pin(self.read_share(gives_way)).await {
                    read_backoff.reset();
                    polling::scaled(READ_BACK_INTERVAL)
                } else {
                    read_backoff.next_delay()
                };
                next_read = self.clock.monotonic() + pause;
            }
        }
    }

    /// Whether a backup is requested, or is due and may start by itself.
    fn has_work(&self, state: &FullBackup, not_before: Duration) -> bool {
        let is_old = |time: u64| self.now_ms().abs_diff(time) >= state.interval_ms;
        let is_due =
            state.restorable_ms.is_none_or(is_old) || state.is_outdated || state.error.is_some();
        let may_start = state.compared_ms.is_some()
            && !state.is_unreachable
            && !self.store.is_paused()
            && self.clock.monotonic() >= not_before;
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
            self.count_failure();
            self.look(Depth::All).await;
        }
        self.update(|backup| {
            backup.served_ms = state.requested_ms;
            backup.error = error;
            backup.activity = None;
        });
        has_succeeded
    }

    async fn back_up(&self, is_verify: bool) -> Result<()> {
        self.look(Depth::All).await;
        let mends = self.lookout.has_damage().await;
        let archive = self.archive()?;
        let trial = self.trial_target()?;
        let saved = Box::pin(self.save(&archive, &trial)).await;
        self.metrics
            .counter("cairn_backup_written_bytes_total", LABELS)
            .inc_by(archive.written_bytes());
        let point = saved?;
        let mut checks = archive.checks().await?;
        checks.add_point(&point);
        if mends {
            checks.mending_point = Some(point.number);
        }
        archive.set_checks(&checks).await?;
        LastPoint::record(&self.meta, &archive, &point).await?;
        self.look(Depth::All).await;
        self.update(|backup| backup.sent_bytes = point.sent_bytes);
        if let Some(defect) = self.state().defect {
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
            let verified = Box::pin(self.verify(&archive, &point, &trial)).await;
            verified.context("its check has failed")?;
        }
        let expired = archive.expire(&point, millis(self.retention)).await;
        self.look(Depth::Point).await;
        expired.context("delete old backups")
    }

    /// Writes a point, and publishes the progress meanwhile.
    async fn save(&self, archive: &Archive, trial: &RestoreTarget) -> Result<Point> {
        // An import counts as finished only if it was so before the point's time.
        let mut needs = dependencies::read(&self.meta, &self.keys).await?;
        let objects = OnceLock::new();
        // The count precedes the point's time, so that a point without objects never claims some.
        let flush = async {
            if let Ok(count) = count_objects(&self.meta).await {
                objects.get_or_init(|| count);
            }
            self.flush().await
        };
        let mut saving = self.origin.save(archive, trial, Box::pin(flush));
        let mut point = loop {
            self.update(|backup| {
                backup.activity = Some("snapshot".to_owned());
                backup.sent_bytes = archive.written_bytes();
                backup.activity_bytes = backup.sent_bytes;
                backup.activity_total_bytes = self.origin.activity.planned_bytes();
            });
            if let Ok(point) = tokio::time::timeout(POLL_INTERVAL, &mut saving).await {
                break point?;
            }
        };
        let later = dependencies::read(&self.meta, &self.keys).await?;
        needs.master_keys.extend(later.master_keys);
        needs.open_imports.extend(later.open_imports);
        point.dependencies = Some(needs);
        point.objects = objects.get().copied();
        let last = LastPoint::load(&self.meta).await?;
        let history = History::load(&WorkRecords::new(self.meta.clone())).await?;
        point.lineage = Lineage {
            cause: history.cause.map(|cause| cause.name().to_owned()),
            server: self.server_name.clone(),
            parent: last.and_then(|last| last.parent_of(archive)),
        };
        Ok(archive.commit(point).await?)
    }

    /// Waits until the metadata's backup has all changes from before this call, and returns the time of the call.
    async fn flush(&self) -> Result<u64, Error> {
        let now_ms = self.now_ms();
        let deadline = self.clock.monotonic() + FLUSH_TIMEOUT;
        loop {
            let replicas = self.replicas.borrow().clone();
            replicas.flush_backup().await;
            let backup = self.origin.blobs.backup().await;
            match backup.map_err(|error| Error::Behind(error.to_string()))? {
                Some(backup) if backup.restorable_ms >= now_ms => return Ok(now_ms),
                _ if self.clock.monotonic() > deadline => {
                    return Err(Error::Behind("see `cairn admin status`".to_owned()));
                }
                _ => polling::pause(POLL_INTERVAL).await,
            }
        }
    }

    /// Returns the files of the server's present history.
    fn archive(&self) -> Result<Archive> {
        let replicas = self.replicas.borrow().clone();
        let (_, history_ms) = replicas.leader().context("the metadata has no leader")?;
        let store = Arc::clone(&self.store);
        Ok(Archive::new(
            store,
            &self.keys,
            replicas.cluster(),
            history_ms,
        ))
    }

    /// Returns the place for trial restores.
    fn trial_target(&self) -> Result<RestoreTarget> {
        let replicas = self.replicas.borrow().clone();
        let (dir, _) = replicas.leader().context("the metadata has no leader")?;
        let trial = dir.join("full-backup");
        if !trial.exists() {
            std::fs::create_dir(&trial)?;
        }
        Ok(new_target(&trial, String::new(), String::new()))
    }

    fn count_failure(&self) {
        let failures = self.metrics.counter("cairn_backup_failures_total", LABELS);
        failures.inc();
    }

    fn now_ms(&self) -> u64 {
        self.clock.now().as_millis()
    }

    fn state(&self) -> FullBackup {
        self.status.borrow().backup.clone().unwrap_or_default()
    }

    fn update(&self, change: impl FnOnce(&mut FullBackup)) {
        self.status
            .send_modify(|status| change(status.backup.get_or_insert_default()));
    }
}
