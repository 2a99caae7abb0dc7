//! Keeps the alert log across restarts: in a work record of the root group, or in a file while that cannot be written.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use cairn_admin_api::status::Edition;
use cairn_cluster_client::{MetaClient, QueryError, WorkRecords};
use cairn_runtime::{atomic_file, threads};
use cairn_types::id::ClusterId;
use tokio::time::timeout;

use super::alert_log::AlertLog;

const RECORD: &str = "alerts";

/// Timeout for one access to the record or the file. Messages are sent even if both fail.
const ACCESS_TIMEOUT: Duration = Duration::from_secs(3);

/// Stored copies of the alert log.
pub(super) struct AlertLogStore {
    meta: MetaClient,
    file: Option<PathBuf>,
    /// Edition in the record; `None` until that was read, which must precede any write.
    recorded: Option<Edition>,
    /// Edition in the file; `None` if there is no file.
    filed: Option<Edition>,
}

impl AlertLogStore {
    pub(super) fn new(meta: MetaClient, cluster: ClusterId, directory: Option<&Path>) -> Self {
        Self {
            meta,
            file: directory.map(|directory| directory.join(format!("alerts-{cluster}.json"))),
            recorded: None,
            filed: None,
        }
    }

    /// Returns the alert log that an earlier run has left in the file.
    pub(super) async fn read_file(&mut self) -> Option<AlertLog> {
        let json = self.on_file(|path| fs::read(path)).await.ok()?;
        let alert_log = AlertLog::from_json(&json)?;
        self.filed = Some(alert_log.edition.clone());
        Some(alert_log)
    }

    /// Returns the recorded alert log, once after each `forget`. A record that cannot be parsed counts as empty.
    pub(super) async fn read_record(&mut self) -> Option<AlertLog> {
        if self.recorded.is_some() {
            return None;
        }
        let alert_log = timeout(ACCESS_TIMEOUT, load(&self.meta)).await.ok()?.ok()?;
        self.recorded = Some(alert_log.edition.clone());
        Some(alert_log)
    }

    /// Makes the next `read_record` read, because another node may write the record until then.
    pub(super) fn forget(&mut self) {
        self.recorded = None;
    }

    /// Stores the alert log unless it is stored already. `is_root_led` is whether the record can be expected to work.
    pub(super) async fn save(&mut self, alert_log: &AlertLog, is_root_led: bool) {
        let edition = Some(&alert_log.edition);
        if is_root_led && self.recorded.is_some() && self.recorded.as_ref() != edition {
            let records = WorkRecords::new(self.meta.clone());
            let put = records.put(RECORD, alert_log.to_json().into());
            if matches!(timeout(ACCESS_TIMEOUT, put).await, Ok(Ok(()))) {
                self.recorded = edition.cloned();
            }
        }
        if self.recorded.as_ref() == edition {
            if self.filed.take().is_some() {
                // A file that stays is harmless, because its edition is older.
                let _ = self.on_file(|path| fs::remove_file(path)).await;
            }
        } else if self.filed.as_ref() != edition {
            self.filed = edition.cloned();
            let json = alert_log.to_json();
            if let Err(error) = self
                .on_file(|path| atomic_file::write(path, 0o600, json))
                .await
            {
                tracing::info!(%error, "kept the state of the alerts only in memory");
            }
        }
    }

    /// Runs a blocking access to the file, whose disk may hang.
    async fn on_file<T: Send + 'static>(
        &self,
        access: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let path = self.file.clone().ok_or(io::ErrorKind::NotFound)?;
        let accessing = threads::spawn_blocking(move || access(&path));
        timeout(ACCESS_TIMEOUT, accessing).await??
    }
}

/// Reads the record.
async fn load(meta: &MetaClient) -> Result<AlertLog, QueryError> {
    let record = WorkRecords::new(meta.clone()).get(RECORD).await?;
    let alert_log = record.and_then(|record| AlertLog::from_json(&record));
    Ok(alert_log.unwrap_or_default())
}
