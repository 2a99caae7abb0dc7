//! In-memory storage node whose disks can simulate faults.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_erasure::frame::{ShardRoot, frame_hashes, verify_frames};
use cairn_erasure::{FRAME_LEN, HASH_LEN};
use cairn_rpc::bulk::{ReadResponses, serve_reads};
use cairn_rpc::proto::storage::storage_server::Storage;
use cairn_rpc::proto::storage::{
    AdvanceEpochRequest, AdvanceEpochResponse, Cell, DescribeRequest, DescribeResponse,
    DigestShardsRequest, DigestShardsResponse, DiskHealth, DiskLatency, DiskSummary,
    ListBlobsRequest, ListBlobsResponse, PinBlobsRequest, PinBlobsResponse, ReadShardRequest,
    ReadShardResponse, RemoveBlobsRequest, RemoveBlobsResponse, WriteShardRequest,
    WriteShardResponse, write_shard_request,
};
use cairn_runtime::timer_now;
use cairn_types::id::{BlobId, DiskId, Epoch};
use tokio::time::Instant;
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};

type Replies<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Simulated fault of a disk.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fault of its own")]
pub(crate) struct DiskFault {
    /// Refuses reads, writes and removals as unavailable.
    pub(crate) is_unavailable: bool,
    /// Never replies to a complete write.
    pub(crate) never_syncs: bool,
    /// Replies to no call, like the disk of a frozen node.
    pub(crate) is_frozen: bool,
    /// Delay of the reply to a complete write.
    pub(crate) sync_delay: Duration,
    /// Stops receiving a write after this many cells.
    pub(crate) stalls_after: Option<usize>,
    /// Fails a write after this many cells.
    pub(crate) fails_after: Option<usize>,
    /// Delay before each read begins.
    pub(crate) read_delay: Duration,
    /// Time for which each read occupies the disk, so that other reads queue behind it.
    pub(crate) seek_time: Duration,
    /// Sends cells without verifying them, like a disk that has not noticed its damage.
    pub(crate) skips_verification: bool,
}

/// All disks of one storage node.
#[derive(Clone)]
pub(crate) struct Disks {
    shared: Arc<Mutex<DiskStates>>,
}

#[derive(Default)]
struct DiskStates {
    disks: Vec<DiskId>,
    faults: HashMap<DiskId, DiskFault>,
    /// Complete shards.
    shards: HashMap<(DiskId, BlobId), Shard>,
    removed: HashSet<(DiskId, BlobId)>,
    pinned: HashSet<(DiskId, BlobId)>,
    requests: usize,
    /// Time at which each disk has served the reads in its queue.
    busy_until: HashMap<DiskId, Instant>,
    are_hard_disks: bool,
    /// Lowest epoch of a write that the disks accept.
    epoch_min: u64,
    read_grace: Option<Duration>,
}

struct Shard {
    number: u32,
    cells: BTreeMap<u32, Cell>,
}

impl Disks {
    pub(crate) fn new(disks: Vec<DiskId>) -> Self {
        let state = DiskStates {
            disks,
            ..DiskStates::default()
        };
        Self {
            shared: Arc::new(Mutex::new(state)),
        }
    }

    pub(crate) fn set_fault(&self, disk: DiskId, fault: DiskFault) {
        self.state().faults.insert(disk, fault);
    }

    /// Makes all disks refuse the writes of this epoch and of earlier ones.
    pub(crate) fn fence(&self, epoch: Epoch) {
        self.state().epoch_min = epoch.get() + 1;
    }

    /// Sets the time for which the node reports that it keeps removed data.
    pub(crate) fn set_read_grace(&self, read_grace: Duration) {
        self.state().read_grace = Some(read_grace);
    }

    /// Makes the node report that its disks are hard disks.
    pub(crate) fn report_hard_disks(&self) {
        self.state().are_hard_disks = true;
    }

    /// Returns the number of reads, writes and removals so far.
    pub(crate) fn request_count(&self) -> usize {
        self.state().requests
    }

    /// Returns the disks that hold a complete shard of `blob` and have not removed it.
    pub(crate) fn holders(&self, blob: BlobId) -> Vec<DiskId> {
        let state = self.state();
        let mut holders: Vec<_> = state
            .shards
            .keys()
            .filter(|key| key.1 == blob && !state.removed.contains(key))
            .map(|key| key.0)
            .collect();
        holders.sort_unstable();
        holders
    }

