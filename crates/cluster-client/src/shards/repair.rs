//! Requests that make a storage node rebuild, copy and drop shards. Only metadata nodes may send them, except
//! for the reads of source cells.
//!
//! A rebuild can fail because of its sources. So a failure counts against the disk's health only if the disk
//! is full, or if the disk or its node is unavailable.

use std::time::Duration;

use bytes::Bytes;
use cairn_rpc::proto::storage as proto;
use cairn_rpc::proto::storage::peer_reads_client::PeerReadsClient;
use cairn_rpc::proto::storage::repair_client::RepairClient;
use cairn_types::id::{BlobId, DiskId, Epoch, PlacementGroupId};
use cairn_types::object::Extent;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use tonic::{Code, Response, Status, Streaming};

use super::{
    SMALL_REQUEST_TIMEOUT, ShardClient, ShardError, ShardErrorKind, ShardSummary, blob_bytes,
    id_bytes, small_request,
};

/// Time without a message after which a node counts as stalled. A working node sends one per second.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of shards in a batch.
pub const BATCH_SHARDS_MAX: usize = 512;

/// Maximum sum of [`batch_len`] over a batch.
pub const BATCH_LEN_MAX: usize = 48 << 20;

/// Maximum length in bytes of the cells of one `read_source_cells`, so that the reply fits into a message.
pub const SOURCE_CELLS_LEN_MAX: usize = 3 << 20;

/// Number of calls at the same time if a node takes no batch. They share their syncs.
const SINGLE_CALLS: usize = 8;

/// Order to restore one shard of a committed blob.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rebuild {
    /// Disk that is to hold the shard.
    pub disk: DiskId,
    /// Epoch of the placement group in the caller's topology.
    pub epoch: Epoch,
    /// Blob as it was committed.
    pub extent: Extent,
    /// Number of the shard in the blob, from 0.
    pub shard: u8,
    /// Shard numbers and disks to read from, by preference; at most 256. A source with the number `shard` is
    /// copied. Intact cells on `disk` itself are used without an entry.
    pub sources: Vec<(u8, DiskId)>,
    /// Whether the blob has no redundancy left, so that the work is not throttled.
    pub is_urgent: bool,
}

/// Bytes of cells that a rebuild or copy has transferred. Both are 0 if the disk already had the shard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rebuilt {
    /// Bytes read from all sources.
    pub read_bytes: u64,
    /// Bytes written to the target.
    pub written_bytes: u64,
}

/// Location of a shard of some blob, with the root that the shard must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RootedShard {
    /// Disk of the shard.
    pub disk: DiskId,
    /// Number of the shard in the blob, from 0.
    pub shard: u8,
    /// Hash of all frame hashes.
    pub root: [u8; 16],
}

/// Cell of the first stripe of a shard, which a rebuild needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestedCell {
    /// Blob of the shard.
    pub blob: BlobId,
    /// Number of the shard in the blob, from 0.
    pub shard: u8,
    /// Root that the shard must have.
    pub root: [u8; 16],
    /// Upper limit of the cell's length in bytes.
    pub cell_len: usize,
}

/// Whole cell that was read for a rebuild.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceCell {
    /// Content of the cell.
    pub data: Bytes,
    /// Stored hashes of the cell's frames, 16 bytes each.
    pub frame_hashes: Bytes,
    /// Time that the rebuild must wait before it continues, so that repair keeps its share of the disk.
    pub pause: Duration,
}

