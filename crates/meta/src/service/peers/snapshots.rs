//! Sends snapshots to other nodes, and resumes transfers whose stream has broken.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use cairn_rpc::proto::raft;
use cairn_runtime::Mutex;
use openraft::error::{NetworkError, StreamingError};
use openraft::raft::SnapshotResponse;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status};

use super::{Client, Peers, Purpose, REDIAL_INTERVAL, RpcError, SharedPeers, failed, malformed};
use crate::consensus::{TypeConfig, Vote};
use crate::service::messages::{MessageError, SnapshotHeader, Stored};
use crate::state::{RESUME_TIMEOUT, SnapshotBatch, SnapshotRows};

/// Timeout for sending each batch of a snapshot. After the last batch, the receiver has the same time to
/// install the snapshot and respond.
const BATCH_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of batches of one snapshot that are queued for the socket.
const BATCHES_IN_FLIGHT: usize = 2;

/// Timeout for the receiver to report its position.
const POSITION_TIMEOUT: Duration = Duration::from_secs(2);

/// Time after a transfer for which the log is kept in any case, until the receiver responds to appends.
const FOLLOW_UP_GRACE: Duration = Duration::from_secs(10);

type TransferResult = Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>>;

/// Snapshots that are being sent.
pub(super) struct SnapshotTransfers {
    groups: Mutex<HashMap<u16, GroupTransfers>>,
    /// Permits for streams, which bound the memory: a node that lost its data needs snapshots of all groups at once,
    /// and each transfer keeps a few batches on both sides. The semaphore is never closed.
    permits: Semaphore,
}

#[derive(Default)]
struct GroupTransfers {
    count: usize,
    last_ended_at: Duration,
}

/// Guard that counts a transfer of a group as in progress until the guard is dropped.
struct TransferGuard<'a>(&'a SharedPeers, u16);

impl SnapshotTransfers {
    pub(super) fn new(concurrent: usize) -> Self {
        Self {
            groups: Mutex::default(),
            permits: Semaphore::new(concurrent),
        }
    }
}

impl Peers {
    /// Whether a snapshot of a group is being sent or was sent recently. If so, its receiver still needs the log
    /// entries that follow the snapshot.
    pub(crate) fn is_sending_snapshot(&self, group: u16) -> bool {
        let now = self.shared.skew.monotonic();
        let groups = self.shared.transfers.groups.lock();
        groups.get(&group).is_some_and(|transfers| {
            transfers.count > 0 || now < transfers.last_ended_at + FOLLOW_UP_GRACE
        })
    }

    /// Sends a snapshot in one stream after another, for as long as each brings the receiver further. Dropping
    /// the future stops the transfer.
    pub(super) async fn transfer_snapshot(
        &self,
        node: u64,
        header: &SnapshotHeader,
        mut rows: SnapshotRows,
    ) -> TransferResult {
        let group = header.group;
        let mut message = header.to_proto();
        // The attempts to reach an absent node must not keep the log.
        self.position(node, header).await?;
        let _transfer = TransferGuard::new(&self.shared, group);
        loop {
            let permit = self
                .shared
                .transfers
                .permits
                .acquire()
                .await
                .expect("never closed");
            let client = self.client(Purpose::Snapshots, group, node)?;
            let error = match send_snapshot(client, message.clone(), &mut rows).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            drop(permit);
            let position = self.await_position(node, header).await;
            let Some(after) = position.filter(|key| *key > message.resume_after) else {
                return Err(error);
            };
            tracing::info!(group, node, %error, "resuming the transfer of a snapshot");
            rows.rewind(after.clone());
            message.resume_after = after;
        }
    }

    /// Waits until a receiver reports its position; `None` after `RESUME_TIMEOUT`.
    async fn await_position(&self, node: u64, header: &SnapshotHeader) -> Option<Bytes> {
        let polling = async {
            loop {
                match self.position(node, header).await {
                    Ok(key) => return key,
                    Err(_) => tokio::time::sleep(REDIAL_INTERVAL).await,
                }
            }
        };
        tokio::time::timeout(RESUME_TIMEOUT, polling).await.ok()
    }

