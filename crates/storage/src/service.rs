//! gRPC service of the disks: converts messages to calls and errors to statuses.

mod backup;
mod compute;
mod description;
mod disks;
mod heartbeats;
mod pieces;
mod repair;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::shards::FrameCheck;
use cairn_rpc::bulk::{self, BulkServer, Messages, ReadResponses};
use cairn_rpc::bytes::{blob, disk, from_u128};
use cairn_rpc::proto::storage as proto;
use cairn_rpc::proto::storage::storage_server::StorageServer;
use cairn_rpc::server::BoxedService;
use cairn_rpc::server::MAX_MESSAGE_LEN;
use cairn_types::digest::{Selection, ShardDigest};
use cairn_types::id::{BlobId, Epoch, PlacementGroupId};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use tonic::{Request, Response, Status, Streaming};

pub use self::backup::PiecesService;
pub use self::compute::ComputeService;
pub use self::disks::DisksService;
use self::pieces::CellAssembler;
pub use self::repair::RepairService;
use crate::registry::WriteConflict;
use crate::shards::{
    CellFrames, CellSlice, OutOfService, ReadError, ShardSummary, ShardWriter, Shards, WriteError,
};
use crate::storage::Storage;

/// Protobuf messages for the pieces of the backup.
pub(crate) use cairn_rpc::proto::backup::{PieceReply, PieceRequest, piece_request::Action};

/// Maximum number of blobs in one request.
const BLOBS_MAX: usize = 65_536;

/// Maximum number of slices in one request. It equals the maximum number of cells in a shard.
const SLICES_MAX: usize = 16_384;

/// Time without a message after which a write is discarded. It is long because of slow uploads: at 10 KB/s,
/// the largest stripe (8 MiB) takes 14 minutes to arrive. If the writer's host disappears, the connection
/// fails before this timeout.
const WRITER_IDLE_TIMEOUT: Duration = Duration::from_mins(15);

/// Number of shards in one message of a list.
const PAGE_LEN: usize = 512;

/// Implementation of the gRPC service `Storage`.
#[derive(Debug, Clone)]
pub struct StorageService {
    storage: Storage,
}

impl Storage {
    /// Creates the gRPC service for these disks, with Cairn's message size limits.
    pub fn service(&self) -> BoxedService<BulkServer<StorageServer<StorageService>>> {
        let service = StorageService::new(self.clone());
        let generated = StorageServer::new(service.clone())
            .max_decoding_message_size(MAX_MESSAGE_LEN)
            .max_encoding_message_size(MAX_MESSAGE_LEN);
        let reader = service.clone();
        let shared_reader = service.clone();
        let bulk = BulkServer::new(generated)
            .with_download(bulk::READ_SHARD, move |request| {
                reader.clone().send_shard(request)
            })
            .with_exchange(
                bulk::READ_SHARDS,
                move |call: Request<Messages<proto::ReadShardRequest>>| {
                    shared_reader.clone().send_shards(call)
                },
            )
            .with_upload(bulk::WRITE_SHARD, move |messages| {
                let service = service.clone();
                async move { service.receive_shard(messages).await }
            });
        BoxedService::new(bulk)
    }
}

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Messages of a write, from either codec.
trait ShardMessages: Stream<Item = Result<proto::WriteShardRequest, Status>> + Unpin {}

impl<S: Stream<Item = Result<proto::WriteShardRequest, Status>> + Unpin> ShardMessages for S {}

impl StorageService {
    /// Creates the service for these disks.
    pub fn new(storage: Storage) -> Self {
        Self { storage }
    }

    async fn receive_shard(
        &self,
        mut messages: impl ShardMessages,
    ) -> Result<proto::WriteShardResponse, Status> {
        use proto::write_shard_request::Message;
        let admitted = self.storage.intake().admit();
        let _admitted = admitted.ok_or_else(|| Status::unavailable("the node is stopping"))?;
        let Message::Header(header) = next(&mut messages).await? else {
            return Err(Status::invalid_argument(
                "the first message must be a header",
            ));
        };
        let shards = self.shards(&header.disk)?;
        let mut writer = begin(&shards, &header)?;
        let is_client = !blob(&header.blob)?.is_probe();
        let mut assembler = CellAssembler::default();
        loop {
            let piece = match next(&mut messages).await? {
                Message::Cell(piece) => piece,
                Message::End(_) if assembler.has_partial_cell() => {
                    return Err(Status::invalid_argument("the last cell is incomplete"));
                }
                Message::End(_) => break,
                Message::Header(_) => {
                    return Err(Status::invalid_argument(
                        "only the first message may be a header",
                    ));
                }
            };
            if piece.rest_len > 0 && !assembler.has_partial_cell() {
                let room = writer.await_room().await;
                room.map_err(|error| write_status(&error))?;
            }
            let Some(cell) = assembler.add(piece)? else {
                continue;
            };
            if is_client {
                shards.record_client_use();
            }
            writer
                .write_cell(cell.stripe, cell.data, cell.frame_hashes)
                .await
                .map_err(|error| write_status(&error))?;
            if cell.is_followed {
                let sent = writer.send_held_cell().await;
                sent.map_err(|error| write_status(&error))?;
            }
        }
        let root = writer
            .finish()
            .await
            .map_err(|error| write_status(&error))?;
        Ok(proto::WriteShardResponse {
            root: Bytes::copy_from_slice(&root),
        })
    }

