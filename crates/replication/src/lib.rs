//! Replication of buckets to other buckets and servers.
//!
//! Each destination of a bucket is a consumer of its change feed. An entry only names a version: the version is
//! read again just before it is sent, and the result is stored with it. So a repeated entry has no effect, and a
//! deleted version is not revived.
//!
//! All destinations are reached by S3 requests. A *native* destination is a Cairn, which keeps version ids and
//! times. A *foreign* one assigns its own, so the versions of a key must arrive there once and in order.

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
use cairn_policy::SecretKey;
use cairn_runtime::Metrics;
use futures::future::BoxFuture;
use tokio::io::DuplexStream;

pub use compare::{ComparePage, CompareRequest, Difference, DifferenceKind};
pub use error::{CopyError, ReplicationError};
pub use remotes::{Destination, Remote, Remotes};
pub use rules::Omission;
pub use sender::{Actor, Sender, Transfer};
pub use status::{DestinationStatus, ResyncStatus, RuleStatus, failed_versions, resync, status};
pub use version_status::Rules;

/// Number of keys that are copied or compared at the same time, per destination.
const PARALLEL_KEYS: usize = 16;

/// Gateway of this process, which decides about rights and leads to the buckets of the same cluster.
pub trait LocalGateway: Send + Sync {
    /// Serves an HTTP/1.1 connection until it ends. Requests that are signed with `secret` count as those of the
    /// sender.
    fn serve_as(
        self: Arc<Self>,
        sender: Sender,
        secret: SecretKey,
        connection: DuplexStream,
    ) -> BoxFuture<'static, ()>;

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
    /// Access to destinations in the same cluster.
    pub local: Arc<dyn LocalGateway>,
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
