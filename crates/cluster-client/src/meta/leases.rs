//! Calls for the leases on the identities, and for the barrier that waits for their holders.

use std::time::Duration;

use cairn_rpc::proto::meta::{IdentityBarrierRequest, IdentityLease, WatchIdentitiesRequest};
use cairn_runtime::millis;
use cairn_runtime::phases::{self, Phase};
use cairn_types::id::GroupId;
use cairn_types::namespace::identity::{IdentityVersion, LEASE_GRACE};
use tokio::time::timeout;
use tonic::{Request, Response, Status};

use super::attempts::Attempts;
use super::{MetaClient, NodeStub, QueryError};

/// Time for the round trip of a call whose failure only delays writers.
const REPLY_TIMEOUT: Duration = Duration::from_millis(200);

/// Lease as the leader of the root group has registered it.
pub(crate) struct RegisteredLease {
    id: u64,
    node: NodeStub,
    /// Oldest version that the lease covers.
    pub(crate) version: IdentityVersion,
}

impl RegisteredLease {
    /// Acknowledges a version, and waits at most `wait` for a writer that needs a newer one. Returns whether
    /// there is such a writer; `false` also if the call fails. Cancel safe.
    pub(crate) async fn watch(&self, published: IdentityVersion, wait: Duration) -> bool {
        self.send(WatchIdentitiesRequest {
            lease: Some(message(self.id, published)),
            wait_ms: millis(wait),
            ends_lease: false,
        })
        .await
    }

    /// Ends the lease early. If the call fails, the lease expires.
    pub(crate) async fn end(&self) {
        self.send(WatchIdentitiesRequest {
            lease: Some(message(self.id, self.version)),
            wait_ms: 0,
            ends_lease: true,
        })
        .await;
    }

    async fn send(&self, request: WatchIdentitiesRequest) -> bool {
        let limit = Duration::from_millis(request.wait_ms) + REPLY_TIMEOUT;
        let reply = timeout(limit, self.node.clone().watch_identities(request)).await;
        matches!(reply, Ok(Ok(reply)) if reply.get_ref().is_outdated)
    }
}

impl MetaClient {
    /// Starts or extends a lease.
    pub(crate) async fn renew_lease(
        &self,
        id: u64,
        published: IdentityVersion,
    ) -> Result<RegisteredLease, QueryError> {
        let renew = |mut node: NodeStub, request| async move {
            let reply = node.lease_identities(request).await?;
            let version = reply.into_inner().version.map(Into::into);
            let version = version.ok_or_else(|| Status::internal("the reply has no version"))?;
            Ok(Response::new(RegisteredLease { id, node, version }))
        };
        self.call_leader(GroupId::ROOT, message(id, published), renew)
            .await
    }

    /// See `Accounts::barrier`.
    pub(crate) async fn identity_barrier(&self) {
        let call =
            |mut node: NodeStub, request| async move { node.identity_barrier(request).await };
        let reached = async {
            loop {
                match self
                    .call_leader(GroupId::ROOT, IdentityBarrierRequest {}, call)
                    .await
                {
                    Ok(reply) if !reply.is_reached => {}
                    Ok(_) => return,
                    Err(_) => std::future::pending().await,
                }
            }
        };
        // At the timeout, every lease that began before this call has expired.
        let _ = timeout(LEASE_GRACE, reached).await;
    }

    /// Retries a call like a query.
    pub(super) async fn call_leader<
        M: Clone,
        T,
        F: Future<Output = Result<Response<T>, Status>>,
    >(
        &self,
        group: GroupId,
        message: M,
        call: impl Fn(NodeStub, Request<M>) -> F,
    ) -> Result<T, QueryError> {
        let _waiting = phases::wait(Phase::Metadata);
        let mut attempts = Attempts::new(&self.shared, group, self.deadline);
        while let Some(attempt) = attempts.next().await {
            match attempt.call(message.clone(), &call).await {
                Ok(response) => {
                    attempts.record_reply();
                    return Ok(response.into_inner());
                }
                Err(status) => attempts.record_failure(status),
            }
        }
        Err(attempts.query_error())
    }
}

fn message(id: u64, published: IdentityVersion) -> IdentityLease {
    IdentityLease {
        id,
        published: Some((&published).into()),
    }
}
