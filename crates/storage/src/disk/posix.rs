//! Disk in a directory of a POSIX file system.
//!
//! ```text
//! label                  id and owner of the disk
//! epochs                 epochs below which writers are rejected
//! damaged                cells that reads or the scrub have found damaged
//! scrub                  position of the scrub
//! probe                  block with which the latency is measured, then the last shard of the write probe
//! disks                  disks that were added to the node or removed; see `disk_list`
//! segments/00000001.seg  shards; see `record`
//! meta-backup/           pieces of the metadata's backup; see `backup`
//! index/                 RocksDB; see `index`
//! index-location         path of the index if it is on another medium; see `index_location`
//! ```

use std::cell::RefCell;
use std::fs::{self, File, OpenOptions};
use std::io::{self, IoSlice, IoSliceMut, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use cairn_runtime::buffer_pool::{BUFFER_LEN, PooledBuffer};
use cairn_runtime::io_fault::is_full;
use cairn_types::id::DiskId;
use rustix::buffer::spare_capacity;
use rustix::fs::{Advice, FallocateFlags, FlockOperation, Mode, OFlags, StatVfsMountFlags};
use rustix::io::{Errno, ReadWriteFlags};

use super::direct::{self, BLOCK_LEN, Blocks, Buffers, DirectAppender};
use super::index_location::{Folder, INDEX, IndexLocation};
use super::open_files::{Access, OpenFile, OpenFiles};
use super::{Disk, PROBE_FILE, SegmentFile, Space};
use crate::resources::{BUFFERS_MIN, DiskResources};

/// Default number of segment files that are kept open, not counting the files that the segment writers hold.
const OPEN_FILES_MAX: usize = 128;

/// Type number of tmpfs, from statfs(2).
const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;

/// Names that may exist in the directory of a new disk:
///
/// - `lost+found`, which a new file system contains
/// - the directory of the metadata role, if both roles share a disk
/// - temporary files that an interrupted write left behind
/// - the probe file and the backup's directory, which a running node may create again while the directory is being emptied
/// - the files that a recovery has replaced
const ALLOWED_ENTRIES: [&str; 7] = [
    "lost+found",
    "replaced",
    "meta",
    "label.tmp",
    "epochs.tmp",
    PROBE_FILE,
    crate::backup::DIRECTORY,
];

/// Disk in a directory.
#[derive(Debug)]
pub struct PosixDisk {
    dir: PathBuf,
    segments_dir: PathBuf,
    index_dir: PathBuf,
    /// Place of the index if it is not in `index_dir`.
    index_folder: OnceLock<Folder>,
    /// Whether space is preallocated for segments. It is not on a tmpfs, where that would only waste memory.
    preallocates: bool,
    /// Whether long writes, and long reads of rarely read cells, bypass the page cache.
    has_direct_io: bool,
    buffers: Buffers,
    open_files: OpenFiles,
    /// Whether the last attempt to create a file found no room. A file system without free inodes has free bytes.
    refuses_files: AtomicBool,
    /// Holds the lock on the directory while the disk is open.
    handle: File,
}

/// Reason why a directory cannot be used as a disk.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// The directory is locked.
    #[error("the directory is in use by another process, or is also listed under another name")]
    Locked,
    /// The directory cannot be created, locked, read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl DirectoryError {
    /// Returns the usual remedy in parentheses, after a space; empty if there is none.
    pub(crate) fn remedy(&self) -> &'static str {
        let Self::Io(error) = self else { return "" };
        match error.kind() {
            io::ErrorKind::PermissionDenied => " (give it to the server's user with `chown -R`)",
            io::ErrorKind::ReadOnlyFilesystem => {
                " (check its mount, and that the service may write there)"
            }
            _ => "",
        }
    }
}

