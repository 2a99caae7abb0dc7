//! Reads the requested bytes of one stripe, either directly from their data cells or by decoding other cells.
//!
//! The reader first requests only the frames that contain requested bytes, from their data cells.
//!
//! A read is *degraded* when one of these cells fails or is late, or when its disk is known to be slow or
//! unavailable. Then the reader also requests other cells, until `k` cells have arrived or are expected in
//! time. The read ends as soon as it has either all requested frames, or `k` cells from which it decodes the
//! missing frames.
//!
//! Decoding needs the same range of frames from every cell. This range is called the *span*. It runs from the
//! first to the last frame that contains a requested byte in any cell. The other cells are always read over
//! the whole span.
//!
//! A *hedge* requests other cells because some are late. Each of these requests takes a token from the
//! `HedgeBudget`. No tokens are needed if all late disks were already known to be slow, and the disks of the
//! other cells are not.
//!
//! A cell counts as failed only when no other disk is likely to have it; during a move, several may (see
//! `holders`). If fewer than `k` cells can be read, the reader gets the newest topology and tries all disks that
//! are left. It also retries unavailable disks for a while, because a restarting node or a disk that is being
//! opened will be back soon.
//!
//! The caller holds memory for the requested frames. A degraded read reserves memory for the other cells from
//! the transfer budget, all at once. It may have to wait for this memory, but cannot deadlock: a read that
//! already has it needs no more, and releases it as soon as the disks have replied. A hedge does not wait for
//! memory.

use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::shards::FrameCheck;
use cairn_cluster_client::{ShardError, ShardErrorKind};
use cairn_erasure::{CellSlice, FRAME_LEN, Restore, codec};
use cairn_runtime::phases::{self, Phase};
use cairn_runtime::{Backoff, timer_now};
use cairn_types::id::DiskId;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::time::error::Elapsed;

use super::ONGOING_DOWNLOAD_TIMEOUT;
use super::blob::BlobLocation;
use super::cell::{FrameRange, frames_len, read_frames};
use super::holders::Routes;
use super::joined::JoinedReads;
use crate::budget::{BudgetExhausted, Reservation};
use crate::engine::SharedEngine;
use crate::error::ReadError;

/// Time after which a cell that has not arrived counts as failed.
const CELL_TIMEOUT: Duration = Duration::from_secs(10);

/// Pauses before unavailable disks are retried, which happens when no other cells are left.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// Maximum number of bytes that are decoded directly on the async thread. For so few bytes, handing the work
/// to the CPU pool costs more time than it saves.
const ASYNC_DECODING_LEN: usize = 64 * 1024;

/// Stored bytes to read from one stripe.
pub(super) struct StripeRead<'a> {
    pub(super) location: &'a BlobLocation,
    /// Number of the stripe in the blob, from 0.
    pub(super) stripe: u32,
    /// Byte ranges to read, in order. There is at most one per data cell.
    pub(super) slices: &'a [CellSlice],
    pub(super) purpose: Purpose,
    pub(super) joined: Option<&'a JoinedReads>,
}

/// Kind of work that a read belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A request of a client, or a copy.
    Client(FrameCheck),
    /// Work within the disks' budget for repair. It is not hedged, and affects neither the hedging of other reads
    /// nor the metrics.
    Background,
}

/// State of the request for one cell's span (see the module documentation). `Failed` and a late `InFlight`
/// are also used for a narrower request that covers only the frames with requested bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
enum CellState {
    NotRequested,
    InFlight {
        is_late: bool,
    },
    Received(Bytes),
    Failed {
        /// Whether a retry may succeed, because the disk is only unavailable.
        can_retry: bool,
    },
}

/// State of the frames in one cell that contain bytes which the client requested.
#[derive(Debug, Clone, Default)]
struct RequestedFrames {
    /// Whether a request for exactly these frames was sent to the disk. Stays false if the frames are the
    /// whole span, because `CellState` tracks that request.
    is_requested: bool,
    received: Option<Bytes>,
    /// Disk of the latest request for the cell, whichever frames it was for.
    disk: Option<DiskId>,
    /// Whether the latest request has outlasted a hedge delay.
    is_late: bool,
}

