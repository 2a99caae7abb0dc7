//! File that records how much of each Raft log is durable, so that a shortened log is detected as damaged.
//!
//! The end of RocksDB's write-ahead log may be missing. After a crash, this is normal: the missing writes
//! were never acknowledged. But RocksDB would not notice if acknowledged entries were missing, too. The
//! watermark shows it: a node whose log or vote is older than its watermark must not vote.
//!
//! One file serves all groups. It has two slots of `SLOT_LEN` bytes that are written in turn with `O_DSYNC`,
//! so that a torn write leaves the other slot intact. A slot contains, in big endian:
//! - magic (8 bytes), sequence (u64), count of groups (u32);
//! - for each group: group (u16), log length (u64), and its vote: term (u64), node (u64), and whether a
//!   majority granted it (u8);
//! - XXH3-128 of everything before.
//!
//! A slot is written after the sync of the log that it describes, at most `WRITE_INTERVAL` later, and only if
//! something changed. Before a log is truncated on purpose, a slot with the shorter length is made durable,
//! so that the truncation does not look like damage.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use cairn_runtime::Mutex;
use cairn_runtime::metrics::Counter;
use cairn_runtime::threads::{self, JoinHandle};
use rustix::fs::OFlags;
use tokio::sync::Notify;
use xxhash_rust::xxh3::xxh3_128;

use crate::failure::FailureCell;

pub(crate) const FILE: &str = "WATERMARK";
const MAGIC: &[u8; 8] = b"cairnwm1";
/// Length of a slot in bytes, enough for 1,001 groups.
const SLOT_LEN: u64 = 32 * 1024;
const GROUP_LEN: usize = 27;
/// Interval at which changed positions are written.
const WRITE_INTERVAL: Duration = Duration::from_millis(100);

/// Durable part of a group's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Position {
    /// Index after the last durable entry.
    pub(crate) log_len: u64,
    /// Last durable vote: term, node, and whether a majority granted it.
    pub(crate) vote: (u64, u64, bool),
}

/// Durable positions of all groups. Clones share them.
#[derive(Clone)]
pub(crate) struct Watermark {
    shared: Arc<SharedWatermark>,
}

struct SharedWatermark {
    /// Locked before `state`, and held while a slot is written.
    slots: Mutex<Slots>,
    state: Mutex<WatermarkState>,
    changed: Notify,
    closed: Notify,
    failure: FailureCell,
}

struct WatermarkState {
    positions: BTreeMap<u16, Position>,
    is_dirty: bool,
    is_closing: bool,
}

struct Slots {
    file: File,
    sequence: u64,
    writes: Counter,
}

impl Watermark {
    /// Opens the file in `dir`, returns the stored positions, and starts the thread that writes the file.
    /// With `must_exist`, a missing file is an error. A node that has joined a cluster needs the file,
    /// because without it the durable length of the logs is unknown.
    ///
    /// # Errors
    /// When the file cannot be opened, is missing although it must exist, or is damaged (the last two:
    /// `InvalidData`).
    pub(crate) fn open(
        dir: &Path,
        must_exist: bool,
        writes: Counter,
        failure: FailureCell,
    ) -> io::Result<(Self, BTreeMap<u16, Position>, JoinHandle<()>)> {
        let file = open_file(&dir.join(FILE), must_exist)?;
        let (sequence, positions) = read_newest(&file)?;
        let shared = Arc::new(SharedWatermark {
            slots: Mutex::new(Slots {
                file,
                sequence,
                writes,
            }),
            state: Mutex::new(WatermarkState {
                positions: positions.clone(),
                is_dirty: false,
                is_closing: false,
            }),
            changed: Notify::new(),
            closed: Notify::new(),
            failure,
        });
        let watermark = Self { shared };
        let keeper = watermark.clone();
        let thread = threads::spawn("meta-watermark", move || keeper.write_until_closed())?;
        Ok((watermark, positions, thread))
    }

    /// Updates the positions after a sync; the thread writes them later. Does not block on the disk.
    pub(crate) fn update(&self, change: impl FnOnce(&mut BTreeMap<u16, Position>)) {
        let mut state = self.state();
        let before = state.positions.clone();
        change(&mut state.positions);
        if before != state.positions && !std::mem::replace(&mut state.is_dirty, true) {
            self.shared.changed.notify_one();
        }
    }

