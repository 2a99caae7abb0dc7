//! Buffers in which long reads travel from a device to a socket without a copy.
//!
//! Direct I/O needs aligned memory, and on a virtual disk it is several times as fast with huge pages, which the heap
//! does not have. So the process has one pool of such buffers. A filled buffer is passed on as ordinary `Bytes`, and
//! [`Writable`] finds it again by its address, so that it can be decrypted in place.
//!
//! A buffer takes memory from its first use until the process ends.

use std::ops::{Deref, DerefMut, Range};
use std::sync::{Arc, OnceLock, Weak};

use bytes::{Bytes, BytesMut};
use memmap2::{Advice, MmapMut};

use crate::huge_pages::{self, HUGE_PAGE_LEN};
use crate::{Mutex, process};

/// Length of each buffer in bytes: the longest cell, and two blocks for its header and for the alignment of both ends.
pub const BUFFER_LEN: usize = (1024 + 8) * 1024;

/// Largest size of the pool in bytes, which otherwise is a 64th of the memory.
const POOL_LEN_MAX: u64 = 4 << 30;

/// `None` if the system has refused the memory.
static POOL: OnceLock<Option<&'static Pool>> = OnceLock::new();

/// Buffer of [`BUFFER_LEN`] bytes that begins at a multiple of 4 KiB. Dropping it returns it to the pool.
pub struct PooledBuffer {
    memory: &'static mut [u8],
    pool: &'static Pool,
}

/// Content of a `Bytes` value that can be changed in place.
pub struct Writable(Owner);

enum Owner {
    Heap(BytesMut),
    Pool(PooledBuffer, Range<usize>),
}

struct Pool {
    /// Address of the first buffer. The others follow without gaps.
    start: usize,
    returned: Mutex<Vec<&'static mut [u8]>>,
    /// Memory that was never touched.
    unused: Mutex<&'static mut [u8]>,
    /// For each buffer, its owner while it is shared as `Bytes`.
    shared: Vec<Mutex<Weak<PooledBuffer>>>,
}

struct SharedBuffer(Arc<PooledBuffer>);

impl PooledBuffer {
    /// Takes a buffer with arbitrary content from the pool, or returns `None` if all are in use. May block for the
    /// kernel to provide the memory.
    pub fn take() -> Option<Self> {
        let create = || {
            let len = (process::memory_bytes() / 64).min(POOL_LEN_MAX);
            Pool::new(usize::try_from(len).ok()? / BUFFER_LEN)
        };
        (*POOL.get_or_init(create))?.take()
    }

    /// Like `take`, but only for a buffer that has its memory already. Does not block.
    pub fn take_returned() -> Option<Self> {
        (*POOL.get()?)?.take_returned()
    }

    /// Returns a range of the buffer without a copy. The buffer returns to the pool with the last clone or slice.
    pub fn freeze(self, range: Range<usize>) -> Bytes {
        let buffer = Arc::new(self);
        let (owner, _) = buffer.pool.find(&buffer).expect("a buffer of this pool");
        *owner.lock() = Arc::downgrade(&buffer);
        Bytes::from_owner(SharedBuffer(buffer)).slice(range)
    }
}

impl Writable {
    /// Takes over the memory of `bytes`, or copies them if another value shares that memory.
    pub fn new(bytes: Bytes) -> Self {
        match POOL.get() {
            Some(Some(pool)) => Self(pool.reclaim(bytes)),
            Some(None) | None => Self(Owner::Heap(bytes.into())),
        }
    }

    /// Returns the content without a copy.
    pub fn freeze(self) -> Bytes {
        match self.0 {
            Owner::Heap(bytes) => bytes.freeze(),
            Owner::Pool(buffer, range) => buffer.freeze(range),
        }
    }
}

