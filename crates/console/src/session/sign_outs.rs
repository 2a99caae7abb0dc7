//! Revocations of sessions, which gateways share through work records of the root group.
//!
//! No record is ever changed, so concurrent writers need no retries. A sign-out reads all records,
//! stores their union with its own revocation under a new name, and only then deletes those that it has read.
//! Concurrent sign-outs leave one record each, which the next one merges.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{MetaClient, WorkRecords};
use cairn_runtime::{Mutex, SharedClock};
use futures::future::join_all;
use tokio::time::timeout;

use super::revocations::{Revocation, compact};
use crate::PageError;
use crate::error::in_time;
use crate::seal::random_token;

/// Start of the names of the records. Each value is a JSON list of revocations, of at most 40 KiB.
const PREFIX: &str = "console/sign-outs/";

/// Age up to which the revocations are used without another read.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which `try_refresh` waits, and the shorter one while the metadata keeps failing.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const OUTAGE_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(300);

pub(crate) struct SignOuts {
    records: WorkRecords,
    clock: SharedClock,
    cache: Mutex<RevocationCache>,
    /// Monotonic time until which the cache is fresh. Held during a read, so that requests share it.
    fresh_until: tokio::sync::Mutex<Duration>,
    /// Held during a sign-out, so that a process adds one record at a time.
    writer: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct RevocationCache {
    revocations: Vec<Revocation>,
    /// Records that were merged by the last read.
    names: Vec<String>,
    is_outage: bool,
}

impl SignOuts {
    pub(crate) fn new(meta: &MetaClient) -> Self {
        Self {
            records: WorkRecords::new(meta.clone()),
            clock: Arc::clone(meta.clock()),
            cache: Mutex::default(),
            fresh_until: tokio::sync::Mutex::default(),
            writer: tokio::sync::Mutex::default(),
        }
    }

    /// Whether the cached revocations end a session.
    pub(super) fn covers(&self, session: &Revocation) -> bool {
        self.cache
            .lock()
            .revocations
            .iter()
            .any(|revocation| revocation.covers(session))
    }

    /// Ensures that the cache has all sign-outs that are older than `REFRESH_INTERVAL`. Cancel safe.
    pub(super) async fn refresh(&self) -> Result<(), PageError> {
        let arrival = self.clock.monotonic();
        in_time(async {
            let mut fresh_until = self.fresh_until.lock().await;
            if *fresh_until <= arrival {
                let start = self.clock.monotonic();
                self.read().await?;
                *fresh_until = start + REFRESH_INTERVAL;
            }
            Ok::<_, PageError>(())
        })
        .await
    }

    /// Like `refresh`, but gives up early. Returns whether the cache is fresh.
    pub(super) async fn try_refresh(&self) -> bool {
        let limit = if self.cache.lock().is_outage {
            OUTAGE_ATTEMPT_TIMEOUT
        } else {
            ATTEMPT_TIMEOUT
        };
        let is_fresh = matches!(timeout(limit, self.refresh()).await, Ok(Ok(())));
        self.cache.lock().is_outage = !is_fresh;
        is_fresh
    }

    /// Stores a revocation. It holds in this process even after an error. Cancel safe.
    pub(super) async fn add(&self, revocation: Revocation) -> Result<(), PageError> {
        self.merge(vec![revocation]);
        in_time(async {
            let _writer = self.writer.lock().await;
            let merged = self.read().await?;
            let value = serde_json::to_vec(&self.cache.lock().revocations)
                .expect("revocations have no maps");
            let name = format!("{PREFIX}{}", random_token());
            self.records
                .put(&name, value.into())
                .await
                .map_err(PageError::unavailable)?;
            // The next sign-out repeats a deletion that fails.
            join_all(merged.iter().map(|name| self.records.delete(name))).await;
            Ok::<_, PageError>(())
        })
        .await
    }

    /// Merges all records into the cache, and returns their names.
    async fn read(&self) -> Result<Vec<String>, PageError> {
        let mut names = Vec::new();
        for record in self.records.list(PREFIX).await? {
            if !self.cache.lock().names.contains(&record.name) {
                self.merge(serde_json::from_slice(&record.value).map_err(PageError::internal)?);
            }
            names.push(record.name);
        }
        self.cache.lock().names.clone_from(&names);
        Ok(names)
    }

    fn merge(&self, mut revocations: Vec<Revocation>) {
        let mut cache = self.cache.lock();
        revocations.extend_from_slice(&cache.revocations);
        cache.revocations = compact(revocations, self.clock.now());
    }
}
