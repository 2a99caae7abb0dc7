//! Read requests to one disk: reading cells, and listing shards.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_rpc::bulk::{self, SharedReads};
use cairn_rpc::in_process::ShardReplies;
use cairn_rpc::proto::storage::{
    CellSlice, ListBlobsResponse, ReadShardRequest, ReadShardResponse,
    ShardSummary as ShardSummaryMessage,
};
use cairn_types::id::DiskId;
use futures::{StreamExt, TryStreamExt, stream};
use tonic::Streaming;

use super::{
    SMALL_REQUEST_TIMEOUT, ShardAddress, ShardClient, ShardError, ShardSummary, blob_bytes,
    id_bytes,
};

/// Requested frames of one cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestedFrames {
    /// Stripe of the cell.
    pub stripe: u32,
    /// First frame within the cell, from 0.
    pub first_frame: u32,
    /// Number of frames; 0 for all up to the end of the cell.
    pub frame_count: u32,
}

/// Means by which a read detects damaged frames.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameCheck {
    /// The disk verifies the frame hashes, and so does a caller in another process.
    Hashes,
    /// The caller verifies the tags of all packages before it uses a byte. If a tag fails, the caller repeats
    /// the read with `Hashes`, so that the disk finds and records the damage.
    Tags,
}

/// Frames of one cell as the disk sent them, not verified yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frames {
    /// Stripe of the cell.
    pub stripe: u32,
    /// First frame within the cell, from 0.
    pub first_frame: u32,
    /// Complete frames. The last frame of a cell may be shorter than the others.
    pub data: Bytes,
    /// Stored hashes of these frames, 16 bytes each.
    pub frame_hashes: Bytes,
    /// Length of the whole cell in bytes.
    pub cell_len: u32,
    /// Time that background work must wait before it continues; zero for other reads.
    pub pause: Duration,
}

/// Stream of the frames of one read.
pub struct FrameStream {
    client: ShardClient,
    disk: DiskId,
    is_verified: bool,
    messages: ShardReplies,
}

/// Stream of the shards on a disk, in pages.
#[derive(Debug)]
pub struct ShardList {
    pub(super) client: ShardClient,
    pub(super) disk: DiskId,
    pub(super) messages: Streaming<ListBlobsResponse>,
}

impl ShardClient {
    /// Reads slices of one shard in the given order. Has no timeout.
    ///
    /// # Errors
    /// When the disk has no such shard or is unreachable. Damage may also be reported by the returned stream.
    pub async fn read_shard(
        &self,
        address: ShardAddress,
        slices: &[RequestedFrames],
        check: FrameCheck,
    ) -> Result<FrameStream, ShardError> {
        self.health.record_use();
        let request = read_request(address, slices, check);
        if let Some(reads) = self.shared_reads(address, slices)
            && let Some(reply) = reads.read(&request).await
        {
            let frames = reply.map_err(|status| self.record_failure(address.disk, &status))?;
            return Ok(FrameStream {
                messages: stream::iter([Ok(frames)]).boxed(),
                client: self.clone(),
                disk: address.disk,
                is_verified: false,
            });
        }
        self.open_read(bulk::READ_SHARD, address, request).await
    }

    /// Returns the data of a slice if a disk of this process has it in the page cache. The data is verified, unless
    /// the caller verifies tags. Does not block.
    pub fn read_cached(
        &self,
        address: ShardAddress,
        slice: RequestedFrames,
        check: FrameCheck,
    ) -> Option<Bytes> {
        let layout = self.topology.current();
        let disks = self.peers.direct_reads(layout.node_of(address.disk)?)?;
        let data = disks.read_cached(&read_request(address, &[slice], check))?;
        self.health.record_use();
        Some(data)
    }

    /// Like `read_shard`, for background work. The disk charges the read to the budget of repair, and the caller
    /// must wait for [`Frames::pause`].
    ///
    /// # Errors
    /// See `read_shard`.
    pub async fn read_shard_in_background(
        &self,
        address: ShardAddress,
        slice: RequestedFrames,
    ) -> Result<FrameStream, ShardError> {
        let share_percent = self.topology.current().controls().repair_share_percent;
        let request = ReadShardRequest {
            share_percent: Some(share_percent.clamp(1, 100).into()),
            ..read_request(address, &[slice], FrameCheck::Hashes)
        };
        self.open_read(bulk::READ_SHARD, address, request).await
    }

    /// Reads one slice of a shard on behalf of another storage node. Has no timeout.
    ///
    /// # Errors
    /// When the disk does not return the frames.
    pub async fn read_peer_shard(
        &self,
        address: ShardAddress,
        slice: RequestedFrames,
    ) -> Result<Frames, ShardError> {
        let disk = address.disk;
        let request = read_request(address, &[slice], FrameCheck::Hashes);
        let mut stream = self
            .open_read(bulk::READ_PEER_SHARD, address, request)
            .await?;
        match (stream.next().await?, stream.next().await?) {
            (Some(frames), None) => Ok(frames),
            _ => Err(ShardError::malformed(disk, "not one message for one slice")),
        }
    }

