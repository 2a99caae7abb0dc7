//! Call for the tokens of a limit on requests per second.

use std::num::NonZeroU32;
use std::time::Duration;

use cairn_rpc::proto::meta::TakeTokensRequest;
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
                per_second: per_second.get(),
                count,
            };
            let call = |mut node: NodeStub, request| async move { node.take_tokens(request).await };
            let reply = self.call_leader(GroupId::ROOT, message, call).await?;
            let reply =
                reply.ok_or_else(|| QueryError::malformed(&"the node has no rate limits"))?;
            Ok((reply.granted, Duration::from_millis(reply.wait_ms)))
        })
    }
}
