//! Keeps several appends to one follower in flight.
//!
//! Each append is a call of its own, so calls can overtake each other. A follower holds back an append that is marked
//! as pipelined until it has the entries before it.
//! Raft's safety depends on no order: the worst case is a conflict.

use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, FuturesOrdered};
use futures::{FutureExt, StreamExt};
use openraft::Instant;
use openraft::raft::{AppendError, AppendResult};

use super::commits::{AppendRequest, AppendRequests};
use super::{AppendResults, RpcError};
use crate::consensus::{LogId, RaftInstant, TypeConfig};
use crate::service::messages::entry_len;
use crate::spacing::Spacing;

/// Smallest window, in bytes. The next append may follow one of this length at once, because more are waiting.
const LARGE_APPEND_LEN: usize = 256 * 1024;

/// Maximum number of appends in flight, however short they are.
const CALLS_MAX: usize = 64;

/// Connection from a leader to one follower.
pub(super) trait Follower<'a>: Send + Sync + 'a {
    /// Sends one request. `is_pipelined` is set if earlier ones have no response yet.
    fn append(&self, request: AppendRequest, is_pipelined: bool) -> BoxFuture<'a, CallResult>;

    /// Waits until the leader can send an entry after `sent`. Cancel safe.
    fn wait_for_entry_after(&self, sent: Option<LogId>) -> BoxFuture<'a, ()>;
}

/// Limit on the bytes in flight, which the last append may exceed. It grows while it is used and the responses are
/// quick. A slow link shrinks it, so that appends do not time out or hold up heartbeats.
pub(super) struct AppendWindow {
    len: usize,
    len_max: usize,
    latency_max: Duration,
}

impl AppendWindow {
    pub(super) fn new(len_max: usize, latency_max: Duration) -> Self {
        Self {
            len: LARGE_APPEND_LEN,
            len_max,
            latency_max,
        }
    }

    /// Records a response to `append_len` of the `in_flight_len` bytes.
    fn record(&mut self, latency: Duration, append_len: usize, in_flight_len: usize) {
        if latency > self.latency_max {
            self.len = (self.len / 2).max(LARGE_APPEND_LEN);
        } else if in_flight_len >= self.len / 2 {
            self.len = (self.len + append_len).min(self.len_max);
        }
    }
}

/// Append that has been sent.
#[derive(Clone, Copy)]
struct SentAppend {
    last: Option<LogId>,
    entries: usize,
    len: usize,
    is_pipelined: bool,
    at: RaftInstant,
}

type EndedCall = (SentAppend, Duration, CallResult);
pub(super) type CallResult = Result<AppendResult<TypeConfig>, RpcError>;

struct Pipeline<'a, F> {
    follower: F,
    requests: stream::Fuse<AppendRequests>,
    calls: FuturesOrdered<BoxFuture<'a, EndedCall>>,
    newest: Option<SentAppend>,
    in_flight_len: usize,
    /// Whether the follower has responded. Until then, appends do not overlap.
    has_response: bool,
    window: AppendWindow,
    spacing: Spacing,
}

/// Sends openraft's `requests` after they have passed `filter`, and returns the results in order. The stream ends after
/// the first failure, and cancels the later calls.
pub(super) fn send<'a>(
    follower: impl Follower<'a>,
    requests: AppendRequests,
    filter: fn(AppendRequests) -> AppendRequests,
    window: AppendWindow,
) -> AppendResults<'a> {
    let pipeline = Pipeline {
        follower,
        requests: filter(requests).fuse(),
        calls: FuturesOrdered::new(),
        newest: None,
        in_flight_len: 0,
        has_response: false,
        window,
        spacing: Spacing::default(),
    };
    Box::pin(stream::unfold(Some(pipeline), |pipeline| async move {
        let mut pipeline = pipeline?;
        let (result, is_complete) = pipeline.next_result().await?;
        Some((result, is_complete.then_some(pipeline)))
    }))
}

impl<'a, F: Follower<'a>> Pipeline<'a, F> {
    /// Returns the next result, and whether the follower has accepted the whole append.
    async fn next_result(&mut self) -> Option<(CallResult, bool)> {
        let (sent, latency, result) = self.next_response().await?;
        let response = match result {
            Ok(response) => response,
            Err(error) => return Some((Err(error), false)),
        };
        self.has_response = true;
        if sent.entries > 0 {
            self.spacing.record(latency, sent.entries);
            self.window.record(latency, sent.len, self.in_flight_len);
        }
        self.in_flight_len -= sent.len;
        let is_complete = match &response {
            Ok(matching) => *matching == sent.last,
            // The append has overtaken another. openraft would conclude that the follower has lost entries. After
            // the end of the stream, it sends everything again that has no result.
            Err(AppendError::Conflict { .. }) if sent.is_pipelined => return None,
            Err(_) => false,
        };
        Some((Ok(response), is_complete))
    }

    /// Sends requests until the oldest call ends. Returns `None` when no request and no call is left.
    async fn next_response(&mut self) -> Option<EndedCall> {
        if self.calls.is_empty() {
            let request = self.requests.next().await?;
            self.start(request);
        }
        while let Some((newest, pause)) = self.next_overlap() {
            let follower = &self.follower;
            let requests = &mut self.requests;
            tokio::select! {
                biased;
                ended = self.calls.next() => return ended,
                request = async {
                    // If polled any sooner, openraft would create a request without entries for each commit.
                    follower.wait_for_entry_after(newest.last).await;
                    let left = pause.saturating_sub(newest.at.elapsed());
                    if !left.is_zero() {
                        tokio::time::sleep(left).await;
                    }
                    requests.next().await
                } => match request {
                    Some(request) => self.start(request),
                    None => break,
                },
            }
        }
        self.calls.next().await
    }

    /// Returns the newest append and the pause after it; `None` if the next append must wait for a response.
    fn next_overlap(&self) -> Option<(SentAppend, Duration)> {
        let has_room = self.in_flight_len < self.window.len && self.calls.len() < CALLS_MAX;
        let newest = self.newest.filter(|_| self.has_response && has_room)?;
        if newest.len >= LARGE_APPEND_LEN {
            return Some((newest, Duration::ZERO));
        }
        let has_overlap = self.spacing.has_overlap();
        has_overlap.then(|| (newest, self.spacing.pause()))
    }

    fn start(&mut self, request: AppendRequest) {
        let sent = SentAppend {
            last: request.last_log_id(),
            entries: request.entries.len(),
            len: request.entries.iter().map(entry_len).sum(),
            is_pipelined: !self.calls.is_empty(),
            at: RaftInstant::now(),
        };
        self.newest = Some(sent);
        self.in_flight_len += sent.len;
        let call = self.follower.append(request, sent.is_pipelined);
        let call = call.map(move |result| (sent, sent.at.elapsed(), result));
        self.calls.push_back(call.boxed());
    }
}

#[cfg(test)]
mod tests;
