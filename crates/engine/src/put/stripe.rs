//! Reads one stripe at a time from the body of a write.

use std::time::Duration;

use bytes::Bytes;
use cairn_erasure::Geometry;

use crate::engine::SharedEngine;
use crate::error::StageError;
use crate::receive::Reception;
use crate::source::{Body, Source};

/// Maximum wait for memory once part of the body has been read. It is long because rejecting the body would
/// waste what the client has sent.
pub(super) const ONGOING_BODY_TIMEOUT: Duration = Duration::from_mins(1);

/// Number of bytes that a blob takes from the body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BlobLength {
    /// Exact number of bytes. A body that ends earlier is an error.
    Exactly(u64),
    /// Upper limit, for a body that may end earlier. At least one more byte of the body has already arrived.
    UpTo(u64),
}

/// Stripe of the body before it is encoded.
pub(super) struct PlainStripe {
    /// Number of the stripe in the blob, from 0.
    pub(super) number: u32,
    /// The `k` data cells, all of equal length, padded with zeros after the end of the blob.
    pub(super) cells: Vec<Bytes>,
    /// The same cells, tied to their memory in the budget. The disks get `cells` instead, so that a disk in this
    /// process cannot hold that memory while it hangs.
    reserved_cells: Vec<Bytes>,
    /// Number of bytes in `cells` that belong to the body, excluding padding.
    pub(super) plain_len: usize,
    pub(super) is_last: bool,
}

impl PlainStripe {
    /// Returns the stripe's bytes without the padding. Copies nothing.
    pub(super) fn plain_bytes(&self) -> Vec<Bytes> {
        let mut rest = self.plain_len;
        let pieces = self.reserved_cells.iter().map(|cell| {
            let len = cell.len().min(rest);
            rest -= len;
            cell.slice(..len)
        });
        pieces.filter(|piece| !piece.is_empty()).collect()
    }
}

/// Reads a stripe of the body into memory from the budget.
///
/// For a body of unknown length, `geometry` is that of the longest possible blob. After a full stripe of such
/// a body, this waits until more bytes arrive or the body ends. Only then is it known whether the stripe is
/// the last one.
pub(super) async fn read_stripe<S: Source>(
    shared: &SharedEngine,
    body: &mut Body<S>,
    geometry: &Geometry,
    number: u32,
    length: BlobLength,
) -> Result<PlainStripe, StageError<S::Error>> {
    let timeout = if body.has_begun() {
        ONGOING_BODY_TIMEOUT
    } else {
        shared.config.budget_timeout
    };
    let is_retry = body.is_retry();
    if S::NEEDS_MEMORY && !is_retry {
        body.prepare(timeout).await?;
    } else if body.has_begun() {
        // Wait for data before reserving memory, so that a client that pauses between stripes holds none.
        body.await_bytes().await?;
    }
    let (budget, k) = (&shared.stripe_budget, geometry.profile().k());
    let may_end = matches!(length, BlobLength::UpTo(_));
    let reception = Reception {
        spool: &shared.spool,
        budget: budget.common(),
        len: geometry.stripe_plain_len(number),
        piece_len: geometry.cell_len(number),
        looks_ahead: may_end,
    };
    let reserve = || budget.take(k * reception.piece_len, timeout, is_retry);
    let (pieces, mut memory) = reception.run(body, reserve).await?;
    let plain_len = pieces.len();
    if plain_len < reception.len && !may_end {
        return Err(body.wrong_length(body.read_len()));
    }
    // If the body has ended within the stripe, the cells are shorter than expected.
    let cell_len = geometry.cell_len_for(plain_len);
    let mut cells = pieces.recut(cell_len).into_buffers();
    cells.resize(k, Vec::new());
    let cells = cells.into_iter().map(|mut cell| {
        cell.resize(cell_len, 0);
        let cell = Bytes::from(cell);
        (cell.clone(), memory.split(cell_len).attach_to(cell))
    });
    let (cells, reserved_cells) = cells.unzip();
    Ok(PlainStripe {
        number,
        cells,
        reserved_cells,
        plain_len,
        is_last: number + 1 == geometry.stripe_count() || (may_end && !body.has_more().await?),
    })
}
