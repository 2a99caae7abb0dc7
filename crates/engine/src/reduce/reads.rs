//! Reads of the bytes that this process reduces itself. Like those of a download, they rebuild cells that are
//! lost, damaged or late.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::mpsc;

use super::batches::{Batch, BlobPieces, Piece};
use super::{ReduceError, Run};
use crate::budget::Reservation;
use crate::error::ReadError;
use crate::get::blob::BlobRead;

/// Time for which a read keeps its share of the buffers that all reductions use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BufferUse {
    /// Until its bytes are dropped, which must happen soon.
    UntilDropped,
    /// Until its bytes have arrived. They then count as working memory of the request.
    UntilReceived,
}

/// Verified bytes of the array.
pub(super) struct Fetched {
    /// Bytes with their positions in the array, in ascending order.
    pub(super) pieces: Vec<(u64, Bytes)>,
    pub(super) _memory: Option<Reservation>,
}

/// Read that has started. Dropping it stops the read.
pub(super) type PendingRead = BoxFuture<'static, Result<Fetched, ReadError>>;

/// Starts the reads of a batch in ascending order, and queues them. Waits while the queue is full or no buffer
/// is free. Stops early if the queue is closed.
pub(super) async fn start_reads<T: From<PendingRead>>(
    run: &Run,
    batch: Batch,
    queue: &mpsc::Sender<T>,
    buffer_use: BufferUse,
) -> Result<(), ReduceError> {
    let BlobPieces { location, pieces } = match batch {
        Batch::Blob(pieces) => pieces,
        Batch::Inline(offset, bytes) => {
            run.cost.add_fetched(bytes.len());
            let fetched = Fetched {
                pieces: vec![(offset, bytes)],
                _memory: None,
            };
            if let Ok(slot) = queue.reserve().await {
                slot.send(T::from(Box::pin(async { Ok(fetched) })));
            }
            return Ok(());
        }
    };
    for pieces in pieces.chunk_by(fit_one_read) {
        let Ok(slot) = queue.reserve().await else {
            break;
        };
        let read = BlobRead {
            location: Arc::clone(&location),
            slices: pieces.iter().flat_map(Piece::slices).copied().collect(),
            runs: pieces
                .iter()
                .filter_map(|piece| piece.run.clone())
                .collect(),
            joined: None,
        };
        let offsets = pieces.iter().map(|piece| piece.offset).collect();
        let memory = run.reductions().memory.reserve_buffer(read.len()).await?;
        let fetching = fetch(run.clone(), read, offsets, memory, buffer_use);
        let reading = run.spawn("read stripe", fetching);
        slot.send(T::from(Box::pin(async { reading.await? })));
    }
    Ok(())
}

/// Returns whether two consecutive pieces can be in one `BlobRead`, which has one slice per cell at most.
fn fit_one_read(first: &Piece, second: &Piece) -> bool {
    first.rest.is_empty()
        && first.slice.stripe == second.slice.stripe
        && first.slice.cell < second.slice.cell
}

async fn fetch(
    run: Run,
    read: BlobRead,
    offsets: Vec<u64>,
    memory: Reservation,
    buffer_use: BufferUse,
) -> Result<Fetched, ReadError> {
    let stored = read.fetch(&run.shared).await?;
    run.cost.add_fetched(stored.received_len);
    let mut buffers = stored.slices;
    if let Some(decryptor) = read.decryptor() {
        let pool = &run.reductions().pool;
        let len = read.len() as u64;
        buffers = pool.run_sized(len, || decryptor.finish(buffers)).await?;
    }
    // A piece is in one cell or is one package, so it yields one buffer.
    assert_eq!(buffers.len(), offsets.len(), "each piece has one buffer");
    Ok(Fetched {
        pieces: offsets.into_iter().zip(buffers).collect(),
        _memory: (buffer_use == BufferUse::UntilDropped).then_some(memory),
    })
}