impl PosixDisk {
    /// Opens an existing directory and locks it against other processes.
    ///
    /// # Errors
    /// See [`DirectoryError`].
    pub fn open(dir: &Path) -> Result<Self, DirectoryError> {
        let lock = File::open(dir)?;
        rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive).map_err(|errno| {
            match errno {
                Errno::WOULDBLOCK => DirectoryError::Locked,
                other => DirectoryError::Io(other.into()),
            }
        })?;
        Ok(Self::with_handle(dir, lock))
    }

    /// Like `open`, without the lock, for a caller that only reads.
    pub(crate) fn open_unlocked(dir: &Path) -> io::Result<Self> {
        Ok(Self::with_handle(dir, File::open(dir)?))
    }

    fn with_handle(dir: &Path, handle: File) -> Self {
        Self {
            dir: dir.to_owned(),
            segments_dir: dir.join("segments"),
            index_dir: dir.join(INDEX),
            index_folder: OnceLock::new(),
            preallocates: !is_on_tmpfs(dir),
            has_direct_io: direct::is_suitable(dir),
            buffers: Buffers::new(BUFFERS_MIN),
            open_files: OpenFiles::new(OPEN_FILES_MAX),
            refuses_files: AtomicBool::default(),
            handle,
        }
    }

    /// Sets the numbers of open files and of buffers that the disk keeps.
    pub(crate) fn set_limits(&mut self, resources: &DiskResources) {
        self.open_files = OpenFiles::new(resources.open_segments());
        self.buffers = Buffers::new(resources.buffers);
    }

    /// Creates the directory for segments durably, if it does not exist.
    ///
    /// # Errors
    /// The disk failed.
    pub fn create_segments_dir(&self) -> io::Result<()> {
        if !self.segments_dir.is_dir() {
            fs::create_dir_all(&self.segments_dir)?;
            sync_dir(&self.dir)?;
        }
        Ok(())
    }

    /// Creates a file, and records whether there was room for it.
    fn create_file(&self, path: &Path, options: &OpenOptions) -> io::Result<File> {
        let created = options.open(path);
        let is_refused = created.as_ref().is_err_and(is_full);
        self.refuses_files.store(is_refused, Ordering::Relaxed);
        created
    }

    /// Returns whether the file system has refused a file, and still does. Not all report their inodes correctly,
    /// so a file is created to find out.
    fn still_refuses_files(&self) -> bool {
        if self.refuses_files.load(Ordering::Relaxed) {
            let path = self.segments_dir.join(PROBE_FILE);
            if self
                .create_file(&path, OpenOptions::new().append(true).create(true))
                .is_ok()
            {
                // A concurrent call may have removed the file, and a leftover is harmless.
                let _ = fs::remove_file(path);
            }
        }
        self.refuses_files.load(Ordering::Relaxed)
    }

    /// Overwrites a part of the probe file, and syncs it.
    fn write_probe_file(&self, offset: u64, content: &[u8]) -> io::Result<()> {
        let file = self.open_for_writing(PROBE_FILE, OFlags::empty())?;
        write_parts(&file, offset, &[content])?;
        file.sync_data()
    }

    /// Opens or creates a file in the directory that was locked. Its path may lead to another medium by now, which
    /// must stay empty. Only the owner may read the file, because the label contains a secret.
    fn open_for_writing(&self, name: &str, flags: OFlags) -> io::Result<File> {
        let flags = flags | OFlags::WRONLY | OFlags::CREATE | OFlags::CLOEXEC;
        Ok(rustix::fs::openat(&self.handle, name, flags, Mode::RUSR | Mode::WUSR)?.into())
    }

    fn segment_file(&self, segment: u32, file: File) -> Box<dyn SegmentFile> {
        let direct = self
            .has_direct_io
            .then(|| DirectAppender::open(&self.path(segment), self.buffers.clone()));
        Box::new(PosixSegment {
            file,
            direct: RefCell::new(direct.flatten()),
            preallocates: self.preallocates,
        })
    }

    pub(crate) fn path(&self, segment: u32) -> PathBuf {
        self.segments_dir.join(format!("{segment:08}.seg"))
    }

    fn open_file(&self, segment: u32, access: Access) -> io::Result<Arc<OpenFile>> {
        match self.open_files.get(segment, access) {
            Some(file) => Ok(file),
            None => self.open_files.open(segment, access, &self.path(segment)),
        }
    }

    fn cached_file(&self, segment: u32) -> io::Result<Arc<OpenFile>> {
        self.open_file(segment, Access::Cached)
    }

    /// Reads a range with `read`, or through the page cache if that yields nothing.
    fn read_directly(
        &self,
        segment: u32,
        offset: u64,
        len: usize,
        read: impl FnOnce(Blocks, &File) -> io::Result<Option<Bytes>>,
    ) -> io::Result<Bytes> {
        let opened = self
            .has_direct_io
            .then(|| self.open_file(segment, Access::Direct));
        let bytes = match opened {
            Some(Ok(open)) => read(Blocks::around(offset, len), &open.file)?,
            Some(Err(error)) if !direct::is_unsupported(&error) => return Err(error),
            Some(Err(_)) | None => None,
        };
        bytes.map_or_else(|| self.read(segment, offset, len).map(Bytes::from), Ok)
    }
}

