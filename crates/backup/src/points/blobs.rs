//! Copies the blobs that an archive lacks, in several pipelines that each fill volumes of their own.
//!
//! An interruption loses the unfinished volumes. So a resumed backup begins with one pipeline and short volumes, and
//! both grow with its progress. Then frequent elections or restarts slow a backup down, but do not starve it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use cairn_cluster_client::Blobs;
use cairn_engine::{Engine, ReadError};
use cairn_meta::FrozenMetadata;
use cairn_runtime::process;
use cairn_types::cluster::Topology;
use cairn_types::id::BlobId;
use cairn_types::namespace::{DataQuery, DataView, Query, View};
use cairn_types::object::Extent;
use futures::future::{join_all, try_join_all};
use tokio::sync::{Mutex, Semaphore};

use super::save::SaveProgress;
use crate::archive::Archive;
use crate::archive::layout::ItemPosition;
use crate::archive::stored_items::StoredItems;
use crate::archive::volume::{CONCURRENCY, SMALL_ITEM_LEN, Writer};
use crate::error::Error;

/// Number of blobs per query.
const PAGE_LEN: u32 = 500;

/// Number of pipelines on a machine of ordinary size. Each takes up to 12 MiB of memory.
const PIPELINES: usize = 6;

/// Number of pipelines in a process that has at most `SMALL_MEMORY_BYTES`.
const PIPELINES_IN_SMALL_MEMORY: usize = 2;
const SMALL_MEMORY_BYTES: u64 = 1 << 30;

/// Bytes of work for each pipeline that is started. Each pipeline leaves a volume that all later backups have to list.
const BYTES_PER_PIPELINE_MIN: u64 = 8 * 1024 * 1024;

/// Like `BYTES_PER_PIPELINE_MIN`, for a large machine to start more than `PIPELINES`.
const BYTES_PER_FURTHER_PIPELINE_MIN: u64 = 1 << 30;

/// Bytes from which a batch of small blobs takes no further one.
const BATCH_BYTES: u64 = 2 * 1024 * 1024;

/// One backup copies at most this part of the store out of sparse volumes, or `COMPACTED_BYTES_MIN` if that is more.
const COMPACTED_SHARE: u64 = 20;
const COMPACTED_BYTES_MIN: u64 = 1 << 30;

/// Number of lost large blobs that a backup remembers.
const LOST_BLOBS_MAX: usize = 10_000;

/// Number of reads in a row that may fail because disks are away.
const AWAY_IN_A_ROW_MAX: usize = 100;

/// Metadata whose blobs are listed.
#[derive(Clone, Copy)]
pub(super) enum BlobSource<'a> {
    Running(&'a Blobs),
    Frozen(&'a FrozenMetadata),
}

/// Listing of all referenced blobs, in the order of their ids.
pub(super) struct BlobList<'a> {
    source: BlobSource<'a>,
    stored: &'a StoredItems,
    /// Starts of the remaining pages, last first.
    starts: Vec<BlobId>,
}

/// Copier of the blobs of one backup.
pub(super) struct BlobCopier<'a> {
    pub(super) engine: &'a Engine,
    pub(super) archive: &'a Archive,
    pub(super) stored: &'a StoredItems,
    pub(super) progress: &'a SaveProgress,
    /// Number of reads since the last successful one that have failed because disks are away.
    pub(super) away_in_a_row: AtomicUsize,
    /// Whether the newest point lacks blobs. Each large blob is then read to its end before any of it is sent, so that
    /// the retries do not fill the place with the beginning of a lost one.
    pub(super) expects_lost_blobs: bool,
    /// Large blobs that cannot be read to their end. Another attempt would only send their beginning again.
    pub(super) lost: Mutex<BTreeSet<BlobId>>,
}

/// Result of comparing the blobs with the archive.
#[derive(Default)]
pub(super) struct CopyPlan {
    /// Bytes of all blobs.
    store_bytes: u64,
    /// Bytes of the blobs that the archive lacks. No blob is empty.
    lacking_bytes: u64,
    /// Volumes that are mostly unused or tiny, with the needed bytes. Their blobs are copied again, so that the
    /// volumes can expire.
    sparse_volumes: BTreeMap<String, usize>,
}

/// Blobs that the pipelines have not taken yet.
struct Backlog<'a> {
    list: BlobList<'a>,
    plan: &'a CopyPlan,
    listed: VecDeque<Extent>,
}

impl<'a> BlobList<'a> {
    pub(super) fn new(
        source: BlobSource<'a>,
        topology: &Topology,
        stored: &'a StoredItems,
    ) -> Self {
        let mut starts = Vec::new();
        for group in &topology.placement_groups {
            let data_groups = topology.data_groups.iter();
            starts.extend(data_groups.map(|data| BlobId::new(group.id, *data, 0, 0)));
        }
        starts.sort_unstable_by(|one, other| other.cmp(one));
        Self {
            source,
            stored,
            starts,
        }
    }

