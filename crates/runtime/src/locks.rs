//! Locks of the standard library, without poisoning: after a panic under a lock, other threads still get the value.

mod holder;

use std::sync::{self, MutexGuard, PoisonError, RwLockReadGuard, RwLockWriteGuard};

use holder::Holder;

/// [`std::sync::Mutex`] that ignores poisoning. A guard must not be held across an `await`.
#[derive(Debug, Default)]
pub struct Mutex<T> {
    lock: sync::Mutex<T>,
    holder: Holder,
}

/// [`std::sync::RwLock`] that ignores poisoning. A guard must not be held across an `await`.
#[derive(Debug, Default)]
pub struct RwLock<T> {
    lock: sync::RwLock<T>,
    writer: Holder,
}

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        Self {
            lock: sync::Mutex::new(value),
            holder: Holder::new(),
        }
    }

    /// Blocks until the mutex is free.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        let guard = self.lock.lock().unwrap_or_else(PoisonError::into_inner);
        self.holder.acquired(&self.lock);
        guard
    }

    /// Consumes the mutex and returns its value.
    pub fn into_inner(self) -> T {
        self.lock
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    pub const fn new(value: T) -> Self {
        Self {
            lock: sync::RwLock::new(value),
            writer: Holder::new(),
        }
    }

    /// Blocks until no writer holds the lock.
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.lock.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks until nobody holds the lock.
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        let guard = self.lock.write().unwrap_or_else(PoisonError::into_inner);
        self.writer.acquired(&self.lock);
        guard
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stay_available_after_a_panic_under_the_locks() {
        let mutex = Mutex::new(1);
        let shared = RwLock::new(1);
        let result = std::panic::catch_unwind(|| {
            let mut first = mutex.lock();
            let mut second = shared.write();
            *first = 2;
            *second = 3;
            panic!("both locks are held");
        });
        assert!(result.is_err());
        *mutex.lock() += 10;
        *shared.write() += 10;
        assert_eq!((mutex.into_inner(), *shared.read()), (12, 13));
    }
}
