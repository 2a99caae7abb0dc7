//! Settings and clients with which a process starts the schedule.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_access_admin::grants::Grants;
use cairn_crypto::KeyRing;
use cairn_identity::IdentityService;
use cairn_master_key::KeyGuard;
use cairn_runtime::{Metrics, Tasks};
use cairn_s3_client::Bucket;
use futures::future::BoxFuture;

use super::LocalMetadata;
use crate::points::SourceStore;
use crate::retention::Retention;

/// Function that returns whether old points may be deleted now, which they may not while the retention is in doubt.
pub type DeletionCheck = Arc<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>;

/// Times of the backup of everything.
#[derive(Debug, Clone, Copy)]
pub struct ScheduleSettings {
    /// Time between two points.
    pub interval: Duration,
    /// Time for which new points stay, and existing ones at least.
    pub retention: Retention,
    /// Size that the backups may reach; `None` if it is unknown.
    pub capacity_bytes: Option<u64>,
    /// Time within which each file of all points is read back; 0 for only on request.
    pub verify_period: Duration,
}

/// Parts of a running store that the schedule uses.
pub struct ScheduleParts {
    /// Source of the blobs, and client of the metadata.
    pub origin: SourceStore,
    /// Metadata nodes of this process.
    pub local: LocalMetadata,
    /// Master keys, of which the first encrypts new files.
    pub keys: KeyRing,
    /// Check that these keys open the store.
    pub key_guard: KeyGuard,
    /// Users and encryption keys of the store, for restores into it.
    pub identities: IdentityService,
    /// Rules of access, with which such restores find out who gets the files.
    pub grants: Grants,
    /// Cold tiers by name, in which such restores look for archived objects.
    pub tiers: BTreeMap<String, Bucket>,
    /// Check that precedes each deletion of old points.
    pub may_delete: DeletionCheck,
    /// Registry for the backup's counters and gauges.
    pub metrics: Metrics,
    /// Tasks with which the schedule and its calls stop.
    pub tasks: Tasks,
}
