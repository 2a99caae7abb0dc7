//! Batches the heartbeats of all groups: one RPC per peer and heartbeat interval.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::MutexGuard;

use cairn_rpc::proto::raft;
use cairn_runtime::Mutex;
use openraft::error::{NetworkError, RPCError};
use tokio::sync::oneshot;

use crate::consensus::TypeConfig;

type RpcError = RPCError<TypeConfig>;

/// Node id, and the address of the node in a group's membership.
type PeerAddress = (u64, String);

/// Pending heartbeats, grouped by receiver.
#[derive(Default)]
pub(super) struct HeartbeatBatches {
    waiting: Mutex<HashMap<PeerAddress, Vec<PendingHeartbeat>>>,
}

struct PendingHeartbeat {
    request: raft::AppendEntriesRequest,
    answer: oneshot::Sender<Result<raft::HeartbeatAnswer, RpcError>>,
}

/// Guard for the task that added the first heartbeat to a batch and is therefore responsible for sending it.
/// Dropping the guard discards the batch.
struct BatchSender<'a> {
    batches: &'a HeartbeatBatches,
    peer: Option<PeerAddress>,
}

impl HeartbeatBatches {
    /// Sends a heartbeat and returns its response. Heartbeats that several tasks send to the same peer at the
    /// same time become one batch. The first of these tasks sends the batch with its `call`. If that task is
    /// dropped, the other heartbeats of the batch fail.
    ///
    /// # Errors
    /// The error of `call`, or the group's refusal.
    pub(super) async fn send(
        &self,
        peer: PeerAddress,
        request: raft::AppendEntriesRequest,
        call: impl AsyncFnOnce(raft::HeartbeatRequest) -> Result<raft::HeartbeatResponse, RpcError>,
    ) -> Result<raft::AppendEntriesResponse, RpcError> {
        let (answer, answered) = oneshot::channel();
        if let Some(batch) = self.add(peer, PendingHeartbeat { request, answer }) {
            // Lets the other groups' tasks add their heartbeats.
            tokio::task::yield_now().await;
            let (beats, senders): (Vec<_>, Vec<_>) = batch
                .take()
                .into_iter()
                .map(|beat| (beat.request, beat.answer))
                .unzip();
            let request = raft::HeartbeatRequest {
                beats,
                ..Default::default()
            };
            distribute(senders, call(request).await);
        }
        let answer = answered
            .await
            .map_err(|_| failed("the batch of this heartbeat was dropped"))??;
        match answer.answer {
            Some(raft::heartbeat_answer::Answer::Response(response)) => Ok(response),
            Some(raft::heartbeat_answer::Answer::Refusal(reason)) => Err(failed(&reason)),
            None => Err(failed("the response to a heartbeat is empty")),
        }
    }

    /// Adds a heartbeat to the batch for a peer. Returns `Some` if this heartbeat is the first: the caller
    /// must then send the batch.
    fn add(&self, peer: PeerAddress, beat: PendingHeartbeat) -> Option<BatchSender<'_>> {
        match self.waiting().entry(peer) {
            Entry::Occupied(mut waiting) => {
                waiting.get_mut().push(beat);
                None
            }
            Entry::Vacant(none) => {
                let peer = Some(none.key().clone());
                none.insert(vec![beat]);
                Some(BatchSender {
                    batches: self,
                    peer,
                })
            }
        }
    }

    fn waiting(&self) -> MutexGuard<'_, HashMap<PeerAddress, Vec<PendingHeartbeat>>> {
        self.waiting.lock()
    }
}

impl BatchSender<'_> {
    /// Takes the batch; later heartbeats start a new one.
    fn take(mut self) -> Vec<PendingHeartbeat> {
        self.peer
            .take()
            .map_or_else(Vec::new, |peer| self.end(&peer))
    }

    fn end(&self, peer: &PeerAddress) -> Vec<PendingHeartbeat> {
        self.batches.waiting().remove(peer).unwrap_or_default()
    }
}

impl Drop for BatchSender<'_> {
    fn drop(&mut self) {
        if let Some(peer) = self.peer.take() {
            drop(self.end(&peer));
        }
    }
}

