//! Manages the free space on the disk of a metadata node.
//!
//! RocksDB needs free space to delete data, and even to open. A node therefore keeps a *reserve*:
//! - When less than the reserve is free, the disk is *full*. Leaders then refuse mutations that add data
//!   (`admission`), even if the full disk belongs to a follower (`peers`).
//! - When less than half of the reserve's fixed part is free, the disk is *exhausted*. Work that can be
//!   postponed, such as compactions and receiving snapshots, then stops.
//! - As the disk fills, the Raft logs are kept shorter, and the space of deleted rows is freed sooner
//!   (`reclaim`).
//! - Long before that, the disk is *crowded* (`crowding`). Leaders then report with each reply that small objects
//!   should be stored as blobs.
//! - Other programs may use up the reserve. A placeholder file sets aside some space for that case
//!   (`ballast`).
//!
//! A node that keeps its database in memory follows the same rules, with the available memory in place of
//! the free space on a disk.

mod admission;
mod ballast;
mod crowding;
mod feeds;
mod medium;
mod peers;
mod reclaim;
mod sweep;
mod watch;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::MutexGuard;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_runtime::{Mutex, file_system};

use crate::config::MeasureMemory;
use crate::database::{CompactionMode, Resources, Usage};
use crate::service::{DiskStatus, RowSpace};
use ballast::Ballast;
use crowding::{Crowding, RowGrowth};
use medium::Medium;

pub(crate) use admission::admit;
pub(crate) use ballast::FILE as BALLAST_FILE;
pub(crate) use crowding::INLINE_PERCENT;
pub(crate) use feeds::{FeedTotals, limit_feeds};
pub(crate) use peers::PeerRooms;
pub(crate) use watch::start;

const MIB: u64 = 1024 * 1024;

/// A node keeps a ballast file only while less than this many bytes are free. On a roomy disk, the ballast
/// would needlessly inflate a small store.
const BALLAST_BELOW: u64 = 16 * 1024 * MIB;

/// Minimum size of the ballast. It covers the small files that RocksDB writes when it opens: manifest,
/// options and info log.
const MIN_BALLAST_LEN: u64 = 2 * MIB;

/// Share of a disk from which a node can afford the reserve for large files and concurrent compactions.
const LARGE_DISK_LEN: u64 = 32 * 1024 * MIB;

/// Size of a write buffer on a disk of some gigabytes. The fixed reserve and the sizes of files are made for it.
pub(crate) const USUAL_WRITE_BUFFER_LEN: u64 = 16 * MIB;

/// Limit on the Raft logs of a node in memory. Such a node has no followers that could need old entries.
const MEMORY_LOG_LEN: u64 = 4 * MIB;

/// Free space on a disk, and the thresholds at which the disk counts as full or exhausted, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Room {
    pub(crate) available: u64,
    /// The disk counts as full when `available` is below this limit.
    pub(crate) reserve: u64,
    /// The disk counts as exhausted when `available` is below this limit.
    pub(crate) floor: u64,
    /// Whether the rows take so much of their space that small objects should go to the storage nodes.
    pub(crate) is_crowded: bool,
}

impl Room {
    pub(crate) fn is_full(self) -> bool {
        self.available < self.reserve
    }

    pub(crate) fn is_exhausted(self) -> bool {
        self.available < self.floor
    }
}

/// Space accounting of a node's directory.
pub(crate) struct Space {
    dir: PathBuf,
    medium: Medium,
    /// Number of nodes on this file system. They store the same data, so they grow together.
    sharers: u64,
    write_buffer_len: u64,
    resources: Resources,
    state: Mutex<SpaceState>,
    /// Held during a measurement; locked before `state`.
    ballast: Mutex<Ballast>,
    growth: Mutex<RowGrowth>,
    /// Whether this node's disk or that of any voter is crowded.
    is_any_crowded: AtomicBool,
}

#[derive(Clone, Copy, Default)]
struct SpaceState {
    size: u64,
    room: Room,
    usage: Usage,
    /// Highest total length of the database's files so far, in bytes.
    peak_files_len: u64,
    /// Disk space in bytes that is set aside for mutations that were admitted but are not applied yet.
    pending_len: u64,
    crowding: Crowding,
}

impl Space {
    /// Measures the file system of `dir`. If space is short, removes the ballast, so that the database can
    /// open. Blocks.
    pub(crate) fn open(dir: &Path, sharers: u64) -> io::Result<Self> {
        let (size, available) = file_system::measure(dir)?;
        let mut ballast = Ballast::open(dir);
        if available < 4 * fixed_reserve(size) {
            ballast.resize(0);
        }
        let medium = Medium::of_directory(dir);
        Ok(Self::new(dir, medium, size, sharers.max(1), ballast))
    }

