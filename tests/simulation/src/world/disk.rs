//! Disks of the storage nodes: `testkit`'s disk in memory, with time and with faults that come and go.
//!
//! The label and the other small files stay real, because a node reads them before it opens a disk.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{Mutex, threads};
use cairn_storage::disk::posix::PosixDisk;
use cairn_storage::disk::{Disk, SegmentFile, Space};
use cairn_testkit::simulated_disk::{Faults, SimulatedDisk};

use super::{CAPACITY_BYTES, databases};

thread_local! {
    static DRIVES: RefCell<BTreeMap<PathBuf, Arc<Drive>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Disk that outlives the processes which use it.
#[derive(Debug)]
pub(crate) struct Drive {
    pub(crate) dir: PathBuf,
    pub(crate) condition: Mutex<Condition>,
    /// Longest time of a sync without a fault.
    sync_ms: u64,
    segments: Mutex<Arc<SimulatedDisk>>,
    /// Locked directory, while a process has the disk open.
    files: Mutex<Option<PosixDisk>>,
}

#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Condition {
    /// Longest additional time of a sync.
    pub(crate) delay_ms: u64,
    pub(crate) is_full: bool,
    /// Whether a sync of appended data reports success without making anything durable.
    pub(crate) lies: bool,
    /// Whether a writer is waiting for a sync.
    pub(crate) is_syncing: bool,
    pub(crate) hang: Option<Hang>,
}

/// Calls that do not return. Those during which a node holds a lock are spared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Hang {
    Writes,
    AllCalls,
}

#[derive(Debug)]
struct MountedDrive {
    drive: Arc<Drive>,
    segments: Arc<SimulatedDisk>,
    index_dir: PathBuf,
}

#[derive(Debug)]
struct OpenSegment(Arc<Drive>, Box<dyn SegmentFile>);

/// Returns the disk for a directory that a storage node has opened.
pub(crate) fn mount(dir: &Path, files: PosixDisk) -> Arc<dyn Disk> {
    let drive = DRIVES.with_borrow(|drives| drives.get(dir).cloned());
    let drive = drive.expect("nodes are given only the directories of drives");
    *drive.files.lock() = Some(files);
    let index_dir =
        databases::alias(&drive.index_dir()).expect("the working directory is writable");
    Arc::new(MountedDrive {
        segments: drive.segments(),
        index_dir,
        drive,
    })
}

impl Drive {
    pub(crate) fn new(name: &str, sync_ms: u64) -> io::Result<Arc<Self>> {
        let dir = databases::path(name);
        std::fs::create_dir(&dir)?;
        let drive = Arc::new(Self {
            dir: dir.clone(),
            sync_ms,
            condition: Mutex::default(),
            segments: Mutex::new(Arc::new(SimulatedDisk::new(PathBuf::new(), CAPACITY_BYTES))),
            files: Mutex::default(),
        });
        DRIVES.with_borrow_mut(|drives| drives.insert(dir, Arc::clone(&drive)));
        Ok(drive)
    }

    /// Releases the lock of a process that was killed.
    pub(crate) fn unlock(&self) {
        self.files.lock().take();
        self.condition.lock().is_syncing = false;
    }

    /// Loses, keeps or tears each write that was not synced.
    pub(crate) fn cut_power(&self) -> io::Result<()> {
        let after = self
            .segments()
            .power_cut(PathBuf::new(), |bound| fastrand::usize(..bound));
        *self.segments.lock() = Arc::new(after);
        databases::cut_power(&self.index_dir())
    }

    /// Makes reads and syncs fail, or work again. A failed sync loses its data.
    pub(crate) fn set_failing(&self, fails: bool) {
        self.segments().set_faults(Faults {
            sync_fails: fails,
            read_fails: fails,
            ..Faults::default()
        });
    }

    /// Takes the medium out for good, which leaves an empty mount point.
    pub(crate) fn pull(&self) -> io::Result<()> {
        self.segments().set_faults(Faults {
            power_off_after: Some(0),
            ..Faults::default()
        });
        std::fs::remove_dir_all(&self.dir)?;
        std::fs::create_dir(&self.dir)
    }

