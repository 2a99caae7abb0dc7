//! Retry logic of a metadata request: choice of the next node, backoff, timeouts and the deadline.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_rpc::proto::meta::{MutateRequest, MutateResponse, QueryRequest, QueryResponse};
use cairn_rpc::status;
use cairn_runtime::{Backoff, millis, random};
use cairn_types::id::{GroupId, NodeId};
use tonic::{Code, Request, Response, Status};

use super::votes::PendingVotes;
use super::{Node, NodeStub, QueryError, SharedMetaClient};

/// Timeout of the first attempt. It is short, so that a paused leader does not delay a request for long. It
/// doubles after each attempt that times out, so that a slow leader has time to reply.
const FIRST_TIMEOUT: Duration = Duration::from_millis(1500);

/// Pauses between rounds of attempts; a round has as many attempts as there are nodes. For comparison, an
/// election takes about 600 ms.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(200));

/// Time for which leaders confirm all reads themselves after votes have failed to confirm one.
const VOTES_PAUSE_INTERVAL: Duration = Duration::from_secs(2);

/// Time without a reply after which an attempt looks for a successor of its node. No election ends sooner, and a
/// long poll has returned by then.
const SILENCE_GRACE: Duration = Duration::from_millis(1200);

/// Time between two searches for a successor.
const SUCCESSOR_INTERVAL: Duration = Duration::from_millis(150);

/// Time after the replacement of a silent node in which further attempts at it search without `SILENCE_GRACE`. So a request that
/// needs several of its groups waits only once.
const SUSPICION_TIMEOUT: Duration = Duration::from_secs(10);

/// State of all attempts of one request.
pub(super) struct Attempts<'a> {
    shared: &'a SharedMetaClient,
    /// Nodes known when the request began, or after its last pause.
    nodes: Arc<Vec<Node>>,
    group: GroupId,
    /// Deadline on the monotonic clock.
    deadline: Duration,
    timeout: Duration,
    backoff: Backoff,
    /// Number of attempts since `nodes` was set.
    count: usize,
    /// Index in `nodes` of the node that is being tried, or that will be tried next.
    node_index: usize,
    has_final_status: bool,
    last_status: Option<Status>,
}

/// One attempt at one node.
pub(super) struct Attempt<'a> {
    attempts: &'a Attempts<'a>,
    node: &'a Node,
    timeout: Duration,
}

impl<'a> Attempts<'a> {
    /// Starts the time limit of the request: the request timeout, or `deadline` if that is earlier.
    pub(super) fn new(
        shared: &'a SharedMetaClient,
        group: GroupId,
        deadline: Option<Duration>,
    ) -> Self {
        let latest = shared.clock.monotonic() + shared.request_timeout;
        let nodes = shared.nodes.load_full();
        let leader = shared
            .leader(group)
            .and_then(|leader| position(&nodes, leader));
        Self {
            shared,
            group,
            deadline: deadline.map_or(latest, |deadline| deadline.min(latest)),
            timeout: FIRST_TIMEOUT,
            backoff: BACKOFF,
            count: 0,
            node_index: leader.unwrap_or_else(|| random::below(nodes.len())),
            nodes,
            has_final_status: false,
            last_status: None,
        }
    }

