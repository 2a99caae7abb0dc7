//! gRPC service `Repair` for metadata nodes, and the reads that rebuilds on other nodes make.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::shards::{
    BATCH_LEN_MAX, BATCH_SHARDS_MAX, Rebuilt, RequestedCell, RootedShard, SOURCE_CELLS_LEN_MAX,
    SourceCell,
};
use cairn_erasure::CELL_LEN_MAX;
use cairn_erasure::codec::REED_SOLOMON;
use cairn_erasure::geometry::STRIPES_MAX;
use cairn_rpc::bytes::{blob, disk, from_u128, to_u128};
use cairn_rpc::proto::storage as proto;
use cairn_rpc::proto::storage::repair_server::RepairServer;
use cairn_rpc::server::BoxedService;
use cairn_types::cluster::Profile;
use cairn_types::id::{Epoch, PlacementGroupId};
use tonic::{Request, Response, Status};

use super::heartbeats::respond;
use super::{
    BLOBS_MAX, ResponseStream, StorageService, out_of_service_status, read_status, required,
    shard_index, write_status,
};
use crate::repair::{DiskAccess, Order, RebuildError, Repair, Source};
use crate::shards::FULL_SHARE;
use crate::storage::Storage;

/// Interval of the empty messages that precede a result.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of sources of one rebuild.
const SOURCES_MAX: usize = 256;

/// Implementation of the gRPC service `Repair`.
#[derive(Debug, Clone)]
pub struct RepairService {
    disks: StorageService,
    repair: Arc<Repair>,
}

impl Storage {
    /// Creates the gRPC service that rebuilds shards on these disks, and drops placement groups from them.
    pub fn repair_service(&self, repair: Repair) -> BoxedService<RepairServer<RepairService>> {
        BoxedService::new(RepairServer::new(RepairService {
            disks: StorageService::new(self.clone()),
            repair: Arc::new(repair),
        }))
    }
}

#[tonic::async_trait]
impl proto::repair_server::Repair for RepairService {
    type RebuildShardStream = ResponseStream<proto::RebuildShardResponse>;
    type RebuildShardsStream = ResponseStream<proto::RebuildShardsResponse>;
    type DropMisplacedShardsStream = ResponseStream<proto::DropPlacementGroupResponse>;
    type DropPlacementGroupStream = ResponseStream<proto::DropPlacementGroupResponse>;

    async fn rebuild_shard(
        &self,
        request: Request<proto::RebuildShardRequest>,
    ) -> Result<Response<Self::RebuildShardStream>, Status> {
        let (order, sources) = self.accept(request.get_ref())?;
        let repair = Arc::clone(&self.repair);
        let work = async move {
            let result = Some(rebuilt_message(repair.rebuild(&order, sources).await?));
            Ok(proto::RebuildShardResponse { result })
        };
        let tasks = self.disks.storage.tasks();
        Ok(respond(tasks, "rebuild", HEARTBEAT_INTERVAL, work))
    }

    async fn rebuild_shards(
        &self,
        request: Request<proto::RebuildShardsRequest>,
    ) -> Result<Response<Self::RebuildShardsStream>, Status> {
        let accepted = request.get_ref().shards.iter().map(|one| self.accept(one));
        let (orders, sources): (Vec<Order>, Vec<_>) = accepted.collect::<Result<_, _>>()?;
        let disk = Arc::clone(&required(orders.first())?.disk);
        let fits = |order: &Order| {
            Arc::ptr_eq(&order.disk, &disk) && order.stripe_count == 1 && !order.blob.is_probe()
        };
        if orders.len() > BATCH_SHARDS_MAX
            || !orders.iter().all(fits)
            || orders.iter().map(Order::stripe_len).sum::<usize>() > BATCH_LEN_MAX
        {
            return Err(Status::invalid_argument(
                "the shards do not fit into one batch",
            ));
        }
        let tasks = self.disks.storage.tasks();
        let repair = Arc::clone(&self.repair);
        let read_tasks = tasks.clone();
        let work = async move {
            let results = repair
                .rebuild_batch(&disk, &orders, sources, &read_tasks)
                .await?;
            let outcomes = results.into_iter().map(outcome_message).collect();
            Ok(proto::RebuildShardsResponse { outcomes })
        };
        Ok(respond(tasks, "rebuild", HEARTBEAT_INTERVAL, work))
    }

    async fn list_damaged(
        &self,
        request: Request<proto::ListDamagedRequest>,
    ) -> Result<Response<proto::ListDamagedResponse>, Status> {
        let shards = self.disks.shards(&request.get_ref().disk)?;
        let damaged = shards.damaged_shards().await;
        let damaged = damaged.map_err(|error| out_of_service_status(&error))?;
        let shards = damaged.into_iter().take(BLOBS_MAX);
        let shards = shards.map(|(blob, shard)| proto::DamagedShard {
            blob: from_u128(blob.get()),
            shard: shard.into(),
        });
        Ok(Response::new(proto::ListDamagedResponse {
            shards: shards.collect(),
        }))
    }