    /// Creates the accounting of a node that keeps its database in memory.
    pub(crate) fn in_memory(dir: &Path, measure: MeasureMemory) -> Self {
        let (size, _) = measure();
        Self::new(dir, Medium::Memory(measure), size, 1, Ballast::open(dir))
    }

    fn new(dir: &Path, medium: Medium, size: u64, sharers: u64, ballast: Ballast) -> Self {
        let space = Self {
            dir: dir.to_owned(),
            sharers,
            write_buffer_len: medium.write_buffer_len(size / sharers, 1),
            medium,
            resources: Resources::default(),
            state: Mutex::default(),
            ballast: Mutex::new(ballast),
            growth: Mutex::default(),
            is_any_crowded: AtomicBool::new(false),
        };
        space.set_usage(Usage::of_closed(&dir.join("db")));
        space.measure();
        space
    }

    /// Replaces the default limits of the database.
    pub(crate) fn within(mut self, resources: Resources) -> Self {
        let share = self.state().size / self.sharers;
        let limit = self.medium.write_buffer_len(share, resources.cores);
        self.write_buffer_len = resources.buffer_len.clamp(MIB / 4, limit);
        self.resources = resources;
        if !self.is_large() {
            self.resources.threads = 2;
        }
        self
    }

    /// Sets the threshold of a crowded disk. Memory is never crowded, because shards would take more of it.
    pub(crate) fn crowded_above(self, percent: u8) -> Self {
        let percent = if self.is_in_memory() { 100 } else { percent };
        self.state().crowding = Crowding::new(percent);
        self
    }

    pub(crate) fn resources(&self) -> &Resources {
        &self.resources
    }

    /// Whether the node's share of the disk allows large files and concurrent compactions.
    pub(crate) fn is_large(&self) -> bool {
        self.state().size / self.sharers >= LARGE_DISK_LEN
    }

    /// Whether the database is kept in the memory of this process instead of in files.
    pub(crate) fn is_in_memory(&self) -> bool {
        matches!(self.medium, Medium::Memory(_))
    }

    /// Returns the size of one write buffer. RocksDB's other size limits are multiples of it, so that its
    /// temporary files fit into the reserve even on a small disk.
    pub(crate) fn write_buffer_len(&self) -> u64 {
        self.write_buffer_len
    }

    /// Returns the result of the last measurement.
    pub(crate) fn room(&self) -> Room {
        self.state().room
    }

    /// Returns whether this node's disk or that of any voter was crowded at the last measurement. Takes no lock.
    pub(crate) fn is_any_crowded(&self) -> bool {
        self.is_any_crowded.load(Ordering::Relaxed)
    }

    /// Ends a periodic measurement. `now` is the time on the monotonic clock.
    fn record_crowding(&self, is_peer_crowded: bool, now: Duration) {
        let SpaceState { room, usage, .. } = *self.state();
        self.is_any_crowded
            .store(room.is_crowded || is_peer_crowded, Ordering::Relaxed);
        let mut growth = self.growth.lock();
        growth.record(now, usage.rows_len, room.is_crowded);
    }

    /// Returns the bytes by which this node's rows can grow until the disk is full. An eighth of the free space is
    /// left for the reserve and the write-ahead log, which grow with the rows.
    fn row_room(&self, room: Room) -> u64 {
        room.available.saturating_sub(room.reserve) / self.sharers / 8 * 7
    }

    pub(crate) fn status(&self) -> DiskStatus {
        let state = *self.state();
        let room = state.room;
        let used_bytes = state.usage.rows_len;
        let room_bytes = self.row_room(room);
        DiskStatus {
            rows: Some(RowSpace {
                used_bytes,
                room_bytes,
                inline_room_bytes: state.crowding.inline_room(used_bytes, room_bytes),
                is_crowded: room.is_crowded,
                growth_bytes_per_hour: self.growth.lock().bytes_per_hour(),
            }),
            size_bytes: state.size,
            available_bytes: room.available,
            reserve_bytes: room.reserve,
            is_full: room.is_full(),
            directory: self.dir.display().to_string(),
        }
    }

    /// Measures the free space. If almost none is left, releases half of the ballast and keeps the other half
    /// for the next start. Blocks, usually for microseconds.
    pub(crate) fn measure(&self) -> Room {
        let mut ballast = self.ballast.lock();
        let room = self.update_room();
        let half = self.ballast_len() / 2;
        if room.available >= room.floor / 2 || ballast.len() <= half {
            return room;
        }
        ballast.resize(half);
        self.update_room()
    }