    /// Returns the client through which a read shares a call with others, if it reads one cell from another process.
    /// The write probe's reads are too rare to gain from that.
    fn shared_reads(
        &self,
        address: ShardAddress,
        slices: &[RequestedFrames],
    ) -> Option<Arc<SharedReads>> {
        if slices.len() != 1 || address.blob.is_probe() {
            return None;
        }
        let layout = self.topology.current();
        let node = layout.node_of(address.disk)?;
        let slot = self.peers.next_slot(&layout, address.disk)?;
        self.peers.shared_reads(node, slot)
    }

    async fn open_read(
        &self,
        path: &'static str,
        address: ShardAddress,
        request: ReadShardRequest,
    ) -> Result<FrameStream, ShardError> {
        let disk = address.disk;
        let route = self.route_to(disk)?;
        // Disks leave the verification of the write probe's shards to the reader.
        let is_verified =
            !request.verifies_tags && route.0.is_in_process() && !address.blob.is_probe();
        let reply = match route.0.direct_reads() {
            Some(disks) if path == bulk::READ_SHARD => disks.read_shard(request).await,
            Some(_) | None => {
                let call = bulk::call::<_, ReadShardResponse>(route, path, stream::iter([request]));
                call.await.map(StreamExt::boxed)
            }
        };
        Ok(FrameStream {
            messages: reply.map_err(|status| self.record_failure(disk, &status))?,
            client: self.clone(),
            disk,
            is_verified,
        })
    }
}

impl FrameStream {
    /// Returns whether the frames come from a disk of this process, which has verified their hashes.
    pub const fn is_verified(&self) -> bool {
        self.is_verified
    }

    /// Returns the next frames, or `None` at the end. Cancel safe.
    ///
    /// # Errors
    /// When the disk found damage or the connection broke. The stream ends after an error.
    pub async fn next(&mut self) -> Result<Option<Frames>, ShardError> {
        Ok(self.next_message().await?.map(|message| Frames {
            stripe: message.stripe,
            first_frame: message.first_frame,
            data: message.data,
            frame_hashes: message.frame_hashes,
            cell_len: message.cell_len,
            pause: Duration::from_micros(message.pause_us.into()),
        }))
    }

    /// Like `next`, but returns the frames as a stream of their own. Disks send one message for each slice.
    ///
    /// # Errors
    /// See `next`.
    pub async fn split_next(&mut self) -> Result<Option<Self>, ShardError> {
        Ok(self.next_message().await?.map(|message| Self {
            messages: stream::iter([Ok(message)]).boxed(),
            client: self.client.clone(),
            disk: self.disk,
            is_verified: self.is_verified,
        }))
    }

    async fn next_message(&mut self) -> Result<Option<ReadShardResponse>, ShardError> {
        let message = self.messages.try_next().await;
        message.map_err(|status| self.client.record_failure(self.disk, &status))
    }
}

impl std::fmt::Debug for FrameStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FrameStream").finish_non_exhaustive()
    }
}

impl ShardList {
    /// Returns the next shards in the order of blob ids, or `None` at the end. Cancel safe.
    ///
    /// # Errors
    /// When the disk does not reply in time, the connection broke, or the reply is malformed. The stream
    /// cannot be continued after an error.
    pub async fn next(&mut self) -> Result<Option<Vec<ShardSummary>>, ShardError> {
        let message = tokio::time::timeout(SMALL_REQUEST_TIMEOUT, self.messages.message())
            .await
            .map_err(|_| ShardError::late(self.disk))?
            .map_err(|status| self.client.record_failure(self.disk, &status))?;
        let summaries = |page: ListBlobsResponse| {
            let rows = page.shards.iter();
            rows.map(|message| shard_summary(self.disk, message))
                .collect()
        };
        message.map(summaries).transpose()
    }
}

fn read_request(
    address: ShardAddress,
    slices: &[RequestedFrames],
    check: FrameCheck,
) -> ReadShardRequest {
    let slices = slices.iter().map(|slice| CellSlice {
        stripe: slice.stripe,
        first_frame: slice.first_frame,
        frame_count: slice.frame_count,
    });
    ReadShardRequest {
        disk: id_bytes(address.disk),
        blob: blob_bytes(&address.blob),
        shard: address.shard.into(),
        slices: slices.collect(),
        verifies_tags: check == FrameCheck::Tags,
        share_percent: None,
    }
}

fn shard_summary(disk: DiskId, message: &ShardSummaryMessage) -> Result<ShardSummary, ShardError> {
    let malformed = || ShardError::malformed(disk, "invalid entry in the shard list");
    Ok(ShardSummary {
        blob: cairn_rpc::bytes::blob(&message.blob).map_err(|_| malformed())?,
        shard: u8::try_from(message.shard).map_err(|_| malformed())?,
        stripe_count: message.stripe_count,
        stored_bytes: message.stored_bytes,
        root: <[u8; 16]>::try_from(message.root.as_ref()).map_err(|_| malformed())?,
        is_removed: message.removed,
        damaged_stripes: message.damaged_stripes.clone(),
    })
}
