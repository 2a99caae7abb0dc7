//! Division of the connections that may have a running request among their holders.
//!
//! Some slots are never places. Of the rest, a holder gets a further place only while it has at most `HOLDER_FACTOR`
//! times as many as stay free, and its group at most `GROUP_FACTOR` times. So a lone holder gets 7/8 of the places, a
//! lone group gets 15/16, and no place has to be taken away for a newcomer.
//!
//! Source: Choudhury and Hahne 1998, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches".

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use cairn_runtime::Mutex;
use tokio::sync::oneshot;

const HOLDER_FACTOR: usize = 7;
const GROUP_FACTOR: usize = 15;

/// The limit divided by this number is the number of slots through which new clients pass: see `displacement`. Only
/// the first place of a group may use one of them.
const RESERVE_DIVISOR: usize = 8;

/// User toward which a connection counts. Addresses are no holders, because a load balancer hides them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Holder {
    pub(super) group: Group,
    /// Hash of the user; 0 for all visitors.
    user: u64,
}

/// Holders that count together, with the hash of an owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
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
    by_holder: BTreeMap<Holder, usize>,
    by_group: BTreeMap<Group, usize>,
    /// Waiting requests of the holders that have reached their threshold.
    queues: BTreeMap<Holder, VecDeque<oneshot::Sender<Place>>>,
}

impl Holder {
    pub(crate) fn of_signer(owner: &impl Hash, user: &impl Hash) -> Self {
        Self {
            group: Group::Signers(hash(owner)),
            user: hash(user),
        }
    }

    pub(crate) fn of_visitors(owner: &impl Hash) -> Self {
        Self {
            group: Group::Visitors(hash(owner)),
            user: 0,
        }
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
        let capacity = self.limit - self.limit / RESERVE_DIVISOR;
        let free = capacity.saturating_sub(self.total + 1);
        let is_reached = |taken: Option<&usize>, factor: usize| {
            taken.is_some_and(|&taken| taken >= free.saturating_mul(factor))
        };
        if is_reached(self.by_holder.get(&holder), HOLDER_FACTOR)
            || is_reached(self.by_group.get(&holder.group), GROUP_FACTOR)
        {
            return false;
        }
        *self.by_holder.entry(holder).or_default() += 1;
        *self.by_group.entry(holder.group).or_default() += 1;
        self.total += 1;
        true
    }

    fn release(&mut self, holder: Holder) {
        self.total -= 1;
        decrement(&mut self.by_holder, &holder);
        decrement(&mut self.by_group, &holder.group);
    }

    /// Counts a place for each waiting request that may have one, and removes these requests from their queues.
    /// Holders with fewer places come first.
    fn take_turns(&mut self) -> Vec<(Holder, oneshot::Sender<Place>)> {
        let mut turns = Vec::new();
        let mut queues: Vec<_> = std::mem::take(&mut self.queues).into_iter().collect();
        queues.sort_by_key(|(holder, _)| self.by_holder.get(holder).copied());
        queues.retain_mut(|&mut (holder, ref mut queue)| {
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
        self.queues.extend(queues);
        turns
    }
}

/// Lowers a count, and removes it at 0.
fn decrement<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        _ => drop(counts.remove(key)),
    }
}

fn hash(name: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn take_all(places: &Arc<Places>, holder: Holder) -> Vec<Place> {
        std::iter::from_fn(|| places.try_take(holder)).collect()
    }

    #[test]
    fn each_holder_leaves_an_eighth_to_later_ones_and_gets_at_least_one_place() {
        let places = Places::new(640);
        let held = [0, 1, 2, 3, 4].map(|owner| take_all(&places, Holder::of_signer(&owner, &0)));
        assert_eq!(held.each_ref().map(Vec::len), [490, 61, 7, 1, 1]);
        drop(held);
        let counts = places.0.lock();
        assert!(counts.by_holder.is_empty() && counts.by_group.is_empty());
    }

    #[test]
    fn user_leaves_places_to_its_account_and_a_team_with_visitors_leaves_the_reserve() {
        let places = Places::new(640);
        let users = [0, 1, 2].map(|user| take_all(&places, Holder::of_signer(&0, &user)));
        assert_eq!(users.each_ref().map(Vec::len), [490, 35, 0]);
        assert_eq!(take_all(&places, Holder::of_visitors(&0)).len(), 30);
    }

    #[test]
    fn freed_place_goes_to_the_first_request_that_still_waits() {
        let places = Places::new(8);
        let holder = Holder::of_signer(&0, &0);
        let mut held = take_all(&places, holder);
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