    /// Returns the total number of complete shards that have not been removed.
    pub(crate) fn live_count(&self) -> usize {
        let state = self.state();
        let shards = state.shards.keys();
        shards.filter(|key| !state.removed.contains(key)).count()
    }

    pub(crate) fn is_pinned(&self, disk: DiskId, blob: BlobId) -> bool {
        self.state().pinned.contains(&(disk, blob))
    }

    pub(crate) fn pin_count(&self) -> usize {
        self.state().pinned.len()
    }

    /// Removes a shard without a trace.
    pub(crate) fn lose(&self, disk: DiskId, blob: BlobId) {
        self.state().shards.remove(&(disk, blob));
    }

    /// Takes a shard from one disk and puts it on another.
    pub(crate) fn move_shard(&self, blob: BlobId, from: DiskId, to: DiskId) {
        let mut state = self.state();
        let shard = state.shards.remove(&(from, blob)).unwrap();
        state.shards.insert((to, blob), shard);
    }

    /// Flips one bit of every cell of a shard.
    pub(crate) fn damage(&self, disk: DiskId, blob: BlobId, bit: usize) {
        let mut state = self.state();
        let Some(shard) = state.shards.get_mut(&(disk, blob)) else {
            return;
        };
        for cell in shard.cells.values_mut() {
            let mut data = cell.data.to_vec();
            let bit = bit % (data.len() * 8);
            data[bit / 8] ^= 1 << (bit % 8);
            cell.data = Bytes::from(data);
        }
    }

    /// Makes the frame hashes of a shard match its cells again.
    pub(crate) fn rehash(&self, disk: DiskId, blob: BlobId) {
        let mut state = self.state();
        let shard = state.shards.get_mut(&(disk, blob)).unwrap();
        let number = u8::try_from(shard.number).unwrap();
        for cell in shard.cells.values_mut() {
            cell.frame_hashes = frame_hashes(blob, cell.stripe, number, &cell.data);
        }
    }

    /// Returns a whole cell, after checking it against its hashes.
    pub(crate) fn verified_cell(
        &self,
        disk: DiskId,
        blob: BlobId,
        stripe: u32,
    ) -> Result<Bytes, Status> {
        self.fault(disk)?;
        let state = self.state();
        let shard = state.shards.get(&(disk, blob));
        let shard = shard.ok_or_else(|| Status::not_found("no such shard"))?;
        let number = u8::try_from(shard.number).unwrap();
        let cell = &shard.cells[&stripe];
        verify_frames(blob, stripe, number, 0, &cell.data, &cell.frame_hashes)
            .map_err(|_| Status::data_loss("damaged"))?;
        Ok(cell.data.clone())
    }

    fn state(&self) -> std::sync::MutexGuard<'_, DiskStates> {
        self.shared.lock().unwrap()
    }

    fn fault(&self, disk: DiskId) -> Result<DiskFault, Status> {
        let mut state = self.state();
        state.requests += 1;
        let fault = state.faults.get(&disk).cloned().unwrap_or_default();
        if fault.is_unavailable {
            return Err(Status::unavailable("the disk is unavailable"));
        }
        Ok(fault)
    }

    /// Queues a read of a disk, and returns the time at which it ends.
    fn queue_read(&self, disk: DiskId, seek_time: Duration) -> Instant {
        let now = timer_now();
        let mut state = self.state();
        let end = state.busy_until.entry(disk).or_insert(now);
        *end = now.max(*end) + seek_time;
        *end
    }

    async fn receive_cells(
        &self,
        header: &cairn_rpc::proto::storage::ShardHeader,
        fault: &DiskFault,
        messages: &mut Streaming<WriteShardRequest>,
    ) -> Result<BTreeMap<u32, Cell>, Status> {
        let blob = cairn_rpc::bytes::blob(&header.blob)?;
        let mut cells = BTreeMap::new();
        let mut partial = None;
        loop {
            let message = messages.message().await?;
            let message = message.ok_or_else(|| Status::aborted("the stream ended early"))?;
            let piece = match message.message {
                Some(write_shard_request::Message::Cell(cell)) => cell,
                Some(write_shard_request::Message::End(_)) => break,
                _ => return Err(Status::invalid_argument("not a cell")),
            };
            let cell: Cell = match partial.take() {
                None => piece,
                Some(partial) => join(partial, &piece),
            };
            if cell.rest_len > 0 {
                partial = Some(cell);
                continue;
            }
            if fault.stalls_after == Some(cells.len()) {
                std::future::pending::<()>().await;
            }
            if fault.fails_after == Some(cells.len()) {
                return Err(Status::internal("the disk fails"));
            }
            let shard = u8::try_from(header.shard).unwrap();
            verify_frames(blob, cell.stripe, shard, 0, &cell.data, &cell.frame_hashes)
                .map_err(|error| Status::invalid_argument(error.to_string()))?;
            cells.insert(cell.stripe, cell);
        }
        if fault.never_syncs {
            std::future::pending::<()>().await;
        }
        if !fault.sync_delay.is_zero() {
            tokio::time::sleep(fault.sync_delay).await;
        }
        Ok(cells)
    }
}

