//! Read path: streams the bytes of a version, reading a bounded amount ahead of the client.

mod background;
pub(crate) mod blob;
mod cached;
mod cell;
mod download;
mod hedge_budget;
mod holders;
mod joined;
mod latency;
pub(crate) mod parts;
pub(crate) mod pin;
pub(crate) mod plan;
mod schedule;
mod stripe;
mod window;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_crypto::DataKey;
use cairn_erasure::FRAME_LEN;
use cairn_runtime::{phases, timer_now};
use cairn_types::namespace::data::UploadKey;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, Extent, ObjectVersion, PartSpan};
use futures::future::BoxFuture;
use tokio::sync::oneshot;

use crate::budget::{Counted, GrantedRead, Reservation, Turn};
use crate::engine::{Engine, SharedEngine};
use crate::error::ReadError;
pub use background::BlobReader;
use blob::{DECRYPTION_STEP_LEN, Decryption, DecryptionTime, ReadOutput, ReadSize};
pub use download::Download;
pub(crate) use hedge_budget::HedgeBudget;
pub(crate) use latency::ReadLatency;
use parts::PartRows;
use pin::BlobPins;
use plan::{ReadForm, ReadPlan, ReadStep};
use window::ReadWindow;

/// Maximum wait for memory once a download has begun. It is long because the client has already received the
/// response headers, so a failure would abort the response.
const ONGOING_DOWNLOAD_TIMEOUT: Duration = Duration::from_mins(1);

/// Reader of the requested bytes of a version. Dropping it stops all reads.
pub(crate) struct RangeReader {
    shared: Arc<SharedEngine>,
    /// Requested bytes, with the position at which the next read starts.
    plan: ReadPlan,
    consumer: Consumer,
    /// Started reads whose bytes were not returned yet, in order.
    reads: VecDeque<StartedRead>,
    /// Total number of bytes that the entries of `reads` request from disks.
    reading_bytes: usize,
    window: ReadWindow,
    /// Claim to a share of the memory for reads, which only a `Consumer::Client` has.
    share: Option<Counted>,
    /// Place in the queue for the next read, which is kept while single frames are read.
    turn: Option<Turn>,
    /// Memory that `prepare` reserved for a copy. Successive reads reuse it.
    copy_memory: Option<Reservation>,
    /// Bytes of finished reads, in order.
    ready: VecDeque<Bytes>,
    /// Finished read that follows `ready`. Each of its cells is decrypted when the client requests it, so that the
    /// socket copies the bytes from the processor's cache.
    encrypted: Option<Decryption>,
    /// Time at which a client's reads after the first are decrypted; `OnArrival` once a package has failed.
    decryption_time: DecryptionTime,
    /// Bytes from the page cache since the task last let others have its thread; `None` if the last read was an
    /// ordinary one.
    cached_len: Option<usize>,
    len: u64,
    has_begun: bool,
    /// Whether a read has failed. From then on the stream returns only errors, so that it never ends as if it
    /// were complete.
    has_failed: bool,
    pins: Option<BlobPins>,
}

/// Kind of recipient of the bytes. It determines whether they are read ahead or on demand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Consumer {
    /// A client that takes the bytes at its own pace. They are read ahead, with memory from the budget for
    /// reads.
    Client,
    /// A slow client whose read-ahead memory was reclaimed. Each frame is read only when it is requested.
    SlowClient,
    /// A copy that writes the bytes elsewhere. Each read starts on demand, and fits into the memory that
    /// `prepare` reserved.
    Copy,
}

enum StartedRead {
    /// Bytes from the metadata record, which need no read.
    Inline(Bytes),
    Stripe {
        /// The bytes, and the time that it took to read them.
        result: oneshot::Receiver<Result<(ReadOutput, Duration), ReadError>>,
        len: usize,
    },
}

