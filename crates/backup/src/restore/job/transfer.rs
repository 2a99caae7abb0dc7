//! Writes the blobs of several volumes at once. In each pipeline, one half downloads and decrypts the packs in order,
//! while the other half writes the blobs that have arrived.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use cairn_cluster_client::{Blobs, MutateError};
use cairn_engine::{DeclaredChecksums, Engine, RestoreError, Source, StageError};
use cairn_runtime::process;
use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::BlobEntry;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};

use super::meter::Meter;
use crate::archive::Archive;
use crate::archive::layout::ItemPosition;
use crate::archive::volume::{Reader, Volume};
use crate::error::Error;

/// Memory of the process for each pipeline, of which a pipeline uses about an eighth.
const MEMORY_PER_PIPELINE_BYTES: u64 = 512 << 20;

/// Bytes of a volume that a pipeline may have read and not yet written.
const WINDOW_LEN: usize = 32 << 20;

/// Share of the window that one blob takes at most. A longer blob is passed on pack by pack.
const SHARE_LEN_MAX: u32 = 16 << 20;

/// Number of blobs of a pipeline that may wait for their write.
const QUEUE_LEN: usize = 256;

/// Number of blobs that a pipeline writes at the same time. Small ones then share the syncs of disks and metadata.
const WRITES_MAX: usize = 32;

/// Number of blobs that are looked up in the metadata at a time.
const PAGE_LEN: usize = 1000;

/// Number of passes over a volume that may fail in a row without writing a blob.
const FAILURES_MAX: u32 = 3;

/// Pause after a failed pass.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Source and destination of the blobs.
pub(super) struct Transfer<'a> {
    pub(super) archive: &'a Archive,
    /// Number of the point.
    pub(super) point: u64,
    pub(super) engine: &'a Engine,
    pub(super) blobs: Blobs,
    pub(super) meter: &'a Meter,
}

/// Unit in which a pass downloads a volume.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    WholePacks,
    /// Slower, but saves the intact blobs of a damaged pack.
    SingleBlobs,
}

/// Result of one pass over a volume.
#[derive(Default)]
struct Pass {
    written_bytes: u64,
    has_damage: bool,
    /// First failure, after which no further blob was begun.
    failure: Option<anyhow::Error>,
}

/// Blob on its way from the reading half of a pipeline to the writing half.
struct Item<'a> {
    entry: BlobEntry,
    parts: Parts,
    _share: SemaphorePermit<'a>,
}

/// Bytes of a blob. The engine notices an early end by their length.
struct Parts(mpsc::Receiver<Result<Bytes, Error>>);

