//! The snapshot that a group is receiving. It outlasts its stream, so that the sender can resume the transfer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::{StageError, Staging, Tables};
use crate::consensus::LogId;

/// Time for which both sides keep an interrupted transfer.
pub(crate) const RESUME_TIMEOUT: Duration = Duration::from_mins(10);

/// Rows received so far, if any. All methods but `position` may block for a few syncs. An error discards the
/// rows. Times are on the monotonic clock.
#[derive(Default)]
pub(crate) struct IncomingSnapshot {
    staging: Option<Staging>,
    /// Last entry that the snapshot covers, which determines its rows.
    log_id: Option<LogId>,
    active_at: Duration,
}

impl IncomingSnapshot {
    /// Returns the last received key of the snapshot at `log_id`; empty if there is none.
    pub(crate) fn position(&self, log_id: Option<LogId>) -> Bytes {
        let staging = self.staging.as_ref().filter(|_| self.log_id == log_id);
        staging.map(Staging::last_key).cloned().unwrap_or_default()
    }

    /// Prepares for the rows after the key `after`, which must be empty or the position.
    pub(crate) fn open(
        &mut self,
        tables: Arc<Tables>,
        log_id: Option<LogId>,
        after: &[u8],
        now: Duration,
    ) -> Result<(), StageError> {
        if after.is_empty() || self.position(log_id) != after {
            self.staging = None;
        }
        if after.is_empty() {
            self.staging = Some(Staging::begin(tables)?);
        }
        self.log_id = log_id;
        self.active_at = now;
        self.staging
            .as_ref()
            .map(drop)
            .ok_or(StageError::Incomplete)
    }

    pub(crate) fn add(&mut self, batch: Bytes, now: Duration) -> Result<(), StageError> {
        let mut staging = self.take()?;
        staging.add(batch)?;
        self.staging = Some(staging);
        self.active_at = now;
        Ok(())
    }

    /// Ends the transfer, and returns its rows.
    pub(crate) fn take(&mut self) -> Result<Staging, StageError> {
        self.staging.take().ok_or(StageError::Incomplete)
    }

    /// Frees the space of a transfer that was not resumed in time.
    pub(crate) fn expire(&mut self, now: Duration) {
        if now > self.active_at + RESUME_TIMEOUT {
            self.staging = None;
        }
    }
}
