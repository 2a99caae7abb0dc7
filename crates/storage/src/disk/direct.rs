//! Reads and writes that bypass the page cache (`O_DIRECT`).
//!
//! Their offset, length and buffer must be aligned to blocks, but records are aligned to 64 bytes only.

mod buffers;

use std::fs::File;
use std::io;
use std::path::Path;

use bytes::BufMut;
use rustix::fs::{FsWord, Mode, OFlags};
use rustix::io::Errno;

use super::posix::{read_at, write_parts};
pub(super) use buffers::Buffers;
pub(crate) use buffers::HUGE_PAGE_LEN;

/// Alignment in bytes of the offset, the length and the buffer.
pub(super) const BLOCK_LEN: usize = 4096;

/// Length in bytes from which a write bypasses the page cache. Shorter writes are cheaper through the cache,
/// which passes them to the disk together.
const WRITE_LEN_MIN: usize = 256 * 1024;

/// Type numbers of ext4 and XFS, from statfs(2).
const FILE_SYSTEMS: [FsWord; 2] = [0xef53, 0x5846_5342];

/// Whether the data of clients bypasses the page cache on the file system of `dir`. [`DirectAppender`] writes some
/// bytes late, so that requires a file system on which a write to preallocated space cannot run out of space.
pub(super) fn is_suitable(dir: &Path) -> bool {
    rustix::fs::statfs(dir).is_ok_and(|stats| FILE_SYSTEMS.contains(&stats.f_type))
}

/// Appends to a file: long writes directly, all else through the page cache.
///
/// The bytes of a long write after its last whole page, the *tail*, wait in memory to begin the next long write.
/// So the disk gets one contiguous stream, and no byte is written twice.
#[derive(Debug)]
pub(super) struct DirectAppender {
    direct: File,
    buffers: Buffers,
    tail: Vec<u8>,
    tail_offset: u64,
}

impl DirectAppender {
    /// Opens the file a second time. Returns `None` if that fails.
    pub(super) fn open(path: &Path, buffers: Buffers) -> Option<Self> {
        Some(Self {
            direct: open(path, OFlags::WRONLY).ok()?,
            buffers,
            tail: Vec::new(),
            tail_offset: 0,
        })
    }

    /// Writes `parts` from `offset` on, except for a tail. `cached` is the same file without `O_DIRECT`. After an
    /// error, the tail of the previous write is not lost.
    pub(super) fn write(&mut self, cached: &File, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        let len: usize = parts.iter().map(|part| part.len()).sum();
        if len < WRITE_LEN_MIN || offset != self.tail_offset + self.tail.len() as u64 {
            self.flush(cached)?;
        }
        if len < WRITE_LEN_MIN {
            return write_parts(cached, offset, parts);
        }
        let start = offset - self.tail.len() as u64;
        // A cached page that overlaps a direct write could be written back over it, and pages may exceed blocks.
        let page_len = rustix::param::page_size();
        let head_len = offset_within(start.wrapping_neg(), page_len);
        let blocks_offset = start + head_len as u64;
        // The padding puts the first whole page at an aligned address.
        let padding = offset_within(start, page_len);
        let tail = &mut self.tail;
        let blocks_len = self.buffers.with(padding + tail.len() + len, |buffer| {
            let bytes = buffer.split_at_mut(padding).1;
            let mut unfilled = &mut *bytes;
            for part in [tail.as_slice()].iter().chain(parts) {
                unfilled.put_slice(part);
            }
            let (head, rest) = bytes.split_at(head_len);
            let (blocks, new_tail) = rest.split_at(rest.len() - rest.len() % page_len);
            write_parts(cached, start, &[head])?;
            match write_parts(&self.direct, blocks_offset, &[blocks]) {
                Err(error) if is_unsupported(&error) => {
                    write_parts(cached, blocks_offset, &[blocks])?;
                }
                written => written?,
            }
            new_tail.clone_into(tail);
            Ok(blocks.len())
        })?;
        self.tail_offset = blocks_offset + blocks_len as u64;
        Ok(())
    }

    /// Writes the tail through the page cache.
    pub(super) fn flush(&mut self, cached: &File) -> io::Result<()> {
        write_parts(cached, self.tail_offset, &[&self.tail])?;
        self.tail.clear();
        Ok(())
    }
}

