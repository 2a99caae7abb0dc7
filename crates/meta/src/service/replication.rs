//! gRPC service for Raft messages from other nodes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_rpc::identity::{RAFT_CALLERS, claimed_node};
use cairn_rpc::proto::raft;
use cairn_rpc::proto::raft::raft_server::Raft;
use cairn_types::id::NodeId;
use openraft::raft::{AppendError, TransferLeaderError};
use tokio::sync::OwnedMutexGuard;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};

use super::admit;
use super::messages::{self, MessageError, SnapshotHeader, Stored};
use super::slow_appends::SlowAppends;
use crate::consensus::{Snapshot, TypeConfig, Vote, wait_for_log};
use crate::group::Group;
use crate::node::Node;
use crate::state::{IncomingSnapshot, SnapshotData, StageError, Staging};

/// Timeout for receiving the next batch of a snapshot. The sender has usually read that batch from disk
/// already.
const BATCH_TIMEOUT: Duration = Duration::from_secs(30);

/// Minimum size in bytes of an append request that counts as catch-up traffic; see `is_backlog`.
const BACKLOG_LEN: usize = 256 * 1024;

/// Raft service of a node, for other nodes of the same cluster.
#[derive(Clone)]
pub struct RaftService {
    node: Arc<Node>,
    slow_appends: Arc<SlowAppends>,
}

impl RaftService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self {
            node,
            slow_appends: Arc::default(),
        }
    }

    fn admit<T>(&self, request: Request<T>) -> Result<(MetadataMap, T), Status> {
        admit(&self.node, RAFT_CALLERS, request)
    }

    /// Records the time that the caller reported, and builds a response that carries this node's time and
    /// free disk space.
    fn respond<T>(&self, caller: &MetadataMap, node: u64, message: T) -> Response<T> {
        let skew = self.node.skew();
        skew.observe(node, caller, Duration::ZERO);
        let mut response = Response::new(message);
        skew.attach(response.metadata_mut());
        self.node.space().room().attach(response.metadata_mut());
        response
    }

    fn group(&self, group: u16) -> Result<Arc<Group>, Status> {
        self.node
            .group(group)
            .ok_or_else(|| Status::not_found("no such group on this node"))
    }

    /// Passes entries or a heartbeat from the leader to the group.
    async fn append(
        &self,
        request: raft::AppendEntriesRequest,
    ) -> Result<raft::AppendEntriesResponse, Status> {
        let is_pipelined = request.is_pipelined;
        let (group, request) = messages::read_append_request(request).map_err(malformed)?;
        let group = self.group(group)?;
        if is_pipelined {
            // After the timeout, the response is a conflict, and the leader sends the entries again.
            let predecessor = wait_for_log(group.raft().data_metrics(), |last| {
                last >= request.prev_log_id
            });
            let _ = tokio::time::timeout(group.election_max(), predecessor).await;
        }
        let clock = self.node.clock();
        let is_heartbeat = request.entries.is_empty() && !is_pipelined;
        let appending = group.raft().append_entries(request);
        let response = if is_heartbeat {
            // Heartbeats arrive in batches, so a group that is waiting for its disk must not hold up the
            // others. This timeout is shorter than the sender's timeout for the whole batch.
            let response = tokio::time::timeout(group.election_max() / 4, appending).await;
            response.map_err(|_| Status::deadline_exceeded("the group did not respond in time"))?
        } else {
            let _timer = self.slow_appends.time(clock, group.election_max());
            appending.await
        };
        let response = response.map_err(stopped)?;
        if !matches!(response, Err(AppendError::HigherVote(_))) {
            group.record_leader_message();
        }
        Ok(messages::append_response(&response))
    }

    /// Passes the offer of an idle group's leader to the group. Returns the group's number if it accepts.
    fn accept(&self, idle: raft::IdleGroup) -> Option<u32> {
        let (group, position) = messages::read_idle_group(idle).ok()?;
        let is_accepted = self.node.group(group)?.accept_offer(position);
        is_accepted.then_some(u32::from(group))
    }

    /// Processes a request for a vote or a pre-vote. A pre-vote does not change this node's vote.
    async fn process_vote(
        &self,
        request: Request<raft::VoteRequest>,
        is_pre_vote: bool,
    ) -> Result<Response<raft::VoteResponse>, Status> {
        let (caller, request) = self.admit(request)?;
        let group = self.group(messages::group_number(request.group).map_err(malformed)?)?;
        // The others need no vote from this node. Its log may be longer, which would delay their next attempts.
        if group.abstains() {
            return Err(Status::aborted("this node is ill, and abstains"));
        }
        let request = messages::read_vote_request(request, group.vote()).map_err(malformed)?;
        let from = request.vote.leader_id.node_id;
        let response = if is_pre_vote {
            group.raft().pre_vote(request).await
        } else {
            group.raft().vote(request).await
        };
        let response = messages::vote_response(&response.map_err(stopped)?);
        Ok(self.respond(&caller, from, response))
    }
}