/// Result of one request to a disk.
struct CellReply {
    /// Index of the cell in its stripe.
    index: usize,
    disk: DiskId,
    frames: FrameRange,
    /// The frames, and the pause that the disk demands.
    result: Result<(Bytes, Duration), ShardError>,
}

/// Memory for the cells that a degraded read needs besides the requested frames.
enum DecodeMemory<'a> {
    None,
    Waiting(BoxFuture<'a, Result<Reservation, BudgetExhausted>>),
    Reserved { _held: Reservation },
}

enum Event {
    Reply(CellReply),
    Memory(Result<Reservation, BudgetExhausted>),
}

struct StripeReader<'a> {
    shared: &'a SharedEngine,
    read: &'a StripeRead<'a>,
    routes: Routes<'a>,
    span: FrameRange,
    /// State of the requested frames in each cell, by cell index.
    requested: Vec<RequestedFrames>,
    /// State of each cell's span, by cell index.
    cells: Vec<CellState>,
    in_flight: FuturesUnordered<BoxFuture<'a, CellReply>>,
    decode_memory: DecodeMemory<'a>,
    received_len: usize,
    pause: Duration,
    is_degraded: bool,
    /// Whether a hedge delay has passed since the last hedge.
    is_hedge_due: bool,
    last_error: Option<ShardError>,
    last_exhausted: Option<BudgetExhausted>,
}

/// Requested bytes of a stripe, verified by frame hashes unless the caller verifies tags.
#[derive(Default)]
pub(crate) struct StripeBytes {
    /// One buffer for each slice of the read.
    pub(crate) slices: Vec<Bytes>,
    /// Number of bytes that disks have sent, including the cells for decoding.
    pub(crate) received_len: usize,
    /// Longest pause that a disk has demanded of background work.
    pub(super) pause: Duration,
}

/// Reads the requested bytes of a stripe.
pub(super) async fn read_stripe(
    shared: &SharedEngine,
    read: &StripeRead<'_>,
) -> Result<StripeBytes, ReadError> {
    let mut reader = StripeReader::new(shared, read);
    reader.request_slices();
    let mut hedge_after = read.hedge_after(shared);
    let deadline = shared.clock.monotonic() + shared.config.disk_timeout;
    let mut backoff = BACKOFF;
    loop {
        let received_len = reader.received_len;
        let pause = reader.pause;
        let with_len = |slices| StripeBytes {
            slices,
            received_len,
            pause,
        };
        if let Some(slices) = reader.received_slices() {
            return Ok(with_len(slices));
        }
        if reader.is_decodable() {
            // Boxed because this future holds a second copy of the reader.
            return Box::pin(reader.decode()).await.map(with_len);
        }
        let waits_for_memory = matches!(reader.decode_memory, DecodeMemory::Waiting(_));
        if reader.in_flight.is_empty() && !waits_for_memory {
            // Boxed because this future is large, and hardly any read needs it.
            if Box::pin(reader.relocate()).await {
                continue;
            }
            let pause = backoff.next_delay();
            if !reader.may_recover() || shared.clock.monotonic() + pause > deadline {
                return Err(reader.failure());
            }
            let _waiting = phases::wait(Phase::Disks);
            tokio::time::sleep(pause).await;
            reader.retry_unavailable();
            continue;
        }
        match reader.next_event_within(hedge_after).await {
            Ok(Some(Event::Reply(reply))) => reader.handle_reply(reply),
            Ok(Some(Event::Memory(memory))) => reader.handle_memory(memory),
            Ok(None) => {}
            Err(_) => {
                reader.hedge();
                hedge_after *= 2;
            }
        }
    }
}

impl StripeRead<'_> {
    fn is_for_client(&self) -> bool {
        self.purpose != Purpose::Background
    }

    /// Returns the present hedge delay. Its minimum is longer if the disks reply only after several cells.
    fn hedge_after(&self, shared: &SharedEngine) -> Duration {
        let (min, max) = shared.config.hedge_after;
        let cells = self.joined.map_or(1, JoinedReads::read_count);
        shared.read_latency.hedge_after().max(max.min(min * cells))
    }
}

