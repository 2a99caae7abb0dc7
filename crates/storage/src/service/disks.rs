//! gRPC service that adds disks to a running node.

use std::path::{Path, PathBuf};

use cairn_rpc::bytes::{disk, from_u128};
use cairn_rpc::proto::disks::disks_server::{Disks, DisksServer};
use cairn_rpc::proto::disks::{AddDiskRequest, AddDiskResponse, CheckDiskResponse};
use cairn_rpc::server::BoxedService;
use cairn_runtime::error_chain;
use cairn_types::id::DiskId;
use tonic::{Request, Response, Status};

use crate::storage::Storage;

/// Implementation of the gRPC service `Disks`.
#[derive(Debug, Clone)]
pub struct DisksService {
    storage: Storage,
}

impl DisksService {
    async fn place_of(&self, named: &str, creates: bool) -> Result<PathBuf, Status> {
        let place = self.storage.place_of(Path::new(named), creates).await;
        place.map_err(|error| Status::failed_precondition(error_chain(&error)))
    }
}

#[tonic::async_trait]
impl Disks for DisksService {
    async fn add_disk(
        &self,
        request: Request<AddDiskRequest>,
    ) -> Result<Response<AddDiskResponse>, Status> {
        let AddDiskRequest { path, replaces } = request.into_inner();
        let replaces = optional_disk(&replaces)?;
        let added = self
            .storage
            .add(&self.place_of(&path, true).await?, replaces)
            .await;
        let added = added.map_err(|error| Status::failed_precondition(error_chain(&error)))?;
        Ok(Response::new(AddDiskResponse {
            disk: from_u128(added.disk.get()),
            is_new: added.is_new,
        }))
    }

    async fn check_disk(
        &self,
        request: Request<AddDiskRequest>,
    ) -> Result<Response<CheckDiskResponse>, Status> {
        let AddDiskRequest { path, replaces } = request.into_inner();
        let replaces = optional_disk(&replaces)?;
        let held = self
            .storage
            .check_addition(&self.place_of(&path, false).await?, replaces)
            .await;
        let held = held.map_err(|error| Status::failed_precondition(error_chain(&error)))?;
        Ok(Response::new(CheckDiskResponse {
            disk: held.map_or_default(|disk| from_u128(disk.get())),
        }))
    }
}

fn optional_disk(bytes: &[u8]) -> Result<Option<DiskId>, Status> {
    (!bytes.is_empty()).then(|| disk(bytes)).transpose()
}

impl Storage {
    /// Creates the gRPC service that adds disks to this node.
    pub fn disks_service(&self) -> BoxedService<DisksServer<DisksService>> {
        let storage = self.clone();
        BoxedService::new(DisksServer::new(DisksService { storage }))
    }
}
