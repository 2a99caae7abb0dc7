//! Division of the connections that may have a running request among their holders.
//!
//! A holder gets a further place only while it has at most `FREE_FACTOR` times as many as stay free. So a lone holder
//! gets 7/8 of the limit, two get 7/15 each, and no place has to be taken away for a newcomer.
//!
//! Source: Choudhury and Hahne 1998, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches".

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use cairn_runtime::Mutex;
use tokio::sync::oneshot;

const FREE_FACTOR: usize = 7;

/// Group toward which a connection counts, with the hash of an owner. Addresses are no group, because a load balancer
/// hides them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Holder {
    /// All users and keys of the owner.
    Signers(u64),
    /// Senders of the unsigned requests that the owner's buckets allow.
    Visitors(u64),
}

/// Places within one limit on connections.
#[derive(Debug)]
pub(super) struct Places(Mutex<PlaceCounts>);

/// Right of a connection to run requests, until the value is dropped.
#[derive(Debug)]
pub(super) struct Place {
    places: Arc<Places>,
    holder: Holder,
}

#[derive(Debug, Default)]
struct PlaceCounts {
    limit: usize,
    total: usize,
    taken: BTreeMap<Holder, usize>,
    /// Waiting requests of the holders that have reached their threshold.
    queues: BTreeMap<Holder, VecDeque<oneshot::Sender<Place>>>,
}

impl Holder {
    pub(crate) fn of_signers(owner: &impl Hash) -> Self {
        Self::Signers(hash(owner))
    }

    pub(crate) fn of_visitors(owner: &impl Hash) -> Self {
        Self::Visitors(hash(owner))
    }
}

impl Places {
    pub(super) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self(Mutex::new(PlaceCounts {
            limit,
            ..PlaceCounts::default()
        })))
    }

    pub(super) fn set_limit(self: &Arc<Self>, limit: usize) {
        self.update(|counts| counts.limit = limit);
    }

    pub(super) fn try_take(self: &Arc<Self>, holder: Holder) -> Option<Place> {
        let is_taken = self.0.lock().try_take(holder);
        is_taken.then(|| self.place(holder))
    }

    /// Waits for a place, behind the earlier requests of the holder. Cancel safe.
    pub(super) async fn take(self: &Arc<Self>, holder: Holder) -> Place {
        let (sender, receiver) = oneshot::channel();
        self.update(|counts| counts.queues.entry(holder).or_default().push_back(sender));
        receiver.await.expect("only a closed sender is discarded")
    }

    /// Applies `change`, and hands out the places that waiting requests may have afterward.
    fn update(self: &Arc<Self>, change: impl FnOnce(&mut PlaceCounts)) {
        let mut counts = self.0.lock();
        change(&mut counts);
        let turns = counts.take_turns();
        // A place that finds no receiver is dropped, which takes the lock.
        drop(counts);
        for (holder, sender) in turns {
            let _ = sender.send(self.place(holder));
        }
    }

    fn place(self: &Arc<Self>, holder: Holder) -> Place {
        let places = Arc::clone(self);
        Place { places, holder }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.places.update(|counts| counts.release(self.holder));
    }
}

impl PlaceCounts {
    fn try_take(&mut self, holder: Holder) -> bool {
        let free = self.limit.saturating_sub(self.total + 1);
        let taken = self.taken.entry(holder).or_default();
        if *taken >= free.saturating_mul(FREE_FACTOR).max(1) {
            return false;
        }
        *taken += 1;
        self.total += 1;
        true
    }

    fn release(&mut self, holder: Holder) {
        self.total -= 1;
        match self.taken.get_mut(&holder) {
            Some(taken) if *taken > 1 => *taken -= 1,
            _ => drop(self.taken.remove(&holder)),
        }
    }

    /// Counts a place for each waiting request that may have one, and removes these requests from their queues.
    fn take_turns(&mut self) -> Vec<(Holder, oneshot::Sender<Place>)> {
        let mut turns = Vec::new();
        let mut queues = std::mem::take(&mut self.queues);
        queues.retain(|&holder, queue| {
            while let Some(sender) = queue.pop_front() {
                if sender.is_closed() {
                    continue;
                }
                if !self.try_take(holder) {
                    queue.push_front(sender);
                    return true;
                }
                turns.push((holder, sender));
            }
            false
        });
        self.queues = queues;
        turns
    }
}

fn hash(owner: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    owner.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn take_all(places: &Arc<Places>, owner: u64) -> Vec<Place> {
        std::iter::from_fn(|| places.try_take(Holder::Signers(owner))).collect()
    }

    #[test]
    fn each_holder_leaves_an_eighth_to_later_ones_and_gets_at_least_one_place() {
        let places = Places::new(640);
        let held = [0, 1, 2, 3, 4].map(|owner| take_all(&places, owner));
        assert_eq!(held.each_ref().map(Vec::len), [560, 70, 8, 1, 1]);
        drop(held);
        assert!(places.0.lock().taken.is_empty());
    }

    #[test]
    fn freed_place_goes_to_the_first_request_that_still_waits() {
        let places = Places::new(8);
        let holder = Holder::Signers(0);
        let mut held = take_all(&places, 0);
        let mut waiting = [(); 3].map(|()| places.take(holder).boxed());
        for request in &mut waiting {
            assert!(request.now_or_never().is_none());
        }
        let [cancelled, first, mut second] = waiting;
        drop(cancelled);
        held.pop();
        assert!(places.try_take(holder).is_none());
        held.push(first.now_or_never().unwrap());
        assert!((&mut second).now_or_never().is_none());
        places.set_limit(16);
        assert!(second.now_or_never().is_some());
    }
}