impl<'a> StripeReader<'a> {
    fn new(shared: &'a SharedEngine, read: &'a StripeRead<'a>) -> Self {
        let width = read.location.geometry.profile().width();
        let first = read.slices.iter().map(|slice| slice.first_frame).min();
        let end = read
            .slices
            .iter()
            .map(|slice| slice.first_frame + slice.frame_count)
            .max();
        let first = first.unwrap_or(0);
        Self {
            shared,
            read,
            routes: Routes::new(shared, &read.location.holders),
            span: FrameRange {
                first,
                count: end.unwrap_or(first) - first,
            },
            requested: vec![RequestedFrames::default(); width],
            cells: vec![CellState::NotRequested; width],
            in_flight: FuturesUnordered::new(),
            decode_memory: DecodeMemory::None,
            received_len: 0,
            pause: Duration::ZERO,
            is_degraded: false,
            is_hedge_due: false,
            last_error: None,
            last_exhausted: None,
        }
    }

    /// Like `next_event`, but fails after `delay`, or after the hedge delay if that has become longer meanwhile.
    async fn next_event_within(&mut self, delay: Duration) -> Result<Option<Event>, Elapsed> {
        let start = timer_now();
        let mut deadline = start + delay;
        loop {
            let event = tokio::time::timeout_at(deadline, self.next_event()).await;
            let extended = start + self.read.hedge_after(self.shared);
            if event.is_ok() || extended <= deadline {
                return event;
            }
            deadline = extended;
        }
    }

    /// Waits for the next reply or for memory; `None` if nothing is in flight. Cancel safe.
    async fn next_event(&mut self) -> Option<Event> {
        let DecodeMemory::Waiting(waiting) = &mut self.decode_memory else {
            return self.in_flight.next().await.map(Event::Reply);
        };
        tokio::select! {
            biased;
            Some(reply) = self.in_flight.next() => Some(Event::Reply(reply)),
            memory = waiting => Some(Event::Memory(memory)),
        }
    }

    /// Requests failed cells from the disks that are left in the newest topology. Returns whether there are any.
    async fn relocate(&mut self) -> bool {
        if self.last_exhausted.is_some() {
            return false;
        }
        self.routes.update().await;
        self.retry_failed()
    }

    /// Returns whether the read could succeed if the unavailable disks or the root group were back.
    fn may_recover(&self) -> bool {
        let is_lost = |cell: &&CellState| matches!(cell, CellState::Failed { can_retry: false });
        let lost = self.cells.iter().filter(is_lost).count();
        let is_within_parity = lost <= self.read.location.geometry.profile().m();
        self.last_exhausted.is_none() && (is_within_parity || self.routes.may_be_outdated())
    }

    fn retry_unavailable(&mut self) {
        self.routes.forget(ShardErrorKind::Unavailable);
        self.retry_failed();
    }

    /// Makes failed cells that have an untried disk available as substitutes. Returns whether there are any.
    fn retry_failed(&mut self) -> bool {
        let mut has_any = false;
        for (index, cell) in self.cells.iter_mut().enumerate() {
            if matches!(cell, CellState::Failed { .. }) && self.routes.next(index).is_some() {
                *cell = CellState::NotRequested;
                has_any = true;
            }
        }
        self.request_substitutes();
        has_any
    }

    fn failure(self) -> ReadError {
        let may_recover = self.may_recover();
        match self.last_exhausted {
            Some(exhausted) => exhausted.into(),
            None => ReadError::Stripe {
                blob: self.read.location.blob,
                stripe: self.read.stripe,
                may_recover,
                source: self.last_error,
            },
        }
    }

    /// Requests the frames that contain the client's bytes. If a disk is known to be slow or unavailable and
    /// at least `k` healthy disks remain, skips that disk and requests other cells instead.
    fn request_slices(&mut self) {
        let readable = (0..self.cells.len()).filter(|index| self.is_readable(*index));
        let has_enough = readable.count() >= self.read.location.geometry.profile().k();
        for slice in self.read.slices {
            let index = usize::from(slice.cell);
            if self.is_readable(index) || !has_enough {
                self.earn_hedges();
                self.request(index, frames_of(slice));
            } else {
                self.is_degraded = true;
            }
        }
        self.request_substitutes();
    }

