//! Reads the channels' secret files again, so that a rotated password needs no restart.

use std::sync::Arc;
use std::time::Duration;

use cairn_alerts::Channels;
use cairn_runtime::{error_chain, threads};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::inspect::SelfChecks;

/// Timeout for reading all files. Their disk may be the one that an alert is about.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Reader of the secret files of one process.
pub(super) struct SecretFiles {
    /// Locked until a read has ended, so that a disk that hangs blocks only one thread.
    channels: Arc<Mutex<Channels>>,
    checks: SelfChecks,
}

impl SecretFiles {
    pub(super) fn new(channels: Channels, checks: SelfChecks) -> Self {
        // The obstacle may be that of former channels.
        checks.set_obstacle("alerts", None);
        let channels = Arc::new(Mutex::new(channels));
        Self { channels, checks }
    }

    /// Reads the files, and records an unusable one as an obstacle to a restart. After a failure or a timeout, the
    /// channels go on with their earlier secrets.
    pub(super) async fn reload(&self) -> Result<(), String> {
        let reading = async {
            let channels = Arc::clone(&self.channels).lock_owned().await;
            if !channels.has_secret_files() {
                return None;
            }
            threads::spawn_blocking(move || channels.reload())
                .await
                .ok()
        };
        let Ok(Some(read)) = timeout(READ_TIMEOUT, reading).await else {
            return Ok(());
        };
        let read = read.map_err(|error| {
            let cause = error_chain(&error);
            format!("{cause}; correct that file, until then alerts use its earlier contents")
        });
        self.checks.set_obstacle("alerts", read.clone().err());
        read
    }
}
