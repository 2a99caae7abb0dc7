//! Place, metadata and published state, which the schedule, the lookout, the verification and the calls share.

pub(crate) mod local;
pub(crate) mod parts;
pub(crate) mod progress;
pub(crate) mod roll;
pub(crate) mod scratch;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context, Result};
use cairn_admin_api::status::FullBackup;
use cairn_cluster_client::MetaClient;
use cairn_crypto::KeyRing;
use cairn_master_key::KeyGuard;
use cairn_meta::BackupStore;
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Metrics, Mutex, SharedClock};

use crate::archive::Archive;
use crate::error::Error;
use crate::points::SourceStore;
use local::LocalMetadata;
use parts::ScheduleParts;
use roll::Roll;

/// Labels that distinguish the counters of the backup of everything from those of the metadata's backup.
const LABELS: &[(&str, &str)] = &[("kind", "everything")];

/// Surroundings of a backup of everything.
pub(crate) struct Site {
    pub(crate) store: Arc<dyn BackupStore>,
    pub(crate) clock: SharedClock,
    pub(crate) keys: KeyRing,
    pub(crate) key_guard: KeyGuard,
    pub(crate) meta: MetaClient,
    pub(crate) origin: SourceStore,
    pub(crate) local: LocalMetadata,
    /// Expiry of each point of the present history by its number, as of the last attempt at a backup.
    pub(crate) expiries: Mutex<BTreeMap<u64, u64>>,
    /// Copy of the roll in the agenda.
    pub(crate) roll: Mutex<Roll>,
    metrics: Metrics,
    /// Term in which this process writes the backup, and the state of the backup; `None` while it does not.
    published: Mutex<Option<(u64, FullBackup)>>,
}

impl Site {
    pub(crate) fn new(store: Arc<dyn BackupStore>, parts: ScheduleParts) -> Self {
        Self {
            store,
            clock: Arc::clone(parts.origin.meta.clock()),
            keys: parts.keys,
            key_guard: parts.key_guard,
            meta: parts.origin.meta.clone(),
            origin: parts.origin,
            local: parts.local,
            expiries: Mutex::default(),
            roll: Mutex::default(),
            metrics: parts.metrics,
            published: Mutex::default(),
        }
    }

    /// Returns the files of the store's present history. Fails during an election.
    pub(crate) fn archive(&self) -> Result<Archive> {
        let history_ms = self.local.root_leader()?.meta.history_ms();
        Ok(Archive::new(
            Arc::clone(&self.store),
            &self.keys,
            self.origin.topology.current().topology().cluster,
            history_ms.context("the metadata cannot be read")?,
        ))
    }

    /// Returns the files of all histories of the store.
    pub(crate) async fn archives(&self) -> Result<Vec<Archive>, Error> {
        let cluster = self.origin.topology.current().topology().cluster;
        let all = Archive::find(&self.store, &self.keys).await?.into_iter();
        Ok(all.filter(|archive| archive.cluster == cluster).collect())
    }

    /// Returns the numbers of the older points that somebody else has deleted from a place that has `listed`.
    pub(crate) fn vanished_points(&self, listed: &BTreeSet<u64>) -> Vec<u64> {
        self.roll.lock().vanished(listed, self.now_ms())
    }

    /// Makes this process the writer of the backup for a term.
    pub(crate) fn take_over(&self, term: u64, state: FullBackup) {
        *self.published.lock() = Some((term, state));
    }

    /// Withdraws the state and the gauges, which the next leader publishes.
    pub(crate) fn stand_down(&self) {
        *self.published.lock() = None;
        self.export_times();
    }

    /// Whether a majority confirms that no other process has taken over since this one did.
    pub(crate) async fn is_writer(&self) -> bool {
        let term = self.published.lock().as_ref().map(|(term, _)| *term);
        term.is_some() && self.local.confirm_term().await == term
    }

    /// Returns the term and the state of the backup; `None` unless this process writes it.
    pub(crate) fn published(&self) -> Option<(u64, FullBackup)> {
        let (term, mut state) = self.published.lock().clone()?;
        if state.archived_file.is_some() {
            state.restorable_ms = None;
        }
        Some((term, state))
    }

    /// Returns the state of the backup for the schedule. It keeps the time of a point with archived files, because
    /// another backup would not bring those back.
    pub(crate) fn state(&self) -> FullBackup {
        let published = self.published.lock().clone();
        published.map_or_default(|(_, state)| state)
    }

    /// Changes the published state of the backup. `change` must not read the state through this value.
    pub(crate) fn update(&self, change: impl FnOnce(&mut FullBackup)) {
        if let Some((_, state)) = self.published.lock().as_mut() {
            change(state);
        }
    }

    /// Copies the times of the newest point from the published state into the gauges.
    pub(crate) fn export_times(&self) {
        let state = self.published().map_or_default(|(_, state)| state);
        let export = |name, time_ms: Option<u64>| {
            let seconds = time_ms.unwrap_or(0) / 1000;
            self.metrics.gauge(name, &[]).set(gauge_value(seconds));
        };
        export(
            "cairn_full_backup_restorable_time_seconds",
            state.restorable_ms,
        );
        export("cairn_full_backup_verified_time_seconds", state.verified_ms);
        export("cairn_backup_restorable_time_seconds", state.restorable_ms);
        export("cairn_backup_verified_time_seconds", state.verified_ms);
    }

    pub(crate) fn count_written(&self, len_bytes: u64) {
        let written = self
            .metrics
            .counter("cairn_backup_written_bytes_total", LABELS);
        written.inc_by(len_bytes);
    }

    /// Returns the free space below which the leader's node refuses new data.
    pub(crate) async fn reserve_bytes(&self) -> Result<u64> {
        let leader = self.local.root_leader()?.meta.node();
        let status = self.meta.node_status(leader).await?;
        Ok(status.disk.map_or(0, |disk| disk.reserve_bytes))
    }

    pub(crate) fn count_failure(&self) {
        let failures = self.metrics.counter("cairn_backup_failures_total", LABELS);
        failures.inc();
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now().as_millis()
    }
}