/// Like `read_at`, but bypasses the page cache if the file system supports that.
pub(super) fn read(buffers: &Buffers, path: &Path, offset: u64, len: usize) -> io::Result<Vec<u8>> {
    let skip = offset_within(offset, BLOCK_LEN);
    let blocks_len = (skip + len).next_multiple_of(BLOCK_LEN);
    let read = buffers.with(blocks_len.min(HUGE_PAGE_LEN), |buffer| {
        let file = open(path, OFlags::RDONLY)?;
        let mut bytes = Vec::with_capacity(len);
        for done in (0..blocks_len).step_by(HUGE_PAGE_LEN) {
            let part_len = buffer.len().min(blocks_len - done);
            let part = buffer.split_at_mut(part_len).0;
            let at = offset - skip as u64 + done as u64;
            let read = rustix::io::retry_on_intr(|| rustix::io::pread(&file, &mut *part, at))?;
            let wanted = skip.saturating_sub(done)..part_len.min(skip + len - done);
            let Some(wanted) = part.split_at(read).0.get(wanted) else {
                return Ok(None);
            };
            bytes.extend_from_slice(wanted);
        }
        Ok(Some(bytes))
    });
    match read {
        Ok(Some(bytes)) => Ok(bytes),
        Err(error) if !is_unsupported(&error) => Err(error),
        // A normal read shows whether a short read has reached the end of the file or a bad sector.
        Ok(None) | Err(_) => read_at(&File::open(path)?, offset, len),
    }
}

/// Like `read`, with one system call for any length. It reads into small pages, which is slower on a fast device.
pub(super) fn read_in_one_call(path: &Path, offset: u64, len: usize) -> io::Result<Vec<u8>> {
    let skip = offset_within(offset, BLOCK_LEN);
    let blocks_len = (skip + len).next_multiple_of(BLOCK_LEN);
    let mut bytes = vec![0_u8; blocks_len + BLOCK_LEN];
    let padding = bytes.as_ptr().addr().wrapping_neg() % BLOCK_LEN;
    let blocks = bytes.split_at_mut(padding).1.split_at_mut(blocks_len).0;
    let at = offset - skip as u64;
    let read = open(path, OFlags::RDONLY)
        .and_then(|file| rustix::io::retry_on_intr(|| rustix::io::pread(&file, &mut *blocks, at)));
    match read.map_err(io::Error::from) {
        Ok(read) if read >= skip + len => {
            bytes.truncate(padding + skip + len);
            bytes.drain(..padding + skip);
            Ok(bytes)
        }
        Err(error) if !is_unsupported(&error) => Err(error),
        // A normal read shows whether a short read has reached the end of the file or a bad sector.
        Ok(_) | Err(_) => read_at(&File::open(path)?, offset, len),
    }
}

/// Whether the file system has no direct I/O, or the device has larger blocks.
fn is_unsupported(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::INVAL | Errno::OPNOTSUPP)
    )
}

fn open(path: &Path, access: OFlags) -> Result<File, Errno> {
    rustix::fs::open(
        path,
        access | OFlags::DIRECT | OFlags::CLOEXEC,
        Mode::empty(),
    )
    .map(File::from)
}

fn offset_within(offset: u64, unit_len: usize) -> usize {
    usize::try_from(offset % unit_len as u64).expect("less than the unit")
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{ProptestConfig, any};
    use proptest::{prop_oneof, proptest};

    use super::*;

    #[test]
    fn read_may_be_longer_than_a_buffer() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let content = (0..=250).collect::<Vec<u8>>().repeat(20_000);
        std::fs::write(file.path(), &content).unwrap();
        for (from, len) in [(0, 4 << 20), (4160, 2 << 20), (64, content.len() - 64)] {
            let bytes = read(&Buffers::new(1), file.path(), from as u64, len).unwrap();
            assert!(bytes == content[from..from + len]);
            assert!(read_in_one_call(file.path(), from as u64, len).unwrap() == bytes);
        }
        assert!(read_in_one_call(file.path(), 64, content.len()).unwrap() == content[64..]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(40))]
        #[test]
        fn any_mix_of_writes_and_flushes_gives_the_same_bytes_through_both_kinds_of_reads(
            writes in vec((prop_oneof![1..9000_usize, WRITE_LEN_MIN - 2..WRITE_LEN_MIN + 9000], any::<bool>()), 1..8),
        ) {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("segment");
            let cached = File::create(&path).unwrap();
            // On a file system without `O_DIRECT`, the test still covers the arithmetic.
            let buffers = Buffers::new(1);
            let mut appender = DirectAppender::open(&path, buffers.clone()).unwrap_or_else(|| DirectAppender {
                direct: cached.try_clone().unwrap(),
                buffers: buffers.clone(),
                tail: Vec::new(),
                tail_offset: 0,
            });
            let mut expected = Vec::new();
            for (seed, (len, is_flushed)) in (0..).zip(writes) {
                let bytes: Vec<u8> = (seed..=250).cycle().take(len).collect();
                let (first, second) = bytes.split_at(len / 3);
                appender.write(&cached, expected.len() as u64, &[first, second]).unwrap();
                expected.extend(bytes);
                if is_flushed {
                    appender.flush(&cached).unwrap();
                }
            }
            appender.flush(&cached).unwrap();
            assert!(std::fs::read(&path).unwrap() == expected);
            let from = expected.len() / 3;
            assert!(read(&buffers, &path, from as u64, expected.len()).unwrap() == expected[from..]);
            assert!(read(&buffers, &path, from as u64, from).unwrap() == expected[from..2 * from]);
        }
    }
}
