//! Obtains the cells of a rebuild from as few reads as possible: one if a disk has the same shard, otherwise
//! `k`. A further source is read only in place of one that has failed for that stripe.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::ShardErrorKind;
use cairn_cluster_client::shards::{RootedShard, SourceCell};
use cairn_erasure::codec::restore_cell;
use cairn_erasure::frame::{frame_hashes, verify_frames};
use cairn_runtime::{threads, timer_now};
use futures::future::join_all;
use tokio::time::Instant;

use super::{Order, RebuildError, Repair};
use crate::shards::{PAUSE_MAX, ReadError, ShardSummary, Shards};

/// Time after which a read from a disk of this node counts as failed.
const LOCAL_READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Shard from which cells can be read.
pub(crate) struct Source {
    pub(crate) shard: RootedShard,
    pub(crate) access: DiskAccess,
}

/// Location of a source's disk.
#[derive(Clone)]
pub(crate) enum DiskAccess {
    Local(Arc<Shards>),
    /// The disk belongs to this node, but is not open. Contains the reason.
    Closed(String),
    Remote,
}

/// Sources of one rebuild.
pub(super) struct Sources<'a> {
    repair: &'a Repair,
    order: &'a Order,
    /// Sources by preference, beginning with the target's own shard if it has one.
    candidates: Vec<Candidate>,
    read_bytes: u64,
    has_copied: bool,
    /// End of the pauses that disks have demanded.
    resume_at: Instant,
}

struct Candidate {
    source: Source,
    /// Stripes that are not read, because their cells are known to be damaged.
    damaged_stripes: Vec<u32>,
    /// Whether the shard or its disk was unavailable, so that the source is read only if no other is left.
    has_failed: bool,
    /// Unverified cell of the only stripe that a batch has read, or the reason why the disk is unreachable.
    supplied: Option<Result<SourceCell, String>>,
}

/// Reason why a source returned no cell.
enum Failure {
    DamagedCell,
    MissingShard,
    /// A later attempt may succeed. Contains the reason.
    Unreachable(String),
}

impl<'a> Sources<'a> {
    /// Creates the list. `own` is the shard that the target has now.
    pub(super) fn new(
        repair: &'a Repair,
        order: &'a Order,
        own: Option<ShardSummary>,
        sources: Vec<Source>,
    ) -> Self {
        let own = own.map(|own| Candidate {
            source: Source {
                shard: order.target,
                access: DiskAccess::Local(Arc::clone(&order.disk)),
            },
            damaged_stripes: own.damaged_stripes,
            has_failed: false,
            supplied: None,
        });
        let peers = repair.peers.as_ref();
        let others = sources.into_iter();
        let others = others.filter(|source| source.shard != order.target);
        let others = others.map(|source| Candidate {
            has_failed: peers.is_some_and(|peers| !peers.is_readable(source.shard.disk)),
            damaged_stripes: Vec::new(),
            supplied: None,
            source,
        });
        Self {
            repair,
            order,
            candidates: own.into_iter().chain(others).collect(),
            read_bytes: 0,
            has_copied: false,
            resume_at: timer_now(),
        }
    }

    /// Returns the total length of the cells that were read.
    pub(super) fn read_bytes(&self) -> u64 {
        self.read_bytes
    }

    /// Returns whether a cell was copied instead of decoded.
    pub(super) fn has_copied(&self) -> bool {
        self.has_copied
    }

    /// Returns whether a source on another disk has the target's shard, and has not failed.
    pub(super) fn has_copy_elsewhere(&self) -> bool {
        let target = self.order.target;
        self.candidates.iter().any(|candidate| {
            let held = candidate.source.shard;
            held.shard == target.shard && held.disk != target.disk && !candidate.has_failed
        })
    }

    /// Returns the time before which the next stripe must not be read.
    pub(super) fn resume_at(&self) -> Instant {
        self.resume_at
    }

    /// Postpones the next stripe until at least `pause` from now.
    pub(super) fn delay(&mut self, pause: Duration) {
        self.resume_at = self.resume_at.max(timer_now() + pause.min(PAUSE_MAX));
    }

