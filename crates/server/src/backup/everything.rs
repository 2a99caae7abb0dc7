//! Schedule of a single server's backup of everything.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_admin::status::{FullBackup, ServerStatus};
use cairn_client::Blobs;
use cairn_config::BackupSection;
use cairn_crypto::KeyRing;
use cairn_full_backup::{Activity, Archive, Checks, Error, OpenPoint, Origin, Point};
use cairn_meta::{BackupStore, RestoreTarget};
use cairn_runtime::{Backoff, SharedClock, millis};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::composition::Roles;
use crate::master_key::Secrets;
use crate::replicas::Replicas;
use crate::restore::new_target;

/// Interval at which requests are noticed, and progress is published.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Pauses after failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_hours(1));

/// Timeout for the metadata's backup to become current.
const FLUSH_TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) struct Schedule {
    store: Arc<dyn BackupStore>,
    keys: KeyRing,
    retention: Duration,
    origin: Origin,
    replicas: watch::Receiver<Replicas>,
    status: watch::Sender<ServerStatus>,
    clock: SharedClock,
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
        let (machine, clients) = (&roles.machine, &roles.clients);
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
        Some(Self {
            store,
            keys: keys.clone(),
            retention: section.retention.get(),
            origin: Origin {
                engine: roles.engine.clone(),
                blobs: Blobs::new(clients.meta.clone()),
                topology: clients.topology.clone(),
                metadata,
                activity,
            },
            replicas: machine.running.subscribe(),
            status: machine.status.clone(),
            clock: Arc::clone(&clients.context.clock),
        })
    }

    /// Makes a backup whenever one is due or requested, forever.
    pub(crate) async fn run(self) {
        // If the newest point is unknown or in doubt, a backup is due at once, and reports the reason.
        if let Ok((archive, _)) = self.open()
            && let (Ok(Some(point)), Ok(checks)) = (archive.newest().await, archive.checks().await)
        {
            self.update(|backup| backup.verified_ms = checks.passed_ms);
            if point.unreadable_blobs == 0 && checks.doubted_point_ms != Some(point.time_ms) {
                self.publish(&point);
            }
        }
        let (mut backoff, mut not_before) = (BACKOFF, Duration::ZERO);
        loop {
            sleep(POLL_INTERVAL).await;
            let state = self.status.borrow().backup.clone().unwrap_or_default();
            let is_old =
                |time: u64| self.clock.now().as_millis().abs_diff(time) >= state.interval_ms;
            let is_due = (state.restorable_ms.is_none_or(is_old) || state.error.is_some())
                && self.clock.monotonic() >= not_before;
            if !is_due && state.requested_ms == state.served_ms {
                continue;
            }
            let result = Box::pin(self.back_up(state.check_requested_ms > state.served_ms)).await;
            let error = result.err().map(|error| format!("{error:#}"));
            if let Some(error) = &error {
                tracing::warn!(error, "failed to back up everything");
                not_before = self.clock.monotonic() + backoff.next_delay();
            } else {
                backoff.reset();
            }
            self.update(|backup| {
                (backup.served_ms, backup.error, backup.activity) =
                    (state.requested_ms, error, None);
            });
        }
    }

    /// Returns the archive, and the place for trial restores.
    fn open(&self) -> Result<(Archive, RestoreTarget)> {
        let replicas = self.replicas.borrow().clone();
        let (dir, restored_ms) = replicas.leader().context("the metadata has no leader")?;
        let archive = Archive::new(
            Arc::clone(&self.store),
            &self.keys,
            replicas.cluster(),
            restored_ms,
        );
        let trial = dir.join("full-backup");
        if !trial.exists() {
            std::fs::create_dir(&trial)?;
        }
        Ok((archive, new_target(&trial, String::new(), String::new())))
    }

    async fn back_up(&self, checks: bool) -> Result<()> {
        let (archive, trial) = self.open()?;
        let mut saving = self.origin.save(&archive, &trial, Box::pin(self.flush()));
        let point = loop {
            self.update(|backup| {
                (backup.activity, backup.sent_bytes) =
                    (Some("snapshot".to_owned()), archive.written_bytes());
            });
            if let Ok(point) = tokio::time::timeout(POLL_INTERVAL, &mut saving).await {
                break point?;
            }
        };
        self.publish(&point);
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
        if checks {
            self.check(&archive, &point, &trial).await?;
        }
        let expired = archive
            .expire(point.time_ms.saturating_sub(millis(self.retention)))
            .await;
        expired.context("delete old backups")
    }

    async fn check(&self, archive: &Archive, point: &Point, trial: &RestoreTarget) -> Result<()> {
        self.update(|backup| backup.activity = Some("verify".to_owned()));
        let begun = Checks {
            doubted_point_ms: Some(point.time_ms),
            ..archive.checks().await?
        };
        archive.set_checks(begun).await?;
        let checked = OpenPoint::open(archive, point).await?.check(trial).await;
        checked.context("its check has failed, and the next backup replaces damaged files")?;
        let passed = Checks {
            passed_ms: Some(self.clock.now().as_millis()),
            doubted_point_ms: None,
        };
        archive.set_checks(passed).await?;
        self.update(|backup| backup.verified_ms = passed.passed_ms);
        Ok(())
    }

    /// Waits until the metadata's backup has all changes from before this call, and returns the time of the call.
    async fn flush(&self) -> Result<u64, Error> {
        let (now_ms, deadline) = (
            self.clock.now().as_millis(),
            self.clock.monotonic() + FLUSH_TIMEOUT,
        );
        loop {
            let replicas = self.replicas.borrow().clone();
            replicas.flush_backup().await;
            match self
                .origin
                .blobs
                .backup()
                .await
                .map_err(|error| Error::Behind(error.to_string()))?
            {
                Some(backup) if backup.restorable_ms >= now_ms => return Ok(now_ms),
                _ if self.clock.monotonic() > deadline => {
                    return Err(Error::Behind("see `cairn admin status`".to_owned()));
                }
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    fn publish(&self, point: &Point) {
        self.update(|backup| {
            backup.restorable_ms = Some(point.time_ms);
            (backup.len_bytes, backup.sent_bytes) = (point.len_bytes, point.sent_bytes);
        });
    }

    fn update(&self, change: impl FnOnce(&mut FullBackup)) {
        self.status
            .send_modify(|status| change(status.backup.get_or_insert_default()));
    }
}