/// Returns the id of the leader that sent the request, from its vote; 0 if the request has no vote.
fn sender(request: &raft::AppendEntriesRequest) -> u64 {
    request.vote.as_ref().map_or(0, |vote| vote.node)
}

/// Whether an append request is catch-up traffic: it is large and starts with entries that are already
/// committed. The leader may have accepted those entries without checking this node's free space.
fn is_backlog(request: &raft::AppendEntriesRequest) -> bool {
    let index = |log_id: &Option<raft::LogId>| log_id.as_ref().map(|log_id| log_id.index);
    index(&request.previous) < index(&request.committed)
        && prost::Message::encoded_len(request) >= BACKLOG_LEN
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn malformed(error: MessageError) -> Status {
    Status::invalid_argument(error.to_string())
}

fn stopped<E: std::fmt::Display>(error: E) -> Status {
    Status::internal(format!("raft: {error}"))
}

#[tonic::async_trait]
impl Raft for RaftService {
    async fn append_entries(
        &self,
        request: Request<raft::AppendEntriesRequest>,
    ) -> Result<Response<raft::AppendEntriesResponse>, Status> {
        let (caller, request) = self.admit(request)?;
        if self.node.space().room().is_exhausted() && is_backlog(&request) {
            return Err(Status::unavailable("the disk has no room to catch up"));
        }
        // Raft's task may wait for the disk too, and each repeated append would then stay in its queue. But only one
        // read may hang, so a group that needs this node still tries.
        let number = messages::group_number(request.group).map_err(malformed)?;
        if self.node.health().is_ill()
            && self.node.health().is_disk_hung()
            && self.group(number)?.abstains()
        {
            return Err(Status::unavailable("the disk hangs"));
        }
        let from = sender(&request);
        let response = self.append(request).await?;
        Ok(self.respond(&caller, from, response))
    }

    async fn heartbeat(
        &self,
        request: Request<raft::HeartbeatRequest>,
    ) -> Result<Response<raft::HeartbeatResponse>, Status> {
        let (caller, request) = self.admit(request)?;
        let from = claimed_node(&caller).map_or(0, NodeId::get);
        let health = request.health.map(|report| {
            self.node.health().record_request(from, report);
            self.node.health().report_to(from)
        });
        let idle_groups = request.idle_groups.into_iter();
        let accepted_groups = idle_groups.filter_map(|idle| self.accept(idle)).collect();
        let answers = request.beats.into_iter().map(async |beat| {
            let answer = match self.append(beat).await {
                Ok(response) => raft::heartbeat_answer::Answer::Response(response),
                Err(status) => raft::heartbeat_answer::Answer::Refusal(status.message().to_owned()),
            };
            raft::HeartbeatAnswer {
                answer: Some(answer),
            }
        });
        let answers = futures::future::join_all(answers).await;
        let response = raft::HeartbeatResponse {
            answers,
            accepted_groups,
            health,
        };
        Ok(self.respond(&caller, from, response))
    }

    async fn vote(
        &self,
        request: Request<raft::VoteRequest>,
    ) -> Result<Response<raft::VoteResponse>, Status> {
        self.process_vote(request, false).await
    }

    async fn pre_vote(
        &self,
        request: Request<raft::VoteRequest>,
    ) -> Result<Response<raft::VoteResponse>, Status> {
        self.process_vote(request, true).await
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<raft::SnapshotPiece>>,
    ) -> Result<Response<raft::SnapshotResponse>, Status> {
        let (_, mut batches) = self.admit(request)?;
        let first = next_batch(&mut batches).await?;
        let raft::snapshot_piece::Piece::Header(header) = first else {
            return Err(Status::invalid_argument(
                "a snapshot must begin with its header",
            ));
        };
        let after = header.resume_after.clone();
        let header = SnapshotHeader::from_proto(header).map_err(malformed)?;
        let group = self.group(header.group)?;
        // Checked before the rows are received, so that a deposed leader learns of the newer vote at once.
        let vote = group.vote();
        if vote > header.vote {
            return Ok(Response::new(snapshot_response(vote)));
        }
        let (_receiving, staging) = self.stage(&group, &header, after, &mut batches).await?;
        let snapshot = Snapshot {
            meta: header.meta,
            snapshot: SnapshotData::Received(staging),
        };
        let installed = group.raft().install_full_snapshot(header.vote, snapshot);
        let response = installed.await.map_err(stopped)?;
        Ok(Response::new(snapshot_response(response.vote)))
    }

    async fn snapshot_position(
        &self,
        request: Request<raft::SnapshotHeader>,
    ) -> Result<Response<raft::SnapshotPositionResponse>, Status> {
        let (_, header) = self.admit(request)?;
        let header = SnapshotHeader::from_proto(header).map_err(malformed)?;
        let group = self.group(header.group)?;
        let last_key = lock_incoming(&group)?.position(header.meta.last_log_id);
        Ok(Response::new(raft::SnapshotPositionResponse { last_key }))
    }

    async fn transfer_leader(
        &self,
        request: Request<raft::TransferLeaderRequest>,
    ) -> Result<Response<raft::TransferLeaderResponse>, Status> {
        let (_, request) = self.admit(request)?;
        let (group, request) = messages::read_transfer_request(request).map_err(malformed)?;
        let group = self.group(group)?;
        let answer = group.raft().handle_transfer_leader(request).await;
        match answer.map_err(stopped)? {
            Ok(()) => Ok(Response::new(raft::TransferLeaderResponse {})),
            Err(refusal) => Err(transfer_refused(&refusal)),
        }
    }

    async fn hold_proposals(
        &self,
        request: Request<raft::HoldProposalsRequest>,
    ) -> Result<Response<raft::HoldProposalsResponse>, Status> {
        self.admit(request)?;
        self.node.hold().keep().await;
        Ok(Response::new(raft::HoldProposalsResponse {}))
    }
}

impl RaftService {
    /// Receives the rows after the key `after` into a new generation of tables. If the stream breaks, the group
    /// keeps the rows so far. The lock travels with each job, because a job outlasts a cancelled call.
    async fn stage(
        &self,
        group: &Group,
        header: &SnapshotHeader,
        after: Bytes,
        batches: &mut Streaming<raft::SnapshotPiece>,
    ) -> Result<(OwnedMutexGuard<IncomingSnapshot>, Staging), Status> {
        let pool = self.node.pool();
        let clock = self.node.clock();
        let tables = Arc::clone(group.tables());
        let now = clock.monotonic();
        let log_id = header.meta.last_log_id;
        let state_hash = header.state_hash;
        let mut incoming = lock_incoming(group)?;
        let opening = pool.run(move || {
            incoming
                .open(tables, log_id, &after, now)
                .map(|()| incoming)
        });
        incoming = opening.await.map_err(|error| not_staged(&error))?;
        loop {
            match next_batch(batches).await? {
                raft::snapshot_piece::Piece::Rows(rows) => {
                    let now = clock.monotonic();
                    let adding = pool.run(move || incoming.add(rows, now).map(|()| incoming));
                    incoming = adding.await.map_err(|error| not_staged(&error))?;
                }
                raft::snapshot_piece::Piece::End(end) => {
                    let rows_hash = messages::read_hash(&end.rows_hash).map_err(malformed)?;
                    let finishing = pool.run(move || {
                        let mut staging = incoming.take()?;
                        staging.finish(end.row_count, rows_hash, state_hash)?;
                        Ok((incoming, staging))
                    });
                    return finishing.await.map_err(|error| not_staged(&error));
                }
                raft::snapshot_piece::Piece::Header(_) => {
                    return Err(Status::invalid_argument("the snapshot has a second header"));
                }
            }
        }
    }
}

fn lock_incoming(group: &Group) -> Result<OwnedMutexGuard<IncomingSnapshot>, Status> {
    let incoming = group.incoming_snapshot();
    incoming.ok_or_else(|| Status::resource_exhausted("another snapshot is being received"))
}

fn not_staged(error: &StageError) -> Status {
    match error {
        // `UNAVAILABLE` makes the sender back off before its next attempt.
        StageError::NoRoom => Status::unavailable(error.to_string()),
        _ => Status::internal(error.to_string()),
    }
}

async fn next_batch(
    batches: &mut Streaming<raft::SnapshotPiece>,
) -> Result<raft::snapshot_piece::Piece, Status> {
    let message = tokio::time::timeout(BATCH_TIMEOUT, batches.message())
        .await
        .map_err(|_| {
            Status::deadline_exceeded("no further batch of the snapshot arrived in time")
        })??;
    message
        .and_then(|message| message.piece)
        .ok_or_else(|| Status::invalid_argument("the snapshot ended early"))
}

fn snapshot_response(vote: Vote) -> raft::SnapshotResponse {
    raft::SnapshotResponse {
        vote: Some(vote.to_proto()),
    }
}

fn transfer_refused(refusal: &TransferLeaderError<TypeConfig>) -> Status {
    Status::aborted(refusal.to_string())
}