    /// Lowers the length of a group's log durably, before the log itself is truncated. Blocks.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub(crate) fn lower(&self, group: u16, log_len: u64) -> io::Result<()> {
        let mut slots = self.shared.slots.lock();
        let positions = {
            let mut state = self.state();
            let position = state.positions.entry(group).or_default();
            if position.log_len <= log_len {
                return Ok(());
            }
            position.log_len = log_len;
            state.positions.clone()
        };
        slots.write(&positions)
    }

    /// Makes the thread write pending changes and end. Does not wait for this.
    pub(crate) fn close(&self) {
        self.state().is_closing = true;
        self.shared.changed.notify_one();
        self.shared.closed.notify_one();
    }

    fn write_until_closed(&self) {
        loop {
            threads::wait(self.shared.changed.notified());
            let is_closing = self.state().is_closing;
            if let Err(error) = self.write_if_dirty() {
                self.shared
                    .failure
                    .report(format!("write the watermark: {error}"));
                return;
            }
            if is_closing {
                return;
            }
            // Limits the write rate, but does not delay closing.
            threads::wait_timeout(WRITE_INTERVAL, self.shared.closed.notified());
        }
    }

    fn write_if_dirty(&self) -> io::Result<()> {
        let mut slots = self.shared.slots.lock();
        let positions = {
            let mut state = self.state();
            if !std::mem::take(&mut state.is_dirty) {
                return Ok(());
            }
            state.positions.clone()
        };
        slots.write(&positions)
    }

    fn state(&self) -> MutexGuard<'_, WatermarkState> {
        self.shared.state.lock()
    }
}

impl Slots {
    fn write(&mut self, positions: &BTreeMap<u16, Position>) -> io::Result<()> {
        let sequence = self.sequence + 1;
        let offset = (sequence % 2) * SLOT_LEN;
        self.file
            .write_all_at(&encode(sequence, positions), offset)?;
        self.sequence = sequence;
        self.writes.inc();
        Ok(())
    }
}

/// Reads the positions in the watermark of `dir`. A missing or damaged file is `InvalidData`.
pub(crate) fn read(dir: &Path) -> io::Result<BTreeMap<u16, Position>> {
    let (_, positions) = read_newest(&open_file(&dir.join(FILE), true)?)?;
    Ok(positions)
}

/// Creates the watermark of a directory that has none.
pub(crate) fn create(dir: &Path, positions: &BTreeMap<u16, Position>) -> io::Result<()> {
    open_file(&dir.join(FILE), false)?.write_all_at(&encode(0, positions), 0)
}

/// Opens or creates the file. A new file is filled to its full size at once, so that later writes of a slot
/// never have to sync a change of size.
fn open_file(path: &Path, must_exist: bool) -> io::Result<File> {
    let dsync = i32::try_from(OFlags::DSYNC.bits()).expect("the flags of open(2) fit into an int");
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(!must_exist)
        .truncate(false)
        .custom_flags(dsync)
        .open(path)
        .map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => invalid("the file is missing"),
            _ => error,
        })?;
    if file.metadata()?.len() < 2 * SLOT_LEN {
        if must_exist {
            return Err(invalid("the file is too short"));
        }
        let zeros = vec![0; usize::try_from(2 * SLOT_LEN).expect("64 KiB")];
        file.write_all_at(&zeros, 0)?;
        file.sync_all()?;
    }
    Ok(file)
}

fn read_newest(file: &File) -> io::Result<(u64, BTreeMap<u16, Position>)> {
    let mut bytes = vec![0; usize::try_from(SLOT_LEN).expect("32 KiB")];
    let mut newest = None;
    let mut is_blank = true;
    for slot in 0..2 {
        file.read_exact_at(&mut bytes, slot * SLOT_LEN)?;
        is_blank &= bytes.iter().all(|byte| *byte == 0);
        let found = decode(&bytes);
        if found.as_ref().map(|(sequence, _)| *sequence)
            > newest.as_ref().map(|(sequence, _)| *sequence)
        {
            newest = found;
        }
    }
    match newest {
        Some(newest) => Ok(newest),
        // Created but never written: the first start was interrupted.
        None if is_blank => Ok((0, BTreeMap::new())),
        None => Err(invalid("no checksum matches")),
    }
}

