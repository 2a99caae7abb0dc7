//! Cold tiers of this process, with the state of their uploads and the format of their copies.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::{Backoff, Metrics, Mutex, threads};
use cairn_s3_client::{Bucket, ObjectSeries};
use cairn_types::archive::RemoteCopy;
use sha2::{Digest, Sha256};

use super::health::Health;

pub(super) struct Tiers {
    pub(super) buckets: BTreeMap<String, Bucket>,
    pub(super) health: Health,
    /// Pause of each tier whose latest upload has failed.
    pauses: Mutex<HashMap<String, UploadPause>>,
    /// Ids of the copies that this process is uploading or committing.
    active: Mutex<HashSet<u128>>,
    metrics: Metrics,
}

/// Pause of a tier's uploads after a failure. Without it, each waiting version would add a log line and a reserved
/// copy while the tier is away.
#[derive(Default)]
struct UploadPause {
    backoff: Backoff,
    /// End on the monotonic clock.
    until: Duration,
}

/// Guard that keeps a reserved copy from counting as abandoned, however long its upload takes.
pub(super) struct ActiveCopy {
    tiers: Arc<Tiers>,
    id: u128,
}

/// Operation on a remote copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    Archive,
    Restore,
    Delete,
}

/// Failure of an operation on a remote copy.
#[derive(Debug, thiserror::Error)]
#[error("{} copy {} in tier {}: {reason}", .operation.name(), .copy.name(), .copy.tier)]
pub(crate) struct TierError {
    operation: Operation,
    pub(super) copy: RemoteCopy,
    pub(super) reason: io::Error,
}

impl Tiers {
    pub(super) fn new(buckets: BTreeMap<String, Bucket>, metrics: Metrics) -> Self {
        Self {
            buckets,
            health: Health::default(),
            pauses: Mutex::default(),
            active: Mutex::default(),
            metrics,
        }
    }

    /// Returns the objects that hold a copy. Fails if this process has no tier of that name.
    pub(super) fn series(&self, copy: &RemoteCopy) -> io::Result<ObjectSeries<'_>> {
        let bucket = bucket_of(&self.buckets, &copy.tier)?;
        Ok(ObjectSeries::new(bucket, copy.name()))
    }

    pub(super) fn activate(self: &Arc<Self>, id: u128) -> ActiveCopy {
        self.active.lock().insert(id);
        let tiers = Arc::clone(self);
        ActiveCopy { tiers, id }
    }

    pub(super) fn is_active(&self, id: u128) -> bool {
        self.active.lock().contains(&id)
    }

    pub(super) fn is_paused(&self, tier: &str, now: Duration) -> bool {
        self.pauses
            .lock()
            .get(tier)
            .is_some_and(|pause| now < pause.until)
    }

    /// Pauses new uploads to a tier. Failures during the pause do not extend it.
    pub(super) fn pause(&self, tier: &str, now: Duration) {
        let mut pauses = self.pauses.lock();
        let pause = pauses.entry(tier.to_owned()).or_default();
        if now >= pause.until {
            pause.until = now + pause.backoff.next_delay();
        }
    }

    pub(super) fn resume(&self, tier: &str) {
        self.pauses.lock().remove(tier);
    }

    /// Records a transfer of `len` bytes that has succeeded.
    pub(super) fn record_transfer(&self, tier: &str, operation: Operation, len: u64) {
        self.health.record_success(tier, operation);
        let labels = [("tier", tier), ("operation", operation.name())];
        self.metrics
            .counter("cairn_tier_bytes_total", &labels)
            .inc_by(len);
    }

    /// Records a failure of the tier itself, unless the tier is not configured. Other findings report that.
    pub(super) fn record_fault(&self, error: &TierError, now: Duration) {
        let tier = &error.copy.tier;
        if self.buckets.contains_key(tier) {
            self.health
                .record_failure(tier, error.operation, &error.reason, now);
        }
    }

    pub(super) fn count_failure(&self, error: &TierError) {
        let labels = [
            ("tier", error.copy.tier.as_str()),
            ("operation", error.operation.name()),
        ];
        self.metrics
            .counter("cairn_tier_failures_total", &labels)
            .inc();
    }
}

impl Drop for ActiveCopy {
    fn drop(&mut self) {
        self.tiers.active.lock().remove(&self.id);
    }
}

impl Operation {
    pub(super) fn failed(self, copy: &RemoteCopy, reason: io::Error) -> TierError {
        TierError {
            operation: self,
            copy: copy.clone(),
            reason,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Archive => "archive",
            Self::Restore => "restore",
            Self::Delete => "delete",
        }
    }
}

/// Returns the bucket of a tier. Fails if the tier is not configured.
pub(super) fn bucket_of<'a>(
    buckets: &'a BTreeMap<String, Bucket>,
    tier: &str,
) -> io::Result<&'a Bucket> {
    buckets.get(tier).ok_or_else(|| {
        io::Error::other(format!(
            "it is not configured, or its lines or variables are gone: put them back, or set tiers.{tier}.url"
        ))
    })
}

/// Adds bytes to the digest of a copy, on a thread that may block.
pub(super) async fn hash(digest: Sha256, bytes: Bytes) -> io::Result<Sha256> {
    Ok(threads::spawn_blocking(move || digest.chain_update(bytes)).await?)
}
