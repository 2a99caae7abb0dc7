//! Record of a connection's requests, from which follows whether the connection gives way to a new one.

use std::hash::{DefaultHasher, Hash, Hasher};

use cairn_identity::Signer;
use cairn_runtime::{Mutex, timer_now};
use cairn_types::account::CanonicalId;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::rate_limit::{RateClass, owner_of};

/// Length of a response up to which the socket and the first window of HTTP/2 take it at once. The end of a longer
/// response may still be in the gateway's buffers when its request has ended.
const SHORT_RESPONSE_LEN: u64 = 16 * 1024;

/// Requests of one connection.
#[derive(Debug)]
pub(crate) struct ConnectionUse {
    state: Mutex<ConnectionState>,
    displaced: Notify,
}

/// State of a connection at one moment.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionState {
    pub(super) opened_at: Instant,
    /// Latest start or end of a request.
    pub(super) changed_at: Instant,
    /// Number of requests in progress.
    pub(super) running: u32,
    /// Whether the connection has had a signed request or a long response.
    pub(super) is_established: bool,
    /// Holder of the latest request; `None` until a signature is verified or a bucket allows the request.
    pub(super) holder: Option<Holder>,
    /// Whether the connection has been signalled to close.
    pub(super) is_displaced: bool,
}

/// Groups toward which a connection counts, as hashes, each within the previous one: the owner, the user, and the key
/// with the class of its request. Addresses are no group, because a load balancer hides them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Holder(pub(super) [u64; 3]);

impl ConnectionUse {
    pub(super) fn new() -> Self {
        let now = timer_now();
        Self {
            state: Mutex::new(ConnectionState {
                opened_at: now,
                changed_at: now,
                running: 0,
                is_established: false,
                holder: None,
                is_displaced: false,
            }),
            displaced: Notify::new(),
        }
    }

    pub(crate) fn begin_request(&self) {
        let mut state = self.state.lock();
        // A proxy uses one connection for many clients.
        if state.running == 0 {
            state.holder = None;
        }
        state.running += 1;
        state.changed_at = timer_now();
    }

    pub(crate) fn set_holder(&self, holder: Holder) {
        self.state.lock().holder = Some(holder);
    }

    /// Ends a request. `is_signed` holds only for a verified signature.
    pub(crate) fn end_request(&self, is_signed: bool, sent_bytes: u64) {
        let mut state = self.state.lock();
        state.is_established |= is_signed || sent_bytes > SHORT_RESPONSE_LEN;
        state.running -= 1;
        state.changed_at = timer_now();
    }

    pub(super) fn state(&self) -> ConnectionState {
        *self.state.lock()
    }

    /// Signals the connection to close at once.
    pub(super) fn displace(&self) {
        self.state.lock().is_displaced = true;
        self.displaced.notify_one();
    }

    /// Returns when the connection has to close. Cancel safe.
    pub(super) async fn displaced(&self) {
        self.displaced.notified().await;
    }
}

impl Holder {
    pub(crate) fn of_signer(signer: &Signer, class: RateClass) -> Self {
        let owner = owner_of(&signer.credential.identity);
        Self::new(&owner, signer.claimant(), (signer.access_key(), class))
    }

    /// Returns the holder of the unsigned requests that the buckets of `owner` allow.
    pub(crate) fn of_visitors(owner: &CanonicalId) -> Self {
        Self::new(owner, (), ())
    }

    pub(super) fn new(owner: impl Hash, user: impl Hash, key: impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        owner.hash(&mut hasher);
        let of_owner = hasher.finish();
        (1_u8, user).hash(&mut hasher);
        let of_user = hasher.finish();
        (2_u8, key).hash(&mut hasher);
        Self([of_owner, of_user, hasher.finish()])
    }
}