    /// Returns the next blobs, each with its position in the archive; `None` at the end. A page may be empty.
    pub(super) async fn next_page(
        &mut self,
    ) -> Result<Option<Vec<(Extent, Option<ItemPosition>)>>, Error> {
        let Some(from) = self.starts.pop() else {
            return Ok(None);
        };
        let (entries, next) = match self.source {
            BlobSource::Running(blobs) => blobs.page(from.group(), from, PAGE_LEN).await?,
            BlobSource::Frozen(frozen) => {
                let limit = PAGE_LEN;
                let query = Query::Data(DataQuery::Blobs { from, limit });
                match frozen.query(from.group(), query).await? {
                    View::Data(DataView::Blobs { entries, next }) => (entries, next),
                    _ => return Err(io::Error::other("the metadata has no list of blobs").into()),
                }
            }
        };
        self.starts.extend(next);
        let names = entries.iter().map(|entry| entry.extent.blob.to_string());
        let positions = self.stored.positions(names.collect()).await?;
        let extents = entries.into_iter().map(|entry| entry.extent);
        Ok(Some(extents.zip(positions).collect()))
    }
}

impl CopyPlan {
    /// Returns the bytes that are to be copied.
    pub(super) fn remaining_bytes(&self) -> u64 {
        let again: usize = self.sparse_volumes.values().sum();
        self.lacking_bytes + again as u64
    }

    /// Leaves sparse volumes to later backups. An interruption loses the progress of this clean-up, so it must never
    /// keep a point from being made.
    fn limit_compaction(&mut self, is_resumed: bool) {
        let mut room_bytes = if is_resumed {
            0
        } else {
            COMPACTED_BYTES_MIN.max(self.store_bytes / COMPACTED_SHARE)
        };
        self.sparse_volumes.retain(|_, len| {
            let has_room = room_bytes > 0;
            room_bytes = room_bytes.saturating_sub(*len as u64);
            has_room
        });
    }

    pub(super) fn without_sparse_volumes(mut self) -> Self {
        self.sparse_volumes.clear();
        self
    }
}

