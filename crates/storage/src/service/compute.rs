//! gRPC services for reductions: `Compute` for gateways, and `PeerReads` for other storage nodes.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::shards::{CellRange, Decoding, ShardAddress};
use cairn_compute::Reduction;
use cairn_crypto::DataKey;
use cairn_crypto::body::{BodyKey, Decryptor, PackageId, PackageRun};
use cairn_erasure::CELL_LEN_MAX;
use cairn_rpc::bulk::{self, BulkServer};
use cairn_rpc::bytes::{blob, disk};
use cairn_rpc::compute::PIECES_MAX;
use cairn_rpc::proto::storage as proto;
use cairn_rpc::proto::storage::compute_server::ComputeServer;
use cairn_rpc::proto::storage::decoded_cells::Outcome;
use cairn_rpc::proto::storage::peer_reads_server::{PeerReads, PeerReadsServer};
use cairn_rpc::server::BoxedService;
use cairn_types::encryption::PACKAGE_LEN;
use tonic::{Request, Response, Status};

use super::{ResponseStream, StorageService, heartbeats, read_status, required, shard_index};
use crate::compute::{ArrayPiece, Compute, ComputeError, StoredPiece};
use crate::storage::Storage;

/// Interval of the empty messages that precede a result.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);

/// Implementation of the gRPC service `Compute`.
#[derive(Debug, Clone)]
pub struct ComputeService {
    disks: StorageService,
    compute: Arc<Compute>,
}

impl Storage {
    /// Creates the gRPC service that reduces arrays on these disks.
    pub fn compute_service(&self, compute: Compute) -> BoxedService<ComputeServer<ComputeService>> {
        BoxedService::new(ComputeServer::new(ComputeService {
            disks: StorageService::new(self.clone()),
            compute: Arc::new(compute),
        }))
    }

    /// Creates the gRPC service through which other storage nodes read these disks.
    pub fn peer_service(&self) -> BoxedService<BulkServer<PeerReadsServer<StorageService>>> {
        let service = StorageService::new(self.clone());
        let bulk = BulkServer::new(PeerReadsServer::new(service.clone()))
            .with_download(bulk::READ_PEER_SHARD, move |request| {
                service.clone().send_shard(request)
            });
        BoxedService::new(bulk)
    }
}

#[tonic::async_trait]
impl PeerReads for StorageService {
    type ReadPeerShardStream = ResponseStream<proto::ReadShardResponse>;
    type ReadSourceCellsStream = ResponseStream<proto::ReadSourceCellsResponse>;

    async fn read_peer_shard(
        &self,
        request: Request<proto::ReadShardRequest>,
    ) -> Result<Response<Self::ReadPeerShardStream>, Status> {
        proto::storage_server::Storage::read_shard(self, request).await
    }

    async fn read_source_cells(
        &self,
        request: Request<proto::ReadSourceCellsRequest>,
    ) -> Result<Response<Self::ReadSourceCellsStream>, Status> {
        self.read_for_batch(request.get_ref())
    }

    async fn read_source_cell(
        &self,
        request: Request<proto::ReadSourceCellRequest>,
    ) -> Result<Response<proto::ReadSourceCellResponse>, Status> {
        let reading = self.read_for_rebuild(request.into_inner());
        reading.await.map(Response::new)
    }
}

#[tonic::async_trait]
impl proto::compute_server::Compute for ComputeService {
    type ReduceCellsStream = ResponseStream<proto::ReduceCellsResponse>;
    type DecodeCellsStream = ResponseStream<proto::DecodeCellsResponse>;
    type ReduceEncryptedCellsStream = Self::ReduceCellsStream;
    type DecodeEncryptedCellsStream = Self::DecodeCellsStream;

    async fn reduce_cells(
        &self,
        request: Request<proto::ReduceCellsRequest>,
    ) -> Result<Response<Self::ReduceCellsStream>, Status> {
        self.reduce(request.into_inner(), None)
    }

    async fn decode_cells(
        &self,
        request: Request<proto::DecodeCellsRequest>,
    ) -> Result<Response<Self::DecodeCellsStream>, Status> {
        self.decode(request.into_inner(), None)
    }

