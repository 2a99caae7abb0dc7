//! Records that clients write to a quiet store, so that the status of every process can report it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cairn_census::history::History;
use cairn_cluster_client::{MetaClient, TopologyCache, WorkRecords};
use cairn_runtime::{Tasks, polling};
use cairn_types::id::Epoch;
use tokio::sync::{Notify, watch};

/// Longest time for which the response to a write waits for the record.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// Pause after a failed attempt to store the record.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Recorder of the writes that one gateway serves while the store is quiet.
pub struct QuietWrites {
    topology: TopologyCache,
    due: Notify,
    /// Epoch of the topology at the last attempt to store the record. A store becomes quiet with a new epoch.
    attempted: watch::Sender<Option<Epoch>>,
}

impl QuietWrites {
    /// Creates the recorder, and starts its task.
    pub fn start(meta: &MetaClient, topology: &TopologyCache, tasks: &Tasks) -> Arc<Self> {
        let writes = Arc::new(Self {
            topology: topology.clone(),
            due: Notify::new(),
            attempted: watch::Sender::default(),
        });
        let records = WorkRecords::new(meta.clone());
        tasks.spawn_essential("record quiet writes", Arc::clone(&writes).run(records));
        writes
    }

    /// Reports a client's write that has succeeded. The first ones of a quiet store wait for the record, so that a
    /// crash after their responses does not hide them. All others return at once. Cancel safe.
    pub async fn observe(&self) {
        let layout = self.topology.current();
        let epoch = Some(layout.topology().epoch);
        if !layout.controls().is_quiet || *self.attempted.borrow() >= epoch {
            return;
        }
        self.due.notify_one();
        let mut changes = self.attempted.subscribe();
        let attempt = changes.wait_for(|attempted| *attempted >= epoch);
        drop(tokio::time::timeout(RECORD_TIMEOUT, attempt).await);
    }

    async fn run(self: Arc<Self>, records: WorkRecords) {
        loop {
            self.due.notified().await;
            while let Err(error) = self.attempt(&records).await {
                tracing::debug!(%error, "failed to record a write to the quiet store; retrying");
                polling::pause(RETRY_INTERVAL).await;
            }
        }
    }

    /// Stores the record if it is still needed, and releases the writes that wait.
    async fn attempt(&self, records: &WorkRecords) -> Result<()> {
        let layout = self.topology.current();
        let result = if layout.controls().is_quiet {
            record(records).await
        } else {
            Ok(())
        };
        self.attempted.send_replace(Some(layout.topology().epoch));
        result
    }
}

async fn record(records: &WorkRecords) -> Result<()> {
    let history = History::load(records).await?;
    if !history.has_quiet_writes {
        history.record_quiet_write(records).await?;
        tracing::info!(
            "a client has written to the quiet store: if it is the real one, run `cairn recover --real`"
        );
    }
    Ok(())
}