    async fn drop_placement_group(
        &self,
        request: Request<proto::DropPlacementGroupRequest>,
    ) -> Result<Response<Self::DropPlacementGroupStream>, Status> {
        let request = request.into_inner();
        self.start_drop(&request.disk, request.placement_group, request.epoch, None)
    }

    async fn drop_misplaced_shards(
        &self,
        request: Request<proto::DropMisplacedShardsRequest>,
    ) -> Result<Response<Self::DropMisplacedShardsStream>, Status> {
        let request = request.into_inner();
        let own_shard = shard_index(request.own_shard)?;
        self.start_drop(
            &request.disk,
            request.placement_group,
            request.epoch,
            Some(own_shard),
        )
    }
}

impl RepairService {
    fn start_drop(
        &self,
        disk: &[u8],
        group: u32,
        epoch: u64,
        own_shard: Option<u8>,
    ) -> Result<Response<ResponseStream<proto::DropPlacementGroupResponse>>, Status> {
        let shards = self.disks.shards(disk)?;
        let group = PlacementGroupId::new(group);
        let epoch = Epoch::new(epoch);
        let tasks = self.disks.storage.tasks();
        let step_tasks = tasks.clone();
        let work = async move {
            let dropping = shards.drop_group(group, epoch, own_shard, &step_tasks);
            let shard_count = dropping.await.map_err(|error| write_status(&error))?;
            Ok(proto::DropPlacementGroupResponse {
                shard_count: Some(shard_count),
            })
        };
        Ok(respond(tasks, "drop", HEARTBEAT_INTERVAL, work))
    }

    fn accept(&self, request: &proto::RebuildShardRequest) -> Result<(Order, Vec<Source>), Status> {
        // A rebuild does not count as a write in flight: a stop must not wait for a throttled one.
        if self.disks.storage.intake().is_stopping() {
            return Err(Status::unavailable("the node is stopping"));
        }
        let order = self.order(request)?;
        let sources = request.sources.iter();
        let sources = sources.map(|source| self.source(&order, source));
        let sources = sources.collect::<Result<_, _>>()?;
        Ok((order, sources))
    }

    fn order(&self, request: &proto::RebuildShardRequest) -> Result<Order, Status> {
        let message = required(request.target.as_ref())?;
        let target = rooted_shard(message)?;
        let profile = request.coding.as_ref().map(profile).transpose()?;
        let width = profile.map_or(0, Profile::width);
        let shards: Vec<u8> = match &request.coding {
            Some(coding) if !coding.narrow_shards.is_empty() => coding.narrow_shards.to_vec(),
            _ => (0..=u8::MAX).take(width).collect(),
        };
        let is_valid = (1..=STRIPES_MAX).contains(&request.stripe_count)
            && request.sources.len() <= SOURCES_MAX
            && shards.len() == width
            && (profile.is_none() || shards.contains(&target.shard));
        if !is_valid {
            return Err(Status::invalid_argument(
                "the shard index, or the number of stripes or sources, is out of range",
            ));
        }
        Ok(Order {
            disk: self.disks.shards(&message.disk)?,
            blob: blob(&request.blob)?,
            target,
            epoch: Epoch::new(request.epoch),
            stripe_count: request.stripe_count,
            cell_len: request.cell_len.min(CELL_LEN_MAX) as usize,
            profile,
            shards,
            is_urgent: request.is_urgent,
        })
    }

    fn source(&self, order: &Order, message: &proto::RootedShard) -> Result<Source, Status> {
        let shard = rooted_shard(message)?;
        let is_valid = match order.profile {
            Some(_) => order.cell_of(shard.shard).is_some(),
            None => shard.shard == order.target.shard,
        };
        if !is_valid {
            return Err(Status::invalid_argument(
                "the shard index of a source is out of range",
            ));
        }
        let access = match self
            .disks
            .storage
            .slot(shard.disk)
            .map(|slot| slot.shards())
        {
            Some(Ok(shards)) => DiskAccess::Local(shards),
            Some(Err(error)) => DiskAccess::Closed(error.to_string()),
            None => DiskAccess::Remote,
        };
        Ok(Source { shard, access })
    }
}

