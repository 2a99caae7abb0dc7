//! Segment writer: a thread that appends records to one open segment. Writes that finish together share one
//! sync.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use cairn_erasure::frame::HASH_LEN;
use cairn_runtime::io_fault::is_full;
use cairn_runtime::metrics::Timer;
use cairn_runtime::threads::{self, JoinHandle};
use cairn_runtime::{Mutex, disk_sleep};
use cairn_types::id::{BlobId, Epoch};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::{Core, WriteError, losses};
use crate::disk::SegmentFile;
use crate::index::rows::CellLocation;
use crate::record::{HEADER_LEN, Header, RECORD_LEN_MAX, RecordKind};
use crate::registry::BlobRemoval;

/// Maximum total length in bytes of the commands queued for one writer; when the queue is full, callers wait.
const QUEUE_LEN: usize = 4 << 20;

/// Minimum number of bytes that a command takes up in the queue. This also bounds the number of queued
/// commands.
const COMMAND_LEN_MIN: usize = 4096;

/// Number of bytes of commands after which a batch ends. The writer then syncs and acknowledges the finished
/// writes.
const BATCH_LEN_MAX: usize = 4 << 20;

/// Number of unsynced bytes after which the writer syncs even if no caller is waiting. This keeps each sync
/// short.
const UNSYNCED_LEN_MAX: u64 = 32 << 20;

/// Time without commands after which preallocated space is freed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Minimum and maximum number of bytes to preallocate at once. The amount grows with the segment, so that a
/// disk with little data uses little space.
const ALLOCATION_LEN_MIN: u64 = 256 << 10;
const ALLOCATION_LEN_MAX: u64 = 16 << 20;

const SEAL_LEN: u64 = 64;

/// Bytes that are left free for the index, which must record removals even on a full disk.
const INDEX_RESERVE_LEN: u64 = 1 << 20;

/// Bytes of the reserve that compaction may use, so that it also works on a full disk. This is half of the
/// smallest reserve.
const COMPACTION_RESERVE_LEN: u64 = 8 << 20;

static PADDING: [u8; 64] = [0; 64];

type Reply = oneshot::Sender<Result<(), WriteError>>;

/// First error that occurred while the cells of a write attempt were written. It is checked when more cells
/// arrive.
pub(crate) type Failure = Arc<OnceLock<WriteError>>;

/// Cell that is queued for writing.
#[derive(Debug)]
pub(crate) struct CellRecord {
    pub(crate) blob: BlobId,
    pub(crate) shard: u8,
    pub(crate) stripe: u32,
    pub(crate) epoch: Epoch,
    pub(crate) data: Bytes,
    pub(crate) table: Bytes,
    /// First write error, shared by all cells of the same write attempt.
    pub(crate) failure: Failure,
}

#[derive(Debug)]
pub(crate) enum Command {
    Cell {
        sequence: u64,
        cell: CellRecord,
        permit: OwnedSemaphorePermit,
    },
    Finish {
        sequence: u64,
        last: CellRecord,
        root: [u8; HASH_LEN],
        permit: OwnedSemaphorePermit,
        reply: Reply,
    },
    /// Commands that are executed without a sync between them.
    Together {
        commands: Vec<Command>,
        permit: OwnedSemaphorePermit,
    },
    Abandon {
        sequence: u64,
    },
    Remove {
        blobs: Vec<BlobId>,
        permit: OwnedSemaphorePermit,
        reply: Reply,
    },
    Close,
}

