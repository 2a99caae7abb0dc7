//! Work that concurrent callers share, if it begins after their calls.

use std::sync::{Arc, Weak};

use cairn_runtime::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Rounds of one kind of work. One round runs at a time, and all callers that arrive meanwhile share the next.
pub(super) struct Rounds<T> {
    /// Round whose work has not begun.
    next: Arc<Mutex<Weak<Round<T>>>>,
    /// Held by the running round.
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// Round that its callers own together. It is cancelled when the last of them is dropped.
struct Round<T> {
    result: watch::Receiver<Option<T>>,
    /// As a task, the work does not depend on any one caller being polled.
    _task: JoinSet<()>,
}

impl<T: Clone + Send + Sync + 'static> Rounds<T> {
    pub(super) fn new() -> Self {
        Self {
            next: Arc::default(),
            turn: Arc::default(),
        }
    }

    /// Returns the result of a round that begins after this call, or `None` if its task was aborted. `work` creates
    /// the work if no such round exists yet. Cancel safe.
    pub(super) async fn join<F>(&self, work: impl FnOnce() -> F) -> Option<T>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let round = self.next_round(work);
        let mut result = round.result.clone();
        let ended = result.wait_for(Option::is_some).await;
        ended.ok()?.clone()
    }

    fn next_round<F>(&self, work: impl FnOnce() -> F) -> Arc<Round<T>>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let mut next = self.next.lock();
        if let Some(round) = next.upgrade() {
            return round;
        }
        let (sender, result) = watch::channel(None);
        let place = Arc::clone(&self.next);
        let turn = Arc::clone(&self.turn);
        let work = Box::pin(work());
        let mut task = JoinSet::new();
        task.spawn(async move {
            // Lets the other items of a batch join.
            tokio::task::yield_now().await;
            let _turn = turn.lock().await;
            *place.lock() = Weak::new();
            sender.send_replace(Some(work.await));
        });
        let round = Arc::new(Round {
            result,
            _task: task,
        });
        *next = Arc::downgrade(&round);
        round
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn callers_share_the_next_round_but_never_a_running_one() {
        let rounds = Rounds::new();
        let (signal, begun) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let first = rounds.join(|| async move {
            signal.send(()).unwrap();
            ended.await.unwrap()
        });
        let later = async {
            begun.await.unwrap();
            let callers = (1..=20).map(|number| rounds.join(move || async move { number }));
            let mut callers = join_all(callers);
            assert!(futures::poll!(&mut callers).is_pending());
            end.send(0).unwrap();
            callers.await
        };
        assert_eq!(tokio::join!(first, later), (Some(0), vec![Some(1); 20]));
    }

    #[tokio::test]
    async fn round_ends_with_its_last_caller() {
        let rounds = Rounds::new();
        let (signal, begun) = oneshot::channel();
        let hanging = rounds.join(|| async move {
            signal.send(()).unwrap();
            std::future::pending().await
        });
        tokio::select! {
            _ = hanging => unreachable!(),
            _ = begun => {}
        }
        let mut starter = Box::pin(rounds.join(|| async { 1 }));
        let mut second = Box::pin(rounds.join(|| async { 2 }));
        assert!(futures::poll!(&mut starter).is_pending());
        assert!(futures::poll!(&mut second).is_pending());
        drop(starter);
        assert_eq!(second.await, Some(1));
    }
}
