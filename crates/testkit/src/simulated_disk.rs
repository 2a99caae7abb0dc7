//! In-memory disk that can lose unsynced writes in a power cut, for crash tests.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use cairn_runtime::ManualClock;
use cairn_storage::disk::{Disk, SegmentFile, Space};

/// Unit in which a disk writes: a power cut can tear longer writes at these boundaries.
const SECTOR_LEN: usize = 512;

/// Content of a block that takes no space.
static HOLE: [u8; 4096] = [0; 4096];

/// In-memory disk with injectable faults.
///
/// The disk distinguishes synced from unsynced bytes. [`SimulatedDisk::power_cut`] returns the disk as the
/// machine would find it after a power cut: each write since the last sync is present completely, partly or
/// not at all. The returned disk has no injected faults.
#[derive(Debug)]
pub struct SimulatedDisk {
    medium: Medium,
    index_dir: PathBuf,
}

/// State that the disk shares with its open segment files.
#[derive(Debug, Clone)]
struct Medium {
    state: Arc<Mutex<MediumState>>,
    faults_changed: Arc<Condvar>,
    capacity_bytes: u64,
}

#[derive(Debug)]
struct SimulatedSegment {
    medium: Medium,
    segment: u32,
}

#[derive(Debug, Default, Clone)]
struct MediumState {
    segments: BTreeMap<u32, Segment>,
    files: BTreeMap<String, Vec<u8>>,
    faults: Faults,
    mutations: u64,
    cost: Cost,
    /// Segment and offset at which the last transfer ended.
    head: (u32, u64),
    clock: Option<Arc<ManualClock>>,
}

/// Work that a hard disk without a cache would have done for the segments and the probes.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Cost {
    /// Reads and writes that did not begin where the last one ended.
    pub seeks: u64,
    /// Bytes that were read or written.
    pub bytes: u64,
    /// Number of syncs.
    pub syncs: u64,
    /// Segments that were listed, or whose size was requested.
    pub lookups: u64,
}

impl Cost {
    /// Returns the time with 8 ms for a seek or a sync, and 150 MB/s.
    pub fn time(&self) -> Duration {
        Duration::from_micros((self.seeks + self.syncs) * 8000 + self.bytes / 150)
    }
}

/// Faults to simulate.
#[derive(Debug, Default, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fault of its own")]
pub struct Faults {
    /// The file system cannot punch holes.
    pub lacks_holes: bool,
    /// Number of modifying operations after which the power goes off. From then on, every call fails.
    pub power_off_after: Option<u64>,
    /// Whether every sync fails. As on Linux, the unsynced changes then stay readable in the cache, but no later
    /// sync writes them.
    pub sync_fails: bool,
    /// Whether changes of segments and files block until this fault ends, as on a frozen file system.
    pub writes_hang: bool,
    /// Whether reads without the cache fail with `EIO` too, as on a virtual disk or while a link is down.
    pub hides_causes: bool,
    /// Whether every read of a segment fails.
    pub read_fails: bool,
    /// Segment and offset of a block of 4 KiB that cannot be read.
    pub bad_block: Option<(u32, u64)>,
    /// Whether the page cache has pages of 64 KiB. The whole page of `bad_block` then fails in cached reads.
    pub has_large_pages: bool,
    /// Whether the next write panics.
    pub write_panics: bool,
    /// Whether the disk is full: small files cannot be replaced, and cells cannot be marked as dead.
    pub is_full: bool,
    /// Whether the process has too many open files, so that no file can be opened.
    pub has_no_files: bool,
}

#[derive(Debug, Default, Clone)]
struct Segment {
    durable: Vec<u8>,
    current: Vec<u8>,
    unsynced: Vec<UnsyncedChange>,
}

#[derive(Debug, Clone)]
enum UnsyncedChange {
    Write { offset: usize, bytes: Vec<u8> },
    Truncate { len: usize },
}

impl SimulatedDisk {
    /// Creates an empty disk. `index_dir` is a directory of the real file system, where the store keeps its
    /// index.
    pub fn new(index_dir: PathBuf, capacity_bytes: u64) -> Self {
        Self {
            medium: Medium {
                state: Arc::default(),
                faults_changed: Arc::default(),
                capacity_bytes,
            },
            index_dir,
        }
    }

    /// Replaces all faults.
    pub fn set_faults(&self, faults: Faults) {
        self.lock().faults = faults;
        self.medium.faults_changed.notify_all();
    }

    /// Returns the number of changes so far, counted in the same way as for `Faults::power_off_after`.
    pub fn mutations(&self) -> u64 {
        self.lock().mutations
    }

