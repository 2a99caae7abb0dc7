//! Effects of recent commands, shared by the replicas of a group that run in one process.
//!
//! All replicas compute the same rows from the same command and the same state. So once two of them have executed a
//! command with the same result, the others only write its rows to their tables. One execution is not enough: a wrong
//! row of that replica would spread to all others, together with a matching state hash.
//!
//! Nothing depends on the sharing: a replica that finds no effects executes the command itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_catalog::Writes;
use cairn_runtime::Mutex;

use crate::blocking::return_to_worker;
use crate::consensus::LogId;

/// Approximate limit on the memory of the kept effects, in bytes.
const KEPT_LEN_MAX: usize = 4 * 1024 * 1024;

/// Memory that a row needs beside its key and value, in bytes.
const ROW_OVERHEAD_LEN: usize = 128;

/// Maximum time that a follower waits for another one, whose disk may hang.
const TURN_TIMEOUT: Duration = Duration::from_millis(20);

/// Rows that one command has changed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Effects {
    pub(super) log_id: LogId,
    /// State hash before the command. A replica with another hash has diverged, which these rows must not hide.
    pub(super) hash_before: u128,
    pub(super) writes: Writes,
}

/// Effects of the newest commands of a group.
#[derive(Debug, Default)]
pub(crate) struct SharedEffects {
    kept: Mutex<Kept>,
    /// Held by the follower that is executing commands.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Kept {
    /// Effects by log index, and whether a second execution has confirmed them.
    by_index: BTreeMap<u64, (Arc<Effects>, bool)>,
    len: usize,
}

impl Effects {
    fn memory_len(&self) -> usize {
        let rows = self.writes.iter();
        rows.map(|(key, value)| ROW_OVERHEAD_LEN + key.len() + value.as_ref().map_or(0, Bytes::len))
            .sum()
    }
}

impl SharedEffects {
    /// Returns the confirmed effects of an entry on the state with this hash.
    pub(super) fn get(&self, log_id: LogId, hash_before: u128) -> Option<Arc<Effects>> {
        let effects = self.confirmed(log_id.index);
        effects.filter(|effects| effects.log_id == log_id && effects.hash_before == hash_before)
    }

    /// Records the effects that a replica has computed, and drops the oldest ones.
    pub(super) fn publish(&self, effects: Effects) {
        let kept = &mut *self.kept.lock();
        if let Some((first, is_confirmed)) = kept.by_index.get_mut(&effects.log_id.index) {
            *is_confirmed |= **first == effects;
            return;
        }
        kept.len += effects.memory_len();
        kept.by_index
            .insert(effects.log_id.index, (Arc::new(effects), false));
        while kept.len > KEPT_LEN_MAX
            && let Some((_, (oldest, _))) = kept.by_index.pop_first()
        {
            kept.len -= oldest.memory_len();
        }
    }

    /// Waits briefly while another follower executes commands. If the entry at `index` still needs to be executed
    /// then, returns a guard that makes the other followers wait.
    pub(super) async fn take_turn(&self, index: u64) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        let mut turn = self.turn.try_lock().ok();
        if turn.is_none() {
            // The task may just have applied other entries.
            return_to_worker().await;
            let waiting = tokio::time::timeout(TURN_TIMEOUT, self.turn.lock());
            turn = waiting.await.ok();
        }
        turn.filter(|_| self.confirmed(index).is_none())
    }

    /// Returns the confirmed effects of the entry at `index`, on whatever state they were computed.
    pub(super) fn confirmed(&self, index: u64) -> Option<Arc<Effects>> {
        let kept = self.kept.lock();
        let (effects, is_confirmed) = kept.by_index.get(&index)?;
        is_confirmed.then(|| Arc::clone(effects))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::task::{Context, Wake, Waker};

    use futures::FutureExt;

    use super::*;
    use crate::blocking::blocking;

    struct Notice(mpsc::Sender<()>);

    impl Wake for Notice {
        fn wake(self: Arc<Self>) {
            self.0.send(()).unwrap();
        }
    }

    #[test]
    fn follower_that_outlives_its_runtime_is_cancelled_without_a_panic() {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_time().build().unwrap();
        // The end of a runtime wakes all its timers.
        let (notice, has_ended) = mpsc::channel();
        let waker = Waker::from(Arc::new(Notice(notice)));
        let entered = runtime.enter();
        let mut timer = Box::pin(tokio::time::sleep(Duration::from_hours(1)));
        let polled = timer.poll_unpin(&mut Context::from_waker(&waker));
        assert!(polled.is_pending());
        drop(entered);
        let shared = Arc::new(SharedEffects::default());
        let _other_follower = shared.turn.try_lock().unwrap();
        let (start, has_started) = mpsc::channel();
        let effects = Arc::clone(&shared);
        let follower = runtime.spawn(async move {
            blocking(move || {
                start.send(()).unwrap();
                has_ended.recv().unwrap();
            });
            drop(effects.take_turn(1).await);
        });
        has_started.recv().unwrap();

        runtime.shutdown_timeout(Duration::from_secs(10));

        let ended = follower.now_or_never().unwrap().unwrap_err();
        assert!(ended.is_cancelled(), "{ended}");
    }
}