    /// Flips a random bit of every segment.
    pub(crate) fn flip_bits(&self) -> io::Result<()> {
        let segments = self.segments();
        for segment in segments.segments()? {
            let len = usize::try_from(segments.segment_len(segment)?).map_err(io::Error::other)?;
            segments.flip(segment, fastrand::usize(..=len), fastrand::u8(..8));
        }
        Ok(())
    }

    fn index_dir(&self) -> PathBuf {
        self.dir.with_added_extension("index")
    }

    fn segments(&self) -> Arc<SimulatedDisk> {
        Arc::clone(&self.segments.lock())
    }

    fn with_files<T>(&self, call: impl FnOnce(&PosixDisk) -> T) -> T {
        call(self.files.lock().as_ref().expect("the drive is mounted"))
    }

    /// Lets time pass. Only for calls during which the storage node holds no lock.
    fn take_time(&self, usual_ms: u64) {
        let longest = usual_ms + self.condition.lock().delay_ms;
        if longest > 0 {
            threads::sleep(Duration::from_millis(fastrand::u64(..=longest)));
        }
    }

    /// Waits while the disk has at least this hang. Only for calls during which the storage node holds no lock.
    fn wait_out(&self, hang: Hang) {
        super::threads::hang_while(|| self.condition.lock().hang >= Some(hang));
    }

    fn check_space(&self) -> io::Result<()> {
        if self.condition.lock().is_full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

impl Disk for MountedDrive {
    fn segments(&self) -> io::Result<Vec<u32>> {
        self.segments.segments()
    }

    fn create_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>> {
        self.drive.check_space()?;
        self.segments.create_segment(segment)?;
        self.reopen_segment(segment)
    }

    fn reopen_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>> {
        let file = self.segments.reopen_segment(segment)?;
        Ok(Box::new(OpenSegment(Arc::clone(&self.drive), file)))
    }

    fn remove_segment(&self, segment: u32) -> io::Result<()> {
        self.segments.remove_segment(segment)
    }

    fn segment_len(&self, segment: u32) -> io::Result<u64> {
        self.segments.segment_len(segment)
    }

    fn allocated_bytes(&self, segment: u32) -> io::Result<u64> {
        self.segments.allocated_bytes(segment)
    }

    fn read(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.drive.wait_out(Hang::AllCalls);
        self.segments.read(segment, offset, len)
    }

    fn read_medium(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.drive.wait_out(Hang::AllCalls);
        self.segments.read_medium(segment, offset, len)
    }

    fn write(&self, segment: u32, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        self.segments.write(segment, offset, parts)
    }

    fn sync(&self, segment: u32) -> io::Result<()> {
        self.segments.sync(segment)
    }

    fn truncate(&self, segment: u32, len: u64) -> io::Result<()> {
        self.segments.truncate(segment, len)
    }

    fn punch(&self, segment: u32, offset: u64, len: u64) -> io::Result<()> {
        self.segments.punch(segment, offset, len)
    }

    fn read_file(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.drive.wait_out(Hang::AllCalls);
        self.drive.with_files(|files| files.read_file(name))
    }

    fn replace_file(&self, name: &str, content: &[u8]) -> io::Result<()> {
        self.drive.check_space()?;
        // Fails once the drive is pulled, so that nothing is written into the mount point.
        self.segments.space()?;
        self.drive
            .with_files(|files| files.replace_file(name, content))
    }

    fn space(&self) -> io::Result<Space> {
        let mut space = self.segments.space()?;
        if self.drive.check_space().is_err() {
            space.available_bytes = 0;
        }
        Ok(space)
    }

    fn probe_sync(&self) -> io::Result<()> {
        self.drive.wait_out(Hang::Writes);
        self.drive.take_time(0);
        Ok(())
    }

    fn index_dir(&self) -> &Path {
        &self.index_dir
    }
}

impl SegmentFile for OpenSegment {
    fn write(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        self.0.wait_out(Hang::Writes);
        self.0.check_space()?;
        self.1.write(offset, parts)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.condition.lock().is_syncing = true;
        self.0.wait_out(Hang::Writes);
        self.0.take_time(self.0.sync_ms);
        let mut condition = self.0.condition.lock();
        condition.is_syncing = false;
        if condition.lies {
            Ok(())
        } else {
            self.1.sync()
        }
    }

    fn preallocate(&self, _offset: u64, _len: u64) -> io::Result<()> {
        self.0.check_space()
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.1.truncate(len)
    }
}
