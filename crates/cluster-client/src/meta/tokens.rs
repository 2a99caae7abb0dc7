//! Calls for the tokens of a limit on requests or bytes per second.

use std::num::{NonZeroU32, NonZeroU64};
use std::time::Duration;

use cairn_rpc::proto::meta::{TakeTokensRequest, TakeTokensResponse};
use cairn_types::id::GroupId;
use futures::future::BoxFuture;

use super::{MetaClient, NodeStub, QueryError};

impl MetaClient {
    /// Takes up to `count` tokens from the token bucket named `limit`, which fills at `per_second`. Returns
    /// their number, and the time until there is another token. The tokens of an unanswered attempt are lost.
    ///
    /// # Errors
    /// When the leader of the root group does not reply.
    pub fn take_tokens<'a>(
        &'a self,
        limit: &'a str,
        per_second: NonZeroU32,
        count: u32,
    ) -> BoxFuture<'a, Result<(u32, Duration), QueryError>> {
        Box::pin(async move {
            let message = TakeTokensRequest {
                limit: limit.to_owned(),
                per_second: per_second.get().into(),
                count: count.into(),
                may_borrow: false,
            };
            let reply = self.call_for_tokens(message).await?;
            let granted = u32::try_from(reply.granted).unwrap_or(count);
            Ok((granted, Duration::from_millis(reply.wait_ms)))
        })
    }

    /// Like `take_tokens`, but takes `count` tokens, at most `per_second`, even if they do not exist yet. Returns the
    /// time after which they may be used.
    ///
    /// # Errors
    /// When the leader of the root group does not reply.
    pub fn borrow_tokens<'a>(
        &'a self,
        limit: &'a str,
        per_second: NonZeroU64,
        count: u64,
    ) -> BoxFuture<'a, Result<Duration, QueryError>> {
        Box::pin(async move {
            let message = TakeTokensRequest {
                limit: limit.to_owned(),
                per_second: per_second.get(),
                count,
                may_borrow: true,
            };
            let reply = self.call_for_tokens(message).await?;
            Ok(Duration::from_millis(reply.wait_ms))
        })
    }

    async fn call_for_tokens(
        &self,
        message: TakeTokensRequest,
    ) -> Result<TakeTokensResponse, QueryError> {
        let call = |mut node: NodeStub, request| async move { node.take_tokens(request).await };
        self.call_leader(GroupId::ROOT, message, call).await
    }
}