    /// Returns the work since the last call.
    pub fn take_cost(&self) -> Cost {
        std::mem::take(&mut self.lock().cost)
    }

    /// Makes all further work advance a clock by its time.
    pub fn drive(&self, clock: Arc<ManualClock>) {
        self.lock().clock = Some(clock);
    }

    /// Flips one bit of a segment, in both its current and its synced contents.
    pub fn flip(&self, segment: u32, offset: usize, bit: u8) {
        let mut state = self.lock();
        let found = state.segments.get_mut(&segment).map(|segment| {
            [&mut segment.current, &mut segment.durable].map(|bytes| {
                if let Some(byte) = bytes.get_mut(offset) {
                    *byte ^= 1 << (bit % 8);
                }
            })
        });
        assert!(found.is_some(), "segment {segment} does not exist");
    }

    /// Returns a copy of the disk as it would be after a power cut at this moment. The copy keeps its index
    /// in `index_dir`. `chance(n)` must return a random number below `n`.
    #[must_use]
    pub fn power_cut(&self, index_dir: PathBuf, mut chance: impl FnMut(usize) -> usize) -> Self {
        let mut state = self.lock().clone();
        state.faults = Faults::default();
        for segment in state.segments.values_mut() {
            let mut found = segment.durable.clone();
            for change in &segment.unsynced {
                match change {
                    UnsyncedChange::Truncate { len } if chance(2) == 0 => found.truncate(*len),
                    UnsyncedChange::Truncate { .. } => {}
                    UnsyncedChange::Write { offset, bytes } => match chance(3) {
                        0 => {}
                        1 => put(&mut found, *offset, bytes),
                        _ => tear(&mut found, *offset, bytes, &mut chance),
                    },
                }
            }
            *segment = Segment {
                durable: found.clone(),
                current: found,
                unsynced: Vec::new(),
            };
        }
        Self {
            medium: Medium {
                state: Arc::new(Mutex::new(state)),
                faults_changed: Arc::default(),
                capacity_bytes: self.medium.capacity_bytes,
            },
            index_dir,
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, MediumState> {
        self.medium.lock()
    }
}

impl Medium {
    fn lock(&self) -> std::sync::MutexGuard<'_, MediumState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read_state<T>(&self, read: impl FnOnce(&mut MediumState) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.lock();
        state.check_power()?;
        read(&mut state)
    }

    /// Returns the current bytes. A bad block makes the aligned `unit_len` bytes around it unreadable.
    fn read(&self, segment: u32, offset: u64, len: usize, unit_len: u64) -> io::Result<Vec<u8>> {
        self.read_state(|state| {
            state.check_files()?;
            if state.faults.read_fails {
                return Err(io::Error::other("the medium cannot be read"));
            }
            let end = offset.saturating_add(u64::try_from(len).unwrap_or(u64::MAX));
            if let Some((bad, start)) = state.faults.bad_block
                && bad == segment
                && offset < (start + 1).next_multiple_of(unit_len)
                && start - start % unit_len < end
            {
                return Err(rustix::io::Errno::IO.into());
            }
            let bytes = &state.segment(segment)?.current;
            let range = index(offset)..index(end).min(bytes.len());
            let bytes = bytes.get(range).unwrap_or_default().to_vec();
            state.transfer(segment, offset, bytes.len());
            Ok(bytes)
        })
    }

    fn modify<T>(&self, change: impl FnOnce(&mut MediumState) -> io::Result<T>) -> io::Result<T> {
        let mut state = self
            .faults_changed
            .wait_while(self.lock(), |state| state.faults.writes_hang)
            .unwrap_or_else(PoisonError::into_inner);
        state.check_power()?;
        state.mutations += 1;
        change(&mut state)
    }

    fn write(&self, segment: u32, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        let capacity_bytes = self.capacity_bytes;
        let panics = std::mem::take(&mut self.lock().faults.write_panics);
        assert!(!panics, "simulated panic of a write");
        self.modify(|state| {
            let bytes = parts.concat();
            state.transfer(segment, offset, bytes.len());
            if state.used_bytes() + u64::try_from(bytes.len()).unwrap_or(u64::MAX) > capacity_bytes
            {
                return Err(io::ErrorKind::StorageFull.into());
            }
            let segment = state.segment_mut(segment)?;
            put(&mut segment.current, index(offset), &bytes);
            segment.unsynced.push(UnsyncedChange::Write {
                offset: index(offset),
                bytes,
            });
            Ok(())
        })
    }

    fn sync(&self, segment: u32) -> io::Result<()> {
        self.modify(|state| {
            let fails = state.faults.sync_fails;
            state.charge(|cost| cost.syncs += 1);
            let segment = state.segment_mut(segment)?;
            if fails {
                segment.unsynced.clear();
                return Err(io::Error::other("the medium cannot be written"));
            }
            let durable = std::mem::take(&mut segment.durable);
            segment.durable = segment.written_back(durable);
            segment.unsynced.clear();
            Ok(())
        })
    }

    fn truncate(&self, segment: u32, len: u64) -> io::Result<()> {
        self.modify(|state| {
            let segment = state.segment_mut(segment)?;
            if segment.current.len() > index(len) {
                segment.current.truncate(index(len));
                segment
                    .unsynced
                    .push(UnsyncedChange::Truncate { len: index(len) });
            }
            Ok(())
        })
    }
}

impl Segment {
    /// Returns the content of the medium after a successful sync, given its `bytes` before.
    fn written_back(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        for change in &self.unsynced {
            match change {
                UnsyncedChange::Write { offset, bytes: new } => put(&mut bytes, *offset, new),
                UnsyncedChange::Truncate { len } => bytes.truncate(*len),
            }
        }
        bytes.resize(self.current.len(), 0);
        bytes
    }
}

impl MediumState {
    fn charge(&mut self, add: impl FnOnce(&mut Cost)) {
        let before = self.cost.time();
        add(&mut self.cost);
        if let Some(clock) = &self.clock {
            clock.advance(self.cost.time().saturating_sub(before));
        }
    }

