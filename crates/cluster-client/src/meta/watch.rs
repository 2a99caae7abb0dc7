//! Long poll for changes of the feeds of a data group.

use std::time::Duration;

use cairn_rpc::proto::meta::WatchFeedsRequest;
use cairn_types::id::GroupId;

use super::{MetaClient, NodeStub};
use crate::feeds::Awaited;

/// Pause after a failure, so that a caller's loop does not spin.
const FAILURE_INTERVAL: Duration = Duration::from_millis(200);

impl MetaClient {
    /// Waits until a number exceeds its known value, or until no node replies.
    pub(crate) async fn watch_feeds(&self, group: GroupId, awaited: Awaited) {
        let (feed, known) = match awaited {
            Awaited::Stamp(stamp) => (None, stamp),
            Awaited::Entry(feed, sequence) => (Some((&feed).into()), sequence),
        };
        let message = WatchFeedsRequest {
            group: group.get().into(),
            feed,
            known,
        };
        // An attempt that a deadline cuts short would count as a failure of the leader.
        let client = self.with_deadline(Duration::MAX);
        let call = |mut node: NodeStub, request| async move { node.watch_feeds(request).await };
        while let Ok(reply) = client.call_leader(group, message, call).await {
            if reply.is_exceeded {
                return;
            }
        }
        tokio::time::sleep(FAILURE_INTERVAL).await;
    }
}