impl Engine {
    /// Starts to read the byte range `range` of a version. `version` must be a complete record, not a `head`
    /// result. `key` is its data key, if it is encrypted.
    ///
    /// Returns once the first bytes have arrived, so that an immediate failure is reported here instead of in
    /// the middle of the response body.
    ///
    /// A download reads ahead within its share of the memory budget, and otherwise takes turns with the others.
    /// The caller may consume it slowly: see `Download`.
    ///
    /// # Errors
    /// `Superseded` if the version was replaced or removed before its parts were looked up: the caller should
    /// look up the key again. Replacing the version later does not end the read.
    pub fn get<'a>(
        &'a self,
        bucket: &'a Arc<BucketEntry>,
        version: &'a ObjectVersion,
        range: Range<u64>,
        key: Option<&'a DataKey>,
    ) -> BoxFuture<'a, Result<Download, ReadError>> {
        Box::pin(async move {
            let form = ReadForm::clear(version, key)?;
            let rows = PartRows::ByEntry(self.uploads(), bucket);
            self.download(rows, version, range, form).await
        })
    }

    /// Like `get`, for the bytes of an encrypted version as they are stored. `range` counts those bytes.
    pub fn get_encrypted<'a>(
        &'a self,
        bucket: &'a Arc<BucketEntry>,
        version: &'a ObjectVersion,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Download, ReadError>> {
        let rows = PartRows::ByEntry(self.uploads(), bucket);
        Box::pin(self.download(
            rows,
            version,
            range,
            ReadForm::Stored { is_encrypted: true },
        ))
    }

    /// Starts a download of either form of a version's bytes.
    pub(crate) async fn download(
        &self,
        rows: PartRows<'_>,
        version: &ObjectVersion,
        range: Range<u64>,
        form: ReadForm,
    ) -> Result<Download, ReadError> {
        let shared = &self.shared;
        let plan = ReadPlan::for_version(shared, rows, version, range.clone(), form).await?;
        shared.adapt_budgets();
        if let Some(download) = Download::at_once(shared, &plan, range.end - range.start).await? {
            return Ok(download);
        }
        let mut reader = RangeReader::new(shared, plan, range, Consumer::Client);
        reader.pin_blobs();
        reader.cached_len = reader.read_from_cache();
        if reader.cached_len.is_none() {
            reader.start_next_read().await?;
            reader.read_ahead();
            reader.await_first_read().await?;
        }
        Ok(Download::new(reader))
    }

    /// Opens the byte range `range` of a version as the source of a copy. Does not read anything yet.
    pub(crate) async fn get_for_copy(
        &self,
        bucket: &Arc<BucketEntry>,
        version: &ObjectVersion,
        range: Range<u64>,
        form: ReadForm,
    ) -> Result<RangeReader, ReadError> {
        let shared = &self.shared;
        let rows = PartRows::ByEntry(self.uploads(), bucket);
        let plan = ReadPlan::for_version(shared, rows, version, range.clone(), form).await?;
        let mut reader = RangeReader::new(shared, plan, range, Consumer::Copy);
        reader.pin_blobs();
        Ok(reader)
    }

    /// Like `get_for_copy`, for the source that an upload holds. `spans` are the parts of that source.
    pub(crate) async fn get_slice(
        &self,
        bucket: &Arc<BucketEntry>,
        upload: &UploadKey,
        spans: &[PartSpan],
        range: Range<u64>,
        form: ReadForm,
    ) -> Result<RangeReader, ReadError> {
        let shared = &self.shared;
        let rows = PartRows::Held(self.uploads(), bucket);
        let plan = ReadPlan::for_slice(shared, rows, upload, spans, range.clone(), form).await?;
        let mut reader = RangeReader::new(shared, plan, range, Consumer::Copy);
        reader.pin_blobs();
        Ok(reader)
    }

    /// Opens the blobs of a staged body as the source of a copy. The blobs need no pins, because they are not
    /// removed while the staged body exists.
    pub(crate) async fn get_staged(&self, extents: &[Extent]) -> Result<RangeReader, ReadError> {
        let len = extents.iter().map(|extent| extent.stored_len).sum();
        let plan = ReadPlan::for_extents(&self.shared, extents, len).await?;
        Ok(RangeReader::new(&self.shared, plan, 0..len, Consumer::Copy))
    }

    /// Like `get_staged`, for the `len` bytes of clear text of a part that is encrypted with `key`.
    pub(crate) async fn get_staged_part(
        &self,
        content: &Content,
        len: u64,
        key: &DataKey,
        part: u16,
    ) -> Result<RangeReader, ReadError> {
        let plan = ReadPlan::for_staged_part(&self.shared, content, len, key, part).await?;
        Ok(RangeReader::new(&self.shared, plan, 0..len, Consumer::Copy))
    }
}

