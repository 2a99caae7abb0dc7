//! Disk in memory.
//!
//! Each segment is an anonymous file from `memfd_create(2)`. Such a file belongs to no mounted file system,
//! so the size of `/dev/shm` does not limit it. The kernel frees its memory when the process ends.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_runtime::Mutex;
use rustix::fs::MemfdFlags;

use super::posix::{punch_hole, read_at, write_parts};
use super::{Disk, SegmentFile, Space};
use crate::memory::Memory;

/// Unit of the block count that `stat(2)` returns, in bytes.
const STAT_BLOCK_LEN: u64 = 512;

/// Disk that keeps its segments, its small files and its index in memory.
#[derive(Debug)]
pub(crate) struct MemoryDisk {
    memory: Memory,
    index_dir: PathBuf,
    segments: Mutex<BTreeMap<u32, Arc<MemorySegment>>>,
    small_files: Mutex<BTreeMap<String, Vec<u8>>>,
}

/// Anonymous file whose size is counted in `memory`.
#[derive(Debug)]
struct MemorySegment {
    file: File,
    memory: Memory,
    /// Number of bytes that `memory` currently counts for this file.
    counted_bytes: Mutex<u64>,
}

impl MemoryDisk {
    /// Creates an empty disk. Only an empty directory for the index is created in `dir`.
    pub(crate) fn new(dir: &Path, memory: Memory) -> Self {
        Self {
            memory,
            index_dir: dir.join("index"),
            segments: Mutex::default(),
            small_files: Mutex::default(),
        }
    }

    fn segment(&self, segment: u32) -> io::Result<Arc<MemorySegment>> {
        let found = self.segments.lock().get(&segment).cloned();
        found.ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Disk for MemoryDisk {
    fn segments(&self) -> io::Result<Vec<u32>> {
        Ok(self.segments.lock().keys().copied().collect())
    }

    fn create_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>> {
        let mut segments = self.segments.lock();
        if segments.contains_key(&segment) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let created = Arc::new(MemorySegment {
            file: rustix::fs::memfd_create("cairn-segment", MemfdFlags::CLOEXEC)?.into(),
            memory: self.memory.clone(),
            counted_bytes: Mutex::new(0),
        });
        segments.insert(segment, Arc::clone(&created));
        Ok(Box::new(created))
    }

    fn reopen_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>> {
        Ok(Box::new(self.segment(segment)?))
    }

    fn remove_segment(&self, segment: u32) -> io::Result<()> {
        let removed = self.segments.lock().remove(&segment);
        removed
            .map(drop)
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn segment_len(&self, segment: u32) -> io::Result<u64> {
        Ok(self.segment(segment)?.file.metadata()?.len())
    }

    fn allocated_bytes(&self, segment: u32) -> io::Result<u64> {
        Ok(self.segment(segment)?.file.metadata()?.blocks() * STAT_BLOCK_LEN)
    }

    fn read(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        read_at(&self.segment(segment)?.file, offset, len)
    }

    fn write(&self, segment: u32, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        self.segment(segment)?.write(offset, parts)
    }

    fn sync(&self, segment: u32) -> io::Result<()> {
        self.segment(segment)?.sync()
    }

    fn truncate(&self, segment: u32, len: u64) -> io::Result<()> {
        self.segment(segment)?.truncate(len)
    }

    fn punch(&self, segment: u32, offset: u64, len: u64) -> io::Result<()> {
        self.segment(segment)?
            .change(|file| punch_hole(file, offset, len))
    }

    fn read_file(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        Ok(self.small_files.lock().get(name).cloned())
    }

    fn replace_file(&self, name: &str, content: &[u8]) -> io::Result<()> {
        self.small_files
            .lock()
            .insert(name.to_owned(), content.to_vec());
        Ok(())
    }

    fn space(&self) -> io::Result<Space> {
        Ok(self.memory.space())
    }

    fn index_dir(&self) -> &Path {
        &self.index_dir
    }

    fn is_in_memory(&self) -> bool {
        true
    }
}

impl MemorySegment {
    /// Changes the file, and then updates the count of used memory, even if the change has failed.
    fn change(&self, change: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
        let changed = change(&self.file);
        let mut counted = self.counted_bytes.lock();
        let allocated = self.file.metadata()?.blocks() * STAT_BLOCK_LEN;
        self.memory.record_segment_size(*counted, allocated);
        *counted = allocated;
        changed
    }
}

impl SegmentFile for Arc<MemorySegment> {
    fn write(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        self.change(|file| write_parts(file, offset, parts))
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn preallocate(&self, _offset: u64, _len: u64) -> io::Result<()> {
        Ok(())
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.change(|file| file.set_len(len))
    }
}

impl Drop for MemorySegment {
    fn drop(&mut self) {
        let counted = *self.counted_bytes.lock();
        self.memory.record_segment_size(counted, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_of_a_segment_is_counted_until_it_is_freed() {
        let memory = Memory::new(None);
        let disk = MemoryDisk::new(Path::new("unused"), memory.clone());
        let file = disk.create_segment(1).unwrap();
        file.write(0, &[&vec![1; 8 << 20], b"end"]).unwrap();
        assert!(memory.segment_bytes() > 8 << 20);

        disk.punch(1, 0, 8 << 20).unwrap();
        assert!(memory.segment_bytes() <= 2 << 20);
        assert_eq!(disk.read(1, (8 << 20) - 1, 100).unwrap(), b"\0end");

        drop(file);
        disk.remove_segment(1).unwrap();
        assert_eq!(memory.segment_bytes(), 0);
        assert!(disk.segments().unwrap().is_empty());
    }
}
