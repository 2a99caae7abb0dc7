//! Requests that make a storage node reduce an array.
//!
//! A failure counts against the disk's health only if the disk or its node is unavailable or silent. A node
//! that is busy, or that rejects a call, still serves reads.

use std::time::Duration;

use bytes::Bytes;
use cairn_compute::{DecodeError, Encoding, Output, Partial, Reduction};
use cairn_crypto::DataKey;
use cairn_crypto::body::PackageRun;
use cairn_rpc::compute::PIECES_MAX;
use cairn_rpc::proto::storage as proto;
use cairn_rpc::proto::storage::compute_client::ComputeClient;
use cairn_rpc::proto::storage::decoded_cells::Outcome;
use cairn_types::id::{BlobId, DiskId};
use futures::future::Either;
use tonic::{Code, Response, Status, Streaming};

use super::{ShardClient, ShardError, blob_bytes, id_bytes};

/// Time without a message after which a node counts as paused. A working node sends four per second.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(1);

/// Location of a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardAddress {
    /// Disk that holds the shard.
    pub disk: DiskId,
    /// Blob that the shard belongs to.
    pub blob: BlobId,
    /// Number of the shard in the blob, from 0.
    pub shard: u8,
}

/// Bytes of one cell of a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CellRange {
    /// Stripe of the cell.
    pub stripe: u32,
    /// Position of the first byte in the cell.
    pub start: usize,
    /// Number of bytes, at least 1.
    pub len: usize,
}

/// Packages in one cell of a shard, or a single package that starts there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncryptedPiece {
    /// Position of the first requested byte in the array.
    pub offset: u64,
    /// Packages that `range` and `rest` consist of.
    pub run: PackageRun,
    /// Stored bytes in the shard.
    pub range: CellRange,
    /// Continuation of a package that straddles cells, on any disks.
    pub rest: Vec<(ShardAddress, CellRange)>,
}

/// Reply to `ShardClient::reduce_cells`.
#[derive(Debug)]
pub struct ReducedCells {
    /// Result of all pieces but the skipped ones.
    pub partial: Partial,
    /// Ascending indexes of the pieces that the node could not read.
    pub skipped: Vec<usize>,
    /// Bytes that were read from disks.
    pub read_bytes: u64,
    /// Part of `read_bytes` that came from other nodes.
    pub peer_bytes: u64,
}

/// Description of an encoded array and of its reduction.
#[derive(Debug, Clone)]
pub struct Decoding {
    /// Computation, and the layout of the decoded array.
    pub reduction: Reduction,
    /// Compression and filters of the stored bytes.
    pub encoding: Encoding,
    /// Length of the stored bytes, after their decryption if they are encrypted.
    pub stored_len: u64,
    /// Length in bytes at which decoding fails.
    pub decoded_len_max: u64,
}

/// Reply to `ShardClient::decode_cells`.
#[derive(Debug)]
pub struct DecodedCells {
    /// Result, or the reason why the stored bytes are not the described array.
    pub output: Result<Output, DecodeError>,
    /// Bytes that were read from disks.
    pub read_bytes: u64,
    /// Part of `read_bytes` that came from other nodes.
    pub peer_bytes: u64,
}

impl ShardClient {
    /// Maximum number of pieces in one call.
    pub const PIECES_MAX: usize = PIECES_MAX;

    /// Reduces pieces of a shard on its node. Each piece comes with its position in the array. Waits for as
    /// long as the node shows that it is alive; dropping the future stops the node's work.
    ///
    /// # Errors
    /// When the node returned no result. Nothing was reduced then.
    pub async fn reduce_cells(
        &self,
        shard: ShardAddress,
        reduction: &Reduction,
        pieces: &[(u64, CellRange)],
    ) -> Result<ReducedCells, ShardError> {
        let messages = pieces.iter().map(|(offset, range)| proto::ArrayPiece {
            range: Some(range_message(*range)),
            offset: *offset,
            ..proto::ArrayPiece::default()
        });
        self.call_reduce(shard, reduction, messages.collect(), None)
            .await
    }

    /// Like `reduce_cells`, for an array that is encrypted with `key`. Sends the key to the node.
    ///
    /// # Errors
    /// See `reduce_cells`.
    pub async fn reduce_encrypted_cells(
        &self,
        shard: ShardAddress,
        reduction: &Reduction,
        pieces: &[EncryptedPiece],
        key: &DataKey,
    ) -> Result<ReducedCells, ShardError> {
        let messages = pieces.iter().map(|piece| proto::ArrayPiece {
            range: Some(range_message(piece.range)),
            offset: piece.offset,
            run: Some(run_message(&piece.run)),
            rest: piece.rest.iter().map(stored_message).collect(),
        });
        self.call_reduce(shard, reduction, messages.collect(), Some(key))
            .await
    }

    async fn call_reduce(
        &self,
        shard: ShardAddress,
        reduction: &Reduction,
        pieces: Vec<proto::ArrayPiece>,
        key: Option<&DataKey>,
    ) -> Result<ReducedCells, ShardError> {
        let count = pieces.len();
        let request = proto::ReduceCellsRequest {
            reduction: Some(reduction.into()),
            shard: Some(address_message(shard)),
            pieces,
            data_key: key_bytes(key),
        };
        let (channel, caller) = self.route_to(shard.disk)?;
        let mut stub = ComputeClient::with_interceptor(channel, caller);
        let call = match key {
            Some(_) => Either::Left(stub.reduce_encrypted_cells(request)),
            None => Either::Right(stub.reduce_cells(request)),
        };
        let reply = self.await_result(shard.disk, call, |message| message.result);
        let reply = reply.await?;
        let skipped: Vec<usize> = reply.skipped.iter().map(|at| *at as usize).collect();
        let is_valid = skipped.is_sorted_by(|first, second| first < second)
            && skipped.last().is_none_or(|last| *last < count);
        let partial = reply.partial.filter(|_| is_valid);
        let partial = partial.ok_or_else(|| ShardError::malformed(shard.disk, "partial result"))?;
        Ok(ReducedCells {
            partial: partial.into(),
            skipped,
            read_bytes: reply.read_bytes,
            peer_bytes: reply.peer_bytes,
        })
    }