    /// Returns the limit for the Raft logs: `configured`, or less if space is short.
    pub(crate) fn log_budget(&self, configured: u64) -> u64 {
        let room = self.room();
        let usable = room.available.saturating_sub(room.reserve);
        let budget = configured.min(usable.max(room.floor) / 4 / self.sharers);
        if self.is_in_memory() {
            budget.min(MEMORY_LOG_LEN)
        } else {
            budget
        }
    }

    /// Returns the limit for all feeds together: a quarter of this node's share of the disk.
    pub(crate) fn feed_budget(&self) -> u64 {
        self.state().size / 4 / self.sharers
    }

    /// Returns the kind of compactions that the free space allows.
    pub(crate) fn compaction_mode(&self) -> CompactionMode {
        let SpaceState { room, usage, .. } = *self.state();
        if room.is_exhausted() {
            CompactionMode::Paused
        } else if room.available < 2 * (room.reserve + self.sharers * usage.files_len) {
            CompactionMode::Small
        } else {
            CompactionMode::Normal
        }
    }

    fn set_usage(&self, usage: Usage) {
        let mut state = self.state();
        state.usage = usage;
        state.peak_files_len = state.peak_files_len.max(usage.files_len);
    }

    /// Returns the number of bytes that one flush or compaction may write now. Blocks like `measure`.
    fn working_len(&self) -> u64 {
        self.measure().available / 4 * 3 / self.sharers
    }

    /// Resizes the ballast to its intended size, as far as the free space allows. Blocks.
    fn adjust_ballast(&self) {
        let mut ballast = self.ballast.lock();
        let room = self.update_room();
        let intended = self.ballast_len();
        let total = room.available.saturating_add(ballast.len());
        let len = if total >= BALLAST_BELOW {
            0
        } else if total >= intended + room.floor {
            intended
        } else {
            (intended.min(total / self.sharers) / 2).max(ballast.len())
        };
        ballast.resize(len);
    }

    /// Returns the intended size of the ballast. It is released in two halves, and each half frees enough
    /// space to flush all write buffers.
    fn ballast_len(&self) -> u64 {
        let usage = self.state().usage;
        let buffers_len = (usage.files_len + usage.buffers_len).min(4 * self.write_buffer_len);
        let len = MIN_BALLAST_LEN + 2 * buffers_len.next_multiple_of(MIB / 4);
        len.min(self.medium.max_ballast_len())
    }

    fn update_room(&self) -> Room {
        let measured = self.medium.measure(&self.dir);
        let mut state = self.state();
        // A failed measurement is ignored. If the directory is inaccessible, writes fail too and report the
        // cause.
        if let Ok((size, available)) = measured {
            let freed_len = state.peak_files_len - state.usage.files_len;
            let available = available.saturating_add(self.medium.reusable_len(size, freed_len));
            let extra_buffer_len = self.write_buffer_len.saturating_sub(USUAL_WRITE_BUFFER_LEN);
            let fixed = fixed_reserve(size) + 16 * extra_buffer_len;
            let compactions_len = self.resources.compactions() * state.usage.compaction_len;
            // Reserving 1/32 of the total file size lets `reclaim` rewrite all files in a bounded number of
            // steps.
            let working = state.usage.files_len / 32 + compactions_len.min(state.usage.files_len);
            // The margin adds hysteresis, so that the disk does not flip between full and not full with every
            // write.
            let margin = if state.room.is_full() { fixed / 8 } else { 0 };
            state.size = size;
            state.room = Room {
                available,
                reserve: fixed + self.sharers * working + margin,
                floor: fixed / 2,
                is_crowded: false,
            };
            let rows_len = state.usage.rows_len;
            let row_room = self.row_room(state.room);
            state.crowding.update(rows_len, row_room);
            state.room.is_crowded = state.crowding.is_crowded();
        }
        state.room
    }

    fn state(&self) -> MutexGuard<'_, SpaceState> {
        self.state.lock()
    }
}

/// Returns the number of bytes that other data should leave free on the file system of `dir`, if metadata is
/// stored there too. The amount exceeds the reserve of a node with little metadata, so such a node keeps
/// accepting all mutations.
///
/// # Errors
/// When the file system cannot be measured.
pub fn space_to_leave_free(dir: &Path) -> io::Result<u64> {
    let (size, _) = file_system::measure(dir)?;
    Ok(fixed_reserve(size) / 2 * 3)
}

/// Returns the part of the reserve that does not depend on the amount of metadata.
fn fixed_reserve(size: u64) -> u64 {
    (size / 16).clamp(4 * MIB, 256 * MIB)
}