/// Appends the next piece to an incomplete cell.
fn join(partial: Cell, piece: &Cell) -> Cell {
    assert_eq!(partial.stripe, piece.stripe);
    assert_eq!(
        partial.rest_len as usize,
        piece.data.len() + piece.rest_len as usize
    );
    let mut data = Vec::from(partial.data);
    data.reserve(partial.rest_len as usize);
    data.extend_from_slice(&piece.data);
    Cell {
        data: data.into(),
        frame_hashes: [partial.frame_hashes, piece.frame_hashes.clone()]
            .concat()
            .into(),
        rest_len: piece.rest_len,
        ..partial
    }
}

#[tonic::async_trait]
impl Storage for Disks {
    type ReadShardStream = Replies<ReadShardResponse>;
    type ReadShardsStream = ReadResponses;
    type ListBlobsStream = Replies<ListBlobsResponse>;

    async fn write_shard(
        &self,
        request: Request<Streaming<WriteShardRequest>>,
    ) -> Result<Response<WriteShardResponse>, Status> {
        let mut messages = request.into_inner();
        let first = messages.message().await?.and_then(|first| first.message);
        let Some(write_shard_request::Message::Header(header)) = first else {
            return Err(Status::invalid_argument("not a header"));
        };
        let disk = cairn_rpc::bytes::disk(&header.disk)?;
        let blob = cairn_rpc::bytes::blob(&header.blob)?;
        let fault = self.fault(disk)?;
        if fault.is_frozen {
            std::future::pending::<()>().await;
        }
        if header.epoch < self.state().epoch_min {
            return Err(Status::failed_precondition("a newer epoch is known"));
        }
        let cells = self.receive_cells(&header, &fault, &mut messages).await?;
        let mut root = ShardRoot::new();
        for cell in cells.values() {
            root.update(&cell.frame_hashes);
        }
        let shard = Shard {
            number: header.shard,
            cells,
        };
        self.state().shards.insert((disk, blob), shard);
        Ok(Response::new(WriteShardResponse {
            root: Bytes::copy_from_slice(&root.finish()),
        }))
    }

    async fn read_shard(
        &self,
        request: Request<ReadShardRequest>,
    ) -> Result<Response<Self::ReadShardStream>, Status> {
        let message = request.into_inner();
        let disk = cairn_rpc::bytes::disk(&message.disk)?;
        let blob = cairn_rpc::bytes::blob(&message.blob)?;
        let fault = self.fault(disk)?;
        if fault.is_frozen {
            std::future::pending::<()>().await;
        }
        // Even a sleep of zero length takes a tick of the timer.
        if !fault.read_delay.is_zero() {
            tokio::time::sleep(fault.read_delay).await;
        }
        if !fault.seek_time.is_zero() {
            tokio::time::sleep_until(self.queue_read(disk, fault.seek_time)).await;
        }
        let state = self.state();
        let shard = state
            .shards
            .get(&(disk, blob))
            .filter(|shard| shard.number == message.shard)
            .ok_or_else(|| Status::not_found("no such shard"))?;
        let replies: Vec<_> = message
            .slices
            .iter()
            .map(|slice| {
                let cell = shard.cells.get(&slice.stripe);
                let cell = cell.ok_or_else(|| Status::not_found("no such cell"))?;
                let first = usize::try_from(slice.first_frame).unwrap();
                let count = usize::try_from(slice.frame_count).unwrap();
                let end = ((first + count) * FRAME_LEN).min(cell.data.len());
                let data = cell.data.slice(first * FRAME_LEN..end);
                let hashes_end = first + data.len().div_ceil(FRAME_LEN);
                let frame_hashes = cell
                    .frame_hashes
                    .slice(first * HASH_LEN..hashes_end * HASH_LEN);
                let number = u8::try_from(shard.number).unwrap();
                let checked = verify_frames(
                    blob,
                    slice.stripe,
                    number,
                    slice.first_frame,
                    &data,
                    &frame_hashes,
                );
                if checked.is_err() && !fault.skips_verification && !message.verifies_tags {
                    return Err(Status::data_loss("damaged"));
                }
                Ok(ReadShardResponse {
                    stripe: slice.stripe,
                    first_frame: slice.first_frame,
                    data,
                    frame_hashes,
                    cell_len: u32::try_from(cell.data.len()).unwrap(),
                    pause_us: 0,
                })
            })
            .collect();
        Ok(Response::new(Box::pin(tokio_stream::iter(replies))))
    }

