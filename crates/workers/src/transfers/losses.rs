//! Copies that the restore of their version finds missing or damaged.
//!
//! A comparison does not see wrong bytes of the right length, so such a copy has a record until a restore succeeds.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use cairn_census::tiers::TierState;
use cairn_cluster_client::{MutateError, QueryError, WorkRecords};
use cairn_runtime::Mutex;
use cairn_types::archive::RemoteCopy;

use super::tiers::TierError;
use super::{TransferError, Transfers};

/// Maximum number of damaged copies whose downloads are paused.
const PAUSED_MAX: usize = 10_000;

/// Error of a copy that has its length, but other bytes.
#[derive(Debug, thiserror::Error)]
#[error("the copy is damaged: its SHA-256 differs from the recorded one")]
pub(super) struct WrongDigest;

/// Whether a download has failed because the bytes of the copy differ from those that were archived.
pub fn is_wrong_digest(error: &std::io::Error) -> bool {
    matches!(error.get_ref(), Some(source) if source.is::<WrongDigest>())
}

/// Pauses of the downloads of damaged copies, by id. Only a whole download shows the damage, and may cost money.
pub(super) type DownloadPauses = Mutex<HashMap<u128, DownloadPause>>;

#[derive(Clone, Copy)]
pub(super) struct DownloadPause {
    /// End on the monotonic clock.
    until: Duration,
    /// Latest request for a comparison. The next one ends the pause, because the copy may have been put back.
    request: u64,
}

impl Transfers {
    /// Whether a recent download has found the copy damaged.
    pub(super) async fn is_known_damaged(&self, copy: &RemoteCopy) -> Result<bool, QueryError> {
        let pause = self.damaged.lock().get(&copy.id).copied();
        let Some(pause) = pause.filter(|pause| self.meta.clock().monotonic() < pause.until) else {
            return Ok(false);
        };
        let request = TierState::load(&self.records()).await?.request;
        if request != pause.request {
            // A request during the download that follows must end the next pause too.
            let until = Duration::ZERO;
            let ended = DownloadPause { until, request };
            self.damaged.lock().insert(copy.id, ended);
        }
        Ok(request == pause.request)
    }

    /// Records the loss of a copy of `len` bytes, if that has caused the failure of its download. Damaged bytes are
    /// not downloaded again for a `day`. Returns the error of the transfer.
    pub(super) async fn record_loss(
        &self,
        error: TierError,
        len: u64,
        day: Duration,
    ) -> TransferError {
        let is_damaged = is_wrong_digest(&error.reason);
        if !is_damaged && !self.is_missing(&error, len).await {
            return TransferError::Tier(error);
        }
        let records = self.records();
        let state = match TierState::load(&records).await {
            Ok(state) => state,
            Err(error) => return error.into(),
        };
        if is_damaged {
            let now = self.meta.clock().monotonic();
            let mut pauses = self.damaged.lock();
            let earlier = pauses.remove(&error.copy.id);
            pauses.retain(|_, pause| now < pause.until);
            let pause = DownloadPause {
                until: now + day,
                request: earlier.map_or(state.request, |earlier| earlier.request),
            };
            if pauses.len() < PAUSED_MAX {
                pauses.insert(error.copy.id, pause);
            }
        }
        match state.add_lost(&records, &error.copy.name()).await {
            Ok(true) => TransferError::Lost(error),
            // So many losses are a failure of the tier.
            Ok(false) => TransferError::Tier(error),
            Err(error) => error.into(),
        }
    }

    /// Removes the record of a copy that was downloaded intact.
    pub(super) async fn forget_loss(&self, copy: &RemoteCopy) -> Result<(), MutateError> {
        TierState::remove_lost(&self.records(), &copy.name()).await
    }

    /// Whether the tier confirms that it lacks bytes of the copy. A file with keys, or a certificate, causes errors of
    /// the same kinds.
    async fn is_missing(&self, error: &TierError, len: u64) -> bool {
        let kind = error.reason.kind();
        if !matches!(kind, io::ErrorKind::NotFound | io::ErrorKind::InvalidData) {
            return false;
        }
        match self.tiers.series(&error.copy) {
            Ok(series) => matches!(series.has_len(len).await, Ok(false)),
            Err(_) => false,
        }
    }

    fn records(&self) -> WorkRecords {
        WorkRecords::new(self.meta.clone())
    }
}
