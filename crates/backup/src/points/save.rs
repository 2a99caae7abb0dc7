//! Stores the files of a point while the store runs.
//!
//! 1. The blobs of the running metadata are copied. This may take long, and misses concurrent changes.
//! 2. A lease keeps freed blobs on the disks. The metadata is frozen, and the blobs that are still lacking are copied.
//! 3. The places of the blobs and the frozen rows are stored as trees.
//!
//! The lease only lets a backup succeed under deletions. A point is right because each of its blobs was read.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_census::GivenUp;
use cairn_cluster_client::{Blobs, MetaClient, TopologyCache};
use cairn_engine::Engine;
use cairn_meta::FrozenMetadata;
use cairn_types::cluster::Topology;
use cairn_types::id::{Epoch, GroupId};
use cairn_types::namespace::{Query, RootQuery, RootView, View};
use cairn_workers::BlobLease;
use futures::future::BoxFuture;

use super::blobs::{BlobCopier, BlobList, BlobSource, CopyPlan};
use crate::archive::Archive;
use crate::archive::layout::Tree;
use crate::archive::point::{Contents, GroupContents, Point};
use crate::archive::stored_items::StoredItems;
use crate::archive::tree::{Leaves, TreeWriter};
use crate::error::Error;

/// Duration above which the first step is repeated, so that little is left for the time of the lease.
const LONG_PASS: Duration = Duration::from_mins(1);

/// Number of times that the first step runs at most.
const PASSES_MAX: usize = 3;

/// Number of attempts to read a blob of the frozen metadata. Each outlasts the restart of a storage node.
const READ_ATTEMPTS: usize = 2;

/// Running store that a point is made of.
pub struct SourceStore {
    /// Engine through which the blobs are read.
    pub engine: Engine,
    /// Client through which the blobs are listed and held.
    pub meta: MetaClient,
    /// Source of the placement groups.
    pub topology: TopologyCache,
}

/// Progress of one backup, in bytes of blobs that are copied and of rows that are compared.
#[derive(Debug, Default)]
pub(crate) struct SaveProgress {
    /// Whether the last attempt was interrupted, so that this one must expect the same.
    pub(super) is_resumed: bool,
    planned_bytes: AtomicU64,
    done_bytes: AtomicU64,
}

impl SaveProgress {
    pub(crate) fn new(is_resumed: bool) -> Self {
        Self {
            is_resumed,
            ..Self::default()
        }
    }

    /// Returns the estimate of all work, which each step corrects; 0 until the blobs are counted.
    pub(crate) fn planned_bytes(&self) -> u64 {
        match self.planned_bytes.load(Ordering::Relaxed) {
            0 => 0,
            // Blobs that are written after the count are copied too.
            planned => planned.max(self.done_bytes()),
        }
    }

    pub(crate) fn done_bytes(&self) -> u64 {
        self.done_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn advance(&self, bytes: u64) {
        self.done_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn set_remaining(&self, bytes: u64) {
        let planned = self.done_bytes() + bytes;
        self.planned_bytes.store(planned, Ordering::Relaxed);
    }
}

/// Blobs of a point in the archive.
struct SavedBlobs {
    tree: Tree,
    /// Bytes that are needed of each volume.
    needed: BTreeMap<String, usize>,
    unreadable_count: u64,
    given_up_count: u64,
}

impl SourceStore {
    /// Returns a point for `Archive::commit`. `scratch` is a directory for an index of the stored items.
    ///
    /// # Errors
    /// When the place or the store fails, or the lease lapses. The next call, on any node, uses the volumes that were
    /// finished. The same holds if the future is dropped.
    pub(crate) fn save<'a>(
        &'a self,
        archive: &'a Archive,
        scratch: &'a Path,
        progress: &'a SaveProgress,
        freeze: BoxFuture<'a, Result<FrozenMetadata, Error>>,
    ) -> BoxFuture<'a, Result<Point, Error>> {
        Box::pin(async move {
            let stored = StoredItems::load(archive, scratch).await?;
            let copier = BlobCopier {
                engine: &self.engine,
                archive,
                stored: &stored,
                progress,
                away_in_a_row: 0.into(),
                expects_lost_blobs: newest_point_lacks_blobs(archive).await?,
                lost: tokio::sync::Mutex::default(),
            };
            Box::pin(self.copy_running(&copier)).await?;
            let copying = Box::pin(copy_frozen(&copier, freeze));
            let (frozen, topology) = BlobLease::hold(&self.meta, copying).await??;

            progress.set_remaining(frozen.len_bytes());
            let mut trees = TreeWriter::new(archive, &stored);
            let list = BlobList::new(BlobSource::Frozen(&frozen), &topology, &stored);
            let blobs = Box::pin(self.store_places(list, &mut trees)).await?;
            let (rows, groups) = Box::pin(store_rows(&frozen, &mut trees, progress)).await?;
            let mut needed = trees.finish().await?;

            let sparse = needed
                .iter()
                .filter(|(id, len)| stored.is_sparse(id, **len));
            let contents = Contents {
                groups,
                rows,
                blobs: blobs.tree,
                metadata_volumes: needed.keys().cloned().collect(),
                sparse_volumes: sparse.map(|(id, _)| id.clone()).collect(),
            };
            needed.extend(blobs.needed);
            let with_size = |id: &String| Some((id.clone(), stored.size(id)?));
            Ok(Point {
                time_ms: frozen.time_ms(),
                len_bytes: needed.values().map(|len| *len as u64).sum(),
                sent_bytes: archive.written_bytes(),
                unreadable_blobs: blobs.unreadable_count,
                given_up_blobs: blobs.given_up_count,
                contents: Some(contents),
                sizes: needed.keys().filter_map(with_size).collect(),
                volumes: needed.into_keys().collect(),
                ..Point::default()
            })
        })
    }

