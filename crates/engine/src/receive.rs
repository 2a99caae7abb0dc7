//! Receives a client's bytes into reserved memory, without letting a slow client hold up other requests.
//!
//! Normally the bytes go straight into memory. If the client is slow while memory is scarce, its bytes move
//! to the spool and the memory is released. The memory is reserved again when all bytes have arrived.
//!
//! A client's grace period (`CLIENT_GRACE`) starts when its memory is requested, not when it is granted. So
//! the grace periods of queued clients overlap, and the last request in the queue does not wait for their
//! sum.

mod pieces;
mod spool;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::timer_now;
use tokio::time::Instant;

use crate::budget::{Budget, BudgetExhausted, Reservation};
use crate::engine::Engine;
use crate::error::StageError;
use crate::source::{Body, BodyLength, Source};
pub(crate) use pieces::Pieces;
pub(crate) use spool::Spool;
use spool::{BLOCK_LEN, Block};

/// Time for which even a slow client keeps its reservation while memory is scarce.
const CLIENT_GRACE: Duration = Duration::from_millis(100);

/// Longer grace period that applies if the spool fails. A client that is still slow after this period is
/// rejected as soon as memory is scarce.
const NO_SPOOL_GRACE: Duration = Duration::from_secs(5);

/// Minimum grace period left once memory is granted, even if waiting for it used up `NO_SPOOL_GRACE`. Without
/// this minimum, a brief pause by the client would fail the request.
const QUEUED_NO_SPOOL_GRACE: Duration = Duration::from_millis(250);

/// Minimum grace period left once memory is granted, even if waiting for it used up `CLIENT_GRACE`. This is
/// enough to read the bytes that have already arrived.
const QUEUED_CLIENT_GRACE: Duration = Duration::from_millis(5);

/// Extension of the grace period per received byte. A client that sends 16 MB/s or more keeps its memory.
const BYTE_GRACE: Duration = Duration::from_nanos(62);

/// Limit on `BYTE_GRACE` extensions: they move the deadline at most this far beyond the current time.
const PAUSE_GRACE: Duration = Duration::from_millis(25);

/// A chunk of at least this many bytes indicates a backlog: the server is the bottleneck, not the client. After
/// such a chunk, an expired deadline is extended from the current time.
const BACKLOG_LEN: usize = 16 * 1024;

/// Interval at which a slow upload checks whether memory has become scarce.
const SCARCITY_INTERVAL: Duration = Duration::from_millis(50);

/// Allocation size in bytes for the buffers that collect data until there is a full block to spool.
const TAIL_PIECE_LEN: usize = 4096;

/// Description of the next bytes to receive from a body.
pub(crate) struct Reception<'a> {
    pub(crate) spool: &'a Arc<Spool>,
    /// Budget that is watched for scarcity. While it is scarce, a slow client has to release its memory.
    pub(crate) budget: &'a Budget,
    /// Number of bytes to receive, unless the body ends sooner.
    pub(crate) len: usize,
    /// Length of the pieces in which the bytes are returned.
    pub(crate) piece_len: usize,
    /// Whether, after receiving `len` bytes, to wait until it is clear whether the body continues or ends.
    pub(crate) looks_ahead: bool,
}

/// Received bytes that do not count against any memory budget.
struct SpooledBytes {
    blocks: Vec<Block>,
    /// Bytes after `blocks`, at most `BLOCK_LEN`.
    tail: Pieces,
    /// Number of bytes in `blocks` and `tail`.
    len: usize,
}

impl Engine {
    /// Reads up to `len_max` bytes from `source`, and reserves `memory_len` bytes of `budget` for them. If
    /// the source is slow while memory is scarce, the memory is released until the bytes have arrived.
    ///
    /// # Errors
    /// When the source fails, or no memory became free within `timeout`.
    pub async fn receive<S: Source>(
        &self,
        source: S,
        len_max: usize,
        budget: &Budget,
        memory_len: usize,
        timeout: Duration,
    ) -> Result<(Bytes, Reservation), StageError<S::Error>> {
        let reception = Reception {
            spool: &self.shared.spool,
            budget,
            len: len_max,
            piece_len: len_max,
            looks_ahead: true,
        };
        let mut body = Body::new(source, BodyLength::Unknown);
        let received = reception.run(&mut body, || budget.take(memory_len, timeout));
        let (pieces, memory) = Box::pin(received).await?;
        let bytes = pieces.into_buffers().pop().unwrap_or_default();
        Ok((bytes.into(), memory))
    }
}

