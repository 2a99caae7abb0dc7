//! gRPC service that adds disks to a running node.

use std::path::Path;

use cairn_rpc::bytes::{disk, from_u128};
use cairn_rpc::proto::disks::disks_server::{Disks, DisksServer};
use cairn_rpc::proto::disks::{AddDiskRequest, AddDiskResponse};
use cairn_runtime::error_chain;
use tonic::{Request, Response, Status};

use crate::storage::Storage;

/// Implementation of the gRPC service `Disks`.
#[derive(Debug, Clone)]
pub struct DisksService {
    storage: Storage,
}

#[tonic::async_trait]
impl Disks for DisksService {
    async fn add_disk(
        &self,
        request: Request<AddDiskRequest>,
    ) -> Result<Response<AddDiskResponse>, Status> {
        let AddDiskRequest { path, replaces } = request.into_inner();
        let replaces = (!replaces.is_empty())
            .then(|| disk(&replaces))
            .transpose()?;
        let added = self.storage.add(Path::new(&path), replaces).await;
        let added = added.map_err(|error| Status::failed_precondition(error_chain(&error)))?;
        Ok(Response::new(AddDiskResponse {
            disk: from_u128(added.disk.get()),
            is_new: added.is_new,
        }))
    }
}

impl Storage {
    /// Creates the gRPC service that adds disks to this node.
    pub fn disks_service(&self) -> DisksServer<DisksService> {
        let storage = self.clone();
        DisksServer::new(DisksService { storage })
    }
}