    /// Treats all cells in flight as late, and requests other cells instead. Requests nothing if memory or
    /// hedge tokens are short.
    fn hedge(&mut self) {
        let late: Vec<usize> = (0..self.cells.len())
            .filter(|index| self.is_in_flight(*index))
            .collect();
        if late.is_empty() || !self.read.is_for_client() {
            return;
        }
        self.report_late_reads(&late);
        let is_known_slow = !late.iter().any(|index| self.is_readable(*index));
        let is_first = !std::mem::replace(&mut self.is_hedge_due, true);
        let substitutes = self.substitutes(self.received_count(), &late);
        if substitutes.is_empty() {
            return;
        }
        let had_memory = matches!(self.decode_memory, DecodeMemory::Reserved { .. });
        if !self.try_reserve_memory() {
            return;
        }
        let is_free = is_known_slow && substitutes.iter().all(|index| self.is_readable(*index));
        if !is_free && !self.shared.hedge_budget.try_take(substitutes.len()) {
            if is_first {
                self.shared.counters.withheld_hedges.inc();
            }
            if !had_memory {
                self.decode_memory = DecodeMemory::None;
            }
            return;
        }
        self.is_degraded = true;
        self.is_hedge_due = false;
        for index in late {
            self.set(index, CellState::InFlight { is_late: true });
        }
        for index in substitutes {
            self.shared.counters.hedged_reads.inc();
            self.request(index, self.span);
        }
    }

    /// Credits a request to the budget of hedges.
    fn earn_hedges(&self) {
        if self.read.is_for_client() {
            self.shared.hedge_budget.add_read();
        }
    }

    /// Returns whether a request for the cell is in flight, and no hedge has replaced it.
    fn is_in_flight(&self, index: usize) -> bool {
        match (self.cells.get(index), self.requested.get(index)) {
            (Some(CellState::InFlight { is_late }), _) => !*is_late,
            (Some(CellState::NotRequested), Some(frames)) => {
                frames.is_requested && frames.received.is_none()
            }
            (Some(_) | None, _) => false,
        }
    }

    /// Reports the disks of late cells, unless there are more than parity can replace. That points to an
    /// overload, which decoding would make worse.
    fn report_late_reads(&mut self, late: &[usize]) {
        let is_overload = late.len() > self.read.location.geometry.profile().m();
        for index in late {
            let Some(request) = self.requested.get_mut(*index) else {
                continue;
            };
            request.is_late = true;
            if !is_overload && let Some(disk) = request.disk {
                self.shared.shards.report_read(disk, true);
            }
        }
    }

    fn handle_reply(&mut self, reply: CellReply) {
        let index = reply.index;
        let frames = reply.frames;
        let failure = reply.result.as_ref().err().map(|error| error.kind);
        self.routes.record(index, reply.disk, failure);
        match reply.result {
            Ok((bytes, pause)) => {
                self.pause = self.pause.max(pause);
                if self.read.is_for_client()
                    && self.requested.get(index).is_some_and(|cell| !cell.is_late)
                {
                    self.shared.shards.report_read(reply.disk, false);
                }
                self.received_len += bytes.len();
                if frames == self.span {
                    self.set(index, CellState::Received(bytes.clone()));
                } else if self.cells.get(index) == Some(&CellState::InFlight { is_late: true }) {
                    // These frames are only a part of the span, so they do not help to decode. But the disk
                    // does reply, so the span can be requested from it.
                    self.set(index, CellState::NotRequested);
                }
                if self.requested_frames_of(index) == Some(frames)
                    && let Some(requested) = self.requested.get_mut(index)
                {
                    requested.received = Some(bytes);
                }
            }
            Err(_) if self.is_readable(index) => self.request(index, frames),
            Err(error) => {
                let can_retry = self.routes.can_retry(index);
                self.last_error = Some(error);
                self.is_degraded = true;
                self.set(index, CellState::Failed { can_retry });
            }
        }
        self.request_substitutes();
    }

