//! Threads as coroutines. Each has a stack of its own, and is resumed by a task of its process.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use anyhow::{Result, ensure};
use generator::Gn;

use crate::plan::one_in;

/// Size of a stack in words: 2 MiB, as for a real thread.
const STACK_WORDS: usize = 1 << 18;

/// Names of the product's threads that faults slow down.
const LOG_WRITER: &str = "meta-log";
const DISK_READER: &str = "disk-read";

/// Interval at which a thread checks whether its disk still hangs.
const HANG_INTERVAL: Duration = Duration::from_millis(100);

thread_local! {
    static NAMES: RefCell<BTreeSet<String>> = const { RefCell::new(BTreeSet::new()) };
    static RESUMED: RefCell<Option<Thread>> = const { RefCell::new(None) };
}

#[derive(Clone)]
struct Thread {
    waker: Waker,
    /// Returns the longest time of a call to the thread's disk. It passes before the call, during which locks are held.
    disk_delay_ms: fn() -> u64,
    is_log_writer: bool,
}

#[expect(
    clippy::disallowed_methods,
    reason = "a thread ends only with its work or its process"
)]
pub(super) fn spawn(name: &str, work: Box<dyn FnOnce() + Send>) {
    NAMES.with_borrow_mut(|names| names.insert(name.to_owned()));
    let disk_delay_ms = match name {
        LOG_WRITER => || super::running().log_delay_ms.get(),
        DISK_READER => || super::running().read_delay_ms.get(),
        _ => || 0,
    };
    let is_log_writer = name == LOG_WRITER;
    if is_log_writer {
        // The node has just opened its database, and is about to estimate the size of its logs from the files.
        super::databases::settle().expect("the threads of this process can be listed");
    }
    let mut coroutine = Gn::<()>::new_opt(STACK_WORDS, work);
    tokio::spawn(poll_fn(move |cx| {
        RESUMED.set(Some(Thread {
            waker: cx.waker().clone(),
            disk_delay_ms,
            is_log_writer,
        }));
        coroutine.resume();
        RESUMED.set(None);
        if coroutine.is_done() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }));
}

/// Fails if a thread that faults slow down has never run, because those faults then have no effect.
pub(crate) fn check_names() -> Result<()> {
    for name in [LOG_WRITER, DISK_READER] {
        let has_run = NAMES.with_borrow(|names| names.contains(name));
        ensure!(
            has_run,
            "process: no thread is named {name}: update {}",
            file!()
        );
    }
    Ok(())
}

/// Suspends the calling thread. It may wake late, so that threads overtake each other.
pub(super) fn wait(poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>, timeout: Option<Duration>) {
    let thread = current();
    // This is how the writer marks the start of a write, which RocksDB then does in one step.
    if thread.is_log_writer && timeout == Some(Duration::ZERO) {
        return hang_while(|| super::running().is_log_hung.get());
    }
    thread.suspend(poll, timeout);
    let late_ms = fastrand::u64(..=(thread.disk_delay_ms)()) + u64::from(one_in(16));
    if late_ms > 0 {
        thread.suspend(&mut |_| Poll::Pending, Some(Duration::from_millis(late_ms)));
    }
}

/// Suspends the calling thread for as long as a condition holds. The thread must hold no lock.
pub(super) fn hang_while(is_hung: impl Fn() -> bool) {
    while is_hung() {
        current().suspend(&mut |_| Poll::Pending, Some(HANG_INTERVAL));
    }
}

fn current() -> Thread {
    RESUMED
        .with_borrow(Clone::clone)
        .expect("a task must not block")
}

impl Thread {
    fn suspend(
        &self,
        poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>,
        timeout: Option<Duration>,
    ) {
        let cx = &mut Context::from_waker(&self.waker);
        let mut timer = pin!(timeout.map(tokio::time::sleep));
        while poll(cx).is_pending()
            && timer
                .as_mut()
                .as_pin_mut()
                .is_none_or(|timer| timer.poll(cx).is_pending())
        {
            #[expect(
                deprecated,
                reason = "its successor needs an argument in every function on the stack"
            )]
            generator::yield_with(());
        }
    }
}