/// Handle of a writer thread.
#[derive(Debug)]
pub(crate) struct SegmentWriter {
    /// Queue of commands. The channel is unbounded, but `queue_permits` limits it: each command holds one
    /// permit per byte until it is executed. `Abandon` holds no permits, but is sent at most once per write
    /// attempt.
    commands: UnboundedSender<Command>,
    queue_permits: Arc<Semaphore>,
    syncing_bytes: Arc<AtomicU64>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl SegmentWriter {
    /// Starts a writer thread. If `open` contains a segment number and an end offset, the writer continues
    /// that segment.
    pub(crate) fn start(core: Arc<Core>, open: Option<(u32, u64)>) -> std::io::Result<Self> {
        #[expect(
            clippy::disallowed_methods,
            reason = "`queue_permits` limits the queue"
        )]
        let (commands, mut receiver) = unbounded_channel();
        let syncing_bytes = Arc::new(AtomicU64::new(0));
        let open = match open {
            None => None,
            Some((segment, end)) => Some(OpenSegment {
                segment,
                file: core.disk.reopen_segment(segment)?,
                end,
                allocated_to: end,
            }),
        };
        let writer = WriterThread {
            core: Arc::clone(&core),
            syncing_bytes: Arc::clone(&syncing_bytes),
            open,
            unsynced_bytes: 0,
            finished: Vec::new(),
            removals: Vec::new(),
        };
        let thread = threads::spawn("disk-write", move || {
            // `receiver` is only borrowed, so it survives a panic. The disk is thus taken out of service
            // before the queued commands are dropped and their callers see the failure.
            let run = catch_unwind(AssertUnwindSafe(|| writer.run(&mut receiver)));
            if run.is_err() {
                core.take_out_of_service("write", &"the writer thread panicked");
            }
            // Dropping the receiver alone could miss a command that is just being sent.
            receiver.close();
            while threads::wait(receiver.recv()).is_some() {}
        })?;
        Ok(Self {
            commands,
            queue_permits: Arc::new(Semaphore::new(QUEUE_LEN)),
            syncing_bytes,
            thread: Mutex::new(Some(thread)),
        })
    }

    /// Returns how many MiB are queued or being synced, rounded down. The writer with the lowest load gets the
    /// next shard, and the first writer wins a tie. So small shards gather at the first writer and share its
    /// syncs, while large ones use both writers.
    pub(crate) fn load(&self) -> u64 {
        let queued = QUEUE_LEN.saturating_sub(self.queue_permits.available_permits());
        let queued = u64::try_from(queued).expect("at most the length of the queue");
        (queued + self.syncing_bytes.load(Ordering::Relaxed)) >> 20
    }

    pub(crate) async fn write_cell(
        &self,
        sequence: u64,
        cell: CellRecord,
    ) -> Result<(), WriteError> {
        let permit = self.permit(cell.data.len()).await?;
        self.send(Command::Cell {
            sequence,
            cell,
            permit,
        });
        Ok(())
    }

    pub(crate) async fn finish(
        &self,
        sequence: u64,
        last: CellRecord,
        root: [u8; HASH_LEN],
    ) -> Result<(), WriteError> {
        let permit = self.permit(last.data.len()).await?;
        let (reply, answer) = oneshot::channel();
        self.send(Command::Finish {
            sequence,
            last,
            root,
            permit,
            reply,
        });
        answer.await.map_err(|_| closed_error())?
    }

    /// Queues the ends of several attempts, each given as for `finish`, so that they share one sync. Returns the
    /// channels of their results. The caller bounds the length of the cells.
    pub(crate) async fn finish_all(
        &self,
        attempts: Vec<(u64, CellRecord, [u8; HASH_LEN])>,
    ) -> Vec<oneshot::Receiver<Result<(), WriteError>>> {
        let (replies, answers): (Vec<_>, _) = attempts.iter().map(|_| oneshot::channel()).unzip();
        let len = attempts.iter().map(|(_, last, _)| last.data.len()).sum();
        if let Ok(mut permit) = self.permit(len).await {
            let attempts = attempts.into_iter().zip(replies);
            let commands = attempts.map(|((sequence, last, root), reply)| Command::Finish {
                sequence,
                last,
                root,
                permit: permit.split(0).expect("no permits are taken"),
                reply,
            });
            let commands = commands.collect();
            self.send(Command::Together { commands, permit });
        }
        answers
    }

    pub(crate) async fn remove(&self, blobs: Vec<BlobId>) -> Result<(), WriteError> {
        let permit = self.permit(blobs.len().saturating_mul(HEADER_LEN)).await?;
        let (reply, answer) = oneshot::channel();
        self.send(Command::Remove {
            blobs,
            permit,
            reply,
        });
        answer.await.map_err(|_| closed_error())?
    }

    /// Sends a command. If the writer has ended, the command is dropped and its reply channel closed.
    pub(crate) fn send(&self, command: Command) {
        let _ = self.commands.send(command);
    }

    /// Ends the writer after it has executed all queued commands. Blocks.
    pub(crate) fn close(&self) {
        self.send(Command::Close);
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            // Ignore the result: a panic of the thread was already logged when it happened.
            let _ = thread.join();
        }
    }

    /// Waits until the queue has room for a command of `len` bytes, and reserves that room.
    pub(crate) async fn permit(&self, len: usize) -> Result<OwnedSemaphorePermit, WriteError> {
        let len = len.clamp(COMMAND_LEN_MIN, QUEUE_LEN / 2);
        let permits = u32::try_from(len).expect("at most half the queue");
        let queue = Arc::clone(&self.queue_permits);
        let acquired = queue.acquire_many_owned(permits).await;
        acquired.map_err(|_| closed_error())
    }
}

