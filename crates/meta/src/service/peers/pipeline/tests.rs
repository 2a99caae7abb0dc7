use std::convert::identity;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::Mutex;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::raft::AppendError;

use super::{AppendRequest, AppendWindow, CallResult, Follower, LARGE_APPEND_LEN, RpcError, send};
use crate::consensus::{Entry, LogId, Proposal, Vote};
use crate::service::peers::unreachable;

const WINDOW_LEN: usize = 16 * LARGE_APPEND_LEN;

/// Reply of a follower that could be reached.
enum Reply {
    Success,
    Conflict,
    HigherVote,
}

type Response = Result<Reply, RpcError>;

/// Follower whose latency in milliseconds and response depend on the index of an append's last entry.
struct FarFollower {
    respond: fn(u64) -> (u64, Response),
    /// Number of appends in flight, and its highest value.
    calls: Mutex<(usize, usize)>,
}

impl<'a> Follower<'a> for &'a FarFollower {
    fn append(&self, request: AppendRequest, is_pipelined: bool) -> BoxFuture<'a, CallResult> {
        let last = request.last_log_id();
        let (latency_ms, response) = (self.respond)(last.unwrap().index);
        let mut calls = self.calls.lock();
        assert!(is_pipelined || calls.0 == 0);
        *calls = (calls.0 + 1, calls.1.max(calls.0 + 1));
        let follower = *self;
        Box::pin(async move {
            tokio::time::sleep(Duration::from_millis(latency_ms)).await;
            follower.calls.lock().0 -= 1;
            let response = match response? {
                Reply::Success => Ok(last),
                Reply::Conflict => Err(AppendError::Conflict {
                    log_id: request.prev_log_id.unwrap(),
                    hint: None,
                }),
                Reply::HigherVote => Err(AppendError::HigherVote(Vote::new(2, 2))),
            };
            Ok(response)
        })
    }

    fn wait_for_entry_after(&self, _: Option<LogId>) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }
}

impl FarFollower {
    fn new(respond: fn(u64) -> (u64, Response)) -> Self {
        Self {
            respond,
            calls: Mutex::default(),
        }
    }

    /// Returns the results for openraft: the index that matches, or the kind of failure.
    async fn results(&self, requests: Vec<AppendRequest>) -> Vec<Result<u64, &'static str>> {
        let window = AppendWindow::new(WINDOW_LEN, Duration::from_millis(75));
        let results = send(self, stream::iter(requests).boxed(), identity, window);
        let outlines = results.map(|result| match result {
            Ok(Ok(matching)) => Ok(matching.unwrap().index),
            Ok(Err(AppendError::Conflict { .. })) => Err("conflict"),
            Ok(Err(AppendError::HigherVote(_))) => Err("higher vote"),
            Err(_) => Err("failed"),
        });
        outlines.collect().await
    }

    fn peak(&self) -> usize {
        self.calls.lock().1
    }
}

fn log_id(index: u64) -> LogId {
    let term = 1;
    let node_id = 1;
    LogId::new(LeaderId { term, node_id }, index)
}

/// Returns appends with one entry of `len` bytes each, for the indexes from 1 to `count`.
fn appends(count: u64, len: usize) -> Vec<AppendRequest> {
    let payload = EntryPayload::Normal(Proposal(Bytes::from(vec![0; len])));
    let append = |index| AppendRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(log_id(index - 1)),
        entries: vec![Entry::new(log_id(index), payload.clone())],
        leader_commit: None,
    };
    (1..=count).map(append).collect()
}

const fn success(latency_ms: u64) -> (u64, Response) {
    (latency_ms, Ok(Reply::Success))
}

fn all(count: u64) -> Vec<Result<u64, &'static str>> {
    (1..=count).map(Ok).collect()
}

#[tokio::test(start_paused = true)]
async fn appends_overlap_and_reordered_responses_are_reported_in_order() {
    let follower = FarFollower::new(|index| success(24 - index % 3 * 3));
    assert_eq!(follower.results(appends(100, 10)).await, all(100));
    assert!(follower.peak() >= 10, "{}", follower.peak());
}

#[tokio::test(start_paused = true)]
async fn bytes_in_flight_grow_to_their_limit_unless_the_link_is_slow() {
    for (follower, peak) in [
        (FarFollower::new(|_| success(20)), 16),
        (FarFollower::new(|_| success(200)), 1),
    ] {
        let results = follower.results(appends(100, LARGE_APPEND_LEN)).await;
        assert_eq!(results, all(100));
        assert_eq!(follower.peak(), peak);
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_reported_after_a_failed_append() {
    let lost = FarFollower::new(|index| match index {
        5 => (2_000, Err(unreachable("no response"))),
        _ => success(20),
    });
    let full = FarFollower::new(|index| match index {
        5 => (1, Err(unreachable("the disk has no room"))),
        _ => success(20),
    });
    let deposed = FarFollower::new(|index| match index {
        5 => (20, Ok(Reply::HigherVote)),
        _ => success(20),
    });
    for (follower, failure) in [(lost, "failed"), (full, "failed"), (deposed, "higher vote")] {
        let expected = [all(4), vec![Err(failure)]].concat();
        assert_eq!(follower.results(appends(200, 10)).await, expected);
        assert!((2..=64).contains(&follower.peak()), "{}", follower.peak());
    }
}

#[tokio::test(start_paused = true)]
async fn conflict_is_reported_only_if_the_append_cannot_have_overtaken_another() {
    let overtaken = FarFollower::new(|index| match index {
        5 => (20, Ok(Reply::Conflict)),
        _ => success(20),
    });
    assert_eq!(overtaken.results(appends(9, 10)).await, all(4));
    let behind = FarFollower::new(|_| (20, Ok(Reply::Conflict)));
    assert_eq!(behind.results(appends(9, 10)).await, [Err("conflict")]);
}
