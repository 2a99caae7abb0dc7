//! Reads and writes that bypass the page cache (`O_DIRECT`).
//!
//! Their offset, length and buffer must be aligned to blocks, but records are aligned to 64 bytes only.

mod buffers;

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;

use bytes::{BufMut, Bytes};
use cairn_runtime::buffer_pool::{BUFFER_LEN, PooledBuffer};
use cairn_runtime::huge_pages::HUGE_PAGE_LEN;
use rustix::fs::{FsWord, Mode, OFlags};
use rustix::io::Errno;

use super::posix::{read_at, write_parts};
pub(super) use buffers::Buffers;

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

/// Whole blocks around a range of a file.
///
/// Its reads take a file from `open`. They return `None` for a short read, and if the file system or the device refuses
/// direct I/O. A normal read then shows whether the range reaches beyond the end of the file, or has a bad sector.
pub(super) struct Blocks {
    offset: u64,
    len: usize,
    /// Position of the range in the blocks.
    wanted: Range<usize>,
}

impl Blocks {
    pub(super) fn around(offset: u64, len: usize) -> Self {
        let skip = offset_within(offset, BLOCK_LEN);
        Self {
            offset: offset - skip as u64,
            len: (skip + len).next_multiple_of(BLOCK_LEN),
            wanted: skip..skip + len,
        }
    }

    /// Reads the range into a buffer of the process's pool, which is passed on. Copies the range instead if it does not
    /// fit, or if the pool is empty.
    pub(super) fn read(&self, file: &File, buffers: &Buffers) -> io::Result<Option<Bytes>> {
        let pooled = (self.len <= BUFFER_LEN).then(PooledBuffer::take);
        let Some(mut buffer) = pooled.flatten() else {
            return Ok(self.read_and_copy(file, buffers)?.map(Bytes::from));
        };
        let read_len = read_blocks(file, self.offset, buffer.split_at_mut(self.len).0)?;
        Ok((read_len >= self.wanted.end).then(|| buffer.freeze(self.wanted.clone())))
    }

    /// Reads the range with one system call for any length. That uses small pages, which are slower on a fast device.
    pub(super) fn read_in_one_call(&self, file: &File) -> io::Result<Option<Bytes>> {
        let mut bytes = vec![0_u8; self.len + BLOCK_LEN];
        let padding = bytes.as_ptr().addr().wrapping_neg() % BLOCK_LEN;
        let blocks = bytes.split_at_mut(padding).1.split_at_mut(self.len).0;
        let read_len = read_blocks(file, self.offset, blocks)?;
        let wanted = padding + self.wanted.start..padding + self.wanted.end;
        Ok((read_len >= self.wanted.end).then(|| Bytes::from(bytes).slice(wanted)))
    }

    fn read_and_copy(&self, file: &File, buffers: &Buffers) -> io::Result<Option<Vec<u8>>> {
        buffers.with(self.len.min(HUGE_PAGE_LEN), |buffer| {
            let mut bytes = Vec::with_capacity(self.wanted.len());
            for done in (0..self.len).step_by(HUGE_PAGE_LEN) {
                let part_len = buffer.len().min(self.len - done);
                let part = buffer.split_at_mut(part_len).0;
                let read_len = read_blocks(file, self.offset + done as u64, part)?;
                let start = self.wanted.start.saturating_sub(done);
                let end = part_len.min(self.wanted.end - done);
                let Some(wanted) = part.split_at(read_len).0.get(start..end) else {
                    return Ok(None);
                };
                bytes.extend_from_slice(wanted);
            }
            Ok(Some(bytes))
        })
    }
}

/// Like `read_at` on the file that is at `path` now, but bypasses the page cache if the file system supports that.
pub(super) fn read(buffers: &Buffers, path: &Path, offset: u64, len: usize) -> io::Result<Vec<u8>> {
    let bytes = match open(path, OFlags::RDONLY) {
        Ok(file) => Blocks::around(offset, len).read_and_copy(&file, buffers)?,
        Err(error) if is_unsupported(&error) => None,
        Err(error) => return Err(error),
    };
    bytes.map_or_else(|| read_at(&File::open(path)?, offset, len), Ok)
}

/// Returns the number of bytes that one call has read, or 0 if direct I/O is refused.
fn read_blocks(file: &File, offset: u64, blocks: &mut [u8]) -> io::Result<usize> {
    let read = rustix::io::retry_on_intr(|| rustix::io::pread(file, &mut *blocks, offset));
    match read.map_err(io::Error::from) {
        Err(error) if is_unsupported(&error) => Ok(0),
        read => read,
    }
}

/// Whether the file system has no direct I/O, or the device has larger blocks.
pub(super) fn is_unsupported(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::INVAL | Errno::OPNOTSUPP)
    )
}

/// Opens a file for direct I/O.
pub(super) fn open(path: &Path, access: OFlags) -> io::Result<File> {
    let flags = access | OFlags::DIRECT | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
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
    fn all_kinds_of_reads_return_the_range_unless_it_exceeds_the_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let content = (0..=250).collect::<Vec<u8>>().repeat(20_000);
        std::fs::write(file.path(), &content).unwrap();
        // On a file system without `O_DIRECT`, the test still covers the arithmetic.
        let direct = open(file.path(), OFlags::RDONLY).unwrap_or_else(|_| file.reopen().unwrap());
        let buffers = Buffers::new(1);
        let end = content.len();
        for (from, len) in [
            (0, 4 << 20),
            (4160, 2 << 20),
            (4032, (1 << 20) + 320),
            (64, end - 64),
            (64, end),
            (end - 5000, 5000),
            (end - 5000, 5001),
        ] {
            let bytes = read(&buffers, file.path(), from as u64, len).unwrap();
            assert!(bytes == content[from..end.min(from + len)]);
            let blocks = Blocks::around(from as u64, len);
            let expected = content.get(from..from + len);
            assert!(blocks.read(&direct, &buffers).unwrap().as_deref() == expected);
            assert!(blocks.read_in_one_call(&direct).unwrap().as_deref() == expected);
        }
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