impl Drop for SegmentWriter {
    fn drop(&mut self) {
        self.send(Command::Close);
    }
}

fn closed_error() -> WriteError {
    WriteError::OutOfService("the disk was closed".to_owned())
}

struct WriterThread {
    core: Arc<Core>,
    /// Number of bytes that are being synced; 0 between syncs.
    syncing_bytes: Arc<AtomicU64>,
    open: Option<OpenSegment>,
    unsynced_bytes: u64,
    /// Write attempts that have written their last cell and are waiting for a sync.
    finished: Vec<(u64, Reply)>,
    /// Removals whose tombstones are written and wait for a sync.
    removals: Vec<(BlobRemoval, Reply)>,
}

struct OpenSegment {
    segment: u32,
    file: Box<dyn SegmentFile>,
    /// Offset of the next record.
    end: u64,
    /// End of the preallocated space.
    allocated_to: u64,
}

impl WriterThread {
    fn run(mut self, commands: &mut UnboundedReceiver<Command>) {
        loop {
            let is_running = match threads::wait_timeout(IDLE_TIMEOUT, commands.recv()) {
                Some(Some(first)) => self.execute_batch(first, commands),
                None => {
                    self.release_idle_space();
                    true
                }
                Some(None) => false,
            };
            if !is_running {
                self.release_idle_space();
                return;
            }
        }
    }

    /// Executes the queued commands, then syncs once for all finished writes. Returns `false` if one of the
    /// commands was `Close`.
    fn execute_batch(&mut self, first: Command, commands: &mut UnboundedReceiver<Command>) -> bool {
        let mut next = Some(first);
        let mut executed_bytes = 0;
        let mut is_running = true;
        while let Some(command) = next {
            executed_bytes += match command {
                Command::Close => {
                    is_running = false;
                    break;
                }
                other => self.execute(other),
            };
            next = if executed_bytes < BATCH_LEN_MAX {
                commands.try_recv().ok()
            } else {
                None
            };
        }
        let has_waiters = !self.finished.is_empty() || !self.removals.is_empty();
        if has_waiters || self.unsynced_bytes > UNSYNCED_LEN_MAX {
            self.commit();
        }
        is_running
    }

    /// Executes one command and returns its length in bytes.
    fn execute(&mut self, command: Command) -> usize {
        match command {
            Command::Cell {
                sequence,
                cell,
                permit,
            } => {
                if cell.failure.get().is_none()
                    && let Err(error) = self.write_cell(sequence, RecordKind::Cell, &cell)
                {
                    // Cannot fail: only this thread sets the error, and only once.
                    let _ = cell.failure.set(error);
                }
                permit.num_permits()
            }
            Command::Finish {
                sequence,
                last,
                root,
                permit,
                reply,
            } => {
                match self.write_last(sequence, &last, root) {
                    Ok(()) => self.finished.push((sequence, reply)),
                    Err(error) => {
                        self.abandon(sequence);
                        // Ignore a send error: the caller may have been cancelled.
                        let _ = reply.send(Err(error));
                    }
                }
                permit.num_permits()
            }
            Command::Together { commands, permit } => {
                for command in commands {
                    self.execute(command);
                }
                permit.num_permits()
            }
            Command::Abandon { sequence } => {
                // Do not abandon an attempt whose last cell is already written, even if nobody waits for it.
                // A rebuilt index would contain it as a shard, so no other attempt may take its place.
                if self.finished.iter().all(|(other, _)| *other != sequence) {
                    self.abandon(sequence);
                }
                0
            }
            Command::Remove {
                blobs,
                permit,
                reply,
            } => {
                match self.write_tombstones(&blobs) {
                    Ok(removal) => self.removals.push((removal, reply)),
                    Err(error) => {
                        let _ = reply.send(Err(error));
                    }
                }
                permit.num_permits()
            }
            Command::Close => 0,
        }
    }