impl BlobCopier<'_> {
    /// Finds out how much is to be copied.
    pub(super) async fn plan(&self, mut list: BlobList<'_>) -> Result<CopyPlan, Error> {
        let mut plan = CopyPlan::default();
        let mut needed = BTreeMap::<String, usize>::new();
        while let Some(page) = list.next_page().await? {
            for (extent, position) in page {
                plan.store_bytes += extent.stored_len;
                match position {
                    Some(position) => *needed.entry(position.volume).or_default() += position.len,
                    None => plan.lacking_bytes += extent.stored_len,
                }
            }
        }
        needed.retain(|volume, len| self.stored.is_sparse(volume, *len));
        plan.sparse_volumes = needed;
        plan.limit_compaction(self.progress.is_resumed);
        Ok(plan)
    }

    /// Copies the blobs that the archive lacks or has in a sparse volume, as far as they can be read.
    pub(super) async fn copy(&self, list: BlobList<'_>, plan: &CopyPlan) -> Result<(), Error> {
        let backlog = Mutex::new(Backlog {
            list,
            plan,
            listed: VecDeque::new(),
        });
        let pipelines = if process::memory_bytes() > SMALL_MEMORY_BYTES {
            let filled = usize::try_from(plan.remaining_bytes() / BYTES_PER_FURTHER_PIPELINE_MIN);
            filled
                .unwrap_or(usize::MAX)
                .clamp(PIPELINES, process::scaled(PIPELINES))
        } else {
            PIPELINES_IN_SMALL_MEMORY
        };
        let useful = plan.remaining_bytes().div_ceil(BYTES_PER_PIPELINE_MIN);
        let turns = Semaphore::new(if self.progress.is_resumed {
            1
        } else {
            pipelines
        });
        let mut running = Vec::new();
        for _ in 0..pipelines.min(usize::try_from(useful).unwrap_or(usize::MAX)) {
            running.push(self.run_pipeline(&backlog, &turns, plan.store_bytes));
        }
        try_join_all(running).await.map(drop)
    }

    async fn run_pipeline(
        &self,
        backlog: &Mutex<Backlog<'_>>,
        turns: &Semaphore,
        store_bytes: u64,
    ) -> Result<(), Error> {
        let _turn = turns.acquire().await;
        let mut writer = Writer::for_store(self.archive, store_bytes);
        loop {
            if self.progress.is_resumed {
                // The unfinished volumes of all pipelines hold at most half of the work so far.
                let share = self.progress.done_bytes() / (2 * process::scaled(PIPELINES) as u64);
                writer.end_early_at(share.max(BATCH_BYTES));
            }
            let batch = backlog.lock().await.next_batch().await?;
            match batch.as_slice() {
                [] => return self.stored.add(writer.finish().await?).await,
                [only] if !is_small(only) => self.copy_large(only, &mut writer).await?,
                small => self.copy_small(small, &mut writer).await?,
            }
            self.stored.add(writer.take_finished()).await?;
            turns.add_permits(1);
        }
    }

    /// Reads all blobs first, so that no read keeps memory of the engine while the place is slow.
    async fn copy_small(&self, batch: &[Extent], writer: &mut Writer<'_>) -> Result<(), Error> {
        let reads: Vec<_> = batch.iter().map(|extent| self.read_whole(extent)).collect();
        for (extent, content) in batch.iter().zip(join_all(reads).await) {
            if let Some(content) = self.unless_unreadable(content)? {
                writer.append(content).await?;
                writer.end_item(extent.blob.to_string()).await?;
            }
            self.progress.advance(extent.stored_len);
        }
        Ok(())
    }

    async fn copy_large(&self, extent: &Extent, writer: &mut Writer<'_>) -> Result<(), Error> {
        if self.lost.lock().await.contains(&extent.blob) {
            return Ok(());
        }
        let copying = async {
            if self.expects_lost_blobs {
                let mut blob = self.engine.read_blob(extent).await?;
                while blob.next().await?.is_some() {}
            }
            let mut blob = self.engine.read_blob(extent).await?;
            while let Some(bytes) = blob.next().await? {
                self.progress.advance(bytes.len() as u64);
                writer.append(bytes).await?;
            }
            Ok(extent.blob.to_string())
        };
        let copied = copying.await;
        if let Err(Error::Read(ReadError::Stripe {
            may_recover: false, ..
        })) = copied
        {
            let mut lost = self.lost.lock().await;
            if lost.len() < LOST_BLOBS_MAX {
                lost.insert(extent.blob);
            }
        }
        let name = self.unless_unreadable(copied)?;
        writer.end_item(name.unwrap_or_default()).await.map(drop)
    }

    async fn read_whole(&self, extent: &Extent) -> Result<Bytes, Error> {
        let mut blob = self.engine.read_blob(extent).await?;
        let mut content = Vec::new();
        while let Some(bytes) = blob.next().await? {
            content.extend_from_slice(&bytes);
        }
        Ok(content.into())
    }

    /// Returns `None` for the failure of a blob that was deleted meanwhile or lacks too many shards. An outage of
    /// many disks ends the backup instead, because each further blob would wait for them in vain.
    fn unless_unreadable<T>(&self, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Ok(value) => {
                self.away_in_a_row.store(0, Ordering::Relaxed);
                Ok(Some(value))
            }
            Err(
                error @ Error::Read(ReadError::Stripe {
                    may_recover: true, ..
                }),
            ) if self.away_in_a_row.fetch_add(1, Ordering::Relaxed) >= AWAY_IN_A_ROW_MAX => {
                Err(error)
            }
            Err(Error::Read(
                error @ (ReadError::Stripe { .. }
                | ReadError::Record { .. }
                | ReadError::Superseded),
            )) => {
                tracing::debug!(%error, "left an unreadable blob out of the backup");
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

impl Backlog<'_> {
    /// Returns one large blob or several small ones; none at the end.
    async fn next_batch(&mut self) -> Result<Vec<Extent>, Error> {
        let mut batch = Vec::new();
        let mut batch_bytes = 0;
        while batch.len() < CONCURRENCY && batch_bytes < BATCH_BYTES {
            let Some(extent) = self.next_blob().await? else {
                break;
            };
            if !is_small(&extent) {
                if batch.is_empty() {
                    return Ok(vec![extent]);
                }
                self.listed.push_front(extent);
                break;
            }
            batch_bytes += extent.stored_len;
            batch.push(extent);
        }
        Ok(batch)
    }

    async fn next_blob(&mut self) -> Result<Option<Extent>, Error> {
        while self.listed.is_empty()
            && let Some(page) = self.list.next_page().await?
        {
            for (extent, position) in page {
                if position
                    .is_none_or(|position| self.plan.sparse_volumes.contains_key(&position.volume))
                {
                    self.listed.push_back(extent);
                }
            }
        }
        Ok(self.listed.pop_front())
    }
}

fn is_small(extent: &Extent) -> bool {
    extent.stored_len <= SMALL_ITEM_LEN as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_is_limited_to_a_share_of_the_store_and_skipped_after_an_interruption() {
        const GIB: u64 = 1 << 30;
        for (store_bytes, is_resumed, expected_bytes) in [
            (10 * GIB, false, GIB),
            (60 * GIB, false, 3 * GIB),
            (1000 * GIB, false, 5 * GIB),
            (1000 * GIB, true, 0),
        ] {
            let volumes = (0..80).map(|number: u32| (number.to_string(), 64 << 20));
            let mut plan = CopyPlan {
                store_bytes,
                lacking_bytes: 7,
                sparse_volumes: volumes.collect(),
            };
            plan.limit_compaction(is_resumed);
            assert_eq!(plan.remaining_bytes(), 7 + expected_bytes);
        }
    }
}
