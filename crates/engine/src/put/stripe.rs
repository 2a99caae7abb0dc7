//! Reads one stripe at a time from the body of a write.

use std::time::Duration;

use bytes::Bytes;
use cairn_erasure::geometry::{Geometry, GeometryError};
use cairn_types::cluster::Profile;
use cairn_types::encryption::{PACKAGE_LEN, PACKAGE_PLAIN_LEN, decrypted_len, encrypted_len};

use crate::budget::Reservation;
use crate::engine::SharedEngine;
use crate::error::StageError;
use crate::placement::Placement;
use crate::receive::{Pieces, Reception};
use crate::source::{Body, Source};

/// Maximum wait for memory once part of the body has been read. It is long because rejecting the body would
/// waste what the client has sent.
pub(super) const ONGOING_BODY_TIMEOUT: Duration = Duration::from_mins(1);

/// Maximum length in bytes of a buffer with clear text that is to be encrypted: the packages of the longest cell.
const CLEAR_PIECE_LEN: usize = 16 * PACKAGE_PLAIN_LEN;

/// Stored length of a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BlobLength {
    /// Exact number of bytes. A body that ends earlier is an error.
    Exactly(u64),
    /// Upper limit, for a body that may end earlier. At least one more byte of the body has already arrived.
    UpTo(u64),
}

/// Stripe of the body before it is encrypted and encoded.
pub(super) struct PlainStripe {
    /// Number of the stripe in the blob, from 0.
    pub(super) number: u32,
    /// Bytes that were read from the body for the stripe, tied to their memory in the budget.
    pub(super) received: Vec<Bytes>,
    /// The `k` data cells, padded with zeros after the end of the blob; empty if `received` is to be encrypted.
    /// They share the buffers of `received` but not its reservation, so that a disk in this process cannot hold
    /// that memory while it hangs.
    pub(super) cells: Vec<Bytes>,
    pub(super) cell_len: usize,
    /// Number of bytes of the blob in the stripe, excluding padding.
    pub(super) stored_len: usize,
    pub(super) is_last: bool,
}

/// Cuts the next bytes of a body into the stripes of one blob.
pub(super) struct StripeCutter<'a, S> {
    shared: &'a SharedEngine,
    body: &'a mut Body<S>,
    /// Geometry of the blob; that of the longest possible blob if `may_end` is set.
    geometry: Geometry,
    /// Stored length up to which the blob is narrow. It fits into one narrow stripe.
    narrow_len_max: u64,
    /// Whether the body has an unknown length.
    may_end: bool,
    /// Whether the bytes are to be encrypted.
    encrypts: bool,
    /// Position in the body at which the blob starts.
    start: u64,
}

impl<'a, S: Source> StripeCutter<'a, S> {
    pub(super) fn new(
        shared: &'a SharedEngine,
        body: &'a mut Body<S>,
        placement: &Placement,
        length: BlobLength,
        encrypts: bool,
        narrow_len_max: u64,
    ) -> Result<Self, GeometryError> {
        let (BlobLength::Exactly(len) | BlobLength::UpTo(len)) = length;
        let mut cutter = Self {
            shared,
            narrow_len_max,
            geometry: Geometry::new(placement.profile, placement.cell_len, len)?,
            may_end: matches!(length, BlobLength::UpTo(_)),
            encrypts,
            start: body.read_len(),
            body,
        };
        cutter.narrow_if_small(len);
        Ok(cutter)
    }

    /// Returns the profile of the blob, which is final once the first stripe is read.
    pub(super) fn profile(&self) -> Profile {
        self.geometry.profile()
    }

    /// Returns the body, for other purposes than reading from it.
    pub(super) fn body(&mut self) -> &mut Body<S> {
        self.body
    }

    /// Reads the next stripe, which has this number, into memory from the budget.
    ///
    /// After a full stripe of a body of unknown length, this waits until more bytes arrive or the body ends. Only
    /// then is it known whether the stripe is the last one.
    pub(super) async fn read(&mut self, number: u32) -> Result<PlainStripe, StageError<S::Error>> {
        let (received, cells) = if self.encrypts {
            (self.read_packages(number).await?, Vec::new())
        } else {
            self.read_cells(number).await?
        };
        let stripe = self.geometry.stripe_range(number);
        let stored_end = self.stored_len();
        let stored_len = stripe_len(stored_end.min(stripe.end) - stripe.start);
        let is_last = number + 1 == self.geometry.stripe_count()
            || (stored_end <= stripe.end && self.has_ended().await?);
        let cell_len = self.geometry.cell_len_for(stored_len);
        Ok(PlainStripe {
            number,
            received,
            cells,
            cell_len,
            stored_len,
            is_last,
        })
    }