    fn write_last(
        &mut self,
        sequence: u64,
        last: &CellRecord,
        root: [u8; HASH_LEN],
    ) -> Result<(), WriteError> {
        if let Some(error) = last.failure.get() {
            return Err(error.clone());
        }
        self.core.check_writable()?;
        let prepared = self.core.registry.prepare(sequence, root);
        prepared.map_err(|error| self.core.index_write_error(&error))??;
        self.write_cell(sequence, RecordKind::LastCell, last)
    }

    fn write_cell(
        &mut self,
        sequence: u64,
        kind: RecordKind,
        cell: &CellRecord,
    ) -> Result<(), WriteError> {
        let header = Header {
            kind,
            blob: cell.blob,
            shard: cell.shard,
            stripe: cell.stripe,
            data_len: u32::try_from(cell.data.len()).expect("checked on arrival: at most 1 MiB"),
            epoch: cell.epoch.get(),
            sequence,
            segment: 0,
        };
        let location = self.append(header, &cell.table, &cell.data)?;
        self.core.registry.add_cell(sequence, location);
        Ok(())
    }

    fn write_tombstones(&mut self, blobs: &[BlobId]) -> Result<BlobRemoval, WriteError> {
        self.core.check_writable()?;
        let started = self.core.registry.begin_removal(blobs);
        let (sequence, blobs) = started.map_err(|error| self.core.index_write_error(&error))?;
        let mut removal = BlobRemoval {
            blobs,
            sequence,
            removed_at: self.core.now(),
            segment: 0,
        };
        let tombstone = |blob: BlobId| Header {
            kind: RecordKind::Tombstone,
            blob,
            shard: 0,
            stripe: 0,
            data_len: 0,
            epoch: removal.removed_at,
            sequence,
            segment: 0,
        };
        // All tombstones of a removal must be in one segment, because the index records only one segment for
        // them. If a new segment is started, all of them are written again.
        let mut at = 0;
        while let Some(blob) = removal.blobs.get(at) {
            let location = self.append(tombstone(*blob), &[], &[])?;
            let is_new_segment = at > 0 && location.segment != removal.segment;
            removal.segment = location.segment;
            at = if is_new_segment { 0 } else { at + 1 };
        }
        Ok(removal)
    }

    /// Writes a record at the end of the open segment, or at the start of a new one.
    fn append(
        &mut self,
        header: Header,
        table: &[u8],
        data: &[u8],
    ) -> Result<CellLocation, WriteError> {
        self.core.check_writable()?;
        let len = header.record_len();
        let usable_bytes = self.check_space(&header)?;
        self.leave_lost_segment()?;
        let (segment, offset) = self.reserve_space(len, header.kind, usable_bytes)?;
        let header = Header { segment, ..header };
        let head = header.encode(self.core.seed, table);
        let unpadded = header.data_start() + data.len();
        let padding = PADDING
            .get(..unpadded.next_multiple_of(64) - unpadded)
            .expect("less than 64 bytes");
        let open = self
            .open
            .as_mut()
            .expect("`reserve_space` opened a segment");
        let written = Timer::measure(&self.core.metrics.write_seconds, || {
            open.file.write(offset, &[&head, table, data, padding])
        });
        if let Err(error) = written {
            return Err(handle_append_error(&self.core, open, &error));
        }
        open.end += len;
        self.core.metrics.written_bytes.inc_by(len);
        disk_sleep::record_use();
        self.unsynced_bytes += len;
        Ok(CellLocation {
            segment,
            offset: u32::try_from(offset).expect("segments are at most 1 GiB"),
            data_len: header.data_len,
        })
    }

    /// Stops writing to the open segment if its file was deleted, replaced or shortened. Further records would go to
    /// a file without a name, or hide the loss behind a hole. Looks only between two batches.
    fn leave_lost_segment(&mut self) -> Result<(), WriteError> {
        let core = &self.core;
        let is_lost = |open: &mut OpenSegment| {
            self.unsynced_bytes == 0 && losses::len_below(core, open.segment, open.end).is_some()
        };
        let Some(open) = self.open.take_if(is_lost) else {
            return Ok(());
        };
        // The whole disk may be gone.
        core.check_label()?;
        let sealed = core.registry.seal_segment(open.segment, open.end);
        sealed.map_err(|error| core.index_write_error(&error))
    }