impl ShardClient {
    /// Makes `rebuild.disk` hold the shard with the committed root. Durable when this returns. Replaces a
    /// damaged or different shard, and does nothing if the disk has the shard without known damage.
    ///
    /// The node reads `k` cells for each cell that it cannot copy. The call waits for as long as the node
    /// shows that it is alive; dropping the future stops the node's work.
    ///
    /// # Errors
    /// `Damaged` if the sources have too few intact cells or give another root; `Unknown` if a needed source
    /// or the node does not reply; `Stale`, `Full` and `Unavailable` as for a write.
    pub fn rebuild_shard<'a>(
        &'a self,
        rebuild: &'a Rebuild,
    ) -> BoxFuture<'a, Result<Rebuilt, ShardError>> {
        Box::pin(async move {
            let request = rebuild_request(rebuild).ok_or_else(|| ShardError {
                disk: rebuild.disk,
                kind: ShardErrorKind::Malformed,
                reason: "the extent is invalid, or has no such shard".to_owned(),
            })?;
            self.send_rebuild(rebuild.disk, request).await
        })
    }

    /// Like `rebuild_shard` for each order. Orders for one disk that fit into a batch take one call, one sweep of
    /// each source and one sync. Other orders are sent one by one.
    pub fn rebuild_shards<'a>(
        &'a self,
        orders: &'a [Rebuild],
    ) -> BoxFuture<'a, Vec<Result<Rebuilt, ShardError>>> {
        Box::pin(async move {
            if let [first, _, ..] = orders
                && let Some(shards) = orders.iter().map(rebuild_request).collect()
            {
                match self.send_batch(first.disk, shards).await {
                    Ok(outcomes) => return outcomes,
                    Err(error) if error.kind == ShardErrorKind::Malformed => {}
                    Err(error) => return vec![Err(error); orders.len()],
                }
            }
            let calls: Vec<_> = orders.iter().map(|one| self.rebuild_shard(one)).collect();
            let mut calls = stream::iter(calls).buffered(SINGLE_CALLS);
            let mut outcomes = Vec::new();
            while let Some(outcome) = calls.next().await {
                // Each further call to a silent node would wait for its timeout.
                if matches!(&outcome, Err(error) if *error == ShardError::late(error.disk)) {
                    outcomes.resize(orders.len(), outcome);
                    break;
                }
                outcomes.push(outcome);
            }
            outcomes
        })
    }

    /// Copies a shard that `from` has listed to `disk`, verified against the listed root. For blobs that are
    /// not committed yet. Does nothing if `disk` has a live shard with another root.
    ///
    /// # Errors
    /// See `rebuild_shard`. The kind is also `Damaged` if `from` no longer has the shard.
    pub fn copy_shard<'a>(
        &'a self,
        disk: DiskId,
        epoch: Epoch,
        from: DiskId,
        summary: &'a ShardSummary,
    ) -> BoxFuture<'a, Result<Rebuilt, ShardError>> {
        Box::pin(async move {
            let shard = summary.shard;
            let root = summary.root;
            let on = |disk| shard_message(RootedShard { disk, shard, root });
            let request = proto::RebuildShardRequest {
                blob: blob_bytes(&summary.blob),
                target: Some(on(disk)),
                epoch: epoch.get(),
                stripe_count: summary.stripe_count,
                cell_len: u32::try_from(summary.stored_bytes).unwrap_or(u32::MAX),
                coding: None,
                sources: vec![on(from)],
                is_urgent: false,
            };
            self.send_rebuild(disk, request).await
        })
    }

    /// Lists the live shards of a disk that have damaged or missing cells: the first 65,536, each as blob and
    /// shard number.
    ///
    /// # Errors
    /// When the disk did not reply.
    pub fn list_damaged(
        &self,
        disk: DiskId,
    ) -> BoxFuture<'_, Result<Vec<(BlobId, u8)>, ShardError>> {
        Box::pin(async move {
            let (channel, caller) = self.route_to(disk)?;
            let request = small_request(proto::ListDamagedRequest {
                disk: id_bytes(disk),
            });
            let mut stub = RepairClient::with_interceptor(channel, caller);
            let reply = self.record_reply(disk, stub.list_damaged(request).await)?;
            let shards = reply.shards.iter().map(|message| {
                let blob = cairn_rpc::bytes::blob(&message.blob).ok()?;
                Some((blob, u8::try_from(message.shard).ok()?))
            });
            let shards: Option<Vec<_>> = shards.collect();
            shards.ok_or_else(|| ShardError::malformed(disk, "invalid entry in the list of damage"))
        })
    }

    /// Tombstones the shards of a placement group on a disk that is neither a member nor a source at `epoch`.
    /// Keeps shards that were written with a later epoch. Returns the number of removed shards. Durable when
    /// this returns.
    ///
    /// # Errors
    /// `Stale` if `advance_epoch` has set a later epoch: no shard is removed after that call has returned.
    pub fn drop_placement_group(
        &self,
        disk: DiskId,
        group: PlacementGroupId,
        epoch: Epoch,
    ) -> BoxFuture<'_, Result<u64, ShardError>> {
        Box::pin(async move {
            let (channel, caller) = self.route_to(disk)?;
            let mut stub = RepairClient::with_interceptor(channel, caller);
            let call = stub.drop_placement_group(proto::DropPlacementGroupRequest {
                disk: id_bytes(disk),
                placement_group: group.get(),
                epoch: epoch.get(),
            });
            self.await_repair(disk, call, |message| message.shard_count)
                .await
        })
    }

    /// Like `drop_placement_group`, for the disk that is the member for `own_shard` at `epoch`. Removes only the
    /// shards with other numbers. A crash of the disk's node may bring them back.
    ///
    /// # Errors
    /// As for `drop_placement_group`.
    pub fn drop_misplaced_shards(
        &self,
        disk: DiskId,
        group: PlacementGroupId,
        epoch: Epoch,
        own_shard: u8,
    ) -> BoxFuture<'_, Result<u64, ShardError>> {
        Box::pin(async move {
            let (channel, caller) = self.route_to(disk)?;
            let mut stub = RepairClient::with_interceptor(channel, caller);
            let call = stub.drop_misplaced_shards(proto::DropMisplacedShardsRequest {
                disk: id_bytes(disk),
                placement_group: group.get(),
                epoch: epoch.get(),
                own_shard: own_shard.into(),
            });
            self.await_repair(disk, call, |message| message.shard_count)
                .await
        })
    }

    /// Reads a whole cell on behalf of a storage node that rebuilds a shard. The cell is not verified yet.
    /// `share_percent` is the share of the disk's time that repair may take while clients use the disk.
    ///
    /// # Errors
    /// When the disk does not return the cell in time; `Missing` if its shard has another root.
    pub fn read_source_cell(
        &self,
        blob: BlobId,
        source: RootedShard,
        stripe: u32,
        share_percent: u8,
    ) -> BoxFuture<'_, Result<SourceCell, ShardError>> {
        Box::pin(async move {
            let disk = source.disk;
            let (channel, caller) = self.route_to(disk)?;
            let mut stub = PeerReadsClient::with_interceptor(channel, caller);
            let call = stub.read_source_cell(proto::ReadSourceCellRequest {
                blob: blob_bytes(&blob),
                source: Some(shard_message(source)),
                stripe,
                share_percent: share_percent.into(),
            });
            let Ok(reply) = tokio::time::timeout(SMALL_REQUEST_TIMEOUT, call).await else {
                self.health.record_failure(disk);
                return Err(ShardError::late(disk));
            };
            self.record_reply(disk, reply).map(source_cell)
        })
    }

    /// Like `read_source_cell` for many cells of one disk, which reads them in the order of their positions. A
    /// cell that is missing or damaged has no data.
    ///
    /// # Errors
    /// When the disk does not reply; `Malformed` beyond the limits of a batch.
    pub fn read_source_cells<'a>(
        &'a self,
        disk: DiskId,
        cells: &'a [RequestedCell],
        share_percent: u8,
    ) -> BoxFuture<'a, Result<Vec<SourceCell>, ShardError>> {
        let cells = cells.iter().map(|cell| proto::RequestedCell {
            blob: blob_bytes(&cell.blob),
            shard: cell.shard.into(),
            root: Bytes::copy_from_slice(&cell.root),
            cell_len: u32::try_from(cell.cell_len).unwrap_or(u32::MAX),
        });
        let request = proto::ReadSourceCellsRequest {
            disk: id_bytes(disk),
            cells: cells.collect(),
            share_percent: share_percent.into(),
        };
        Box::pin(async move {
            let (channel, caller) = self.route_to(disk)?;
            let mut stub = PeerReadsClient::with_interceptor(channel, caller);
            let call = stub.read_source_cells(request);
            let cells = self
                .await_repair(disk, call, |message| Some(message.cells))
                .await;
            if matches!(&cells, Err(error) if error.kind == ShardErrorKind::Unknown) {
                self.health.record_failure(disk);
            }
            Ok(cells?.into_iter().map(source_cell).collect())
        })
    }

    async fn send_batch(
        &self,
        disk: DiskId,
        shards: Vec<proto::RebuildShardRequest>,
    ) -> Result<Vec<Result<Rebuilt, ShardError>>, ShardError> {
        let (channel, caller) = self.route_to(disk)?;
        let mut stub = RepairClient::with_interceptor(channel, caller);
        let count = shards.len();
        let call = stub.rebuild_shards(proto::RebuildShardsRequest { shards });
        let outcomes = self
            .await_repair(disk, call, |message| Some(message.outcomes))
            .await?;
        if outcomes.len() != count {
            return Err(ShardError::malformed(disk, "wrong number of results"));
        }
        let outcomes = outcomes.into_iter().map(|outcome| match outcome.result {
            Some(result) => Ok(rebuilt(result)),
            None => Err(self.repair_error(disk, &Status::new(outcome.code.into(), outcome.reason))),
        });
        Ok(outcomes.collect())
    }

    async fn send_rebuild(
        &self,
        disk: DiskId,
        request: proto::RebuildShardRequest,
    ) -> Result<Rebuilt, ShardError> {
        let (channel, caller) = self.route_to(disk)?;
        let mut stub = RepairClient::with_interceptor(channel, caller);
        let call = stub.rebuild_shard(request);
        let reply = self.await_repair(disk, call, |message| message.result);
        reply.await.map(rebuilt)
    }

    /// Makes a call, reads its stream to the end, and returns the last result that a message has.
    async fn await_repair<M, R>(
        &self,
        disk: DiskId,
        call: impl Future<Output = Result<Response<Streaming<M>>, Status>>,
        result_of: fn(M) -> Option<R>,
    ) -> Result<R, ShardError> {
        let mut messages = self.unless_stalled(disk, call).await?.into_inner();
        let mut result = None;
        while let Some(message) = self.unless_stalled(disk, messages.message()).await? {
            result = result_of(message).or(result);
        }
        result.ok_or_else(|| ShardError::malformed(disk, "no result"))
    }

    async fn unless_stalled<T>(
        &self,
        disk: DiskId,
        reply: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, ShardError> {
        let reply = tokio::time::timeout(SILENCE_TIMEOUT, reply).await;
        let reply = reply.map_err(|_| ShardError::late(disk))?;
        reply.map_err(|status| self.repair_error(disk, &status))
    }

    fn repair_error(&self, disk: DiskId, status: &Status) -> ShardError {
        match status.code() {
            Code::Unavailable | Code::ResourceExhausted => self.record_failure(disk, status),
            _ => ShardError::from_status(disk, status),
        }
    }
}