    fn handle_memory(&mut self, memory: Result<Reservation, BudgetExhausted>) {
        match memory {
            Ok(reservation) => {
                self.decode_memory = DecodeMemory::Reserved { _held: reservation };
                self.request_substitutes();
            }
            Err(exhausted) => {
                self.decode_memory = DecodeMemory::None;
                self.last_exhausted = Some(exhausted);
            }
        }
    }

    /// If the read is degraded, requests more cells until `k` have either arrived or are expected in time. If
    /// no memory is free for them, starts waiting for memory instead.
    fn request_substitutes(&mut self) {
        if !self.is_degraded {
            return;
        }
        let is_timely = |cell: &&CellState| matches!(cell, CellState::InFlight { is_late: false });
        let timely = self.cells.iter().filter(is_timely).count();
        let substitutes = self.substitutes(self.received_count() + timely, &[]);
        if substitutes.is_empty() {
            return;
        }
        if !self.try_reserve_memory() {
            self.await_memory();
            return;
        }
        for index in substitutes {
            self.earn_hedges();
            self.request(index, self.span);
        }
    }

    /// Chooses further cells to request, so that together with the `expected` cells there are `k`. Prefers
    /// disks that are not known to be slow or unavailable, and never chooses a cell in `except`.
    fn substitutes(&self, expected: usize, except: &[usize]) -> Vec<usize> {
        let mut substitutes: Vec<usize> = (0..self.cells.len())
            .filter(|index| self.cells.get(*index) == Some(&CellState::NotRequested))
            .filter(|index| !except.contains(index))
            .collect();
        substitutes.sort_by_key(|index| !self.is_readable(*index));
        let k = self.read.location.geometry.profile().k();
        substitutes.truncate(k.saturating_sub(expected));
        substitutes
    }

    /// Reserves memory for decoding without waiting. Returns whether it is reserved now.
    fn try_reserve_memory(&mut self) -> bool {
        if matches!(self.decode_memory, DecodeMemory::None) {
            let len = self.decode_memory_len();
            if let Some(reservation) = self.shared.transfer_budget.try_take(len) {
                self.decode_memory = DecodeMemory::Reserved { _held: reservation };
            }
        }
        matches!(self.decode_memory, DecodeMemory::Reserved { .. })
    }

    fn await_memory(&mut self) {
        if matches!(self.decode_memory, DecodeMemory::None) {
            let len = self.decode_memory_len();
            let budget = &self.shared.transfer_budget;
            let taking = budget.take(len, ONGOING_DOWNLOAD_TIMEOUT);
            self.decode_memory = DecodeMemory::Waiting(Box::pin(taking));
        }
    }

    /// Returns how many bytes to reserve for decoding: the length of the span for each of the `k+m` cells.
    ///
    /// Cells whose requested frames cover the whole span are not counted, because the caller already holds
    /// memory for them. The copies that the decoder makes of shared buffers are not counted either.
    fn decode_memory_len(&self) -> usize {
        let cell_len = self.read.location.geometry.cell_len(self.read.stripe);
        let span_len = frames_len(cell_len, self.span).unwrap_or(0);
        let slices = self.read.slices.iter();
        let held = slices.filter(|slice| frames_of(slice) == self.span).count();
        span_len * self.cells.len().saturating_sub(held)
    }

    fn request(&mut self, index: usize, frames: FrameRange) {
        let Some(disk) = self.routes.next(index) else {
            let can_retry = self.routes.can_retry(index);
            return self.set(index, CellState::Failed { can_retry });
        };
        if frames == self.span {
            self.set(index, CellState::InFlight { is_late: false });
        }
        if let Some(requested) = self.requested.get_mut(index) {
            requested.is_requested |= frames != self.span;
            requested.disk = Some(disk);
            requested.is_late = false;
        }
        let engine = self.shared;
        let read = self.read;
        self.in_flight.push(Box::pin(async move {
            let _waiting = phases::wait_for_disk(disk);
            let start = engine.clock.monotonic();
            let reading = read_frames(engine, read, disk, index, frames);
            let result = tokio::time::timeout(CELL_TIMEOUT, reading)
                .await
                .unwrap_or_else(|_| Err(ShardError::late(disk)));
            if result.is_ok() && read.is_for_client() {
                engine
                    .read_latency
                    .record(engine.clock.monotonic().saturating_sub(start));
            }
            CellReply {
                index,
                disk,
                frames,
                result,
            }
        }));
    }