    /// Serves `ReadShard` for callers that bypass the generated server.
    ///
    /// # Errors
    /// The request is invalid, or the disk cannot find the shard.
    pub async fn send_shard(
        self,
        request: proto::ReadShardRequest,
    ) -> Result<ResponseStream<proto::ReadShardResponse>, Status> {
        let reading = proto::storage_server::Storage::read_shard(&self, Request::new(request));
        reading.await.map(Response::into_inner)
    }

    /// Returns the data of a request's only slice if it is in the page cache. Does not block.
    pub fn read_cached(&self, request: &proto::ReadShardRequest) -> Option<Bytes> {
        let [slice] = request.slices.as_slice() else {
            return None;
        };
        let shards = self.shards(&request.disk).ok()?;
        let blob = blob(&request.blob).ok()?;
        let shard = shard_index(request.shard).ok()?;
        let frames = shards.read_cached(blob, shard, cell_slice(*slice), frame_check(request))?;
        Some(frames.data)
    }

    fn send_shards<Q>(self, call: Request<Q>) -> ReadResponses
    where
        Q: Stream<Item = Result<proto::ReadShardRequest, Status>> + Send + 'static,
    {
        bulk::serve_reads(call, move |request| self.clone().send_shard(request))
    }

    fn shards(&self, id: &[u8]) -> Result<Arc<Shards>, Status> {
        let id = disk(id)?;
        let slot = self.storage.slot(id);
        let slot = slot.ok_or_else(|| {
            Status::unavailable("the disk does not belong to this node, or has not responded yet")
        })?;
        slot.shards().map_err(|error| out_of_service_status(&error))
    }
}

#[tonic::async_trait]
impl proto::storage_server::Storage for StorageService {
    type ReadShardStream = ResponseStream<proto::ReadShardResponse>;
    type ReadShardsStream = ReadResponses;
    type ListBlobsStream = ResponseStream<proto::ListBlobsResponse>;

    /// Required by the trait. `Storage::service` sends these calls through the bulk codec instead.
    async fn write_shard(
        &self,
        request: Request<Streaming<proto::WriteShardRequest>>,
    ) -> Result<Response<proto::WriteShardResponse>, Status> {
        self.receive_shard(request.into_inner())
            .await
            .map(Response::new)
    }

    async fn read_shard(
        &self,
        request: Request<proto::ReadShardRequest>,
    ) -> Result<Response<Self::ReadShardStream>, Status> {
        let request = request.into_inner();
        let shards = self.shards(&request.disk)?;
        let blob = blob(&request.blob)?;
        let shard = shard_index(request.shard)?;
        if request.slices.len() > SLICES_MAX {
            return Err(Status::invalid_argument("too many slices"));
        }
        let check = frame_check(&request);
        let mut slices = request.slices.into_iter().map(cell_slice);
        if blob.is_probe() {
            let answers =
                slices.map(move |slice| read_response(shards.read_probe((blob, shard), slice)));
            return Ok(Response::new(Box::pin(stream::iter(answers))));
        }
        if slices.len() == 1
            && let Some(slice) = slices.next()
        {
            let reading = shards.locate_and_read(blob, shard, slice, check);
            let (read, pause) = if let Some(percent) = request.share_percent {
                // Boxed because clients' reads do not need a second copy of the future.
                Box::pin(shards.paced(repair::share(percent)?, reading)).await
            } else {
                shards.record_client_use();
                (reading.await, Duration::ZERO)
            };
            let answer = read_response(read.map_err(|error| read_status(&error))?);
            let answer = answer.map(|answer| proto::ReadShardResponse {
                pause_us: u32::try_from(pause.as_micros()).unwrap_or(u32::MAX),
                ..answer
            });
            return Ok(Response::new(Box::pin(stream::iter([answer]))));
        }
        let answers = shards.read_slices(blob, shard, slices.collect(), check);
        let answers = answers.map(read_response);
        Ok(Response::new(Box::pin(answers)))
    }