/// Returns the first entry that prevents a directory from becoming a new disk.
pub(crate) fn unexpected_entry(dir: &Path) -> io::Result<Option<String>> {
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if !ALLOWED_ENTRIES.contains(&name.as_str()) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Measures the file system of a directory.
pub(crate) fn space_of(dir: &Path) -> io::Result<Space> {
    let stat = rustix::fs::statvfs(dir)?;
    Ok(Space {
        capacity_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
        available_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
    })
}

impl Disk for PosixDisk {
    fn segments(&self) -> io::Result<Vec<u32>> {
        let mut numbers = Vec::new();
        for entry in fs::read_dir(&self.segments_dir)? {
            let name = entry?.file_name();
            let number = name
                .to_str()
                .and_then(|name| name.strip_suffix(".seg"))
                .and_then(|digits| digits.parse::<u32>().ok());
            numbers.extend(number);
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    fn create_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>> {
        let file = self.create_file(
            &self.path(segment),
            OpenOptions::new().write(true).create_new(true),
        )?;
        // Sync the directory, so that the file's name is durable before any write to the file is
        // acknowledged.
        sync_dir(&self.segments_dir)?;
        Ok(self.segment_file(segment, file))
    }

    fn reopen_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>> {
        let file = OpenOptions::new().write(true).open(self.path(segment))?;
        Ok(self.segment_file(segment, file))
    }

    fn remove_segment(&self, segment: u32) -> io::Result<()> {
        fs::remove_file(self.path(segment))?;
        // Close the open files only after the deletion. In the opposite order, a concurrent reader could
        // reopen one in between and keep its space in use.
        self.open_files.close(segment);
        sync_dir(&self.segments_dir)
    }

    fn segment_len(&self, segment: u32) -> io::Result<u64> {
        // An open file may have been deleted or replaced.
        Ok(fs::metadata(self.path(segment))?.len())
    }

    fn allocated_bytes(&self, segment: u32) -> io::Result<u64> {
        // stat(2) counts blocks of 512 bytes on every file system.
        Ok(fs::metadata(self.path(segment))?.blocks() * 512)
    }

    fn read(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        read_at(&self.cached_file(segment)?.file, offset, len)
    }

    fn read_medium(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        direct::read(&self.buffers, &self.path(segment), offset, len)
    }

    fn read_once(&self, segment: u32, offset: u64, len: usize) -> io::Result<Bytes> {
        self.read_directly(segment, offset, len, |blocks, file| {
            blocks.read(file, &self.buffers)
        })
    }

    fn read_in_one_pass(&self, segment: u32, offset: u64, len: usize) -> io::Result<Bytes> {
        self.read_directly(segment, offset, len, |blocks, file| {
            blocks.read_in_one_call(file)
        })
    }

    fn read_cached(&self, segment: u32, offset: u64, len: usize) -> Option<Bytes> {
        let open = self.open_files.get(segment, Access::Cached)?;
        if open.records_access {
            return None;
        }
        // A pooled buffer need not be cleared first.
        if (BLOCK_LEN..=BUFFER_LEN).contains(&len)
            && let Some(mut buffer) = PooledBuffer::take_returned()
        {
            return fill_from_cache(&open.file, offset, buffer.split_at_mut(len).0)
                .then(|| buffer.freeze(0..len));
        }
        let mut bytes = vec![0; len];
        fill_from_cache(&open.file, offset, &mut bytes).then(|| bytes.into())
    }

    fn evict(&self, segment: u32) {
        // An open file would also keep the content of a deleted segment readable.
        self.open_files.close(segment);
        if let Ok(file) = File::open(self.path(segment)) {
            // The advice is optional for a file system.
            let _ = rustix::fs::fadvise(&file, 0, None, Advice::DontNeed);
        }
    }

    fn write(&self, segment: u32, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        write_parts(&self.cached_file(segment)?.file, offset, parts)
    }

    fn sync(&self, segment: u32) -> io::Result<()> {
        Ok(rustix::fs::fdatasync(&self.cached_file(segment)?.file)?)
    }

    fn truncate(&self, segment: u32, len: u64) -> io::Result<()> {
        Ok(rustix::fs::ftruncate(
            &self.cached_file(segment)?.file,
            len,
        )?)
    }

    fn punch(&self, segment: u32, offset: u64, len: u64) -> io::Result<()> {
        punch_hole(&self.cached_file(segment)?.file, offset, len)
    }

    fn read_file(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        match fs::read(self.dir.join(name)) {
            Ok(content) => Ok(Some(content)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn replace_file(&self, name: &str, content: &[u8]) -> io::Result<()> {
        let temporary = format!("{name}.tmp");
        let mut file = self.open_for_writing(&temporary, OFlags::TRUNC)?;
        file.write_all(content)?;
        file.sync_all()?;
        rustix::fs::renameat(&self.handle, &temporary, &self.handle, name)?;
        self.handle.sync_all()
    }

    fn space(&self) -> io::Result<Space> {
        let mut space = space_of(&self.dir)?;
        if self.still_refuses_files() {
            space.available_bytes = 0;
        }
        Ok(space)
    }

    fn is_read_only(&self) -> bool {
        let stat = rustix::fs::statvfs(&self.dir);
        stat.is_ok_and(|stat| stat.f_flag.contains(StatVfsMountFlags::RDONLY))
    }

    fn probe_sync(&self) -> io::Result<()> {
        // Some file systems skip a write that changes nothing.
        let pattern = cairn_runtime::random::u128().to_le_bytes();
        self.write_probe_file(0, &pattern.repeat(BLOCK_LEN / pattern.len()))
    }

    fn probe_read(&self) -> io::Result<()> {
        direct::read(&self.buffers, &self.dir.join(PROBE_FILE), 0, BLOCK_LEN).map(drop)
    }

    fn write_scratch(&self, content: &[u8]) -> io::Result<()> {
        self.write_probe_file(BLOCK_LEN as u64, content)
    }

    fn read_scratch(&self, len: usize) -> io::Result<Vec<u8>> {
        direct::read(
            &self.buffers,
            &self.dir.join(PROBE_FILE),
            BLOCK_LEN as u64,
            len,
        )
    }

    fn place_index(&self, id: DiskId, wanted: Option<&Path>) -> io::Result<()> {
        let location = IndexLocation {
            disk: self,
            id,
            dir: &self.dir,
            wanted,
        };
        if let Some(folder) = location.settle()? {
            self.index_folder.get_or_init(|| folder);
        }
        Ok(())
    }

    fn index_dir(&self) -> &Path {
        let folder = self.index_folder.get();
        folder.map_or(&self.index_dir, |folder| &folder.index_dir)
    }
}

/// Segment that is open for appending.
#[derive(Debug)]
struct PosixSegment {
    file: File,
    direct: RefCell<Option<DirectAppender>>,
    preallocates: bool,
}

impl PosixSegment {
    fn flush(&self) -> io::Result<()> {
        let mut direct = self.direct.borrow_mut();
        direct
            .as_mut()
            .map_or(Ok(()), |direct| direct.flush(&self.file))
    }
}

impl SegmentFile for PosixSegment {
    fn write(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        match &mut *self.direct.borrow_mut() {
            Some(direct) => direct.write(&self.file, offset, parts),
            None => write_parts(&self.file, offset, parts),
        }
    }

    fn sync(&self) -> io::Result<()> {
        self.flush()?;
        Ok(rustix::fs::fdatasync(&self.file)?)
    }

    fn preallocate(&self, offset: u64, len: u64) -> io::Result<()> {
        if !self.preallocates {
            return Ok(());
        }
        let allocated = rustix::io::retry_on_intr(|| {
            rustix::fs::fallocate(&self.file, FallocateFlags::KEEP_SIZE, offset, len)
        });
        if allocated == Err(Errno::OPNOTSUPP) {
            // ext3 has the type number of ext4. Without preallocation, a late write could run out of space.
            self.flush()?;
            self.direct.take();
        }
        ignore_unsupported(allocated)
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.flush()?;
        Ok(rustix::fs::ftruncate(&self.file, len)?)
    }
}

/// Reads up to `len` bytes from `offset`. Returns fewer only at the end of the file.
pub(super) fn read_at(file: &File, offset: u64, len: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(len);
    while bytes.len() < len {
        let at = offset + u64::try_from(bytes.len()).expect("a length");
        let read =
            rustix::io::retry_on_intr(|| rustix::io::pread(file, spare_capacity(&mut bytes), at))?;
        if read == 0 {
            break;
        }
    }
    // The allocator may have reserved more capacity than `len`, and the read filled it.
    bytes.truncate(len);
    Ok(bytes)
}

/// Reads from the page cache without waiting for the device. Returns whether that has filled `buffer`.
fn fill_from_cache(file: &File, offset: u64, buffer: &mut [u8]) -> bool {
    let len = buffer.len();
    let buffers = &mut [IoSliceMut::new(buffer)];
    rustix::io::preadv2(file, buffers, offset, ReadWriteFlags::NOWAIT) == Ok(len)
}

pub(super) fn punch_hole(file: &File, offset: u64, len: u64) -> io::Result<()> {
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    match rustix::io::retry_on_intr(|| rustix::fs::fallocate(file, flags, offset, len)) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => Err(io::ErrorKind::Unsupported.into()),
        other => Ok(other?),
    }
}

pub(super) fn write_parts(file: &File, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
    let mut slices: Vec<IoSlice<'_>> = parts.iter().map(|part| IoSlice::new(part)).collect();
    let mut slices = &mut slices[..];
    let mut at = offset;
    IoSlice::advance_slices(&mut slices, 0);
    while !slices.is_empty() {
        let written = rustix::io::retry_on_intr(|| rustix::io::pwritev(file, slices, at))?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        at += u64::try_from(written).expect("a length");
        IoSlice::advance_slices(&mut slices, written);
    }
    Ok(())
}

fn ignore_unsupported(result: Result<(), Errno>) -> io::Result<()> {
    match result {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
        other => Ok(other?),
    }
}

/// Whether `path` is on a tmpfs, which keeps its files in memory.
pub(crate) fn is_on_tmpfs(path: &Path) -> bool {
    rustix::fs::statfs(path).is_ok_and(|stats| stats.f_type == TMPFS_MAGIC)
}

pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    fn disk() -> (tempfile::TempDir, PosixDisk) {
        let dir = tempfile::tempdir().unwrap();
        let disk = PosixDisk::open(dir.path()).unwrap();
        disk.create_segments_dir().unwrap();
        (dir, disk)
    }

    #[test]
    fn nothing_is_written_to_another_medium_at_the_same_path() {
        let (dir, disk) = disk();
        fs::remove_dir_all(dir.path()).unwrap();
        fs::create_dir(dir.path()).unwrap();
        disk.replace_file("scrub", b"position").unwrap_err();
        disk.probe_sync().unwrap_err();
        assert!(disk.create_segment(1).is_err());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn parts_are_written_consecutively_and_read_back() {
        let (_dir, disk) = disk();
        disk.create_segment(7).unwrap();
        disk.write(7, 0, &[b"ab", b"", b"cd"]).unwrap();
        disk.write(7, 4, &[]).unwrap();
        disk.write(7, 8, &[b"xy"]).unwrap();
        assert_eq!(disk.read(7, 1, 100).unwrap(), b"bcd\0\0\0\0xy");
        assert_eq!(disk.read(7, 100, 1).unwrap(), b"");
        assert_eq!(disk.read_medium(7, 1, 3).unwrap(), b"bcd");
        assert_eq!(disk.read_medium(7, 8, 5000).unwrap(), b"xy");
        assert_eq!(disk.segment_len(7).unwrap(), 10);
        assert_eq!(disk.segments().unwrap(), [7]);
        disk.remove_segment(7).unwrap();
        assert_eq!(
            disk.read(7, 0, 1).unwrap_err().kind(),
            io::ErrorKind::NotFound
        );
    }

    #[test]
    fn space_is_preallocated_and_freed() {
        let (_dir, disk) = disk();
        let file = disk.create_segment(1).unwrap();
        let blocks = || fs::metadata(disk.path(1)).unwrap().blocks() * 512;
        disk.write(1, 0, &[&vec![1; 100_000]]).unwrap();
        file.preallocate(100_000, 1 << 20).unwrap();
        assert_eq!(disk.segment_len(1).unwrap(), 100_000);
        assert_eq!(blocks() >= 1 << 20, !is_on_tmpfs(&disk.dir));
        disk.truncate(1, 100_000).unwrap();
        disk.sync(1).unwrap();
        assert!(blocks() < 200_000);
        disk.punch(1, 4096, 40_960).unwrap();
        disk.sync(1).unwrap();
        assert!(blocks() < 70_000);
        assert_eq!(disk.read(1, 4095, 2).unwrap(), [1, 0]);
    }

    #[test]
    fn segment_writer_has_its_own_file_descriptor() {
        let (_dir, disk) = disk();
        let file = disk.create_segment(1).unwrap();
        let kept = || disk.open_files.count();
        file.write(0, &[b"ab"]).unwrap();
        file.sync().unwrap();
        assert_eq!(kept(), 0);
        assert_eq!(disk.read(1, 0, 10).unwrap(), b"ab");
        assert_eq!(kept(), 1);
        drop(file);
        let file = disk.reopen_segment(1).unwrap();
        file.write(2, &[b"c"]).unwrap();
        file.truncate(2).unwrap();
        file.write(2, &[b"d"]).unwrap();
        assert_eq!(disk.read(1, 0, 10).unwrap(), b"abd");
        assert!(disk.reopen_segment(2).is_err());
        disk.remove_segment(1).unwrap();
        assert_eq!(kept(), 0);
    }

    #[test]
    fn removal_of_a_segment_closes_the_files_of_both_kinds_of_reads() {
        let (_dir, disk) = disk();
        disk.create_segment(1).unwrap();
        disk.write(1, 0, &[&vec![7; 300_000]]).unwrap();
        for _ in 0..2 {
            assert!(disk.read_once(1, 64, 280_000).unwrap() == vec![7; 280_000]);
            assert_eq!(disk.read_once(1, 299_999, 2).unwrap(), [7][..]);
        }
        assert_eq!(disk.open_files.count(), 1 + usize::from(disk.has_direct_io));
        disk.remove_segment(1).unwrap();
        assert_eq!(disk.open_files.count(), 0);
    }

    #[test]
    fn more_segments_than_open_files_are_readable() {
        let (_dir, disk) = disk();
        for segment in 0..300 {
            disk.create_segment(segment).unwrap();
            disk.write(segment, 0, &[&segment.to_le_bytes()]).unwrap();
        }
        for segment in 0..300 {
            assert_eq!(disk.read(segment, 0, 4).unwrap(), segment.to_le_bytes());
        }
        assert!(disk.open_files.count() <= OPEN_FILES_MAX);
    }

    #[test]
    fn open_directory_is_locked() {
        let (dir, disk) = disk();
        assert!(matches!(
            PosixDisk::open(dir.path()),
            Err(DirectoryError::Locked)
        ));
        drop(disk);
        assert!(PosixDisk::open(dir.path()).is_ok());
    }
}
