//! Replication of buckets to other buckets and servers.
//!
//! Each destination of a bucket is a consumer of its change feed. An entry only names a version:
//! the version is read again just before it is sent, and the result is stored with it. So a
//! repeated entry has no effect, and a deleted version is not revived.
//!
//! All destinations are reached by S3 requests. A *native* destination is a Cairn, which keeps
//! version ids and times. A *foreign* one assigns its own, so the versions of a key must arrive
//! there once and in order.
//!
//! # Modules
//!
//! - `pass` copies the changes and the existing objects of one data group to one destination.
//! - `rules` selects the versions and changes that a destination gets.
//! - `remotes` holds the configured servers, and finds the destination that a rule names.
//! - `sender` defines the stored identity with whose rights a bucket is copied.
//! - `source` reads the source bucket.
//! - `link` joins a source with one destination, and looks versions up there.
//! - `headers` builds the standard S3 headers that describe a version.
//! - `native` builds the headers with which another Cairn keeps the identity of a version.
//! - `acl` carries the ACL of a version over to its copy.
//! - `refill` defines the headers with which a resync replaces lost data at another Cairn.
//! - `state` defines the state that a consumer saves with its cursor.
//! - `status` reports the backlog of each destination and rule, and starts a resync.
//! - `version_status` computes `x-amz-replication-status`.
//! - `compare` compares a bucket with a destination, page by page.
//! - `error` defines errors, and decides whether a failed copy is retried.

mod acl;
mod compare;
mod error;
mod headers;
mod link;
mod native;
mod pass;
pub mod refill;
mod remotes;
mod rules;
mod sender;
mod source;
mod state;
mod status;
mod version_status;

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_keys::Keys;
use cairn_runtime::Metrics;
use cairn_s3_client::Client;
use futures::future::BoxFuture;

pub use compare::{ComparePage, CompareRequest, Difference, DifferenceKind};
pub use error::{CopyError, ReplicationError};
pub use remotes::{Destination, Remote, Remotes};
pub use rules::Omission;
pub use sender::{Actor, Sender, Transfer};
pub use status::{
    DestinationStatus, ResyncOptions, ResyncStatus, RuleStatus, failed_versions, resync, status,
};
pub use version_status::Rules;

/// Returns the number of keys that are copied or compared at the same time, per destination.
fn parallel_keys() -> usize {
    cairn_runtime::process::scaled(16)
}

/// Rights of the senders, as the gateway of this process decides about them.
pub trait SenderRights: Send + Sync {
    /// Returns a client of this cluster whose requests have the rights that the sender has when they are sent.
    fn client(self: Arc<Self>, sender: Sender) -> Client;

    /// Checks that the sender still exists, and that it may now read the source of `transfer` and use its remote. A
    /// denial is `Refused`.
    fn authorize<'a>(
        &'a self,
        sender: &'a Sender,
        transfer: Option<Transfer<'a>>,
    ) -> BoxFuture<'a, Result<(), CopyError>>;

    /// Waits until the sender has lost the right to a transfer, and returns the error of `authorize`. An outage
    /// does not end the wait. Cancel safe.
    fn revocation<'a>(
        &'a self,
        sender: &'a Sender,
        transfer: Transfer<'a>,
    ) -> BoxFuture<'a, CopyError>;
}

/// Services that replication uses.
pub struct Dependencies {
    /// Access to the source buckets.
    pub engine: Engine,
    /// Keys of encrypted versions.
    pub keys: Keys,
    /// Servers of the configuration.
    pub remotes: Remotes,
    /// Checks of the senders, and their access to destinations in the same cluster.
    pub rights: Arc<dyn SenderRights>,
    /// Canonical id of the cluster's root user.
    pub root_owner: String,
    /// Registry for the counters.
    pub metrics: Metrics,
}

/// Handler of the consumers that replicate. Clones share everything.
#[derive(Clone)]
pub struct Replication {
    services: Arc<Dependencies>,
}

impl Replication {
    /// Creates the handler. Sends no request.
    pub fn new(services: Dependencies) -> Self {
        Self {
            services: Arc::new(services),
        }
    }
}

impl std::fmt::Debug for Replication {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replication").finish_non_exhaustive()
    }
}
