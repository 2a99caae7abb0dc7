//! Reads from one blob: maps object bytes to the cells that store them, and decrypts these.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_cluster_client::shards::FrameCheck;
use cairn_crypto::body::{BodyKey, DecryptError, Decryptor, PackageId, PackageRun};
use cairn_erasure::{CellSlice, FRAME_LEN, Geometry};
use cairn_types::encryption::{PACKAGE_LEN, PACKAGE_OVERHEAD, PACKAGE_PLAIN_LEN};
use cairn_types::id::BlobId;

use super::cell::concat;
use super::holders::Holders;
use super::joined::JoinedReads;
use super::stripe::{Purpose, StripeBytes, StripeRead, read_stripe};
use crate::budget::Reservation;
use crate::engine::SharedEngine;
use crate::error::ReadError;

const PACKAGE_BYTES: u64 = PACKAGE_LEN as u64;
const PACKAGE_PLAIN_BYTES: u64 = PACKAGE_PLAIN_LEN as u64;

/// Bytes after whose decryption a task lets other tasks have its thread.
pub(super) const DECRYPTION_STEP_LEN: usize = 1 << 20;

/// Length in bytes below which the cells of a read are joined before decryption. They would yield single
/// packages, each of which takes a copy and a write to the socket.
const JOINED_LEN_LIMIT: usize = 4 * PACKAGE_LEN;

/// Geometry of a blob and the disks that hold its shards.
#[derive(Debug)]
pub(crate) struct BlobLocation {
    pub(crate) blob: BlobId,
    pub(crate) geometry: Geometry,
    pub(crate) holders: Holders,
    /// Key and first package of a blob that is to be decrypted. Requested ranges then count clear text.
    pub(crate) decryption: Option<(BodyKey, PackageId)>,
}

/// Maximum extent of a single read. A read that decrypts ends with the last package within that extent, but has
/// at least one package.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadSize {
    /// The rest of the current stripe.
    Stripe,
    /// The rest of the current cell.
    Cell,
    /// The rest of this number of frames, within the current cell.
    Frames(usize),
}

/// Single read from a blob.
#[derive(Debug, Clone)]
pub(crate) struct BlobRead {
    pub(crate) location: Arc<BlobLocation>,
    /// Stored bytes in order, with at most one slice per cell. They are in one stripe, unless a package
    /// straddles stripes.
    pub(crate) slices: Vec<CellSlice>,
    /// Packages that the slices consist of; empty if nothing is decrypted.
    pub(crate) runs: Vec<PackageRun>,
    /// Requests that the read shares with its neighbours.
    pub(crate) joined: Option<Arc<JoinedReads>>,
}

/// Time at which the packages of a read are decrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DecryptionTime {
    /// During the read, which finds and replaces a damaged cell.
    OnArrival,
    /// When the bytes are needed. If a package fails, the caller must read it again with `OnArrival`.
    OnDemand,
}

/// Result of a read.
pub(super) enum ReadOutput {
    /// Requested bytes, in order.
    Ready(Vec<Bytes>),
    Encrypted(Decryption),
}

/// Packages of a read that are neither verified nor decrypted yet.
pub(super) struct Decryption {
    decryptor: Decryptor,
    stored: VecDeque<Bytes>,
    /// Bytes that were decrypted since the task last let others have its thread.
    step_len: usize,
    memory: Option<Reservation>,
}

impl BlobLocation {
    /// Returns the stored bytes that hold `range`, and their packages if they are to be decrypted.
    pub(crate) fn stored(&self, range: Range<u64>) -> (Range<u64>, Option<PackageRun>) {
        let Some((_, first)) = &self.decryption else {
            return (range, None);
        };
        let start = range.start / PACKAGE_PLAIN_BYTES * PACKAGE_BYTES;
        let end = range.end.div_ceil(PACKAGE_PLAIN_BYTES) * PACKAGE_BYTES;
        let end = end.min(self.geometry.blob_len());
        let skip = range.start % PACKAGE_PLAIN_BYTES;
        let run = PackageRun {
            first: first.at_offset(range.start),
            stored_len: end - start,
            wanted: skip..skip + range.end - range.start,
        };
        (start..end, Some(run))
    }