impl Transfer<'_> {
    /// Writes those blobs of the volumes that the metadata still refers to, except for damaged ones.
    pub(super) async fn run(&self, volumes: &[(String, u64)]) -> Result<()> {
        let pipeline_count = pipeline_count();
        let mut next = self.meter.start(volumes);
        let mut unfinished = BTreeSet::new();
        let mut pipelines = FuturesUnordered::new();
        loop {
            while pipelines.len() < pipeline_count
                && let Some((id, len)) = volumes.get(next)
            {
                pipelines.push(self.restore_volume(next, id, *len));
                unfinished.insert(next);
                next += 1;
            }
            let Some(index) = pipelines.next().await else {
                return Ok(());
            };
            unfinished.remove(&index?);
            let done = unfinished.first().copied().unwrap_or(next);
            self.meter.set_done_volumes(done);
        }
    }

    /// Passes over a volume until nothing more can be taken from it. Returns `index`.
    async fn restore_volume(&self, index: usize, id: &str, len: u64) -> Result<usize> {
        let mut written_bytes = 0;
        let mut failures = 0;
        let mut reading = Reading::WholePacks;
        loop {
            let pass = self.pass(id, reading).await;
            written_bytes += pass.written_bytes;
            if let Some(error) = pass.failure {
                failures = if pass.written_bytes > 0 {
                    0
                } else {
                    failures + 1
                };
                if failures == FAILURES_MAX {
                    return Err(error);
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
                continue;
            }
            if pass.has_damage {
                // A place that is unmounted for a moment, or that has lost the point, must not count as damage.
                let point = self.archive.point(self.point).await;
                point.context("the backup has vanished from its place")?;
                if reading == Reading::WholePacks {
                    reading = Reading::SingleBlobs;
                    continue;
                }
            }
            self.meter.add_skipped(len.saturating_sub(written_bytes));
            return Ok(index);
        }
    }

    async fn pass(&self, id: &str, reading: Reading) -> Pass {
        let volume = match Volume::load(self.archive, id).await {
            Ok(volume) => volume,
            Err(error) => {
                let mut pass = Pass::default();
                pass.add_read_error(error);
                return pass;
            }
        };
        let window = Semaphore::new(WINDOW_LEN);
        let (sender, receiver) = mpsc::channel(QUEUE_LEN);
        let sending = self.read(&volume, reading, &window, sender);
        let (read, mut pass) = tokio::join!(sending, self.write(receiver));
        pass.failure = pass.failure.or(read.err());
        pass
    }

    /// Sends the needed blobs of a volume in their order, until the receiver closes.
    async fn read<'w>(
        &self,
        volume: &Volume,
        reading: Reading,
        window: &'w Semaphore,
        items: mpsc::Sender<Item<'w>>,
    ) -> Result<()> {
        let mut reader = Reader::new(self.archive);
        let mut position = 0;
        let places = blob_places(volume);
        for page in places.chunks(PAGE_LEN) {
            for (range, entry) in self.needed(page).await? {
                // A blob keeps its whole packs in memory, so the unneeded bytes before it count too.
                let span = u32::try_from(range.end.saturating_sub(position)).unwrap_or(u32::MAX);
                position = range.end;
                let share = window.acquire_many(span.min(SHARE_LEN_MAX)).await?;
                let (parts, receiver) = mpsc::channel(1);
                let item = Item {
                    entry,
                    parts: Parts(receiver),
                    _share: share,
                };
                if items.send(item).await.is_err() {
                    return Ok(());
                }
                match reading {
                    Reading::WholePacks => reader.seek(volume, range),
                    Reading::SingleBlobs => {
                        let place = ItemPosition {
                            volume: volume.id.clone(),
                            offset: range.start,
                            len: range.len(),
                        };
                        reader = Reader::of_item(self.archive, place);
                    }
                }
                while let Some(part) = reader.next().await.transpose() {
                    let is_last = part.is_err();
                    if parts.send(part).await.is_err() || is_last {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns those of some blobs that the metadata refers to, in the order of their places.
    async fn needed(
        &self,
        places: &[(BlobId, Range<usize>)],
    ) -> Result<Vec<(Range<usize>, BlobEntry)>> {
        let mut by_group: BTreeMap<GroupId, BTreeMap<BlobId, Range<usize>>> = BTreeMap::new();
        for (blob, range) in places {
            let of_group = by_group.entry(blob.group()).or_default();
            of_group.insert(*blob, range.clone());
        }
        let mut needed = Vec::new();
        for (group, mut ranges) in by_group {
            let ids: Vec<BlobId> = ranges.keys().copied().collect();
            let entries = self.blobs.entries(group, &ids).await;
            for entry in entries.context("read the metadata")? {
                if let Some(range) = ranges.remove(&entry.extent.blob) {
                    needed.push((range, entry));
                }
            }
        }
        needed.sort_by_key(|(range, _)| range.start);
        Ok(needed)
    }

    /// Writes the blobs that arrive. After a failure, only finishes those that it has begun.
    async fn write(&self, mut items: mpsc::Receiver<Item<'_>>) -> Pass {
        let mut pass = Pass::default();
        let mut writes = FuturesUnordered::new();
        let mut is_open = true;
        loop {
            tokio::select! {
                biased;
                Some((len, written)) = writes.next() => pass.add(len, written, self.meter),
                item = items.recv(), if is_open && writes.len() < WRITES_MAX => match item {
                    Some(item) if pass.failure.is_none() => writes.push(self.write_blob(item)),
                    Some(_) => items.close(),
                    None => is_open = false,
                },
                else => return pass,
            }
        }
    }

    /// Returns the length of the blob, and the result of its write.
    async fn write_blob(&self, item: Item<'_>) -> (u64, Result<(), RestoreError<Error>>) {
        let entry = &item.entry;
        // A shared blob is stored once, for `STANDARD` if any of its versions has that class.
        let classes = entry.sharers.iter().map(|sharer| sharer.storage_class);
        let class = classes.fold(entry.storage_class, Ord::min);
        let writing = self.engine.restore_blob(&entry.extent, class, item.parts);
        (entry.extent.stored_len, Box::pin(writing).await)
    }
}

impl Pass {
    fn add(&mut self, len: u64, written: Result<(), RestoreError<Error>>, meter: &Meter) {
        let (error, advice) = match written {
            Ok(()) => {
                self.written_bytes += len;
                return meter.add_written(len);
            }
            Err(RestoreError::Stage(StageError::Source(error))) => {
                return self.add_read_error(error);
            }
            Err(error @ RestoreError::Stage(StageError::Full { .. })) => {
                (error, "there is too little space, so add disks")
            }
            Err(
                error @ (RestoreError::Stage(StageError::Unavailable { .. })
                | RestoreError::Commit(MutateError::Refused(Refusal::Malformed { .. }))),
            ) => (error, "a disk is full, slow or away, so check all disks"),
            Err(error) => (error, "cannot write an object"),
        };
        self.failure
            .get_or_insert_with(|| anyhow::Error::new(error).context(advice));
    }

    fn add_read_error(&mut self, error: Error) {
        if matches!(error, Error::Damaged(_)) {
            self.has_damage = true;
        } else {
            self.failure
                .get_or_insert_with(|| anyhow::Error::new(error).context("cannot read the backup"));
        }
    }
}

impl Source for Parts {
    type Error = Error;

    /// Cancel safe.
    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        self.0.recv().await.transpose()
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums::default()
    }
}

/// Returns the items of a volume that are blobs.
fn blob_places(volume: &Volume) -> Vec<(BlobId, Range<usize>)> {
    let items = volume.ranges();
    let blobs = items.filter_map(|(name, range)| Some((BlobId::parse(name).ok()?, range)));
    blobs.collect()
}

/// Returns the number of volumes that are restored at once: enough to hide the latency of a bucket, if memory allows.
fn pipeline_count() -> usize {
    let fitting = usize::try_from(process::memory_bytes() / MEMORY_PER_PIPELINE_BYTES);
    fitting
        .unwrap_or(usize::MAX)
        .clamp(1, process::cores().clamp(4, 32))
}
