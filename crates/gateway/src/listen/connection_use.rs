//! Record of a connection's requests, from which follows whether the connection may be closed to make room.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Length of a response up to which the socket and the first window of HTTP/2 take it at once. The end of a longer
/// response may still be in the gateway's buffers when its request has ended.
const SHORT_RESPONSE_LEN: u64 = 16 * 1024;

/// Requests of one connection.
#[derive(Debug, Default)]
pub(crate) struct ConnectionUse {
    started: AtomicU64,
    /// Grows after `is_kept` is set.
    ended: AtomicU64,
    is_kept: AtomicBool,
}

impl ConnectionUse {
    pub(crate) fn begin_request(&self) {
        self.started.fetch_add(1, Ordering::SeqCst);
    }

    /// Ends a request. `is_signed` holds only for a verified signature.
    pub(crate) fn end_request(&self, is_signed: bool, sent_bytes: u64) {
        if is_signed || sent_bytes > SHORT_RESPONSE_LEN {
            self.is_kept.store(true, Ordering::SeqCst);
        }
        self.ended.fetch_add(1, Ordering::SeqCst);
    }

    /// Whether the connection never gives way, because it has had a signed request or a long response.
    pub(crate) fn is_kept(&self) -> bool {
        self.is_kept.load(Ordering::SeqCst)
    }

    /// Returns the number of requests so far; `None` while one is in progress, or if the connection is kept.
    pub(super) fn idle_request_count(&self) -> Option<u64> {
        let ended = self.ended.load(Ordering::SeqCst);
        (ended == self.started.load(Ordering::SeqCst) && !self.is_kept()).then_some(ended)
    }
}
