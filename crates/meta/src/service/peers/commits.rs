//! Announces commits to a follower in batches.
//!
//! openraft sends a message without entries after each commit, and the follower then writes that one entry to its
//! tables. No client waits for either step: a reply needs only the logs of a majority and the tables of the leader.
//!
//! This delays no entry and makes up no response. The follower only receives an older commit position, which
//! Raft always permits.

use std::pin::Pin;
use std::time::Duration;

use futures::stream::{BoxStream, Fuse};
use futures::{FutureExt, StreamExt};
use openraft::LogIdOptionExt;
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Sleep, sleep};

use crate::consensus::{LogId, TypeConfig};

/// Time after an announcement during which further commits are withheld. No client waits for a follower's tables.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum number of withheld commits. It is small, so that the follower still finds the entries in memory.
const WITHHELD_MAX: u64 = 32;

pub(super) type AppendRequest = AppendEntriesRequest<TypeConfig>;
pub(super) type AppendRequests = BoxStream<'static, AppendRequest>;

/// Returns the requests to send in place of `requests`. The first one passes unchanged and at once, and so do
/// heartbeats and probes, each of which is a stream of its own.
pub(super) fn batch_commits(requests: AppendRequests) -> AppendRequests {
    let batcher = CommitBatcher {
        requests: requests.fuse(),
        announced: None,
        pause: None,
    };
    Box::pin(futures::stream::unfold(
        batcher,
        CommitBatcher::next_request,
    ))
}

struct CommitBatcher {
    requests: Fuse<AppendRequests>,
    /// Newest commit position that was sent.
    announced: Option<LogId>,
    /// Timer that started when `announced` was first sent.
    pause: Option<Pin<Box<Sleep>>>,
}

impl CommitBatcher {
    async fn next_request(mut self) -> Option<(AppendRequest, Self)> {
        let mut request = self.requests.next().await?;
        while let Some(pause) = &mut self.pause
            && pause.as_mut().now_or_never().is_none()
            && request.leader_commit.next_index() <= self.announced.next_index() + WITHHELD_MAX
        {
            if let Some(last) = request.entries.last() {
                // Only an uncommitted entry ensures a later request, which can carry the position.
                if Some(last.log_id) > request.leader_commit {
                    request.leader_commit = self.announced;
                }
                break;
            }
            // openraft matches responses by log position, so the response to the newer request covers both.
            tokio::select! {
                biased;
                // The runtime can end during a read of the log from disk. Polling a timer after it would panic.
                () = pause.as_mut() => break,
                newer = self.requests.next() => match newer {
                    Some(newer) => request = newer,
                    None => break,
                },
            }
        }
        if request.leader_commit > self.announced {
            self.announced = request.leader_commit;
            self.pause = Some(Box::pin(sleep(ANNOUNCE_INTERVAL)));
        }
        Some((request, self))
    }
}

#[cfg(test)]
mod tests;
