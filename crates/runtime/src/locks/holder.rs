//! Record of which thread has taken which lock, for a sampling profiler.
//!
//! The server only writes the record, with five plain stores per acquisition and none at the release. Its reader is
//! `tests/scale/ceiling/sampler.c`, which interrupts a thread and looks at the locks in that thread's table. The
//! thread holds such a lock if the lock is taken and its [`Holder`] is the address of the table.

use std::any::type_name;
use std::ptr;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// Number of entries per thread. The profiler misses a lock while a later one has its entry.
const ENTRIES: usize = 32;

thread_local! {
    /// Locks that the thread has taken lately, by a hash of their address. The profiler finds the table by this name.
    static TAKEN_LOCKS: [TakenLock; ENTRIES] = const { [const { TakenLock::new() }; ENTRIES] };
}

/// Address of the table of the thread that took a lock last; 0 if there is none.
#[derive(Debug, Default)]
pub(super) struct Holder(AtomicUsize);

/// Addresses of a lock, of its holder and of the name of its type, in the order that the profiler expects.
#[repr(C)]
struct TakenLock {
    lock: AtomicUsize,
    holder: AtomicUsize,
    name: AtomicUsize,
    name_len: AtomicUsize,
}

impl Holder {
    pub(super) const fn new() -> Self {
        Self(AtomicUsize::new(0))
    }

    /// Records that the calling thread has taken `lock`.
    pub(super) fn acquired<L>(&self, lock: &L) {
        self.record(ptr::from_ref(lock).addr(), type_name::<L>());
    }

    fn record(&self, lock: usize, name: &'static str) {
        TAKEN_LOCKS.with(|table| {
            self.0.store(table.as_ptr().addr(), Relaxed);
            if let Some(entry) = table.get(entry_index(lock)) {
                entry.lock.store(lock, Relaxed);
                entry.holder.store(ptr::from_ref(self).addr(), Relaxed);
                entry.name.store(name.as_ptr().addr(), Relaxed);
                entry.name_len.store(name.len(), Relaxed);
            }
        });
    }
}

impl Drop for Holder {
    /// Keeps the profiler from taking freed memory for a lock, because tables still point to that memory.
    fn drop(&mut self) {
        self.0.store(0, Relaxed);
    }
}

impl TakenLock {
    const fn new() -> Self {
        Self {
            lock: AtomicUsize::new(0),
            holder: AtomicUsize::new(0),
            name: AtomicUsize::new(0),
            name_len: AtomicUsize::new(0),
        }
    }
}

/// Spreads addresses over the entries, also those that are aligned alike.
const fn entry_index(address: usize) -> usize {
    ((address >> 3) ^ (address >> 8) ^ (address >> 13)) % ENTRIES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Mutex;

    #[test]
    fn lock_names_the_table_of_the_thread_that_took_it_last() {
        let mutex = Mutex::new(0_u8);
        let address = ptr::from_ref(&mutex.lock).addr();
        let take = || {
            drop(mutex.lock());
            TAKEN_LOCKS.with(|table| {
                assert_eq!(table[entry_index(address)].lock.load(Relaxed), address);
                table.as_ptr().addr()
            })
        };
        let own = take();
        assert_eq!(mutex.holder.0.load(Relaxed), own);
        let other = std::thread::scope(|scope| scope.spawn(take).join().unwrap());
        assert_ne!(other, own);
        assert_eq!(mutex.holder.0.load(Relaxed), other);
    }
}
