//! Clients with which a process starts the schedule.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_access_admin::grants::Grants;
use cairn_crypto::KeyRing;
use cairn_identity::IdentityService;
use cairn_master_key::KeyGuard;
use cairn_runtime::{Metrics, Tasks};
use cairn_s3_client::Bucket;
use futures::future::BoxFuture;

use super::local::LocalMetadata;
use crate::points::SourceStore;

/// Function that returns whether old points may be deleted now, which they may not while the retention is in doubt.
pub type DeletionCheck = Arc<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>;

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
