//! Blocking work on the threads of Raft's runtime.

use tokio::runtime::{Handle, RuntimeFlavor};

/// Runs `work`, which may use a disk or take long. Meanwhile, another thread takes over this thread's async
/// tasks, so that heartbeats are not delayed. On a single-threaded runtime (tests only) and outside of a
/// runtime, this just calls `work`.
pub(crate) fn blocking<T>(work: impl FnOnce() -> T) -> T {
    let flavor = Handle::try_current().map(|handle| handle.runtime_flavor());
    match flavor {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Lets the scheduler resume the task. One of Raft's tasks must call this between `blocking` and its next timer:
/// `blocking` takes the task off its worker, the runtime can end meanwhile, and the timer would then panic.
pub(crate) async fn return_to_worker() {
    tokio::task::yield_now().await;
}