/// Returns the bytes that a storage node holds while it rebuilds a shard of the blob in a batch; `None` if the
/// blob has several stripes, and so needs a call of its own.
pub fn batch_len(extent: &Extent) -> Option<usize> {
    let (stripe_count, cell_len) = shape(extent)?;
    (stripe_count == 1).then(|| (extent.profile.k() + 1) * cell_len as usize)
}

/// Returns the number of stripes, and an upper limit of the length of each cell.
fn shape(extent: &Extent) -> Option<(u32, u32)> {
    let k = extent.profile.k() as u64;
    let stripe_len = Some(k * u64::from(extent.cell_len)).filter(|len| *len > 0)?;
    // A cell is padded to a multiple of 64 bytes.
    let short_cell_len = extent.stored_len.div_ceil(k).saturating_add(63);
    Some((
        u32::try_from(extent.stored_len.div_ceil(stripe_len)).ok()?,
        u32::try_from(short_cell_len.min(extent.cell_len.into())).ok()?,
    ))
}

fn rebuilt(message: proto::RebuiltShard) -> Rebuilt {
    Rebuilt {
        read_bytes: message.read_bytes,
        written_bytes: message.written_bytes,
    }
}

fn source_cell(message: proto::ReadSourceCellResponse) -> SourceCell {
    SourceCell {
        data: message.data,
        frame_hashes: message.frame_hashes,
        pause: Duration::from_micros(message.pause_us.into()),
    }
}