    /// Returns the next attempt, pausing after every `nodes.len()` attempts. Returns `None` when the deadline
    /// has passed or the last error makes retrying pointless.
    pub(super) async fn next(&mut self) -> Option<Attempt<'_>> {
        if self.has_final_status {
            return None;
        }
        if self.count > 0 && self.count.is_multiple_of(self.nodes.len()) {
            let limit = self.backoff.next_delay();
            let pause = limit / 2 + limit.mul_f64(random_fraction()) / 2;
            tokio::time::sleep(pause.min(self.remaining())).await;
            self.reload_nodes();
        }
        let remaining = self.remaining();
        if remaining.is_zero() {
            return None;
        }
        self.count += 1;
        Some(Attempt {
            attempts: self,
            node: self.node(),
            timeout: self.timeout.min(remaining),
        })
    }

    /// Switches to the client's current list of nodes, because the nodes that failed may have new addresses.
    fn reload_nodes(&mut self) {
        let nodes = self.shared.nodes.load_full();
        if !Arc::ptr_eq(&nodes, &self.nodes) {
            self.node_index = position(&nodes, self.node().id).unwrap_or(0);
            self.count = 0;
            self.nodes = nodes;
        }
    }

    /// Records that the node of the last attempt replied, and so leads the group.
    pub(super) fn record_reply(&self) {
        self.shared.record_leader(self.group, self.node().id);
    }

    /// Records the failure of the last attempt and chooses the next node. That is the leader named in
    /// `status`, or else the next node in the list.
    pub(super) fn record_failure(&mut self, status: Status) {
        let leader = status::leader(&status);
        let failed = self.node().id;
        self.shared.record_failure(self.group, failed, leader);
        self.node_index = leader
            .and_then(|leader| position(&self.nodes, leader))
            .filter(|index| *index != self.node_index)
            .unwrap_or((self.node_index + 1) % self.nodes.len());
        if matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled) {
            self.timeout *= 2;
        }
        // An error from a node that was reached by mistake is never final, because the intended node may
        // reply differently.
        self.has_final_status = is_final(status.code()) && !status::is_misdirected(&status);
        // Damage is retried only if there is another node, whose intact copy may take over.
        self.has_final_status |= status.code() == Code::DataLoss && self.nodes.len() == 1;
        // Damage remains the reason, even if later attempts reach followers or run out of time.
        if !self.has_found_damage() {
            self.last_status = Some(status);
        }
    }

    /// Returns whether a node has reported that the requested rows are damaged.
    fn has_found_damage(&self) -> bool {
        (self.last_status.as_ref()).is_some_and(|status| status.code() == Code::DataLoss)
    }

    /// Returns the error of a read whose attempts have all failed.
    pub(super) fn query_error(&self) -> QueryError {
        let group = self.group;
        let reason = self.reason();
        if self.has_found_damage() {
            QueryError::Damaged { group, reason }
        } else {
            QueryError::Unavailable { group, reason }
        }
    }

    /// Returns the last failure as text.
    pub(super) fn reason(&self) -> String {
        self.last_status.as_ref().map_or_else(
            || "no time was left for an attempt".to_owned(),
            |status| format!("{}: {}", status.code(), status.message()),
        )
    }

    fn node(&self) -> &Node {
        self.nodes
            .get(self.node_index)
            .expect("positions are below the number of nodes")
    }

    fn remaining(&self) -> Duration {
        self.deadline.saturating_sub(self.shared.clock.monotonic())
    }
}