impl Pool {
    /// Reserves the addresses of `count` buffers for the rest of the process.
    fn new(count: usize) -> Option<&'static Self> {
        let len = count * BUFFER_LEN;
        let mapping =
            MmapMut::map_anon(len.next_multiple_of(HUGE_PAGE_LEN) + HUGE_PAGE_LEN).ok()?;
        // Small pages are only slower.
        let _ = mapping.advise(Advice::HugePage);
        let memory = &mut **Box::leak(Box::new(mapping));
        let padding = memory.as_ptr().addr().wrapping_neg() % HUGE_PAGE_LEN;
        let unused = memory.get_mut(padding..padding + len)?;
        Some(Box::leak(Box::new(Self {
            start: unused.as_ptr().addr(),
            returned: Mutex::default(),
            unused: Mutex::new(unused),
            shared: (0..count).map(|_| Mutex::default()).collect(),
        })))
    }

    fn take_returned(&'static self) -> Option<PooledBuffer> {
        let memory = self.returned.lock().pop()?;
        Some(PooledBuffer { memory, pool: self })
    }

    fn take(&'static self) -> Option<PooledBuffer> {
        if let Some(buffer) = self.take_returned() {
            return Some(buffer);
        }
        let memory = self.unused.lock().split_off_mut(..BUFFER_LEN)?;
        huge_pages::populate(memory);
        Some(PooledBuffer { memory, pool: self })
    }

    /// Returns the entry of the buffer that contains `bytes`, and their range in it.
    fn find(&self, bytes: &[u8]) -> Option<(&Mutex<Weak<PooledBuffer>>, Range<usize>)> {
        let offset = bytes.as_ptr().addr().checked_sub(self.start)?;
        let owner = self.shared.get(offset / BUFFER_LEN)?;
        let start = offset % BUFFER_LEN;
        Some((owner, start..start + bytes.len()))
    }

    fn reclaim(&self, bytes: Bytes) -> Owner {
        // An empty value may point to a buffer that it does not keep.
        let found = self.find(&bytes).filter(|(_, range)| !range.is_empty());
        let owned = found.and_then(|(owner, range)| Some((owner.lock().upgrade()?, range)));
        let Some((buffer, range)) = owned else {
            return Owner::Heap(bytes.into());
        };
        drop(bytes);
        match Arc::try_unwrap(buffer) {
            Ok(buffer) => Owner::Pool(buffer, range),
            Err(shared) => Owner::Heap(shared.get(range).expect("within the buffer").into()),
        }
    }
}

impl Deref for PooledBuffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.memory
    }
}

impl DerefMut for PooledBuffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        self.memory
    }
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        let memory = std::mem::take(&mut self.memory);
        self.pool.returned.lock().push(memory);
    }
}

impl AsMut<[u8]> for Writable {
    fn as_mut(&mut self) -> &mut [u8] {
        match &mut self.0 {
            Owner::Heap(bytes) => bytes,
            Owner::Pool(buffer, range) => buffer.get_mut(range.clone()).expect("within the buffer"),
        }
    }
}

impl AsRef<[u8]> for SharedBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(pool: &'static Pool) -> Bytes {
        let mut buffer = pool.take().unwrap();
        buffer[100..105].copy_from_slice(b"cairn");
        buffer.freeze(100..105)
    }

    fn to_upper_case(pool: &Pool, bytes: Bytes) -> Bytes {
        let mut writable = Writable(pool.reclaim(bytes));
        writable.as_mut().make_ascii_uppercase();
        writable.freeze()
    }

    #[test]
    fn buffers_are_aligned_and_return_with_their_last_slice() {
        let pool = Pool::new(3).unwrap();
        assert!(pool.take_returned().is_none());
        let mut buffers: Vec<_> = std::iter::from_fn(|| pool.take()).collect();
        assert_eq!(buffers.len(), 3);
        for buffer in &buffers {
            assert_eq!(buffer.len(), BUFFER_LEN);
            assert_eq!(buffer.as_ptr().addr() % 4096, 0);
        }
        let slice = buffers.pop().unwrap().freeze(0..10).slice(2..4);
        assert!(pool.take().is_none());
        drop(slice);
        assert!(pool.take_returned().is_some());
    }

    #[test]
    fn last_slice_of_a_buffer_is_changed_in_place() {
        let pool = Pool::new(2).unwrap();
        let _first = pool.take();
        let bytes = filled(pool).slice(1..);
        let address = bytes.as_ptr();
        let changed = to_upper_case(pool, bytes);
        assert_eq!(changed, "AIRN");
        assert_eq!(changed.as_ptr(), address);
        assert!(pool.take().is_none());
    }

    #[test]
    fn shared_buffer_and_other_memory_stay_unchanged() {
        let pool = Pool::new(1).unwrap();
        for bytes in [filled(pool), Bytes::from(b"cairn".to_vec())] {
            assert_eq!(to_upper_case(pool, bytes.slice(1..)), "AIRN");
            assert_eq!(to_upper_case(pool, bytes.slice(1..1)), "");
            assert_eq!(bytes, "cairn");
        }
        assert!(pool.take().is_some());
    }
}
