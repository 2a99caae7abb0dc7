use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_rpc::proto::raft;
use cairn_rpc::proto::raft::raft_server::{Raft, RaftServer};
use cairn_rpc::server::MAX_MESSAGE_LEN;
use cairn_rpc::socket::{connect, listen};
use cairn_runtime::{Metrics, SystemClock, Tasks};
use cairn_types::id::{ClusterId, NodeId};
use openraft::network::{RPCOption, RaftNetworkV2};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::mpsc;
use tonic::{Request, Response, Status, Streaming};

use super::Peers;
use crate::config::Dial;
use crate::consensus::{Snapshot, SnapshotMeta, Vote};
use crate::health::Health;
use crate::service::messages::append_response;
use crate::skew::ClockSkew;
use crate::state::{SnapshotBatch, SnapshotData, SnapshotRows};

/// Node that responds to heartbeats but never reads a snapshot.
struct StalledReceiver;

#[tonic::async_trait]
impl Raft for StalledReceiver {
    async fn append_entries(
        &self,
        _: Request<raft::AppendEntriesRequest>,
    ) -> Result<Response<raft::AppendEntriesResponse>, Status> {
        Err(Status::unimplemented("not used"))
    }

    async fn heartbeat(
        &self,
        request: Request<raft::HeartbeatRequest>,
    ) -> Result<Response<raft::HeartbeatResponse>, Status> {
        let beats = request.into_inner().beats.into_iter();
        let answers = beats.map(|_| {
            let success = append_response(&Ok(None));
            raft::HeartbeatAnswer {
                answer: Some(raft::heartbeat_answer::Answer::Response(success)),
            }
        });
        Ok(Response::new(raft::HeartbeatResponse {
            accepted_groups: Vec::new(),
            health: None,
            answers: answers.collect(),
        }))
    }

    async fn vote(
        &self,
        _: Request<raft::VoteRequest>,
    ) -> Result<Response<raft::VoteResponse>, Status> {
        Err(Status::unimplemented("not used"))
    }

    async fn pre_vote(
        &self,
        _: Request<raft::VoteRequest>,
    ) -> Result<Response<raft::VoteResponse>, Status> {
        Err(Status::unimplemented("not used"))
    }

    async fn install_snapshot(
        &self,
        batches: Request<Streaming<raft::SnapshotPiece>>,
    ) -> Result<Response<raft::SnapshotResponse>, Status> {
        let _unread = batches;
        std::future::pending().await
    }

    async fn snapshot_position(
        &self,
        _: Request<raft::SnapshotHeader>,
    ) -> Result<Response<raft::SnapshotPositionResponse>, Status> {
        Ok(Response::new(raft::SnapshotPositionResponse::default()))
    }

    async fn transfer_leader(
        &self,
        _: Request<raft::TransferLeaderRequest>,
    ) -> Result<Response<raft::TransferLeaderResponse>, Status> {
        Err(Status::unimplemented("not used"))
    }

    async fn hold_proposals(
        &self,
        _: Request<raft::HoldProposalsRequest>,
    ) -> Result<Response<raft::HoldProposalsResponse>, Status> {
        Err(Status::unimplemented("not used"))
    }
}

/// Sends a snapshot until the receiver accepts no more batches.
async fn send_until_stalled(peers: &Peers, group: u16, tasks: &Tasks) {
    let (sender, batches) = mpsc::channel(1);
    let snapshot = Snapshot {
        meta: SnapshotMeta {
            last_log_id: None,
            ..SnapshotMeta::default()
        },
        snapshot: SnapshotData::Local(SnapshotRows::of(batches)),
    };
    let mut member = peers.member(group, 2);
    tasks.spawn("send", async move {
        let option = RPCOption::new(Duration::from_secs(5));
        let never = std::future::pending();
        let vote = Vote::new_committed(1, 1);
        let sent = member.full_snapshot(vote, snapshot, never, option);
        panic!("the transfer ended: {:?}", sent.await.map(|_| ()));
    });
    let batch = || Ok(SnapshotBatch::Rows(Bytes::from(vec![0; 1024 * 1024])));
    let timeout = Duration::from_millis(500);
    while let Ok(sent) = tokio::time::timeout(timeout, sender.send(batch())).await {
        sent.unwrap();
    }
    // An open sender keeps the transfer in progress.
    tasks.spawn("keep", async move { sender.closed().await });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_snapshots_do_not_delay_heartbeats() {
    let (address, incoming) = listen("127.0.0.1:0", &Metrics::new()).await.unwrap();
    let tasks = Tasks::new();
    let service = RaftServer::new(StalledReceiver).max_decoding_message_size(MAX_MESSAGE_LEN);
    let server = cairn_rpc::server::builder(&Metrics::new()).add_service(service);
    tasks.spawn("serve", async move {
        server.serve_with_incoming(incoming).await.unwrap();
    });
    let dial: Dial = Arc::new(move |_, _| connect(&address.to_string()));
    let peers = Peers::new(
        dial,
        Arc::new(ClockSkew::new(SystemClock::shared())),
        Arc::new(Health::new(SystemClock::shared(), Duration::ZERO, true)),
        crate::AssumedVoters::default(),
        2,
    );
    peers.caller(ClusterId::new(1), NodeId::new(1));
    for group in [1, 2] {
        peers.set_address(group, 2, "there");
    }
    futures::future::join_all([1, 2].map(|group| send_until_stalled(&peers, group, &tasks))).await;
    let heartbeat = AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    let option = RPCOption::new(Duration::from_secs(5));
    let answer = peers.member(1, 2).append_entries(heartbeat, option).await;
    assert!(matches!(answer, Ok(Ok(None))), "{answer:?}");
    tasks.stop_and_join(Duration::from_secs(5)).await;
}