    /// Reads bytes that are stored as they are. Returns `PlainStripe::received` and `PlainStripe::cells`.
    async fn read_cells(
        &mut self,
        number: u32,
    ) -> Result<(Vec<Bytes>, Vec<Bytes>), StageError<S::Error>> {
        let k = self.geometry.profile().k();
        let cell_len = self.geometry.cell_len(number);
        let len = self.geometry.stripe_plain_len(number);
        let (pieces, mut memory) = self.receive(len, cell_len, k * cell_len).await?;
        // If the body has ended within the stripe, the cells are shorter than expected.
        let cell_len = self.geometry.cell_len_for(pieces.len());
        let mut buffers = pieces.recut(cell_len).into_buffers();
        buffers.resize(self.profile().k(), Vec::new());
        let mut received = Vec::new();
        let mut cells = Vec::new();
        for mut buffer in buffers {
            let len = buffer.len();
            buffer.resize(cell_len, 0);
            let cell = Bytes::from(buffer);
            if len > 0 {
                received.push(memory.split(cell_len).attach_to(cell.slice(..len)));
            }
            cells.push(cell);
        }
        Ok((received, cells))
    }

    /// Reads the clear text of the packages that start in a stripe. There may be none, if stripes do not consist
    /// of whole packages.
    async fn read_packages(&mut self, number: u32) -> Result<Vec<Bytes>, StageError<S::Error>> {
        let end = self.geometry.stripe_range(number).end;
        let end = end
            .next_multiple_of(PACKAGE_LEN as u64)
            .min(self.geometry.blob_len());
        let len =
            stripe_len(decrypted_len(end).expect("a blob ends with a package") - self.read_len());
        if len == 0 || self.has_ended().await? {
            return Ok(Vec::new());
        }
        let piece_len = len.div_ceil(len.div_ceil(CLEAR_PIECE_LEN));
        let piece_len = piece_len.next_multiple_of(PACKAGE_PLAIN_LEN).min(len);
        let (pieces, mut memory) = self
            .receive(len, piece_len, len.next_multiple_of(piece_len))
            .await?;
        let pieces = pieces.into_buffers().into_iter();
        Ok(pieces
            .map(|piece| memory.split(piece_len).attach_to(piece))
            .collect())
    }

    /// Receives `len` bytes in pieces of `piece_len`, or fewer at the end of a body of unknown length.
    async fn receive(
        &mut self,
        len: usize,
        piece_len: usize,
        memory_len: usize,
    ) -> Result<(Pieces, Reservation), StageError<S::Error>> {
        let shared = self.shared;
        let body = &mut *self.body;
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
        let budget = &shared.stripe_budget;
        let reception = Reception {
            spool: &shared.spool,
            budget: budget.common(),
            len,
            piece_len,
            looks_ahead: self.may_end,
        };
        let reserve = || budget.take(memory_len, timeout, is_retry);
        let (pieces, memory) = reception.run(body, reserve).await?;
        if pieces.len() < len && !self.may_end {
            return Err(body.wrong_length(body.read_len()));
        }
        if pieces.len() < len {
            self.narrow_if_small(self.stored_len());
        }
        Ok((pieces, memory))
    }

    /// Makes the blob narrow if it is small enough. `stored_len` is an upper bound of its length.
    fn narrow_if_small(&mut self, stored_len: u64) {
        if stored_len <= self.narrow_len_max {
            self.geometry = self.geometry.narrow();
        }
    }

    /// Returns the stored length of the bytes that were read for this blob.
    fn stored_len(&self) -> u64 {
        if self.encrypts {
            encrypted_len(self.read_len())
        } else {
            self.read_len()
        }
    }

    /// Returns the number of bytes that were read from the body for this blob.
    fn read_len(&self) -> u64 {
        self.body.read_len() - self.start
    }

    /// Returns whether a body of unknown length has no further bytes.
    async fn has_ended(&mut self) -> Result<bool, StageError<S::Error>> {
        Ok(self.may_end && !self.body.has_more().await?)
    }
}

fn stripe_len(len: u64) -> usize {
    usize::try_from(len).expect("a stripe has a few MiB")
}