/// Hands each waiting sender its own answer from the batch response. If the call failed, all senders get the
/// same error.
fn distribute(
    senders: Vec<oneshot::Sender<Result<raft::HeartbeatAnswer, RpcError>>>,
    response: Result<raft::HeartbeatResponse, RpcError>,
) {
    let answers = response.and_then(|response| {
        if response.answers.len() == senders.len() {
            Ok(response.answers)
        } else {
            Err(failed(
                "the number of responses differs from the number of heartbeats",
            ))
        }
    });
    match answers {
        Ok(answers) => {
            for (sender, answer) in senders.into_iter().zip(answers) {
                // Fails if the group no longer waits for the response.
                let _ = sender.send(Ok(answer));
            }
        }
        Err(error) => {
            for sender in senders {
                let _ = sender.send(Err(error.clone()));
            }
        }
    }
}

fn failed(reason: &str) -> RpcError {
    RPCError::Network(NetworkError::from_string(reason))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn peer(node: u64) -> PeerAddress {
        (node, "host:1".to_owned())
    }

    fn heartbeat(group: u32) -> raft::AppendEntriesRequest {
        raft::AppendEntriesRequest {
            group,
            ..Default::default()
        }
    }

    /// Responds to each heartbeat with a vote that has the group's number as its term, so that every response
    /// is different.
    fn echo(request: &raft::HeartbeatRequest) -> raft::HeartbeatResponse {
        let answers = request.beats.iter().map(|beat| {
            let vote = raft::Vote {
                term: beat.group.into(),
                ..Default::default()
            };
            let response = raft::AppendEntriesResponse {
                vote: Some(vote),
                ..Default::default()
            };
            raft::HeartbeatAnswer {
                answer: Some(raft::heartbeat_answer::Answer::Response(response)),
            }
        });
        raft::HeartbeatResponse {
            answers: answers.collect(),
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn concurrent_heartbeats_to_a_peer_share_one_call() {
        let batches = HeartbeatBatches::default();
        let calls = Cell::new(Vec::new());
        let send = async |node: u64, group: u32| {
            let call = async |request: raft::HeartbeatRequest| {
                let mut made = calls.take();
                made.push((node, request.beats.len()));
                calls.set(made);
                tokio::task::yield_now().await;
                Ok(echo(&request))
            };
            batches.send(peer(node), heartbeat(group), call).await
        };
        let terms = futures::future::join_all([send(1, 10), send(1, 11), send(2, 20), send(1, 12)]);
        let terms = terms
            .await
            .into_iter()
            .map(|answer| answer.unwrap().vote.unwrap().term);
        assert_eq!(terms.collect::<Vec<_>>(), [10, 11, 20, 12]);
        assert_eq!(calls.take(), [(1, 3), (2, 1)]);
        send(1, 13).await.unwrap();
        assert_eq!(calls.take(), [(1, 1)]);
    }

    #[tokio::test]
    async fn heartbeats_fail_with_their_call_and_later_ones_are_sent() {
        let batches = HeartbeatBatches::default();
        let refused = async |_| Err(failed("unreachable"));
        let both = futures::future::join(
            batches.send(peer(1), heartbeat(1), refused),
            batches.send(peer(1), heartbeat(2), refused),
        );
        let (one, other) = both.await;
        assert!(one.unwrap_err().to_string().contains("unreachable"));
        assert!(other.unwrap_err().to_string().contains("unreachable"));

        let second = {
            let first = batches.send(peer(1), heartbeat(1), async |request| Ok(echo(&request)));
            let mut first = Box::pin(first);
            assert!(futures::poll!(&mut first).is_pending());
            let second = batches.send(peer(1), heartbeat(2), async |request| Ok(echo(&request)));
            let mut second = Box::pin(second);
            assert!(futures::poll!(&mut second).is_pending());
            second
        };
        let dropped = second.await.unwrap_err();
        assert!(dropped.to_string().contains("dropped"), "{dropped}");
        let third = batches.send(peer(1), heartbeat(3), async |request| Ok(echo(&request)));
        assert_eq!(third.await.unwrap().vote.unwrap().term, 3);
    }

    #[tokio::test]
    async fn wrong_number_of_responses_and_refusals_are_errors() {
        let batches = HeartbeatBatches::default();
        let none = async |_| Ok(raft::HeartbeatResponse::default());
        let error = batches.send(peer(1), heartbeat(1), none).await.unwrap_err();
        assert!(error.to_string().contains("number"), "{error}");
        let refusal = async |_| {
            let refusal = raft::heartbeat_answer::Answer::Refusal("no such group".to_owned());
            let answers = vec![raft::HeartbeatAnswer {
                answer: Some(refusal),
            }];
            Ok(raft::HeartbeatResponse {
                answers,
                ..Default::default()
            })
        };
        let error = batches
            .send(peer(1), heartbeat(1), refusal)
            .await
            .unwrap_err();
        assert!(error.to_string().contains("no such group"), "{error}");
    }
}