    /// Returns the sources that `cell` reads for the first stripe unless one fails, with their positions.
    pub(super) fn first_choice(&self) -> impl Iterator<Item = (usize, &Source)> {
        let cells = vec![None; self.order.shards.len()];
        let chosen = self
            .choose(&self.intact_in(0), &cells, false)
            .into_iter()
            .flatten();
        chosen.filter_map(|at| Some((at, &self.candidates.get(at)?.source)))
    }

    /// Stores the result of a read from the source at a position. A cell without data is read again, which
    /// shows the cause.
    pub(super) fn supply(&mut self, at: usize, read: Result<SourceCell, String>) {
        if let Some(candidate) = self.candidates.get_mut(at)
            && !read.as_ref().is_ok_and(|cell| cell.data.is_empty())
        {
            candidate.supplied = Some(read);
        }
    }

    /// Returns the target's cell of a stripe, with its frame hashes.
    pub(super) async fn cell(&mut self, stripe: u32) -> Result<(Bytes, Bytes), RebuildError> {
        let mut is_untried = self.intact_in(stripe);
        let mut cells = vec![None; self.order.shards.len()];
        let mut error = RebuildError::TooFewCells(stripe);
        while !self.is_decodable(&cells) {
            let chosen = self.choose(&is_untried, &cells, false);
            let Some(chosen) = chosen.or_else(|| self.choose(&is_untried, &cells, true)) else {
                return Err(error);
            };
            let sources = chosen.iter().filter_map(|at| self.candidates.get(*at));
            let results = join_all(sources.map(|one| self.read(one, stripe))).await;
            for (at, result) in chosen.into_iter().zip(results) {
                let tried = self.candidates.get_mut(at).zip(is_untried.get_mut(at));
                let (candidate, is_untried) = tried.expect("`choose` returns positions of sources");
                *is_untried = false;
                candidate.has_failed = !matches!(result, Ok(_) | Err(Failure::DamagedCell));
                let shard = candidate.source.shard.shard;
                match result {
                    Ok(cell) => {
                        self.record_read(&cell);
                        if shard == self.order.target.shard {
                            self.has_copied = true;
                            return Ok((cell.data, cell.frame_hashes));
                        }
                        let index = self.order.cell_of(shard);
                        if let Some(slot) = index.and_then(|index| cells.get_mut(index)) {
                            *slot = Some(cell.data);
                        }
                    }
                    Err(Failure::Unreachable(reason)) => {
                        error = RebuildError::Unreachable { stripe, reason };
                    }
                    Err(Failure::DamagedCell | Failure::MissingShard) => {}
                }
            }
        }
        self.decode(stripe, cells).await
    }

    /// Returns for each source whether its cell of a stripe has no known damage.
    fn intact_in(&self, stripe: u32) -> Vec<bool> {
        let is_intact = |candidate: &Candidate| !candidate.damaged_stripes.contains(&stripe);
        self.candidates.iter().map(is_intact).collect()
    }

    fn record_read(&mut self, cell: &SourceCell) {
        self.read_bytes += cell.data.len() as u64;
        self.repair.read_bytes.inc_by(cell.data.len() as u64);
        self.delay(cell.pause);
    }

    fn is_decodable(&self, cells: &[Option<Bytes>]) -> bool {
        let count = cells.iter().flatten().count();
        self.order.profile.is_some_and(|coded| count >= coded.k())
    }

    /// Returns the positions of the sources to read next: one with the target's shard, or enough others to
    /// make `k` cells. Returns `None` if the untried sources do not suffice.
    fn choose(
        &self,
        is_untried: &[bool],
        cells: &[Option<Bytes>],
        includes_failed: bool,
    ) -> Option<Vec<usize>> {
        let mut usable: Vec<(usize, &Candidate)> = (self.candidates.iter().enumerate())
            .filter(|(at, _)| is_untried.get(*at) == Some(&true))
            .filter(|(_, candidate)| includes_failed || !candidate.has_failed)
            .collect();
        usable.sort_by_key(|(_, candidate)| candidate.has_failed);
        let shards = || usable.iter().map(|(at, one)| (*at, one.source.shard.shard));
        if let Some((at, _)) = shards().find(|(_, shard)| *shard == self.order.target.shard) {
            return Some(vec![at]);
        }
        let needed = self.order.profile?.k() - cells.iter().flatten().count();
        let mut is_lacking: Vec<bool> = cells.iter().map(Option::is_none).collect();
        let is_first = |(_, shard): &(usize, u8)| {
            let index = self.order.cell_of(*shard);
            let is_lacking = index.and_then(|index| is_lacking.get_mut(index));
            is_lacking.is_some_and(std::mem::take)
        };
        let chosen = shards().filter(is_first).map(|(at, _)| at);
        let chosen: Vec<usize> = chosen.take(needed).collect();
        (chosen.len() == needed).then_some(chosen)
    }