    async fn copy_running(&self, copier: &BlobCopier<'_>) -> Result<(), Error> {
        let blobs = Blobs::new(self.meta.clone());
        let list = || {
            let layout = self.topology.current();
            BlobList::new(
                BlobSource::Running(&blobs),
                layout.topology(),
                copier.stored,
            )
        };
        for _ in 0..PASSES_MAX {
            let start = self.meta.clock().monotonic();
            let plan = copier.plan(list()).await?;
            if !has_work(&plan, copier) {
                break;
            }
            copier.copy(list(), &plan).await?;
            if self.meta.clock().monotonic() < start + LONG_PASS {
                break;
            }
        }
        Ok(())
    }

    /// Stores the tree with the places of the blobs.
    ///
    /// # Errors
    /// `Removed` if a blob is lacking that the store no longer has either. The next point will not need it.
    async fn store_places(
        &self,
        mut list: BlobList<'_>,
        trees: &mut TreeWriter<'_>,
    ) -> Result<SavedBlobs, Error> {
        let blobs = Blobs::new(self.meta.clone());
        let mut needed = BTreeMap::<String, usize>::new();
        let given_up = GivenUp::load(&self.meta).await?;
        let mut unreadable_count = 0;
        let mut given_up_count = 0;
        trees.begin_tree(Leaves::Long);
        while let Some(page) = list.next_page().await? {
            let mut rows = Vec::new();
            let mut lacking = Vec::new();
            for (extent, place) in page {
                let Some(place) = place else {
                    lacking.push(extent.blob);
                    continue;
                };
                let key = Bytes::copy_from_slice(&extent.blob.get().to_be_bytes());
                rows.push((key, place.encode().into()));
                *needed.entry(place.volume).or_default() += place.len;
            }
            if let Some(first) = lacking.first()
                && !blobs
                    .unreferenced(first.group(), &lacking)
                    .await?
                    .is_empty()
            {
                return Err(Error::Removed);
            }
            for blob in lacking {
                if given_up.contains(&blob.to_string()) {
                    given_up_count += 1;
                } else {
                    unreadable_count += 1;
                }
            }
            trees.add(rows).await?;
        }
        Ok(SavedBlobs {
            tree: trees.end_tree().await?,
            needed,
            unreadable_count,
            given_up_count,
        })
    }
}

async fn newest_point_lacks_blobs(archive: &Archive) -> Result<bool, Error> {
    let Some(number) = archive.numbers().await?.pop_last() else {
        return Ok(false);
    };
    let newest = archive.point(number).await;
    Ok(newest.is_ok_and(|point| point.unreadable_blobs + point.given_up_blobs > 0))
}

/// Freezes the metadata, and copies those of its blobs that are lacking. Returns it with its topology.
async fn copy_frozen(
    copier: &BlobCopier<'_>,
    freeze: BoxFuture<'_, Result<FrozenMetadata, Error>>,
) -> Result<(FrozenMetadata, Topology), Error> {
    let frozen = freeze.await?;
    let known = Epoch::new(0);
    let view = frozen.query(GroupId::ROOT, Query::Root(RootQuery::Topology { known }));
    let View::Root(RootView::Topology(Some(topology))) = view.await? else {
        return Err(io::Error::other("the metadata has no topology").into());
    };
    let list = || BlobList::new(BlobSource::Frozen(&frozen), &topology, copier.stored);
    for _ in 0..READ_ATTEMPTS {
        let plan = copier.plan(list()).await?.without_sparse_volumes();
        if !has_work(&plan, copier) {
            break;
        }
        copier.copy(list(), &plan).await?;
    }
    Ok((frozen, topology))
}

/// Publishes the size of a plan, and returns whether anything is to be copied.
fn has_work(plan: &CopyPlan, copier: &BlobCopier<'_>) -> bool {
    copier.progress.set_remaining(plan.remaining_bytes());
    plan.remaining_bytes() > 0
}

/// Stores the tree with the rows of all groups.
async fn store_rows(
    frozen: &FrozenMetadata,
    trees: &mut TreeWriter<'_>,
    progress: &SaveProgress,
) -> Result<(Tree, Vec<GroupContents>), Error> {
    let mut groups = Vec::new();
    trees.begin_tree(Leaves::Short);
    for (number, position) in (0..=u16::MAX).zip(frozen.positions()) {
        let mut row_count = 0;
        let mut after = Bytes::new();
        loop {
            let mut rows = frozen.rows(GroupId::new(number), after).await?;
            let Some((last, _)) = rows.last() else {
                break;
            };
            after = last.clone();
            row_count += rows.len() as u64;
            let mut len = 0;
            for (key, value) in &mut rows {
                len += key.len() + value.len();
                *key = [&number.to_be_bytes(), &key[..]].concat().into();
            }
            trees.add(rows).await?;
            progress.advance(len as u64);
        }
        groups.push(GroupContents {
            position: hex::encode(position),
            row_count,
        });
    }
    Ok((trees.end_tree().await?, groups))
}
