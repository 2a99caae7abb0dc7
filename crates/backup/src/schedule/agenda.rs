//! Record in the metadata of the requests and the unfinished work, from which the next leader or start goes on.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cairn_admin_api::status::FullBackup;
use cairn_cluster_client::{MetaClient, WorkRecords};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use crate::retention::Shortening;
use crate::site::Site;
use crate::site::roll::Roll;

const RECORD: &str = "backup-agenda";

/// Copy of the record, which only the writer of the backup changes.
pub(super) struct Agenda {
    site: Arc<Site>,
    /// Locked during a change, so that the record is written in order.
    stored: Mutex<AgendaRecord>,
}

/// Content of the record, in JSON. Requests are named by their times in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct AgendaRecord {
    /// Place and history that the other fields apply to. Each point has the record of its own unfinished backup, which
    /// a restored store must ignore.
    scope: String,
    requested_ms: u64,
    check_requested_ms: u64,
    /// Last request whose point is complete, while its check and the clean-up may not be.
    pub(super) saved_ms: u64,
    /// Last request that has succeeded. The next leader repeats one that has failed.
    pub(super) served_ms: u64,
    /// Whether a point was begun and not finished.
    pub(super) is_saving: bool,
    /// Whether a deletion of old points has begun and not ended.
    pub(super) is_deleting: bool,
    /// Numbers of the points that an operator's `forget` or `prune` is to delete; `None` without such an order.
    pub(super) pruning: Option<BTreeSet<u64>>,
    /// Failure of the last such order.
    pub(super) pruning_error: Option<String>,
    /// Last shortening of the retention of existing points. It is not in the place, which may be full.
    pub(super) shortening: Option<Shortening>,
    /// Points that the place should have.
    pub(super) roll: Roll,
}

impl AgendaRecord {
    fn show_pruning(&self, state: &mut FullBackup) {
        state.is_pruning = self.pruning.is_some();
        state.pruning_error.clone_from(&self.pruning_error);
    }
}

/// Returns whether a point was begun and not finished. Any process may call this.
pub(crate) async fn is_saving(meta: &MetaClient) -> Result<bool> {
    let value = WorkRecords::new(meta.clone()).get(RECORD).await?;
    let found = value.and_then(|value| serde_json::from_slice::<AgendaRecord>(&value).ok());
    Ok(found.is_some_and(|found| found.is_saving))
}

impl Agenda {
    pub(super) fn new(site: Arc<Site>) -> Self {
        let stored = Mutex::default();
        Self { site, stored }
    }

    /// Reads the record at the beginning of a term, and enters its requests in `state`.
    pub(super) async fn load(&self, state: &mut FullBackup) -> Result<()> {
        let mut stored = self.stored.lock().await;
        let scope = self.scope()?;
        let value = self.records().get(RECORD).await?;
        let found = value.and_then(|value| serde_json::from_slice::<AgendaRecord>(&value).ok());
        *stored = found
            .filter(|found| found.scope == scope)
            .unwrap_or_default();
        state.requested_ms = stored.requested_ms.max(stored.served_ms);
        state.check_requested_ms = stored.check_requested_ms;
        state.served_ms = stored.served_ms;
        stored.show_pruning(state);
        self.site.roll.lock().clone_from(&stored.roll);
        Ok(())
    }

    pub(super) async fn current(&self) -> AgendaRecord {
        self.stored.lock().await.clone()
    }

    /// Stores a request, publishes it, and returns its time.
    pub(super) async fn request(&self, verifies: bool) -> Result<u64> {
        let mut time_ms = 0;
        let adding = self.change(|now| {
            // A failed backup is also repeated by a request that is only published.
            let last_ms = now.requested_ms.max(self.site.state().requested_ms);
            time_ms = self.site.now_ms().max(last_ms + 1);
            now.requested_ms = time_ms;
            if verifies {
                now.check_requested_ms = time_ms;
            }
        });
        adding.await?;
        self.site.update(|backup| {
            backup.requested_ms = backup.requested_ms.max(time_ms);
            if verifies {
                backup.check_requested_ms = backup.check_requested_ms.max(time_ms);
            }
        });
        Ok(time_ms)
    }

    /// Changes the record durably. Fails unless this process still writes the backup.
    pub(super) async fn change(&self, edit: impl FnOnce(&mut AgendaRecord)) -> Result<()> {
        let mut stored = self.stored.lock().await;
        let mut changed = stored.clone();
        edit(&mut changed);
        if changed == *stored {
            return Ok(());
        }
        changed.scope = self.scope()?;
        ensure!(self.site.is_writer().await, "this node no longer leads");
        let value = serde_json::to_vec(&changed)?;
        let written = self.records().put(RECORD, value.into()).await;
        written.context("record the state of the backup in the metadata")?;
        self.site.update(|backup| changed.show_pruning(backup));
        self.site.roll.lock().clone_from(&changed.roll);
        *stored = changed;
        Ok(())
    }

    fn scope(&self) -> Result<String> {
        let archive = self.site.archive()?;
        Ok(format!("{} {}", archive.history_ms, archive.location()))
    }

    fn records(&self) -> WorkRecords {
        WorkRecords::new(self.site.meta.clone())
    }
}
