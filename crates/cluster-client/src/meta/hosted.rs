//! Requests to the services that run beside the root group's leader.

use std::time::Duration;

use bytes::Bytes;
use cairn_rpc::proto::meta::{HostedKind, HostedRequest};
use cairn_types::id::GroupId;
use futures::future::BoxFuture;
use tonic::Status;

use super::nodes::with_timeout;
use super::{MetaClient, MutateError, is_certainly_refused};

/// Number of leaders to which a request is offered. Each has led a moment before.
const ATTEMPTS_MAX: usize = 3;

impl MetaClient {
    /// Sends a request to the service of this kind, and waits up to `timeout` for the reply. The request is served at
    /// most once.
    ///
    /// # Errors
    /// `Unavailable` if no leader has accepted the request, and `Unknown` if the reply is lost.
    pub fn call_hosted(
        &self,
        kind: HostedKind,
        content: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, MutateError>> {
        Box::pin(async move {
            let group = GroupId::ROOT;
            let kind = kind.into();
            let message = HostedRequest { content, kind };
            for _ in 0..ATTEMPTS_MAX {
                // A query finds the leader with short timeouts, so that the long one is not spent on a paused node.
                self.apply_version().await?;
                let Some(Ok(mut stub)) = self.leader(group).map(|node| self.stub_of(node)) else {
                    continue;
                };
                let call = stub.call_hosted(with_timeout(message.clone(), timeout));
                let reply = tokio::time::timeout(timeout, call).await;
                match reply.unwrap_or_else(|_| Err(Status::deadline_exceeded("no reply in time"))) {
                    Ok(response) => return Ok(response.into_inner().content),
                    Err(status) if is_certainly_refused(&status) => {}
                    Err(status) => {
                        let reason = status.message().to_owned();
                        return Err(MutateError::Unknown { group, reason });
                    }
                }
            }
            let reason = "no leader accepts the request".to_owned();
            Err(MutateError::Unavailable { group, reason })
        })
    }
}
