//! Interface of a disk: numbered segment files, a few small files, and a directory for the index.
//!
//! [`posix`] implements the trait on a file system, and `memory` implements it for `--in-memory`. Tests have
//! another implementation, which simulates power cuts.

use std::fmt::Debug;
use std::io;
use std::path::Path;

use bytes::Bytes;
use cairn_types::id::DiskId;

mod direct;
pub(crate) mod index_location;
pub(crate) mod memory;
mod open_files;
pub mod posix;

/// Name of the small file that probes overwrite. It holds no data.
const PROBE_FILE: &str = "probe";

/// Capacity and free space of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Size of the file system in bytes.
    pub capacity_bytes: u64,
    /// Bytes that unprivileged processes can still allocate.
    pub available_bytes: u64,
}

/// Disk that stores segments. All calls but `read_cached` block.
///
/// The following survive a power cut:
///
/// - the bytes of a segment, once `sync` has returned
/// - the existence of a segment, once `create_segment` has returned
/// - a small file, once `replace_file` has returned; before that, it has either its old or its new content
///
/// Any other change may be lost completely or partly, regardless of the order in which the changes were made.
pub trait Disk: Send + Sync + Debug + 'static {
    /// Returns the numbers of all segments in ascending order.
    ///
    /// # Errors
    /// Any I/O error.
    fn segments(&self) -> io::Result<Vec<u32>>;

    /// Creates an empty segment for writing. It is durable when this method returns.
    ///
    /// # Errors
    /// `AlreadyExists`, or another I/O error.
    fn create_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>>;

    /// Opens an existing segment to append to it.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn reopen_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>>;

    /// Deletes a segment with its content.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn remove_segment(&self, segment: u32) -> io::Result<()>;

    /// Returns the length of a segment in bytes, without preallocated space.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn segment_len(&self, segment: u32) -> io::Result<u64>;

    /// Returns the number of bytes that a segment occupies: without holes, with preallocated space.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn allocated_bytes(&self, segment: u32) -> io::Result<u64>;

    /// Reads up to `len` bytes from `offset`; returns fewer only at the end of the segment.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn read(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>>;

    /// Like `read`, but gets the bytes from the medium, and neither uses nor fills a cache. That is not
    /// guaranteed for a range that reaches beyond the end of the segment.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn read_medium(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.read(segment, offset, len)
    }

    /// Like `read`, for bytes that will probably not be read again. They are not cached, if that is cheaper.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn read_once(&self, segment: u32, offset: u64, len: usize) -> io::Result<Bytes> {
        self.read(segment, offset, len).map(Bytes::from)
    }

    /// Like `read_once`, with one system call for any length, so that other reads cause no seeks in between.
    ///
    /// # Errors
    /// `NotFound`, or another I/O error.
    fn read_in_one_pass(&self, segment: u32, offset: u64, len: usize) -> io::Result<Bytes> {
        self.read_once(segment, offset, len)
    }

    /// Returns `len` bytes from `offset` if an earlier `read` has left all of them in a cache. Does not wait for the
    /// medium.
    fn read_cached(&self, _segment: u32, _offset: u64, _len: usize) -> Option<Bytes> {
        None
    }

    /// Drops whatever is cached of a segment, so that later reads get what the medium has.
    fn evict(&self, _segment: u32) {}

    /// Writes `parts` consecutively from `offset` on, without copying them into one buffer.
    ///
    /// # Errors
    /// An I/O error, after which any part of the data may have been written.
    fn write(&self, segment: u32, offset: u64, parts: &[&[u8]]) -> io::Result<()>;

    /// Makes everything that was written to the segment durable.
    ///
    /// # Errors
    /// An I/O error, after which any of the unsynced data may be lost. Never call `sync` again after that: it
    /// may return success although the data was not written.
    fn sync(&self, segment: u32) -> io::Result<()>;

    /// Truncates the segment to `len` bytes and frees the space that was preallocated after them.
    ///
    /// # Errors
    /// Any I/O error.
    fn truncate(&self, segment: u32, len: u64) -> io::Result<()>;

    /// Frees the space of a range. The range then reads as zeros.
    ///
    /// # Errors
    /// Any I/O error; `Unsupported` if the file system cannot punch holes.
    fn punch(&self, segment: u32, offset: u64, len: u64) -> io::Result<()>;

    /// Reads a small file; returns `None` if it does not exist.
    ///
    /// # Errors
    /// Any I/O error.
    fn read_file(&self, name: &str) -> io::Result<Option<Vec<u8>>>;

    /// Replaces a small file. The new content is durable when this method returns.
    ///
    /// # Errors
    /// Any I/O error.
    fn replace_file(&self, name: &str, content: &[u8]) -> io::Result<()>;

    /// Returns the current capacity and free space.
    ///
    /// # Errors
    /// Any I/O error.
    fn space(&self) -> io::Result<Space>;

    /// Returns whether the file system is mounted read-only.
    fn is_read_only(&self) -> bool {
        false
    }

    /// Overwrites one block that holds no data and syncs it, so that the caller can measure the latency.
    ///
    /// # Errors
    /// Any I/O error.
    fn probe_sync(&self) -> io::Result<()> {
        Ok(())
    }

    /// Reads the block of `probe_sync` from the medium.
    ///
    /// # Errors
    /// Any I/O error.
    fn probe_read(&self) -> io::Result<()> {
        Ok(())
    }

    /// Overwrites the place for shards of the write probe, and syncs it.
    ///
    /// # Errors
    /// Any I/O error.
    fn write_scratch(&self, content: &[u8]) -> io::Result<()> {
        self.replace_file(PROBE_FILE, content)
    }

    /// Reads the `len` bytes of the last `write_scratch` from the medium.
    ///
    /// # Errors
    /// Any I/O error.
    fn read_scratch(&self, _len: usize) -> io::Result<Vec<u8>> {
        Ok(self.read_file(PROBE_FILE)?.unwrap_or_default())
    }

    /// Moves the index of the disk `id` into `directory`, or onto the disk, unless it is there. Call this once, before
    /// `index_dir`.
    ///
    /// # Errors
    /// The index is missing or in use, or any I/O error.
    fn place_index(&self, _id: DiskId, _directory: Option<&Path>) -> io::Result<()> {
        Ok(())
    }

    /// Returns the directory of the index. If the index is lost, it can be rebuilt from the segments.
    fn index_dir(&self) -> &Path;

    /// Whether the disk keeps everything in memory, so that its index must not write files either. Nothing
    /// on such a disk survives the process.
    fn is_in_memory(&self) -> bool {
        false
    }
}

/// Segment that is open for appending, through a file descriptor that nobody else uses. All calls block.
///
/// The file descriptor must not be shared, because Linux reports a writeback error only once per open file.
/// If the sync of another thread received the error, the writer's next sync would succeed although bytes were
/// lost.
pub trait SegmentFile: Send + Debug {
    /// Writes like [`Disk::write`]. The last bytes may not be readable before the next `sync` or `truncate`.
    ///
    /// # Errors
    /// An I/O error, after which any part of the data may have been written.
    fn write(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()>;

    /// Makes everything that was written through this file durable.
    ///
    /// # Errors
    /// Same as for [`Disk::sync`]: never call `sync` again after an error.
    fn sync(&self) -> io::Result<()>;

    /// Reserves space for later writes without changing the length of the segment. Has no effect if the file
    /// system does not support it.
    ///
    /// # Errors
    /// `StorageFull`, or another I/O error.
    fn preallocate(&self, offset: u64, len: u64) -> io::Result<()>;

    /// Truncates like [`Disk::truncate`].
    ///
    /// # Errors
    /// Any I/O error.
    fn truncate(&self, len: u64) -> io::Result<()>;
}
