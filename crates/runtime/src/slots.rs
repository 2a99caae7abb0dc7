//! Bounded pools that callers share. No caller can take all of a pool, and the operator always gets in.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::Mutex;

/// Caller whose uses of a pool count together.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Claimant {
    /// Holder of the root keys.
    Operator,
    /// User with all keys and sessions, by a unique id.
    User(String),
    /// All callers without a signature, and all clients whose address is unknown.
    Anonymous,
    /// Client that is signing in, by its [`network`].
    Client(IpAddr),
}

/// Limit on the units that each claimant holds. Only claimants that hold or await units take memory.
#[derive(Debug)]
pub struct Shares {
    size: u32,
    by_claimant: Mutex<HashMap<Claimant, Weak<Semaphore>>>,
}

/// Pool of slots, whose last quarter is reserved for claimants within their share. The operator can use the whole
/// pool, and one share beyond it.
#[derive(Debug)]
pub struct Slots {
    pool: Arc<Semaphore>,
    /// Number of slots that claimants beyond their share leave free.
    reserve: usize,
    shares: Shares,
}

/// Slot that is taken until the value is dropped.
#[derive(Debug)]
pub struct Slot {
    _permits: Vec<OwnedSemaphorePermit>,
}

impl Claimant {
    /// Returns the claimant for a client that has not proved an identity yet.
    pub fn client(address: Option<IpAddr>) -> Self {
        address.map(network).map_or(Self::Anonymous, Self::Client)
    }
}

impl Shares {
    /// Creates shares of `size` units.
    pub fn new(size: u32) -> Self {
        Self {
            size,
            by_claimant: Mutex::default(),
        }
    }

    /// Waits for `units` of the claimant's share, or for all of the share if it is smaller. Cancel safe.
    pub async fn take(&self, claimant: &Claimant, units: u32) -> OwnedSemaphorePermit {
        acquire(self.of(claimant), units.min(self.size)).await
    }

    /// Takes one unit, unless the claimant's share is used up.
    pub fn try_take(&self, claimant: &Claimant) -> Option<OwnedSemaphorePermit> {
        self.of(claimant).try_acquire_owned().ok()
    }

    fn of(&self, claimant: &Claimant) -> Arc<Semaphore> {
        let mut shares = self.by_claimant.lock();
        if let Some(share) = shares.get(claimant).and_then(Weak::upgrade) {
            return share;
        }
        if shares.len() == shares.capacity() {
            shares.retain(|_, share| share.strong_count() > 0);
        }
        let share = Arc::new(Semaphore::new(self.size as usize));
        shares.insert(claimant.clone(), Arc::downgrade(&share));
        share
    }
}

impl Slots {
    /// Creates `count` slots, with a share of `share` for each claimant.
    pub fn new(count: usize, share: u32) -> Self {
        Self {
            pool: Arc::new(Semaphore::new(count)),
            reserve: count.div_ceil(4),
            shares: Shares::new(share),
        }
    }

    /// Takes a slot, unless the pool is full, or only its reserve is left and the claimant's share is used up.
    pub fn try_take(&self, claimant: &Claimant) -> Option<Slot> {
        let from_pool = || Arc::clone(&self.pool).try_acquire_owned().ok();
        let permits = if *claimant == Claimant::Operator {
            vec![from_pool().or_else(|| self.shares.try_take(claimant))?]
        } else if let Some(from_share) = self.shares.try_take(claimant) {
            vec![from_share, from_pool()?]
        } else if self.pool.available_permits() > self.reserve {
            // Another thread may have passed the same check.
            vec![from_pool().filter(|_| self.pool.available_permits() >= self.reserve)?]
        } else {
            return None;
        };
        Some(Slot { _permits: permits })
    }

    /// Waits for a slot. Calls beyond a share do not queue for the pool, so claimants take turns. Cancel safe.
    pub async fn take(&self, claimant: &Claimant) -> Slot {
        let from_share = self.shares.take(claimant, 1);
        let from_pool = acquire(Arc::clone(&self.pool), 1);
        let permits = if *claimant == Claimant::Operator {
            vec![tokio::select! {
                biased;
                permit = from_pool => permit,
                permit = from_share => permit,
            }]
        } else {
            vec![from_share.await, from_pool.await]
        };
        Slot { _permits: permits }
    }
}

/// Returns an IPv4 address, or the /64 of an IPv6 address, all of which one client can use.
pub fn network(client: IpAddr) -> IpAddr {
    match client.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits((address.to_bits() >> 64) << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

async fn acquire(semaphore: Arc<Semaphore>, units: u32) -> OwnedSemaphorePermit {
    let permit = semaphore.acquire_many_owned(units).await;
    permit.expect("the semaphore is never closed")
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn user(id: usize) -> Claimant {
        Claimant::User(id.to_string())
    }

    fn poll<T>(future: Pin<&mut impl Future<Output = T>>) -> Poll<T> {
        future.poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn user_gets_a_share_and_the_operator_gets_into_a_full_pool() {
        let slots = Slots::new(3, 2);
        let take_all =
            |claimant| -> Vec<_> { std::iter::from_fn(|| slots.try_take(&claimant)).collect() };
        let held = [user(1), user(2), user(3), Claimant::Operator].map(take_all);
        assert_eq!(held.each_ref().map(Vec::len), [2, 1, 0, 2]);
        drop(held);
        assert_eq!(take_all(Claimant::Operator).len(), 5);
    }

    #[test]
    fn shares_apply_only_to_the_last_quarter_of_the_pool() {
        let slots = Slots::new(16, 2);
        let take_all =
            |id| -> Vec<_> { std::iter::from_fn(|| slots.try_take(&user(id))).collect() };
        let held = [1, 2, 3, 4].map(take_all);
        assert_eq!(held.each_ref().map(Vec::len), [12, 2, 2, 0]);
        let [first, second, _third, _] = held;
        drop(second);
        assert!(slots.try_take(&user(1)).is_none());
        drop(first);
        assert_eq!(take_all(4).len(), 10);
    }

    #[test]
    fn waiting_users_take_turns() {
        let slots = Slots::new(1, 1);
        let busy = user(1);
        let other = user(2);
        let running = slots.try_take(&busy);
        let mut early = pin!(slots.take(&busy));
        let mut late = pin!(slots.take(&other));
        assert!(poll(early.as_mut()).is_pending());
        assert!(poll(late.as_mut()).is_pending());
        assert!(poll(pin!(slots.take(&Claimant::Operator))).is_ready());
        drop(running);
        assert!(poll(early.as_mut()).is_pending());
        assert!(poll(late).is_ready());
        assert!(poll(early).is_ready());
    }

    #[test]
    fn claimants_without_units_are_forgotten() {
        let shares = Shares::new(1);
        let _held = shares.try_take(&Claimant::Anonymous);
        assert!((0..1_000).all(|id| shares.try_take(&user(id)).is_some()));
        assert!(shares.by_claimant.lock().len() < 20);
        assert!(shares.try_take(&Claimant::Anonymous).is_none());
    }
}