    fn transfer(&mut self, segment: u32, offset: u64, len: usize) {
        let head = std::mem::replace(&mut self.head, (segment, offset + len as u64));
        self.charge(|cost| {
            cost.seeks += u64::from(head != (segment, offset));
            cost.bytes += len as u64;
        });
    }

    fn check_power(&self) -> io::Result<()> {
        match self.faults.power_off_after {
            Some(limit) if self.mutations >= limit => Err(io::Error::other("no power")),
            _ => Ok(()),
        }
    }

    fn check_files(&self) -> io::Result<()> {
        if self.faults.has_no_files {
            return Err(rustix::io::Errno::MFILE.into());
        }
        Ok(())
    }

    fn segment(&self, number: u32) -> io::Result<&Segment> {
        self.segments
            .get(&number)
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn segment_mut(&mut self, number: u32) -> io::Result<&mut Segment> {
        self.segments
            .get_mut(&number)
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn used_bytes(&self) -> u64 {
        let bytes: usize = self.segments.values().map(|one| one.current.len()).sum();
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }
}

impl Disk for SimulatedDisk {
    fn segments(&self) -> io::Result<Vec<u32>> {
        self.medium.read_state(|state| {
            state.check_files()?;
            state.cost.lookups += state.segments.len() as u64;
            Ok(state.segments.keys().copied().collect())
        })
    }

    fn create_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>> {
        self.medium.modify(|state| {
            state.check_files()?;
            if state.segments.contains_key(&segment) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            state.segments.insert(segment, Segment::default());
            Ok(())
        })?;
        self.reopen_segment(segment)
    }

    fn reopen_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>> {
        self.lock().segment(segment)?;
        Ok(Box::new(SimulatedSegment {
            medium: self.medium.clone(),
            segment,
        }))
    }

    fn remove_segment(&self, segment: u32) -> io::Result<()> {
        self.medium
            .modify(|state| match state.segments.remove(&segment) {
                // With too many open files, the call removes the segment but fails, because it cannot open
                // the directory to sync it.
                Some(_) => state.check_files(),
                None => Err(io::ErrorKind::NotFound.into()),
            })
    }

    fn segment_len(&self, segment: u32) -> io::Result<u64> {
        self.medium.read_state(|state| {
            state.cost.lookups += 1;
            let len = state.segment(segment)?.current.len();
            Ok(u64::try_from(len).unwrap_or(u64::MAX))
        })
    }

    /// Counts blocks of zeros as holes.
    fn allocated_bytes(&self, segment: u32) -> io::Result<u64> {
        self.medium.read_state(|state| {
            state.cost.lookups += 1;
            let blocks = state.segment(segment)?.current.chunks(HOLE.len());
            let used = blocks.filter(|block| !HOLE.starts_with(block)).count();
            Ok(u64::try_from(used * HOLE.len()).unwrap_or(u64::MAX))
        })
    }

    fn read(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let has_large_pages = self.lock().faults.has_large_pages;
        let page_len = if has_large_pages { 64 << 10 } else { 4096 };
        self.medium.read(segment, offset, len, page_len)
    }

    fn read_medium(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        // Without the page cache, Linux passes on the device's own error for a bad sector.
        let cached = match self.medium.read(segment, offset, len, 4096) {
            Err(error)
                if error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error())
                    && !self.lock().faults.hides_causes =>
            {
                return Err(rustix::io::Errno::NODATA.into());
            }
            read => read?,
        };
        let range = index(offset)..index(offset) + cached.len();
        self.medium.read_state(|state| {
            let segment = state.segment(segment)?;
            let stored = match segment.durable.get(range.clone()) {
                Some(bytes) if segment.unsynced.is_empty() => Some(bytes.to_vec()),
                _ => segment
                    .written_back(segment.durable.clone())
                    .get(range)
                    .map(<[u8]>::to_vec),
            };
            Ok(stored.unwrap_or_default())
        })
    }

    fn write(&self, segment: u32, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        if self.lock().faults.is_full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.medium.write(segment, offset, parts)
    }

    fn sync(&self, segment: u32) -> io::Result<()> {
        self.medium.sync(segment)
    }

    fn truncate(&self, segment: u32, len: u64) -> io::Result<()> {
        self.medium.truncate(segment, len)
    }

    fn punch(&self, segment: u32, offset: u64, len: u64) -> io::Result<()> {
        if self.lock().faults.lacks_holes {
            return Err(io::ErrorKind::Unsupported.into());
        }
        self.medium.modify(|state| {
            let segment = state.segment_mut(segment)?;
            let offset = index(offset);
            let end = segment.current.len().min(offset + index(len));
            if offset < end {
                let bytes = vec![0; end - offset];
                put(&mut segment.current, offset, &bytes);
                segment
                    .unsynced
                    .push(UnsyncedChange::Write { offset, bytes });
            }
            Ok(())
        })
    }

    fn read_file(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.medium
            .read_state(|state| Ok(state.files.get(name).cloned()))
    }

    fn replace_file(&self, name: &str, content: &[u8]) -> io::Result<()> {
        self.medium.modify(|state| {
            if state.faults.is_full {
                return Err(io::ErrorKind::StorageFull.into());
            }
            state.files.insert(name.to_owned(), content.to_vec());
            Ok(())
        })
    }

    fn space(&self) -> io::Result<Space> {
        let capacity_bytes = self.medium.capacity_bytes;
        self.medium.read_state(|state| {
            Ok(Space {
                capacity_bytes,
                available_bytes: capacity_bytes.saturating_sub(state.used_bytes()),
            })
        })
    }

    fn probe_sync(&self) -> io::Result<()> {
        self.lock().charge(|cost| cost.syncs += 1);
        self.probe_read()
    }

    fn probe_read(&self) -> io::Result<()> {
        self.lock().transfer(u32::MAX, 0, HOLE.len());
        Ok(())
    }

    fn index_dir(&self) -> &Path {
        &self.index_dir
    }
}

impl SegmentFile for SimulatedSegment {
    fn write(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        self.medium.write(self.segment, offset, parts)
    }