impl RangeReader {
    fn new(
        shared: &Arc<SharedEngine>,
        plan: ReadPlan,
        range: Range<u64>,
        consumer: Consumer,
    ) -> Self {
        Self {
            shared: Arc::clone(shared),
            plan,
            consumer,
            reads: VecDeque::new(),
            reading_bytes: 0,
            window: ReadWindow::new(shared.config.read_ahead_bytes),
            share: (consumer == Consumer::Client)
                .then(|| shared.stripe_budget.reads().add_download()),
            turn: None,
            copy_memory: None,
            ready: VecDeque::new(),
            encrypted: None,
            decryption_time: DecryptionTime::OnDemand,
            cached_len: None,
            len: range.end - range.start,
            has_begun: false,
            has_failed: false,
            pins: None,
        }
    }

    /// Returns the total length of the requested range in bytes, including bytes that were already returned.
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Delivers the next bytes, or returns `None` at the end. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, ReadError> {
        let bytes = self.next_undelivered().await?;
        Ok(bytes.inspect(|bytes| self.plan.record_delivery(bytes.len())))
    }

    /// Drops all bytes that were read but not delivered, to free their memory. Later calls read them again.
    fn rewind(&mut self) {
        self.reads.clear();
        self.reading_bytes = 0;
        self.turn = None;
        self.ready.clear();
        self.encrypted = None;
        self.plan.rewind();
    }

    /// Returns the next bytes, or `None` at the end. The caller records their delivery. Cancel safe.
    async fn next_undelivered(&mut self) -> Result<Option<Bytes>, ReadError> {
        if self.has_failed {
            return Err(ReadError::Stopping);
        }
        loop {
            if let Some(bytes) = self.ready.pop_front() {
                return Ok(Some(bytes));
            }
            if let Some(encrypted) = &mut self.encrypted {
                match encrypted.next().await {
                    Ok(Some(pieces)) => self.ready.extend(pieces),
                    Ok(None) => self.encrypted = None,
                    // The repeated read reports the error, unless parity makes up for the damage.
                    Err(_) => {
                        self.decryption_time = DecryptionTime::OnArrival;
                        self.rewind();
                    }
                }
                continue;
            }
            self.window.end_consuming(timer_now());
            if self.cached_len >= Some(DECRYPTION_STEP_LEN) {
                self.cached_len = Some(0);
                tokio::task::yield_now().await;
            }
            if let Some(len) = self.read_from_cache() {
                *self.cached_len.get_or_insert(0) += len;
                continue;
            }
            self.start_next_read().await?;
            // The short last stripe of a cached blob is an ordinary read, and the next blob is probably cached too.
            let reads_ahead = self.cached_len.take().is_none() || !self.plan.is_between_sections();
            if reads_ahead {
                self.read_ahead();
            }
            if self.reads.is_empty() {
                // Everything was read, so the blobs are no longer needed.
                self.pins = None;
                return Ok(None);
            }
            self.await_first_read().await?;
            if reads_ahead {
                self.read_ahead();
            }
        }
    }

    /// Reserves the memory that the next reads of a copy will reuse, replacing the previous reservation. Does
    /// nothing while bytes from earlier reads remain to be consumed.
    ///
    /// A copy must call this before it reserves memory for writing the same bytes: see the lock order of
    /// `StripeBudget::copies`.
    ///
    /// # Errors
    /// When no memory became free in time.
    pub(crate) async fn prepare(&mut self, timeout: Duration) -> Result<(), ReadError> {
        if !self.reads.is_empty() || !self.ready.is_empty() {
            return Ok(());
        }
        // The memory is returned before the next reservation, so that concurrent copies take turns.
        self.copy_memory = None;
        let at_least = |len: usize| len.max(FRAME_LEN);
        let copies = self.shared.stripe_budget.copies();
        self.copy_memory = copies.try_take(at_least(self.next_read_len(ReadSize::Stripe)));
        if self.copy_memory.is_none() {
            let bytes = at_least(self.next_read_len(ReadSize::Cell));
            self.copy_memory = Some(copies.take(bytes, timeout).await?);
        }
        Ok(())
    }

