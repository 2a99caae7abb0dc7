//! Services that every Cairn process needs: time, randomness, threads, sockets, tasks, metrics,
//! logs and text input.
//!
//! Other crates access these services only through this crate, so that tests can stop the clock and
//! wait for all tasks to end.
//!
//! # Modules
//!
//! Time, tasks and threads:
//!
//! - `clock` provides clocks as values, so that tests can control time.
//! - `tasks` runs named background tasks that can be stopped and joined.
//! - `jobs` runs and lists the periodic work of a process.
//! - `command_line_note` marks the part of a message that the console leaves out.
//! - `backoff` computes growing pauses between retries.
//! - `polling` ends the pauses of a process's periodic checks together, so that it wakes less
//!   often.
//! - `disk_sleep` lets the disks of an idle single server sleep, and wakes them for work.
//! - `threads` provides threads for blocking work, and the ways in which they wait for each other.
//! - `pool` is a pool of threads with a bounded queue.
//! - `cpu` is the pool for erasure coding, hashing and other work that would block async threads.
//! - `low_priority` is the pool for work that must yield the processor to the rest of the process.
//! - `dedicated` is a second tokio runtime, for work that the load of the main one must not delay.
//! - `locks` wraps the standard locks, so that a panic does not poison them.
//! - `slots` shares a bounded resource, so that no caller can take all of it.
//! - `illness` judges by its work whether a disk, a node or a link is ill.
//!
//! The operating system:
//!
//! - `process` reports the cores and memory that the process can use, and its resource usage.
//! - `huge_pages` allows transparent huge pages for selected buffers.
//! - `buffer_pool` has the buffers in which long reads travel from a device to a socket.
//! - `net` provides TCP sockets.
//! - `atomic_file` writes a file so that a reader finds the old or the new content, also after a
//!   crash.
//! - `file_system` reports the size and free space of a file system.
//! - `io_fault` lists the meaning of each error that Linux reports for a disk.
//! - `random` provides random numbers.
//! - `simulator` lets a simulation take the place of the operating system.
//!
//! Metrics, logs and text:
//!
//! - `metrics` has the table of all metrics, and counts them.
//! - `phases` divides the time of a request among the things that it waits for.
//! - `printable` marks the characters in users' text that a terminal would obey.
//! - `trace` writes the log.
//! - `log_filter` validates the log filters that users enter.
//! - `warnings` keeps the newest warnings and errors in memory.
//! - `error_chain` formats an error with its causes.
//! - `secret` wraps values that must not be printed.
//! - `text` decodes and cleans up text from users' files and variables.

pub mod atomic_file;
mod backoff;
pub mod buffer_pool;
pub mod clock;
pub mod command_line_note;
pub mod cpu;
mod dedicated;
pub mod disk_sleep;
mod error_chain;
pub mod file_system;
pub mod huge_pages;
pub mod illness;
pub mod io_fault;
pub mod jobs;
mod locks;
pub mod log_filter;
pub mod low_priority;
pub mod metrics;
pub mod net;
pub mod phases;
pub mod polling;
pub mod pool;
pub mod printable;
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
