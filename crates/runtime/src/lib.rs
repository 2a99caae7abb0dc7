//! Services that every Cairn process needs: time, randomness, threads, sockets, tasks, metrics, logs and text input.
//!
//! Other crates access these services only through this crate, so that tests can stop the clock and wait for
//! all tasks to end.

pub mod atomic_file;
mod backoff;
pub mod clock;
pub mod cpu;
mod dedicated;
pub mod disk_sleep;
mod error_chain;
pub mod file_system;
pub mod huge_pages;
mod locks;
pub mod log_filter;
pub mod low_priority;
pub mod metrics;
pub mod net;
pub mod phases;
pub mod polling;
pub mod pool;
pub mod process;
pub mod random;
pub mod secret;
pub mod simulator;
pub mod slots;
pub mod tasks;
pub mod text;
pub mod threads;
pub mod trace;
pub mod warnings;

pub use backoff::Backoff;
pub use clock::{Clock, ManualClock, SharedClock, SystemClock, millis, timer_now};
pub use cpu::CpuPool;
pub use dedicated::DedicatedRuntime;
pub use error_chain::error_chain;
pub use locks::{Mutex, RwLock};
pub use low_priority::LowPriorityPool;
pub use metrics::Metrics;
pub use secret::Secret;
pub use tasks::{TaskFailure, Tasks};