    /// Decodes and reduces an array on the node of `disk`. `pieces` are all its stored bytes in order, on any
    /// disks. Waits like `reduce_cells`.
    ///
    /// # Errors
    /// When the node neither returned a result nor found the stored bytes invalid.
    pub async fn decode_cells(
        &self,
        disk: DiskId,
        decoding: &Decoding,
        pieces: &[(ShardAddress, CellRange)],
    ) -> Result<DecodedCells, ShardError> {
        self.call_decode(disk, decoding, pieces, &[], None).await
    }

    /// Like `decode_cells`, for pieces that consist of the packages `runs`. Sends `key` to the node.
    ///
    /// # Errors
    /// See `decode_cells`.
    pub async fn decode_encrypted_cells(
        &self,
        disk: DiskId,
        decoding: &Decoding,
        pieces: &[(ShardAddress, CellRange)],
        runs: &[PackageRun],
        key: &DataKey,
    ) -> Result<DecodedCells, ShardError> {
        self.call_decode(disk, decoding, pieces, runs, Some(key))
            .await
    }

    async fn call_decode(
        &self,
        disk: DiskId,
        decoding: &Decoding,
        pieces: &[(ShardAddress, CellRange)],
        runs: &[PackageRun],
        key: Option<&DataKey>,
    ) -> Result<DecodedCells, ShardError> {
        let request = proto::DecodeCellsRequest {
            reduction: Some((&decoding.reduction).into()),
            encoding: Some((&decoding.encoding).into()),
            decoded_len_max: decoding.decoded_len_max,
            pieces: pieces.iter().map(stored_message).collect(),
            data_key: key_bytes(key),
            runs: runs.iter().map(run_message).collect(),
        };
        let (channel, caller) = self.route_to(disk)?;
        let mut stub = ComputeClient::with_interceptor(channel, caller);
        let call = match key {
            Some(_) => Either::Left(stub.decode_encrypted_cells(request)),
            None => Either::Right(stub.decode_cells(request)),
        };
        let reply = self.await_result(disk, call, |message| message.result);
        let reply = reply.await?;
        let output = match reply.outcome {
            Some(Outcome::Output(output)) => output.try_into().ok().map(Ok),
            Some(Outcome::Invalid(invalid)) => invalid.try_into().ok().map(Err),
            None => None,
        };
        Ok(DecodedCells {
            output: output.ok_or_else(|| ShardError::malformed(disk, "decoded result"))?,
            read_bytes: reply.read_bytes,
            peer_bytes: reply.peer_bytes,
        })
    }

    /// Makes a call, and returns the first of its messages that has a result.
    async fn await_result<M, R>(
        &self,
        disk: DiskId,
        call: impl Future<Output = Result<Response<Streaming<M>>, Status>>,
        result_of: fn(M) -> Option<R>,
    ) -> Result<R, ShardError> {
        let mut messages = self.unless_silent(disk, call).await?.into_inner();
        while let Some(message) = self.unless_silent(disk, messages.message()).await? {
            if let Some(result) = result_of(message) {
                // Dropping a stream before its end would make the connection send a reset.
                let _ = tokio::time::timeout(SILENCE_TIMEOUT, messages.message()).await;
                return Ok(result);
            }
        }
        Err(ShardError::malformed(disk, "no result"))
    }

    async fn unless_silent<T>(
        &self,
        disk: DiskId,
        reply: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, ShardError> {
        let Ok(reply) = tokio::time::timeout(SILENCE_TIMEOUT, reply).await else {
            self.report_read(disk, true);
            return Err(ShardError::late(disk));
        };
        reply.map_err(|status| {
            if status.code() == Code::Unavailable {
                return self.record_failure(disk, &status);
            }
            ShardError::from_status(disk, &status)
        })
    }
}

fn address_message(address: ShardAddress) -> proto::ShardAddress {
    proto::ShardAddress {
        disk: id_bytes(address.disk),
        blob: blob_bytes(&address.blob),
        shard: address.shard.into(),
    }
}

fn range_message(range: CellRange) -> proto::CellRange {
    let within_cell = |len: usize| u32::try_from(len).expect("a cell has at most 1 MiB");
    proto::CellRange {
        stripe: range.stripe,
        start: within_cell(range.start),
        len: within_cell(range.len),
    }
}

fn stored_message((shard, range): &(ShardAddress, CellRange)) -> proto::StoredPiece {
    proto::StoredPiece {
        shard: Some(address_message(*shard)),
        range: Some(range_message(*range)),
    }
}

fn run_message(run: &PackageRun) -> proto::PackageRun {
    proto::PackageRun {
        part: run.first.part.into(),
        first: run.first.index,
        stored_len: run.stored_len,
        start: run.wanted.start,
        end: run.wanted.end,
    }
}

fn key_bytes(key: Option<&DataKey>) -> Bytes {
    key.map_or_else(Bytes::new, |key| Bytes::copy_from_slice(key.expose()))
}
