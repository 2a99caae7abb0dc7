//! Cold tiers of this process, with the state of their uploads and the format of their copies.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_engine::stored_bodies;
use cairn_runtime::{Backoff, Metrics, Mutex, threads};
use cairn_s3_client::{Bucket, ObjectSeries};
use cairn_types::archive::RemoteCopy;
use cairn_types::object::ObjectVersion;
use sha2::{Digest, Sha256};

pub(super) struct Tiers {
    buckets: BTreeMap<String, Bucket>,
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
#[derive(Debug, Clone, Copy)]
pub(super) enum Operation {
    Archive,
    Restore,
    Delete,
}

/// Failure of an operation on a remote copy.
#[derive(Debug, thiserror::Error)]
#[error("{} copy {} in tier {}: {reason}", .operation.name(), name_of(.copy), .copy.tier)]
pub(crate) struct TierError {
    operation: Operation,
    copy: RemoteCopy,
    reason: io::Error,
}

impl Tiers {
    pub(super) fn new(buckets: BTreeMap<String, Bucket>, metrics: Metrics) -> Self {
        Self {
            buckets,
            pauses: Mutex::default(),
            active: Mutex::default(),
            metrics,
        }
    }

    /// Returns the objects that hold a copy. Fails if this process has no tier of that name.
    pub(super) fn series(&self, copy: &RemoteCopy) -> io::Result<ObjectSeries<'_>> {
        let bucket = self.buckets.get(&copy.tier).ok_or_else(|| {
            let tier = &copy.tier;
            io::Error::other(format!(
                "the tier is not configured: set tiers.{tier}.url and its keys with `cairn admin config set`"
            ))
        })?;
        Ok(ObjectSeries::new(bucket, name_of(copy)))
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

    pub(super) fn count_bytes(&self, tier: &str, operation: Operation, len: u64) {
        let labels = [("tier", tier), ("operation", operation.name())];
        self.metrics
            .counter("cairn_tier_bytes_total", &labels)
            .inc_by(len);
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

/// Returns the length of a version's remote copy in bytes.
pub(super) fn copy_len(version: &ObjectVersion) -> u64 {
    stored_bodies(version)
        .iter()
        .map(|body| body.stored_len)
        .sum()
}

/// Adds bytes to the digest of a copy, on a thread that may block.
pub(super) async fn hash(digest: Sha256, bytes: Bytes) -> io::Result<Sha256> {
    Ok(threads::spawn_blocking(move || digest.chain_update(bytes)).await?)
}

/// Returns the name of a copy in its tier.
fn name_of(copy: &RemoteCopy) -> String {
    format!("{:032x}", copy.id)
}
