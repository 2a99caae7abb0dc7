//! Directory that reports much free space. The read grace and the reserve depend on the free space, which tests
//! must not take from the machine.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cairn_storage::disk::posix::PosixDisk;
use cairn_storage::disk::{Disk, SegmentFile, Space};

#[derive(Debug)]
pub(crate) struct SpaciousDisk(PosixDisk);

impl SpaciousDisk {
    pub(crate) fn open(dir: &Path) -> Arc<Self> {
        let disk = PosixDisk::open(dir).unwrap();
        disk.create_segments_dir().unwrap();
        Arc::new(Self(disk))
    }
}

macro_rules! forward {
    ($($name:ident($($argument:ident: $type:ty),*) $(-> $result:ty)?;)*) => {
        $(fn $name(&self, $($argument: $type),*) $(-> $result)? {
            self.0.$name($($argument),*)
        })*
    };
}

impl Disk for SpaciousDisk {
    fn space(&self) -> io::Result<Space> {
        Ok(Space {
            capacity_bytes: 200 << 30,
            available_bytes: 150 << 30,
        })
    }

    forward! {
        segments() -> io::Result<Vec<u32>>;
        create_segment(segment: u32) -> io::Result<Box<dyn SegmentFile>>;
        reopen_segment(segment: u32) -> io::Result<Box<dyn SegmentFile>>;
        remove_segment(segment: u32) -> io::Result<()>;
        segment_len(segment: u32) -> io::Result<u64>;
        allocated_bytes(segment: u32) -> io::Result<u64>;
        read(segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>>;
        read_medium(segment: u32, offset: u64, len: usize) -> io::Result<Vec<u8>>;
        read_once(segment: u32, offset: u64, len: usize) -> io::Result<Bytes>;
        evict(segment: u32);
        write(segment: u32, offset: u64, parts: &[&[u8]]) -> io::Result<()>;
        sync(segment: u32) -> io::Result<()>;
        truncate(segment: u32, len: u64) -> io::Result<()>;
        punch(segment: u32, offset: u64, len: u64) -> io::Result<()>;
        read_file(name: &str) -> io::Result<Option<Vec<u8>>>;
        replace_file(name: &str, content: &[u8]) -> io::Result<()>;
        is_read_only() -> bool;
        probe_sync() -> io::Result<()>;
        probe_read() -> io::Result<()>;
        index_dir() -> &Path;
    }
}