    async fn read_shards(
        &self,
        call: Request<Streaming<ReadShardRequest>>,
    ) -> Result<Response<ReadResponses>, Status> {
        let disks = self.clone();
        Ok(Response::new(serve_reads(call, move |request| {
            let disks = disks.clone();
            async move { Ok(disks.read_shard(Request::new(request)).await?.into_inner()) }
        })))
    }

    async fn remove_blobs(
        &self,
        request: Request<RemoveBlobsRequest>,
    ) -> Result<Response<RemoveBlobsResponse>, Status> {
        let message = request.into_inner();
        let disk = cairn_rpc::bytes::disk(&message.disk)?;
        self.fault(disk)?;
        for blob in &message.blobs {
            let blob = cairn_rpc::bytes::blob(blob)?;
            self.state().removed.insert((disk, blob));
        }
        Ok(Response::new(RemoveBlobsResponse {}))
    }

    async fn pin_blobs(
        &self,
        request: Request<PinBlobsRequest>,
    ) -> Result<Response<PinBlobsResponse>, Status> {
        let message = request.into_inner();
        let disk = cairn_rpc::bytes::disk(&message.disk)?;
        for blob in &message.blobs {
            let blob = cairn_rpc::bytes::blob(blob)?;
            self.state().pinned.insert((disk, blob));
        }
        Ok(Response::new(PinBlobsResponse {}))
    }

    async fn list_blobs(
        &self,
        _: Request<ListBlobsRequest>,
    ) -> Result<Response<Self::ListBlobsStream>, Status> {
        Ok(Response::new(Box::pin(tokio_stream::empty().map(Ok))))
    }

    async fn digest_shards(
        &self,
        _: Request<DigestShardsRequest>,
    ) -> Result<Response<DigestShardsResponse>, Status> {
        Err(Status::unimplemented("the engine needs no digests"))
    }

    async fn advance_epoch(
        &self,
        _: Request<AdvanceEpochRequest>,
    ) -> Result<Response<AdvanceEpochResponse>, Status> {
        Ok(Response::new(AdvanceEpochResponse::default()))
    }

    async fn describe(
        &self,
        _: Request<DescribeRequest>,
    ) -> Result<Response<DescribeResponse>, Status> {
        let state = self.state();
        let is_unavailable = |disk: &DiskId| {
            let fault = state.faults.get(disk);
            fault.is_some_and(|fault| fault.is_unavailable)
        };
        let disks = state.disks.iter().map(|disk| DiskSummary {
            disk: cairn_rpc::bytes::from_u128(disk.get()),
            path: String::new(),
            in_service: !is_unavailable(disk),
            health: if is_unavailable(disk) {
                DiskHealth::Failed.into()
            } else {
                DiskHealth::In.into()
            },
            reason: "unavailable".to_owned(),
            capacity_bytes: 1 << 40,
            available_bytes: 1 << 39,
            live_bytes: 0,
            removed_bytes: 0,
            latency: state.are_hard_disks.then(|| DiskLatency {
                is_hard_disk: true,
                ..DiskLatency::default()
            }),
            ..DiskSummary::default()
        });
        Ok(Response::new(DescribeResponse {
            disks: disks.collect(),
            read_grace_ms: state.read_grace.map_or(u64::MAX, cairn_runtime::millis),
            ..DescribeResponse::default()
        }))
    }
}