    /// Makes room for a record of `len` bytes, and returns the segment and offset at which to write it.
    /// Starts a new segment unless the open one can hold the record and a seal after it.
    fn reserve_space(
        &mut self,
        len: u64,
        kind: RecordKind,
        usable_bytes: u64,
    ) -> Result<(u32, u64), WriteError> {
        let limit = self.core.label.segment_len_bytes;
        let is_over = |open: &OpenSegment| open.end + len + SEAL_LEN > limit;
        if self.open.as_ref().is_some_and(is_over) {
            self.seal()?;
        }
        if self.open.is_none() {
            let segment = self.core.registry.new_segment();
            let created = self.core.disk.create_segment(segment);
            let file = created.map_err(|error| {
                self.core.registry.cancel_segment(segment);
                self.core.handle_write_error("create segment", &error)
            })?;
            self.open = Some(OpenSegment {
                segment,
                file,
                end: 0,
                allocated_to: 0,
            });
        }
        let open = self.open.as_ref().expect("opened above");
        let segment = open.segment;
        let end = open.end;
        if end + len > open.allocated_to {
            if usable_bytes < len {
                return Err(WriteError::Full);
            }
            let step = self.allocation_len(end, len, usable_bytes);
            let open = self.open.as_mut().expect("opened above");
            open.allocated_to = preallocate(&self.core, open, step, kind)?;
        }
        Ok((segment, end))
    }

    /// Returns the number of bytes to preallocate next.
    fn allocation_len(&self, end: u64, len: u64, usable_bytes: u64) -> u64 {
        let left = self.core.label.segment_len_bytes.saturating_sub(end);
        let step = (end / 8).clamp(ALLOCATION_LEN_MIN, ALLOCATION_LEN_MAX);
        step.min(usable_bytes).min(left).max(len)
    }

    /// Returns the number of free bytes that a record may use. New cells must leave the whole reserve free,
    /// and moved cells a part of it. Other records may use the reserve, except for a small part that the index
    /// needs to record them.
    fn check_space(&self, header: &Header) -> Result<u64, WriteError> {
        let space = self
            .core
            .measure()
            .map_err(|error| self.core.take_out_of_service("measure disk space", &error))?;
        let (reserve, limit) = if !header.kind.is_cell() {
            (INDEX_RESERVE_LEN, ALLOCATION_LEN_MIN)
        } else if self.core.registry.is_move(header.sequence) {
            let reserve = self.core.reserve_bytes();
            (reserve - COMPACTION_RESERVE_LEN, RECORD_LEN_MAX)
        } else {
            (self.core.reserve_bytes(), u64::MAX)
        };
        // The limit keeps preallocation from using up the reserve.
        let usable = space.available_bytes.checked_sub(reserve);
        Ok(usable.ok_or(WriteError::Full)?.min(limit))
    }

    /// Closes the open segment: commits everything in it, writes a seal, and frees the rest of its space.
    fn seal(&mut self) -> Result<(), WriteError> {
        self.commit();
        self.core.check_writable()?;
        let Some(open) = self.open.take() else {
            return Ok(());
        };
        let core = &self.core;
        let seal = Header::seal(open.segment).encode(core.seed, &[]);
        let sealed = open
            .file
            .write(open.end, &[&seal])
            .and_then(|()| open.file.truncate(open.end + SEAL_LEN));
        // Tolerate a full disk here. A missing seal only makes an index rebuild slower, because more of this
        // segment must then be verified.
        match sealed {
            Err(error) if !is_full(&error) => {
                return Err(core.take_out_of_service("close segment", &error).into());
            }
            _ => {}
        }
        core.registry
            .seal_segment(open.segment, open.end)
            .map_err(|error| core.index_write_error(&error))
    }