    /// Returns the last key of the snapshot that a node has; empty if it has none.
    async fn position(&self, node: u64, header: &SnapshotHeader) -> Result<Bytes, RpcError> {
        let mut client = self.client(Purpose::Snapshots, header.group, node)?;
        let call = client.snapshot_position(header.to_proto());
        let response = self
            .shared
            .response((header.group, node), POSITION_TIMEOUT, call);
        Ok(response.await?.last_key)
    }
}

impl<'a> TransferGuard<'a> {
    fn new(shared: &'a SharedPeers, group: u16) -> Self {
        shared
            .transfers
            .groups
            .lock()
            .entry(group)
            .or_default()
            .count += 1;
        Self(shared, group)
    }
}

impl Drop for TransferGuard<'_> {
    fn drop(&mut self) {
        let Self(shared, group) = *self;
        let mut groups = shared.transfers.groups.lock();
        let transfers = groups.entry(group).or_default();
        transfers.count -= 1;
        transfers.last_ended_at = shared.skew.monotonic();
    }
}

/// Sends a snapshot batch by batch as its rows are read. Dropping the future stops the transfer.
async fn send_snapshot(
    mut client: Client,
    header: raft::SnapshotHeader,
    rows: &mut SnapshotRows,
) -> TransferResult {
    let (batches, outgoing) = mpsc::channel(BATCHES_IN_FLIGHT);
    let header = raft::snapshot_piece::Piece::Header(header);
    let rows_sent = async move {
        send_batch(&batches, header).await?;
        loop {
            let batch = match rows.next().await {
                Some(Ok(batch)) => batch,
                Some(Err(error)) => return Err(NetworkError::new(&error)),
                None => return Err(NetworkError::from_string("the snapshot reader has stopped")),
            };
            let is_end = matches!(batch, SnapshotBatch::End { .. });
            send_batch(&batches, batch_message(batch)).await?;
            if is_end {
                return Ok(());
            }
        }
    };
    let call = client.install_snapshot(ReceiverStream::new(outgoing));
    let mut call = std::pin::pin!(call);
    let sent = tokio::select! {
        sent = rows_sent => sent,
        // If the receiver responds before the snapshot is complete, it is reporting a higher vote or an
        // error.
        response = &mut call => return snapshot_response(response),
    };
    sent?;
    let Ok(response) = tokio::time::timeout(BATCH_TIMEOUT, call).await else {
        let reason = NetworkError::from_string("no response after the last batch of a snapshot");
        return Err(StreamingError::Network(reason));
    };
    snapshot_response(response)
}

async fn send_batch(
    batches: &mpsc::Sender<raft::SnapshotPiece>,
    batch: raft::snapshot_piece::Piece,
) -> Result<(), NetworkError<TypeConfig>> {
    let message = raft::SnapshotPiece { piece: Some(batch) };
    match tokio::time::timeout(BATCH_TIMEOUT, batches.send(message)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) => Err(NetworkError::from_string("the peer closed the stream")),
        Err(_) => Err(NetworkError::from_string(
            "the peer accepts no more batches",
        )),
    }
}

fn batch_message(batch: SnapshotBatch) -> raft::snapshot_piece::Piece {
    match batch {
        SnapshotBatch::Rows(rows) => raft::snapshot_piece::Piece::Rows(rows),
        SnapshotBatch::End {
            row_count,
            rows_hash,
        } => raft::snapshot_piece::Piece::End(raft::SnapshotEnd {
            row_count,
            rows_hash: cairn_rpc::bytes::from_u128(rows_hash),
        }),
    }
}

fn snapshot_response(response: Result<Response<raft::SnapshotResponse>, Status>) -> TransferResult {
    let response = response.map_err(|status| failed(&status))?.into_inner();
    let vote = response
        .vote
        .ok_or(MessageError::Missing("vote"))
        .and_then(Vote::from_proto)
        .map_err(|error| malformed(&error))?;
    Ok(SnapshotResponse::new(vote))
}
