//! Requests for the pieces on disks.

pub(crate) mod offers;

use std::io;
use std::time::Duration;

use cairn_cluster_client::ShardClient;
use cairn_rpc::bytes::from_u128;
use cairn_rpc::proto::backup::pieces_client::PiecesClient;
use cairn_rpc::server::MAX_PIECE_MESSAGE_LEN;
use cairn_types::id::DiskId;

/// Protobuf messages for the pieces of the backup.
pub(crate) use cairn_rpc::proto::backup::{PieceReply, PieceRequest, piece_request::Action};

/// Timeout of a request to a healthy disk of a running cluster.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of a request to a disk that is known to be away or slow.
const SUSPECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Way to reach disks.
#[tonic::async_trait]
pub(crate) trait Disks: Send + Sync {
    /// Delivers a request, and ends within a bounded time.
    async fn send(&self, disk: DiskId, request: PieceRequest) -> io::Result<PieceReply>;

    /// Whether the disk is not known to be full, late or about to stop.
    fn is_preferred(&self, _: DiskId) -> bool {
        true
    }
}

/// Has a disk carry out an action on the piece `name`.
pub(crate) async fn call(
    disks: &dyn Disks,
    disk: DiskId,
    name: String,
    action: Action,
) -> io::Result<PieceReply> {
    let request = PieceRequest {
        disk: from_u128(disk.get()),
        name,
        action: Some(action),
    };
    let reason = match disks.send(disk, request).await {
        Ok(reply) if reply.error.is_empty() => return Ok(reply),
        Ok(reply) => reply.error,
        Err(error) => error.to_string(),
    };
    Err(io::Error::other(format!("disk {disk}: {reason}")))
}

/// Returns the names of all pieces on a disk.
pub(crate) async fn list(disks: &dyn Disks, disk: DiskId) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    loop {
        let after = names.last().cloned().unwrap_or_default();
        let page = call(disks, disk, after, Action::List(true)).await?;
        names.extend(page.names);
        if !page.has_more {
            return Ok(names);
        }
    }
}

#[tonic::async_trait]
impl Disks for ShardClient {
    async fn send(&self, disk: DiskId, request: PieceRequest) -> io::Result<PieceReply> {
        let (channel, caller) = self.route_to(disk).map_err(io::Error::other)?;
        let mut stub = PiecesClient::with_interceptor(channel, caller)
            .max_decoding_message_size(MAX_PIECE_MESSAGE_LEN);
        let timeout = if self.is_readable(disk) {
            TIMEOUT
        } else {
            SUSPECT_TIMEOUT
        };
        match tokio::time::timeout(timeout, stub.access(request)).await? {
            Ok(reply) => Ok(reply.into_inner()),
            Err(status) => Err(io::Error::other(status.message())),
        }
    }

    fn is_preferred(&self, disk: DiskId) -> bool {
        self.is_writable(disk)
    }
}