impl Reception<'_> {
    /// Receives the bytes, and returns them together with a reservation obtained from `reserve`. Reads
    /// nothing before the first reservation, so that an overloaded server can reject a body before the client
    /// sends it.
    pub(crate) async fn run<S, F>(
        &self,
        body: &mut Body<S>,
        reserve: impl Fn() -> F,
    ) -> Result<(Pieces, Reservation), StageError<S::Error>>
    where
        S: Source,
        F: Future<Output = Result<Reservation, BudgetExhausted>>,
    {
        let mut requested_at = timer_now();
        let mut memory = reserve().await?;
        let mut pieces = Pieces::new(self.piece_len);
        let deadline = (requested_at + CLIENT_GRACE).max(timer_now() + QUEUED_CLIENT_GRACE);
        if self.fill(body, &mut pieces, deadline).await? {
            return Ok((pieces, memory));
        }
        pieces = match self.start_spooling(pieces).await {
            Ok(mut spooled) => {
                drop(memory);
                self.fill_spool(body, &mut spooled).await?;
                requested_at = timer_now();
                memory = reserve().await?;
                let loaded = self.spool.load(spooled.blocks, self.piece_len).await;
                let mut loaded = loaded.map_err(StageError::Spool)?;
                loaded.append_all(&spooled.tail);
                loaded
            }
            Err(pieces) => pieces,
        };
        // Normally all bytes have arrived by now. If the spool failed, receive the rest into memory, with a
        // longer grace period.
        let deadline = (requested_at + NO_SPOOL_GRACE).max(timer_now() + QUEUED_NO_SPOOL_GRACE);
        if self.fill(body, &mut pieces, deadline).await? {
            return Ok((pieces, memory));
        }
        Err(StageError::TooSlow)
    }

    /// Receives the remaining bytes into `pieces`. Stops and returns `false` if memory is scarce after the
    /// client's `deadline`, which is extended as bytes arrive.
    async fn fill<S: Source>(
        &self,
        body: &mut Body<S>,
        pieces: &mut Pieces,
        mut deadline: Instant,
    ) -> Result<bool, StageError<S::Error>> {
        loop {
            let missing = self.len - pieces.len();
            let bytes = tokio::select! {
                biased;
                bytes = self.next_bytes(body, missing) => bytes?,
                // Only server-side copies set `NEEDS_MEMORY`. They read from disks and are never spooled.
                () = self.await_scarcity(deadline), if !S::NEEDS_MEMORY => return Ok(false),
            };
            if bytes.is_empty() {
                return Ok(true);
            }
            // Chunks arrive in arbitrary sizes, but a cell must be contiguous. Normally this is the only place
            // where the engine copies the body.
            pieces.append(&bytes);
            let earned = BYTE_GRACE * u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            let now = timer_now();
            if bytes.len() >= BACKLOG_LEN {
                deadline = deadline.max(now);
            }
            deadline = (now + PAUSE_GRACE).clamp(deadline, deadline + earned);
        }
    }

    /// Waits until `deadline`, and then until memory is scarce.
    async fn await_scarcity(&self, deadline: Instant) {
        tokio::time::sleep_until(deadline).await;
        while !self.budget.is_scarce() {
            tokio::time::sleep(SCARCITY_INTERVAL).await;
        }
        // Lets the connection pass on bytes that have already arrived.
        tokio::task::yield_now().await;
    }

    /// Moves the received bytes out of reserved memory: to the spool, or to small buffers if they fill less
    /// than a block. If the spool fails, returns `pieces` as the error.
    async fn start_spooling(&self, pieces: Pieces) -> Result<SpooledBytes, Pieces> {
        let len = pieces.len();
        let (blocks, tail) = if len < BLOCK_LEN {
            (Vec::new(), pieces.recut(TAIL_PIECE_LEN))
        } else {
            (self.spool.store(pieces).await?, Pieces::new(TAIL_PIECE_LEN))
        };
        Ok(SpooledBytes { blocks, tail, len })
    }

    /// Appends the missing bytes to `spooled`. Stops early, without losing bytes, if the spool fails.
    async fn fill_spool<S: Source>(
        &self,
        body: &mut Body<S>,
        spooled: &mut SpooledBytes,
    ) -> Result<(), StageError<S::Error>> {
        loop {
            let missing = (self.len - spooled.len).min(BLOCK_LEN - spooled.tail.len());
            let bytes = self.next_bytes(body, missing).await?;
            if bytes.is_empty() {
                return Ok(());
            }
            spooled.tail.append(&bytes);
            spooled.len += bytes.len();
            if spooled.tail.len() == BLOCK_LEN {
                let block = std::mem::replace(&mut spooled.tail, Pieces::new(TAIL_PIECE_LEN));
                match self.spool.store(block.recut(BLOCK_LEN)).await {
                    Ok(blocks) => spooled.blocks.extend(blocks),
                    Err(block) => {
                        spooled.tail = block;
                        return Ok(());
                    }
                }
            }
        }
    }

    /// Returns up to `missing` bytes, or an empty buffer when there is nothing more to receive. Cancel safe
    /// if the source's `next` is.
    async fn next_bytes<S: Source>(
        &self,
        body: &mut Body<S>,
        missing: usize,
    ) -> Result<Bytes, StageError<S::Error>> {
        if missing == 0 && !self.looks_ahead {
            return Ok(Bytes::new());
        }
        body.read(missing).await
    }
}
