//! Threads for blocking work, and the only ways in which they wait for each other.
//!
//! In a simulation these threads take turns on one real thread, and a turn ends in [`wait`]. So a thread must not
//! wait in any other way, and must not hold a lock while it waits.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::simulator;

/// Result of a thread. Dropping the handle does not stop the thread.
#[derive(Debug)]
pub struct JoinHandle<T>(oneshot::Receiver<std::thread::Result<T>>);

struct Unparker(std::thread::Thread);

impl<T> JoinHandle<T> {
    /// Waits until the thread has done its work and dropped what it owned.
    ///
    /// # Errors
    /// The thread has panicked.
    pub async fn ended(self) -> std::thread::Result<T> {
        self.0.await.expect("a thread always sends its result")
    }

    /// Like `ended`, but blocks.
    ///
    /// # Errors
    /// The thread has panicked.
    pub fn join(self) -> std::thread::Result<T> {
        wait(self.ended())
    }
}

impl Wake for Unparker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Starts a thread.
///
/// # Errors
/// The system cannot start more threads.
pub fn spawn<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    let (result, handle) = oneshot::channel();
    // The handle may have been dropped.
    start(
        name,
        Box::new(move || drop(result.send(catch_unwind(AssertUnwindSafe(work))))),
    )?;
    Ok(JoinHandle(handle))
}

/// Runs `work` on one of the current runtime's threads for blocking work, even if the handle is dropped.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    spawn_blocking_on(&Handle::current(), work)
}

/// Like [`spawn_blocking`], on another runtime.
pub fn spawn_blocking_on<T: Send + 'static>(
    runtime: &Handle,
    work: impl FnOnce() -> T + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    if simulator::installed().is_none() {
        return runtime.spawn_blocking(work);
    }
    let thread = spawn("blocking", work).expect("a simulator has no limit on threads");
    runtime.spawn(async {
        thread
            .ended()
            .await
            .unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// Blocks until a future is ready. The future must not need a runtime, as timers and sockets do.
pub fn wait<F: Future>(future: F) -> F::Output {
    run(future, None).expect("there is no timeout")
}

/// Like [`wait`], but drops the future and returns `None` after `timeout`.
pub fn wait_timeout<F: Future>(timeout: Duration, future: F) -> Option<F::Output> {
    run(future, Some(timeout))
}

/// Blocks for `duration`.
pub fn sleep(duration: Duration) {
    suspend(&mut |_| Poll::Pending, Some(duration));
}

fn start(name: &str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
    match simulator::installed() {
        None => drop(
            std::thread::Builder::new()
                .name(name.to_owned())
                .spawn(work)?,
        ),
        Some(simulator) => simulator.spawn(name, work),
    }
    Ok(())
}

fn run<F: Future>(future: F, timeout: Option<Duration>) -> Option<F::Output> {
    // Inside a task that has used up its budget, tokio's channels would otherwise never become ready.
    let mut future = pin!(tokio::task::unconstrained(future));
    let mut output = None;
    suspend(
        &mut |cx| future.as_mut().poll(cx).map(|ready| output = Some(ready)),
        timeout,
    );
    output
}

#[expect(
    clippy::disallowed_methods,
    reason = "a real thread waits in real time"
)]
fn suspend(poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>, timeout: Option<Duration>) {
    thread_local! {
        static WAKER: Waker = Arc::new(Unparker(std::thread::current())).into();
    }
    if let Some(simulator) = simulator::installed() {
        return simulator.wait(poll, timeout);
    }
    let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
    while WAKER
        .with(|waker| poll(&mut Context::from_waker(waker)))
        .is_pending()
    {
        match deadline.map(|deadline| deadline.saturating_duration_since(Instant::now())) {
            None => std::thread::park(),
            Some(Duration::ZERO) => return,
            Some(left) => std::thread::park_timeout(left),
        }
    }
}