    /// Returns the requested bytes, one buffer for each slice, if all of them arrived without decoding.
    fn received_slices(&self) -> Option<Vec<Bytes>> {
        self.read
            .slices
            .iter()
            .map(|slice| {
                let requested = self.requested.get(usize::from(slice.cell))?;
                let frames = requested.received.as_ref()?;
                Some(frames.slice(slice.skip..slice.skip + slice.take))
            })
            .collect()
    }

    fn is_decodable(&self) -> bool {
        self.received_count() >= self.read.location.geometry.profile().k()
    }

    fn received_count(&self) -> usize {
        let is_received = |cell: &&CellState| matches!(cell, CellState::Received(_));
        self.cells.iter().filter(is_received).count()
    }

    /// Notes the disks whose late cells are replaced by decoding, for the phases of the request.
    fn note_left_out(&self) {
        for (cell, request) in self.cells.iter().zip(&self.requested) {
            if let (CellState::InFlight { is_late: true }, Some(disk)) = (cell, request.disk) {
                phases::leave_out(disk);
            }
        }
    }

    /// Decodes the requested bytes from the received cells, of which there are at least `k`.
    async fn decode(self) -> Result<Vec<Bytes>, ReadError> {
        self.note_left_out();
        drop(self.in_flight);
        let missing = self.read.slices.iter().filter(|slice| {
            let cell = self.cells.get(usize::from(slice.cell));
            !matches!(cell, Some(CellState::Received(_)))
        });
        let missing = u64::try_from(missing.count()).expect("at most k");
        if self.read.is_for_client() {
            self.shared.counters.degraded_reads.inc_by(missing);
        }
        let mut cells: Vec<Option<Bytes>> = self
            .cells
            .into_iter()
            .map(|cell| match cell {
                CellState::Received(bytes) => Some(bytes),
                CellState::NotRequested | CellState::InFlight { .. } | CellState::Failed { .. } => {
                    None
                }
            })
            .collect();
        let profile = self.read.location.geometry.profile();
        let len: usize = cells.iter().flatten().map(Bytes::len).sum();
        let decode = move || {
            codec(profile)
                .reconstruct(&mut cells, Restore::Data)
                .map(|()| cells)
        };
        let decoded = if len <= ASYNC_DECODING_LEN {
            decode()
        } else {
            self.shared.cpu.run(decode).await
        };
        let cells = decoded.map_err(|error| ReadError::Record {
            reason: error.to_string(),
        })?;
        let slices = self.read.slices.iter().map(|slice| {
            let cell = cells.get(usize::from(slice.cell))?.as_ref()?;
            let before = usize::try_from(slice.first_frame - self.span.first).ok()? * FRAME_LEN;
            let start = before + slice.skip;
            let requested = start..start + slice.take;
            if slice.frame_count == self.span.count {
                return Some(cell.slice(requested));
            }
            // Copy the bytes, because a slice would keep the whole span in memory, and the span's memory is
            // reserved only until this function returns.
            cell.get(requested).map(Bytes::copy_from_slice)
        });
        slices
            .collect::<Option<_>>()
            .ok_or_else(|| ReadError::Record {
                reason: "the decoded stripe lacks a data cell".to_owned(),
            })
    }

    fn requested_frames_of(&self, index: usize) -> Option<FrameRange> {
        let mut slices = self.read.slices.iter();
        slices
            .find(|slice| usize::from(slice.cell) == index)
            .map(frames_of)
    }

    fn is_readable(&self, index: usize) -> bool {
        self.routes.is_readable(index)
    }

    fn set(&mut self, index: usize, state: CellState) {
        if let Some(cell) = self.cells.get_mut(index) {
            *cell = state;
        }
    }
}

fn frames_of(slice: &CellSlice) -> FrameRange {
    FrameRange {
        first: slice.first_frame,
        count: slice.frame_count,
    }
}