    /// Required by the trait, like `write_shard`.
    async fn read_shards(
        &self,
        call: Request<Streaming<proto::ReadShardRequest>>,
    ) -> Result<Response<ReadResponses>, Status> {
        Ok(Response::new(self.clone().send_shards(call)))
    }

    async fn remove_blobs(
        &self,
        request: Request<proto::RemoveBlobsRequest>,
    ) -> Result<Response<proto::RemoveBlobsResponse>, Status> {
        let request = request.into_inner();
        let shards = self.shards(&request.disk)?;
        let removed = shards.remove_for_good(blobs(&request.blobs)?).await;
        removed.map_err(|error| write_status(&error))?;
        Ok(Response::new(proto::RemoveBlobsResponse {}))
    }

    async fn pin_blobs(
        &self,
        request: Request<proto::PinBlobsRequest>,
    ) -> Result<Response<proto::PinBlobsResponse>, Status> {
        let request = request.into_inner();
        let lease = Duration::from_millis(u64::from(request.lease_ms));
        self.shards(&request.disk)?
            .pin(&blobs(&request.blobs)?, lease)
            .map_err(|error| write_status(&error))?;
        Ok(Response::new(proto::PinBlobsResponse {}))
    }

    async fn list_blobs(
        &self,
        request: Request<proto::ListBlobsRequest>,
    ) -> Result<Response<Self::ListBlobsStream>, Status> {
        let request = request.into_inner();
        let shards = self.shards(&request.disk)?;
        let after = if request.after.is_empty() {
            None
        } else {
            Some((blob(&request.after)?, u8::MAX))
        };
        let group = request
            .by_placement_group
            .then(|| PlacementGroupId::new(request.placement_group));
        let pages = stream::try_unfold(Some(after), move |state| {
            let shards = Arc::clone(&shards);
            let skipped = request.skipped_groups.clone();
            async move {
                let Some(after) = state else {
                    return Ok(None);
                };
                let page = if skipped.is_empty() {
                    shards.list(after, group, PAGE_LEN).await
                } else {
                    shards.list_outside(after, &skipped, PAGE_LEN).await
                };
                let page = page.map_err(|error| out_of_service_status(&error))?;
                let Some(last) = page.last().map(|last| (last.blob, last.shard)) else {
                    return Ok(None);
                };
                let next = (page.len() == PAGE_LEN).then_some(Some(last));
                let shards = page.iter().map(summary).collect();
                Ok(Some((proto::ListBlobsResponse { shards }, next)))
            }
        });
        Ok(Response::new(Box::pin(pages)))
    }

    async fn digest_shards(
        &self,
        request: Request<proto::DigestShardsRequest>,
    ) -> Result<Response<proto::DigestShardsResponse>, Status> {
        let request = request.into_inner();
        let shards = self.shards(&request.disk)?;
        let mut selections = Vec::new();
        for selection in &request.selections {
            selections.push(Selection {
                recent_from: blob(&selection.recent_from)?,
                recent: blobs(&selection.recent)?,
                ignored: blobs(&selection.ignored)?,
            });
        }
        let digests = shards
            .digests(shard_index(request.shard)?, selections)
            .await;
        let digests = digests.map_err(|error| out_of_service_status(&error))?;
        let encode = |digest: ShardDigest| proto::digest_shards_response::Digest {
            sum: from_u128(digest.sum),
            surplus: digest
                .surplus
                .iter()
                .map(|id| from_u128(id.get()))
                .collect(),
            has_other_shards: digest.has_other_shards,
        };
        let digests = digests
            .into_iter()
            .map(|one| one.map_or_default(encode))
            .collect();
        Ok(Response::new(proto::DigestShardsResponse { digests }))
    }

    async fn advance_epoch(
        &self,
        request: Request<proto::AdvanceEpochRequest>,
    ) -> Result<Response<proto::AdvanceEpochResponse>, Status> {
        let request = request.into_inner();
        let group = PlacementGroupId::new(request.placement_group);
        let open_writes = self
            .shards(&request.disk)?
            .fence(group, Epoch::new(request.epoch))
            .await
            .map_err(|error| write_status(&error))?;
        Ok(Response::new(proto::AdvanceEpochResponse { open_writes }))
    }

