//! gRPC service that stores the pieces of the metadata's backup.

use std::io;
use std::sync::Arc;

use cairn_rpc::proto::backup::pieces_server::{Pieces, PiecesServer};
use cairn_rpc::proto::backup::{PieceReply, PieceRequest};
use cairn_rpc::server::{BoxedService, MAX_PIECE_MESSAGE_LEN};
use cairn_runtime::threads;
use tonic::{Request, Response, Status};

use crate::backup;
use crate::storage::Storage;

/// Implementation of the gRPC service `Pieces`.
#[derive(Debug, Clone)]
pub struct PiecesService {
    storage: Storage,
}

#[tonic::async_trait]
impl Pieces for PiecesService {
    async fn access(&self, request: Request<PieceRequest>) -> Result<Response<PieceReply>, Status> {
        let request = request.into_inner();
        let disk = cairn_rpc::bytes::disk(&request.disk)?;
        let slot = self.storage.slot(disk);
        let slot = slot.ok_or_else(|| Status::not_found("the node has no such disk"))?;
        let turn = Arc::clone(&slot.backup_turn).lock_owned().await;
        let work = move || {
            let _turn = turn;
            let shards = slot.shards().map_err(io::Error::other)?;
            if let Some(reason) = shards.out_of_service() {
                return Err(io::Error::other(reason));
            }
            let reserve_bytes = shards.backup_reserve_bytes(match &request.action {
                Some(super::Action::Write(content)) => content.len(),
                _ => 0,
            });
            backup::access(&slot.path, disk, reserve_bytes, &request)
        };
        let result = threads::spawn_blocking(work).await;
        let result = result.unwrap_or_else(|error| Err(error.into()));
        Ok(Response::new(backup::reply(result)))
    }
}

impl Storage {
    /// Creates the gRPC service for the pieces of the metadata's backup.
    pub fn pieces_service(&self) -> BoxedService<PiecesServer<PiecesService>> {
        let storage = self.clone();
        let server = PiecesServer::new(PiecesService { storage });
        BoxedService::new(server.max_decoding_message_size(MAX_PIECE_MESSAGE_LEN))
    }
}
