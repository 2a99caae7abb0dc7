//! Lease with which a backup keeps the shards of freed blobs on the disks.
//!
//! A lease is a work record with a random name, whose value changes at each renewal. The order of effects is:
//!
//! - The holder stores its record, and then reads the metadata.
//! - A worker finds blobs that nothing can refer to any more, then looks for records, and then removes the shards.
//!
//! So a worker either sees the record, or removes only blobs that were freed before the holder read the metadata.
//! Moves need not wait, because they copy unreferenced shards too. A retiring group stays while it has any shard.
//!
//! A worker deletes a record that it has seen unchanged for `EXPIRY_TIMEOUT`. The holder gives up after the shorter
//! `RENEWAL_TIMEOUT`. Each measures on its own monotonic clock, so no clocks are compared.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{Blobs, MetaClient, MutateError, QueryError, WorkRecords};
use cairn_runtime::{Mutex, SharedClock, random};
use futures::future::BoxFuture;

/// Pause between renewals, short enough for several to fail within `RENEWAL_TIMEOUT`.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);

/// Time after the start of a confirmed renewal by which the next one must be confirmed.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(35);

/// Time without a renewal after which a lease is deleted.
const EXPIRY_TIMEOUT: Duration = Duration::from_secs(45);

/// Pause after a failed renewal.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Failure to hold the lease.
#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// The root group did not confirm the lease.
    #[error("take the lease that keeps the data of deleted objects")]
    Take(#[from] MutateError),
    /// The lease was not renewed in time, so blobs may have been removed.
    #[error(
        "the lease that keeps the data of deleted objects has lapsed, because the metadata or this process stalled"
    )]
    Lapsed,
}

/// Lease that keeps all workers of a store from removing blobs. Any number of leases may be held at once.
pub struct BlobLease {
    records: WorkRecords,
    clock: SharedClock,
    name: String,
    /// Number of attempts to store the record.
    write_count: u64,
    /// Deadline of the next renewal, on the monotonic clock.
    valid_until: Duration,
}

impl BlobLease {
    /// Runs `work` under a lease. If the result is `Ok`, each blob that the metadata referred to at some moment of
    /// `work` has stayed on the disks until the end of `work`. Copies in cold tiers are kept by `BackupPoints`.
    ///
    /// Renewals run on the caller's task, so `work` must not block. If this future is dropped, the lease expires
    /// within about a minute.
    ///
    /// # Errors
    /// When the lease cannot be taken, or lapses. In the second case, `work` is dropped.
    pub async fn hold<T>(
        meta: &MetaClient,
        work: impl Future<Output = T>,
    ) -> Result<T, LeaseError> {
        let mut lease = Self::take(meta).await?;
        let output = tokio::select! {
            output = work => Ok(output),
            error = lease.keep() => Err(error),
        };
        let ending = lease.end().await;
        ending.and(output)
    }

    fn take(meta: &MetaClient) -> BoxFuture<'_, Result<Self, LeaseError>> {
        Box::pin(async move {
            let mut lease = Self {
                records: WorkRecords::new(meta.clone()),
                clock: Arc::clone(meta.clock()),
                name: format!("{}{:032x}", Blobs::LEASE_PREFIX, random::u128()),
                write_count: 0,
                valid_until: Duration::ZERO,
            };
            lease.write().await?;
            Ok(lease)
        })
    }

    /// Renews the lease until it lapses. Cancel safe.
    fn keep(&mut self) -> BoxFuture<'_, LeaseError> {
        Box::pin(async move {
            loop {
                tokio::time::sleep(RENEWAL_INTERVAL).await;
                if let Err(error) = self.renew().await {
                    return error;
                }
            }
        })
    }

    /// Deletes the record. Fails if the lease has not lasted until now.
    fn end(mut self) -> BoxFuture<'static, Result<(), LeaseError>> {
        Box::pin(async move {
            let result = self.renew().await;
            if let Err(error) = self.records.delete(&self.name).await {
                tracing::debug!(%error, "failed to release the lease on blobs, left it to expire");
            }
            result
        })
    }

    /// Tries to renew the lease until `valid_until`.
    async fn renew(&mut self) -> Result<(), LeaseError> {
        let deadline = self.valid_until;
        let left = deadline.saturating_sub(self.clock.monotonic());
        let renewing = async {
            loop {
                // The record is looked up because a machine's monotonic clock stands still while it is suspended.
                match self.records.get(&self.name).await {
                    Ok(None) => return false,
                    Ok(Some(_)) => match self.write().await {
                        Ok(()) => return true,
                        Err(error) => tracing::debug!(%error, "failed to renew the lease on blobs"),
                    },
                    Err(error) => tracing::debug!(%error, "failed to look up the lease on blobs"),
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        };
        let is_renewed = tokio::time::timeout(left, renewing).await == Ok(true);
        if is_renewed && self.clock.monotonic() < deadline {
            Ok(())
        } else {
            Err(LeaseError::Lapsed)
        }
    }

    async fn write(&mut self) -> Result<(), MutateError> {
        let started = self.clock.monotonic();
        self.write_count += 1;
        let value = Bytes::from(self.write_count.to_string());
        self.records.put(&self.name, value).await?;
        self.valid_until = started + RENEWAL_TIMEOUT;
        Ok(())
    }
}

/// Observer of the leases, for work that removes blobs.
pub(crate) struct LeaseWatch {
    blobs: Blobs,
    records: WorkRecords,
    clock: SharedClock,
    /// Value of each record by its name, and the monotonic time at which that value was first seen.
    seen: Mutex<BTreeMap<String, (Bytes, Duration)>>,
}

impl LeaseWatch {
    pub(crate) fn new(meta: &MetaClient, clock: SharedClock) -> Self {
        Self {
            blobs: Blobs::new(meta.clone()),
            records: WorkRecords::new(meta.clone()),
            clock,
            seen: Mutex::default(),
        }
    }

    /// Returns whether a lease is held, and deletes expired ones. `false` permits the removal of blobs that were
    /// freed or condemned before this call. Costs one query of the root group.
    pub(crate) async fn is_held(&self) -> Result<bool, QueryError> {
        let started = self.clock.monotonic();
        let leases = self.blobs.leases().await?;
        let mut is_held = false;
        let mut expired = Vec::new();
        {
            let mut seen = self.seen.lock();
            let earlier = std::mem::take(&mut *seen);
            for lease in leases {
                let since = match earlier.get(&lease.name) {
                    Some((value, since)) if *value == lease.value => *since,
                    Some(_) | None => self.clock.monotonic(),
                };
                if started >= since + EXPIRY_TIMEOUT {
                    expired.push(lease.name.clone());
                } else {
                    is_held = true;
                }
                seen.insert(lease.name, (lease.value, since));
            }
        }
        for name in expired {
            match self.records.delete(&name).await {
                Ok(()) => tracing::info!("deleted the expired lease of an interrupted backup"),
                Err(error) => {
                    tracing::debug!(%error, "failed to delete an expired lease");
                    is_held = true;
                }
            }
        }
        Ok(is_held)
    }

    /// Waits until no lease is held. Thereby deletes those that an earlier leader or a restore has left behind.
    pub(crate) async fn await_none(&self) {
        while self.is_held().await.unwrap_or(true) {
            tokio::time::sleep(RENEWAL_INTERVAL).await;
        }
    }
}
