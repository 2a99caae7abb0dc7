//! Compute service over the in-memory disks, with simulated faults.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_compute::{DecodingReducer, Reducer, Reduction};
use cairn_crypto::DataKey;
use cairn_crypto::body::{BodyKey, Decryptor, PackageId, PackageRun};
use cairn_rpc::proto::storage as proto;
use cairn_rpc::proto::storage::compute_server::Compute;
use cairn_rpc::proto::storage::decoded_cells::Outcome;
use cairn_types::id::DiskId;
use futures::{Stream, stream};
use tonic::{Request, Response, Status};

use super::disks::Disks;

type Replies<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Simulated fault of the calls that involve a disk. Plain reads are not affected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ComputeFault {
    /// Rejects every call as invalid.
    Rejecting,
    Busy,
    /// Sends nothing, like a paused process.
    Silent,
    /// Shows that it is alive, but never finishes.
    Stuck,
}

#[derive(Clone)]
pub(crate) struct ComputeNode {
    disks: Disks,
    faults: Arc<Mutex<HashMap<DiskId, ComputeFault>>>,
    /// Value of which each stuck call holds a clone.
    stuck: Arc<Mutex<Arc<()>>>,
}

impl ComputeNode {
    pub(crate) fn new(disks: Disks) -> Self {
        Self {
            disks,
            faults: Arc::default(),
            stuck: Arc::default(),
        }
    }

    pub(crate) fn set_fault(&self, disk: DiskId, fault: ComputeFault) {
        self.faults.lock().unwrap().insert(disk, fault);
    }

    /// Returns the number of stuck calls that their callers have not cancelled.
    pub(crate) fn stuck_calls(&self) -> usize {
        Arc::strong_count(&self.stuck.lock().unwrap()) - 1
    }

    /// Returns the replies that a fault of the shard's disk causes, if it has one.
    async fn faulty_replies<T: Default + Send + 'static>(
        &self,
        shard: &proto::ShardAddress,
    ) -> Result<Option<Replies<T>>, Status> {
        let disk = cairn_rpc::bytes::disk(&shard.disk)?;
        let fault = self.faults.lock().unwrap().get(&disk).copied();
        match fault {
            None => Ok(None),
            Some(ComputeFault::Rejecting) => Err(Status::invalid_argument("rejected")),
            Some(ComputeFault::Busy) => Err(Status::aborted("busy")),
            Some(ComputeFault::Silent) => std::future::pending().await,
            Some(ComputeFault::Stuck) => {
                let held = Arc::clone(&self.stuck.lock().unwrap());
                Ok(Some(Box::pin(stream::unfold(held, |held| async {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                    Some((Ok(T::default()), held))
                }))))
            }
        }
    }

    fn read(&self, shard: &proto::ShardAddress, range: proto::CellRange) -> Result<Bytes, Status> {
        let disk = cairn_rpc::bytes::disk(&shard.disk)?;
        let blob = cairn_rpc::bytes::blob(&shard.blob)?;
        let cell = self.disks.verified_cell(disk, blob, range.stripe)?;
        Ok(cell.slice(range.start as usize..(range.start + range.len) as usize))
    }
}

/// Joins stored bytes, and decrypts them if there is a key.
fn array_bytes(
    key: &[u8],
    runs: &[proto::PackageRun],
    stored: Vec<Bytes>,
) -> Result<Vec<u8>, Status> {
    let Ok(key) = key.try_into() else {
        return Ok(stored.concat());
    };
    let runs = runs.iter().map(|run| PackageRun {
        first: PackageId {
            part: run.part.try_into().unwrap(),
            index: run.first,
        },
        stored_len: run.stored_len,
        wanted: run.start..run.end,
    });
    let plain = Decryptor::new(&BodyKey::new(&DataKey::from_bytes(key)), runs).finish(stored);
    Ok(plain.map_err(|_| Status::data_loss("altered"))?.concat())
}

#[tonic::async_trait]
impl Compute for ComputeNode {
    type ReduceCellsStream = Replies<proto::ReduceCellsResponse>;
    type DecodeCellsStream = Replies<proto::DecodeCellsResponse>;
    type ReduceEncryptedCellsStream = Self::ReduceCellsStream;
    type DecodeEncryptedCellsStream = Self::DecodeCellsStream;

    async fn reduce_encrypted_cells(
        &self,
        request: Request<proto::ReduceCellsRequest>,
    ) -> Result<Response<Self::ReduceCellsStream>, Status> {
        self.reduce_cells(request).await
    }

    async fn decode_encrypted_cells(
        &self,
        request: Request<proto::DecodeCellsRequest>,
    ) -> Result<Response<Self::DecodeCellsStream>, Status> {
        self.decode_cells(request).await
    }

    async fn reduce_cells(
        &self,
        request: Request<proto::ReduceCellsRequest>,
    ) -> Result<Response<Self::ReduceCellsStream>, Status> {
        let request = request.into_inner();
        let shard = request.shard.unwrap();
        if let Some(replies) = self.faulty_replies(&shard).await? {
            return Ok(Response::new(replies));
        }
        let mut reducer = Reducer::new(&Reduction::try_from(request.reduction.unwrap())?);
        let mut result = proto::ReducedCells::default();
        for (index, piece) in (0..).zip(request.pieces) {
            let mut stored = vec![self.read(&shard, piece.range.unwrap())];
            for rest in piece.rest {
                stored.push(self.read(&rest.shard.unwrap(), rest.range.unwrap()));
            }
            let stored: Result<_, _> = stored.into_iter().collect();
            match stored
                .and_then(|stored| array_bytes(&request.data_key, piece.run.as_slice(), stored))
            {
                Ok(bytes) => {
                    result.read_bytes += bytes.len() as u64;
                    reducer.push(piece.offset, &bytes).unwrap();
                }
                Err(status) if status.code() == tonic::Code::DataLoss => result.skipped.push(index),
                Err(status) => return Err(status),
            }
        }
        result.partial = Some(reducer.into_partial().into());
        let result = Some(result);
        let replies = stream::iter([Ok(proto::ReduceCellsResponse { result })]);
        Ok(Response::new(Box::pin(replies)))
    }

    async fn decode_cells(
        &self,
        request: Request<proto::DecodeCellsRequest>,
    ) -> Result<Response<Self::DecodeCellsStream>, Status> {
        let request = request.into_inner();
        let mut stored = Vec::new();
        for piece in request.pieces {
            let shard = piece.shard.unwrap();
            if let Some(replies) = self.faulty_replies(&shard).await? {
                return Ok(Response::new(replies));
            }
            let bytes = self.read(&shard, piece.range.unwrap());
            stored.push(bytes.map_err(|status| Status::aborted(status.message()))?);
        }
        let stored = array_bytes(&request.data_key, &request.runs, stored)?;
        let reduction = request.reduction.unwrap().try_into()?;
        let encoding = request.encoding.unwrap().try_into()?;
        let len = stored.len() as u64;
        let reducer = DecodingReducer::new(&reduction, &encoding, len, request.decoded_len_max);
        let output = reducer.and_then(|mut reducer| {
            reducer.push(stored.into());
            reducer.finish()
        });
        let result = Some(proto::DecodedCells {
            outcome: Some(match output {
                Ok(output) => Outcome::Output(output.into()),
                Err(error) => Outcome::Invalid(error.try_into()?),
            }),
            read_bytes: len,
            peer_bytes: 0,
        });
        let replies = stream::iter([Ok(proto::DecodeCellsResponse { result })]);
        Ok(Response::new(Box::pin(replies)))
    }
}
