//! Requests that make a storage node rebuild, copy and drop shards. Only metadata nodes may send them, except
//! for `read_source_cell`.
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
use tonic::{Code, Response, Status, Streaming};

use super::{
    SMALL_REQUEST_TIMEOUT, ShardClient, ShardError, ShardErrorKind, ShardSummary, blob_bytes,
    id_bytes, small_request,
};

/// Time without a message after which a node counts as stalled. A working node sends one per second.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);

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
            let (shard, root) = (summary.shard, summary.root);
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
            let reply = self.record_reply(disk, reply)?;
            Ok(SourceCell {
                data: reply.data,
                frame_hashes: reply.frame_hashes,
                pause: Duration::from_micros(reply.pause_us.into()),
            })
        })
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
        let reply = reply.await?;
        Ok(Rebuilt {
            read_bytes: reply.read_bytes,
            written_bytes: reply.written_bytes,
        })
    }

    /// Makes a call, reads its stream to the end, and returns the result that one of the messages has.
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
        reply.map_err(|status| match status.code() {
            Code::Unavailable | Code::ResourceExhausted => self.record_failure(disk, &status),
            _ => ShardError::from_status(disk, &status),
        })
    }
}

fn rebuild_request(rebuild: &Rebuild) -> Option<proto::RebuildShardRequest> {
    let extent = &rebuild.extent;
    let rooted = |(shard, disk): &(u8, DiskId)| {
        let (shard, disk) = (*shard, *disk);
        let root = *extent.roots.get(usize::from(shard))?;
        Some(shard_message(RootedShard { disk, shard, root }))
    };
    let k = u32::try_from(extent.profile.k()).ok()?;
    let stripe_len = Some(u64::from(k) * u64::from(extent.cell_len)).filter(|len| *len > 0)?;
    // A cell is padded to a multiple of 64 bytes.
    let short_cell_len = extent.stored_len.div_ceil(k.into()).saturating_add(63);
    Some(proto::RebuildShardRequest {
        blob: blob_bytes(&extent.blob),
        target: Some(rooted(&(rebuild.shard, rebuild.disk))?),
        epoch: rebuild.epoch.get(),
        stripe_count: u32::try_from(extent.stored_len.div_ceil(stripe_len)).ok()?,
        cell_len: u32::try_from(short_cell_len.min(extent.cell_len.into())).ok()?,
        coding: Some(proto::Coding {
            k,
            m: u32::try_from(extent.profile.m()).ok()?,
            erasure_code: extent.erasure_code.into(),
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