    /// Returns the read for the first bytes of `range`, which must be within the blob and not empty.
    pub(crate) fn first_read(self: &Arc<Self>, range: Range<u64>, size: ReadSize) -> BlobRead {
        let (stored, _) = self.stored(range.clone());
        let first = self.geometry.slices(stored.clone()).next();
        let first = first.expect("a section lies within its blob");
        let limit = match size {
            ReadSize::Stripe => self.geometry.stripe_range(first.stripe).end,
            ReadSize::Cell => stored.start + first.take as u64,
            ReadSize::Frames(count) => {
                stored.start + first.take.min(count * FRAME_LEN - first.skip) as u64
            }
        };
        let end = if self.decryption.is_some() && limit < stored.end {
            limit.max(stored.start + PACKAGE_BYTES) / PACKAGE_BYTES * PACKAGE_PLAIN_BYTES
        } else {
            limit
        };
        let (stored, run) = self.stored(range.start..end.min(range.end));
        BlobRead {
            location: Arc::clone(self),
            slices: self.geometry.slices(stored).collect(),
            runs: run.into_iter().collect(),
            joined: None,
        }
    }
}

impl BlobRead {
    /// Returns the memory that the read needs in bytes: whole frames, and the copies of packages that
    /// straddle cells.
    pub(crate) fn len(&self) -> usize {
        let mut frames_len = 0;
        let mut stored_len = 0;
        let mut copies_len = 0;
        for slice in &self.slices {
            if !self.runs.is_empty() && stored_len % PACKAGE_LEN != 0 {
                copies_len += PACKAGE_LEN;
            }
            frames_len += slice.frames_len;
            stored_len += slice.take;
        }
        frames_len + copies_len.min(stored_len)
    }

    /// Returns the number of bytes that the read yields.
    pub(crate) fn requested_len(&self) -> u64 {
        if self.runs.is_empty() {
            return self.slices.iter().map(|slice| slice.take as u64).sum();
        }
        self.runs.iter().map(PackageRun::requested_len).sum()
    }

    /// Returns the decryptor for the result of `fetch`, if that is encrypted.
    pub(crate) fn decryptor(&self) -> Option<Decryptor> {
        let (key, _) = self.location.decryption.as_ref()?;
        Some(Decryptor::new(key, self.runs.iter().cloned()))
    }

    /// Reads the stored bytes, one stripe at a time.
    pub(crate) async fn fetch(&self, shared: &SharedEngine) -> Result<StripeBytes, ReadError> {
        self.fetch_with(shared, Purpose::Client(FrameCheck::Hashes))
            .await
    }

    /// Like `fetch`, but as background work. Returns after the pause that the disks demand.
    pub(super) async fn fetch_in_background(
        &self,
        shared: &SharedEngine,
    ) -> Result<Vec<Bytes>, ReadError> {
        let stored = self.fetch_with(shared, Purpose::Background).await?;
        if !stored.pause.is_zero() {
            tokio::time::sleep(stored.pause).await;
        }
        Ok(stored.slices)
    }

    async fn fetch_with(
        &self,
        shared: &SharedEngine,
        purpose: Purpose,
    ) -> Result<StripeBytes, ReadError> {
        let mut all = StripeBytes::default();
        for slices in self.slices.chunk_by(share_a_stripe) {
            let read = StripeRead {
                location: &self.location,
                stripe: slices.first().map_or(0, |slice| slice.stripe),
                slices,
                purpose,
                joined: self.joined.as_deref(),
            };
            let stripe = read_stripe(shared, &read).await?;
            all.slices.extend(stripe.slices);
            all.received_len += stripe.received_len;
            all.pause = all.pause.max(stripe.pause);
        }
        Ok(all)
    }