    /// Reads a whole cell and verifies it.
    async fn read(&self, candidate: &Candidate, stripe: u32) -> Result<SourceCell, Failure> {
        let source = &candidate.source;
        let cell = match (&candidate.supplied, &source.access) {
            (Some(read), _) => read.clone().map_err(Failure::Unreachable)?,
            (None, DiskAccess::Local(disk)) => self.read_local(disk, source.shard, stripe).await?,
            (None, DiskAccess::Closed(reason)) => return Err(Failure::Unreachable(reason.clone())),
            (None, DiskAccess::Remote) => self.read_remote(source.shard, stripe).await?,
        };
        if !(1..=self.order.cell_len).contains(&cell.data.len()) {
            return Err(Failure::DamagedCell);
        }
        if matches!(source.access, DiskAccess::Remote) {
            // Hashing a cell takes less time than receiving it did, so it stays on this thread.
            let blob = self.order.blob;
            let shard = source.shard.shard;
            verify_frames(blob, stripe, shard, 0, &cell.data, &cell.frame_hashes)
                .map_err(|_| Failure::DamagedCell)?;
        }
        Ok(cell)
    }

    async fn read_local(
        &self,
        disk: &Shards,
        source: RootedShard,
        stripe: u32,
    ) -> Result<SourceCell, Failure> {
        let reading = disk.read_source(self.order.blob, source.shard, source.root, stripe);
        let reading = disk.paced(self.repair.share_for(self.order), reading);
        let Ok((result, pause)) = tokio::time::timeout(LOCAL_READ_TIMEOUT, reading).await else {
            return Err(Failure::Unreachable("a disk does not respond".to_owned()));
        };
        match result {
            Ok(frames) => Ok(SourceCell {
                data: frames.data,
                frame_hashes: frames.hashes,
                pause,
            }),
            Err(ReadError::Damaged { .. }) => Err(Failure::DamagedCell),
            Err(ReadError::Missing | ReadError::OutOfRange) => Err(Failure::MissingShard),
            Err(error @ ReadError::OutOfService(_)) => Err(Failure::Unreachable(error.to_string())),
        }
    }

    async fn read_remote(&self, source: RootedShard, stripe: u32) -> Result<SourceCell, Failure> {
        let Some(peers) = &self.repair.peers else {
            let reason = format!("disk {} is not on this node", source.disk);
            return Err(Failure::Unreachable(reason));
        };
        let blob = self.order.blob;
        let share_percent = self.repair.share_for(self.order);
        let reading = peers.read_source_cell(blob, source, stripe, share_percent);
        reading.await.map_err(|error| match error.kind {
            ShardErrorKind::Damaged => Failure::DamagedCell,
            ShardErrorKind::Missing | ShardErrorKind::Malformed => Failure::MissingShard,
            ShardErrorKind::Full
            | ShardErrorKind::Stale
            | ShardErrorKind::Unavailable
            | ShardErrorKind::Unknown => Failure::Unreachable(error.to_string()),
        })
    }

    /// Computes the target's cell from `k` others, and hashes its frames.
    async fn decode(
        &self,
        stripe: u32,
        cells: Vec<Option<Bytes>>,
    ) -> Result<(Bytes, Bytes), RebuildError> {
        let blob = self.order.blob;
        let shard = self.order.target.shard;
        let profile = self.order.profile.expect("`is_decodable` needs a profile");
        let index = self.order.cell_of(shard).expect("checked on arrival");
        let decoding = threads::spawn_blocking(move || {
            let cell = restore_cell(profile, &cells, index).ok()?;
            let hashes = frame_hashes(blob, stripe, shard, &cell);
            Some((cell, hashes))
        });
        let decoded = decoding.await.map_err(|_| RebuildError::Stalled)?;
        // Decoding fails only if the cells differ in length, so that they cannot belong to one blob.
        decoded.ok_or(RebuildError::WrongRoot)
    }
}
