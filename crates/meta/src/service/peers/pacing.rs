//! Sends entries in batches to the followers that a majority does not need, if all replicas run in one process.
//!
//! A commit waits for the leader and the fastest followers. The syncs of the others only compete with them for the
//! same processors. So a follower that responds after enough others gets its next message after a pause, with all
//! entries of that time. The followers that are furthest ahead never pause. If one of them stalls, a commit waits
//! for the end of a pause, and the follower that then responds takes its place.
//!
//! Messages are only delayed, which Raft always permits: a commit still needs the syncs of a majority.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::Mutex;
use futures::{StreamExt, stream};

use super::commits::AppendRequests;
use crate::consensus::{Entry, LogId};
use crate::service::messages::entry_len;
use crate::state::Tables;

/// Time between the response of a follower that was not needed and its next message.
const PAUSE_INTERVAL: Duration = Duration::from_millis(20);

/// Number of entries in a message from which no pause follows, so that catching up is not slowed down.
const FULL_ENTRIES: usize = 64;

/// Like `FULL_ENTRIES`, in bytes.
const FULL_LEN: usize = 256 * 1024;

/// Pace of the messages to the followers of one group.
pub(crate) struct Pacing {
    /// Source of the group's voters. Outdated voters cost a commit one pause at most.
    tables: Arc<Tables>,
    synced: Mutex<SyncedEntries>,
}

impl Pacing {
    /// Returns `None` unless all replicas of the group run in this process.
    pub(crate) fn of(tables: &Arc<Tables>) -> Option<Arc<Self>> {
        tables.frontier()?;
        Some(Arc::new(Self {
            tables: Arc::clone(tables),
            synced: Mutex::default(),
        }))
    }

    /// Returns the requests with pauses. The caller must take a request only after the previous one has succeeded.
    pub(super) fn pace(self: Arc<Self>, follower: u64, requests: AppendRequests) -> AppendRequests {
        with_pauses(requests, move |last| {
            let members = self.tables.applied().membership;
            let voter_sets = members.membership().get_joint_config();
            self.synced.lock().record(follower, last, voter_sets)
        })
    }
}

/// Last entry that each voter has reported as synced.
#[derive(Default)]
struct SyncedEntries(BTreeMap<u64, LogId>);

impl SyncedEntries {
    /// Records a response. Returns whether the voters that had `last` earlier form a majority with the leader;
    /// `false` for a learner, and while the voters change.
    fn record(&mut self, follower: u64, last: LogId, voter_sets: &[BTreeSet<u64>]) -> bool {
        let [voters] = voter_sets else { return false };
        self.0
            .retain(|node, _| *node != follower && voters.contains(node));
        let earlier = self.0.values().filter(|synced| **synced >= last).count();
        self.0.insert(follower, last);
        voters.contains(&follower) && earlier >= voters.len() / 2
    }
}

/// Calls `may_pause` with the last entry of each request that has succeeded.
fn with_pauses(
    requests: AppendRequests,
    may_pause: impl Fn(LogId) -> bool + Send + 'static,
) -> AppendRequests {
    let start = (requests, may_pause, None::<LogId>, false);
    Box::pin(stream::unfold(
        start,
        |(mut requests, may_pause, last, was_full)| async move {
            let is_spare = last.is_some_and(&may_pause);
            if is_spare && !was_full {
                tokio::time::sleep(PAUSE_INTERVAL).await;
            }
            // openraft reads the log only now, so the request includes the entries of the pause.
            let request = requests.next().await?;
            let last = request.entries.last().map(|entry| entry.log_id);
            let state = (requests, may_pause, last, is_full(&request.entries));
            Some((request, state))
        },
    ))
}

fn is_full(entries: &[Entry]) -> bool {
    entries.len() >= FULL_ENTRIES || entries.iter().map(entry_len).sum::<usize>() >= FULL_LEN
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use openraft::EntryPayload;
    use openraft::entry::RaftEntry;
    use openraft::impls::leader_id_adv::LeaderId;
    use openraft::raft::AppendEntriesRequest;

    use super::*;
    use crate::consensus::{TypeConfig, Vote};

    fn log_id(index: u64) -> LogId {
        let term = 1;
        let node_id = 1;
        LogId::new(LeaderId { term, node_id }, index)
    }

    fn request(count: u64) -> AppendEntriesRequest<TypeConfig> {
        let blank = |index| Entry::new(log_id(index), EntryPayload::Blank);
        AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            entries: (0..count).map(blank).collect(),
            leader_commit: None,
        }
    }

    #[test]
    fn voters_pause_only_behind_a_majority() {
        let voters = [BTreeSet::from([1, 2, 3, 4, 5])];
        let mut synced = SyncedEntries::default();
        // Nodes 8 and 9 are learners. Node 3 stalls after the first entry, and node 5 takes its place.
        for (follower, index, pauses) in [
            (9, 1, false),
            (2, 1, false),
            (3, 1, false),
            (4, 1, true),
            (5, 1, true),
            (8, 1, false),
            (2, 2, false),
            (5, 2, false),
            (5, 2, false),
            (4, 2, true),
            (3, 2, true),
        ] {
            let recorded = synced.record(follower, log_id(index), &voters);
            assert_eq!(recorded, pauses, "node {follower}, entry {index}");
        }
        let joint = [voters[0].clone(), BTreeSet::from([1, 3, 4])];
        assert!(!synced.record(3, log_id(2), &joint));
    }

    /// No timer fires between two polls, because the runtime has one thread.
    #[tokio::test]
    async fn pause_follows_only_a_short_message_that_was_not_needed() {
        for (count, is_spare, pauses) in [
            (1, true, true),
            (1, false, false),
            (0, true, false),
            (64, true, false),
        ] {
            let requests = stream::iter([request(count), request(1)]).boxed();
            let mut requests = with_pauses(requests, move |_| is_spare);
            assert!(requests.next().now_or_never().is_some());
            assert_eq!(requests.next().now_or_never().is_none(), pauses);
            assert_eq!(requests.count().await, usize::from(pauses));
        }
    }
}