    /// Reads the requested bytes, and splits `memory` among the returned buffers. Each buffer releases its
    /// share when it is dropped.
    pub(super) async fn run(
        &self,
        shared: &SharedEngine,
        memory: Option<Reservation>,
    ) -> Result<Vec<Bytes>, ReadError> {
        let Some((key, _)) = &self.location.decryption else {
            let stored = self.fetch(shared).await?.slices;
            return Ok(attach(
                memory,
                stored,
                self.slices.iter().map(|slice| slice.frames_len),
            ));
        };
        let read = |check| async move {
            let mut decryption = self.fetch_packages(shared, key, check).await?;
            let mut plain = Vec::new();
            while let Some(buffers) = decryption.next().await? {
                plain.extend(buffers);
            }
            Ok::<_, ReadError>(plain)
        };
        // The tags detect any damage, so hashing is only needed to find out which cell has it.
        let plain = match read(FrameCheck::Tags).await {
            Err(ReadError::Decrypt(_)) => Box::pin(read(FrameCheck::Hashes)).await?,
            plain => plain?,
        };
        Ok(attach_to_decrypted(memory, plain))
    }

    /// Like `run`, but can leave the decryption to the caller.
    pub(super) async fn run_or_defer(
        &self,
        shared: &SharedEngine,
        memory: Option<Reservation>,
        time: DecryptionTime,
    ) -> Result<ReadOutput, ReadError> {
        match &self.location.decryption {
            Some((key, _)) if time == DecryptionTime::OnDemand => {
                let mut decryption = self.fetch_packages(shared, key, FrameCheck::Tags).await?;
                decryption.memory = memory;
                Ok(ReadOutput::Encrypted(decryption))
            }
            Some(_) | None => self.run(shared, memory).await.map(ReadOutput::Ready),
        }
    }

    async fn fetch_packages(
        &self,
        shared: &SharedEngine,
        key: &BodyKey,
        check: FrameCheck,
    ) -> Result<Decryption, ReadError> {
        let fetched = self.fetch_with(shared, Purpose::Client(check)).await?;
        let mut stored = fetched.slices;
        let len: usize = stored.iter().map(Bytes::len).sum();
        if self.runs.len() == 1 && len < JOINED_LEN_LIMIT {
            stored = vec![concat(stored, len)];
        }
        Ok(Decryption {
            decryptor: Decryptor::new(key, self.runs.iter().cloned()),
            stored: stored.into(),
            step_len: 0,
            memory: None,
        })
    }
}

impl Decryption {
    /// Decrypts the next cell, and returns its requested bytes with their share of the memory, or `None` at the end.
    /// Cancel safe.
    ///
    /// Runs on the caller's thread. That is the same work as TLS does on these threads. On the CPU pool, downloads
    /// would wait for the hashing of uploads.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Bytes>>, DecryptError> {
        if self.step_len >= DECRYPTION_STEP_LEN && !self.stored.is_empty() {
            self.step_len = 0;
            tokio::task::yield_now().await;
        }
        let Some(cell) = self.stored.pop_front() else {
            return self.decryptor.check_complete().map(|()| None);
        };
        self.step_len += cell.len();
        let mut plain = Vec::new();
        self.decryptor.push(cell, &mut plain)?;
        let memory = if self.stored.is_empty() {
            self.memory.take()
        } else {
            let len: usize = plain.iter().map(|buffer| packages_len(buffer)).sum();
            self.memory.as_mut().map(|memory| memory.split(len))
        };
        Ok(Some(attach_to_decrypted(memory, plain)))
    }
}

fn share_a_stripe(first: &CellSlice, second: &CellSlice) -> bool {
    first.stripe == second.stripe
}

/// Returns the length in bytes of the packages that held `plain`.
fn packages_len(plain: &[u8]) -> usize {
    plain.len() + plain.len().div_ceil(PACKAGE_PLAIN_LEN) * PACKAGE_OVERHEAD
}

/// Gives each buffer the memory of its packages, and the last one all that is left.
fn attach_to_decrypted(memory: Option<Reservation>, plain: Vec<Bytes>) -> Vec<Bytes> {
    let mut lens: Vec<usize> = plain.iter().map(|buffer| packages_len(buffer)).collect();
    lens.pop();
    attach(memory, plain, lens.into_iter().chain([usize::MAX]))
}

fn attach(
    memory: Option<Reservation>,
    buffers: Vec<Bytes>,
    lens: impl Iterator<Item = usize>,
) -> Vec<Bytes> {
    let Some(mut memory) = memory else {
        return buffers;
    };
    let buffers = buffers.into_iter().zip(lens);
    buffers
        .map(|(buffer, len)| memory.split(len).attach_to(buffer))
        .collect()
}