    async fn reduce_encrypted_cells(
        &self,
        request: Request<proto::ReduceCellsRequest>,
    ) -> Result<Response<Self::ReduceCellsStream>, Status> {
        let key = body_key(&request.get_ref().data_key)?;
        self.reduce(request.into_inner(), Some(&key))
    }

    async fn decode_encrypted_cells(
        &self,
        request: Request<proto::DecodeCellsRequest>,
    ) -> Result<Response<Self::DecodeCellsStream>, Status> {
        let key = body_key(&request.get_ref().data_key)?;
        self.decode(request.into_inner(), Some(&key))
    }
}

impl ComputeService {
    fn reduce(
        &self,
        request: proto::ReduceCellsRequest,
        key: Option<&BodyKey>,
    ) -> Result<Response<ResponseStream<proto::ReduceCellsResponse>>, Status> {
        check_count(
            request
                .pieces
                .iter()
                .map(|piece| 1 + piece.rest.len())
                .sum(),
        )?;
        let reduction = Reduction::try_from(required(request.reduction)?)?;
        if reduction.array_len().is_none() || reduction.partial_len(&[]).is_none() {
            return Err(Status::invalid_argument(
                "the reduction has no partial results",
            ));
        }
        let shard = required(request.shard)?;
        let disk = self.disks.shards(&shard.disk)?;
        let shard = address(&shard)?;
        let pieces = request.pieces.into_iter().enumerate();
        let pieces = pieces.map(|(index, piece)| self.array_piece(index, piece, key));
        let pieces = pieces.collect::<Result<_, Status>>()?;
        let compute = Arc::clone(&self.compute);
        Ok(self.respond(async move {
            let reduced = compute.reduce(&disk, shard, reduction, pieces).await?;
            let index = |at: &usize| u32::try_from(*at).expect("below PIECES_MAX");
            let result = Some(proto::ReducedCells {
                partial: Some(reduced.partial.into()),
                skipped: reduced.skipped.iter().map(index).collect(),
                read_bytes: reduced.read_bytes,
                peer_bytes: reduced.peer_bytes,
            });
            Ok(proto::ReduceCellsResponse { result })
        }))
    }

    fn decode(
        &self,
        request: proto::DecodeCellsRequest,
        key: Option<&BodyKey>,
    ) -> Result<Response<ResponseStream<proto::DecodeCellsResponse>>, Status> {
        check_count(request.pieces.len())?;
        let pieces = request.pieces.into_iter();
        let pieces = pieces.map(|piece| self.stored_piece(piece));
        let pieces: Vec<StoredPiece> = pieces.collect::<Result<_, _>>()?;
        let (decryptor, stored_len) = decryption(key, &request.runs, total_len(&pieces))?;
        let decoding = Decoding {
            reduction: required(request.reduction)?.try_into()?,
            encoding: required(request.encoding)?.try_into()?,
            stored_len,
            decoded_len_max: request.decoded_len_max,
        };
        let compute = Arc::clone(&self.compute);
        Ok(self.respond(async move {
            let decoded = compute.decode(&decoding, &pieces, decryptor).await?;
            let result = Some(proto::DecodedCells {
                outcome: Some(match decoded.output {
                    Ok(output) => Outcome::Output(output.into()),
                    Err(error) => Outcome::Invalid(error.try_into()?),
                }),
                read_bytes: decoded.read_bytes,
                peer_bytes: decoded.peer_bytes,
            });
            Ok(proto::DecodeCellsResponse { result })
        }))
    }

