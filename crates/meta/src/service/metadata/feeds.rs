//! Long poll for changes of the feeds of a data group. It follows the metrics that Raft publishes anyway, so
//! applying a command does no work for it.

use std::time::Duration;

use cairn_rpc::proto::meta::WatchFeedsRequest;
use cairn_rpc::status::not_leader;
use cairn_types::namespace::feed::FeedId;
use openraft::async_runtime::WatchReceiver;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::{MetadataService, WAIT_TIMEOUT};
use crate::group::Group;

/// Shortest time between two reads for one call. It bounds the cost while other buckets of the group are busy.
const READ_INTERVAL: Duration = Duration::from_millis(20);

impl MetadataService {
    /// Returns whether the watched number has exceeded its known value before the timeout.
    pub(super) async fn wait_for_feeds(&self, request: WatchFeedsRequest) -> Result<bool, Status> {
        let group = self.group(request.group)?;
        let feed = request.feed.map(FeedId::try_from).transpose();
        let feed = feed.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let exceeded = self.wait_until_exceeded(&group, feed, request.known);
        match timeout(WAIT_TIMEOUT, exceeded).await {
            Ok(result) => result.map(|()| true),
            Err(_) if group.has_live_leader() => Ok(false),
            // A reply would direct the caller's other requests to a leader that has lost its majority.
            Err(_) => Err(not_leader(None)),
        }
    }

    /// Fails when this node does not lead the group, which includes its shutdown. Cancel safe.
    async fn wait_until_exceeded(
        &self,
        group: &Group,
        feed: Option<FeedId>,
        known: u64,
    ) -> Result<(), Status> {
        let tables = group.tables();
        let mut metrics = group.raft().metrics();
        let mut read_at = None;
        while group.is_leader() {
            let applied = tables.applied_index();
            if read_at.replace(applied) != Some(applied) {
                let value = match feed {
                    Some(feed) => cairn_catalog::feed_head(&tables.freeze(), feed),
                    None => cairn_catalog::feed_stamp(&tables.freeze()),
                };
                if value.map_err(|error| self.unreadable(group, &error))? > known {
                    return Ok(());
                }
                sleep(READ_INTERVAL).await;
            } else if metrics.changed().await.is_err() {
                break;
            }
        }
        Err(not_leader(group.leader()))
    }
}