    fn sync(&self) -> io::Result<()> {
        self.medium.sync(self.segment)
    }

    fn preallocate(&self, _offset: u64, _len: u64) -> io::Result<()> {
        self.medium.read_state(|_| Ok(()))
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.medium.truncate(self.segment, len)
    }
}

fn put(bytes: &mut Vec<u8>, offset: usize, new: &[u8]) {
    let end = offset + new.len();
    if bytes.len() < end {
        bytes.resize(end, 0);
    }
    bytes
        .get_mut(offset..end)
        .expect("the buffer was extended above")
        .copy_from_slice(new);
}

/// Applies a random subset of the write's sectors. Sectors are aligned to the disk, not to the start of the
/// write.
fn tear(bytes: &mut Vec<u8>, offset: usize, new: &[u8], chance: &mut impl FnMut(usize) -> usize) {
    let first = SECTOR_LEN - offset % SECTOR_LEN;
    let (head, rest) = new.split_at(first.min(new.len()));
    let mut at = offset;
    for sector in std::iter::once(head).chain(rest.chunks(SECTOR_LEN)) {
        if chance(2) == 0 {
            put(bytes, at, sector);
        }
        at += sector.len();
    }
}

fn index(offset: u64) -> usize {
    usize::try_from(offset).expect("offsets in memory fit in usize")
}
