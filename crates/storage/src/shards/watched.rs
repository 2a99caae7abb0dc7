//! Wrapper that records each call to a disk as a running operation, so that a call which never returns is noticed.
//!
//! Only the calls count, not the jobs that consist of many calls or the time in a queue. Both grow with the load,
//! and would make a disk that is merely busy look hung.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cairn_runtime::illness::Operations;
use cairn_types::id::DiskId;

use crate::disk::{Disk, SegmentFile, Space};

/// Disk or segment file whose blocking calls are recorded in `operations`.
#[derive(Debug)]
pub(super) struct Watched<T> {
    pub(super) medium: T,
    pub(super) operations: Operations,
}

impl<T> Watched<T> {
    fn call<R>(&self, call: impl FnOnce(&T) -> R) -> R {
        let _running = self.operations.begin();
        call(&self.medium)
    }

    fn watch(&self, file: Box<dyn SegmentFile>) -> Box<dyn SegmentFile> {
        Box::new(Watched {
            medium: file,
            operations: self.operations.clone(),
        })
    }
}

// A default method would hide that of the wrapped disk.
#[deny(clippy::missing_trait_methods)]
impl Disk for Watched<Arc<dyn Disk>> {
    fn segments(&self) -> io::Result<Vec<u32>> {
        self.call(|disk| disk.segments())
    }

    fn create_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>> {
        Ok(self.watch(self.call(|disk| disk.create_segment(segment))?))
    }

    fn reopen_segment(&self, segment: u32) -> io::Result<Box<dyn SegmentFile>> {
        Ok(self.watch(self.call(|disk| disk.reopen_segment(segment))?))
    }

    fn remove_segment(&self, segment: u32) -> io::Result<()> {
        self.call(|disk| disk.remove_segment(segment))
    }

    fn segment_len(&self, segment: u32) -> io::Result<u64> {
        self.call(|disk| disk.segment_len(segment))
    }

    fn allocated_bytes(&self, segment: u32) -> io::Result<u64> {
        self.call(|disk| disk.allocated_bytes(segment))
    }

    fn read(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.call(|disk| disk.read(segment, offset, len))
    }

    fn read_medium(&self, segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.call(|disk| disk.read_medium(segment, offset, len))
    }

    fn read_once(&self, segment: u32, offset: u64, len: usize) -> io::Result<Bytes> {
        self.call(|disk| disk.read_once(segment, offset, len))
    }

    fn read_in_one_pass(&self, segment: u32, offset: u64, len: usize) -> io::Result<Bytes> {
        self.call(|disk| disk.read_in_one_pass(segment, offset, len))
    }

    fn read_cached(&self, segment: u32, offset: u64, len: usize) -> Option<Bytes> {
        self.medium.read_cached(segment, offset, len)
    }

    fn evict(&self, segment: u32) {
        self.call(|disk| disk.evict(segment));
    }

    fn write(&self, segment: u32, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        self.call(|disk| disk.write(segment, offset, parts))
    }

    fn sync(&self, segment: u32) -> io::Result<()> {
        self.call(|disk| disk.sync(segment))
    }

    fn truncate(&self, segment: u32, len: u64) -> io::Result<()> {
        self.call(|disk| disk.truncate(segment, len))
    }

    fn punch(&self, segment: u32, offset: u64, len: u64) -> io::Result<()> {
        self.call(|disk| disk.punch(segment, offset, len))
    }

    fn read_file(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.call(|disk| disk.read_file(name))
    }

    fn replace_file(&self, name: &str, content: &[u8]) -> io::Result<()> {
        self.call(|disk| disk.replace_file(name, content))
    }

    fn space(&self) -> io::Result<Space> {
        self.call(|disk| disk.space())
    }

    fn is_read_only(&self) -> bool {
        self.call(|disk| disk.is_read_only())
    }

    fn probe_sync(&self) -> io::Result<()> {
        self.call(|disk| disk.probe_sync())
    }

    fn probe_read(&self) -> io::Result<()> {
        self.call(|disk| disk.probe_read())
    }

    fn write_scratch(&self, content: &[u8]) -> io::Result<()> {
        self.call(|disk| disk.write_scratch(content))
    }

    fn read_scratch(&self, len: usize) -> io::Result<Vec<u8>> {
        self.call(|disk| disk.read_scratch(len))
    }

    fn place_index(&self, id: DiskId, directory: Option<&Path>) -> io::Result<()> {
        self.medium.place_index(id, directory)
    }

    fn index_dir(&self) -> &Path {
        self.medium.index_dir()
    }

    fn is_in_memory(&self) -> bool {
        self.medium.is_in_memory()
    }
}

impl SegmentFile for Watched<Box<dyn SegmentFile>> {
    fn write(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        self.call(|file| file.write(offset, parts))
    }

    fn sync(&self) -> io::Result<()> {
        self.call(|file| file.sync())
    }

    fn preallocate(&self, offset: u64, len: u64) -> io::Result<()> {
        self.call(|file| file.preallocate(offset, len))
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.call(|file| file.truncate(len))
    }
}