fn rebuild_request(rebuild: &Rebuild) -> Option<proto::RebuildShardRequest> {
    let extent = &rebuild.extent;
    let rooted = |(shard, disk): &(u8, DiskId)| {
        let shard = *shard;
        let disk = *disk;
        let root = extent.root_of(shard)?;
        Some(shard_message(RootedShard { disk, shard, root }))
    };
    let (stripe_count, cell_len) = shape(extent)?;
    Some(proto::RebuildShardRequest {
        blob: blob_bytes(&extent.blob),
        target: Some(rooted(&(rebuild.shard, rebuild.disk))?),
        epoch: rebuild.epoch.get(),
        stripe_count,
        cell_len,
        coding: Some(proto::Coding {
            k: u32::try_from(extent.profile.k()).ok()?,
            m: u32::try_from(extent.profile.m()).ok()?,
            erasure_code: extent.erasure_code.into(),
            narrow_shards: extent.narrow_shards.clone().into(),
        }),
        sources: rebuild.sources.iter().map(rooted).collect::<Option<_>>()?,
        is_urgent: rebuild.is_urgent,
    })
}

fn shard_message(shard: RootedShard) -> proto::RootedShard {
    proto::RootedShard {
        disk: id_bytes(shard.disk),
        shard: shard.shard.into(),
        root: Bytes::copy_from_slice(&shard.root),
    }
}