    async fn describe(
        &self,
        _request: Request<proto::DescribeRequest>,
    ) -> Result<Response<proto::DescribeResponse>, Status> {
        let disks = self.storage.describe().await;
        let read_grace_ms = u64::try_from(self.storage.read_grace().as_millis());
        Ok(Response::new(proto::DescribeResponse {
            disks,
            read_grace_ms: read_grace_ms.unwrap_or(u64::MAX),
            is_stopping: self.storage.intake().is_stopping(),
            shared_disks: self.storage.shared_disks(),
        }))
    }
}

/// Returns the next message of a write. Reaching the end of the stream is an error. A writer must finish with
/// an explicit end message, because a cancelled stream cannot be distinguished from one that ended normally.
async fn next(
    messages: &mut impl ShardMessages,
) -> Result<proto::write_shard_request::Message, Status> {
    let message = tokio::time::timeout(WRITER_IDLE_TIMEOUT, messages.try_next())
        .await
        .map_err(|_| Status::aborted("timed out waiting for the next message"))??
        .ok_or_else(|| Status::aborted("the stream ended without an end message"))?;
    message
        .message
        .ok_or_else(|| Status::invalid_argument("the message is empty"))
}

fn begin(shards: &Arc<Shards>, header: &proto::ShardHeader) -> Result<ShardWriter, Status> {
    let blob = blob(&header.blob)?;
    let shard = shard_index(header.shard)?;
    shards
        .begin(blob, shard, Epoch::new(header.epoch))
        .map_err(|error| write_status(&error))
}

fn read_response(read: Result<CellFrames, ReadError>) -> Result<proto::ReadShardResponse, Status> {
    let frames = read.map_err(|error| read_status(&error))?;
    Ok(proto::ReadShardResponse {
        stripe: frames.stripe,
        first_frame: frames.first_frame,
        data: frames.data,
        frame_hashes: frames.hashes,
        cell_len: frames.cell_len,
        pause_us: 0,
    })
}

fn summary(shard: &ShardSummary) -> proto::ShardSummary {
    proto::ShardSummary {
        blob: from_u128(shard.blob.get()),
        shard: u32::from(shard.shard),
        stripe_count: shard.stripe_count,
        stored_bytes: shard.stored_bytes,
        root: Bytes::copy_from_slice(&shard.root),
        removed: shard.removed,
        damaged_stripes: shard.damaged_stripes.clone(),
    }
}

fn blobs(ids: &[Bytes]) -> Result<Vec<BlobId>, Status> {
    if ids.len() > BLOBS_MAX {
        return Err(Status::invalid_argument("too many blobs"));
    }
    ids.iter().map(|id| blob(id)).collect()
}

fn required<T>(field: Option<T>) -> Result<T, Status> {
    field.ok_or_else(|| Status::invalid_argument("a required field is missing"))
}

fn shard_index(shard: u32) -> Result<u8, Status> {
    u8::try_from(shard).map_err(|_| Status::invalid_argument("shard index must be below 256"))
}

const fn cell_slice(slice: proto::CellSlice) -> CellSlice {
    CellSlice {
        stripe: slice.stripe,
        first_frame: slice.first_frame,
        frame_count: slice.frame_count,
    }
}

const fn frame_check(request: &proto::ReadShardRequest) -> FrameCheck {
    if request.verifies_tags {
        FrameCheck::Tags
    } else {
        FrameCheck::Hashes
    }
}

fn out_of_service_status(error: &OutOfService) -> Status {
    Status::unavailable(error.to_string())
}

fn write_status(error: &WriteError) -> Status {
    let text = error.to_string();
    match error {
        WriteError::Conflict(WriteConflict::StaleEpoch { .. } | WriteConflict::BlobRemoved) => {
            Status::failed_precondition(text)
        }
        WriteError::Conflict(WriteConflict::DifferentContent) => Status::already_exists(text),
        WriteError::Conflict(WriteConflict::UnknownAttempt) => Status::aborted(text),
        WriteError::Conflict(WriteConflict::WrongRoot)
        | WriteError::Damaged { .. }
        | WriteError::Invalid(_) => Status::invalid_argument(text),
        WriteError::Full => Status::resource_exhausted(text),
        WriteError::OutOfService(_) => Status::unavailable(text),
    }
}

fn read_status(error: &ReadError) -> Status {
    let text = error.to_string();
    match error {
        ReadError::Missing => Status::not_found(text),
        ReadError::Damaged { .. } => Status::data_loss(text),
        ReadError::OutOfRange => Status::invalid_argument(text),
        ReadError::OutOfService(_) => Status::unavailable(text),
    }
}
