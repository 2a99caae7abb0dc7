//! Calls for the leases on the identities. `crate::leases` gives the reasons for the order of their steps.

use std::time::Duration;

use cairn_rpc::proto::meta::{IdentityLease, WatchIdentitiesRequest};
use cairn_types::id::GroupId;
use cairn_types::namespace::identity::IdentityVersion;
use tokio::time::timeout;
use tonic::{Request, Status};

use super::permissions::SERVING_ROLES;
use super::{MetadataService, WAIT_TIMEOUT, confirmed};
use crate::service::check_caller;

impl MetadataService {
    /// Checks that the caller's role may read identities. Unlike `admit`, it does not record the caller as a
    /// running process, because a gateway ends its lease while it stops.
    pub(super) fn admit_serving_role<T>(&self, request: Request<T>) -> Result<T, Status> {
        check_caller(&self.node, SERVING_ROLES, request.metadata())?;
        Ok(request.into_inner())
    }

    pub(super) async fn renew_lease(
        &self,
        lease: IdentityLease,
    ) -> Result<IdentityVersion, Status> {
        let now = self.node.clock().monotonic();
        if !self.node.leases().renew(lease.id, published(lease)?, now) {
            return Err(Status::resource_exhausted("too many identity leases"));
        }
        self.read_identity_version().await
    }

    /// Returns whether a barrier waits for the holder.
    pub(super) async fn watch_lease(
        &self,
        request: WatchIdentitiesRequest,
    ) -> Result<bool, Status> {
        let lease = request.lease.unwrap_or_default();
        let leases = self.node.leases();
        let published = published(lease)?;
        if request.ends_lease {
            leases.end(lease.id);
            return Ok(false);
        }
        leases.acknowledge(lease.id, published);
        let wait = Duration::from_millis(request.wait_ms).min(WAIT_TIMEOUT);
        Ok(timeout(wait, leases.outdated(published)).await.is_ok())
    }

    /// Returns whether all holders have the changes that were committed before this call.
    pub(super) async fn wait_for_holders(&self) -> Result<bool, Status> {
        let version = self.read_identity_version().await?;
        let barrier = self.node.leases().barrier(version, self.node.clock());
        Ok(timeout(WAIT_TIMEOUT, barrier).await.is_ok())
    }

    async fn read_identity_version(&self) -> Result<IdentityVersion, Status> {
        let root = self.group(GroupId::ROOT.get().into())?;
        if root.tables().frontier().is_some() {
            confirmed(root.read_barrier()).await?;
        } else {
            let term = confirmed(root.confirm_leadership()).await?;
            let now = self.node.clock().monotonic();
            self.node.leases().record_term(term, now);
        }
        let version = cairn_catalog::identity_version(&root.tables().freeze());
        version.map_err(|error| self.unreadable(&root, &error))
    }
}

fn published(lease: IdentityLease) -> Result<IdentityVersion, Status> {
    let published = lease.published.map(Into::into);
    published.ok_or_else(|| Status::invalid_argument("the published version is missing"))
}