    fn respond<M: Default + Send + 'static>(
        &self,
        work: impl Future<Output = Result<M, Status>> + Send + 'static,
    ) -> Response<ResponseStream<M>> {
        let tasks = self.disks.storage.tasks();
        heartbeats::respond(tasks, "compute", HEARTBEAT_INTERVAL, work)
    }

    fn array_piece(
        &self,
        index: usize,
        piece: proto::ArrayPiece,
        key: Option<&BodyKey>,
    ) -> Result<ArrayPiece, Status> {
        let range = cell_range(piece.range)?;
        let rest = piece.rest.into_iter().map(|piece| self.stored_piece(piece));
        let rest: Vec<StoredPiece> = rest.collect::<Result<_, _>>()?;
        let stored_len = range.len as u64 + total_len(&rest);
        if !rest.is_empty() && stored_len > PACKAGE_LEN as u64 {
            return Err(Status::invalid_argument(
                "only a single package may straddle cells",
            ));
        }
        let (decryptor, _) = decryption(key, piece.run.as_slice(), stored_len)?;
        Ok(ArrayPiece {
            index,
            offset: piece.offset,
            range,
            rest,
            decryptor,
        })
    }

    fn stored_piece(&self, piece: proto::StoredPiece) -> Result<StoredPiece, Status> {
        let shard = address(&required(piece.shard)?)?;
        let slot = self.disks.storage.slot(shard.disk);
        // The status must not be UNAVAILABLE, because this may not be the disk that the caller addressed.
        let disk = slot.map(|slot| slot.shards()).transpose();
        Ok(StoredPiece {
            shard,
            range: cell_range(piece.range)?,
            disk: disk.map_err(|error| Status::aborted(error.to_string()))?,
        })
    }
}

impl From<ComputeError> for Status {
    fn from(error: ComputeError) -> Self {
        match &error {
            ComputeError::Read(error) => read_status(error),
            ComputeError::Busy(_) | ComputeError::Late | ComputeError::Cell(_) => {
                Self::aborted(error.to_string())
            }
            ComputeError::Pieces(_) => Self::invalid_argument(error.to_string()),
        }
    }
}

fn address(message: &proto::ShardAddress) -> Result<ShardAddress, Status> {
    Ok(ShardAddress {
        disk: disk(&message.disk)?,
        blob: blob(&message.blob)?,
        shard: shard_index(message.shard)?,
    })
}

fn cell_range(message: Option<proto::CellRange>) -> Result<CellRange, Status> {
    let proto::CellRange { stripe, start, len } = required(message)?;
    if len == 0 || start.saturating_add(len) > CELL_LEN_MAX {
        return Err(Status::invalid_argument(
            "a range must be within a cell, and not empty",
        ));
    }
    Ok(CellRange {
        stripe,
        start: start as usize,
        len: len as usize,
    })
}

fn total_len(pieces: &[StoredPiece]) -> u64 {
    pieces.iter().map(|piece| piece.range.len as u64).sum()
}

fn body_key(bytes: &[u8]) -> Result<BodyKey, Status> {
    let bytes = bytes
        .try_into()
        .map_err(|_| Status::invalid_argument("a data key must have 32 bytes"))?;
    Ok(BodyKey::new(&DataKey::from_bytes(bytes)))
}

/// Returns the decryptor of `stored_len` bytes if they are encrypted, and the number of array bytes in them.
fn decryption(
    key: Option<&BodyKey>,
    runs: &[proto::PackageRun],
    stored_len: u64,
) -> Result<(Option<Decryptor>, u64), Status> {
    if key.is_none() && runs.is_empty() {
        return Ok((None, stored_len));
    }
    check_count(runs.len())?;
    let runs_len = runs
        .iter()
        .map(|run| run.stored_len)
        .fold(0, u64::saturating_add);
    let runs: Option<Vec<_>> = runs.iter().map(package_run).collect();
    let Some((key, runs)) = key.zip(runs).filter(|_| runs_len == stored_len) else {
        return Err(Status::invalid_argument(
            "packages need a data key, and must match the stored bytes",
        ));
    };
    let array_len = runs.iter().map(PackageRun::requested_len).sum();
    Ok((Some(Decryptor::new(key, runs)), array_len))
}

fn package_run(message: &proto::PackageRun) -> Option<PackageRun> {
    let part = message.part.try_into().ok()?;
    let index = message.first;
    let run = PackageRun {
        first: PackageId { part, index },
        stored_len: message.stored_len,
        wanted: message.start..message.end,
    };
    run.is_valid().then_some(run)
}

fn check_count(pieces: usize) -> Result<(), Status> {
    if pieces > PIECES_MAX {
        return Err(Status::invalid_argument("too many pieces"));
    }
    Ok(())
}