impl StorageService {
    /// Serves `PeerReads.ReadSourceCell`.
    pub(super) async fn read_for_rebuild(
        &self,
        request: proto::ReadSourceCellRequest,
    ) -> Result<proto::ReadSourceCellResponse, Status> {
        let message = required(request.source)?;
        let shards = self.shards(&message.disk)?;
        let source = rooted_shard(&message)?;
        let blob = blob(&request.blob)?;
        let share_percent = share(request.share_percent)?;
        let reading = shards.read_source(blob, source.shard, source.root, request.stripe);
        let (frames, pause) = shards.paced(share_percent, reading).await;
        let frames = frames.map_err(|error| read_status(&error))?;
        Ok(cell_message(SourceCell {
            data: frames.data,
            frame_hashes: frames.hashes,
            pause,
        }))
    }

    /// Serves `PeerReads.ReadSourceCells`.
    pub(super) fn read_for_batch(
        &self,
        request: &proto::ReadSourceCellsRequest,
    ) -> Result<Response<ResponseStream<proto::ReadSourceCellsResponse>>, Status> {
        let shards = self.shards(&request.disk)?;
        let share_percent = share(request.share_percent)?;
        let cells = request.cells.iter().map(requested_cell);
        let cells: Vec<RequestedCell> = cells.collect::<Result<_, _>>()?;
        if !(1..=BATCH_SHARDS_MAX).contains(&cells.len())
            || cells.iter().map(|cell| cell.cell_len).sum::<usize>() > SOURCE_CELLS_LEN_MAX
        {
            return Err(Status::invalid_argument(
                "the cells do not fit into one batch",
            ));
        }
        let tasks = self.storage.tasks();
        let read_tasks = tasks.clone();
        let work = async move {
            let cells = shards.read_batch(cells, share_percent, &read_tasks).await;
            let cells = cells.map_err(|error| out_of_service_status(&error))?;
            let cells = cells.into_iter().map(cell_message).collect();
            Ok(proto::ReadSourceCellsResponse { cells })
        };
        Ok(respond(tasks, "read sources", HEARTBEAT_INTERVAL, work))
    }
}

impl From<RebuildError> for Status {
    fn from(error: RebuildError) -> Self {
        match &error {
            RebuildError::TooFewCells(_) | RebuildError::WrongRoot => {
                Self::data_loss(error.to_string())
            }
            // The status must not be UNAVAILABLE, which would blame the target disk for its sources.
            RebuildError::Unreachable { .. } | RebuildError::Stalled => {
                Self::aborted(error.to_string())
            }
            RebuildError::Write(error) => write_status(error),
        }
    }
}

fn rebuilt_message(rebuilt: Rebuilt) -> proto::RebuiltShard {
    proto::RebuiltShard {
        read_bytes: rebuilt.read_bytes,
        written_bytes: rebuilt.written_bytes,
    }
}

fn outcome_message(result: Result<Rebuilt, RebuildError>) -> proto::ShardOutcome {
    let mut outcome = proto::ShardOutcome::default();
    match result.map_err(Status::from) {
        Ok(rebuilt) => outcome.result = Some(rebuilt_message(rebuilt)),
        Err(status) => {
            outcome.code = status.code().into();
            outcome.reason = status.message().into();
        }
    }
    outcome
}

fn cell_message(cell: SourceCell) -> proto::ReadSourceCellResponse {
    proto::ReadSourceCellResponse {
        data: cell.data,
        frame_hashes: cell.frame_hashes,
        pause_us: u32::try_from(cell.pause.as_micros()).unwrap_or(u32::MAX),
    }
}

pub(super) fn share(percent: u32) -> Result<u8, Status> {
    let percent = u8::try_from(percent).ok();
    percent
        .filter(|share| (1..=FULL_SHARE).contains(share))
        .ok_or_else(|| Status::invalid_argument("the share must be 1 to 100"))
}

fn requested_cell(message: &proto::RequestedCell) -> Result<RequestedCell, Status> {
    Ok(RequestedCell {
        blob: blob(&message.blob)?,
        shard: shard_index(message.shard)?,
        root: to_u128("root", &message.root)?.to_be_bytes(),
        cell_len: message.cell_len.min(CELL_LEN_MAX) as usize,
    })
}

fn rooted_shard(message: &proto::RootedShard) -> Result<RootedShard, Status> {
    Ok(RootedShard {
        disk: disk(&message.disk)?,
        shard: shard_index(message.shard)?,
        root: to_u128("root", &message.root)?.to_be_bytes(),
    })
}

fn profile(coding: &proto::Coding) -> Result<Profile, Status> {
    let counts = u8::try_from(coding.k).ok().zip(u8::try_from(coding.m).ok());
    counts
        .filter(|_| coding.erasure_code == u32::from(REED_SOLOMON))
        .and_then(|(k, m)| Profile::of_blob(k, m).ok())
        .ok_or_else(|| Status::invalid_argument("unknown erasure code or profile"))
}