    /// Commits all finished writes and removals: syncs the segment, then updates the index, and only then
    /// replies to the callers.
    fn commit(&mut self) {
        let finished = std::mem::take(&mut self.finished);
        let removals = std::mem::take(&mut self.removals);
        let sequences: Vec<u64> = finished.iter().map(|(sequence, _)| *sequence).collect();
        let removed: Vec<BlobRemoval> = removals
            .iter()
            .map(|(removal, _)| removal.clone())
            .collect();
        let outcome = self.sync_and_commit(&sequences, &removed);
        let mut answers = match outcome {
            Ok(answers) => answers,
            Err(error) => vec![Err(error); sequences.len() + removed.len()],
        };
        answers.resize_with(sequences.len() + removed.len(), || Ok(()));
        let replies = finished
            .into_iter()
            .map(|(_, reply)| reply)
            .chain(removals.into_iter().map(|(_, reply)| reply));
        for (reply, answer) in replies.zip(answers) {
            // The caller may have been cancelled; the shard exists nevertheless.
            let _ = reply.send(answer);
        }
    }

    fn sync_and_commit(
        &mut self,
        sequences: &[u64],
        removals: &[BlobRemoval],
    ) -> Result<Vec<Result<(), WriteError>>, WriteError> {
        // Sync even if the index has no space: a seal may follow.
        self.core.check_in_service()?;
        let Some(open) = &self.open else {
            return Ok(Vec::new());
        };
        if self.unsynced_bytes > 0 {
            self.core.metrics.syncs.inc();
            self.syncing_bytes
                .store(self.unsynced_bytes, Ordering::Relaxed);
            let synced = Timer::measure(&self.core.metrics.sync_seconds, || open.file.sync());
            self.syncing_bytes.store(0, Ordering::Relaxed);
            synced.map_err(|error| self.core.take_out_of_service("sync segment", &error))?;
            self.unsynced_bytes = 0;
        }
        let synced = (open.segment, open.end);
        let results = self.core.registry.commit(sequences, removals, synced);
        let answers = results.map_err(|error| self.core.index_write_error(&error))?;
        Ok(answers
            .into_iter()
            .map(|answer| answer.map_err(WriteError::from))
            .collect())
    }

    fn abandon(&self, sequence: u64) {
        if self.core.check_in_service().is_ok()
            && let Err(error) = self.core.registry.abandon(sequence)
        {
            self.core.handle_index_error(&error);
        }
    }

    /// Syncs what was written and frees the preallocated space. Called when no commands are pending.
    fn release_idle_space(&mut self) {
        let has_waiters = !self.finished.is_empty() || !self.removals.is_empty();
        if self.unsynced_bytes > 0 || has_waiters {
            self.commit();
        }
        let is_check_due = |open: &OpenSegment| {
            open.allocated_to > open.end || self.core.losses.affect(open.segment)
        };
        if self.open.as_ref().is_some_and(is_check_due) {
            // An error was logged when it occurred.
            let _ = self.leave_lost_segment();
        }
        let Some(open) = &mut self.open else {
            return;
        };
        if open.allocated_to > open.end && self.core.check_in_service().is_ok() {
            open.allocated_to = open.end;
            if let Err(error) = open.file.truncate(open.end) {
                self.core.take_out_of_service("truncate segment", &error);
            }
        }
    }
}

/// Handles a failed write. A full disk stays in service, and the partial record is cut off; other errors take
/// the disk out of service.
fn handle_append_error(core: &Core, open: &mut OpenSegment, error: &std::io::Error) -> WriteError {
    if !is_full(error) {
        return core.take_out_of_service("write segment", error).into();
    }
    open.allocated_to = open.end;
    match open.file.truncate(open.end) {
        Ok(()) => WriteError::Full,
        Err(error) => core.take_out_of_service("truncate segment", &error).into(),
    }
}

/// Preallocates `step` bytes and returns the new end of the preallocated space.
fn preallocate(
    core: &Core,
    open: &OpenSegment,
    step: u64,
    kind: RecordKind,
) -> Result<u64, WriteError> {
    match open.file.preallocate(open.end, step) {
        Ok(()) => Ok(open.end + step),
        // There is no room to preallocate `step` bytes, but a small tombstone may still fit, so continue
        // without preallocation.
        Err(error) if is_full(&error) && !kind.is_cell() => Ok(open.end),
        Err(error) => Err(core.handle_write_error("preallocate space", &error)),
    }
}
