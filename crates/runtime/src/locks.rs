//! Locks of the standard library, without poisoning: after a panic under a lock, other threads still get the value.

use std::sync::{self, MutexGuard, PoisonError, RwLockReadGuard, RwLockWriteGuard};

/// [`std::sync::Mutex`] that ignores poisoning. A guard must not be held across an `await`.
#[derive(Debug, Default)]
pub struct Mutex<T>(sync::Mutex<T>);

/// [`std::sync::RwLock`] that ignores poisoning. A guard must not be held across an `await`.
#[derive(Debug, Default)]
pub struct RwLock<T>(sync::RwLock<T>);

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        Self(sync::Mutex::new(value))
    }

    /// Blocks until the mutex is free.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Consumes the mutex and returns its value.
    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    pub const fn new(value: T) -> Self {
        Self(sync::RwLock::new(value))
    }

    /// Blocks until no writer holds the lock.
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks until nobody holds the lock.
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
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
