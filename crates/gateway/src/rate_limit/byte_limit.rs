//! Limit on the bytes per second of one account or bucket, as one gateway sees it.
//!
//! A token is a byte. A transfer that has begun cannot be refused, so it borrows its tokens from the leader, and waits
//! until they are due. No running transfer holds a lock, because its body may not be polled for a long time.

use std::num::NonZeroU64;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_cluster_client::MetaClient;
use cairn_runtime::millis;

use super::limiter::{SPARE_DIVISOR, TOKEN_TIMEOUT};
use super::rates::Subject;
use super::token_queue::TokenQueue;

/// Wait for tokens from which new transfers are refused, so that the transfers in progress do not time out.
const BACKLOG_MAX: Duration = Duration::from_secs(5);

/// Minimum time between two calls that borrow spare tokens. Otherwise, each of many concurrent calls would.
const SPARE_INTERVAL: Duration = Duration::from_millis(10);

/// Number of running transfers whose share of the rate the queue of uploads gets.
const QUEUE_WEIGHT: u64 = 5;

/// Borrowed tokens of one limit. Its times are milliseconds of the monotonic clock.
pub(super) struct ByteLimit {
    meta: MetaClient,
    subject: Subject,
    /// Name of the token bucket at the leader.
    name: String,
    rate: NonZeroU64,
    /// Tokens that no transfer has taken yet. They are added after `due_at_ms` has covered them.
    spare: AtomicU64,
    /// Time from which all tokens that this gateway has borrowed may be used.
    due_at_ms: AtomicU64,
    /// Time before which no further spare tokens are borrowed.
    next_spare_at_ms: AtomicU64,
    uploads: TokenQueue,
}

impl ByteLimit {
    pub(super) fn new(meta: MetaClient, subject: Subject, rate: NonZeroU64) -> Self {
        Self {
            meta,
            name: format!("bytes/{}", subject.name()),
            subject,
            rate,
            spare: AtomicU64::new(0),
            due_at_ms: AtomicU64::new(0),
            next_spare_at_ms: AtomicU64::new(0),
            uploads: TokenQueue::default(),
        }
    }

    pub(super) const fn subject(&self) -> &Subject {
        &self.subject
    }

    /// Returns the most bytes that a transfer may take at a time, so that concurrent transfers take turns.
    pub(super) fn slice_len(&self) -> u64 {
        self.spare_len().max(1)
    }

    /// Whether so many transfers wait that new ones have to be refused.
    pub(super) fn is_overloaded(&self) -> bool {
        self.backlog() > BACKLOG_MAX
    }

    /// Waits until `len` bytes, at most `slice_len`, may pass. Cancel safe: the tokens are then lost.
    pub(super) async fn take(&self, len: u64) {
        let wait = self.reserve(len).await;
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
    }

    /// Returns the queue of the uploads whose lowest limit this is.
    pub(super) const fn uploads(&self) -> &TokenQueue {
        &self.uploads
    }

    /// Returns the most bytes that the queue of uploads may take at a time.
    pub(super) fn step_len(&self) -> u64 {
        (QUEUE_WEIGHT * self.slice_len()).min(self.rate.get())
    }

    /// Takes `len` tokens, at most one second's worth, and returns the time until they are due.
    pub(super) async fn reserve(&self, len: u64) -> Duration {
        let take_spare = |spare: u64| spare.checked_sub(len);
        let taken = (self.spare).try_update(Ordering::SeqCst, Ordering::SeqCst, take_spare);
        match taken {
            Ok(_) => self.backlog(),
            Err(_) => self.borrow(len).await,
        }
    }

    /// Borrows `len` tokens, and returns the time until they are due.
    async fn borrow(&self, len: u64) -> Duration {
        let now = self.now();
        let next_spare_at = |at_ms| (at_ms <= millis(now)).then(|| millis(now + SPARE_INTERVAL));
        let turn =
            (self.next_spare_at_ms).try_update(Ordering::Relaxed, Ordering::Relaxed, next_spare_at);
        let spare = turn.map_or(0, |_| self.spare_len());
        let meta = self.meta.with_deadline(now + TOKEN_TIMEOUT);
        match meta.borrow_tokens(&self.name, self.rate, len + spare).await {
            Ok(wait) => {
                let due_at_ms = millis(self.now() + wait);
                self.due_at_ms.fetch_max(due_at_ms, Ordering::SeqCst);
                self.spare.fetch_add(spare, Ordering::SeqCst);
                wait
            }
            // The transfer crawls on, so that it survives an election.
            Err(error) => {
                tracing::debug!(%error, "failed to fetch tokens for a limit on bytes per second");
                (now + TOKEN_TIMEOUT).saturating_sub(self.now())
            }
        }
    }

    fn spare_len(&self) -> u64 {
        self.rate.get() / u64::from(SPARE_DIVISOR)
    }

    fn backlog(&self) -> Duration {
        let due_at = Duration::from_millis(self.due_at_ms.load(Ordering::SeqCst));
        due_at.saturating_sub(self.now())
    }

    fn now(&self) -> Duration {
        self.meta.clock().monotonic()
    }
}