// The calls over gRPC are boxed, because their futures are large, and would be part of every caller's future.
impl Attempt<'_> {
    /// Returns a linearizable response to the query that `message` creates.
    pub(super) async fn query(
        self,
        message: impl Fn() -> QueryRequest,
    ) -> Result<Response<QueryResponse>, Status> {
        if let Some(direct) = self.node.channel.direct_metadata() {
            return self.reply(direct.query(&self.node.caller, message())).await;
        }
        let batching = &self.node.batching;
        let shared = self.attempts.shared;
        self.reply(async {
            if let Some(votes) = self.request_votes() {
                let message = QueryRequest {
                    checks_votes: true,
                    ..message()
                };
                let response = batching.query(message, self.timeout).await?;
                let Some(leadership) = &response.get_ref().unconfirmed else {
                    return Ok(response);
                };
                if votes.confirm(self.node.id, leadership).await {
                    return Ok(response);
                }
                let until = millis(shared.clock.monotonic() + VOTES_PAUSE_INTERVAL);
                shared.votes_paused_until_ms.store(until, Ordering::Relaxed);
            }
            batching.query(message(), self.timeout).await
        })
        .await
    }

    /// Requests the votes of the other nodes. Returns `None` if the leader is to confirm the read, as it always does
    /// for the root group: requests of clients rarely wait for that group.
    fn request_votes(&self) -> Option<PendingVotes> {
        let Attempts { shared, group, .. } = self.attempts;
        let paused_until = shared.votes_paused_until_ms.load(Ordering::Relaxed);
        if *group == GroupId::ROOT || millis(shared.clock.monotonic()) < paused_until {
            return None;
        }
        Some(self.votes_of_others())
    }

    fn votes_of_others(&self) -> PendingVotes {
        let Attempts { nodes, group, .. } = self.attempts;
        let others = nodes.iter().filter(|node| node.id != self.node.id);
        PendingVotes::request(*group, others.map(|node| &*node.votes))
    }

    pub(super) async fn mutate(
        self,
        message: MutateRequest,
    ) -> Result<Response<MutateResponse>, Status> {
        if let Some(direct) = self.node.channel.direct_metadata() {
            return self.reply(direct.mutate(&self.node.caller, message)).await;
        }
        let call = self.node.batching.mutate(message, self.timeout);
        self.reply(call).await
    }

    /// Makes a call other than a query or a mutation.
    pub(super) async fn call<M, T, F: Future<Output = Result<Response<T>, Status>>>(
        self,
        message: M,
        call: impl FnOnce(NodeStub, Request<M>) -> F,
    ) -> Result<Response<T>, Status> {
        let call = Box::pin(call(self.node.stub.clone(), self.request(message)));
        self.reply(call).await
    }

    /// Creates a request that carries the timeout of this attempt.
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(self.timeout);
        request
    }

    /// Waits for the reply until the timeout of this attempt, or until the other nodes have replaced this one.
    async fn reply<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<Response<T>, Status> {
        let now_ms = || millis(self.attempts.shared.clock.monotonic());
        let suspected_until_ms = &self.node.suspected_until_ms;
        let is_suspected = now_ms() < suspected_until_ms.load(Ordering::Relaxed);
        let grace = if is_suspected {
            SUCCESSOR_INTERVAL
        } else {
            SILENCE_GRACE
        };
        let mut call = pin!(call);
        if let Ok(reply) = tokio::time::timeout(grace.min(self.timeout), &mut call).await {
            return reply;
        }
        let late = || Status::deadline_exceeded("the node did not reply in time");
        let rest = self.timeout.checked_sub(grace).ok_or_else(late)?;
        tokio::select! {
            biased;
            reply = call => reply,
            successor = Box::pin(tokio::time::timeout(rest, self.find_successor())) => {
                let successor = successor.map_err(|_| late())?;
                suspected_until_ms.store(now_ms() + millis(SUSPICION_TIMEOUT), Ordering::Relaxed);
                // The node may have proposed the mutation before it was replaced.
                Err(status::unknown(status::not_leader(Some(successor))))
            }
        }
    }

    /// Waits until most nodes have voted for another node than that of this attempt, and returns it. Cancel safe.
    async fn find_successor(&self) -> NodeId {
        loop {
            let choice = self
                .votes_of_others()
                .choice_of_most(self.attempts.nodes.len());
            if let Some(successor) = choice.await.filter(|node| *node != self.node.id) {
                return successor;
            }
            tokio::time::sleep(SUCCESSOR_INTERVAL).await;
        }
    }
}

fn position(nodes: &[Node], id: NodeId) -> Option<usize> {
    nodes.iter().position(|node| node.id == id)
}

/// Returns whether every node would return this status for the same request, so that a retry is pointless.
fn is_final(code: Code) -> bool {
    matches!(
        code,
        Code::InvalidArgument
            | Code::OutOfRange
            | Code::Unimplemented
            | Code::FailedPrecondition
            | Code::PermissionDenied
            | Code::Unauthenticated
    )
}

/// Returns a random number from 0 to 1.
fn random_fraction() -> f64 {
    f64::from(random::u32()) / f64::from(u32::MAX)
}