fn invalid(reason: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

fn encode(sequence: u64, positions: &BTreeMap<u16, Position>) -> Vec<u8> {
    let count = u32::try_from(positions.len()).expect("there are at most 65,536 groups");
    let mut bytes = Vec::with_capacity(36 + GROUP_LEN * positions.len());
    bytes.extend_from_slice(MAGIC);
    bytes.extend_from_slice(&sequence.to_be_bytes());
    bytes.extend_from_slice(&count.to_be_bytes());
    for (group, position) in positions {
        let (term, node, granted) = position.vote;
        bytes.extend_from_slice(&group.to_be_bytes());
        bytes.extend_from_slice(&position.log_len.to_be_bytes());
        bytes.extend_from_slice(&term.to_be_bytes());
        bytes.extend_from_slice(&node.to_be_bytes());
        bytes.push(u8::from(granted));
    }
    let check = xxh3_128(&bytes);
    bytes.extend_from_slice(&check.to_be_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<(u64, BTreeMap<u16, Position>)> {
    let mut rest = bytes.strip_prefix(MAGIC)?;
    let sequence = u64::from_be_bytes(take(&mut rest)?);
    let count = usize::try_from(u32::from_be_bytes(take(&mut rest)?)).ok()?;
    let checked = bytes.get(..20 + count.checked_mul(GROUP_LEN)?)?;
    let mut positions = BTreeMap::new();
    for _ in 0..count {
        let group = u16::from_be_bytes(take(&mut rest)?);
        let log_len = u64::from_be_bytes(take(&mut rest)?);
        let term = u64::from_be_bytes(take(&mut rest)?);
        let node = u64::from_be_bytes(take(&mut rest)?);
        let [granted] = take(&mut rest)?;
        let vote = (term, node, granted == 1);
        positions.insert(group, Position { log_len, vote });
    }
    let check = u128::from_be_bytes(take(&mut rest)?);
    (check == xxh3_128(checked)).then_some((sequence, positions))
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, left) = rest.split_first_chunk()?;
    *rest = left;
    Some(*taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(dir: &Path) -> (Watermark, BTreeMap<u16, Position>, JoinHandle<()>) {
        Watermark::open(dir, false, Counter::default(), FailureCell::new()).unwrap()
    }

    fn set_len(watermark: &Watermark, group: u16, len: u64) {
        watermark.update(|positions| positions.entry(group).or_default().log_len = len);
    }

    fn close(watermark: &Watermark, thread: JoinHandle<()>) {
        watermark.close();
        thread.join().unwrap();
    }

    #[test]
    fn positions_survive_closing_and_opening() {
        let dir = tempfile::tempdir().unwrap();
        let (watermark, found, thread) = open(dir.path());
        assert!(found.is_empty());
        set_len(&watermark, 0, 12);
        watermark.update(|positions| positions.entry(3).or_default().vote = (5, 1, true));
        close(&watermark, thread);
        let (watermark, found, thread) = open(dir.path());
        assert_eq!(found[&0].log_len, 12);
        assert_eq!(found[&3].vote, (5, 1, true));
        watermark.lower(0, 4).unwrap();
        close(&watermark, thread);
        assert_eq!(open(dir.path()).1[&0].log_len, 4);
    }

    #[test]
    fn unchanged_positions_are_not_written_again() {
        let dir = tempfile::tempdir().unwrap();
        let writes = Counter::default();
        let (watermark, _, thread) =
            Watermark::open(dir.path(), false, writes.clone(), FailureCell::new()).unwrap();
        for _ in 0..1000 {
            set_len(&watermark, 0, 1);
        }
        close(&watermark, thread);
        assert_eq!(writes.get(), 1);
    }

    #[test]
    fn torn_slot_falls_back_to_the_previous_one_and_two_are_damage() {
        let dir = tempfile::tempdir().unwrap();
        let (watermark, _, thread) = open(dir.path());
        set_len(&watermark, 0, 10);
        close(&watermark, thread);
        let (watermark, _, thread) = open(dir.path());
        set_len(&watermark, 0, 20);
        close(&watermark, thread);
        let file = OpenOptions::new()
            .write(true)
            .open(dir.path().join(FILE))
            .unwrap();
        file.write_all_at(&[0xff], 12).unwrap();
        assert_eq!(open(dir.path()).1[&0].log_len, 10);
        file.write_all_at(&[0xff], SLOT_LEN + 12).unwrap();
        let damaged = Watermark::open(dir.path(), true, Counter::default(), FailureCell::new());
        assert!(damaged.is_err());
    }

    #[test]
    fn missing_or_short_file_is_refused_when_it_must_exist() {
        let dir = tempfile::tempdir().unwrap();
        let required = || Watermark::open(dir.path(), true, Counter::default(), FailureCell::new());
        let is_refused = |kind| required().err().is_some_and(|error| error.kind() == kind);
        assert!(is_refused(io::ErrorKind::InvalidData), "missing");
        let (watermark, _, thread) = open(dir.path());
        close(&watermark, thread);
        let (watermark, _, thread) = required().unwrap();
        close(&watermark, thread);
        let file = OpenOptions::new().write(true).open(dir.path().join(FILE));
        file.unwrap().set_len(SLOT_LEN).unwrap();
        assert!(is_refused(io::ErrorKind::InvalidData), "short");
    }
}