    /// Starts the next read if `reads` is empty. A download may wait for its turn; a copy uses the
    /// memory from `prepare`. Cancel safe.
    async fn start_next_read(&mut self) -> Result<(), ReadError> {
        if !self.reads.is_empty() {
            return Ok(());
        }
        if self.consumer != Consumer::Copy && self.plan.blob().is_some() {
            let started = self.start_in_turn().await;
            self.has_failed = started.is_err();
            return Ok(started?);
        }
        self.turn = None;
        if let Some(step) = self.plan.peek(self.copy_read_size()) {
            self.start_read(step, None);
        }
        Ok(())
    }

    /// Returns the largest read size that fits into `copy_memory`.
    fn copy_read_size(&self) -> ReadSize {
        let reserved = self.copy_memory.as_ref().map_or(0, Reservation::len_bytes);
        let sizes = [ReadSize::Stripe, ReadSize::Cell];
        let mut fitting = sizes
            .into_iter()
            .filter(|size| self.next_read_len(*size) <= reserved);
        fitting.next().unwrap_or(ReadSize::Frames(1))
    }

    /// Waits for the first started read and moves its bytes to `ready` or `encrypted`. Cancel safe.
    async fn await_first_read(&mut self) -> Result<(), ReadError> {
        let Some(first) = self.reads.front_mut() else {
            return Ok(());
        };
        match first {
            StartedRead::Inline(bytes) => self.ready.push_back(bytes.clone()),
            StartedRead::Stripe { result, len } => {
                let _waiting = self.shared.stripe_budget.reads().add_waiting_download();
                let result = result.await.unwrap_or(Err(ReadError::Stopping));
                self.reading_bytes -= *len;
                self.has_failed = result.is_err();
                let (output, read_time) = result?;
                self.window.begin_consuming(*len, read_time, timer_now());
                match output {
                    ReadOutput::Ready(pieces) => self.ready.extend(pieces),
                    ReadOutput::Encrypted(encrypted) => self.encrypted = Some(encrypted),
                }
            }
        }
        self.reads.pop_front();
        Ok(())
    }

    /// Returns how many bytes a read of this size requests from disks: 0 if the next step needs no disk.
    fn next_read_len(&self, size: ReadSize) -> usize {
        match self.plan.peek(size) {
            Some(ReadStep::Stripe(stripe)) => stripe.len(),
            Some(ReadStep::Inline(_)) | None => 0,
        }
    }

    fn pin_blobs(&mut self) {
        if self.plan.has_blobs() {
            self.pins = Some(BlobPins::start(&self.shared, &self.plan));
        }
    }

    /// Starts the next step of the plan. A stripe is read on a task of its own, which ends when the download
    /// is dropped.
    fn start_read(&mut self, step: ReadStep, granted: Option<GrantedRead>) {
        self.plan.advance(&step);
        // The first read decrypts at once, so that its failure precedes the response.
        let time = if self.consumer == Consumer::Client && self.has_begun {
            self.decryption_time
        } else {
            DecryptionTime::OnArrival
        };
        self.has_begun = true;
        let stripe = match step {
            ReadStep::Inline(bytes) => {
                return self.reads.push_back(StartedRead::Inline(bytes));
            }
            ReadStep::Stripe(stripe) => stripe,
        };
        let (mut sender, result) = oneshot::channel();
        let shared = Arc::clone(&self.shared);
        let len = stripe.len();
        let (memory, limit) = granted.map(|read| (read.memory, read.limit)).unzip();
        let in_flight = memory
            .is_some()
            .then(|| shared.stripe_budget.reads().add_read(len));
        let reading = async move {
            let start = timer_now();
            // Boxed because spawning moves a task several times.
            let result = tokio::select! {
                result = Box::pin(stripe.run_or_defer(&shared, memory, time)) => result,
                () = sender.closed() => return,
            };
            drop((limit, in_flight));
            // Sending fails if the download was dropped.
            let _ = sender.send(result.map(|output| (output, timer_now() - start)));
        };
        self.shared
            .tasks
            .spawn("read stripe", phases::carry(reading));
        self.reading_bytes += len;
        self.reads.push_back(StartedRead::Stripe { result, len });
    }
}

impl std::fmt::Debug for RangeReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RangeReader")
            .field("len", &self.len)
            .finish_non_exhaustive()
    }
}
